"""Writes the figures of the README and the manual from one results file, or checks that they match it.

A page names a block of figures by a comment, as in `<!-- figures: store -->`, and ends it with `<!-- end -->`.
"""

import argparse
import json
import re
import statistics
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import asdict, replace
from pathlib import Path

import actors_part
import cold_part
import headline
import plan
import scaling_part
import tables
from command import run_main
from figures import (
    CPU,
    CPU_SECONDS,
    EVERYTHING,
    FORMAT,
    PERCENTILES,
    PROJECTED,
    RATE,
    RATIO,
    SECONDS,
    UNNAMED,
    Figure,
    Run,
    distinct,
    number,
    read_run,
    speedup,
)
from loads import LOADS
from servers import Failure
from stores import SHAPES, THREE_NODES
from swift_parts import ELECTIONS, LARGE
from tables import Table

RESULTS = Path("Benchmarks/results.json")
PAGES = (Path("README.md"), Path("docs/measurements.md"))
BLOCK = re.compile(r"^(<!-- figures: (\S+) -->\n).*?^(?=<!-- end -->)", re.MULTILINE | re.DOTALL)
PAIRS_MIN = 5


def _select(run: Run, part: str, *metrics: str) -> list[Figure]:
    return [figure for figure in run.figures if figure.part == part and (not metrics or figure.metric in metrics)]


def _cell(figure: Figure) -> str:
    return number(figure.value) + ("†" if figure.is_generator_bound else "")


def _grid(title: str, figures: Sequence[Figure], row: Callable[[Figure], str], column: Callable[[Figure], str]) -> Table:
    """A cell with several figures lists them."""
    columns = distinct(map(column, figures))
    return [[title, *columns]] + [
        [name, *(" / ".join(_cell(f) for f in figures if (row(f), column(f)) == (name, other)) for other in columns)]
        for name in distinct(map(row, figures))
    ]


def _by_system(title: str, figures: Sequence[Figure]) -> str:
    return tables.markdown(_grid(title, figures, lambda figure: figure.workload, lambda figure: figure.system))


def _heading(metric: str) -> str:
    return metric if metric in PERCENTILES else metric[0].upper() + metric[1:]


def _by_metric(figures: Sequence[Figure], column: Callable[[Figure], str]) -> str:
    return tables.markdown(_grid("", figures, lambda figure: _heading(figure.metric), column))


def _machine(run: Run) -> str:
    machine, processor, peer = (run.context[key] for key in ("machine", "processor", "peer"))
    cores = processor.replace("×", "cores of", 1)
    lines = [f"Measured on {machine} with {cores}, beside {peer}."]
    return "".join(f"{line}\n" for line in lines + [f"In `{step}`: {remark}." for step, remark in run.remarks.items()])


def _store(run: Run) -> str:
    peer = run.context["peer"]
    rates = [replace(f, system=f"{peer}, per second") for f in _select(run, "store", RATE) if f.system == peer]
    ratios = _select(run, "store", RATIO)
    costs = [
        replace(figure, system=f"CPU µs: {name}")
        for figure in _select(run, "store", CPU)
        for name, source in ((peer, (peer, "server")), ("leader of three", (THREE_NODES, "leader")))
        if (figure.system, figure.process) == source
    ]
    shapes = [figure for shape in SHAPES for figure in ratios if figure.system == shape]
    means = [
        Figure("store", "Geometric mean", shape, RATIO, statistics.geometric_mean(f.value for f in ratios if f.system == shape))
        for shape in SHAPES
    ]
    return _by_system("Load", [*rates, *shapes, *costs, *means])


