#!/usr/bin/env python3
"""tutorial.py CYCLADES [PROGRAM]: runs the commands of docs/apps/tutorial.md in an empty folder, and checks the output.

With PROGRAM, a build of Examples/Tutorial, it skips `swift build`. Otherwise it builds the page's own package against
this clone. In the page's output, … stands for any text, and the amount of white space does not matter.
"""

import contextlib
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

from harness import Processes, free_range, wait_for

ROOT = Path(__file__).resolve().parents[3]
STEP = re.compile(r"as `(\S+)`:\n\n(?:<!--[^\n]*\n)?```swift\n(.*?)^```$|^```console\n(.*?)^```$", re.MULTILINE | re.DOTALL)
COMMAND = re.compile(r"^\$ ((?:.*\\\n)*.*)\n((?:(?!\$ ).*\n)*)", re.MULTILINE)


def steps(page):
    """The commands with their expected output. Saving a file is a command too."""
    for name, content, session in STEP.findall(page):
        if name:
            yield f"cat >{name} <<'END'\n{content}END", ""
        yield from COMMAND.findall(session)


def matches(expected, output):
    pattern = ".*".join(re.escape(" ".join(part.split())) for part in expected.split("…"))
    return re.fullmatch(pattern, " ".join(output.split()))


def localized(page):
    """The page with this clone's path, and with free ports for 175xx."""
    base = -(-free_range(200) // 100)
    return re.sub(r"(?<=127\.0\.0\.1:)175", str(base), page).replace("/src/cyclades", str(ROOT))


def end_group(shell):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(shell.pid, signal.SIGKILL)


def main(cyclades, program=None):
    commands = list(steps(localized((ROOT / "docs/apps/tutorial.md").read_text())))
    assert len(commands) > 20, "the page's commands are not recognised"
    with Processes() as processes:
        folder = processes.folder
        for name in ("bin", "empty"):
            (folder / name).mkdir()
        (folder / "bin/cyclades").symlink_to(Path(cyclades).resolve())
        env = {name: value for name, value in os.environ.items() if not name.startswith("CYCLADES_")}
        env |= {"PATH": f"{folder}/bin:{env['PATH']}", "no_proxy": "*"}
        shell = processes.start("bash", stdin=subprocess.PIPE, cwd=folder / "empty", env=env, text=True, process_group=0)
        processes.callback(end_group, shell)
        try:
            for number, (command, expected) in enumerate(commands):
                is_build, out, status = command == "swift build", folder / "out", folder / f"status-{number}"
                script = f"install -D '{Path(program).resolve()}' .build/debug/shop" if is_build and program else command
                print("$", command.splitlines()[0], flush=True)
                print(f"{{ {script}\n}} >{out} </dev/null; echo $? >{status}", file=shell.stdin, flush=True)
                code = wait_for(status.read_text, command, 3600 if is_build else 180, ignoring=FileNotFoundError)
                assert code == "0\n", f"exit status {code}{out.read_text()}"
                assert matches(expected, out.read_text()), f"the page says:\n{expected}but it printed:\n{out.read_text()}"
        except AssertionError:
            for log in [shell.log, *folder.glob("empty/*/*.log")]:
                print(f"== {log.name}\n{log.read_text(errors='replace')[-1500:]}", file=sys.stderr)
            raise
    print(f"The tutorial's {len(commands)} commands print what it says.")


if __name__ == "__main__":
    # The nodes have a process group of their own, so a signal must unwind.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    main(*sys.argv[1:])
