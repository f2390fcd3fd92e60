"""What came of each step, kept from one call to the next."""

from __future__ import annotations

import json
import sys
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from pathlib import Path


class Verdict(StrEnum):
    PASSED = "passed"
    FAILED = "FAILED"
    TIMED_OUT = "TIMED OUT"
    NO_CASES = "RAN NO CASE"
    SKIPPED = "SKIPPED CASES"
    # It is running, or its runner was killed.
    UNFINISHED = "unfinished"
    INTERRUPTED = "interrupted"
    OUTDATED = "outdated"
    NOT_RUN = "not run"


@dataclass
class Result:
    verdict: Verdict = Verdict.NOT_RUN
    digest: str = ""
    seconds: float = 0
    cpu_seconds: float = 0
    cases: int = 0
    # The first seed of each round.
    seeds: list[int] = field(default_factory=list)
    budget_factor: float = 1


class Results:
    """A JSON file with the last result of each step."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._results: dict[str, Result] = {}
        try:
            for name, fields in json.loads(file.read_text()).items():
                self._results[name] = Result(**fields | {"verdict": Verdict(fields["verdict"])})
        except FileNotFoundError:
            pass
        except (ValueError, TypeError, KeyError, AttributeError):
            print(f"warning: {file} is damaged, so its steps run again", file=sys.stderr)

    def last(self, name: str) -> Result:
        return self._results.get(name, Result())

    def current(self, name: str, digest: str, budget_factor_min: float) -> Result:
        """The last result, where a pass counts only for the sources that it ran on, and up to its budget."""
        result = self.last(name)
        is_current = result.digest == digest and result.budget_factor >= budget_factor_min
        return Result(Verdict.OUTDATED) if result.verdict is Verdict.PASSED and not is_current else result

    def record(self, name: str, result: Result) -> None:
        self._results[name] = result
        draft = self._file.with_suffix(".draft")
        draft.write_text(as_json(self._results))
        draft.replace(self._file)


def as_json(results: dict[str, Result]) -> str:
    return json.dumps({name: asdict(result) for name, result in results.items()}, indent=1)


def clock(seconds: float) -> str:
    return f"{round(seconds) // 60}:{round(seconds) % 60:02}"


def as_table(results: dict[str, Result], budgets: dict[str, float]) -> str:
    row = "{:22} {:13} {:>7} {:>7} {:>7} {:>10}  {}".format
    lines = [row("STEP", "RESULT", "TIME", "CPU", "BUDGET", "CASES", "FIRST SEED OF THE LAST ROUND")]
    for name, result in results.items():
        times = [clock(seconds) if seconds else "" for seconds in (result.seconds, result.cpu_seconds, budgets[name])]
        lines.append(row(name, result.verdict, *times, result.cases or "", result.seeds[-1] if result.seeds else ""))
    lines.append(row("total", "", "", clock(sum(result.cpu_seconds for result in results.values())), "", "", ""))
    return "\n".join(line.rstrip() for line in lines)
