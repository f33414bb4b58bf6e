#!/usr/bin/env python3
"""Compares one node with redis-server under the same load.

Runs redis-benchmark -P 16 -d 100 -r 100000 with SET, GET, and the script that releases a lock, over 50 connections on
loopback TCP. Before each run of the script, all 100,000 locks are taken; it runs as often. redis-server syncs its
append-only file every second. The two servers are measured in turn, so that other load on the machine affects both.
Prints medians and their ratio, and the processor time of each server per request, which does not depend on other load.
Then measures one client with one request at a time: the median time of a request.

    redis_compare.py [--requests N] [--repetitions N]
"""
import argparse
import contextlib
import csv
import io
import os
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

REDIS_PORT = 6479
COMMANDS = ("SET", "GET")
KEYS = 100_000
RELEASE = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0"


def free_of(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) != 0


@contextlib.contextmanager
def redis_server(folder):
    folder.mkdir()
    server = subprocess.Popen(
        ["redis-server", "--port", str(REDIS_PORT), "--bind", "127.0.0.1", "--dir", folder, "--save", "",
         "--appendonly", "yes", "--appendfsync", "everysec"], stdout=subprocess.DEVNULL)
    try:
        wait_until(lambda: not free_of(REDIS_PORT), 10, "redis-server answers")
        yield REDIS_PORT, server.pid
    finally:
        server.terminate()
        server.wait()


def processor_seconds(pid):
    user, system = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def row_of_benchmark(port, command, requests, *more):
    text = subprocess.run(
        ["redis-benchmark", "-p", str(port), "-d", "100", "-r", str(KEYS), "-n", str(requests),
         "-t", command.lower(), "--csv", *more], capture_output=True, text=True, check=True).stdout
    return next(row for row in csv.DictReader(io.StringIO(text)) if row["test"].split()[0] == command)


def take_locks(port):
    """Returns the command that releases one of them."""
    with Connection(port) as client:
        for first in range(0, KEYS, 1000):
            client.command("MSET", *(word for key in range(first, first + 1000) for word in (f"lock:{key:012}", "owner")))
        return "EVALSHA", client.command("SCRIPT", "LOAD", RELEASE).decode(), "1", "lock:__rand_int__", "owner"


def measure(port, pid, command, requests):
    """(requests a second, microseconds of processor per request)."""
    words, requests = (take_locks(port), KEYS) if command == "EVALSHA" else ((), requests)
    before = processor_seconds(pid)
    rate = float(row_of_benchmark(port, command, requests, "-P", "16", *words)["rps"])
    return rate, (processor_seconds(pid) - before) / requests * 1e6


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--requests", type=int, default=500_000)
    parser.add_argument("--repetitions", type=int, default=5)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "cluster"), 1) as cluster, \
            redis_server(pathlib.Path(folder, "redis")) as redis:
        servers = {"starlingd": (cluster.nodes[0].redis_port, cluster.nodes[0].pid()), "redis-server": redis}
        for command in (*COMMANDS, "EVALSHA"):
            compare(servers, command, options)
        for command in COMMANDS:
            compare_alone(servers, command, options)


def compare(servers, command, options):
    figures = {name: [] for name in servers}
    for _ in range(options.repetitions):
        for name, (port, pid) in servers.items():
            figures[name].append(measure(port, pid, command, options.requests))
    medians = {name: [statistics.median(column) for column in zip(*values)] for name, values in figures.items()}
    for name, (rate, processor) in medians.items():
        each = ", ".join(f"{rate:,.0f}" for rate, _ in figures[name])
        print(f"{command}  {name:<12}  {rate:>9,.0f}/s  {processor:>5.1f} µs of processor   ({each})", flush=True)
    (our_rate, our_processor), (their_rate, their_processor) = medians.values()
    print(f"{command}  ratio         {our_rate / their_rate:>9.2f}    {our_processor / their_processor:>5.1f}", flush=True)


def compare_alone(servers, command, options):
    times = {name: [] for name in servers}
    for _ in range(options.repetitions):
        for name, (port, _) in servers.items():
            row = row_of_benchmark(port, command, options.requests // 10, "-c", "1")
            times[name].append(float(row["p50_latency_ms"]) * 1000)
    ours, theirs = (statistics.median(column) for column in times.values())
    print(f"{command}, one at a time: {ours:.0f} µs, redis-server {theirs:.0f} µs, ratio {ours / theirs:.2f}", flush=True)


if __name__ == "__main__":
    main()
