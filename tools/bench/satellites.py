#!/usr/bin/env python3
"""What many satellites cost their office, and what their number costs each of them.

    satellites.py [--satellites 1000] [--daemons 20]

Some are real daemons. The others are real nodes with real links, but share one process (satellites_bench.cc).
All read 1,000 prices, and 10 keys of their own. The exit code is 1 if a target is missed.
"""
import argparse
import pathlib
import resource
import subprocess
import sys
import threading
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
import expiry  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

MIB = 1 << 20
IDLE = 60  # Seconds: three polls.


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


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--satellites", type=int, default=1000)
    parser.add_argument("--daemons", type=int, default=20)
    options = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    missed = []

    def row(what, figure, most=None):
        print(f"{what:70} {figure:10,.2f}" + (f"   at most {most}" if most else ""), flush=True)
        if most and figure > most:
            missed.append(what)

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
            busy = expiry.processor_seconds(office)
            with_all = cost_of(shops[0])
            row("the idle office, percent of a core", (expiry.processor_seconds(office) - busy) / IDLE * 100)
            row("an idle satellite's traffic, MB a month", with_all[0] * 30 * 86400 / IDLE / 1e6, 50)
            for what, few, many in zip(("traffic", "memory", "files"), with_ten, with_all):
                row(f"a satellite's {what} with {options.satellites} satellites, divided by that with 10", many / few, 1.1)

            delays = []
            for value in "12345":
                office.redis("SET", "price:probe", value)
                delays.append(seconds_until(lambda: crowd.probe == value and crowd.holders >= 0.99 * crowd.count and
                                            all(shop.redis("GET", "price:probe") == value.encode() for shop in shops), "a price"))
            row("a price reaches 99 % after, seconds, the slowest of 5", max(delays), 3)
            row("the office's peak memory, MiB", office.peak_bytes() / MIB, 400)

            office.stop()
            wait_until(lambda: crowd.in_sync == 0, 60, "the end of the links")
            office.start()
            row("all are in sync after the office's restart, seconds", seconds_until(are_all_in_sync, "the reconnects"), 300)
            row("the office's peak memory since, MiB", office.peak_bytes() / MIB, 400)
        finally:
            crowd.process.kill()
    sys.exit(f"missed: {'; '.join(missed)}" if missed else 0)


if __name__ == "__main__":
    main()
