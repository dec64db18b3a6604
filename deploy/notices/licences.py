"""Collects the licence texts of the programs' parts."""

import re
import shutil
import sys
from collections import defaultdict
from pathlib import Path

from inventory import SOURCE, Part, Program, rust_documents

RULE = "=" * 79


def exists(file: Path) -> bool:
    """A toolchain or system that was installed without its documents still builds, though not for a release."""
    if not file.is_file():
        print(f"deploy/notices: warning: the licence {file} is missing", file=sys.stderr)
    return file.is_file()


def copy(file: Path, to: Path) -> None:
    if exists(file):
        to.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, to)


def third_party(parts: list[Part]) -> str:
    """Each text once, after the names of the parts that have it."""
    holders = defaultdict(set)
    for part in parts:
        heading, files = f"{part.id} ({part.licence})", part.licence_files
        if not files:
            # The crate was published without one, so it gets the standard text of each licence that it names.
            heading += f", by {', '.join(part.authors) or 'its authors'}"
            names = set(re.findall(r"[\w.-]+", part.licence)) - {"AND", "OR", "WITH"}
            files = [rust_documents() / f"licenses/{name}.txt" for name in sorted(names)]
        for file in filter(exists, files):
            holders[file.read_text("utf-8", "replace").strip("\n")].add(heading)
    sections = ["\n".join([RULE, *sorted(names), RULE, "", text, ""]) for text, names in holders.items()]
    return "\n".join(sorted(sections))


def write(root: Path, folder: Path, programs: list[Program]) -> None:
    copy(SOURCE / "LICENSE", folder / "LICENSE")
    parts = [part for program in programs for part in program.crates + program.scripts if part.purl]
    (folder / "THIRD-PARTY-LICENSES").write_text(third_party(parts), "utf-8")
    copy(programs[0].standard_library.licence_files[0], folder / "RUST-STD-LICENSES.html")

    # A package's copyright file keeps its place, and so do the full texts that it refers to.
    copyrights = {file for program in programs for package in program.packages for file in package.licence_files}
    for file in filter(exists, sorted(copyrights)):
        text = file.read_text("utf-8", "replace")
        for each in [file, *(common for common in Path("/usr/share/common-licenses").glob("*") if str(common) in text)]:
            copy(each, root / each.relative_to("/"))
