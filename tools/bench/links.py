#!/usr/bin/env python3
"""Two nodes with a bad link between them: what arrives, how soon, and how many bytes that takes.

    links.py [--only NAME,...] [--records 2000]

Each measurement has a network of its own, whose packets between the nodes go through a program that is the link: limited
in bandwidth, with a delay, loss and contacts. All of them run at the same time. Exit code 1: a bar is missed. It needs the
right to make networks (NET_ADMIN, SYS_ADMIN).

    slow           64 kbit/s, 2 MB are missing          restarted      the same, but only repair can bring them
    late           a delay of 600 ms                    contacts       1 Mbit/s, for 5 s in every minute
    lossy          10 % loss                            together       all four: each contact must bring something
    partition      away for 15 s while a key changes    tail           20 writes a second, 10 Mbit/s, 50 ms, 3 % loss
"""
import argparse
import collections
import concurrent.futures
import contextlib
import json
import multiprocessing
import pathlib
import random
import select
import subprocess
import sys
import tempfile
import time

from netfilterqueue import COPY_PACKET, NetfilterQueue

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from cluster import Cluster  # noqa: E402
from firewall import iptables  # noqa: E402
from node import are_in_sync  # noqa: E402

VALUE = 1000
QUEUE_SECONDS = 0.5  # A full queue delays packets by so much, but it has room for some.
QUEUE_BYTES_LEAST = 6_000
TIMEOUT = 900
SENT_MAX = 1.2  # Bytes given to the sockets for each missing one.
CUT_BYTES_MAX = 4000
TAIL_MS_MAX = 250
CONTACT, PERIOD = 5, 60


class Link:
    """Carries the packets between the two nodes. Its properties may be changed at any time."""

    def __init__(self):
        self.kbit, self.delay, self.loss = (multiprocessing.Value("d", 0.0) for _ in range(3))
        self.is_open = multiprocessing.Value("b", 1)
        self.carried = multiprocessing.Value("q", 0)
        # Packets of a usual size, instead of the 64 KiB that the loopback device can take at once.
        subprocess.run(["ip", "link", "set", "lo", "mtu", "1500", "gso_max_segs", "1"], check=True)
        is_ready = multiprocessing.Event()
        multiprocessing.Process(target=self.run, args=(is_ready,), daemon=True).start()
        is_ready.wait()
        ends = ["127.0.0.101", "127.0.0.102"]
        for number, (source, target) in enumerate([ends, ends[::-1]]):
            iptables("-I", "INPUT", "-i", "lo", "-s", source, "-d", target, "-j", "NFQUEUE", "--queue-num", str(number))

    def set(self, kbit=0, ms=0, loss=0.0):
        self.kbit.value, self.delay.value, self.loss.value = kbit, ms / 1000, loss

    def run(self, is_ready):
        ways = [self.Way(self, number) for number in range(2)]
        is_ready.set()
        while True:
            now = time.monotonic()
            wait = min(way.release(now) for way in ways)
            for ready in select.select(ways, [], [], wait)[0]:
                ready.queue.run(block=False)

    class Way:
        def __init__(self, link, number):
            self.link, self.waiting, self.free_at = link, collections.deque(), 0.0
            self.queue = NetfilterQueue()
            self.queue.bind(number, self.take, 20_000, COPY_PACKET, sock_len=4 << 20)

        def fileno(self):
            return self.queue.get_fd()

        def take(self, packet):
            link, now, size = self.link, time.monotonic(), packet.get_payload_len()
            rate = link.kbit.value * 125
            backlog = max(0.0, self.free_at - now)
            is_full = rate and backlog > max(QUEUE_SECONDS, QUEUE_BYTES_LEAST / rate)
            if not link.is_open.value or is_full or random.random() < link.loss.value:
                packet.drop()
                return
            self.free_at = max(self.free_at, now) + (size / rate if rate else 0)
            self.waiting.append((self.free_at + link.delay.value, packet, size))

        def release(self, now):
            while self.waiting and self.waiting[0][0] <= now:
                _, packet, size = self.waiting.popleft()
                if self.link.is_open.value:
                    packet.accept()
                    with self.link.carried.get_lock():
                        self.link.carried.value += size
                else:
                    packet.drop()
            return max(0.0, self.waiting[0][0] - now) if self.waiting else 1.0


def sent(node):
    return next(value for name, value in node.metrics().items() if "peer_bytes" in name and "out" in name)


def is_equal(nodes, newest):
    return are_in_sync([node.status() for node in nodes], newest)


def fill(node, count, prefix="key:"):
    with node.connect(timeout=60) as client:
        for first in range(0, count, 500):
            client.pipeline([["SET", f"{prefix}{n}", random.randbytes(VALUE)] for n in range(first, min(count, first + 500))])


def make_missing(cluster, link, records, is_restarted=False):
    """The second node lacks the records when the link opens."""
    full, empty = cluster.nodes
    link.is_open.value = 0
    fill(full, records)
    if is_restarted:
        for node in cluster.nodes:
            node.stop()
        for node in cluster.nodes:
            node.start().wait_ready()
    return full, empty


