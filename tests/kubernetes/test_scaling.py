"""A StatefulSet grows and shrinks while an application writes to each of its pods."""
import concurrent.futures
import contextlib
import itertools
import os
import socket
import struct
import threading
import time

from checks import equal
from kube import scenario, wait_for
from pod_watch import PodWatch
from resp import ReplyError

ITEM_BYTES = 1000
ITEMS_DB = 1  # Nothing else is written there, so DBSIZE shows instantly whether a copy is complete.
BATCH = 1000


class Catalogue:
    """The bulk of the data. The first byte of an item is its version."""

    def __init__(self):
        self.versions = {}  # Empty for a deleted item.

    def write(self, connection, numbers, version):
        connection.command("SELECT", ITEMS_DB)
        for first in range(0, len(numbers), BATCH):
            replies = connection.pipeline([("SET", f"item:{n}", version + os.urandom(ITEM_BYTES - 1)) if version else ("DEL", f"item:{n}")
                                           for n in numbers[first:first + BATCH]])
            equal(set(replies), {"OK" if version else 1})
        self.versions |= dict.fromkeys(numbers, version)

    def check(self, connection, name):
        """Reads only a sample, because a running repair could overtake a longer check."""
        sample = range(0, len(self.versions), 97)
        _, size, *found, _ = connection.pipeline(
            [("SELECT", ITEMS_DB), ("DBSIZE",), *(("GETRANGE", f"item:{n}", 0, 0) for n in sample), ("SELECT", 0)])
        expected = sum(map(bool, self.versions.values()))
        stale = sum(version != self.versions[n] for n, version in zip(sample, found))
        assert (size, stale) == (expected, 0), f"{name} is ready with {size} of {expected} items; {stale} of {len(sample)} samples are stale"


class Applications:
    """One for each pod. It checks the data as soon as its pod is ready, and then writes until the pod refuses."""

    def __init__(self, watch, names, catalogue):
        self.watch, self.catalogue = watch, catalogue
        self.acknowledged = []
        self._required = []  # The acknowledged keys that a pod must have to be ready.
        self._writing = set()
        self._numbers, self._stopping = itertools.count(), threading.Event()
        pool = concurrent.futures.ThreadPoolExecutor(len(names))
        self._runs = [pool.submit(self._run, name) for name in names]

    def _run(self, name):
        while not self._stopping.wait(0.05):
            if self.watch.is_ready(name):
                with contextlib.suppress(OSError), self.watch.connect(name) as connection:
                    self.check(connection, name)
                    self._write(connection, name)
                self._writing.discard(name)

    def _write(self, connection, name):
        with contextlib.suppress(ReplyError):
            while not self._stopping.wait(0.02):
                key = f"order:{name}:{next(self._numbers)}"
                connection.command("SET", key, "paid")
                self.acknowledged.append(key)
                self._writing.add(name)

    def check(self, connection, name):
        self.catalogue.check(connection, name)
        missing = count_missing(connection, self._required)
        assert not missing, f"{name} is ready, but lacks {missing} acknowledged writes"

    def wait_writing(self, count):
        wait_for(lambda: len(self._writing) == count or any(run.done() for run in self._runs), 120, f"writes on {count} pods")
        for run in self._runs:
            if run.done():
                run.result()

    def wait_replicated(self, pods):
        """Waits until these pods have all writes so far. From then on, no pod may become ready without them."""
        keys = self.acknowledged[::-1]
        for pod in pods:
            with self.watch.connect(pod.name) as connection:
                wait_for(lambda: not count_missing(connection, keys), 120, f"all acknowledged writes on {pod.name}")
        self._required = keys

    def stop(self):
        self._stopping.set()
        for run in self._runs:
            run.result()


def count_missing(connection, keys):
    return len(keys) - sum(connection.command("EXISTS", *keys[first:first + BATCH]) for first in range(0, len(keys), BATCH))


@contextlib.contextmanager
def timed(what):
    began = time.monotonic()
    yield
    print(f"      {what}: {time.monotonic() - began:.0f} s")


def fill_dns_cache(name):
    """Asks the local cluster's CoreDNS for the IPv4 addresses of the name."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in f"{name}.".split("."))
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(10)
        client.sendto(struct.pack("!6H", 1, 0x100, 1, 0, 0, 0) + labels + struct.pack("!2H", 1, 1), ("127.0.0.1", 53))
        client.recv(512)


def wait_purged(shop, count):
    def is_purged(status):
        return (status["roster_members"], status["tombstones"]) == (count, 0) and status["counters"]["purged"]

    for pod in shop:
        wait_for(lambda: is_purged(pod.status()), 300, f"{pod.name} has {count} members, and has purged all tombstones")


@scenario
def scaling(space):
    """From 3 pods to 8, 2 and 5 under writes: no pod is ready early, no write is lost, and purges resume."""
    space.need_local("it connects to the addresses of pods")
    items = 5_000 if space.options.small else 100_000
    shop = space.install("shop", {"replicas": 3, "settings": {"keep_deletes": "30s", "peers": {"forget_after": "30s"}}})
    cluster, watch, catalogue = shop.cluster_id(), PodWatch(shop), Catalogue()

    def change_items(numbers, version):
        with shop[0].connect(timeout=120) as connection:
            catalogue.write(connection, numbers, version)

    def scale(count):
        with timed(f"scaling to {count} pods"):
            shop.scale(count, wait=False)
            shop.wait_ready(count, timeout=900)  # Five first syncs may share two cores.
            applications.wait_writing(count)
        applications.wait_replicated(shop)

    change_items(range(items), b"1")
    shop.wait_equal(timeout=300)
    applications = Applications(watch, [shop[ordinal].name for ordinal in range(8)], catalogue)
    space.cleanup.callback(applications.stop)
    applications.wait_writing(3)
    applications.wait_replicated(shop)
    scale(8)
    scale(2)
    with timed("removing six members and purging"):
        change_items(range(0, items, 10), b"")
        change_items(range(1, items, 2), b"2")
        wait_purged(shop, 2)
    applications.wait_replicated(shop)

    # The returning pods know no current address, and DNS has the old ones in its cache.
    fill_dns_cache(f"shop-peers.{space.name}.svc.cluster.local")
    for pod in shop:
        pod.delete()
        wait_for(lambda: watch.is_ready(pod.name), 120, f"{pod.name} is ready")
    scale(5)
    with timed("purging with five members"):
        change_items(range(2, items, 10), b"")
        wait_purged(shop, 5)

    applications.stop()
    applications.wait_replicated(shop)
    shop.wait_equal()
    for pod in shop:
        with watch.connect(pod.name) as connection:
            applications.check(connection, pod.name)
        equal(pod.status()["rescued_records"], 0)
    equal((shop.cluster_id(), sum(watch.restarts.values())), (cluster, 0))
    print(f"      {items * ITEM_BYTES // 10**6} MB; all {len(applications.acknowledged):,} acknowledged writes are on all pods")
