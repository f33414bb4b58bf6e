#!/usr/bin/env python3
"""What a command costs: instructions and allocations of all threads, on the writer and on its peer; and throughput.

callgrind does the counting, with history off. Counts hardly depend on other load. Throughput does: it is measured with history
on, in runs that alternate with redis-server and with the other build.
"""
import argparse
import collections
import contextlib
import pathlib
import random
import re
import statistics
import subprocess
import sys
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
sys.path.append(str(TOP / "tools/bench"))
from against import cluster_of  # noqa: E402
from cluster import Cluster  # noqa: E402
from expiry import encode  # noqa: E402
from redis_compare import redis_server, row_of_benchmark  # noqa: E402

Load = collections.namedtuple("Load", "command keys pipeline", defaults=[16])
SET = "SET key:__rand_int__ " + "x" * 100
ALL_NEW = 2_000_000_000  # This many keys are not written beforehand.
LOADS = {
    "GET": Load("GET key:__rand_int__", 100_000),
    "SET": Load(SET, 100_000),
    "HSET": Load("HSET hash:__rand_int__ field:3 __rand_int__", 10_000),
    "INCR": Load("INCR counter:__rand_int__", 10_000),
    "SADD": Load("SADD set __rand_int__", ALL_NEW),
    "ZADD": Load("ZADD scores __rand_int__ player:__rand_int__", 10_000),
    "XADD": Load("XADD stream * field " + "x" * 100, ALL_NEW),
    "SET-EX": Load(SET + " EX 3600", 100_000),
    "SET-unpipelined": Load(SET, 100_000, 1),
    "SET-beyond-cache": Load(SET, 500_000),
}
COMPONENTS = {"call": r"Node::run\b", "merge": r"Merger::merge_slice\(", "batch": r"RecordTable::take_batch|Replica::settle_written",
              "(its index": r"Index::on_change\(", "store": r"RocksStore::write(_patiently)?\(", "flush": "DBImpl::BGWorkFlush",
              "compaction": "DBImpl::BGWorkCompaction"}
ALLOCATION = r"^(operator new(\[\])?\(unsigned long\)|malloc)$"
SERIES_SECONDS = 4  # A node that has just started keeps its increments in shares of their own.


def prepare(port, load):
    if load.keys == ALL_NEW:
        return
    words = (SET if load.command.startswith("GET") else load.command).encode().split()
    one = encode(*words)
    subprocess.run(["redis-cli", "-p", str(port), "--pipe", "--pipe-timeout", "0"], check=True, capture_output=True,
                   input=b"".join(one.replace(b"__rand_int__", b"%012d" % number) for number in range(load.keys)))


def run(port, load, requests):
    return row_of_benchmark(port, requests, "-P", str(load.pipeline), *load.command.split(), keys=load.keys)


def run_in_step(writer, load, requests):
    """The peer is slow under callgrind. If it fell behind, it would get fewer records, and by repair."""
    with writer.connect(120) as client:
        for left in range(requests, 0, -250):
            commands = [re.sub("__rand_int__", lambda _: f"{random.randrange(load.keys):012}", load.command).split()
                        for _ in range(min(left, 250))]
            client.pipeline([*commands, ("WAIT", 1, 0)])


class Profile:
    """A dump of callgrind, divided by the number of commands."""

    def __init__(self, path, commands):
        self.own, self.called, self.calls = (collections.Counter() for _ in range(3))
        is_call = False
        for line in path.open(errors="replace"):
            if line.startswith("fn="):
                caller = line[3:].strip()
            elif line.startswith("cfn="):
                callee = line[4:].strip()
            elif line.startswith("calls="):
                self.calls[caller, callee] += int(line[6:].split()[0]) / commands
                is_call = True
            elif line[0].isdigit():
                table, key = (self.called, (caller, callee)) if is_call else (self.own, caller)
                table[key] += int((line.split() + [0])[1]) / commands
                is_call = False
        self.instructions = sum(self.own.values())

    def __str__(self):
        def entering(table, pattern):
            return sum(n for (caller, callee), n in table.items() if re.search(pattern, callee) and not re.search(pattern, caller))

        parts = (f"{name} {cost:,.0f}" + ")" * name.count("(") for name, pattern in COMPONENTS.items()
                 if (cost := entering(self.called, pattern)) >= 10)
        return f"{self.instructions:7,.0f} instructions, {entering(self.calls, ALLOCATION):4.1f} allocations: {'; '.join(parts)}"

    def show_functions(self, count):
        whole, calls, allocations = (collections.Counter() for _ in range(3))
        for (caller, callee), cost in self.called.items():
            whole[callee] += cost
            calls[callee] += self.calls[caller, callee]
            if re.search(ALLOCATION + "|::_M_(mutate|assign|create)|::reserve", callee):
                allocations[caller] += self.calls[caller, callee]
        print(" whole   own calls grows")
        for name, cost in whole.most_common(count):
            print(f"{cost:6.0f} {self.own[name]:5.0f} {calls[name]:5.1f} {allocations[name]:5.1f} {name.replace('starling::', '')[:70]}")


