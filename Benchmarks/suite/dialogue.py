"""A child process that answers each line of its input with one line."""

import contextlib
import re
import select
import subprocess
from collections.abc import Mapping
from pathlib import Path

from servers import Failure, deferred_interrupts

TIMEOUT_SECONDS = 900


class Dialogue:
    def __init__(self, cleanup: contextlib.ExitStack, *command: object, env: Mapping[str, str] | None = None) -> None:
        """Starts the process. `cleanup` kills it."""
        words = [str(word) for word in command]
        self._name = Path(words[0]).name
        with deferred_interrupts():
            self._process = cleanup.enter_context(
                subprocess.Popen(
                    words, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=env, start_new_session=True
                )
            )
            cleanup.callback(self._process.kill)
        self.pid = self._process.pid

    def send(self, *words: object) -> None:
        assert self._process.stdin
        # `receive` reports a process that has exited.
        with contextlib.suppress(BrokenPipeError):
            self._process.stdin.write(f"{' '.join(map(str, words))}\n".encode())

    def receive(self, seconds: int = TIMEOUT_SECONDS) -> str:
        assert self._process.stdout
        if not select.select([self._process.stdout], [], [], seconds)[0]:
            raise Failure(f"{self._name} has not answered for {seconds} s")
        line: str = self._process.stdout.readline().decode()
        if not line:
            raise Failure(f"{self._name} has exited with status {self._process.wait()}")
        if line.startswith("error: "):
            raise Failure(f"{self._name}: {line.removeprefix('error: ').strip()}")
        return line

    def ask(self, *words: object) -> float:
        self.send(*words)
        return float(self.receive())

    def memory(self, field: str) -> int:
        """A size in /proc/PID/status, in bytes."""
        return 1024 * int(re.findall(rf"{field}:\s*(\d+)", Path(f"/proc/{self.pid}/status").read_text())[0])
