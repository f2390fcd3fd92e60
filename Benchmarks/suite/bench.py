"""Measures Cyclades beside its peers, and writes results.json and report.html."""

import argparse
import fnmatch
import json
import os
import platform
import re
import subprocess
import sys
import tempfile
import time
from datetime import datetime
from functools import partial
from pathlib import Path

import cold_part
import headline
import plan
import report
import scaling_part
import tables
from command import positive, run_main
from figures import EVERYTHING, RATIO, UNNAMED, Run, distinct, read_run
from loads import LOADS
from progress import Progress
from rounds import Setup
from rungs import CALLERS, KEYS, RUNGS
from servers import Failure, note
from stores import Peer

PARTS = [headline.PART, *plan.PARTS]
# The options that change what a part measures.
SELECTING = ("loads", "scenarios", "rungs", "keys", "callers", "restart_keys", "cold_actors", "commands")
SELECTING_PROGRAMS = ("baseline", "baseline_client", "baseline_ladder", "cyclades", "ladder")


def matching_rungs(pattern: str) -> list[str]:
    if names := fnmatch.filter(RUNGS, pattern):
        return names
    raise argparse.ArgumentTypeError(f"no rung matches '{pattern}'; choose from {', '.join(RUNGS)}")


def machine_name(text: str) -> str:
    if not re.fullmatch(r"[\w .,()/-]+", text):
        raise argparse.ArgumentTypeError("use letters, digits, blanks and .,()/- only, because the name goes into pages")
    return text


def not_a_part(text: str) -> str:
    if text in PARTS:
        raise argparse.ArgumentTypeError(f"to measure that part, say --only {text}")
    return text


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make bench ARGS=...", description=__doc__)
    parser.add_argument("quick", nargs="?", type=not_a_part, choices=["quick"], help="stop after the headline")
    parser.add_argument(
        "--only",
        nargs="+",
        choices=PARTS,
        default=PARTS,
        metavar="PART",
        help="some of: %(choices)s",
    )
    parser.add_argument(
        "--loads", nargs="+", choices=LOADS, default=list(LOADS), metavar="LOAD", help="of the store: %(choices)s"
    )
    parser.add_argument(
        "--scenarios", nargs="+", choices=scaling_part.RUNS, default=[], metavar="NAME", help="of scaling: %(choices)s"
    )
    parser.add_argument(
        "--rungs",
        nargs="+",
        type=matching_rungs,
        default=[list(RUNGS)],
        metavar="RUNG",
        help=f"of the ladder, also as in 'hot-*': {', '.join(RUNGS)}",
    )
    parser.add_argument("--keys", type=positive(int), default=KEYS, help="of the ladder (%(default)s)")
    parser.add_argument("--callers", type=positive(int), default=CALLERS, help="of the ladder (%(default)s)")
    parser.add_argument("--pairs", "--rounds", type=positive(int), default=5, help="turns of each server (%(default)s)")
    parser.add_argument("--seconds", type=positive(float), default=0.4, help="average length of a turn (%(default)s)")
    parser.add_argument("--restart-keys", type=positive(int), default=10_000_000, metavar="COUNT", help="(%(default)s)")
    parser.add_argument(
        "--cold-actors", type=positive(int), nargs="+", default=cold_part.SIZES, metavar="COUNT", help="%(default)s"
    )
    parser.add_argument("--commands", type=positive(int), help="about how many commands a turn of the ladder has")
    parser.add_argument("--baseline", type=Path, metavar="PATH", help="another cyclades, for the part tables")
    parser.add_argument("--baseline-client", type=Path, metavar="PATH", help="a store-client of another build")
    parser.add_argument("--baseline-ladder", type=Path, metavar="PATH", help="another ladder, for the part actors")
    parser.add_argument("--compare", type=Path, metavar="OLD.json", help="show what changed since an earlier run")
    parser.add_argument(
        "--output",
        type=Path,
        default=".build/bench",
        help="the folder for the results; the servers use its disk (%(default)s)",
    )
    parser.add_argument("--machine", type=machine_name, default=UNNAMED, metavar="NAME", help="names it in the results")
    parser.add_argument(
        "--resume",
        action=argparse.BooleanOptionalAction,
        help="keep the results in the output folder, and measure what they lack; by default after an interrupted run",
    )
    # Builds and installs what each part needs. `make bench` always passes it.
    parser.add_argument("--prepare", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("--json", action="store_true", help="print JSON instead of tables")
    parser.add_argument("--cyclades", type=Path, default=".build/release/cyclades", help="(%(default)s)")
    parser.add_argument("--ladder", type=Path, default=".build/release/ladder", help="(%(default)s)")
    parser.add_argument("--peer", default="redis-server", help="a valkey-server or redis-server")
    options, defaults = parser.parse_args(), vars(parser.parse_args([]))
    changed = [name for name in (*SELECTING, *SELECTING_PROGRAMS) if vars(options)[name] != defaults[name]]
    options.selection = "; ".join(f"{name} {json.dumps(vars(options)[name], default=str)}" for name in changed) or EVERYTHING
    return options


def context(options: argparse.Namespace) -> dict[str, str]:
    models = re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text()) or [platform.machine()]
    commit = subprocess.getoutput("git describe --always --dirty 2>/dev/null")
    try:
        peer = Peer(options.peer).name
    except (Failure, OSError, subprocess.SubprocessError):
        peer = "not installed"
    return {
        "date": time.strftime("%Y-%m-%d %H:%M"),
        "commit": commit or "unknown",
        "machine": options.machine,
        "processor": f"{len(os.sched_getaffinity(0))} × {models[0]}",
        "peer": peer,
        "turns": f"{options.pairs} × {options.seconds} s",
        "ladder": f"{options.callers} callers, {options.keys} keys",
        "selection": options.selection,
    }


