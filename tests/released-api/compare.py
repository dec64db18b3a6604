"""Compares the public API with what the releases promise. `run` calls this with a folder of rustdoc's JSON."""

import gc
import re
import sys
from itertools import groupby
from pathlib import Path

from surface import NOMINAL, Fact, Surface

RELEASED = Path(__file__).with_name("released.txt")
PLAIN_IMPL = re.compile(r"impl [\w:]+")


def read(file: Path) -> set[Fact]:
    facts, path = set(), ""
    for line in file.read_text().splitlines()[1:]:
        start, fact = line.split(maxsplit=1) if line[0] != " " else (path, line.lstrip())
        path = start
        if fact.startswith("impls "):
            facts |= {(path, f"impl {name}") for name in fact.split()[1:]}
        else:
            facts.add((path, fact))
    return facts


def listing(facts: set[Fact]) -> str:
    """One line per fact, grouped by path. The traits without arguments share a line."""
    text = ""
    for path, group in groupby(sorted(facts), key=lambda fact: fact[0]):
        lines = sorted((fact for _, fact in group), key=lambda fact: not fact.startswith(NOMINAL))
        traits = [line.split()[1] for line in lines if PLAIN_IMPL.fullmatch(line)]
        lines = [line for line in lines if not PLAIN_IMPL.fullmatch(line)]
        if traits:
            lines.append(f"impls {' '.join(traits)}")
        text += f"{path} " + "\n  ".join(lines) + "\n"
    return text


def record(folder: Path, commit: str) -> None:
    """Adds a release. The first line names the releases so far."""
    releases = RELEASED.read_text().splitlines()[0]
    facts = read(RELEASED)
    present = Surface(folder, facts, with_hidden=False).facts()
    # A conversion from or to a type without a public path is of no use to other programs.
    facts |= {(path, fact) for path, fact in present if not (fact.startswith("impl") and "::_::" in fact)}
    RELEASED.write_text(f"{releases} {commit}\n{listing(facts)}")


def check(folder: Path) -> bool:
    released = read(RELEASED)
    # An item that a release had may since have become a hidden re-export.
    broken = released - Surface(folder, released, with_hidden=True).facts()
    if broken:
        print(f"BROKEN: a release has this, and the code no longer does\n{listing(broken)}")
    print(f"{len(released) - len(broken)} of {len(released)} released facts hold")
    return not broken


if __name__ == "__main__":
    # Collections during the parsing of 50 MB of JSON take most of the time and free nothing.
    gc.disable()
    match sys.argv[1:]:
        case ["record", folder, commit]:
            record(Path(folder), commit)
        case ["check", folder]:
            sys.exit(0 if check(Path(folder)) else 1)
        case _:
            sys.exit("usage: compare.py check FOLDER | record FOLDER COMMIT")
