"""States a program's parts in CycloneDX 1.6. There is no time or serial number, which would change the digest."""

import hashlib
from typing import Any

from inventory import Part, Program


def component(part: Part) -> dict[str, Any]:
    fields = {
        "type": "library",
        "bom-ref": part.id,
        "name": part.name,
        "version": part.version,
        "purl": part.purl,
        "licenses": part.licence and [{"expression": part.licence}],
        "properties": [{"name": f"zeroscale:{name}", "value": value} for name, value in part.properties.items()],
    }
    return {key: value for key, value in fields.items() if value}


def document(program: Program) -> dict[str, Any]:
    own, *crates = program.crates
    others = [program.standard_library, *program.scripts, *program.packages, *program.libraries]
    uses = {part.id: part.uses for part in program.crates} | {own.id: own.uses | {part.id for part in others}}
    digest = {"alg": "SHA-256", "content": hashlib.sha256(program.file.read_bytes()).hexdigest()}
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {"component": component(own) | {"type": "application", "hashes": [digest]}},
        "components": [component(part) for part in sorted(crates + others, key=lambda part: part.id)],
        "dependencies": [{"ref": id, "dependsOn": sorted(uses[id])} for id in sorted(uses)],
    }
