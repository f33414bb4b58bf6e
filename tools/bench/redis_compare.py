#!/usr/bin/env python3
"""Compares one node with redis-server under the same load.

Runs redis-benchmark -P 16 -d 100 -r 100000 with SET, GET, and the script that releases a lock, over 50 connections on
loopback TCP. Before each run of the script, all 100,000 locks are taken; it runs as often. redis-server syncs its
append-only file every second. The two servers are measured in turn, so that other load on the machine affects both.
Prints medians and their ratio, and the processor time of each server per request, which does not depend on other load.
Then measures one client with one request at a time: the median time of a request. Then come commands on counters, hashes,
sets and sorted sets, and at last SET and GET again, when the servers also hold a hash of a million fields.

    redis_compare.py [--requests N] [--repetitions N] [--elements N] [--only ROW...]
"""
import argparse
import contextlib
import csv
import io
import itertools
import pathlib
import socket
import statistics
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from cluster import Cluster, wait_until  # noqa: E402
from resp import Connection  # noqa: E402
from support import processor_seconds  # noqa: E402

REDIS_PORT = 6479
COMMANDS = ("SET", "GET")
KEYS = 100_000
RELEASE = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0"
COUNT = "if redis.call('incr', KEYS[1]) == 1 then redis.call('pexpire', KEYS[1], 600000) end"
SMALL = 10_000  # Hashes of ten fields, and members of the sorted set that is read.
RUNS = itertools.count()


def free_of(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) != 0


@contextlib.contextmanager
def redis_server(folder, *options):
    folder.mkdir()
    server = subprocess.Popen(
        ["redis-server", "--port", str(REDIS_PORT), "--bind", "127.0.0.1", "--dir", folder, "--save", "",
         "--appendonly", "yes", "--appendfsync", "everysec", *options], stdout=subprocess.DEVNULL)
    try:
        wait_until(lambda: not free_of(REDIS_PORT), 10, "redis-server answers")
        yield REDIS_PORT, server.pid
    finally:
        server.terminate()
        server.wait()


def row_of_benchmark(port, requests, *more, keys=KEYS):
    text = subprocess.run(
        ["redis-benchmark", "-p", str(port), "-d", "100", "-r", str(keys), "-n", str(requests), "--csv", *more],
        capture_output=True, text=True, check=True).stdout
    return next(csv.DictReader(io.StringIO(text)))


def fill(client, command, count, words_of):
    for first in range(0, count, 1000):
        client.command(*command, *(word for number in range(first, min(first + 1000, count)) for word in words_of(number)))


def script(client, text):
    return "EVALSHA", client.command("SCRIPT", "LOAD", text).decode(), "1"


def take_locks(client):
    fill(client, ("MSET",), KEYS, lambda number: (f"lock:{number:012}", "owner"))
    return *script(client, RELEASE), "lock:__rand_int__", "owner"


def on_hashes(client, name, *more):
    if not client.command("EXISTS", f"hash:{0:012}"):
        fields = [word for field in range(10) for word in (f"field:{field}", "twelve bytes")]
        for first in range(0, SMALL, 100):
            client.pipeline([("HSET", f"hash:{number:012}", *fields) for number in range(first, first + 100)])
    return name, "hash:__rand_int__", *more


def on_ranking(client, name, *more):
    if not client.command("EXISTS", "ranking"):
        fill(client, ("ZADD", "ranking"), SMALL, lambda number: (number * 7919 % SMALL, f"player:{number:012}"))
    return name, "ranking", *more


