#!/usr/bin/env python3
"""What the tombstone window costs: a job queue, a rate limiter and sessions on a node whose budget is full, beside a node
with keep_deletes = "0s". Also what a new host downloads from the full node. Takes about six minutes, mostly waiting for purges.

    window.py [--rounds N] [--only queue|limiter|sessions ...]

Both nodes first get the same load, and the second one purges it. Then they take turns. Processor time covers both phases with their
expiry and purges, and is the better measure on a busy machine. Exits with 1 if an aim is missed.
"""
import argparse
import os
import pathlib
import statistics
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "harness"))
from cluster import Cluster, wait_until  # noqa: E402
from resp import encode  # noqa: E402

RATIO_MIN = 0.9
MEMORY_MIB = 96
BATCH = 500
BATCHES_PER_ROUND = 4


def queue():
    return ("LPUSH", "jobs", os.urandom(100)), ("RPOP", "jobs")


def limiter():
    key = "rate:" + os.urandom(2).hex()  # Many clients return after their counter has expired.
    return ("INCR", key), ("PEXPIRE", key, 1000, "NX")


def sessions():
    key = "session:" + os.urandom(8).hex()
    return ("SET", key, os.urandom(200), "PX", 1000), ("GET", key)


def run_round(node, workload):
    """Returns the operations per second."""
    batches = [encode(words for _ in range(BATCH) for words in workload()) for _ in range(BATCHES_PER_ROUND)]
    with node.connect(120) as client:
        began = time.perf_counter()
        for batch in batches:
            client.socket.sendall(batch)
            for _ in range(2 * BATCH):
                client.receive()
        return BATCH * BATCHES_PER_ROUND / (time.perf_counter() - began)


def share_of_budget(node):
    """Waits until all keys have expired."""
    wait_until(lambda: node.redis("DBSIZE") == 0, 120, f"the expiry on {node.name}", 0.2)
    status = node.status()
    return status["dead_bytes"] / status["keep_deletes_bytes"]


def await_purge(node, share):
    wait_until(lambda: share_of_budget(node) <= share, 600, lambda: f"the purge on {node.name}: {share_of_budget(node):.0%} are left", 2)


class Comparison:
    def __init__(self, workload, full, zero, newcomer):
        self.workload, self.newcomer = workload, newcomer
        self.full, self.zero = self.nodes = full.start().wait_ready(), zero.start(keep_deletes="0s").wait_ready()
        self.rates, self.operations, self.seconds_of_download = [], 0, 0.0

    def take_turns(self, rounds):
        self.operations += rounds * BATCHES_PER_ROUND * BATCH
        return [[run_round(node, self.workload) for node in self.nodes] for _ in range(rounds)]

    def fill(self):
        self.take_turns(1)
        self.take_turns(int(0.98 / share_of_budget(self.full)) - 1)

    def measure(self, rounds):
        await_purge(self.zero, 0)
        print(f"{self.workload.__name__}: {share_of_budget(self.full):.0%} of the budget are in use")
        self.rates = self.take_turns(rounds)

    def report(self):
        await_purge(self.zero, 0)
        await_purge(self.full, 1)
        full = (self.full.processor_seconds() - self.seconds_of_download) / self.operations * 1e6
        zero = self.zero.processor_seconds() / self.operations * 1e6
        ratio = statistics.median(ours / theirs for ours, theirs in self.rates)
        peak = self.full.peak_bytes() >> 20
        print(f"{self.workload.__name__}: {statistics.median(rate for rate, _ in self.rates):,.0f} a second, {ratio:.2f} x (aim: at least {RATIO_MIN}); "
              f"processor time {full:.1f} against {zero:.1f} µs; at most {peak} against {self.zero.peak_bytes() >> 20} MiB resident (aim: {MEMORY_MIB})")
        return ratio >= RATIO_MIN and peak <= MEMORY_MIB

    def download(self):
        began, seconds_before = time.monotonic(), self.full.processor_seconds()
        self.newcomer.start(peers__join=self.full.invitation()).wait_ready(300)
        received = self.newcomer.status()["counters"]["peer_bytes_in"]
        print(f"{self.workload.__name__}: a new host receives {received / 2**20:.1f} MiB, and is ready after {time.monotonic() - began:.0f} s")
        self.newcomer.kill()
        self.seconds_of_download = self.full.processor_seconds() - seconds_before
        wait_until(lambda: self.full.cli("cluster", "forget", self.newcomer.name, "--yes").returncode == 0, 60, "the removal of the new host", 1)


def main():
    workloads = {workload.__name__: workload for workload in (queue, limiter, sessions)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=50)
    parser.add_argument("--only", nargs="+", choices=workloads, default=workloads)
    options = parser.parse_args()
    sys.stdout.reconfigure(line_buffering=True)
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        cluster = Cluster(pathlib.Path(folder, "c"), 3 * len(options.only), {"queues.allow_pops": [""], "memory": f"{MEMORY_MIB}MiB"})
        try:
            comparisons = [Comparison(workloads[name], *cluster.nodes[3 * at:3 * at + 3]) for at, name in enumerate(options.only)]
            for comparison in comparisons:
                comparison.fill()
            for comparison in comparisons:
                comparison.download()
            for comparison in comparisons:
                comparison.measure(options.rounds)
            return 0 if all([comparison.report() for comparison in comparisons]) else 1
        finally:
            cluster.destroy()


if __name__ == "__main__":
    sys.exit(main())
