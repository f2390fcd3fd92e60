#!/usr/bin/env python3
"""check_imports.py PACKAGE...: fails unless each target depends on exactly the modules that it uses.

A Swift target uses what it imports; a C target uses the targets whose headers it includes. SwiftPM checks neither
direction: an undeclared import compiles as long as another target happens to be built first.
"""

import re
import sys
from pathlib import Path

from manifest import Manifest, Target

# Modules that come with the toolchain and need no declaration.
TOOLCHAIN = {"Darwin", "Dispatch", "Foundation", "FoundationEssentials", "Glibc", "Distributed", "Swift", "Synchronization", "Testing"}
# The examples are checked in their own package.
EXTRAS = "benchmarks checks medium-tests slow-tests"

IMPORT = re.compile(
    r"^\s*(?:@\w+(?:\(\w+\))?\s+)*(?:(?:public|package|internal|fileprivate|private)\s+)?"
    r"import\s+(?:(?:struct|class|enum|protocol|typealias|func|let|var)\s+)?(\w+)",
    re.MULTILINE,
)
MULTILINE_STRING = re.compile(r'"""\n.*?^\s*"""', re.MULTILINE | re.DOTALL)
INCLUDE = re.compile(r'^\s*#\s*include\s+[<"]([^>"]+)', re.MULTILINE)


def imports(target: Target) -> set[str]:
    sources = (MULTILINE_STRING.sub("", file.read_text()) for file in target.files("*.swift"))
    return {name.replace("_", "-") for source in sources for name in IMPORT.findall(source)} - TOOLCHAIN


def includes(target: Target) -> set[str]:
    """The first path component of each included header, such as `xxhash.h` or `openssl`."""
    return {path.split("/")[0] for file in target.files("*.[ch]") for path in INCLUDE.findall(file.read_text())}


def headers(target: Target) -> set[str]:
    """What other C targets include to use this one."""
    if target.kind == "system":
        # A shim may also include headers of the C library, which need no declaration.
        return includes(target) - {"dlfcn.h", "locale.h", "stdbool.h"}
    return {header.name for header in target.folder.glob("include/*.h")}


def problems(manifest: Manifest) -> list[str]:
    owners = {header: target.name for target in manifest.targets.values() for header in headers(target)}
    # A target may depend on an executable or a macro only to have it built.
    executables = {target.name for target in manifest.targets.values() if target.kind in ("executable", "macro")}
    found = []
    used_packages: set[str] = set()
    for target in manifest.targets.values():
        used = imports(target) if target.is_swift else {owners[name] for name in includes(target) if name in owners}
        used.discard(target.name)
        used_packages.update(target.products.values())
        for name in sorted(used - target.dependencies):
            found.append(f"{target.name} uses {name} but does not declare it. Add it to the target's dependencies.")
        for name in sorted(target.dependencies - used - executables):
            found.append(f"{target.name} declares {name} but does not use it. Remove the dependency.")
    for name in sorted(manifest.packages.keys() - used_packages):
        found.append(f"no target uses the package {name}. Remove the dependency.")
    return [f"error: {manifest.folder / 'Package.swift'}: {problem}" for problem in found]


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    if errors := [error for folder in sys.argv[1:] for error in problems(Manifest(Path(folder), EXTRAS))]:
        sys.exit("\n".join(errors))
    print("Every target declares exactly what it imports.")
