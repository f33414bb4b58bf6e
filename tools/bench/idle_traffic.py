#!/usr/bin/env python3
"""Bytes that idle nodes send to each other, with Ethernet headers, for each node and second.

    idle_traffic.py [--nodes 2,3] [--seconds 60]
"""
import argparse
import collections
import pathlib
import socket
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from capture import peer_frames  # noqa: E402
from cluster import Cluster  # noqa: E402

UDP = 17
SETTLE = 20  # Seconds until first repairs, introductions and probes are over.


def measure(seconds):
    """{(source, protocol): (packets, bytes)} of the peer ports."""
    seen = collections.defaultdict(lambda: [0, 0])
    end = time.monotonic() + seconds
    for frame in peer_frames(lambda: time.monotonic() >= end):
        count = seen[socket.inet_ntoa(frame[26:30]), "UDP" if frame[23] == UDP else "TCP"]
        count[0] += 1
        count[1] += len(frame)
    return seen


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", default="2,3")
    parser.add_argument("--seconds", type=int, default=60)
    options = parser.parse_args()
    for count in map(int, options.nodes.split(",")):
        with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
                Cluster(pathlib.Path(folder, "c"), count):
            time.sleep(SETTLE)
            seen = measure(options.seconds)
        total = sum(size for _, size in seen.values()) / options.seconds / count
        parts = ", ".join(
            f"{protocol} {sum(n for (_, kind), (n, _) in seen.items() if kind == protocol) / options.seconds / count:.2f} "
            f"packets/s of {sum(s for (_, kind), (_, s) in seen.items() if kind == protocol) / max(1, sum(n for (_, kind), (n, _) in seen.items() if kind == protocol)):.0f} B"
            for protocol in ("UDP", "TCP"))
        print(f"{count} nodes: each sends {total:.0f} B/s ({parts})")


if __name__ == "__main__":
    main()
