#!/usr/bin/env python3
"""check_api.py [--update | --all-traits-only]: fails unless the public API is what .ci/api lists.

Each library has a file there, with a line for each declaration, conformance and re-export. A line that needs a
trait ends with a mark. --update writes the lists. --all-traits-only takes half the time, and does not check the marks.
"""

import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path

from manifest import ROOT, Manifest
from modules import BUILD, Modules, dependency_modules

LISTS = ROOT / ".ci/api"
MARK = "  // with a trait"
EXPORT = re.compile(r"^@_exported (?:\w+ )?import (\w+)", re.MULTILINE)
# Protocols that follow from others, or that nearly every type has.
IMPLIED = {"Swift.SendableMetatype", "Swift.Copyable", "Swift.Escapable"}


def graph_lines(file: Path, library: str) -> Iterator[str]:
    graph = json.loads(file.read_text())
    paths: dict[str, str] = {}
    for symbol in graph["symbols"]:
        identifier, source = symbol["identifier"]["precise"], symbol.get("location", {}).get("uri", f"/{library}/")
        # A graph also has what a type inherits, and what the library re-exports.
        if "::SYNTHESIZED::" in identifier or f"/{library}/" not in source:
            continue
        paths[identifier] = path = ".".join(symbol["pathComponents"])
        if symbol["kind"]["identifier"] != "swift.extension":
            text = " ".join("".join(part["spelling"] for part in symbol["declarationFragments"]).split())
            yield f"{path}: {text}"
    for relation in graph["relationships"]:
        protocol = relation.get("targetFallback") or paths.get(relation["target"])
        if relation["kind"] == "conformsTo" and relation["source"] in paths and protocol and protocol not in IMPLIED:
            yield f"{paths[relation['source']]}: conforms to {protocol}"


def public_api(modules: Modules, library: str) -> set[str]:
    lines = {line for file in modules.symbol_graphs(library).iterdir() for line in graph_lines(file, library)}
    sources = modules.manifest.targets[library].files("*.swift")
    return lines | {f"re-exports {name}" for file in sources for name in EXPORT.findall(file.read_text())}


def current_lists(has_marks: bool) -> dict[str, set[str]]:
    manifest = Manifest(ROOT)
    dependencies = dependency_modules(manifest)
    full = Modules(manifest, manifest.traits, BUILD / "all-traits", dependencies)
    bare = Modules(manifest, [], BUILD / "no-traits", dependencies) if has_marks else full
    lists = {"Package": {f"trait {trait}" for trait in manifest.traits}}
    for library in manifest.libraries:
        always = public_api(bare, library)
        lists[library] = always | {line + MARK for line in public_api(full, library) - always}
    return lists


def main(flag: str) -> None:
    has_marks = flag != "--all-traits-only"
    current = current_lists(has_marks)
    if flag == "--update":
        LISTS.mkdir(exist_ok=True)
        for file in LISTS.iterdir():
            file.unlink()
        for name, lines in current.items():
            (LISTS / f"{name}.txt").write_text("".join(f"{line}\n" for line in sorted(lines)))
    listed = {
        file.stem: {line if has_marks else line.removesuffix(MARK) for line in file.read_text().splitlines()}
        for file in LISTS.glob("*.txt")
    }
    errors = []
    for name in sorted(current.keys() | listed.keys()):
        now, before = current.get(name, set()), listed.get(name, set())
        errors += [f"error: {name} has lost {line}" for line in sorted(before - now)]
        errors += [f"error: {name} has gained {line}" for line in sorted(now - before)]
    if errors:
        advice = "If that is intended, run `make api-check ARGS=--update`, and give each break an upgrade step."
        sys.exit("\n".join([*errors, advice]))
    print(f"The public API of {len(current) - 1} libraries is as listed.")


if __name__ == "__main__":
    if sys.argv[1:] not in ([], ["--update"], ["--all-traits-only"]):
        sys.exit(__doc__)
    main("".join(sys.argv[1:]))