def _scaling(run: Run) -> str:
    """The gain over three nodes, for each system and scenario."""
    rates = {(figure.system, figure.workload): figure for figure in _select(run, "scaling", PROJECTED)}
    gains: dict[tuple[str, str], dict[str, float]] = {}
    for (system, workload), figure in rates.items():
        load, nodes, scenario = re.split(r"; (\d+) nodes", workload)
        if nodes != "3":
            base = rates[system, f"{load}; 3 nodes{scenario}"]
            gains.setdefault((system + scenario, nodes), {})[load] = speedup(figure, base).value
    mset = LOADS["mset"].title
    rows = [[*key, number(statistics.geometric_mean(own.values())), number(own[mset])] for key, own in gains.items()]
    return tables.markdown([["Gain over three nodes", "Nodes", "Geometric mean", "`MSET` alone"], *rows])


def _scaling_costs(run: Run) -> str:
    metrics = (scaling_part.MESSAGES, scaling_part.ENTRIES, scaling_part.SYNCS, scaling_part.TOTAL)
    names = [f"SET; {size}" for size in ("3 nodes", "12 nodes", "12 nodes, up to 16 shards", "12 nodes, 128 clients each")]
    own = [f for f in _select(run, "scaling", *metrics) if f.system == scaling_part.PLAIN and f.workload in names]
    return _by_metric(own, lambda figure: figure.workload.removeprefix("SET; "))


def _cold(run: Run) -> str:
    figures = _select(run, "cold", *cold_part.BOUNDS, cold_part.RESTART)
    key = next(figure for figure in figures if figure.metric == cold_part.KEY_INDEX)
    table = _by_metric([figure for figure in figures if figure is not key], lambda figure: figure.workload)
    return f"{table}\nA cold idempotency key takes {key.value:.1f} bytes of memory.\n"


def _queries(run: Run) -> str:
    rows = [[figure.workload.capitalize(), figure.metric, _cell(figure)] for figure in _select(run, "queries")]
    return tables.markdown([["What", "Unit", "Measured"], *rows])


def _reads(run: Run) -> str:
    costs = _select(run, "reads", CPU_SECONDS, SECONDS)
    rows = [[f.workload, f.metric, _cell(f)] for f in _select(run, "reads") if f not in costs]
    table = tables.markdown(_grid("", costs, lambda f: f"{f.workload.capitalize()}: {f.system}", lambda f: _heading(f.metric)))
    return f"{table}\n{tables.markdown([['Actors', 'What', 'Measured'], *rows])}"


def _actors(run: Run) -> str:
    figures = [f for f in _select(run, "actors") if f.system == actors_part.OURS ]
    loads = [figure for figure in figures if any((f.workload, f.metric) == (figure.workload, RATE) for f in figures)]
    others = [[figure.workload.capitalize(), figure.metric, _cell(figure)] for figure in figures if figure not in loads]
    costs = _grid("", loads, lambda figure: figure.workload.capitalize(), lambda figure: _heading(figure.metric))
    return f"{tables.markdown(costs)}\n{tables.markdown([['What', 'Unit', 'Measured'], *others])}"


BLOCKS: dict[str, Callable[[Run], str]] = {
    "machine": _machine,
    "headline": lambda run: tables.markdown(headline.table(run.figures, run.remarks)),
    "ring": lambda run: _by_system("Nanoseconds per lookup", _select(run, "ring")),
    "transport": lambda run: _by_system("Messages per second", _select(run, "transport", RATE)),
    "paxos": lambda run: _by_system("Operations per second", _select(run, "paxos", RATE)),
    "store": _store,
    "latency": lambda run: _by_system("Offered load; p50 / p99 in µs", _select(run, "latency", *PERCENTILES[:2])),
    "memory": lambda run: _by_system("Resident bytes each, of a million", _select(run, "memory")),
    "restart": lambda run: _by_system("Seconds until a killed node serves", _select(run, "restart")),
    "failover": lambda run: _by_system("Milliseconds without a write", _select(run, "failover")),
    "scaling": _scaling,
    "scaling-costs": _scaling_costs,
    "client": lambda run: _by_system("Command", _select(run, "client", RATIO)),
    "state": lambda run: _by_metric(
        [f for f in _select(run, "state") if f.workload.startswith(f"{LARGE:,}") and f.metric != ELECTIONS],
        lambda figure: f"`{figure.system}`",
    ),
    "backup": lambda run: _by_metric(_select(run, "backup"), lambda figure: figure.workload),
    "actors": _actors,
    "queries": _queries,
    "reads": _reads,
    "cold": _cold,
    "cold-peer": lambda run: _by_metric(
        _select(run, "cold", CPU, PERCENTILES[1], cold_part.BYTES_WRITTEN),
        lambda figure: f"{figure.system}, {figure.workload.split()[0]}",
    ),
    "mapreduce": lambda run: _by_system("Seconds", _select(run, "mapreduce", SECONDS)),
    **{part: lambda run, part=part: plan.MARKDOWN[part](run.figures) for part in plan.MARKDOWN},
}


