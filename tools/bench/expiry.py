#!/usr/bin/env python3
"""Processor time that one node spends on each key from its expiry until it has left the tree and the store.

    expiry.py [--keys 200000] [--lasting 0]
"""
import argparse
import pathlib
import subprocess
import sys
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from cluster import Cluster, wait_until  # noqa: E402

LIFE_MS = 60_000  # Longer than loading takes.
VALUE = b"x" * 100
CHUNK = 10_000
IDLE_SECONDS = 5


def name_of(number):
    """Scatters the keys, because the order in which keys expire is not their order in the store."""
    return b"%08x" % (number * 2_654_435_761 % (1 << 32))


def encode(*words):
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


def load(node, numbers, *options):
    client = subprocess.Popen(["redis-cli", "-p", str(node.redis_port), "--pipe"],
                              stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
    for at in range(0, len(numbers), CHUNK):
        client.stdin.write(b"".join(encode(b"SET", name_of(number), VALUE, *options) for number in numbers[at:at + CHUNK]))
    client.stdin.close()
    if client.wait() != 0:
        sys.exit("redis-cli --pipe has failed")


def measure(node, keys, lasting, watch=None):
    """Lets `keys` keys expire beside `lasting` others. Returns the microseconds of processor time per expired key, and what
    `watch().stop()` returns when they are gone; `watch` is called when the first key is about to expire."""
    load(node, range(keys, keys + lasting))
    load(node, range(keys), b"PX", b"%d" % LIFE_MS)
    wait_until(lambda: node.status()["settling_versions"] == 0, 60, "everything is settled", 0.5)
    before = node.status()["counters"]["purged"]
    began, used = time.monotonic(), node.processor_seconds()
    if before > 0:
        sys.exit("the first keys were purged before the last ones were loaded: load fewer")
    watching = watch() if watch else None
    wait_until(lambda: node.status()["counters"]["purged"] >= keys, 120 + keys / 5000,
               lambda: f"purged: {node.status()['counters']['purged']} of {keys}", 1)
    lasted, used = time.monotonic() - began, node.processor_seconds() - used
    seen = watching.stop() if watching else None
    watching = watch() if watch else None  # What it asks for costs time, too.
    idle = node.processor_seconds()
    time.sleep(IDLE_SECONDS)
    idle = (node.processor_seconds() - idle) / IDLE_SECONDS
    if watching:
        watching.stop()
    return (used - idle * lasted) / keys * 1e6, seen


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keys", type=int, default=200_000)
    parser.add_argument("--lasting", type=int, default=0, help="keys without a TTL that are stored beside them")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "cluster"), 1, {"keep_deletes": "0s"}) as cluster:
        each, _ = measure(cluster.nodes[0], options.keys, options.lasting)
        print(f"{options.keys:,} expired keys beside {options.lasting:,} others: "
              f"{each:.1f} µs of processor time per key", flush=True)


if __name__ == "__main__":
    main()
