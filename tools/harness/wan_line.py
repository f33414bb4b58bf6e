"""Turns the uplink of a node from namespaces.py into a slow line that counts its IP packets, as a carrier does."""
import collections
import multiprocessing
import select
import time

from netfilterqueue import NetfilterQueue

from namespaces import GATEWAY, NETWORK
from support import HarnessError

PACKETS_MAX = 20_000
PREROUTING = 0  # The number of netfilter's hook.


class WanLine:
    """Behind NAT, the line is that of the node's router, so the other nodes of the site share it.
    Create it before any thread: it forks the process that carries the packets."""

    def __init__(self, node, round_trip, bytes_per_second):
        self.end, self.device = (node.router, "wan") if node.router else (node, "eth0")
        self.delay, self.bytes_per_second = round_trip / 2, bytes_per_second
        processes = multiprocessing.get_context("fork")
        self._bytes, self._is_down = processes.RawArray("q", 2), processes.RawValue("b")
        ready = processes.Event()
        processes.Process(target=self._carry, args=(ready,), daemon=True).start()
        if not ready.wait(30):
            raise HarnessError("cannot open a netfilter queue")
        self.end.iptables(f"-t mangle -A PREROUTING -i {self.device} ! -d {NETWORK}.255 -j NFQUEUE",
                          f"-t mangle -A POSTROUTING -o {self.device} -j NFQUEUE")

    def traffic(self):
        """The bytes that the site has (received, sent)."""
        return tuple(self._bytes)

    def disconnect(self):
        self._is_down.value = True

    def reconnect(self, number=None):
        """`number`: the last part of the new public address. No connection survives such a change."""
        if number:
            self.end.set_address(f"{NETWORK}.{number}", GATEWAY, self.device)
        self._is_down.value = False

    def _carry(self, ready):
        directions, busy_until = (collections.deque(), collections.deque()), [0, 0]

        def take(packet):
            if self._is_down.value:
                packet.drop()
                return
            direction, size = packet.hook != PREROUTING, packet.get_payload_len()
            self._bytes[direction] += size
            busy_until[direction] = max(busy_until[direction], time.monotonic()) + size / self.bytes_per_second
            directions[direction].append((busy_until[direction] + self.delay, packet))

        with self.end.entered():
            queue = NetfilterQueue()
            queue.bind(0, take, PACKETS_MAX, sock_len=4 << 20)
        ready.set()
        while True:
            due = [packets[0][0] for packets in directions if packets]
            if select.select([queue.get_fd()], [], [], max(0, min(due) - time.monotonic()) if due else None)[0]:
                queue.run(block=False)
            for packets in directions:
                while packets and packets[0][0] <= time.monotonic():
                    packets.popleft()[1].accept()
