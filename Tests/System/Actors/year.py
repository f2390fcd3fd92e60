#!/usr/bin/env python3
"""A year of a queue of actors on three small disks, archived to a mock of S3. It needs root.

The wall clocks jump from week to week. Each week has churn and a burst, and each month a fault. The actors and the
archive must match a model, and the last month must cost about what the first did.
"""

import argparse
import contextlib
import os
import statistics
import struct
import subprocess
import time
from pathlib import Path

from chores import Chores
from harness import Processes, wait_for

WEEK_SECONDS = 365 * 86400 / 48
RETENTION_DAYS = 20
# Each week adds so many chores, and removes those that have waited for three.
ARRIVALS = 400
FILLER = 1_000_000
# What docs/apps/actor-storage.md tells users to give a node with a small budget.
MEMORY_MAX = 256 << 20


class Year:
    def __init__(self, processes, options):
        library, self.clock = processes.folder / "clock.so", processes.folder / "clock"
        source = Path(__file__).with_name("skewed_clock.c")
        subprocess.run(["clang", "-Wall", "-Werror", "-shared", "-fPIC", "-o", library, source], check=True)
        self.clock.write_bytes(bytes(8))
        environment = {"LD_PRELOAD": str(library), "SKEW_FILE": str(self.clock)}
        self.app = app = Chores(processes, options.worker, options.cyclades, environment=environment)
        app.boot_on_disks("192m")
        self.week = 3
        app.save(range(3 * ARRIVALS), 1, 2000)
        app.follow(f"--keep-days={RETENTION_DAYS}")
        app.await_marks()

    @property
    def queue(self):
        return range((self.week - 3) * ARRIVALS, self.week * ARRIVALS)

    def live_a_week(self):
        app, requests = self.app, len(self.app.bucket.requests)
        with self.clock.open("r+b") as clock:
            clock.write(struct.pack("=q", int((self.week - 2) * WEEK_SECONDS * 1e9)))
        self.week += 1
        # The nodes compare their clocks twice a second.
        time.sleep(1.5)
        app.delete(range(self.queue.start - ARRIVALS, self.queue.start))
        start = time.monotonic()
        app.save(self.queue[ARRIVALS:], self.week, 2000)
        latency = time.monotonic() - start
        for _ in range(4):
            app.save(self.queue[-1:], self.week, 600_000)
        app.save(self.queue[-1:], self.week, 2000)
        assert app.ask("next") == [str(min(app.model, key=lambda key: (app.model[key], str(key))))]
        app.await_marks()
        made = app.bucket.requests[requests:]
        # A week begins with a full copy. Whether its log outgrows that and brings a second depends on timing.
        copies = sum(method == "PUT" and key.endswith("/complete") for method, key in made)
        others = sum("/log-" not in key for _, key in made)
        return {"seconds": latency, "copies": copies, "requests": others / max(1, copies)}

    def sizes(self):
        def resident(process):
            return int(Path(f"/proc/{process.pid}/status").read_text().split("RssAnon:")[1].split()[0]) << 10

        app, disk = self.app, 0
        for run in app.data(1).glob("run-*"):
            with contextlib.suppress(FileNotFoundError):
                disk += run.stat().st_size
        with app.bucket.lock:
            archive = sum(map(len, app.bucket.objects.values()))
        # Node 1 is never restarted.
        return {"memory": resident(app.nodes[1]), "disk": disk, "archive": archive}

    def restart_node_and_archiver(self):
        app = self.app
        app.kill(2)
        app.archiver.terminate()
        assert app.archiver.wait() == 0, app.archiver.log.read_text()[-2000:]
        app.save(self.queue[:100], self.week, 2000)
        app.boot(2)
        app.follow(f"--keep-days={RETENTION_DAYS}")

    def damage_runs(self):
        app = self.app
        app.kill(3)
        for run in sorted(app.data(3).glob("run-*"), key=lambda path: path.stat().st_size)[-2:]:
            with run.open("r+b") as file:
                file.seek(1000)
                file.write(os.urandom(16 << 10))
        app.boot(3)

    def fill_one_disk(self):
        app, filler = self.app, self.app.data(2).parent / "filler"
        subprocess.run(["dd", "if=/dev/zero", f"of={filler}", "bs=64k"], stderr=subprocess.DEVNULL, check=False)
        # It holds little of the cluster's data, so the others go on without it.
        wait_for(lambda: app.save(self.queue, self.week, 2100, may_refuse=True) == 0, "writes")
        filler.unlink()

    def fill_all_disks(self):
        app, end = self.app, FILLER
        while app.save(range(end, end := end + 64), self.week, 100_000, may_refuse=True) < 64:
            assert end < FILLER + 2000, "the disks take more than they hold"
        app.save(range(FILLER, end), self.week + 1, 100_000, may_refuse=True)
        app.check(range(FILLER, end))
        app.delete(range(FILLER, end))
        wait_for(lambda: app.save(self.queue[:8], self.week, 3000, may_refuse=True) == 0, "growth")

    def live_a_month(self, fault):
        if fault:
            fault()
        weeks = [self.live_a_week() | self.sizes() for _ in range(4)]
        for node in self.app.nodes:
            self.app.check(range(max(0, self.queue.start - 10), self.queue.stop), node)
        self.app.check_archive()
        return {name: statistics.median(week[name] for week in weeks) for name in weeks[0]}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("worker")
    parser.add_argument("cyclades")
    parser.add_argument("--months", type=int, default=12)
    options = parser.parse_args()
    with Processes() as processes:
        year = Year(processes, options)
        faults = [year.fill_all_disks, year.restart_node_and_archiver, year.damage_runs, year.fill_one_disk]
        # Reused buffers and glibc's arenas keep their peaks, and one burst reaches only some of them.
        for _ in range(2):
            year.fill_all_disks()
        # This fills the retention too.
        year.live_a_month(faults[0])
        months = []
        for month in range(1, options.months + 1):
            months.append(year.live_a_month(faults[month % 4] if month < options.months else None))
            print(f"month {month}:", ", ".join(f"{name} {value:,.2f}" for name, value in months[-1].items()), flush=True)
            assert months[-1]["memory"] <= MEMORY_MAX, "the node needs more memory than the manual says"
        for name, factor in {"seconds": 3, "copies": 2, "requests": 1.5, "memory": 1.5, "disk": 2, "archive": 2}.items():
            assert months[-1][name] <= factor * months[0][name], f"{name} has grown"
    print(f"{options.months} months match the model, and their costs are flat")


if __name__ == "__main__":
    main()
