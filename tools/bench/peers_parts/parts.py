"""The measurements. The section "Method" of deploy/manual/reference/comparison.md describes each."""
import concurrent.futures
import contextlib
import signal
import sys
import threading
import time

from peers_parts.results import Results, Row
from peers_parts.servers import Nats, Satellite, Starling, Sync, kind_of

CLIENTS = 50
LARGE_FACTOR = 10
PAIR_RECORDS = 10_000
WRITES_BEFORE_RESTART = 10_000  # So that there is a log to recover.
WEAR_RATE, WEAR_RECORDS = 20, 1000
OPERATIONS = {"get": "read", "put": "write"}

# Durations, as multiples of --seconds. The comments assume its default of 2.
WARM_UP, ONE_CLIENT, MEMORY_DELAY, WEAR = 0.25, 0.5, 1.5, 10
IDLE_DELAY, IDLE_RUN = 50, 6  # Starling rests after 90 s.
DEVICE_DELAY = 80  # NATS saves its index up to 150 s after the last write, which is not a cost of idling.
DEVICE_RUN = 300  # A resting Starling syncs once in ten minutes.

STORE_PARTS = ("fill", "throughput", "large", "restart", "latency")
PAIR_PARTS = ("idle", "idle-device", "satellite")
PARTS = (*STORE_PARTS, "empty", "wear", *PAIR_PARTS)


def sleep_until(moment):
    time.sleep(max(0, moment - time.monotonic()))