def setup_of(options: argparse.Namespace, scratch: Path) -> Setup:
    return Setup(
        options.cyclades.resolve(),
        Path(".build/release").resolve(),
        Path(".build/tools"),
        options.peer,
        scratch,
        options.pairs,
        options.seconds,
        distinct(options.loads),
        options.restart_keys,
        options.commands,
        options.baseline_client,
        options.baseline,
        options.ladder.resolve(),
        {name: RUNGS[name].resized(options.keys, options.callers) for names in options.rungs for name in names},
        distinct(options.scenarios),
        sorted(options.cold_actors),
        options.baseline_ladder,
    )


def keep(path: Path) -> None:
    """Sets the results of an earlier run aside, which may have taken an hour."""
    if path.exists():
        stamp = datetime.fromtimestamp(path.stat().st_mtime).astimezone()
        note(f"the earlier results are now {path.rename(path.with_name(f'results-{stamp:%Y%m%d-%H%M%S-%f}.json'))}")


def last_kept(folder: Path) -> Run:
    """The run before the current one, also when that is resumed and results.json is its own."""
    if not (kept := sorted(folder.glob("results-[0-9]*-[0-9]*-[0-9]*.json"))):
        raise Failure(f"{folder} has no earlier run to compare with")
    return read_run(kept[-1])


def resumed(options: argparse.Namespace, new: Run, path: Path) -> Run | None:
    """The run in `path`, if it is to continue in place of the new one."""
    if options.resume is False or not path.exists():
        return None
    try:
        old = read_run(path)
    except Failure:
        if options.resume:
            raise
        return None
    differing = [key for key, value in new.context.items() if key not in ("date", "machine") and old.context.get(key) != value]
    if options.resume and differing:
        key = differing[0]
        raise Failure(f"cannot resume {path}: its {key} is '{old.context.get(key)}', and now '{new.context[key]}'")
    was_same_command = old.pending and set(new.pending) == {*old.measured, *old.pending, *old.remarks}
    if not options.resume and (differing or not was_same_command):
        return None
    if options.machine != UNNAMED:
        old.context["machine"] = options.machine
    old.pending = [name for name in new.pending if name not in old.measured]
    old.targets = plan.targets(old.figures)
    note(f"resuming the run of {old.context['date']}, with {len(old.pending)} of {len(new.pending)} parts left; --no-resume starts again")
    return old


def begin(options: argparse.Namespace) -> Run:
    names = plan.chosen([headline.PART] if options.quick else options.only)
    new, path = Run(context(options), [], [], pending=names), options.output / "results.json"
    if old := resumed(options, new, path):
        return old
    keep(path)
    return new


def write(path: Path, text: str) -> None:
    """Never leaves half a file."""
    partial_path = path.with_name(path.name + ".partial")
    partial_path.write_text(text, encoding="utf-8")
    partial_path.replace(path)


def save(run: Run, old: Run | None, folder: Path) -> None:
    write(folder / "results.json", run.json())
    write(folder / "report.html", report.page(run, old, {name: part.method for name, part in plan.PARTS.items()}))
    if ratios := tables.by_metric(run, "store").get(RATIO):
        write(folder / "store.svg", report.plot(ratios, f"Throughput relative to one durable {run.context['peer']}"))
    for part in plan.MARKDOWN.keys() & run.measured:
        write(folder / f"{part}.md", plan.MARKDOWN[part](run.figures))


def main() -> None:
    options = parse_arguments()
    if options.output.is_file():
        raise Failure(f"--output takes a folder, and {options.output} is a file")
    compared = options.compare and options.compare.expanduser().resolve()
    is_own = compared == (options.output / "results.json").resolve()
    old = read_run(compared) if compared and not is_own else None
    options.output.mkdir(parents=True, exist_ok=True)
    run, started, screen = begin(options), time.monotonic(), sys.stderr if options.json else sys.stdout
    if is_own:
        old = last_kept(options.output)
    if run.measured:
        save(run, old, options.output)
    log = options.output / "build.log" if options.prepare else None
    if log:
        log.write_text("")
    # Not in /tmp, which may be memory, where a sync costs nothing.
    with tempfile.TemporaryDirectory(prefix="data-", dir=options.output.resolve()) as scratch:
        setup = setup_of(options, Path(scratch))
        progress = Progress(run, plan.STEPS, setup, log, screen, partial(save, run, old, options.output))
        try:
            progress.finish()
        except KeyboardInterrupt:
            if run.measured:
                note(f"\n{options.output / 'report.html'} has what was measured, and the same command resumes")
            raise
    if options.json:
        print(run.json())
    elif run.targets:
        print(tables.text(tables.of_targets(run)))
    if old:
        print(tables.text(tables.of_changes(old, run)), file=screen)
    note(f"wrote {options.output / 'results.json'} and {options.output / 'report.html'} in {time.monotonic() - started:.0f} s")
    if progress.failed:
        raise Failure(f"these parts failed: {', '.join(progress.failed)}")


if __name__ == "__main__":
    run_main(main)
