"""Reads rustdoc's JSON and states the public API of the crates as facts about importable paths."""

import json
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

Json = Any
# An importable path, and one thing that a program may rely on there.
Fact = tuple[str, str]
# The path where an item is defined, and its kind. It identifies the item across crates.
Key = tuple[str, str]

FORMAT_VERSION = 57
HIDDEN = {"other": "#[doc(hidden)]"}
NOMINAL = ("struct", "enum", "union", "trait")
PATHLESS = re.compile(r"\w+::_::\w+")
# The released crates whose code is now in each hidden one.
ORIGINS = {
    "model": ("policy",),
    "runtime": ("plumbing", "platform"),
    "http_proxy": ("plumbing",),
    **dict.fromkeys(("supervisor", "snapshot_file"), ("platform",)),
    **dict.fromkeys(("kube_api", "kube_ingress", "kube_watch", "kube_controller"), ("kubernetes",)),
}
# Stable Rust cannot name these traits.
UNSTABLE = ("Freeze", "UnsafeUnpin", "StructuralPartialEq", "TrivialClone")
# The parts of the standard library whose items need no path to tell them apart.
PRELUDE = re.compile(
    r"core::(clone|cmp|convert|default|fmt::Debug|future|marker|ops|option|panic|result|time)"
    r"|alloc::(boxed|string|sync|vec)"
)


