"""The steps of the nightly run, and the files that each depends on."""

from __future__ import annotations

import hashlib
import os
import re
import subprocess
import tomllib
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Variables that select or change what tests do.
TEST_VARIABLES = re.compile(r"CYCLADES_|TABLE_|FILTER$|(REDIS|VALKEY)_SERVER$|PARQUET_TESTING$")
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


class Plan:
    """All steps, in the order in which they start."""

    def __init__(self) -> None:
        tables = tomllib.loads(Path(__file__).with_name("steps.toml").read_text())
        self.steps = {name: Step(name, is_build=True, **fields) for name, fields in tables["builds"].items()}
        self.steps |= {name: Step(name, **fields) for name, fields in tables["checks"].items()}
        self._groups: dict[str, str] = tables["files"]
        self._compiler = subprocess.getoutput("swift --version")

    def with_builds(self, steps: list[Step]) -> list[Step]:
        names = [step.name for step in steps]
        for name in names:
            names += [other for other in self.steps[name].needs if other not in names]
        return [step for step in self.steps.values() if step.name in names]

    def command(self, step: Step, seed: int) -> list[str]:
        # A build that ran again could replace a program while another step uses it.
        built = [f"--assume-old={other.name}" for other in self.with_builds([step]) if other is not step]
        if "--assume-old=built-all-tests" in built:
            built += ["--assume-old=built-tests", "--assume-old=built-examples"]
        seeds = [f"FIRST_SEED={seed}"] if step.seeded else []
        return ["make", "--no-print-directory", *built, step.name, f"ARGS={step.args}", *seeds]

    def environment(self, step: Step) -> dict[str, str]:
        """Variables on the command line of `make nightly` override the sizes. Its flags, such as -i, do not apply."""
        overrides = "".join(os.environ.get("MAKEFLAGS", "").partition(" -- ")[1:])
        sizes = {name: str(size) for name, size in step.sizes.items()}
        return {**os.environ, **sizes, "JOBS": "1", "MAKEFLAGS": overrides, "PYTHONUNBUFFERED": "1"}

    def digests(self, steps: list[Step]) -> dict[str, str]:
        """For each step, a hash of its files, the compiler, and the commands that make runs for it and its builds."""
        groups = self._file_digests()
        exports = re.findall(r"^.*\bexport .*", (ROOT / "Makefile").read_text(), re.MULTILINE)
        variables = sorted(item for item in os.environ.items() if TEST_VARIABLES.match(item[0]) and item[1])
        digests = {}
        for step in steps:
            dry_run = ["make", "--dry-run", "--no-print-directory", step.name, f"ARGS={step.args}"]
            commands = subprocess.run(dry_run, cwd=ROOT, env=self.environment(step), capture_output=True, check=False)
            files = [groups[name] for name in ["", *step.reads]]
            inputs = (files, commands.stdout, exports, variables, self._compiler)
            digests[step.name] = hashlib.sha256(repr(inputs).encode()).hexdigest()
        return digests

    def _file_digests(self) -> dict[str, str]:
        """A hash of each group of files, and under "" of all others. Changes count before they are committed."""
        listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
        hashes = {name: hashlib.sha256() for name in ["", *self._groups]}
        for entry in sorted(set(subprocess.check_output(listing, cwd=ROOT).split(b"\0"))):
            path = os.fsdecode(entry)
            if (ROOT / path).is_file():
                group = next((name for name, pattern in self._groups.items() if re.match(pattern, path)), "")
                hashes[group].update(entry + hashlib.sha256((ROOT / path).read_bytes()).digest())
        return {name: value.hexdigest() for name, value in hashes.items()}
