#!/usr/bin/env python3
"""Compares this build with that of another commit: tools/dev bench against COMMIT.

Two nodes run side by side. redis-benchmark loads them in turn, in pairs whose order alternates, so that other load on
the machine affects both. Then callgrind counts the instructions of each command, which do not depend on other load.
With --peers, it compares replication instead: pipelined SET with a peer, the time until that peer has a write, and
a hub's memory for each link. Exit code 1 if a ratio misses its bar.

    against.py FOLDER_OF_OTHER_BUILD [--peers] [--pairs N] [--requests N]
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
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
sys.path.append(str(TOP / "tools/bench"))
from cluster import Cluster, wait_until  # noqa: E402
from redis_compare import row_of_benchmark  # noqa: E402
from support import status_field  # noqa: E402

COMMANDS = {**{name: ("-t", name) for name in ("SET", "GET", "INCR", "HSET")}, "HGET": ("HGET", "myhash", "element:__rand_int__")}
LOADS = [(name + how, command, options) for how, options in (("", ()), (", pipelined", ("-P", "16"))) for name, command in COMMANDS.items()]
THROUGHPUT_LEAST, INSTRUCTIONS_MOST = 0.97, 1.02
THROUGHPUT_WITH_PEER_LEAST = 0.95
FEW_SPOKES, MANY_SPOKES = 10, 25
WITHOUT_FREE_PAGES = ("env", "MALLOC_CONF=dirty_decay_ms:0,muzzy_decay_ms:0,tcache:false")


@contextlib.contextmanager
def cluster_of(build, indexes, **options):
    """A running cluster. The ports of a node follow from its index."""
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        cluster = Cluster(pathlib.Path(folder, "node"), 0, bin_folder=build, **options)
        for index in indexes:
            cluster.add(index=index)
        with cluster:
            if "RocksDB is a debug build" in cluster.nodes[0].log():
                sys.exit(f"cannot compare: the daemon in {build} uses Debian's debug build of RocksDB.\n"
                         "A commit before 0.4 needs the archive of build/rocksdb at /opt/rocksdb/librocksdb.a.")
            yield cluster


def in_pairs(measure, ours, theirs, pairs):
    """Measures both in alternating order, and yields (our result, theirs) for each pair."""
    measure(ours), measure(theirs)  # Fills caches.
    for pair in range(pairs):
        results = {one: measure(one) for one in ((ours, theirs) if pair % 2 else (theirs, ours))}
        yield results[ours], results[theirs]


def rate_of(cluster, requests, *arguments):
    rate = float(row_of_benchmark(cluster.nodes[0].redis_port, requests, *arguments)["rps"])
    if len(cluster.nodes) > 1:  # A peer that is catching up would slow down the next run.
        with cluster.nodes[0].connect(timeout=60) as client:
            client.pipeline([["SET", "last", "write"], ["WAIT", 1, 0]])
    return rate


def report_throughput(name, rates, bar):
    """Prints the median ratio of these pairs of rates. Returns whether it misses the bar."""
    ratios = [ours / theirs for ours, theirs in rates]
    median = statistics.median(ratios)
    print(f"{name:<16} throughput    {median:.3f} ×   bar ≥ {bar}   ({min(ratios):.2f} to {max(ratios):.2f})", flush=True)
    return median < bar


def replication_ms(cluster):
    """The time from a write on the first node until the second one returns it."""
    value = b"%d" % time.monotonic_ns()
    with cluster.nodes[0].connect() as writer, cluster.nodes[1].connect() as reader:
        began = time.monotonic()
        writer.command("SET", "latency", value)
        wait_until(lambda: reader.command("GET", "latency") == value, 10, "the write on the peer", interval=0.0002)
        return (time.monotonic() - began) * 1000


def hub_kib_per_link(build, settings):
    """How much the hub's heap grows with each further spoke, after all nodes have written."""
    with cluster_of(build, [0], settings={**settings, "peers.role": "hub"}, wrapper=WITHOUT_FREE_PAGES) as cluster:
        hub, resident = cluster.nodes[0], []
        line = hub.invitation(MANY_SPOKES)
        for spokes in (FEW_SPOKES, MANY_SPOKES):
            while len(cluster.nodes) <= spokes:
                spoke = cluster.add()
                spoke.start(peers__role="spoke", peers__site=spoke.name).wait_ready().cli("join", line, check=True)
            for node in cluster.nodes:
                row_of_benchmark(node.redis_port, 50, "-c", "1", "-t", "SET", keys=100)
            cluster.wait_equal()
            wait_until(lambda: sum(one["linked"] for one in hub.members().values()) == spokes, 60, "a link to each spoke")
            time.sleep(25)  # A metered link acknowledges writes with its next heartbeat.
            resident.append(status_field(hub.pid(), "RssAnon"))
        return (resident[1] - resident[0]) / (MANY_SPOKES - FEW_SPOKES)


def instructions(build, requests=20_000):
    """({command: instructions for each}, the function calls of a GET beyond those of a PING).

    One long pipeline keeps the loop from polling."""
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        out = pathlib.Path(folder, "out")
        wrapper = ("valgrind", "--tool=callgrind", f"--callgrind-out-file={out}")
        with cluster_of(build, [0], wrapper=wrapper) as cluster:
            node = cluster.nodes[0]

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


def compare_replication(builds, pairs, requests):
    """Returns the number of missed bars."""
    with cluster_of(builds[0], [0, 1]) as ours, cluster_of(builds[1], [2, 3]) as theirs:
        now, before = (statistics.quantiles(delays, n=100) for delays in zip(*in_pairs(replication_ms, ours, theirs, 1000)))
        print(f"a write is on the peer after {now[49]:.1f} ms (p99 {now[98]:.1f}), before {before[49]:.1f} ({before[98]:.1f})")
        rates = in_pairs(lambda cluster: rate_of(cluster, 4 * requests, "-P", "16", "-t", "SET"), ours, theirs, pairs)
        missed = report_throughput("SET, pipelined", rates, THROUGHPUT_WITH_PEER_LEAST)
    print(f"a hub's memory for each link: {hub_kib_per_link(builds[0], {}):.0f} KiB, "
          f"{hub_kib_per_link(builds[0], {'peers.metered': 'all'}):.0f} if metered, before {hub_kib_per_link(builds[1], {}):.0f}")
    return int(missed)


def compare_commands(builds, pairs, requests):
    """Returns the number of missed bars."""
    missed = 0
    with cluster_of(builds[0], [0]) as ours, cluster_of(builds[1], [1]) as theirs:
        for name, command, options in LOADS:
            count = requests * (4 if options else 1)
            rates = in_pairs(lambda cluster: rate_of(cluster, count, *options, *command), ours, theirs, pairs)
            missed += report_throughput(name, rates, THROUGHPUT_LEAST)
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
    return missed


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("other", type=pathlib.Path)
    parser.add_argument("--peers", action="store_true")
    parser.add_argument("--pairs", type=int, default=10)
    parser.add_argument("--requests", type=int, default=50_000)
    options = parser.parse_args()
    builds = (TOP / "build/release/bin", options.other.resolve())
    compare = compare_replication if options.peers else compare_commands
    missed = compare(builds, options.pairs, options.requests)
    sys.exit(f"{missed} of the ratios miss their bar" if missed else 0)


if __name__ == "__main__":
    main()
