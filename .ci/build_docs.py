#!/usr/bin/env python3
"""build_docs.py [LIBRARY...]: builds the DocC reference of all libraries, with all traits, into .build/docs.

It fails on a DocC warning, on a top-level symbol that a landing page does not list, and on a Swift example in a
catalog that does not compile. Each example must be a complete main.swift. With LIBRARY, it only checks those.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from manifest import ROOT, Manifest
from modules import BUILD, Modules, dependency_modules, run

OUTPUT = ROOT / ".build/docs"
EXAMPLE = re.compile(r"^```swift\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def failure(*command: str | Path) -> list[str]:
    """The output of a command if it fails, so that one run reports the problems of all libraries."""
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    return [result.stdout.strip() or f"error: {command[0]} failed"] if result.returncode != 0 else []


def unlisted_symbols(archive: Path, page: Path) -> list[str]:
    """DocC puts the symbols that no page lists into generated sections, without a warning."""
    landing = json.loads((archive / f"data/documentation/{page.stem.lower()}.json").read_text())
    return [
        f"{page}: error: list {identifier.rsplit('/', 1)[1]} under a heading of Topics"
        for section in landing.get("topicSections", [])
        if section.get("generated")
        for identifier in section["identifiers"]
    ]


def broken_examples(modules: Modules, catalog: Path, scratch: Path) -> list[str]:
    flags = ["-swift-version", "6", "-enable-upcoming-feature", "MemberImportVisibility"]
    flags += ["-warnings-as-errors", "-diagnostic-style", "llvm"]
    errors = []
    for page in sorted(catalog.rglob("*.md")):
        text = page.read_text()
        for example in EXAMPLE.finditer(text):
            line = text.count("\n", 0, example.start(1)) + 1
            main = scratch / "main.swift"
            main.write_text(f'#sourceLocation(file: "{page}", line: {line})\n{example[1]}')
            # Type-checking alone would miss lifetime and data race errors.
            errors += failure("swiftc", "-emit-sil", "-o", os.devnull, *flags, *modules.search_flags, main)
    return errors


def convert(modules: Modules, name: str, scratch: Path) -> list[str]:
    """Builds `scratch`/`name`.doccarchive. Returns the errors."""
    catalog = modules.manifest.targets[name].folder / f"{name}.docc"
    page = catalog / f"{name}.md"
    if not page.exists():
        return [f"error: the library {name} has no landing page. Add {page}."]
    archive = scratch / f"{name}.doccarchive"
    errors = failure(
        *("docc", "convert", catalog, "--additional-symbol-graph-dir", modules.symbol_graphs(name)),
        *("--warnings-as-errors", "--ide-console-output", "--output-path", archive),
    )
    return (errors or unlisted_symbols(archive, page)) + broken_examples(modules, catalog, scratch)


def main(names: list[str]) -> None:
    manifest = Manifest(ROOT)
    if unknown := [name for name in names if name not in manifest.libraries]:
        sys.exit(f"error: no library is named {unknown[0]}. Choose from: {', '.join(manifest.libraries)}")
    modules = Modules(manifest, manifest.traits, BUILD / "all-traits", dependency_modules(manifest))
    with tempfile.TemporaryDirectory(dir=BUILD) as folder:
        scratch = Path(folder)
        if errors := [error for name in names or manifest.libraries for error in convert(modules, name, scratch)]:
            sys.exit("\n".join(errors))
        if names:
            print("The documentation builds without warnings.")
            return
        shutil.rmtree(OUTPUT, ignore_errors=True)
        landing = ["--synthesized-landing-page-name", "Cyclades", "--synthesized-landing-page-topics-style", "list"]
        run("docc", "merge", *sorted(scratch.glob("*.doccarchive")), *landing, "--output-path", OUTPUT)
    print("To read the reference, run `python3 -m http.server -b localhost -d .build/docs`")
    print("and open http://localhost:8000/documentation/")


if __name__ == "__main__":
    main(sys.argv[1:])