class Comparison:
    def __init__(self, site, options):
        self.site, self.options, self.began = site, options, time.monotonic()
        self.results = Results({name: kind_of(name).title(name) for name in options.systems})

    def run(self):
        """The idle pairs need time rather than processors, so most other parts run meanwhile. Latency comes after their end,
        because their wake-ups would show in its 99th percentile."""
        with contextlib.ExitStack() as stack:
            with contextlib.ExitStack() as pairs_stack:
                pairs = IdlePairs(self, pairs_stack)
                self.part("empty", self.measure_empty)
                self.part("wear", self.measure_wear)
                stores = self.fill_stores(stack)
                if self.wants("throughput", "large"):
                    self.measure_throughput(stores)
                self.part("restart", self.measure_restarts, stores)
                pairs.measure()
            self.part("latency", self.measure_latency, stores)
        return self.results

    def wants(self, *parts):
        return any(part in self.options.parts for part in parts)

    def part(self, name, measure, *arguments):
        if self.wants(name):
            self.announce(name)
            measure(*arguments)

    def announce(self, what):
        print(f"{time.monotonic() - self.began:4.0f} s  {what}", file=sys.stderr, flush=True)

    def server(self, stack, name, kind=None, **options):
        return stack.enter_context((kind or kind_of(name))(self.site, self.options.generator, name, **options))

    def seconds(self, multiple):
        return multiple * self.options.seconds

    def turns(self, servers):
        """Yields each server once for each run. Every run begins with another one."""
        for number in range(self.options.runs if servers else 0):
            first = number % len(servers)
            yield from servers[first:] + servers[:first]

    def add_memory(self, server, section, when="", is_plotted=True):
        self.results.add(server, Row(section, f"RSS{when}", "MiB", is_plotted), server.memory_mib("VmRSS"))
        self.results.add(server, Row(section, f"private memory{when}", "MiB"), server.memory_mib("RssAnon"))

    # ---- small stores -------------------------------------------------------------------------
    def measure_empty(self):
        for _ in range(self.options.runs):
            with contextlib.ExitStack() as stack:
                servers = [self.server(stack, name).start() for name in self.options.systems]
                time.sleep(self.seconds(MEMORY_DELAY))
                for server in servers:
                    self.add_memory(server, "Empty node")

    def measure_wear(self):
        """Bytes do not depend on other load, so all systems are measured at the same time."""
        def bytes_per_write(server):
            server.start().fill(WEAR_RECORDS)
            server.await_quiet()
            before = server.device_bytes()
            writes = server.load("put", records=WEAR_RECORDS, clients=1, rate=WEAR_RATE, seconds=self.seconds(WEAR))["requests"]
            server.await_quiet()
            return (server.device_bytes() - before) / writes

        for sync in Sync:
            row = Row("Device", f"a write, {sync.value}", "bytes", sync == Sync.EACH_SECOND)
            with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(len(self.options.systems)) as pool:
                servers = [self.server(stack, name, sync=sync, on_loop_disk=True) for name in self.options.systems]
                for server, amount in zip(servers, pool.map(bytes_per_write, servers)):
                    self.results.add(server, row, amount)

    # ---- full stores --------------------------------------------------------------------------
    def fill_stores(self, stack):
        if not self.wants(*STORE_PARTS):
            return []
        self.announce("fill")
        return [self.fill_store(stack, name, self.options.records, "Fill", "Full store") for name in self.options.systems]

    def fill_store(self, stack, name, records, rate_section, size_section):
        server = self.server(stack, name).start()
        is_plotted = size_section == "Full store"
        self.results.add(server, Row(rate_section, f"{records:,} records", "per second", is_plotted), server.fill(records)["per_second"])
        server.await_quiet()
        time.sleep(self.seconds(MEMORY_DELAY))
        self.add_memory(server, size_section, is_plotted=is_plotted)
        self.results.add(server, Row(size_section, "disk", "MiB", is_plotted), server.disk_mib())
        return server

    def warm_up(self, server, records):
        """NATS drops its caches within seconds, while the others have their turns."""
        server.load("get", records=records, clients=CLIENTS, seconds=self.seconds(WARM_UP))

    def measure_throughput(self, stores):
        with contextlib.ExitStack() as stack:
            large_records, large = LARGE_FACTOR * self.options.records, []
            if self.wants("large"):
                self.announce("large")
                large = [self.fill_store(stack, store.name, large_records, "Large store", "Large store")
                         for store in stores if isinstance(store, Starling)]
            self.announce("throughput")
            for server in self.turns(stores + large):
                if server in large:
                    self.load_with_many_clients(server, "Large store", large_records)
                else:
                    self.load_with_many_clients(server, "50 clients", self.options.records)
            for server in large:
                self.add_shares_of_large_store(server)

    def load_with_many_clients(self, server, section, records):
        self.warm_up(server, records)
        for operation, noun in OPERATIONS.items():
            before = server.processor_seconds()
            result = server.load(operation, records=records, clients=CLIENTS, seconds=self.options.seconds)
            rss = server.memory_mib("VmRSS")
            if operation == "put":
                server.await_quiet()
            processor_us = (server.processor_seconds() - before) * 1e6 / result["requests"]
            self.results.add(server, rate_row(section, noun), result["per_second"])
            self.results.add(server, Row(section, f"CPU for a {noun}", "µs"), processor_us)
        self.results.add(server, Row(section, "RSS under load", "MiB"), rss)

    def add_shares_of_large_store(self, server):
        for noun in OPERATIONS.values():
            large, full = (self.results.medians(rate_row(section, noun))[server.name] for section in ("Large store", "50 clients"))
            self.results.add(server, Row("Large store", f"{noun}s, relative to a tenth of the records", "%"), 100 * large / full)

    def measure_restarts(self, stores):
        for server in self.turns(stores):
            for how in signal.SIGKILL, signal.SIGTERM:
                server.load("put", records=self.options.records, clients=CLIENTS, pipeline=16,
                            requests=min(WRITES_BEFORE_RESTART, self.options.records))
                self.results.add(server, Row("First answer", f"after {how.name}", "ms", True), 1000 * server.restart(how))
            server.await_quiet()

    def measure_latency(self, stores):
        for server in self.turns(stores):
            self.warm_up(server, self.options.records)
            for operation, noun in OPERATIONS.items():
                self.load_with_one_client(server, operation, noun)
            server.await_quiet()
        for server in stores:
            server.sync = Sync.BEFORE_REPLY
            server.restart()
            server.await_reply("put", records=1)  # etcd answers reads before it has elected itself.
            server.await_quiet()
        for server in self.turns(stores):
            self.warm_up(server, self.options.records)
            self.load_with_one_client(server, "put", "synced write")
            server.await_quiet()

    def load_with_one_client(self, server, operation, noun):
        result = server.load(operation, records=self.options.records, clients=1, seconds=self.seconds(ONE_CLIENT))
        for percentile in "p50", "p99":
            self.results.add(server, Row("One client", f"{noun}, {percentile}", "µs", True), result[f"{percentile}_us"])