def tagged(value: Json) -> tuple[str, Json]:
    """The variant and the content of a serialized Rust enum."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def listed(before: str, parts: Iterable[str], after: str = "") -> str:
    text = ", ".join(parts)
    return before + text + after if text else ""


class Item:
    """An item of one of our crates. An id has a meaning only in the crate that mentions it."""

    def __init__(self, crate: Json, id: int) -> None:
        self.crate, self.json = crate, crate["index"][str(id)]
        self.name: str = self.json["name"]
        self.kind, self.inner = tagged(self.json["inner"])

    def children(self, ids: Iterable[int | None]) -> list["Item"]:
        return [Item(self.crate, id) for id in ids if id is not None and str(id) in self.crate["index"]]


def drop_hidden(crate: Json) -> None:
    """Removes the hidden fields, variants and functions. Hidden paths stay, since they name released types."""
    kinds = ("struct_field", "variant", "function", "constant", "assoc_const")
    for id, item in list(crate["index"].items()):
        if HIDDEN in item["attrs"] and tagged(item["inner"])[0] in kinds:
            del crate["index"][id]


def key_of(crate: Json, id: int) -> Key:
    summary = crate["paths"].get(str(id))
    if not summary:
        # Rustdoc gives private modules no path.
        return f"{crate['index'][str(crate['root'])]['name']}::{id}", tagged(crate["index"][str(id)]["inner"])[0]
    return "::".join(summary["path"]), summary["kind"]


class Surface:
    """The API in a folder of rustdoc's JSON. A type with several paths goes by the one that `released` describes."""

    def __init__(self, folder: Path, released: set[Fact], with_hidden: bool) -> None:
        crates = {file.stem: json.loads(file.read_bytes()) for file in sorted(folder.glob("*.json"))}
        if {crate["format_version"] for crate in crates.values()} != {FORMAT_VERSION}:
            raise SystemExit(f"{folder}: expected rustdoc JSON of format version {FORMAT_VERSION}")
        if not with_hidden:
            for crate in crates.values():
                drop_hidden(crate)
        self.items = {
            key_of(crate, id): Item(crate, id)
            for crate in crates.values()
            for id, item in crate["index"].items()
            if item["crate_id"] == 0 and (id in crate["paths"] or "module" in item["inner"])
        }
        self.released = {path for path, fact in released if fact.startswith(NOMINAL)}
        self.released |= {name for _, fact in released for name in PATHLESS.findall(fact)}
        self.released_paths = {path for path, _ in released}
        self.crates = set(crates)
        self.with_hidden = with_hidden
        self.paths: dict[Key, list[str]] = defaultdict(list)
        self.internal: set[Key] = set()
        self.mentioned: set[Key] = set()
        for name in crates:
            self.walk(name, (name, "module"), (), internal=False)

    def exports(self, module: Item, seen: tuple[Key, ...] = ()) -> dict[tuple[str, bool], Key]:
        """The public names of a module, each with whether it is a value, since values have their own namespace."""
        named: list[tuple[str, Key]] = []
        globbed: dict[tuple[str, bool], Key] = {}
        for item in module.children(module.inner["variants" if module.kind == "enum" else "items"]):
            if item.kind != "use":
                if item.json["visibility"] == "public" or item.kind == "variant":
                    named.append((item.name, key_of(item.crate, item.json["id"])))
                continue
            key = key_of(item.crate, item.inner["id"])
            if not item.inner["is_glob"]:
                named.append((item.inner["name"], key))
            elif key not in self.items:
                named.append(("*", key))
            elif key not in seen:
                globbed |= self.exports(self.items[key], (*seen, key))
        return globbed | {(name, key[1] in ("function", "constant", "static")): key for name, key in named}

    def walk(self, path: str, key: Key, parents: tuple[Key, ...], internal: bool) -> None:
        item = self.items.get(key)
        # A hidden item is no API, unless a release had it. `drop_hidden` has removed the hidden functions.
        if not self.with_hidden and path not in self.released_paths:
            internal |= HIDDEN in item.json["attrs"] if item else key[0].split("::")[0] in self.crates
        if internal:
            self.internal.add(key)
        else:
            self.paths[key].append(path)
        if item and item.kind == "module" and key not in parents:
            for (name, _), child in self.exports(item).items():
                self.walk(f"{path}::{name}", child, (*parents, key), internal)

    def name(self, key: Key) -> str:
        """What a type or trait is called in facts. One of ours that has no public path is `crate::_::Name`."""
        crate, *_, name = key[0].split("::")
        if key not in self.items:
            return name if PRELUDE.match(key[0]) else key[0]
        self.mentioned.add(key)
        names = [*sorted(self.paths.get(key, []), key=lambda path: (len(path), path)), f"{crate}::_::{name}"]
        # Such a type may since have moved to another crate.
        moved = [f"{origin}::_::{name}" for origin in ORIGINS.get(crate, ())]
        return next((path for path in (*names, *moved) if path in self.released), names[0])

    def facts(self) -> set[Fact]:
        facts: set[Fact] = set()
        for key, paths in self.paths.items():
            if key not in self.items:
                # A constant or function that `drop_hidden` has removed is no re-export from another project.
                is_dropped = not self.with_hidden and key[0].split("::")[0] in self.crates
                if not is_dropped:
                    facts |= {(path, f"= {key[0]}") for path in paths}
            elif key[1] in NOMINAL:
                name = self.name(key)
                facts |= {(path, f"= {name}") for path in paths if path != name}
            else:
                item = self.items[key]
                facts |= {(path, fact) for path in paths for fact in Printer(self, item.crate).item(item)}
        # A type that only a signature mentions has no path, but its fields are within reach. Rustdoc omits its impls.
        done = self.internal - self.paths.keys()
        while pending := self.mentioned - done:
            done |= pending
            for key in pending:
                item, name = self.items[key], self.name(key)
                facts |= {(name, fact) for fact in Printer(self, item.crate).nominal(item, name)}
        return facts


