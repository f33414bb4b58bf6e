"""Clients write to every node of a healthy cluster. Rumours must carry almost all records, repair almost none, and all
nodes must be equal soon after the last write.

    test_healthy_load.py [--seconds 30] [--rate 1000]
"""
import argparse
import pathlib
import random
import sys
import tempfile
import threading
import time

import redis

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from cluster import Cluster  # noqa: E402
from timing import timed  # noqa: E402

KEYS = 20_000
REPAIRED_MAX = 0.001  # Share of the records that a node had to receive.
EQUAL_WITHIN = 5  # Seconds after the last write.
BURST = 20  # Commands in one pipeline, as an application sends them.


class Client(threading.Thread):
    """Writes to one node at a steady rate, to keys that other clients write too."""

    def __init__(self, node, rate, seconds):
        super().__init__()
        self.node, self.rate, self.seconds = node, rate, seconds
        self.writes, self.failure = 0, None

    def run(self):
        try:
            self.write()
        except Exception as error:  # Raised again by join().
            self.failure = error

    def write(self):
        dice = random.Random(self.node.name)
        client = redis.Redis(port=self.node.redis_port)
        began = time.monotonic()
        while (elapsed := time.monotonic() - began) < self.seconds:
            if self.writes >= elapsed * self.rate:
                time.sleep(BURST / self.rate / 4)
                continue
            pipeline = client.pipeline(transaction=False)
            for _ in range(BURST):
                key = f"key:{dice.randrange(KEYS)}"
                if dice.random() < 0.1:
                    pipeline.delete(key)
                else:
                    pipeline.set(key, dice.randbytes(dice.randrange(1, 300)))
            pipeline.execute()
            self.writes += BURST


def total(states, name):
    return sum(state["counters"][name] for state in states)


def run(rate, seconds):
    """Returns whether the machine kept up with the rate. Only then does the rest prove something."""
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "cluster"), 5) as cluster:
        clients = [Client(node, rate, seconds) for node in cluster.nodes]
        for client in clients:
            client.start()
        for client in clients:
            client.join()
            assert not client.failure, (client.node.name, client.failure)
        stopped = time.monotonic()
        states = cluster.wait_equal(timeout=EQUAL_WITHIN)
        equal_after = time.monotonic() - stopped

        asked = rate * seconds * len(clients)
        done = sum(client.writes for client in clients)
        written = total(states, "local_writes")  # A delete of a missing key writes no record.
        repaired = total(states, "exchanged_in")
        share = repaired / (written * (len(clients) - 1))
        print(f"{done:,} operations in {seconds} s ({done / asked:.0%} of the requested rate), {written:,} records")
        print(f"taken from rumours {total(states, 'rumours_applied'):,}, known or older {total(states, 'rumours_known'):,}, "
              f"refused {total(states, 'rumours_refused'):,}, missed {total(states, 'rumours_missed'):,}")
        print(f"moved by repair {repaired:,} ({share:.3%}), sessions that repaired "
              f"{total(states, 'sessions_repaired')}, equal {equal_after:.1f} s after the last write")
        if done < 0.9 * asked:
            return False
        timed(share <= REPAIRED_MAX, f"repair moved {share:.3%}")  # It takes over when rumours are late.
        return True


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=5)
    parser.add_argument("--rate", type=int, default=1000, help="operations a second on each node")
    options = parser.parse_args()
    if run(options.rate, options.seconds):
        return
    print("the machine is too slow for this rate: once more with half of it", flush=True)
    timed(run(options.rate // 2, options.seconds), "the machine is too slow")


main()
