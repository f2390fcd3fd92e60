#!/usr/bin/env python3
"""Fails if the sources break a rule of layout that the compiler does not know."""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

CATALOGUE = Path("Tests/Simulation/Bugs/PlantedBug.swift")
STORE = Path("Sources/CycladesStore")
# What a shard or the cluster map runs when it applies an entry.
REPLAYING = ("Commands", "Dumps", "Handlers", "Legacy", "Machine", "Placement", "Protocol", "Scripts", "Snapshot", "State")


def mentions(folder: str, pattern: str) -> Iterator[tuple[Path, int, str]]:
    for file in sorted(Path(folder).rglob("*.swift")):
        for number, line in enumerate(file.read_text().splitlines(), 1):
            yield from ((file, number, name) for name in re.findall(pattern, line.partition("//")[0]))


def bug_problems() -> Iterator[str]:
    """A misspelt name would never be planted."""
    bugs = set(re.findall(r"^  case (\w+)", CATALOGUE.read_text(), re.MULTILINE))
    unused = set(bugs)
    for folder in ("Sources", "Tests"):
        for file, number, name in mentions(folder, r'\bplanted\(\s*"(\w+)"'):
            unused.discard(name)
            if name not in bugs:
                yield f"{file}:{number}: error: {CATALOGUE} has no bug {name}"
    for name in sorted(unused):
        yield f"{CATALOGUE}: error: nothing asks for the bug {name}. Remove it."


def gate_problems() -> Iterator[str]:
    """Nodes serve only the floor and later versions, so an older gate can differ only in a replay."""
    (floor,) = re.findall(r"let floor = v(\d+)", (STORE / "Protocol/ClusterVersion.swift").read_text())
    cases = re.findall(r"case (\.[\w\s,.]+):\s+\.v(\d+)", (STORE / "Protocol/VersionGate.swift").read_text())
    gates = [name for names, version in cases if int(version) <= int(floor) for name in re.findall(r"\w+", names)]
    if not gates:
        yield "error: found no gates in VersionGate.swift"
    versions = "|".join(f"v{number}" for number in range(1, int(floor) + 1))
    pattern = rf"has\(\.(?:{'|'.join(gates)})\)|[<>]=? (?:\.(?:{versions})|VersionGate\.(?:{'|'.join(gates)}))\b"
    for file, number, _ in mentions("Sources", pattern):
        if not any(file.is_relative_to(STORE / folder) for folder in REPLAYING):
            yield f"{file}:{number}: error: every serving cluster has passed this gate. Only replay may ask for it."


def index_problems() -> Iterator[str]:
    folders = [path.name for path in Path("Tests").iterdir() if path.is_dir()]
    index = Path("Tests/README.md").read_text()
    yield from (f"Tests/README.md: error: describe the folder {name}" for name in folders if f"`{name}`" not in index)


if __name__ == "__main__":
    if errors := [*bug_problems(), *gate_problems(), *index_problems()]:
        sys.exit("\n".join(errors))
    print("Planted bugs, replay gates and the folders of tests are in their places.")