# For each row: how many values __rand_int__ has, and a function that prepares a run and returns the arguments for
# redis-benchmark.
LOADS = {
    "SET": (KEYS, lambda _: ("-t", "set")),
    "GET": (KEYS, lambda _: ("-t", "get")),
    "EVALSHA": (KEYS, take_locks),
    "INCR": (KEYS, lambda _: ("INCR", "counter:__rand_int__")),
    "INCR-cached": (SMALL, lambda _: ("INCR", "counter:__rand_int__")),
    "HSET": (SMALL, lambda client: on_hashes(client, "HSET", "field:3", "__rand_int__")),
    "SADD": (2_000_000_000, lambda _: ("SADD", f"set:{next(RUNS)}", "__rand_int__")),
    "ZADD": (KEYS, lambda _: ("ZADD", "scores", "__rand_int__", "player:__rand_int__")),
    "HGET": (SMALL, lambda client: on_hashes(client, "HGET", "field:3")),
    "HGETALL": (SMALL, lambda client: on_hashes(client, "HGETALL")),
    "ZREVRANGE": (SMALL, lambda client: on_ranking(client, "ZREVRANGE", "0", "9")),
    "ZRANK": (SMALL, lambda client: on_ranking(client, "ZRANK", "player:__rand_int__")),
    "EVALSHA-INCR": (KEYS, lambda client: (*script(client, COUNT), "limit:__rand_int__")),
}


def measure(port, pid, command, requests):
    """(requests a second, microseconds of processor per request)."""
    keys, prepare = LOADS[command]
    with Connection(port) as client:
        words = prepare(client)
    requests = KEYS if command == "EVALSHA" else requests
    before = processor_seconds(pid)
    rate = float(row_of_benchmark(port, requests, "-P", "16", *words, keys=keys)["rps"])
    return rate, (processor_seconds(pid) - before) / requests * 1e6


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--requests", type=int, default=500_000)
    parser.add_argument("--repetitions", type=int, default=5)
    parser.add_argument("--elements", type=int, default=1_000_000)
    parser.add_argument("--only", nargs="+", choices=[*LOADS, "alone", "beside"], metavar="ROW",
                        help=f"some of: {' '.join(LOADS)}; alone: one request at a time; beside: with the large hash")
    parser.add_argument("--without-history", action="store_true", help='set history = "0"')
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "cluster"), 1, {"history": "0"} if options.without_history else {}) as cluster, \
            redis_server(pathlib.Path(folder, "redis")) as redis:
        servers = {"starlingd": (cluster.nodes[0].redis_port, cluster.nodes[0].pid()), "redis-server": redis}
        for row in options.only or (*COMMANDS, "EVALSHA", "alone", *list(LOADS)[3:], "beside"):
            if row in LOADS:
                compare(servers, row, options)
                continue
            for port, _ in servers.values() if row == "beside" else ():
                with Connection(port) as client:
                    fill(client, ("HSET", "million"), options.elements, lambda number: (f"field:{number:012}", "value"))
                print(f"with a hash of {options.elements:,} fields on port {port}", flush=True)
            for command in COMMANDS:
                (compare if row == "beside" else compare_alone)(servers, command, options)


def compare(servers, command, options):
    figures = {name: [] for name in servers}
    for _ in range(options.repetitions):
        for name, (port, pid) in servers.items():
            figures[name].append(measure(port, pid, command, options.requests))
    medians = {name: [statistics.median(column) for column in zip(*values)] for name, values in figures.items()}
    for name, (rate, processor) in medians.items():
        each = ", ".join(f"{rate:,.0f}" for rate, _ in figures[name])
        print(f"{command}  {name:<12}  {rate:>9,.0f}/s  {processor:>5.1f} µs CPU   ({each})", flush=True)
    (our_rate, our_processor), (their_rate, their_processor) = medians.values()
    print(f"{command}  ratio         {our_rate / their_rate:>9.2f}    {our_processor / their_processor:>5.1f}", flush=True)


def compare_alone(servers, command, options):
    times = {name: [] for name in servers}
    for _ in range(options.repetitions):
        for name, (port, _) in servers.items():
            row = row_of_benchmark(port, options.requests // 10, "-c", "1", "-t", command.lower())
            times[name].append(float(row["p50_latency_ms"]) * 1000)
    ours, theirs = (statistics.median(column) for column in times.values())
    print(f"{command}, one at a time: {ours:.0f} µs, redis-server {theirs:.0f} µs, ratio {ours / theirs:.2f}", flush=True)


if __name__ == "__main__":
    main()
