#!/usr/bin/env python3
"""What uploads cost a satellite and its office, and how long orders and alarms take.

    uploads.py [--only fields alarm load hostile compare] [--satellites 1000] [--rows 10000]

`fields` and `alarm` use two daemons. In the others, the satellites have real links, but share one process and have no stores
(uploads_bench.cc). `line.py --parts orders` measures the traffic of orders. The exit code is 1 if a target is missed.
"""
import argparse
import collections
import contextlib
import pathlib
import random
import resource
import statistics
import subprocess
import sys
import threading
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from cluster import Cluster  # noqa: E402
from namespaces import Namespaces  # noqa: E402
from satellites import Scorecard, seconds_until  # noqa: E402
from support import HarnessError  # noqa: E402
from wan_line import WanLine  # noqa: E402

PARTS = ("fields", "alarm", "load", "hostile", "compare")
SCOPE = ("--send", "orders", "--send", "readings", "--send", "urgent", "--write", "stock:{name}:")
PAGE_ROWS = 1000  # As in uploads_bench.cc.
UPLOAD_PAUSE = 1  # Seconds for which a daemon may hold an order back. The crowd does not.
WINDOW = 10  # Seconds.


# ---- one shop -----------------------------------------------------------------------------------
@contextlib.contextmanager
def shop_on_a_line(round_trip, bytes_per_second):
    with Cluster(count=0, backend=Namespaces()) as site:
        office, shop = site.add("office", 11), site.add("shop", 12, is_behind_nat=True)
        line = WanLine(shop, round_trip, bytes_per_second)
        office.start().wait_healthy().set_scope("shops", ["price:"], more=SCOPE)
        shop.start(peers__join=office.satellite_invitation("shops", "--name", "shop")).wait_satellite()
        shop.cli("check", check=True)
        yield office, shop, line


def measure_fields(figures, sizes=(10, 100_000), rounds=7, writes=100):
    """Each write has an upload of its own. "The same" allows 10 % for noise."""
    dice = random.Random(1)
    with shop_on_a_line(0.002, 12_500_000) as (office, shop, line), shop.connect(600) as till:
        def counters():
            return sum(line.traffic()), shop.processor_seconds(), office.processor_seconds()

        def cost_of(size):
            key, before = f"stock:shop:{size:06}", counters()
            for _ in range(writes):
                till.command("HSET", key, f"{dice.randrange(size):06}", dice.randrange(10**6))
                till.command("EXPIRE", key, 86_400)
                assert till.command("WAIT", 1, 0) == 1
            return [(after - one) / writes for one, after in zip(before, counters())]

        for size in sizes:
            for first in range(0, size, 1000):
                fields = range(first, min(size, first + 1000))
                till.command("HSET", f"stock:shop:{size:06}", *(word for field in fields for word in (f"{field:06}", 0)))
                till.command("WAIT", 1, 0)
        costs = [[cost_of(size) for size in sizes] for _ in range(rounds)]
        assert [office.redis("HLEN", f"stock:shop:{size:06}") for size in sizes] == list(sizes)
    for index, (what, scale) in enumerate((("bytes on the line", 1), ("µs on the satellite", 1e6), ("µs at the office", 1e6))):
        few, many = (statistics.median(one[size][index] for one in costs) for size in (0, 1))
        figures.add(f"HSET with EXPIRE and WAIT, {sizes[0]} fields, {what}", few * scale)
        figures.add(f"    with {sizes[1]:,} fields, divided by that", many / few, 1.1)


