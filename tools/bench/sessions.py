#!/usr/bin/env python3
"""Compares two builds under a session workload whose expired values exceed `keep_deletes_bytes`, with default settings.

Each build runs two nodes. They get bursts of 1 kB sessions in turn, for long enough that old values are dropped or purged
meanwhile. Exit code 1 if throughput misses its bar.

    sessions.py FOLDER_OF_OTHER_BUILD [--minutes 8] [--burst 10000] [--peer-off]
"""
import argparse
import pathlib
import re
import sys
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
sys.path.append(str(TOP / "tools/bench"))
from against import in_pairs, report_throughput  # noqa: E402
from cluster import Cluster  # noqa: E402
from expiry import processor_seconds  # noqa: E402
from redis_compare import row_of_benchmark  # noqa: E402

THROUGHPUT_LEAST = 0.95
PAUSE_SECONDS = 10
SESSION = ("SET", "session:__rand_int__", "x" * 1000, "EX", "1")


def peak_mib(node):
    return int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{node.pid()}/status").read_text())[1]) / 1024


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("other", type=pathlib.Path)
    parser.add_argument("--minutes", type=float, default=8)
    parser.add_argument("--burst", type=int, default=10_000)
    parser.add_argument("--peer-off", action="store_true", help="stop the second node, so that nothing can be purged")
    options = parser.parse_args()

    def burst(cluster):
        row = row_of_benchmark(cluster.nodes[0].redis_port, options.burst, "-P", "16", *SESSION, keys=10**9)
        time.sleep(PAUSE_SECONDS)
        return float(row["rps"])

    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        clusters = []
        for number, build in enumerate((TOP / "build/release/bin", options.other.resolve())):
            clusters.append(Cluster(pathlib.Path(folder, str(number)), 0, bin_folder=build))
            for index in (2 * number, 2 * number + 1):
                clusters[-1].add(index=index)
        with clusters[0] as ours, clusters[1] as theirs:
            if options.peer_off:
                ours.nodes[1].kill(), theirs.nodes[1].kill()
            pairs = int(options.minutes * 60 / PAUSE_SECONDS / 2)
            missed = report_throughput("sessions", list(in_pairs(burst, ours, theirs, pairs)), THROUGHPUT_LEAST)
            for name, node in (("now", ours.nodes[0]), ("before", theirs.nodes[0])):
                print(f"{name:<7} {processor_seconds(node) / (pairs + 1) / options.burst * 1e6:.0f} µs of processor time per session, "
                      f"peak memory {peak_mib(node):.0f} MiB, dead data {node.status()['dead_bytes'] >> 20} MiB")
    sys.exit(int(missed))


if __name__ == "__main__":
    main()
