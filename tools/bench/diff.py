#!/usr/bin/env python3
"""Measures `starling diff`: the bytes for scattered differences, and time and memory against an empty member.

    diff.py [--keys N] [--pause SECONDS] [--only scattered|empty]
"""
import argparse
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "harness"))
from cluster import Cluster  # noqa: E402

MIB = 1 << 20


def fill(node, numbers, value):
    with node.connect(120) as connection:
        for at in range(0, len(numbers), 1000):
            connection.pipeline([("SET", f"k:{number}", value) for number in numbers[at:at + 1000]])


def link_bytes(node):
    """Both ways, without the headers of TCP and IP."""
    return sum(value for name, value in node.metrics().items() if name.startswith("starling_peer_bytes"))


def scattered(cluster, _):
    a, b = cluster.nodes
    fill(a, range(20_000), "old value.")
    cluster.wait_equal()
    b.cli("node", "freeze", check=True)
    fill(a, range(0, 20_000, 40), "new")
    time.sleep(3)  # The rumours of these writes are no part of the comparison.
    before = link_bytes(a)
    summary, rows = a.diff(b.name)
    assert len(rows) == 500, summary
    print(f"500 differences among 20,000 keys: {(link_bytes(a) - before) / 500:.0f} bytes each on the link, "
          f"{summary['bytes'] / 500:.0f} by the estimate of diff, {summary['questions']} questions")


def empty(cluster, options):
    a, b = cluster.nodes
    b.cli("node", "freeze", check=True)
    fill(a, range(options.keys), "ten bytes.")
    for node, other in (a, b), (b, a):
        for each in a, b:
            each.peak_bytes(reset=True)
        words = [cluster.binary("starling"), "--addr", f"127.0.0.1:{node.redis_port}", "diff", other.name, "--json"]
        client = subprocess.Popen(words, stdout=subprocess.PIPE)
        time.sleep(options.pause)
        began = time.monotonic()
        for rows, line in enumerate(client.stdout):
            pass
        _, status, usage = os.wait4(client.pid, 0)
        assert (os.waitstatus_to_exitcode(status), rows, json.loads(line)["keys_differ"]) == (1, options.keys, rows), line
        print(f"on {node.name}: {rows:,} keys in {time.monotonic() - began:.0f} s after a pause of {options.pause} s; "
              f"daemons {a.peak_bytes() // MIB} and {b.peak_bytes() // MIB} MiB, client {usage.ru_maxrss // 1024} MiB")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=3_000_000)
    parser.add_argument("--pause", type=int, default=65)
    parser.add_argument("--only", choices=["scattered", "empty"])
    options = parser.parse_args()
    for measure in scattered, empty:
        if options.only in (None, measure.__name__):
            with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(pathlib.Path(folder, "pair"), 2) as cluster:
                measure(cluster, options)


main()
