#!/usr/bin/env python3
"""What is left of a slow link for others while a node takes records over it.

    slow_link.py [--mbit 10] [--delay 100] [--seconds 20] [--congestion reno]

The whole loopback device becomes the link: limited in bandwidth, and with a delay, given for the way there and back in
milliseconds. It needs the right to change the network (NET_ADMIN), and runs in a network of its own.
"""
import argparse
import collections
import multiprocessing
import os
import pathlib
import select
import socket
import subprocess
import sys
import tempfile
import threading
import time

from netfilterqueue import COPY_PACKET, NetfilterQueue

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from cluster import Cluster, wait_until  # noqa: E402
from firewall import iptables  # noqa: E402

KEYS = 50_000
VALUE_BYTES = 1000
SHARE_MIN = 0.5
QUEUE = 1
QUEUE_SECONDS = 0.2  # A full queue delays packets by so much.
ACKNOWLEDGEMENT_BYTES = 100


class OtherConnection:
    """A TCP connection that sends as much as it can."""

    def __init__(self, congestion):
        listener = socket.create_server(("127.0.0.1", 0))
        self.sending = socket.create_connection(listener.getsockname())
        self.receiving = listener.accept()[0]
        listener.close()
        if congestion:
            self.sending.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, congestion.encode())
        self.received = 0
        threading.Thread(target=self.send, daemon=True).start()
        threading.Thread(target=self.receive, daemon=True).start()

    def send(self):
        while True:
            self.sending.sendall(b"x" * 16_384)

    def receive(self):
        while chunk := self.receiving.recv(1 << 16):
            self.received += len(chunk)

    def rate(self, seconds):
        """Bytes a second."""
        before, began = self.received, time.monotonic()
        time.sleep(seconds)
        return (self.received - before) / (time.monotonic() - began)


def be_the_link(options, is_ready):
    """A router with one queue. Packets come here after they have left their sender's own queue, whose limits would favour
    fast connections."""
    queue, waiting = NetfilterQueue(), collections.deque()
    bytes_per_second = options.mbit * 1e6 / 8
    free_at = 0.0  # When the last packet in the queue has been sent.

    def take(packet):
        nonlocal free_at
        now = time.monotonic()
        size = packet.get_payload_len()
        if size > ACKNOWLEDGEMENT_BYTES:  # The others travel the other way.
            if free_at - now > QUEUE_SECONDS:
                packet.drop()
                return
            free_at = max(free_at, now) + size / bytes_per_second
        waiting.append((max(free_at, now) + options.delay / 2000, packet))

    queue.bind(QUEUE, take, 20_000, COPY_PACKET, sock_len=4 << 20)
    is_ready.set()
    while True:
        now = time.monotonic()
        while waiting and waiting[0][0] <= now:
            waiting.popleft()[1].accept()
        if select.select([queue.get_fd()], [], [], max(0.0, waiting[0][0] - now) if waiting else 1)[0]:
            queue.run(block=False)


def make_slow(options):
    # Packets of a usual size, instead of the 64 KiB that the loopback device can take at once.
    subprocess.run(["ip", "link", "set", "lo", "mtu", "1500", "gso_max_segs", "1"], check=True)
    is_ready = multiprocessing.Event()
    link = multiprocessing.Process(target=be_the_link, args=(options, is_ready), daemon=True)
    link.start()
    is_ready.wait()
    iptables("-I", "INPUT", "-i", "lo", "-j", "NFQUEUE", "--queue-num", str(QUEUE))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--mbit", type=float, default=10, help="bandwidth")
    parser.add_argument("--delay", type=float, default=100, help="round trip in milliseconds")
    parser.add_argument("--seconds", type=float, default=20, help="length of each of the two measurements")
    parser.add_argument("--congestion", help="congestion control of the other connection; default: that of the system")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "c"), 2) as cluster:
        full, empty = cluster.nodes
        cluster.wait_linked()
        empty.cli("node", "freeze", check=True)
        with full.connect(timeout=60) as client:
            for first in range(0, KEYS, 1000):
                client.pipeline([["SET", f"key:{number}", os.urandom(VALUE_BYTES)] for number in range(first, first + 1000)])
        make_slow(options)
        other = OtherConnection(options.congestion)
        other.rate(5)  # Until it has found its speed.
        alone = other.rate(options.seconds)
        empty.cli("node", "thaw", check=True)
        wait_until(lambda: empty.redis("DBSIZE") > 0, 60, "the repair has begun")
        before = empty.redis("DBSIZE")
        beside = other.rate(options.seconds)
        taken = (empty.redis("DBSIZE") - before) * VALUE_BYTES / options.seconds
        print(f"{options.mbit:g} Mbit/s link, {options.delay:g} ms round trip: a competing connection gets "
              f"{alone / 1e6:.2f} MB/s alone and {beside / 1e6:.2f} MB/s during a repair ({beside / alone:.0%}; target: at least {SHARE_MIN:.0%}); "
              f"the repair transfers values at {taken / 1e6:.2f} MB/s", flush=True)
        if taken <= 0:
            sys.exit("the repair did not run all the time: nothing was measured")


if __name__ == "__main__":
    main()
