"""Measures systems in alternating turns, because a shared machine's speed varies more than they differ."""

import resource
import statistics
import subprocess
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from figures import CPU, RATE, RATIO, Figure, number, summary
from rungs import Rung
from servers import Failure, note


@dataclass(frozen=True)
class Setup:
    """The programs and settings of a run."""

    cyclades: Path
    # The folder with the executables of the Benchmarks package.
    programs: Path
    tools: Path
    peer: str
    scratch: Path
    rounds: int
    turn_seconds: float
    loads: Sequence[str]
    restart_keys: int
    # About how many commands a turn of the ladder has, in place of its time.
    commands: int | None = None
    # A store-client and a cyclades of another build.
    baseline_client: Path | None = None
    baseline: Path | None = None
    # The program of the ladder, and the chosen rungs by name.
    ladder: Path = Path()
    rungs: Mapping[str, Rung] = field(default_factory=dict)
    # Of the part `scaling`; all if empty.
    scenarios: Sequence[str] = ()
    # The sizes of the part `cold`.
    cold_actors: Sequence[int] = ()
    # The ladder of another build, for the part `actors`.
    baseline_ladder: Path | None = None


@dataclass(frozen=True)
class Contender:
    name: str
    pids: dict[str, int]
    # Runs that many operations in a child process, and returns their rate.
    generate: Callable[[int], float]


def output_of(*command: object, timeout: float = 600) -> str:
    words = [str(word) for word in command]
    run = subprocess.run(words, capture_output=True, text=True, timeout=timeout, check=False)
    if run.returncode != 0:
        raise Failure(f"{words[0]} failed with status {run.returncode}: {(run.stdout + run.stderr)[-500:].strip()}")
    return run.stdout


def cpu_seconds(pid: int) -> float:
    # The ID of a process' CPU clock, as clock_getcpuclockid(3) makes it. /proc counts only whole ticks.
    return time.clock_gettime(~pid << 3 | 2)


def children_cpu_seconds() -> float:
    """The CPU time of the child processes that have ended, which are the load generators."""
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    return children.ru_utime + children.ru_stime


def settle(pids: Collection[int], interval: float = 0.03) -> None:
    """Waits for background work, such as a snapshot, which would otherwise slow the next turn."""
    for _ in range(1000):
        before = sum(map(cpu_seconds, pids))
        time.sleep(interval)
        if sum(map(cpu_seconds, pids)) - before < interval / 5 * max(1, len(pids) / 3):
            return


def _turn(contender: Contender, count: int) -> tuple[float, dict[str, float]]:
    def clocks() -> dict[str, float]:
        servers = {role: cpu_seconds(pid) for role, pid in contender.pids.items()}
        return servers | {"client": children_cpu_seconds()}

    before = clocks()
    rate = contender.generate(count)
    settle(contender.pids.values())
    return rate, {role: (after - before[role]) / count * 1e6 for role, after in clocks().items()}


def compare(setup: Setup, part: str, workload: str, contenders: Sequence[Contender], in_flight: int) -> list[Figure]:
    """Rates, CPU times, and the ratios to the first contender within each round. All get the same work."""
    count = max(500, 20 * in_flight)
    warm_rates = [_turn(contender, count)[0] for contender in contenders]
    count = in_flight * max(4, int(statistics.harmonic_mean(warm_rates) * setup.turn_seconds / in_flight))
    turns: dict[str, list[tuple[float, dict[str, float]]]] = {contender.name: [] for contender in contenders}
    for index in range(setup.rounds):
        for contender in contenders if index % 2 == 0 else reversed(contenders):
            turns[contender.name].append(_turn(contender, count))
    figures = []
    busy = {name: statistics.median(rate * cpu["client"] / 1e6 for rate, cpu in own) for name, own in turns.items()}
    for name, own in turns.items():
        rates = summary(part, workload, name, RATE, [rate for rate, _ in own])
        figures.append(replace(rates, generator_load=busy[name]))
        figures += [summary(part, workload, name, CPU, [cpu[role] for _, cpu in own], role) for role in own[0][1]]
        if name != contenders[0].name:
            ratios = [ours[0] / theirs[0] for ours, theirs in zip(own, turns[contenders[0].name], strict=True)]
            load = max(busy[name], busy[contenders[0].name])
            figures.append(replace(summary(part, workload, name, RATIO, ratios), generator_load=load))
    note(f"  {workload}: " + "; ".join(f"{one.system} {number(one.value)}/s" for one in figures if one.metric == RATE))
    return figures
