"""What the command lines of `make bench` and `make profile` share."""

import argparse
import math
import signal
import subprocess
import sys
from collections.abc import Callable

from servers import Failure


def positive(kind: Callable[[str], float]) -> Callable[[str], float]:
    def number(text: str) -> float:
        if not 0 < kind(text) < math.inf:
            raise argparse.ArgumentTypeError(f"{text} is not a number above 0")
        return kind(text)

    return number


def run_main(main: Callable[[], None]) -> None:
    try:
        try:
            signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGINT])
            main()
        finally:
            # The interpreter's own shutdown would print a traceback too.
            signal.signal(signal.SIGINT, signal.SIG_IGN)
    except (Failure, OSError, subprocess.SubprocessError) as failure:
        sys.exit(f"error: {failure}")
    except KeyboardInterrupt:
        sys.exit(130)
