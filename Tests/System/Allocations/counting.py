"""Counts the allocations of other processes."""

import subprocess
import sys
from pathlib import Path


class AllocationCounter:
    """One count for all processes that are started with `environment`."""

    def __init__(self, folder):
        library, self._file = Path(folder, "count.so"), Path(folder, "count")
        self._file.write_bytes(bytes(8))
        source = Path(__file__).with_name("count.c")
        subprocess.run(["cc", "-O2", "-Wall", "-Werror", "-shared", "-fPIC", "-o", library, source], check=True)
        self.environment = {"LD_PRELOAD": str(library), "ALLOCATION_COUNT": str(self._file)}

    def read(self):
        return int.from_bytes(self._file.read_bytes(), sys.byteorder)
