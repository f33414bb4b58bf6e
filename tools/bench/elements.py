#!/usr/bin/env python3
"""What hashes cost beside their throughput: memory, bytes to a peer, a large DEL, and the speed of strings beside them.

    elements.py [--fields N] [--only memory|traffic|delete|strings ...]
"""
import argparse
import pathlib
import statistics
import sys
import tempfile
import threading
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from cluster import Cluster, wait_until  # noqa: E402
from redis_compare import fill, measure  # noqa: E402


def wait_quiet(node):
    """Until the node has compacted and swept what was written: it uses a twentieth of a core at most."""
    def is_quiet():
        before = node.processor_seconds()
        time.sleep(2)
        return node.processor_seconds() - before <= 0.1
    wait_until(is_quiet, 300, f"{node.name} is quiet")


def sent_by(node):
    return node.status()["counters"]["peer_bytes_out"]


def fill_large(node, fields):
    with node.connect(60) as client:
        fill(client, ("HSET", "large"), fields, lambda number: (f"field:{number:012}", "value"))


def memory(folder, options):
    """Caches have their own limits, so this compares two restarted nodes whose stores are larger than those."""
    fields = [word for field in range(10) for word in (f"field:{field}", "twelve bytes")]
    hashes = options.fields // 10
    with Cluster(folder, 1) as cluster:
        node = cluster.nodes[0]
        sizes = []
        for first in (0, hashes):
            with node.connect(60) as client:
                for at in range(first, first + hashes, 100):
                    client.pipeline([("HSET", f"hash:{number:012}", *fields) for number in range(at, at + 100)])
            wait_quiet(node)
            node.stop()
            wait_quiet(node.start().wait_ready())
            state = node.status()
            sizes.append((node.resident_bytes(), state["tree_bytes"]))
        resident, tree = ((after - before) / hashes for before, after in zip(*sizes))
        print(f"one more hash of 10 fields that nobody reads: {tree:.0f} bytes of the tree, {resident:.0f} bytes resident")


def traffic(folder, _):
    with Cluster(folder, 2) as cluster, cluster.nodes[0].connect() as client:
        node = cluster.nodes[0]
        for per_second, changes in ((5_000, 20_000), (1_000, 5_000), (100, 500)):
            before, began = sent_by(node), time.monotonic()
            for number in range(changes):
                time.sleep(max(0, began + number / per_second - time.monotonic()))
                client.command("HSET", f"session:{number:08}", "field:3", f"{per_second:012}")
            rate = changes / (time.monotonic() - began)
            client.command("WAIT", 1, 5000)
            print(f"a changed field to one peer, {rate:,.0f} changes a second: {(sent_by(node) - before) / changes:.0f} bytes")


def delete(folder, options):
    with Cluster(folder, 2) as cluster:
        node = cluster.nodes[0]
        fill_large(node, options.fields)
        cluster.wait_equal(timeout=600)
        for one in cluster.nodes:
            wait_quiet(one)
        waits, is_over = [], threading.Event()

        def ask_meanwhile():
            with node.connect() as other:
                while not is_over.wait(0.001):
                    asked = time.monotonic()
                    other.command("GET", "other")
                    waits.append(time.monotonic() - asked)
        asker = threading.Thread(target=ask_meanwhile)
        with node.connect() as client:
            before, began = sent_by(node), time.monotonic()
            client.command("DEL", "large")
            replied = time.monotonic() - began
            asker.start()
            client.command("WAIT", 1, 5000)
            at_once = sent_by(node) - before
        wait_until(lambda: all(one.status()["elements"] == 0 for one in cluster.nodes), 300, "the sweeps", interval=0.5)
        swept = time.monotonic() - began
        is_over.set()
        asker.join()
        cluster.wait_equal()
        print(f"DEL of {options.fields:,} fields: reply after {replied * 1000:.1f} ms; both nodes have removed them after {swept:.1f} s\n"
              f"  another client waits {statistics.quantiles(waits, n=100)[-1] * 1000:.1f} ms (99 %), {max(waits) * 1000:.1f} ms at most\n"
              f"  to the peer: {at_once} bytes until it holds the delete; {sent_by(node) - before:,} until roots are equal")


def strings(folder, options):
    """Two nodes that do not know each other, measured in turn."""
    cluster = Cluster(folder, 2)
    try:
        plain, full = cluster.start(wait=False).wait_ready().nodes
        fill_large(full, options.fields)
        wait_quiet(full)
        for command in ("SET", "GET"):
            pairs = [[measure(node.redis_port, node.pid(), command, 200_000)[0] for node in (plain, full)] for _ in range(6)]
            ratios = sorted(beside / alone for alone, beside in pairs[1:])  # The first run fills the caches.
            print(f"{command} beside {options.fields:,} fields: {statistics.median(ratios):.2f} x ({ratios[0]:.2f} to {ratios[-1]:.2f})")
    finally:
        cluster.destroy()


PARTS = {part.__name__: part for part in (memory, traffic, delete, strings)}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--fields", type=int, default=1_000_000)
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS)
    options = parser.parse_args()
    for name in options.only:
        with tempfile.TemporaryDirectory(prefix="starling-") as folder:
            PARTS[name](folder, options)


if __name__ == "__main__":
    main()