def rate_row(section, noun):
    return Row(section, f"random {noun}s", "per second", section == "50 clients")


class IdlePairs:
    """Two servers of each system, and a satellite with its member. The follower of each pair is measured."""

    def __init__(self, comparison, stack):
        self.comparison, self.results, self.stack = comparison, comparison.results, stack
        self.records = min(PAIR_RECORDS, comparison.options.records)
        self.followers = []  # Each with the sections in which it appears.
        for name in comparison.options.systems:
            sections = ["Idle pair"] if comparison.wants("idle", "idle-device") else []
            if comparison.wants("satellite") and kind_of(name) is Nats:  # Its follower is a leaf node already.
                sections.append("Satellite")
            if comparison.wants("satellite") and kind_of(name) is Starling:
                self.start_pair(name, Satellite, ["Satellite"])
            if sections:
                self.start_pair(name, kind_of(name), sections)
        self.idle_from = time.monotonic() + comparison.seconds(IDLE_DELAY)
        self.devices_counted_at, self.device_counts = None, []
        self.device_timer = threading.Timer(comparison.seconds(DEVICE_DELAY), self.count_device_bytes)
        if comparison.wants("idle-device"):
            self.device_timer.start()
            stack.callback(self.device_timer.cancel)

    def start_pair(self, name, kind, sections):
        leader = self.comparison.server(self.stack, name)
        follower = self.comparison.server(self.stack, name, kind, on_loop_disk=self.comparison.wants("idle-device"))
        leader.start_with(follower, self.records)
        self.followers.append((follower, sections))

    def count_device_bytes(self):
        self.device_counts = [follower.device_bytes() for follower, _ in self.followers]
        self.devices_counted_at = time.monotonic()

    def measure(self):
        if self.comparison.wants("idle", "satellite"):
            self.comparison.announce("idle")
            sleep_until(self.idle_from)
            for _ in range(self.comparison.options.runs):
                self.measure_processors()
        self.comparison.part("idle-device", self.measure_devices)
        self.comparison.part("satellite", self.measure_reads)

    def measure_processors(self):
        seconds = self.comparison.seconds(IDLE_RUN)
        before = [(follower.processor_seconds(), follower.wakeups()) for follower, _ in self.followers]
        time.sleep(seconds)
        for (follower, sections), (processor_before, wakeups_before) in zip(self.followers, before):
            processor = follower.processor_seconds() - processor_before
            wakeups = sum(count - wakeups_before.get(thread, 0) for thread, count in follower.wakeups().items())
            for section in sections:
                self.results.add(follower, Row(section, "idle CPU", "ms a minute", True), processor * 60_000 / seconds)
                self.results.add(follower, Row(section, "wake-ups", "each second"), wakeups / seconds)
                self.comparison.add_memory(follower, section)

    def measure_devices(self):
        self.device_timer.join()
        sleep_until(self.devices_counted_at + self.comparison.seconds(DEVICE_RUN))
        days = (time.monotonic() - self.devices_counted_at) / 86_400
        for (follower, sections), before in zip(self.followers, self.device_counts, strict=True):
            megabytes = (follower.device_bytes() - before) / 1e6
            for section in sections:
                self.results.add(follower, Row("Device", section.lower(), "MB a day", section == "Idle pair"), megabytes / days)

    def measure_reads(self):
        satellites = [follower for follower, sections in self.followers if "Satellite" in sections]
        for server in self.comparison.turns(satellites):
            self.comparison.warm_up(server, self.records)
            seconds = self.comparison.seconds(ONE_CLIENT)
            many, one = (server.load("get", records=self.records, clients=clients, seconds=seconds) for clients in (CLIENTS, 1))
            self.results.add(server, Row("Satellite", "random reads, 50 clients", "per second"), many["per_second"])
            self.results.add(server, Row("Satellite", "read with one client, p50", "µs"), one["p50_us"])
