"""The workloads of the comparison. Every system gets the same writes at the same pace."""
import contextlib
import itertools
import json
import random
import re
import time
import uuid

from line_parts.systems import free_numbers

PARTS = ("fill", "idle", "set", "hset", "xadd", "document", "outages")
KEYS = 1000

# In seconds.
MONTH = 30 * 86400
IDLE = 120
WARM_UP = 4
WRITING = 20  # One heartbeat of a metered link. A second one would add 5 % to the cost of a write.
OUTAGE = 65  # Valkey gives a connection up after 60.
AFTERMATH = 8  # Acknowledgements and comparisons that follow a transfer belong to its cost.
SETTLING = 20
SETTLING_OF_STAR = 130  # A new spoke tests twice whether it can accept connections, which is not idle traffic.


def sleep_until(moment):
    time.sleep(max(0, moment - time.monotonic()))


def compact(document):
    return json.dumps(document, separators=(",", ":")).encode()


class Values:
    """JSON with random numbers and ids. Article names are real text, so that compression gains no more than in practice."""

    def __init__(self, stanzas):
        self.random = random.Random(1)
        self.names = [re.search(rb"^Description: (.*)", stanza, re.M)[1].decode()[:28] for stanza in stanzas[::14]]

    def time(self):
        below = self.random.randrange
        return f"2026-03-14T09:{below(60):02}:{below(60):02}.{below(1000):03}Z"

    def article(self):
        return {"sku": str(self.random.randrange(4 * 10**12, 5 * 10**12)), "price": self.random.randrange(5000) / 100}

    def price(self):
        """About 100 bytes."""
        return compact(self.article() | {"currency": "EUR", "stock": self.random.randrange(100), "updated": self.time()})

    def receipt(self):
        """About 1,000 bytes."""
        dice, lines = self.random, []
        receipt = {"id": str(uuid.UUID(int=dice.getrandbits(128))), "till": dice.randrange(9), "time": self.time(), "currency": "EUR",
                   "payment": {"method": dice.choice(["card", "cash"]), "reference": dice.randbytes(12).hex()}, "lines": lines}
        while len(compact(receipt)) < 952:
            lines.append(self.article() | {"name": dice.choice(self.names), "quantity": dice.randrange(1, 6), "vat": dice.choice([7, 19])})
        return compact(receipt)

    def command(self, name, size):
        number = self.random.randrange(KEYS)
        place = {"SET": [f"item:{number:06}"], "HSET": [f"shelf:{number // 100}", f"{number:06}"], "XADD": ["events", "*", "json"]}
        return name, *place[name], self.price() if size == 100 else self.receipt()


class Workloads:
    def __init__(self, system, index):
        self.system, self.index = system, index
        self.stanzas = list(index.records.values())
        self.values = Values(self.stanzas)
        self.results = {}

    def run(self, parts):
        """Returns {(workload, unit): amount}."""
        self.start(fills="fill" in parts and not self.system.other_shops)
        if "idle" in parts:
            self.stay_idle("idle")
        commands = [name for name in ("SET", "HSET", "XADD") if name.lower() in parts]
        if commands:
            self.lose_packets()
        for name, size, rate in itertools.product(commands, (100, 1000), (1, 10)):
            self.write_steadily(f"{name} of {size:,} B, {rate}/s", name, size, rate)
        if "document" in parts:
            self.change_document()
        if "outages" in parts:
            self.outage("outage, 1 change", 1)
            self.outage("outage, 1,000 changes", KEYS)
            self.outage("outage, 100,000 overwrites", 100 * KEYS)
        self.replicate([("SET", "last", b"1")])
        return self.results

    @contextlib.contextmanager
    def measured(self, workload, unit="kB", bytes_per_unit=1000):
        system = self.system
        reported, carried = system.reported_bytes(), sum(system.line.traffic())
        yield
        carried, reported = sum(system.line.traffic()) - carried, system.reported_bytes() - reported
        self.results[workload, unit] = carried / bytes_per_unit
        remark = f" (the node reports {reported / bytes_per_unit:,.1f})" if reported else ""
        print(f"{system.name:9} {workload:36} {carried / bytes_per_unit:10,.1f} {unit}{remark}", flush=True)

    def finish(self, sets):
        self.system.await_arrival(sets)
        time.sleep(AFTERMATH)

    def replicate(self, sets):
        self.system.write(sets)
        self.finish(sets)

    def start(self, fills):
        records = self.index.records if fills else {b"first": b"1"}
        sets = [("SET", key.decode(), value) for key, value in records.items()]
        self.system.start_office()
        self.system.write(sets)
        time.sleep(WARM_UP)
        with self.measured(f"first sync of {self.index.size() / 1e6:.0f} MB", "MB", 1e6) if fills else contextlib.nullcontext():
            self.system.start_shop()
            self.finish(sets)
        time.sleep(SETTLING_OF_STAR if self.system.other_shops else SETTLING)

    def stay_idle(self, workload):
        with self.measured(workload, "MB/month", 1e6 * IDLE / MONTH):
            time.sleep(IDLE)

    def lose_packets(self):
        """Every real connection has lost a packet at some time, and may behave differently afterwards."""
        self.system.line.disconnect()
        self.system.write([("SET", "lost", b"1")])
        self.system.write_at_shop("lost too")
        time.sleep(1)
        self.system.line.reconnect()
        time.sleep(SETTLING)

    def write_steadily(self, workload, name, size, rate):
        moments = itertools.count(time.monotonic() + 1 / rate, 1 / rate)

        def write_for(seconds):
            for _ in range(seconds * rate):
                self.system.write([self.values.command(name, size)])
                sleep_until(next(moments))

        write_for(WARM_UP)
        with self.measured(workload, "bytes/write", WRITING * rate):
            write_for(WRITING)

    def change_document(self):
        document = b"\n".join(self.stanzas[20_000:22_000])[:1_000_000]
        self.replicate([("SET", "document", document)])
        changed = document[:500_000] + document[500_000:].replace(b"Priority: optional", b"Priority: required", 1)
        with self.measured("1 MB value, one line changed"):
            self.replicate([("SET", "document", changed)])

    def outage(self, workload, count):
        """The writes are spread over 50 s. The line returns with a new address, as a modem does."""
        sets = [("SET", f"item:{number * 387 % KEYS:06}", self.values.price()) for number in range(count)]
        with self.measured(workload):
            began = time.monotonic()
            self.system.line.disconnect()
            for second in range(50):
                sleep_until(began + 5 + second)
                self.system.write(sets[count * second // 50:count * (second + 1) // 50])
            sleep_until(began + OUTAGE)
            self.system.line.reconnect(next(free_numbers))
            self.finish(sets)
