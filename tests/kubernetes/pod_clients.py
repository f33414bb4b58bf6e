"""Clients that write to each pod of a release while pods come and go, and check that no pod is ready without the data."""
import concurrent.futures
import contextlib
import itertools
import os
import threading

from checks import equal
from kube import wait_for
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
