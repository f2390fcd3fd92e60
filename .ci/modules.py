"""Compiles the declarations of a package's libraries, for the documentation and the API check.

Skipping function bodies makes a module take seconds instead of the minutes of a build, which lets CI afford both.
"""

import hashlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from manifest import ROOT, Manifest

BUILD = ROOT / ".build/api"


def run(*command: str | Path) -> str:
    """Returns the output of a command. If it fails, prints the output and exits."""
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if result.returncode != 0:
        sys.exit(f"{result.stdout}error: {command[0]} failed with status {result.returncode}")
    return result.stdout


def dependency_modules(manifest: Manifest) -> Path:
    """The folder with the modules of the other packages that the libraries import.

    DEPENDENCY_MODULES names one from an existing build with all traits. Otherwise SwiftPM builds a package that
    has nothing but these dependencies.
    """
    if given := os.environ.get("DEPENDENCY_MODULES"):
        return Path(given).resolve()
    products = {
        f'.product(name: "{product}", package: "{package}")': manifest.packages[package]
        for target in manifest.targets.values()
        if target.kind == "regular"
        for product, package in target.products.items()
    }
    packages = [f'.package(url: "{url}", from: "{version}")' for url, version in dict(products.values()).items()]
    folder = BUILD / "dependencies"
    (folder / "Sources/Empty").mkdir(parents=True, exist_ok=True)
    (folder / "Sources/Empty/Empty.swift").write_text("")
    (folder / "Package.swift").write_text(
        "// swift-tools-version: 6.2\nimport PackageDescription\n"
        f'let package = Package(name: "dependencies", dependencies: [{", ".join(sorted(packages))}],\n'
        f'  targets: [.target(name: "Empty", dependencies: [{", ".join(sorted(products))}])])\n'
    )
    print("Building the dependencies.", flush=True)
    run("swift", "build", "--package-path", folder, "--disable-index-store", "-debug-info-format", "none")
    return folder / ".build/debug/Modules"


class Modules:
    """The libraries of `manifest` with `traits`, compiled into `folder`. Unchanged ones are not compiled again."""

    def __init__(self, manifest: Manifest, traits: Sequence[str], folder: Path, dependencies: Path) -> None:
        self.manifest = manifest
        self.folder = folder
        self._traits = traits
        self._compiler = run("swiftc", "--version")
        self._keys: dict[str, str] = {}
        folder.mkdir(parents=True, exist_ok=True)
        # A cached module is valid only under the path with which it was built.
        cache = (BUILD / "cache").resolve()
        # The flags with which swiftc and the other tools find these modules.
        self.search_flags = ["-module-cache-path", str(cache), "-I", str(folder), "-I", str(dependencies)]
        for target in manifest.targets.values():
            headers = (target.folder / "include").resolve()
            if target.kind == "system":
                self.search_flags += ["-I", str(target.folder.resolve())]
            elif headers.is_dir():
                module_map = folder / target.name / "module.modulemap"
                text = f'module {target.name} {{\n  umbrella "{headers}"\n  export *\n}}\n'
                if not module_map.exists() or module_map.read_text() != text:
                    module_map.parent.mkdir(exist_ok=True)
                    module_map.write_text(text)
                self.search_flags += ["-I", str(module_map.parent), "-I", str(headers)]

    def products(self, name: str) -> Path:
        """Compiles a library. Returns a folder for files derived from it, which is emptied whenever it changes."""
        self._compile(name)
        return self.folder / f"{name}.products"

    def symbol_graphs(self, name: str) -> Path:
        """The folder with the symbol graphs of a library's public declarations."""
        folder = self.products(name) / "symbols"
        if not folder.exists():
            partial = tempfile.mkdtemp(dir=folder.parent)
            triple = json.loads(run("swiftc", "-print-target-info"))["target"]["triple"]
            run(
                *("swift-symbolgraph-extract", "-module-name", name, "-target", triple, "-output-dir", partial),
                *("-minimum-access-level", "public", "-emit-extension-block-symbols", *self.search_flags),
            )
            Path(partial).rename(folder)
        return folder

    def _compile(self, name: str) -> str:
        """Compiles a target after its dependencies. Returns a hash of all that went into it."""
        if name in self._keys:
            return self._keys[name]
        target = self.manifest.targets[name]
        if target.kind == "macro":
            # Declarations compile without the plugin that implements them.
            return ""
        flags = [*target.flags, *(f"-D{trait}" for trait in self._traits), *self.search_flags]
        inputs = [self._compile(other) for other in sorted(target.dependencies - target.products.keys())]
        sources = target.files("*.swift")
        inputs += [self._compiler, *flags, *(file.read_text() for file in sources + target.files("*.h"))]
        key = self._keys[name] = hashlib.sha256("\0".join(inputs).encode()).hexdigest()

        stamp = self.folder / f"{name}.products/key"
        if sources and not (stamp.exists() and stamp.read_text() == key):
            shutil.rmtree(stamp.parent, ignore_errors=True)
            flags += ["-module-name", name, "-package-name", "cyclades", "-parse-as-library", "-wmo"]
            flags += ["-suppress-warnings", "-Xfrontend", "-experimental-skip-all-function-bodies"]
            run("swiftc", *flags, "-emit-module", "-emit-module-path", self.folder / f"{name}.swiftmodule", *sources)
            stamp.parent.mkdir()
            stamp.write_text(key)
        return key
