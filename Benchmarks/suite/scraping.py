"""Measures the throughput of three replicas with and without a scrape of each and a page's poll every second."""

import argparse
import http.client
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

from command import positive, run_main
from loads import LOADS, warm_up
from servers import Failure, free_ports, note
from stores import THREE_NODES, Cluster, running


class MonitoredCluster(Cluster):
    def commands(self) -> list[list[object]]:
        self.port = free_ports(12)
        ports = range(self.port + 9, self.port + 12)
        self._connections = [http.client.HTTPConnection("127.0.0.1", port) for port in ports]
        return [[*words, f"--http=127.0.0.1:{port}"] for words, port in zip(super().commands(), ports, strict=True)]

    def scrape(self) -> None:
        for node, path in ((0, "/metrics"), (1, "/metrics"), (2, "/metrics"), (0, "/status.json")):
            self._connections[node].request("GET", path)
            response = self._connections[node].getresponse()
            if not response.read() or response.status != 200:
                raise Failure(f"{path} answered with status {response.status}")

    def rate(self, scrapes: bool) -> float:
        """Commands per second during the next second."""

        def count() -> int:
            return int(self.ask("INFO", "commandstats").split("cmdstat_set:calls=")[1].split(",")[0])

        before, began = count(), time.monotonic()
        if scrapes:
            self.scrape()
        time.sleep(max(0, began + 1 - time.monotonic()))
        return (count() - before) / (time.monotonic() - began)


def main() -> None:
    parser = argparse.ArgumentParser(prog="make bench-scraping ARGS=...", description=__doc__)
    parser.add_argument("--pairs", type=positive(int), default=120, help="of one second each (%(default)s)")
    pairs = max(2, parser.parse_args().pairs)
    cluster, ratios = MonitoredCluster(Path(".build/release/cyclades"), THREE_NODES), []
    with tempfile.TemporaryDirectory(dir=".build") as scratch, running(Path(scratch), cluster):
        warm_up(cluster)
        load = LOADS["set"].generator(cluster.port, 2_000_000_000)
        cluster.processes.append(subprocess.Popen(load, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        for pair in range(pairs):
            if pair % 20 == 0:
                note(f"pair {pair + 1} of {pairs}")
            rates = {scrapes: cluster.rate(scrapes) for scrapes in (pair % 2 == 0, pair % 2 == 1)}
            ratios.append(rates[True] / rates[False])
    error = statistics.stdev(ratios) / pairs**0.5
    print(f"Throughput while scraped: {statistics.geometric_mean(ratios):.3f} (standard error {error:.3f})")


if __name__ == "__main__":
    run_main(main)
