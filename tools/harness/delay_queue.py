#!/usr/bin/env python3
"""Delays packets: reads a netfilter queue, and releases each packet when its delay is over.

delay_queue.py FOLDER QUEUE

FOLDER/delay.json contains {"ms", "jitter_ms", "reorder_ratio"} and may be replaced at any time. FOLDER/delay.seen gets
the same content when the new values are in effect. FOLDER/delayed.json receives {"delay", "reorder"}: the numbers of
delayed packets, and of other packets that overtook one. Delayed packets keep their order. The program ends by a signal;
the kernel drops the packets that are in the queue at that moment.
"""
import collections
import json
import pathlib
import random
import select
import sys
import time

from netfilterqueue import COPY_META, NetfilterQueue

PACKETS_MAX = 20_000  # Longest queue; more packets are dropped, as in a full router.
LOOK_EVERY = 0.1  # Seconds between two checks of delay.json.


class Held:
    def __init__(self, folder):
        self.wanted_path, self.counts_path = folder / "delay.json", folder / "delayed.json"
        self.seen_path, self.seen = folder / "delay.seen", ""
        self.waiting = collections.deque()  # (when, packet), in order.
        self.counts = {"delay": 0, "reorder": 0}
        if self.counts_path.exists():
            self.counts.update(json.loads(self.counts_path.read_text()))
        self.told = dict(self.counts)
        self.looked_at = 0.0
        self.wanted = {"ms": 0, "jitter_ms": 0, "reorder_ratio": 0}

    def take(self, packet):
        now = time.monotonic()
        if self.wanted["reorder_ratio"] and random.random() < self.wanted["reorder_ratio"]:
            self.counts["reorder"] += bool(self.waiting)
            packet.accept()
            return
        jitter = self.wanted["jitter_ms"]
        late = max(0.0, self.wanted["ms"] + random.uniform(-jitter, jitter)) / 1000
        if not late and not self.waiting:
            packet.accept()
            return
        when = max(now + late, self.waiting[-1][0] if self.waiting else 0)
        self.counts["delay"] += 1
        self.waiting.append((when, packet))

    def release_due(self):
        """Returns the seconds until the next packet's time, at most LOOK_EVERY."""
        now = time.monotonic()
        while self.waiting and self.waiting[0][0] <= now:
            self.waiting.popleft()[1].accept()
        if now - self.looked_at >= LOOK_EVERY:
            self.looked_at = now
            self.look()
        return max(0.0, min(LOOK_EVERY, self.waiting[0][0] - now if self.waiting else LOOK_EVERY))

    def look(self):
        text = self.wanted_path.read_text()
        if text != self.seen:
            self.wanted, self.seen = json.loads(text), text
            self.seen_path.write_text(text)
        if self.told != self.counts:
            self.told = dict(self.counts)
            partial = self.counts_path.with_suffix(".partial")
            partial.write_text(json.dumps(self.counts))
            partial.rename(self.counts_path)


def main():
    held = Held(pathlib.Path(sys.argv[1]))
    queue = NetfilterQueue()
    queue.bind(int(sys.argv[2]), held.take, PACKETS_MAX, COPY_META, sock_len=4 << 20)
    held.look()
    while True:
        if select.select([queue.get_fd()], [], [], held.release_due())[0]:
            queue.run(block=False)


if __name__ == "__main__":
    main()
