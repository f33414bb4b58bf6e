#!/usr/bin/env python3
"""What the history costs: one node with it against one without, in alternating runs. Takes about four minutes.

Exit code 1 if a figure misses its bar.

    history.py [--repetitions 7] [--scale 1] [--cold] [--only pipelined|expiring|steady]
"""

import argparse
import contextlib
import json
import os
import pathlib
import random
import statistics
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from cluster import Cluster, wait_until  # noqa: E402
from disk_writes import written_by  # noqa: E402
from redis_compare import row_of_benchmark  # noqa: E402
from resp import Connection  # noqa: E402
from speed import Table  # noqa: E402

VALUE = "x" * 100
RATE = 1800  # Overwrites a second. At a higher rate the step grows, and fewer of them leave a row.
KEYS = 5000


@contextlib.contextmanager
def two_nodes():
    """With history, and without. They are not linked."""
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        cluster = Cluster(pathlib.Path(folder, "c"), 2, {"keep_deletes": "0s"})
        on, off = cluster.nodes
        try:
            yield on.start().wait_ready(), off.start(history="0").wait_ready()
        finally:
            cluster.destroy()


def note(what, text):
    print(f"      {what}: {text}", flush=True)


def pipelined(table, options):
    requests = int(400_000 * options.scale)
    for words in (("SET", "key:__rand_int__", VALUE), ("HSET", "hash", "field:__rand_int__", VALUE)):
        with two_nodes() as nodes:
            ratios = []
            for turn in range(options.repetitions):
                rates = {node: float(row_of_benchmark(node.redis_port, requests, "-P", "16", *words)["rps"])
                         for node in (reversed(nodes) if turn % 2 else nodes)}
                ratios.append(rates[nodes[0]] / rates[nodes[1]])
            table.row(f"{words[0]} in pipelines of 16, with history against without", statistics.median(ratios), 0.95, at_most=False)
            note("each run", " ".join(f"{ratio:.2f}" for ratio in ratios))


def expiring(table, options):
    parts = int(300 * options.scale)
    with two_nodes() as nodes, nodes[0].connect(60) as on, nodes[1].connect(60) as off:
        before = [node.processor_seconds() for node in nodes]
        for part in range(parts):
            for client in (on, off):
                client.pipeline([("SET", f"key:{part}:{number}", VALUE, "PX", 2000) for number in range(1000)])
        wait_until(lambda: all(node.status()["counters"]["purged"] >= parts * 1000 for node in nodes), 120, "the purge", 1)
        used = [node.processor_seconds() - earlier for node, earlier in zip(nodes, before)]
        table.row("processor time of a string that expires, against without", used[0] / used[1], 1.05)


def table_bytes_of_history(node):
    """A start moves the rows from the log into tables."""
    node.stop()
    node.start().wait_ready().stop()
    tables = (path.read_bytes() for path in (node.folder / "data").glob("*.sst"))
    return sum(len(one) for one in tables if b"starling.end" in one)


def read_past(client, at_ms):
    """Milliseconds."""
    key, began = f"key:{random.randrange(KEYS)}", time.perf_counter()
    reply = client.command("STARLING", "PAST", 0, "AT", at_ms, "KEY", key)
    took = time.perf_counter() - began
    assert json.loads(reply[0])["values"], reply
    return took * 1000


def steady(table, options):
    """Each overwrite leaves a row. The values are 100 random bytes."""
    seconds, part = max(5, int(45 * options.scale)), RATE // 10
    with two_nodes() as nodes, nodes[0].connect(60) as on, nodes[1].connect(60) as off:
        def write(numbers):
            for client in (on, off):
                client.pipeline([("SET", f"key:{number % KEYS}", os.urandom(100)) for number in numbers])

        def written():
            return [written_by(node.pid()) for node in nodes]

        # Flushes fill the cache, and they come sooner with history. Until both caches are full, the difference is larger.
        for first in range(0, 0 if options.cold else 40_000, 500):
            for client in (on, off):
                client.pipeline([("SET", f"other:{first + number}", os.urandom(1000)) for number in range(500)])
        write(range(KEYS))
        time.sleep(2)
        before, began, more = written(), time.time(), []
        for turn in range(10 * seconds):
            write(range(turn * part, (turn + 1) * part))
            more.append(nodes[0].resident_bytes() - nodes[1].resident_bytes())
            time.sleep(max(0.0, began + (turn + 1) / 10 - time.time()))
        table.row(f"resident memory at {RATE:,} rows a second, more than without", statistics.mean(more[len(more) // 2:]) / 2**20, 2, " MiB")
        note("peak, with and without", ", ".join(f"{node.peak_bytes() / 2**20:.1f} MiB" for node in nodes))
        note("bytes written for an overwrite, with and without",
             ", ".join(f"{(now - earlier) / (RATE * seconds):.0f}" for now, earlier in zip(written(), before)))

        time.sleep(15)  # Both nodes still save their trees.
        before = written()
        time.sleep(10)
        idle = [now - earlier for now, earlier in zip(written(), before)]
        table.row(f"bytes that an idle node writes in 10 s (without history: {idle[1]})", idle[0], 0)

        with Connection(str(nodes[0].socket_path)) as operator:
            times = [read_past(operator, (int(began) + random.randrange(seconds)) * 1000) for _ in range(1000)]
        table.row("one key at a past time, p50", statistics.median(times), 1, " ms")
        note("size of a row", f"{table_bytes_of_history(nodes[0]) / (RATE * seconds):.0f} bytes")


FIGURES = (pipelined, expiring, steady)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--repetitions", type=int, default=7)
    parser.add_argument("--scale", type=float, default=1, help="of the number of writes")
    parser.add_argument("--cold", action="store_true", help="compare the memory while the caches are still filling")
    parser.add_argument("--only", choices=[one.__name__ for one in FIGURES])
    options = parser.parse_args()
    table = Table()
    for figure in FIGURES:
        if options.only in (None, figure.__name__):
            figure(table, options)
    if table.missed:
        sys.exit(f"{table.missed} of the figures miss their bar")


if __name__ == "__main__":
    main()
