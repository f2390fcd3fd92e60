"""Reads a Package.swift through `swift package dump-package`."""

import glob
import json
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]


@dataclass(frozen=True)
class Target:
    name: str
    # "regular", "executable", "macro", "test" or "system".
    kind: str
    folder: Path
    # The names of the targets and products that it depends on, with any trait.
    dependencies: frozenset[str]
    # Those that are products of other packages, each with the name of its package.
    products: dict[str, str]
    # The swiftc flags for its language mode and features.
    flags: list[str]

    def files(self, pattern: str) -> list[Path]:
        """Also those of linked folders, which SwiftPM compiles and `rglob` skips."""
        return sorted(self.folder / name for name in glob.glob(f"**/{pattern}", root_dir=self.folder, recursive=True))

    @property
    def is_swift(self) -> bool:
        return bool(self.files("*.swift"))


class Manifest:
    def __init__(self, folder: Path, extras: str = "") -> None:
        # These variables add and remove targets for the Makefile. Without extras, this is the package that users get.
        environment = {k: v for k, v in os.environ.items() if not k.startswith("CYCLADES_")} | {"CYCLADES_EXTRAS": extras}
        # A scratch path of its own avoids waiting for the lock of a running build.
        scratch = ROOT / ".build/manifests"
        command = ["swift", "package", "--package-path", str(folder), "--scratch-path", str(scratch)]
        dump = json.loads(subprocess.check_output([*command, "dump-package"], env=environment))

        self.folder = folder
        self.targets = {entry["name"]: _target(entry, folder) for entry in dump["targets"]}
        self.traits: list[str] = sorted(trait["name"] for trait in dump.get("traits", []))
        # The modules of the library products.
        self.libraries: list[str] = [
            name for product in dump["products"] if "library" in product["type"] for name in product["targets"]
        ]
        # The URL and lowest version of each remote package.
        self.packages: dict[str, tuple[str, str]] = {
            remote["identity"]: (
                remote["location"]["remote"][0]["urlString"],
                remote["requirement"]["range"][0]["lowerBound"],
            )
            for dependency in dump["dependencies"]
            for remote in dependency.get("sourceControl", [])
        }


def _target(entry: dict[str, Any], package: Path) -> Target:
    default = ("Tests/" if entry["type"] == "test" else "Sources/") + entry["name"]
    dependencies = [item for dependency in entry["dependencies"] for item in dependency.items()]
    return Target(
        name=entry["name"],
        kind=entry["type"],
        folder=package / entry.get("path", default),
        dependencies=frozenset(fields[0] for _, fields in dependencies),
        products={fields[0]: fields[1] for kind, fields in dependencies if kind == "product"},
        flags=[flag for setting in entry["settings"] if setting["tool"] == "swift" for flag in _flags(setting)],
    )


def _flags(setting: dict[str, Any]) -> list[str]:
    ((kind, value),) = setting["kind"].items()
    option = {
        "swiftLanguageMode": "-swift-version",
        "enableUpcomingFeature": "-enable-upcoming-feature",
        "enableExperimentalFeature": "-enable-experimental-feature",
        "define": "-D",
    }.get(kind)
    return [option, value["_0"]] if option else []
