#!/usr/bin/env python3
"""Compares this build with that of another commit: tools/dev bench against COMMIT.

Two nodes run side by side. redis-benchmark loads them in turn, in pairs whose order alternates, so that other load on
the machine affects both. Then callgrind counts the instructions of each command, which do not depend on other load.
Exit code 1 if a ratio misses its bar.

    against.py FOLDER_OF_OTHER_BUILD [--pairs N] [--requests N]
"""
import argparse
import contextlib
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
sys.path.append(str(TOP / "tools/bench"))
from cluster import Cluster, Node  # noqa: E402
from redis_compare import row_of_benchmark  # noqa: E402

COMMANDS = {**{name: ("-t", name) for name in ("SET", "GET", "INCR", "HSET")}, "HGET": ("HGET", "myhash", "element:__rand_int__")}
LOADS = [(name + how, command, options) for how, options in (("", ()), (", pipelined", ("-P", "16"))) for name, command in COMMANDS.items()]
THROUGHPUT_LEAST, INSTRUCTIONS_MOST = 0.97, 1.02


@contextlib.contextmanager
def node_of(build, index, wrapper=()):
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        cluster = Cluster(pathlib.Path(folder, "node"), bin_folder=build, wrapper=wrapper)
        cluster.nodes = [Node(cluster, index)]  # Its ports follow from the index.
        with cluster:
            if "RocksDB is a debug build" in cluster.nodes[0].log():
                sys.exit(f"cannot compare: the daemon in {build} uses Debian's debug build of RocksDB.\n"
                         "A commit before 0.4 needs the archive of build/rocksdb at /opt/rocksdb/librocksdb.a.")
            yield cluster.nodes[0]


def throughput(builds, pairs, requests):
    """{load: the ratio of each pair, ours to theirs}."""
    with node_of(builds[0], 0) as ours, node_of(builds[1], 1) as theirs:
        ratios = {}
        for name, command, options in LOADS:
            def rate(node):
                return float(row_of_benchmark(node.redis_port, requests * (4 if options else 1), *options, *command)["rps"])

            rate(ours), rate(theirs)  # Fills caches.
            ratios[name] = []
            for pair in range(pairs):
                rates = {node: rate(node) for node in ((ours, theirs) if pair % 2 else (theirs, ours))}
                ratios[name].append(rates[ours] / rates[theirs])
        return ratios


def instructions(build, requests=20_000):
    """({command: instructions for each}, the function calls of a GET beyond those of a PING).

    One long pipeline keeps the loop from polling."""
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        out = pathlib.Path(folder, "out")
        wrapper = ("valgrind", "--tool=callgrind", f"--callgrind-out-file={out}")
        with node_of(build, 0, wrapper) as node:
            def control(option):
                subprocess.run(["callgrind_control", option, str(node.pid())], check=True, stdout=subprocess.DEVNULL)

            counts, calls = {}, {}
            for number, command in enumerate(("SET", "GET", "PING_MBULK"), 1):
                load = ("-c", "1", "-P", "200")
                row_of_benchmark(node.redis_port, requests, "-t", command, *load)
                control("--zero")
                row_of_benchmark(node.redis_port, requests, "-t", command, *load)
                control("--dump")
                dump = pathlib.Path(f"{out}.{number}").read_text()
                counts[command] = int(re.search(r"^totals: (\d+)", dump, re.MULTILINE)[1]) / requests
                calls[command] = sum(map(int, re.findall(r"^calls=(\d+)", dump, re.MULTILINE))) / requests
            del counts["PING_MBULK"]
            return counts, calls["GET"] - calls["PING_MBULK"]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("other", type=pathlib.Path)
    parser.add_argument("--pairs", type=int, default=10)
    parser.add_argument("--requests", type=int, default=50_000)
    options = parser.parse_args()
    builds = (TOP / "build/release/bin", options.other.resolve())
    missed = 0
    for name, ratios in throughput(builds, options.pairs, options.requests).items():
        median = statistics.median(ratios)
        missed += median < THROUGHPUT_LEAST
        print(f"{name:<16} throughput    {median:.3f} ×   bar ≥ {THROUGHPUT_LEAST}   ({min(ratios):.2f} to {max(ratios):.2f})",
              flush=True)
    if not shutil.which("valgrind"):
        sys.exit("instructions are not counted: valgrind is not installed")
    (ours, our_calls), (theirs, their_calls) = map(instructions, builds)
    for command, count in ours.items():
        ratio = count / theirs[command]
        missed += ratio > INSTRUCTIONS_MOST
        print(f"{command:<16} instructions  {ratio:.3f} ×   bar ≤ {INSTRUCTIONS_MOST}   ({count:,.0f}, before {theirs[command]:,.0f})",
              flush=True)
    missed += our_calls > their_calls
    print(f"GET              function calls beyond a PING: {our_calls:.0f}, before {their_calls:.0f}   bar: no more")
    sys.exit(f"{missed} of the ratios miss their bar" if missed else 0)


if __name__ == "__main__":
    main()