def count(build, load, requests, on_peer):
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "c"), 1 + on_peer, {"history": "0"}, build) as cluster:
        writer, counted = cluster.nodes[0], cluster.nodes[-1]
        counted.stop()
        cluster.wrapper = ["valgrind", "-q", "--tool=callgrind", "--instr-atstart=no", "--fair-sched=yes", "--compress-strings=no",
                           "--compress-pos=no", f"--callgrind-out-file={folder}/out"]
        counted.start().wait_ready(120)
        cluster.wait_linked()
        time.sleep(SERIES_SECONDS)

        def control(option):
            subprocess.run(["callgrind_control", option, str(counted.pid())], check=True, capture_output=True)

        prepare(writer.redis_port, load)
        if on_peer:
            cluster.wait_equal(timeout=300)
        control("--instr=on")
        run_in_step(writer, load, requests) if on_peer else run(writer.redis_port, load, requests)
        control("--dump")
        counted.kill()
        return Profile(pathlib.Path(folder, "out.1"), requests)


def show_counts(name, builds, options, on_peer):
    profiles = [count(build, LOADS[name], options.counted, on_peer) for build in builds]
    print(f"{name + ' on a peer' * on_peer:<17}{profiles[0]}", flush=True)
    for other in profiles[1:]:
        print(f"  {profiles[0].instructions / other.instructions:.2f} × of      {other}", flush=True)
    if options.functions:
        profiles[0].show_functions(options.functions)


def written_bytes(node):
    return int(pathlib.Path(f"/proc/{node.pid()}/io").read_text().split("wchar:")[1].split()[0])


def show_throughput(name, builds, options):
    load = LOADS[name]
    requests = options.requests if load.pipeline > 1 else options.requests // 4
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(cluster_of(build, [index])).nodes[0] for index, build in enumerate(builds)]
        ports = [node.redis_port for node in nodes] + [stack.enter_context(redis_server(pathlib.Path(folder, "redis")))[0]]
        time.sleep(SERIES_SECONDS)
        for port in ports:
            prepare(port, load)
        rounds = [{port: run(port, load, requests) for port in ports[::1 if number % 2 else -1]} for number in range(options.runs)]

        def median(port, column):
            return statistics.median(float(rows[port][column]) for rows in rounds)

        def ratio(port, other):
            return statistics.median(float(rows[port]["rps"]) / float(rows[other]["rps"]) for rows in rounds)

        for node, port in zip(nodes, ports):
            title = name if port == ports[0] else f"  {ratio(ports[0], port):.2f} × of"
            print(f"{title:<17}{median(port, 'rps'):9,.0f} a second, {ratio(port, ports[-1]):.2f} × Redis; longest wait "
                  f"{median(port, 'max_latency_ms'):.0f} ms; peak {node.peak_bytes() >> 20} MiB; {written_bytes(node) >> 20} MiB written", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("loads", nargs="*", metavar="LOAD", choices=list(LOADS), help="default: " + " ".join(LOADS))
    parser.add_argument("--against", type=pathlib.Path, metavar="FOLDER", help="the programs of another build")
    parser.add_argument("--only", choices=["counts", "peer", "throughput"])
    parser.add_argument("--counted", type=int, default=80_000, help="commands under callgrind: enough for several flushes")
    parser.add_argument("--requests", type=int, default=200_000, help="commands in each run for throughput")
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--functions", type=int, default=0, metavar="N", help="also list the N most costly functions")
    options = parser.parse_args()
    builds = [None] + ([options.against.resolve()] if options.against else [])
    for name in options.loads or LOADS:
        if options.only in (None, "counts"):
            show_counts(name, builds, options, False)
        if options.only in (None, "peer") and name in ("SET", "HSET", "INCR", "SADD", "ZADD"):
            show_counts(name, builds, options, True)
        if options.only in (None, "throughput"):
            show_throughput(name, builds, options)


if __name__ == "__main__":
    main()