def check_publishable(run: Run, path: Path) -> None:
    if run.context.get("machine", UNNAMED) == UNNAMED:
        raise Failure(f'{path} names no machine; `make bench ARGS="--resume --machine NAME"` adds a name')
    if (selection := run.context.get("selection", EVERYTHING)) != EVERYTHING:
        raise Failure(f"{path} is not from a run with the default options: {selection}")
    if missing := [name for name in plan.STEPS if name not in run.measured]:
        raise Failure(f"{path} lacks {', '.join(missing)}; `make bench ARGS=--resume` measures them")
    if few := [figure for figure in run.figures if figure.metric == RATIO and len(figure.turns) < PAIRS_MIN]:
        raise Failure(f"{path}: '{few[0].name}' has {len(few[0].turns)} pairs, and a published ratio needs {PAIRS_MIN}")


def compact(run: Run) -> str:
    """A results file with a line for each figure, and four significant digits."""

    def shorten(text: str) -> float:
        return float(f"{float(text):.4g}")

    def line(figure: Figure) -> str:
        fields = {name: value for name, value in asdict(figure).items() if value not in (None, "", [], ())}
        rounded = json.loads(json.dumps(fields), parse_float=shorten, parse_int=shorten)
        return json.dumps(rounded, ensure_ascii=False, separators=(",", ":"))

    head = {"format": FORMAT, "context": run.context, "measured": run.measured, "remarks": run.remarks}
    return json.dumps(head, ensure_ascii=False)[:-1] + ', "figures": [\n' + ",\n".join(map(line, run.figures)) + "\n]}\n"


def filled(page: Path, run: Run) -> str:
    def block(match: re.Match[str]) -> str:
        if match[2] not in BLOCKS:
            raise Failure(f"{page} has a block '{match[2]}'; choose from {', '.join(BLOCKS)}")
        try:
            return match[1] + BLOCKS[match[2]](run)
        except (AssertionError, LookupError, StopIteration, ValueError) as error:
            raise Failure(f"the results lack figures for the block '{match[2]}'") from error

    text, count = BLOCK.subn(block, page.read_text(encoding="utf-8"))
    if count == 0 or count != text.count("<!-- figures:"):
        raise Failure(f"{page} has no block of figures, or one without `<!-- end -->`")
    return text


def main() -> None:
    parser = argparse.ArgumentParser(prog="make figures ARGS=...", description=__doc__)
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("results", nargs="?", type=Path, help=f"replaces {RESULTS}")
    mode.add_argument("--check", action="store_true", help="change nothing, and fail if a page differs")
    options = parser.parse_args()
    source = options.results or RESULTS
    check_publishable(run := read_run(source), source)
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as rounded:
        print(compact(run), file=rounded, flush=True)
        # From the rounded figures, as the check reads them.
        pages = {page: filled(page, read_run(Path(rounded.name))) for page in PAGES}
    if options.results:
        RESULTS.write_text(compact(run), encoding="utf-8")
    for page, text in pages.items():
        if not options.check:
            page.write_text(text, encoding="utf-8")
        elif text != page.read_text(encoding="utf-8"):
            raise Failure(f"the figures of {page} differ from {RESULTS}; run `make figures`")
    print(f"The figures of {len(pages)} pages are those of {RESULTS}.")


if __name__ == "__main__":
    run_main(main)
