#!/usr/bin/env python3
"""The speed that users feel, next to redis-server where it does the same, and a bar for each figure.

Exit code 1 if a figure misses its bar. Servers are measured in turn on one machine, so their ratio does not depend on
other load; every figure is the median of several repetitions.

    speed.py [--repetitions N] [--only WORD]
"""
import argparse
import contextlib
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
sys.path.append(str(TOP / "tools/bench"))
import expiry  # noqa: E402
import redis_compare  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from other_client import OtherClient  # noqa: E402

MANY_KEYS, FEW_KEYS = 3_000_000, 100_000
HOT_WRITES = 300_000


class Table:
    def __init__(self):
        self.missed = 0

    def row(self, what, figure, bar, unit="", at_most=True):
        is_met = figure <= bar if at_most else figure >= bar
        self.missed += not is_met
        sign = "≤" if at_most else "≥"
        print(f"{'ok  ' if is_met else 'MISS'}  {what:<66} {figure:>8.2f}{unit}   bar {sign} {bar:g}{unit}", flush=True)


@contextlib.contextmanager
def one_node(name, index=0):
    """Nodes that run side by side need different indexes, from which their ports follow."""
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        cluster = Cluster(pathlib.Path(folder, name), 0)
        cluster.add(index=index)
        with cluster:
            yield cluster.nodes[0]


# ---- the figures ----------------------------------------------------------------------------------------------------

def next_to_redis(table, repetitions):
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, one_node("next_to_redis") as node, \
            redis_compare.redis_server(pathlib.Path(folder, "redis")) as (redis_port, redis_pid):
        for command, bar in (("SET", 0.5), ("GET", 1.0)):
            ratios = []
            for _ in range(repetitions):
                ours, _ = redis_compare.measure(node.redis_port, node.pid(), command, 500_000)
                theirs, _ = redis_compare.measure(redis_port, redis_pid, command, 500_000)
                ratios.append(ours / theirs)
            table.row(f"{command} in pipelines of 16, against redis-server", statistics.median(ratios), bar, at_most=False)
        for command, bar in (("SET", 1.2), ("GET", 1.0)):
            ratios = []
            for _ in range(repetitions):
                ours, theirs = (
                    50_000 / float(redis_compare.row_of_benchmark(port, 50_000, "-t", command, "-c", "1")["rps"])
                    for port in (node.redis_port, redis_port))
                ratios.append(ours / theirs)
            table.row(f"{command} one at a time, time against redis-server", statistics.median(ratios), bar)


def many_keys(table, repetitions):
    def time_of_get(node, keys):
        """Microseconds, for random keys."""
        row = subprocess.run(["redis-benchmark", "-p", str(node.redis_port), "-c", "1", "-n", "50000", "-r", str(keys),
                              "--csv", "GET", "__rand_int__"], capture_output=True, text=True, check=True).stdout
        return 1e6 / float(row.splitlines()[1].split(",")[1].strip('"'))

    times = {}
    with one_node("few") as few, one_node("many", 1) as many:
        for node, keys in ((few, FEW_KEYS), (many, MANY_KEYS)):
            client = subprocess.Popen(["redis-cli", "-p", str(node.redis_port), "--pipe"], stdin=subprocess.PIPE,
                                      stdout=subprocess.DEVNULL)
            for at in range(0, keys, 10_000):
                client.stdin.write(b"".join(expiry.encode(b"SET", b"%012d" % number, expiry.VALUE)
                                            for number in range(at, at + 10_000)))
            client.stdin.close()
            client.wait()
            assert node.is_running() and node.redis("DBSIZE") == keys
            wait_until(lambda: node.status()["settling_versions"] == 0, 60, "everything is settled", 0.5)
            times[node] = []
        for _ in range(repetitions):
            times[few].append(time_of_get(few, FEW_KEYS))
            times[many].append(time_of_get(many, MANY_KEYS))
        ratio = statistics.median(times[many]) / statistics.median(times[few])
        table.row(f"GET one at a time, {MANY_KEYS:,} keys against {FEW_KEYS:,}", ratio, 2)


def expired_keys(table, _):
    keys = 500_000
    with one_node("expiry") as node:
        other = OtherClient(node.redis_port)
        time.sleep(3)
        usual, _ = other.stop()
        each, during = expiry.measure(node, keys, 0, lambda: OtherClient(node.redis_port))
        worst, longest = during
        table.row("processor time of an expired key", each, 8, " µs")
        table.row("… meanwhile: another client's p99 against its own before", worst / usual, 3)
        table.row("… its longest wait", longest, 20, " ms")


def beside_a_load(table, repetitions):
    with one_node("load") as node:
        longest = []
        for _ in range(repetitions):
            other = OtherClient(node.redis_port)
            redis_compare.row_of_benchmark(node.redis_port, 300_000, "-t", "SET", "-P", "500")
            longest.append(other.stop()[1])
        table.row("longest wait of another client beside SETs in pipelines of 500", statistics.median(longest), 10, " ms")


def hot_key(table, _):
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "hot"), 3) as cluster:
        cluster.wait_linked().wait_equal()
        writer, *peers = cluster.nodes

        def received(node):
            return node.metrics()['starling_peer_bytes_total{direction="in"}']

        before = {node: received(node) for node in peers}
        subprocess.run(["redis-benchmark", "-p", str(writer.redis_port), "-n", str(HOT_WRITES), "-P", "16", "-d", "100", "-q",
                        "SET", "hot", "x" * 100], stdout=subprocess.DEVNULL, check=True)
        cluster.wait_equal()
        table.row(f"{HOT_WRITES:,} writes to one key: bytes to each peer",
                  max(received(node) - before[node] for node in peers) / 1e6, 1, " MB")


FIGURES = (next_to_redis, many_keys, expired_keys, beside_a_load, hot_key)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--repetitions", type=int, default=5)
    parser.add_argument("--only", default="", metavar="WORD",
                        help="only figures whose function has this in its name: " + " ".join(one.__name__ for one in FIGURES))
    options = parser.parse_args()
    table = Table()
    for figure in FIGURES:
        if options.only in figure.__name__:
            figure(table, options.repetitions)
    if table.missed:
        sys.exit(f"{table.missed} of the figures miss their bar")


if __name__ == "__main__":
    main()