class Printer:
    """Prints the items and types of one crate, without what a caller cannot see, such as the names of parameters."""

    def __init__(self, surface: Surface, crate: Json, bound: dict[str, str] | None = None, own: str = "") -> None:
        self.surface, self.crate = surface, crate
        # The arguments of the type alias that is being expanded, and the type that `Self` stands for.
        self.bound, self.own = bound or {}, own

    def item(self, item: Item, name: str = "") -> Iterator[str]:
        it, name = item.inner, f" {name}" if name else ""
        match item.kind:
            case "module" | "macro" | "variant":
                yield item.kind
            case "function":
                signature = self.generics(it["generics"], self.signature(it["sig"], it["header"]["is_async"]))
                yield f"{'unsafe ' * it['header']['is_unsafe']}fn{name}{signature}"
                if it["header"]["is_const"]:
                    yield f"allows const calls{name}"
            case "constant" | "assoc_const":
                yield f"const{name}: {self.type(it['type'])}"
            case "static":
                yield f"static{' mut' * it['is_mutable']}: {self.type(it['type'])}"
            case "type_alias" | "assoc_type":
                bounds = listed(": ", [self.bounds(it.get("bounds", []))])
                value = f" = {self.type(it['type'])}" if it["type"] else ""
                yield f"type{name}{self.generics(it['generics'], bounds + value)}"
            case _:
                raise SystemExit(f"{item.name}: cannot describe an item of kind {item.kind}")

    def nominal(self, item: Item, subject: str) -> Iterator[str]:
        it = item.inner
        if item.kind == "trait":
            members = item.children(it["items"])
            required = [m.name for m in members if not any(m.inner.get(k) for k in ("has_body", "value"))]
            supertraits = listed(": ", [self.bounds(it["bounds"])])
            yield f"trait{self.generics(it['generics'], supertraits)} requires {{{', '.join(sorted(required))}}}"
            if it["is_dyn_compatible"]:
                yield "allows dyn"
            for member in members:
                yield from self.item(member, member.name)
        else:
            yield item.kind + self.generics(it["generics"])
        if item.kind == "struct":
            yield from self.fields(item, "")
        if item.kind == "enum":
            variants = item.children(it["variants"])
            if "non_exhaustive" not in item.json["attrs"]:
                # In order, which casts and a derived `Ord` depend on.
                yield f"exhaustive {{{', '.join(variant.name for variant in variants)}}}"
            for variant in variants:
                if discriminant := variant.inner["discriminant"]:
                    yield f"::{variant.name} = {discriminant['value']}"
                if "non_exhaustive" in variant.json["attrs"]:
                    yield f"::{variant.name}"
                yield from self.fields(variant, f"::{variant.name}")
        for block in item.children(it.get("impls") or it.get("implementations", [])):
            yield from self.impl(block, subject)

    def fields(self, item: Item, prefix: str) -> Iterator[str]:
        shape, content = tagged(item.inner["kind"])
        ids = content if shape == "tuple" else content["fields"] if content else []
        fields = item.children(ids)
        for field in fields:
            yield f"{prefix}.{field.name}: {self.type(field.inner)}"
        has_private = len(fields) < len(ids) or (isinstance(content, dict) and content["has_stripped_fields"])
        if not has_private and "non_exhaustive" not in item.json["attrs"]:
            names = ", ".join(sorted(field.name for field in fields))
            if content is not None:
                yield f"{prefix} exhaustive {f'({names})' if shape == 'tuple' else f'{{{names}}}'}".lstrip()
            else:
                yield f"{prefix} unit".lstrip()

    def impl(self, block: Item, subject: str) -> Iterator[str]:
        it = block.inner
        if it["blanket_impl"] or it["is_negative"] or (it["trait"] and it["trait"]["path"].endswith(UNSTABLE)):
            return
        own = self.type(it["for"])
        printer = Printer(self.surface, self.crate, own=own)
        members = block.children(it["items"])
        target = "" if own == subject else f" for {own}"
        if it["trait"]:
            types = (fact for m in members if m.kind == "assoc_type" for fact in printer.item(m, m.name))
            header = self.generics(it["generics"], f" {printer.path(it['trait'])}{target}")
            yield f"impl{header}{listed(' {', sorted(types), '}')}"
        else:
            context = listed(" in impl", [self.generics(it["generics"], target)])
            yield from (fact + context for member in members for fact in printer.item(member, member.name))

    def signature(self, sig: Json, is_async: bool = False) -> str:
        inputs = ", ".join(("self: " if name == "self" else "") + self.type(type) for name, type in sig["inputs"])
        output = self.type(sig["output"] or {"tuple": []})
        if is_async:
            output = f"impl Future<Output = {output}>"
        return f"({inputs})" if output == "()" else f"({inputs}) -> {output}"

    def generics(self, generics: Json, middle: str = "") -> str:
        params, clauses = [], []
        for param in generics["params"]:
            name, (kind, it) = param["name"], tagged(param["kind"])
            if kind == "lifetime":
                params.append(name + listed(": ", it["outlives"]))
            elif kind == "const":
                params.append(f"const {name}: {self.type(it['type'])}" + listed(" = ", [it["default"] or ""]))
            elif not it["is_synthetic"]:
                params.append(name + (f" = {self.type(it['default'])}" if it["default"] else ""))
                clauses += [f"{name}: {self.bounds([bound])}" for bound in it["bounds"]]
        for kind, it in map(tagged, generics["where_predicates"]):
            if kind == "bound_predicate":
                clauses += [f"{self.type(it['type'])}: {self.bounds([bound])}" for bound in it["bounds"]]
            else:
                clauses += [f"{it['lifetime']}: {lifetime}" for lifetime in it["outlives"]]
        return listed("<", params, ">") + middle + listed(" where ", sorted(set(clauses)))

    def bounds(self, bounds: list[Json]) -> str:
        parts = []
        for kind, it in map(tagged, bounds):
            if kind == "trait_bound":
                parts.append("?" * (it["modifier"] == "maybe") + self.path(it["trait"]))
            else:
                parts.append(it if kind == "outlives" else f"use<{', '.join(tagged(arg)[1] for arg in it)}>")
        return " + ".join(sorted(parts))

    def argument(self, argument: Json) -> str:
        kind, it = tagged(argument)
        if kind == "lifetime":
            return self.bound.get(it, str(it))
        return self.type(it) if kind == "type" else self.bound.get(it["expr"], str(it["expr"]))

    def arguments(self, arguments: Json) -> str:
        if not arguments:
            return ""
        kind, it = tagged(arguments)
        if kind == "parenthesized":
            return self.signature({"inputs": [("", type) for type in it["inputs"]], "output": it["output"]})
        parts = [self.argument(argument) for argument in it["args"]]
        for constraint in it["constraints"]:
            kind, value = tagged(constraint["binding"])
            value = f" = {self.argument(value)}" if kind == "equality" else f": {self.bounds(value)}"
            parts.append(constraint["name"] + value)
        return listed("<", parts, ">")

    def path(self, path: Json) -> str:
        key = key_of(self.crate, path["id"])
        alias = self.surface.items.get(key)
        if not alias or alias.kind != "type_alias":
            return self.surface.name(key) + self.arguments(path["args"])
        # An alias is the type that it stands for, whatever its name.
        given = [self.argument(it) for it in path["args"]["angle_bracketed"]["args"]] if path["args"] else []
        printer = Printer(self.surface, alias.crate, own=self.own)
        for index, param in enumerate(alias.inner["generics"]["params"]):
            default = tagged(param["kind"])[1].get("default")
            printer.bound[param["name"]] = given[index] if index < len(given) else printer.type(default or "infer")
        return printer.type(alias.inner["type"])

    def type(self, type: Json) -> str:
        kind, it = tagged(type)
        match kind:
            case "resolved_path":
                text = self.path(it)
                return "Self" if text == self.own else text
            case "generic" | "primitive":
                return self.bound.get(it, str(it))
            case "infer":
                return "_"
            case "tuple":
                return f"({', '.join(map(self.type, it))}{',' * (len(it) == 1)})"
            case "slice":
                return f"[{self.type(it)}]"
            case "array":
                return f"[{self.type(it['type'])}; {it['len']}]"
            case "borrowed_ref":
                lifetime = listed("", [self.bound.get(it["lifetime"], it["lifetime"]) or ""], " ")
                return f"&{lifetime}{'mut ' * it['is_mutable']}{self.type(it['type'])}"
            case "raw_pointer":
                return f"*{'mut' if it['is_mutable'] else 'const'} {self.type(it['type'])}"
            case "function_pointer":
                return "fn" + self.signature(it["sig"])
            case "impl_trait":
                return f"impl {self.bounds(it)}"
            case "dyn_trait":
                traits = sorted(self.path(bound["trait"]) for bound in it["traits"])
                return f"(dyn {' + '.join(filter(None, [*traits, it['lifetime']]))})"
            case "qualified_path":
                return f"{self.type(it['self_type'])}::{it['name']}{self.arguments(it['args'])}"
            case _:
                raise SystemExit(f"cannot describe a type of kind {kind}")
