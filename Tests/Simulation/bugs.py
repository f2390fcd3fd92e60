#!/usr/bin/env python3
"""bugs.py find BUILD [OPTION...]: fails unless some simulator finds every planted bug. Options go to `simulate`.
bugs.py absent PROGRAM: fails if the program has a bug's name among its symbols or strings.
"""

import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

BUGS = re.findall(r"^  case (\w+)", (Path(__file__).parent / "Bugs/PlantedBug.swift").read_text(), re.MULTILINE)


def search(command):
    """Shows the output as it comes. Returns the bugs that were found, and the exit status."""
    found = set()
    with subprocess.Popen(["stdbuf", "-oL", *command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        for line in process.stdout:
            print(line, end="", flush=True)
            found.update(re.findall(r"^(\w+): found by seed", line))
    return found, process.returncode


def find(build, *options):
    simulate = [f"{build}/release/cyclades-checks", "simulate", "--bugs", *options]
    # A bug is planted in the whole process, so no other test may run in it.
    tests = [f"{build}/debug/cycladesPackageTests.xctest", "--testing-library", "swift-testing", "--no-parallel", "--quiet"]
    commands = [[*tests, "--filter", "plantedBug"], [f"{build}/release/actor-bugs"]]
    commands += [[*simulate, *kind] for kind in ([], ["--transactions"], ["--nodes"], ["--nodes", "--cache"])]
    with ThreadPoolExecutor(2) as pool:
        results = list(pool.map(search, commands))
    missed = [bug for bug in BUGS if not any(bug in found for found, _ in results)]
    print(f"{len(BUGS)} planted, {len(missed)} not found", *missed)
    return bool(missed) or any(status for _, status in results)


def absent(program):
    data = Path(program).read_bytes()
    # A mangled name follows its length, and a string has no letter beside it.
    present = [bug for bug in BUGS if re.search(rb"%s(?<![A-Za-z]%s)(?![a-z])" % (bug.encode(), bug.encode()), data)]
    print(f"{program} has {len(present)} of the names of {len(BUGS)} planted bugs", *present)
    return bool(present)


if __name__ == "__main__":
    assert len(BUGS) > 100, "the list of bugs is not recognised"
    if len(sys.argv) < 3 or sys.argv[1] not in ("find", "absent"):
        sys.exit(__doc__)
    sys.exit({"find": find, "absent": absent}[sys.argv[1]](*sys.argv[2:]))