def bring(cluster, link, options, contacts=None, is_restarted=False, **weather):
    full, empty = make_missing(cluster, link, options.records, is_restarted)
    link.set(**weather)
    before, began, gains, had = sent(full), time.monotonic(), [], 0
    link.is_open.value = 1
    while (took := time.monotonic() - began) < TIMEOUT:
        has = empty.redis("DBSIZE")
        if contacts:
            is_open = took % PERIOD < CONTACT
            if link.is_open.value and not is_open:
                gains.append(has - had)
                had = has
            link.is_open.value = is_open
        if has >= options.records + 1 or (contacts and len(gains) >= contacts):
            break
        time.sleep(0.05)
    share = (sent(full) - before) / (max(1, has - 1) * (VALUE + 10))
    is_all = has >= options.records + 1
    text = f"{has - 1} of {options.records} records after {took:.0f} s, {share:.2f} bytes sent for each that arrived"
    if gains:
        text += f"; in each contact: {gains}"
    return {"is_good": (is_all and share <= SENT_MAX) or bool(contacts and len(gains) >= contacts and all(gains)), "text": text}


def partition(cluster, link, options):
    worst = 0
    for number in range(3):
        time.sleep(3)
        link.is_open.value = 0
        time.sleep(7)
        cluster.nodes[number % 2].redis("SET", "small", str(number))
        newest = int(time.time())
        time.sleep(8)
        before, began = link.carried.value, time.monotonic()
        link.is_open.value = 1
        while not is_equal(cluster.nodes, newest) and time.monotonic() < began + 60:
            time.sleep(0.05)
        worst = max(worst, link.carried.value - before)
        took = time.monotonic() - began
    return {"is_good": worst <= CUT_BYTES_MAX, "text": f"at most {worst} bytes on the link until equal, the last time after {took:.1f} s"}


def tail(cluster, link, options):
    writer, reader = cluster.nodes
    link.set(kbit=10_000, ms=50, loss=0.03)
    delays, open_ones = [], {}
    with writer.connect() as to, reader.connect() as at:
        began = time.monotonic()
        for number in range(2400):
            while time.monotonic() < began + number / 20:
                for key, since in list(open_ones.items()):
                    if at.command("EXISTS", key):
                        delays.append(time.monotonic() - since)
                        del open_ones[key]
                time.sleep(0.001)
            key = f"small:{number}"
            open_ones[key] = time.monotonic()
            to.command("SET", key, "x" * 50)
    delays.sort()
    at_99 = delays[len(delays) * 99 // 100] * 1000
    return {"is_good": at_99 <= TAIL_MS_MAX, "text": f"the peer has a write after {delays[len(delays) // 2] * 1000:.0f} ms, "
            f"99 % after {at_99:.0f} ms, the last after {delays[-1] * 1000:.0f} ms"}


MEASUREMENTS = {
    "slow": lambda *where: bring(*where, kbit=64),
    "restarted": lambda *where: bring(*where, kbit=64, is_restarted=True),
    "late": lambda *where: bring(*where, ms=600),
    "contacts": lambda *where: bring(*where, kbit=1000, contacts=10),
    "lossy": lambda *where: bring(*where, loss=0.1),
    "together": lambda *where: bring(*where, kbit=64, ms=600, loss=0.1, contacts=6),
    "partition": partition,
    "tail": tail,
}


def run_one(name, options):
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "c"), 2) as cluster:
        cluster.nodes[0].redis("SET", "before", "1")
        cluster.wait_equal()
        result = MEASUREMENTS[name](cluster, Link(), options)
        if options.log:
            for node in cluster.nodes:
                print(f"--- {node.name}\n{node.log_tail(30)}", file=sys.stderr)
        print(json.dumps(result))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", default=",".join(MEASUREMENTS), help="which of them")
    parser.add_argument("--records", type=int, default=2000, help="of 1 kB, that are missing")
    parser.add_argument("--log", action="store_true", help="print the end of the nodes' logs")
    parser.add_argument("--here", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    names = options.only.split(",")
    if options.here:
        return run_one(names[0], options)

    def isolated(name):
        more = ["--log"] if options.log else []
        done = subprocess.run([sys.executable, TOP / "tools/harness/isolate.py", "--", sys.executable, __file__, "--here", "--only", name,
                               "--records", str(options.records), *more], stdout=subprocess.PIPE, text=True)
        with contextlib.suppress(ValueError, IndexError):
            return json.loads(done.stdout.splitlines()[-1])
        return {"is_good": False, "text": "it did not end"}

    with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
        results = dict(zip(names, pool.map(isolated, names)))
    for name, result in results.items():
        print(f"{'ok    ' if result['is_good'] else 'MISSED'} {name:10} {result['text']}")
    sys.exit(not all(result["is_good"] for result in results.values()))


if __name__ == "__main__":
    main()
