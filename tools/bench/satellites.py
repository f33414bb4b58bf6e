#!/usr/bin/env python3
"""What many satellites cost their office, and what their number costs each of them.

    satellites.py [--satellites 1000] [--daemons 20] [--only fleet|writes]

Some are real daemons. The others are real nodes with real links, but share one process (satellites_bench.cc).
All read 1,000 prices, and 10 keys of their own. The exit code is 1 if a target is missed.
"""
import argparse
import contextlib
import pathlib
import re
import resource
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
import expiry  # noqa: E402
from against import in_pairs  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from redis_compare import row_of_benchmark  # noqa: E402

MIB = 1 << 20
IDLE = 60  # Seconds: three polls.


class Scorecard:
    """Prints each figure beside its target."""

    def __init__(self):
        self.missed = []

    def add(self, what, figure, most=None, least=None):
        target = f"   at most {most}" if most is not None else f"   at least {least}" if least else ""
        print(f"{what:70} {figure:10,.2f}{target}", flush=True)
        if (most is not None and figure > most) or (least and figure < least):
            self.missed.append(what.strip())

    def exit(self):
        sys.exit(f"missed: {'; '.join(self.missed)}" if self.missed else 0)


class Crowd:
    """The satellites that share a process."""

    def __init__(self, program, invitation, count):
        self.count, self.in_sync, self.holders, self.probe = count, 0, 0, ""
        self.process = subprocess.Popen([program, str(count)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        print(invitation, file=self.process.stdin, flush=True)
        threading.Thread(target=self.follow, daemon=True).start()

    def follow(self):
        for line in self.process.stdout:
            in_sync, holders, probe = line.rstrip("\n").split(" ")
            self.in_sync, self.holders, self.probe = int(in_sync), int(holders), probe


def seconds_until(condition, what, timeout=900):
    began = time.monotonic()
    wait_until(condition, timeout, what, interval=0.05)
    return time.monotonic() - began


def write(node, keys):
    with node.connect() as connection:
        for key in keys:
            connection.command("SET", key, key.ljust(100, "."))


def cost_of(shop):
    """The bytes of an idle minute on its link, of its memory, and of its files."""
    def traffic():
        return sum(value for name, value in shop.metrics().items() if name.startswith("starling_peer_bytes"))

    before = traffic()
    time.sleep(IDLE)
    return traffic() - before, shop.resident_bytes(), sum(path.stat().st_size for path in shop.data_dir.rglob("*") if path.is_file())


def relative_speed(office, pairs=31):
    """The median ratio of the rates of pipelined SETs, for keys that no satellite reads."""
    def rate_of(node):
        return float(row_of_benchmark(node.redis_port, 100_000, "-t", "SET", "-P", "16")["rps"])

    with Cluster(count=0) as other:
        control = other.add(index=100).start().wait_ready()
        return statistics.median(ours / theirs for ours, theirs in in_pairs(rate_of, office, control, pairs))


def measure_fleet(options, row):
    with Cluster(count=1) as cluster:
        office, crowded = cluster.nodes[0], options.satellites - options.daemons
        shops = [cluster.add(f"d{number}") for number in range(options.daemons)]
        names = [shop.name for shop in shops] + [f"s{number + 1}" for number in range(crowded)]
        write(office, [f"price:{number}" for number in range(1000)] + [f"to:{name}:{number}" for name in names for number in range(10)])
        office.set_scope("shops", ["price:", "to:{name}:"])
        invitation = office.satellite_invitation("shops")

        def start(some):
            for shop in some:
                shop.start(peers__join=invitation).wait_satellite()

        def are_all_in_sync():
            return crowd.in_sync == crowd.count and all(shop.status()["satellite"]["state"] == "in_sync" for shop in shops)

        start(shops[:10])
        with_ten = cost_of(shops[0])
        start(shops[10:])
        crowd = Crowd(cluster.binary("starling_bench_satellites"), invitation, crowded)
        try:
            row("all have enrolled and downloaded after, seconds", seconds_until(are_all_in_sync, "the downloads"))
            busy = office.processor_seconds()
            with_all = cost_of(shops[0])
            row("the idle office, percent of a core", (office.processor_seconds() - busy) / IDLE * 100)
            row("an idle satellite's traffic, MB a month", with_all[0] * 30 * 86400 / IDLE / 1e6, 50)
            for what, few, many in zip(("traffic", "memory", "files"), with_ten, with_all):
                row(f"a satellite's {what} with {options.satellites} satellites, divided by that with 10", many / few, 1.1)

            delays = []
            for value in "12345":
                office.redis("SET", "price:probe", value)
                delays.append(seconds_until(lambda: crowd.probe == value and crowd.holders >= 0.99 * crowd.count and
                                            all(shop.redis("GET", "price:probe") == value.encode() for shop in shops), "a price"))
            row("a price reaches 99 % after, seconds, the slowest of 5", max(delays), 3)
            row("SET's speed beside a node without satellites, percent", 100 * relative_speed(office), least=98)
            row("the office's peak memory, MiB", office.peak_bytes() / MIB, 400)

            office.stop()
            wait_until(lambda: crowd.in_sync == 0, 60, "the end of the links")
            office.start()
            row("all are in sync after the office's restart, seconds", seconds_until(are_all_in_sync, "the reconnects"), 300)
            row("the office's peak memory since, MiB", office.peak_bytes() / MIB, 400)
        finally:
            crowd.process.kill()


def measure_writes(row, links=100, requests=10_000):
    """Counts the instructions of the office's event loop with callgrind, because 2 % are below the noise of a clock.

    It compares one store with itself, because the shape of the Merkle tree differs between clusters."""
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, contextlib.ExitStack() as stack:
        wrapper = ("valgrind", "--tool=callgrind", "--separate-threads=yes", f"--callgrind-out-file={folder}/out")
        office = stack.enter_context(Cluster(count=1, wrapper=wrapper)).nodes[0]

        def control(option):
            subprocess.run(["callgrind_control", option, str(office.pid())], check=True, capture_output=True)

        def count(prefix):
            control("--zero")
            row_of_benchmark(office.redis_port, requests, "-c", "1", "-P", "200", "SET", f"{prefix}__rand_int__", "v" * 100, keys=100)
            control("--dump")
            dump = max(pathlib.Path(folder).glob("out.*-01"), key=lambda path: path.stat().st_mtime_ns)
            return int(re.search(r"^totals: (\d+)", dump.read_text(), re.MULTILINE)[1])

        def count_linked(prefix):
            office.cli("satellites", "wait", "shops", "--timeout", "100s", check=True)
            crowd.process.send_signal(signal.SIGSTOP)  # Counts the writes, and not their delivery.
            instructions = count(prefix)
            assert office.metrics()["starling_satellite_links"] == links
            crowd.process.send_signal(signal.SIGCONT)
            return instructions

        def fewest(counter):  # The first round creates the keys, and others may include a flush.
            rounds = [[counter(prefix) for prefix in ("stock:", "to:s1:")] for _ in range(3)]
            return [min(counts) for counts in zip(*rounds)]

        alone = fewest(count)
        office.set_scope("shops", ["price:", "to:{name}:"])
        crowd = Crowd(office.cluster.binary("starling_bench_satellites"), office.satellite_invitation("shops"), links)
        stack.callback(crowd.process.kill)
        seconds_until(lambda: crowd.in_sync == links, "the downloads")
        linked = fewest(count_linked)
        row(f"SET's speed by instructions, with {links} satellites, percent", 100 * alone[0] / linked[0], least=98)
        row("the same under a prefix that one of them reads", 100 * alone[1] / linked[1], least=98)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--satellites", type=int, default=1000)
    parser.add_argument("--daemons", type=int, default=20)
    parser.add_argument("--only", choices=("fleet", "writes"))
    options = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    figures = Scorecard()
    if options.only != "writes":
        measure_fleet(options, figures.add)
    if options.only != "fleet":
        measure_writes(figures.add)
    figures.exit()


if __name__ == "__main__":
    main()
