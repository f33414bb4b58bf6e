#!/usr/bin/env python3
"""Lists and streams as queues: throughput beside redis-server, the delay of a blocked client, and whether the cost of a
command grows with the length of a list or with its tombstones.

    queues.py [--items N] [--only throughput|waiter|long|churn|absent ...]
"""
import argparse
import pathlib
import statistics
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "harness"))
from cluster import Cluster  # noqa: E402
from redis_compare import redis_server, row_of_benchmark  # noqa: E402

JOB = "j" * 100
BATCH = 1000


def rate(port, requests, *commands):
    """Rounds a second. Each command runs `requests` times before the next one begins."""
    return 1 / sum(1 / float(row_of_benchmark(port, requests, "-P", "16", *words)["rps"]) for words in commands)


def seconds_of_batch(client, *commands):
    began = time.perf_counter()
    replies = client.pipeline(commands * BATCH)
    seconds = time.perf_counter() - began
    assert all(reply and not isinstance(reply, Exception) for reply in replies), set(map(str, replies))
    return seconds


def throughput(cluster, items):
    requests = max(items // 8000, 1) * 800  # Whole pipelines of all clients, so that each BRPOP finds an item.
    with redis_server(cluster.folder / "redis") as (redis_port, _):
        for title, *commands in (("LPUSH with BRPOP", ("LPUSH", "q", JOB), ("BRPOP", "q", "1")), ("XADD", ("XADD", "s", "*", "f", JOB))):
            runs = [[rate(port, requests, *commands) for port in (cluster.nodes[0].redis_port, redis_port)] for _ in range(3)]
            ours, theirs = map(statistics.median, zip(*runs))
            print(f"{title}: {ours:,.0f}/s, redis-server {theirs:,.0f}/s: {ours / theirs:.2f} x (target: at least 0.2)")


def waiter(cluster, _):
    node, delays = cluster.nodes[0], []
    with node.connect() as worker, node.connect() as producer:
        for _ in range(BATCH):
            worker.send([("PING",), ("BRPOP", "q", 0)])
            worker.receive()  # The node has read both commands.
            began = time.perf_counter()
            producer.send([("LPUSH", "q", JOB)])
            worker.receive()
            delays.append(1000 * (time.perf_counter() - began))
            producer.receive()
    print(f"from LPUSH to the reply of a blocked BRPOP: p50 {statistics.median(delays):.2f} ms (target: at most 1 ms), "
          f"p99 {statistics.quantiles(delays, n=100)[-1]:.2f} ms")


def seconds_of_pop(client, key):
    client.command("LPUSH", key, JOB)
    began = time.perf_counter()
    assert client.command("RPOP", key)
    return time.perf_counter() - began


def long(cluster, items):
    node = cluster.nodes[0]
    with node.connect(300) as client:
        for length in (10, items):
            for pushed in range(0, length, BATCH):
                client.command("LPUSH", length, *[JOB] * min(BATCH, length - pushed))
            seconds = statistics.median(seconds_of_batch(client, ("LPUSH", length, JOB), ("RPOP", length)) for _ in range(21))
            print(f"pipelined LPUSH with RPOP on {length:,} jobs: {seconds / BATCH * 1e6:.1f} µs; peak memory {node.peak_bytes() >> 20} MiB")
        ten, many = map(statistics.median, zip(*([seconds_of_pop(client, key) for key in (10, items)] for _ in range(5 * BATCH))))
        print(f"unpipelined RPOP on the short and the long list: {ten * 1e6:.0f} and {many * 1e6:.0f} µs: {many / ten:.2f} x")


def report_growth(node, items, title, *commands):
    """Compares medians of nine batches, because a single one may meet a compaction."""
    with node.connect(300) as client:
        client.command("RPUSH", commands[0][1], "old")
        costs = [seconds_of_batch(client, *commands) / BATCH * 1e6 for _ in range(items // BATCH)]
    compared = min(9, len(costs) // 2)
    first, last = statistics.median(costs[:compared]), statistics.median(costs[-compared:])
    print(f"{title}, {items:,} times: first {first:.1f} µs, last {last:.1f} µs: {last / first:.2f} x (target: at most 1.5)")


def churn(cluster, items):
    report_growth(cluster.nodes[0], items, "RPUSH with RPOP behind an old item", ("RPUSH", "a", JOB), ("RPOP", "a"))
    report_growth(cluster.nodes[0], items, "RPUSH with LREM behind an old item", ("RPUSH", "b", JOB), ("LREM", "b", 0, JOB))


def absent(cluster, items):
    node, other = cluster.nodes
    other.stop()
    report_growth(node, items, "a capped list while a member is off", ("LPUSH", "a", JOB), ("LTRIM", "a", 0, 99))
    report_growth(node, items, "a queue while a member is off", ("LPUSH", "b", JOB), ("RPOP", "b"))


def main():
    parts = {part.__name__: part for part in (throughput, waiter, long, churn, absent)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--items", type=int, default=1_000_000)
    parser.add_argument("--only", nargs="+", choices=parts, default=parts)
    options = parser.parse_args()
    sys.stdout.reconfigure(line_buffering=True)
    for name in options.only:
        with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
                Cluster(pathlib.Path(folder, "c"), 2 if name == "absent" else 1, settings={"queues.allow_pops": [""]}) as cluster:
            parts[name](cluster, options.items)


if __name__ == "__main__":
    main()