def measure_alarm(figures, readings=10_000, reading_bytes=200):
    """The readings are incompressible, and their stream's name sorts before the alarm's."""
    dice = random.Random(1)
    with shop_on_a_line(0.060, 256_000 // 8) as (office, shop, line), shop.connect(60) as sensors:
        line.disconnect()
        shop.wait_satellite(120, state="offline")
        for _ in range(readings // 100):
            sensors.pipeline([("XADD", "readings", "*", "data", dice.randbytes(reading_bytes)) for _ in range(100)])
        assert sensors.command("XLEN", "readings") == readings
        sensors.command("XADD", "urgent", "*", "kind", "fire")
        line.reconnect()
        figures.add("the satellite has reconnected after, seconds", seconds_until(lambda: shop.status()["satellite"]["upstream"], "the link"))
        figures.add("an alarm behind 2 MB at 256 kbit/s arrives after that, seconds",
                    seconds_until(lambda: office.redis("XLEN", "urgent") == 1, "the alarm"), 5)
        delays = []
        for count in range(2, 7):
            time.sleep(dice.uniform(0, 2))
            sensors.command("XADD", "urgent", "*", "kind", "fire")
            delays.append(seconds_until(lambda: office.redis("XLEN", "urgent") == count, "a later alarm"))
        figures.add("a later alarm, while readings fill the line, seconds, the slowest of 5", max(delays), 5)
        assert office.redis("XLEN", "readings") < readings


# ---- many shops ---------------------------------------------------------------------------------
class Crowd:
    """Drives uploads_bench.cc."""

    def __init__(self, office, first, count):
        self.process = subprocess.Popen([office.cluster.binary("starling_bench_uploads"), str(first), str(count)],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.commands, self.state = 0, (0, count, 0)
        self.totals, self.delays = collections.Counter(), []
        print(office.satellite_invitation("shops"), file=self.process.stdin, flush=True)
        threading.Thread(target=self._follow, daemon=True).start()

    def _follow(self):
        for line in self.process.stdout:
            commands, busy, comparing, uploads, checks, errors, *delays = map(int, line.split())
            self.totals.update(uploads=uploads, checks=checks, errors=errors)
            self.delays += [delay / 1e6 for delay in delays]
            self.state = commands, busy, comparing

    def tell(self, command):
        self.commands += 1
        print(command, file=self.process.stdin, flush=True)

    def _wait(self, condition, what):
        def holds():
            if self.process.poll() is not None:
                raise HarnessError(f"the crowd has exited with code {self.process.returncode}")
            return self.state[0] == self.commands and condition()

        return seconds_until(holds, what, timeout=3600)

    def wait_idle(self):
        return self._wait(lambda: self.state[1] == 0, "an idle crowd")

    def compare(self):
        self.tell("compare")
        return self._wait(lambda: self.state[2] == 0, "the comparisons")

    @contextlib.contextmanager
    def doing(self, command):
        """Yields a list, which finally has the delays of all orders that were made meanwhile."""
        delays, first = [], len(self.delays)
        self.tell(command)
        yield delays
        self.tell("rest")
        self.wait_idle()
        delays += self.delays[first:]


def p99(delays):
    return statistics.quantiles(delays, n=100)[-1]


def measure_load(figures, office, crowd):
    """A slow office gets fewer and larger uploads, so the time is scaled to 1,000 of them."""
    for command, what in ("order", "an order"), ("sell", "an order and a field"):
        with crowd.doing(command):
            time.sleep(3)
            used, uploads, began = office.processor_seconds(), crowd.totals["uploads"], time.monotonic()
            time.sleep(WINDOW)
            used, uploads, took = office.processor_seconds() - used, crowd.totals["uploads"] - uploads, time.monotonic() - began
        figures.add(f"uploads of {what}, per second", uploads / took)
        figures.add("    1,000 a second take, percent of a core", 100 * 1000 * used / uploads, 50)


def measure_hostile(figures, crowd, hostile, rounds=3):
    """Calm and hostile periods alternate, so that other load on the machine affects both."""
    calm, flooded = [], []
    for _ in range(rounds):
        for delays, command in (calm, "rest"), (flooded, "flood"):
            with hostile.doing(command), crowd.doing("order") as measured:
                time.sleep(WINDOW)
            delays += measured
    for what in "uploads", "checks":
        figures.add(f"a hostile satellite's {what}, per second", hostile.totals[what] / rounds / WINDOW)
    figures.add("the others' p99 delay without it, ms", 1000 * p99(calm))
    figures.add("    with it, divided by that", p99(flooded) / p99(calm), 2)


def measure_compare(figures, office, crowd, options):
    crowd.tell(f"load {options.rows // PAGE_ROWS}")
    figures.add(f"{options.satellites:,} satellites have uploaded {options.rows:,} rows each after, seconds", crowd.wait_idle())
    with crowd.doing("order") as delays:
        figures.add("they have compared them after, seconds", crowd.compare())
    figures.add("an order's p99 delay meanwhile, seconds", p99(delays))
    figures.add("the longest, with a daemon's pause between uploads, seconds", max(delays) + UPLOAD_PAUSE, 5)
    figures.add("the office's peak memory, MiB", office.peak_bytes() / (1 << 20))


def measure_crowd(figures, options):
    with Cluster(count=1) as cluster, contextlib.ExitStack() as stack:
        office = cluster.nodes[0]
        office.set_scope("shops", ["price:"], more=SCOPE)
        crowd, hostile = Crowd(office, 1, options.satellites), Crowd(office, options.satellites + 1, 1)
        for one in crowd, hostile:
            stack.callback(one.process.kill)
        for one in crowd, hostile:
            one.wait_idle()
        if "load" in options.only:
            measure_load(figures, office, crowd)
        if "hostile" in options.only:
            measure_hostile(figures, crowd, hostile)
        if "compare" in options.only:
            measure_compare(figures, office, crowd, options)
        figures.add("lost links, refusals and differing pages", crowd.totals["errors"] + hostile.totals["errors"], 0)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS)
    parser.add_argument("--satellites", type=int, default=1000)
    parser.add_argument("--rows", type=int, default=10_000, help=f"of each satellite, for compare; a multiple of {PAGE_ROWS}")
    options = parser.parse_args()
    if options.rows <= 0 or options.rows % PAGE_ROWS:
        parser.error(f"--rows must be a multiple of {PAGE_ROWS}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    figures = Scorecard()
    if "fields" in options.only:
        measure_fields(figures)
    if "alarm" in options.only:
        measure_alarm(figures)
    if {"load", "hostile", "compare"} & {*options.only}:
        measure_crowd(figures, options)
    figures.exit()


if __name__ == "__main__":
    main()
