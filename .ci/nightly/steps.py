"""The steps of the nightly run, and the files that each depends on."""

from __future__ import annotations

import hashlib
import os
import re
import shlex
import subprocess
import tempfile
import tomllib
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Variables that select or change what tests do.
TEST_VARIABLES = re.compile(r"CYCLADES_|TABLE_|FILTER$|\w+SAN_OPTIONS$|(REDIS|VALKEY)_SERVER$|PARQUET_TESTING$")
# The closing lines of unittest, of Tests/Runner and of libFuzzer.
USUAL_CASES = r"^(?:Ran (?=\d+ tests? in )|(?=\d+ passed, )|stat::number_of_executed_units: )(\d+)"


@dataclass
class Step:
    """A make target. steps.toml explains the fields."""

    name: str
    minutes: float
    is_build: bool = False
    needs: list[str] = field(default_factory=list)
    reads: list[str] = field(default_factory=list)
    sizes: dict[str, str | int] = field(default_factory=dict)
    args: str = ""
    slots: int = 1
    cases: str = USUAL_CASES
    may_skip: bool = False
    seeded: bool = False
    repeats: bool = False

    def budget(self, factor: float) -> float:
        """In seconds."""
        return 60 * self.minutes * factor


class Plan:
    """All steps, in the order in which they start."""

    def __init__(self) -> None:
        tables = tomllib.loads(Path(__file__).with_name("steps.toml").read_text())
        self.steps = {name: Step(name, is_build=True, **fields) for name, fields in tables["builds"].items()}
        self.steps |= {name: Step(name, **fields) for name, fields in tables["checks"].items()}
        self._groups: dict[str, str] = tables["files"]
        # The compiler leaves a temporary folder.
        with tempfile.TemporaryDirectory() as folder:
            self._compiler = subprocess.getoutput(f"TMPDIR={shlex.quote(folder)} swift --version")
        # Variables on the command line of `make nightly` override the sizes. Its flags, such as -i, do not apply.
        assignments = re.findall(r"(\w+)=((?:\\.|\S)*)", os.environ.get("MAKEFLAGS", "").partition(" -- ")[2])
        self._overrides = {name: re.sub(r"\\(.)", r"\1", value) for name, value in assignments if name != "ARGS"}
        self.environment = {name: value for name, value in os.environ.items() if name not in ("MAKEFLAGS", "ARGS")}
        self.environment |= {"JOBS": "1", "PYTHONUNBUFFERED": "1"}

    def with_builds(self, steps: list[Step]) -> list[Step]:
        names = [step.name for step in steps]
        for name in names:
            names += [other for other in self.steps[name].needs if other not in names]
        return [step for step in self.steps.values() if step.name in names]

    def command(self, step: Step) -> list[str]:
        """What runs the step alone, with its builds."""
        variables = step.sizes | self._overrides | ({"ARGS": step.args} if step.args else {})
        return ["make", step.name, *(f"{name}={value}" for name, value in variables.items())]

    def without_builds(self, step: Step) -> list[str]:
        """Flags for make. A build that ran again could replace a program while another step uses it."""
        built = [other.name for other in self.with_builds([step]) if other is not step]
        if "built-all-tests" in built:
            built += ["built-tests", "built-examples"]
        return ["--no-print-directory", *(f"--assume-old={name}" for name in built)]

    def changed_files(self, step: Step, since: float) -> list[str]:
        """Also those that were changed back."""
        own = [path for path, group in self._files().items() if group in ["", *step.reads]]
        return [path for path in own if (ROOT / path).stat().st_ctime > since]

    def digests(self, steps: list[Step]) -> dict[str, str]:
        """For each step, a hash of its files, the compiler, and the commands that make runs for it and its builds."""
        groups = self._file_digests()
        makefiles = [ROOT / path for path, group in self._files().items() if group == "makefile"]
        exports = re.findall(r"^.*\bexport .*", "".join(path.read_text() for path in makefiles), re.MULTILINE)
        variables = sorted(item for item in os.environ.items() if TEST_VARIABLES.match(item[0]) and item[1])
        digests = {}
        for step in steps:
            dry_run = [*self.command(step), "--dry-run", "--no-print-directory"]
            commands = subprocess.run(dry_run, cwd=ROOT, env=self.environment, capture_output=True, check=False)
            files = [groups[name] for name in ["", *step.reads]]
            inputs = (files, commands.stdout, exports, variables, self._compiler)
            digests[step.name] = hashlib.sha256(repr(inputs).encode()).hexdigest()
        return digests

    def _files(self) -> dict[str, str]:
        """Each source with its group, or "". Untracked files count, except at the top, where logs and notes land."""

        def listed(*flags: str) -> list[str]:
            return os.fsdecode(subprocess.check_output(["git", "ls-files", "-z", *flags], cwd=ROOT)).split("\0")

        paths = listed() + [path for path in listed("--others", "--exclude-standard") if "/" in path]
        return {
            path: next((name for name, pattern in self._groups.items() if re.match(pattern, path)), "")
            for path in sorted(paths)
            if (ROOT / path).is_file()
        }

    def _file_digests(self) -> dict[str, str]:
        hashes = {name: hashlib.sha256() for name in ["", *self._groups]}
        for path, group in self._files().items():
            file = ROOT / path
            content = hashlib.sha256(file.read_bytes()).hexdigest()
            hashes[group].update(repr((path, os.access(file, os.X_OK), content)).encode())
        return {name: value.hexdigest() for name, value in hashes.items()}
