"""Prints the skipped tests, the slowest ones and the totals of nextest's JUnit report, for `tests/nextest`."""

import re
import sys
from dataclasses import dataclass
from xml.etree import ElementTree

SLOWEST = 10
SKIP_LINE = re.compile(r"SKIPPED \S+: .*")


@dataclass(frozen=True)
class Case:
    name: str
    seconds: float
    has_failed: bool
    skip_line: str | None


def read(element: ElementTree.Element) -> Case:
    skip = SKIP_LINE.search(element.findtext("system-out", ""))
    return Case(
        name=f"{element.get('classname')} {element.get('name')}",
        seconds=float(element.get("time", "0")),
        has_failed=element.find("failure") is not None or element.find("error") is not None,
        skip_line=skip[0] if skip else None,
    )


def main(report: str) -> None:
    cases = [read(element) for element in ElementTree.parse(report).iter("testcase")]
    print("\nThe slowest tests:")
    for case in sorted(cases, key=lambda case: case.seconds, reverse=True)[:SLOWEST]:
        print(f"{case.seconds:8.1f} s  {case.name}")
    failed = sum(case.has_failed for case in cases)
    skip_lines = [case.skip_line for case in cases if case.skip_line and not case.has_failed]
    for line in skip_lines:
        print(line)
    skipped = len(skip_lines)
    passed = len(cases) - failed - skipped
    print(f"{passed} passed, {failed} failed" + (f", {skipped} skipped" if skipped else ""))


if __name__ == "__main__":
    main(sys.argv[1])
