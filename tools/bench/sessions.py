#!/usr/bin/env python3
"""Compares two builds under sessions whose expired values exceed `keep_deletes_bytes`: tools/dev bench against COMMIT --sessions.

Each build runs two nodes with default settings. They get bursts of 1 kB sessions in turn, and are suspended in between, so all
their background work competes with their own writes. Their clocks skip five minutes before each burst. After the warm-up, they
therefore drop or purge as many sessions as they write. That work comes in waves, so the totals are compared, not the medians.
Processor time depends much less on other load than throughput does. Exit code 1 if throughput or memory misses its bar.

    sessions.py FOLDER_OF_OTHER_BUILD [--types strings hashes] [--pairs N] [--burst N] [--skip SECONDS] [--peer-off]
"""
import argparse
import contextlib
import itertools
import os
import pathlib
import selectors
import socket
import sys
import tempfile
import time
import typing

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
sys.path.append(str(TOP / "tools/bench"))
from against import in_pairs  # noqa: E402
from cluster import Cluster  # noqa: E402
from expiry import encode, name_of  # noqa: E402
from shifted_clock import Clock, Timeline  # noqa: E402
from support import BIN  # noqa: E402

THROUGHPUT_LEAST = 0.95
MEMORY_MIB = 96  # The default.
UNDER_LOAD = 1.2  # The manual allows this factor, as does tests/e2e/test_memory.py.
CLIENTS, PIPELINE = 8, 16
WARM_UP_BURSTS = 14  # Fields keep their values for up to 70 minutes.
SESSIONS = {"strings": lambda key, value: [(b"SET", key, value, b"EX", b"1")],
            "hashes": lambda key, value: [(b"HSET", key, b"data", value, b"user", b"ann", b"page", b"home"), (b"EXPIRE", key, b"1")]}


class Burst(typing.NamedTuple):
    seconds: float  # Until the peer has all sessions.
    writer_seconds: float  # Processor time.
    peer_seconds: float


def send(port, pipelines, replies_each):
    """Each client sends a pipeline as soon as it has the replies to its last one. Every reply is one line."""
    pipelines = iter(pipelines)
    with contextlib.ExitStack() as stack, selectors.DefaultSelector() as selector:
        missing = {}
        for pipeline in itertools.islice(pipelines, CLIENTS):
            client = stack.enter_context(socket.create_connection(("127.0.0.1", port)))
            selector.register(client, selectors.EVENT_READ)
            client.sendall(pipeline)
            missing[client] = replies_each
        while any(missing.values()):
            for (client, *_), _ in selector.select():
                replies = client.recv(1 << 16)
                if not replies or b"-" in replies:
                    sys.exit(f"a write has failed: {replies!r}")
                missing[client] -= replies.count(b"\n")
                if missing[client] == 0 and (pipeline := next(pipelines, None)):
                    client.sendall(pipeline)
                    missing[client] = replies_each


class Contender:
    """One build's cluster, with a time of its own."""

    def __init__(self, folder, build, first_index):
        folder.mkdir()
        self.timeline = Timeline(folder)
        clock = Clock(folder)
        clock.set_synchronised(True)
        self.cluster = Cluster(folder / "cluster", 0, bin_folder=build, wrapper=self.timeline.wrapper(clock))
        self.writer, self.peer = (self.cluster.add(index=first_index + index) for index in range(2))
        self.names = map(name_of, itertools.count())

    def set_paused(self, is_paused):
        for node in self.cluster.nodes:
            if node.is_running():
                node.set_paused(is_paused)

    def measure(self, session, count, skipped_seconds):
        batches = [[command for _ in range(PIPELINE) for command in session(b"session:" + next(self.names), os.urandom(1000))]
                   for _ in range(count // PIPELINE)]
        pipelines = [b"".join(encode(*command) for command in batch) for batch in batches]
        self.timeline.skip(skipped_seconds)
        before = self.used()
        self.set_paused(False)
        self.wait_for_peer()  # The link may have timed out.
        began = time.monotonic()
        send(self.writer.redis_port, pipelines, len(batches[0]))
        self.wait_for_peer()
        lasted = time.monotonic() - began
        self.set_paused(True)
        return Burst(lasted, *(now - then for now, then in zip(self.used(), before)))

    def used(self):
        return [node.processor_seconds() if node.is_running() else 0 for node in self.cluster.nodes]

    def wait_for_peer(self):
        if self.peer.is_running():
            with self.writer.connect(timeout=120) as client:
                client.pipeline([("SET", "last", "write"), ("WAIT", 1, 0)])


def compare(kind, other, options):
    """Returns whether a bar was missed."""
    def measure(contender):
        return contender.measure(SESSIONS[kind], options.burst, options.skip)

    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        ours, theirs = Contender(pathlib.Path(folder, "now"), BIN, 0), Contender(pathlib.Path(folder, "before"), other, 2)
        with ours.cluster, theirs.cluster:
            for contender in (ours, theirs):
                if options.peer_off:
                    contender.peer.kill()
                contender.set_paused(True)
            pairs = list(in_pairs(measure, ours, theirs, WARM_UP_BURSTS + options.pairs))[WARM_UP_BURSTS:]
            now, before = (Burst(*map(sum, zip(*bursts))) for bursts in zip(*pairs))
            ratio = before.seconds / now.seconds
            by_processor = (before.writer_seconds + before.peer_seconds) / (now.writer_seconds + now.peer_seconds)
            print(f"{kind:<8} throughput {ratio:.3f} ×   bar ≥ {THROUGHPUT_LEAST}   (per processor time {by_processor:.3f} ×)")
            sessions = options.pairs * options.burst
            for name, contender, total in (("now", ours, now), ("before", theirs, before)):
                peak = contender.writer.peak_bytes()
                contender.set_paused(False)
                status = contender.writer.status()
                print(f"  {name:<7} {sessions / total.seconds:6,.0f} sessions/s, {total.writer_seconds / sessions * 1e6:.0f} µs each and "
                      f"{total.peer_seconds / sessions * 1e6:.0f} on the peer; peak memory {peak >> 20} of {MEMORY_MIB} MiB; "
                      f"{status['dead_bytes'] >> 20} MiB dead, {status['counters']['purged']:,} records purged", flush=True)
            return ratio < THROUGHPUT_LEAST or ours.writer.peak_bytes() > UNDER_LOAD * (MEMORY_MIB << 20)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("other", type=pathlib.Path)
    parser.add_argument("--types", nargs="+", choices=SESSIONS, default=list(SESSIONS))
    parser.add_argument("--pairs", type=int, default=20)
    parser.add_argument("--burst", type=int, default=8000, help="sessions")
    parser.add_argument("--skip", type=int, default=300, help="seconds before each burst")
    parser.add_argument("--peer-off", action="store_true", help="stop the second node, so that nothing can be purged")
    options = parser.parse_args()
    missed = [kind for kind in options.types if compare(kind, options.other.resolve(), options)]
    sys.exit(f"these miss a bar: {', '.join(missed)}" if missed else 0)


if __name__ == "__main__":
    main()
