"""usage: python3 deploy/notices ROOT

Writes the licences and one SBOM per program to ROOT/usr/share/doc, for the programs in ROOT/bin
or ROOT/usr/bin. It takes them to be what deploy/build makes of this checkout.
"""

import json
import os
import sys
from pathlib import Path

import inventory
import licences
import sbom


def main(root: Path) -> None:
    files = sorted([*root.glob("bin/*"), *root.glob("usr/bin/*")])
    if not files:
        sys.exit(f"deploy/notices: {root} has no programs")
    programs = [inventory.program(root, file) for file in files]
    os.umask(0o022)
    folder = root / "usr/share/doc/zeroscale"
    folder.mkdir(parents=True, exist_ok=True)
    licences.write(root, folder, programs)
    for program in programs:
        (folder / f"{program.name}.cdx.json").write_text(json.dumps(sbom.document(program), indent=1) + "\n")


if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
    print(__doc__, end="", file=sys.stderr)
    sys.exit(64)
main(Path(sys.argv[1]))
