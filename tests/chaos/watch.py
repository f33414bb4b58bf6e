"""Samples the state of every node about twice a second, and knows which nodes differ and for how long.

Each node has its own thread, so that a paused or slow node delays only its own samples.
"""
import collections
import json
import threading
import time

from history import Sample
from resp import ReplyError

PERIOD = 0.5  # Seconds; short enough to see each cut, one a second, at least once.
TIMEOUT = 1.5  # Seconds for an answer.
CUTS_KEPT = 64


class Watcher:
    def __init__(self, recorder, field, nodes):
        self.recorder, self.field = recorder, field
        self._roots = collections.OrderedDict()  # cut -> {node: root}
        self._equal_at = {}  # node -> newest cut at which it was equal to most
        self._counts = {}  # node -> records in its newest root
        self._newest_cut = {}
        self._last = {node: Sample(0.0, node, False) for node in nodes}
        self._lock = threading.Lock()
        self._stopping = threading.Event()
        self._threads = [threading.Thread(target=self._watch, args=(node,), daemon=True) for node in nodes]
        for thread in self._threads:
            thread.start()

    def stop(self):
        self._stopping.set()
        for thread in self._threads:
            thread.join()

    # ---- what is known ------------------------------------------------------------------------
    def equal_cut(self, nodes):
        """The newest cut at which all of `nodes` had the same root; 0: none."""
        with self._lock:
            return max((cut for cut, roots in self._roots.items()
                        if set(nodes) <= roots.keys() and len({roots[node] for node in nodes}) == 1), default=0)

    def last(self):
        """The newest sample of each node."""
        with self._lock:
            return list(self._last.values())

    def picture(self):
        """{node: (up, seconds behind, records more or less than most)} now."""
        with self._lock:
            newest = max(self._newest_cut.values(), default=0)
            usual = collections.Counter(self._counts.values()).most_common(1)
            most = usual[0][0] if usual else 0
            return {node: (sample.up, newest - self._equal_at.get(node, newest), self._counts.get(node, most) - most)
                    for node, sample in self._last.items()}

    # ---- the threads --------------------------------------------------------------------------
    def _watch(self, node):
        connection, due = None, time.monotonic()
        while not self._stopping.wait(max(0.0, due - time.monotonic())):
            planned, due = due, max(due + PERIOD, time.monotonic())
            try:
                connection = connection or self.field.connect(node, TIMEOUT)
                status = json.loads(connection.command("STARLING", "STATUS"))
            except (OSError, ReplyError, ValueError):
                if connection:
                    connection.close()
                connection, due = None, due + PERIOD
                self._note(Sample(self.recorder.now(), node, False))
            else:
                late = time.monotonic() - planned
                self._note(sample_of(self.recorder, node, status, late))
        if connection:
            connection.close()

    def _note(self, sample):
        self.recorder.sample(sample)
        with self._lock:
            self._last[sample.node] = sample
            if not sample.up or not sample.root:
                return
            self._counts[sample.node], self._newest_cut[sample.node] = sample.root_count, sample.cut
            roots = self._roots.setdefault(sample.cut, {})
            roots[sample.node] = sample.root
            usual, votes = collections.Counter(roots.values()).most_common(1)[0]
            if votes > 1:
                for node, root in roots.items():
                    if root == usual:
                        self._equal_at[node] = max(self._equal_at.get(node, 0), sample.cut)
            while len(self._roots) > CUTS_KEPT:
                self._roots.popitem(last=False)


def sample_of(recorder, node, status, late):
    def seconds(stamp):
        return recorder.history.without_gaps(int(stamp.partition("+")[0]) / 1000)

    counters, root = status["counters"], status["root"] or {}
    cut = int(recorder.history.without_gaps(status["cut"] or 0))
    return Sample(recorder.now(), node, True, cut=cut, root=root.get("digest", ""), root_count=root.get("count", 0),
                  keys=status["keys"], rss=status["resident_bytes"], sessions_open=status["sessions_open"],
                  sessions_total=counters["sessions_repaired"] + counters["sessions_failed"],
                  conflicts=counters["same_stamp_conflicts"], corrupt=counters["corrupt_records"],
                  rollbacks=counters["counter_rollbacks"],
                  refuses=status["refuses_writes"], late=round(late, 3), id=status["id"], purged=counters["purged"],
                  horizon=seconds(status["horizon"]), lead=max(0.0, seconds(status["hlc"]) - recorder.unix_now()))
