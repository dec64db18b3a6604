"""Finds what a program consists of: crates, the standard library, scripts and system libraries."""

import json
import os
import platform
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any
from urllib.parse import quote

SOURCE = Path(__file__).resolve().parents[2]
LICENCE_FILE = re.compile(r"((un)?licen[cs]e|copying|copyright|notice)(?!.*\.rs$)", re.IGNORECASE)


@dataclass
class Part:
    name: str
    version: str = ""
    # Its package URL, if a registry has it.
    purl: str = ""
    # An SPDX expression.
    licence: str = ""
    authors: list[str] = field(default_factory=list)
    licence_files: list[Path] = field(default_factory=list)
    properties: dict[str, str] = field(default_factory=dict)
    # The ids of the parts that it uses.
    uses: set[str] = field(default_factory=set)

    @property
    def id(self) -> str:
        return f"{self.name} {self.version}".strip()


@dataclass
class Program:
    name: str
    file: Path
    # The first is the program's own crate.
    crates: list[Part]
    standard_library: Part
    scripts: list[Part]
    # Packages of the distribution whose files were copied next to the program.
    packages: list[Part]
    # Libraries that it loads and that belong to none of those packages.
    libraries: list[Part]


def run(*command: str | Path, check: bool = True) -> str:
    done = subprocess.run(command, cwd=SOURCE, capture_output=True, encoding="utf-8", check=False)
    if check and done.returncode != 0:
        sys.exit(f"deploy/notices: {command[0]} failed:\n{done.stderr}")
    return done.stdout


@cache
def manifests() -> dict[str, Any]:
    host = run("rustc", "--print", "host-tuple").strip()
    metadata = json.loads(run("cargo", "metadata", "--locked", "--format-version=1", f"--filter-platform={host}"))
    return {f"{package['name']} {package['version']}": package for package in metadata["packages"]}


def crate(id: str, features: str) -> Part:
    manifest = manifests()[id]
    # Old manifests write "/" for OR.
    licence = re.sub(r" */ *", " OR ", manifest["license"] or "")
    part = Part(manifest["name"], manifest["version"], licence=licence, authors=manifest["authors"])
    if features:
        part.properties["features"] = features
    if manifest["source"]:
        part.purl = f"pkg:cargo/{part.name}@{quote(part.version)}"
        # Code that a crate took from elsewhere has its licence in a subfolder.
        files = Path(manifest["manifest_path"]).parent.rglob("*")
        part.licence_files = sorted(file for file in files if LICENCE_FILE.match(file.name) and file.is_file())
    return part


def crates(name: str) -> list[Part]:
    """`cargo metadata` unifies the features of the whole workspace and its tests, so the edges come from the tree."""
    options = ["--edges=normal,no-proc-macro", "--prefix=depth", "--format=|{p}|{f}|", "--color=never"]
    features: dict[str, str] = {}
    uses: dict[str, set[str]] = {}
    path: list[str] = []
    tree = run(SOURCE / "deploy/build", "--tree", name, *options)
    for depth, package, version, enabled in re.findall(r"^(\d+)\|(\S+) v([^ |]+).*\|(.*)\|", tree, re.MULTILINE):
        id = f"{package} {version}"
        path[int(depth) :] = [id]
        features[id] = enabled
        uses.setdefault(id, set())
        if len(path) > 1:
            uses[path[-2]].add(id)

    linked = [id for id in uses if id.split()[0] == name]
    if not linked:
        sys.exit(f"deploy/notices: {name} is not one of our programs")
    for id in linked:
        linked.extend(sorted(uses[id].difference(linked)))
    parts = [crate(id, features[id]) for id in linked]
    for part in parts:
        part.uses = uses[part.id]
    return parts


@cache
def rust_documents() -> Path:
    return Path(run("rustc", "--print", "sysroot").strip()) / "share/doc/rust"


def standard_library() -> Part:
    notices = rust_documents() / "COPYRIGHT-library.html"
    return Part("rust-std", run("rustc", "--version").split()[1], licence="MIT OR Apache-2.0", licence_files=[notices])


def scripts() -> list[Part]:
    """The npm packages that are bundled into the dashboard's page."""
    dashboard = SOURCE / "crates/tools/dashboard"
    locked = json.loads((dashboard / "web/package-lock.json").read_text())["packages"]
    parts = []
    for path, package in locked.items():
        if path and not package.get("dev"):
            name, version = path.rpartition("node_modules/")[2], package["version"]
            part = Part(name, version, f"pkg:npm/{quote(name)}@{quote(version)}", package["license"])
            part.licence_files = [dashboard / "assets/licenses.txt"]
            parts.append(part)
    return parts


@cache
def owner(file: str) -> str | None:
    """The package of a file. dpkg knows only one of its names where /lib is a link to /usr/lib."""
    if not shutil.which("dpkg-query"):
        return None
    real = str(Path(file).resolve())
    found = run("dpkg-query", "--search", real, real.removeprefix("/usr"), check=False)
    match = re.search(r"^(\S+): /", found, re.MULTILINE)
    return match[1] if match else None


def package(qualified: str) -> Part:
    fields = "${Package} ${Version} ${Architecture} ${source:Package}"
    name, version, architecture, source = run("dpkg-query", "--show", f"--showformat={fields}", qualified).split()
    system = platform.freedesktop_os_release()
    distro = "-".join(system[key] for key in ("ID", "VERSION_ID") if key in system)
    purl = f"pkg:deb/{system['ID']}/{name}@{quote(version)}?arch={architecture}&distro={distro}&upstream={source}"
    return Part(name, version, purl, licence_files=[Path("/usr/share/doc", name, "copyright")])


def program(root: Path, file: Path) -> Program:
    # ldd fails for a static program, which needs nothing.
    loaded = sorted(set(re.findall(r"(/\S+) \(0x", run("ldd", file.resolve(), check=False))))
    owners, libraries = set(), []
    for library in loaded:
        copied = (root / library[1:]).exists()
        if copied and (name := owner(library)):
            owners.add(name)
        else:
            libraries.append(Part(Path(library).name, properties={"provided-by": "image" if copied else "host"}))
            if copied:
                print(f"deploy/notices: warning: no package, and so no licence, for {library}", file=sys.stderr)
    has_system_roots = (root / "etc/ssl/certs").exists() and not os.environ.get("ZEROSCALE_ROOT_CERTIFICATES")
    if has_system_roots and (name := owner("/usr/share/ca-certificates/mozilla")):
        owners.add(name)

    linked = crates(file.name)
    bundled = scripts() if any(part.name == "dashboard" for part in linked) else []
    return Program(file.name, file, linked, standard_library(), bundled, list(map(package, sorted(owners))), libraries)
