"""A node is cut off for fifteen seconds while all nodes receive writes. After the partition, delayed rumours alone must
make the nodes equal: repair moves no record.

    test_short_partition.py [--seconds 15] [--rate 100]
"""
import argparse
import pathlib
import sys
import tempfile
import threading
import time

import redis

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from cluster import Cluster  # noqa: E402
from timing import timed  # noqa: E402

LINKED_WITHIN = 5  # Seconds after the partition ends; much less than the backoff has grown to by then.
EQUAL_WITHIN = 20


class Writer(threading.Thread):
    """Writes its own keys to one node at a steady rate, until it is stopped."""

    def __init__(self, node, rate):
        super().__init__()
        self.node, self.rate = node, rate
        self.writes, self.failure, self.stops = 0, None, threading.Event()

    def run(self):
        try:
            client = redis.Redis(port=self.node.redis_port)
            began = time.monotonic()
            while not self.stops.wait(max(0, began + self.writes / self.rate - time.monotonic())):
                client.set(f"{self.node.name}:{self.writes}", "v" * 100)
                self.writes += 1
        except Exception as error:  # Raised again by join().
            self.failure = error


def total(states, name):
    return sum(state["counters"][name] for state in states)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=15, help="how long the partition lasts")
    parser.add_argument("--rate", type=int, default=100, help="writes a second on each node")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "cluster"), 3) as cluster:
        cluster.wait_equal()
        writers = [Writer(node, options.rate) for node in cluster.nodes]
        for writer in writers:
            writer.start()
        time.sleep(2)
        cluster.partition(["a"], ["b", "c"])
        time.sleep(options.seconds)
        # Repair may move writes from the very moment at which the partition ended.
        before = total([node.status() for node in cluster.nodes], "exchanged_in")
        held_back = sum(writer.writes for writer in writers) - cluster["a"].redis("DBSIZE")
        cluster.heal()
        healed = time.monotonic()
        cluster.wait_linked()
        linked_after = time.monotonic() - healed
        time.sleep(6)  # Repair may start after three seconds without rumours and a heartbeat: it would have by now.
        for writer in writers:
            writer.stops.set()
        for writer in writers:
            writer.join()
            assert not writer.failure, (writer.node.name, writer.failure)
        states = cluster.wait_equal(timeout=EQUAL_WITHIN)

        writes = sum(writer.writes for writer in writers)
        repaired = total(states, "exchanged_in") - before
        print(f"{writes:,} writes, linked again {linked_after:.1f} s after healing; said again "
              f"{total(states, 'rumours_resent'):,}, refused {total(states, 'rumours_refused'):,}, "
              f"out of the log {total(states, 'rumours_dropped'):,}; sessions "
              f"{total(states, 'sessions_repaired')} repaired, {total(states, 'sessions_equal')} equal, "
              f"{total(states, 'sessions_failed')} failed; moved by repair {repaired}")
        assert all(state["root"]["count"] == writes for state in states), [state["root"] for state in states]
        assert held_back > options.rate, "nothing was held back, the rest proves nothing"
        assert total(states, "rumours_resent") == 0, "the link goes on where it stopped, so nothing is sent again"
        assert repaired == 0, repaired
        timed(linked_after < LINKED_WITHIN, f"linked after {linked_after:.1f} s")


main()
