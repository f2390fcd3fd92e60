"""The results of a run: its figures, their JSON file, and the comparison of two runs."""

import json
import math
import re
import statistics
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path

from servers import Failure

FORMAT = 1
# In a run's context, without --machine and without options that select.
UNNAMED, EVERYTHING = "unnamed", "everything"
OWN_NAME = re.compile(
    r"(Cyclades|one node|three replicas|16 shards|StoreClient|on its reactor|batches|(Tree)?Dictionary|Swift|built in)\b"
)

RATE = "operations per second"
RATIO = "throughput ratio"
PROJECTED = "projected commands per second"
HIGHER_IS_BETTER = (RATE, RATIO, PROJECTED)
CPU = "CPU µs per operation"
# A load generator that is busier than this share of a core limits the rate, whatever the server does.
GENERATOR_BOUND = 0.9
SECONDS = "seconds"
BYTES = "bytes per item"
CPU_SECONDS = "CPU seconds"
PERCENTILES = ("p50 µs", "p99 µs", "p99.9 µs")


@dataclass(frozen=True)
class Figure:
    """One measured value. `low` and `high` are its range over the rounds, if it had several."""

    part: str
    workload: str
    system: str
    metric: str
    value: float
    process: str = ""
    low: float | None = None
    high: float | None = None
    # The share of a core that the load generator took; for a ratio, the higher of its two.
    generator_load: float | None = None
    # The value of each turn, by which two figures of a part are paired.
    turns: Sequence[float] = ()

    @property
    def is_generator_bound(self) -> bool:
        return (self.generator_load or 0) >= GENERATOR_BOUND

    @property
    def name(self) -> str:
        return " / ".join(filter(None, (self.part, self.workload, self.system, self.process, self.metric)))


def summary(part: str, workload: str, system: str, metric: str, values: Sequence[float], process: str = "") -> Figure:
    middle = statistics.median(values)
    return Figure(part, workload, system, metric, middle, process, min(values), max(values), turns=list(values))


def speedup(ours: Figure, peer: Figure) -> Figure:
    """How many times as fast as the peer, from the pairs of turns."""
    above, below = (ours, peer) if ours.metric in HIGHER_IS_BETTER else (peer, ours)
    ratios = [a / b for a, b in zip(above.turns, below.turns, strict=True)]
    return summary(ours.part, ours.workload, peer.system, RATIO, ratios)


@dataclass(frozen=True)
class Target:
    name: str
    value: float
    bound: float
    is_minimum: bool = True

    @property
    def is_met(self) -> bool:
        return self.value >= self.bound if self.is_minimum else self.value <= self.bound


@dataclass
class Run:
    context: dict[str, str]
    figures: list[Figure]
    targets: list[Target]

    # By step: why it has no figures, or what makes them doubtful.
    remarks: dict[str, str] = field(default_factory=dict)
    measured: list[str] = field(default_factory=list)
    # The steps that an interrupted run has left.
    pending: list[str] = field(default_factory=list)

    def json(self) -> str:
        targets = [asdict(target) | {"is_met": target.is_met} for target in self.targets]
        return json.dumps({"format": FORMAT} | asdict(self) | {"targets": targets}, indent=1)


def read_run(path: Path) -> Run:
    """Reads an earlier run, without its targets."""
    try:
        stored = json.loads(path.read_bytes())
        if stored["format"] != FORMAT:
            raise Failure(f"{path} has format {stored['format']!r}, and this version reads format {FORMAT}")
        run = Run(dict(stored["context"]), [Figure(**figure) for figure in stored["figures"]], [])
        run.remarks = dict(stored.get("remarks", {}))
        run.measured = list(stored.get("measured", []))
        run.pending = list(stored.get("pending", []))
        for figure in run.figures:
            numbers = (figure.value, figure.low or 0, figure.high or 0, figure.generator_load or 0, *figure.turns)
            if not figure.name or not all(map(math.isfinite, numbers)):
                raise Failure(f"{path}: '{figure.name}' is not a finite number")
    except OSError as error:
        raise Failure(f"cannot read {path}: {error.strerror}") from error
    except (ValueError, KeyError, TypeError, RecursionError) as error:
        raise Failure(f"{path} is not a results file of `make bench`: {type(error).__name__}: {error}") from error
    return run


@dataclass(frozen=True)
class Change:
    old: Figure
    new: Figure

    @property
    def percent(self) -> float:
        return (self.new.value / self.old.value - 1) * 100

    @property
    def is_better(self) -> bool:
        return (self.new.value > self.old.value) == (self.new.metric in HIGHER_IS_BETTER)

    @property
    def is_own(self) -> bool:
        """Whether it is about Cyclades, and not about a peer or a load generator."""
        return self.new.metric == RATIO or (bool(OWN_NAME.match(self.new.system)) and self.new.process != "client")

    @property
    def is_significant(self) -> bool:
        """Whether it exceeds 10 %, and the ranges of the two runs do not overlap."""
        lower, upper = sorted((self.old, self.new), key=lambda figure: figure.value)
        return abs(self.percent) > 10 and (lower.high or lower.value) < (upper.low or upper.value)


def changes(old: Run, new: Run) -> list[Change]:
    """Pairs the figures that both runs have."""
    before = {figure.name: figure for figure in old.figures if figure.value > 0}
    return [Change(before[figure.name], figure) for figure in new.figures if figure.name in before]


def distinct(names: Iterable[str]) -> list[str]:
    return list(dict.fromkeys(names))


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.1f}" if value >= 10 else f"{value:.2f}"
