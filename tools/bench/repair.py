#!/usr/bin/env python3
"""How long clients wait while nodes repair, and what scattered differences cost with and without the sketch.

    repair.py [--differing 200000] [--among 100000] [--only-scattered]
"""
import argparse
import pathlib
import random
import sys
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
sys.path.append(str(TOP / "tools/bench"))
import expiry  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from other_client import OtherClient  # noqa: E402

OPERATIONS_PER_SECOND = 2000
USED_KEYS = 1000


def use(client, is_over):
    """Nine of ten operations are reads. Returns the seconds that each took."""
    times = []
    due = time.perf_counter()
    while not (times and is_over.is_set()):
        key = "used:%d" % (len(times) * 7919 % USED_KEYS)
        began = time.perf_counter()
        client.command("SET", key, "v") if len(times) % 10 == 0 else client.command("GET", key)
        now = time.perf_counter()
        times.append(now - began)
        due = max(due + 1 / OPERATIONS_PER_SECOND, now - 0.01)  # Makes up for short delays only.
        time.sleep(max(0, due - now))
    return times


def worst_p99(users):
    return max(user.stop()[0] for user in users)


def beside_clients(differing):
    """(the p99 before, the p99 during a repair, the seconds that it took)"""
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "c"), 3) as cluster:
        users = [OtherClient(node.redis_port, use) for node in cluster.nodes]
        time.sleep(8)
        before = worst_p99(users)
        frozen = cluster.nodes[2]
        frozen.cli("node", "freeze", check=True)
        expiry.load(cluster.nodes[0], range(differing))
        users = [OtherClient(node.redis_port, use) for node in cluster.nodes]
        began = time.monotonic()
        frozen.cli("node", "thaw", check=True)
        wait_until(lambda: frozen.redis("DBSIZE") >= differing, 600, "the repair", interval=0.2)
        took = time.monotonic() - began
        return before, worst_p99(users), took


def total(cluster, metric):
    return sum(value for node in cluster.nodes for name, value in node.metrics().items() if metric in name)


def scattered(records, settings):
    """A frozen node misses overwrites of random keys. Yields (their number, the bytes to find them, all bytes on the link
    meanwhile, the seconds until the repair has ended)."""
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "c"), 2, settings) as cluster:
        writer, frozen = cluster.nodes
        cluster.wait_linked()
        expiry.load(writer, range(records))
        cluster.wait_equal(timeout=600)
        for differing in (1, 10, 1000):
            frozen.cli("node", "freeze", check=True)
            expiry.load(writer, random.sample(range(records), differing))
            time.sleep(5)  # Until the writes are in a cut.
            metrics = ("descent_bytes", 'peer_bytes_total{direction="out"')
            before = [total(cluster, metric) for metric in metrics]
            repaired = total(cluster, 'result="repaired"')
            began = time.monotonic()
            frozen.cli("node", "thaw", check=True)
            wait_until(lambda: total(cluster, 'result="repaired"') > repaired, 120, "the repair", interval=0.05)
            took = time.monotonic() - began
            yield differing, *(total(cluster, metric) - was for metric, was in zip(metrics, before)), took


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--differing", type=int, default=200_000)
    parser.add_argument("--among", type=int, default=100_000)
    parser.add_argument("--only-scattered", action="store_true")
    options = parser.parse_args()
    show_scattered(options)
    if not options.only_scattered:
        show_beside_clients(options)


def show_scattered(options):
    for name, settings in ("with the sketch", {}), ("without", {"peers.sketch_cells": 0}):
        for differing, to_find, on_link, took in scattered(options.among, settings):
            print(f"{name}: {differing:,} of {options.among:,} records differ: for each, {to_find / differing:,.0f} bytes to "
                  f"find it, {on_link / differing:,.0f} on the link with the record; {took:.1f} s after the thaw", flush=True)


def show_beside_clients(options):
    before, meanwhile, took = beside_clients(options.differing)
    print(f"three nodes, {OPERATIONS_PER_SECOND:,} operations a second on each: p99 {before:.1f} ms before, {meanwhile:.1f} ms "
          f"while one takes {options.differing:,} records in {took:.0f} s (bar: the larger of 2 × before and 5 ms)", flush=True)


if __name__ == "__main__":
    main()
