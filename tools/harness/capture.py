"""Reads what members send to each other. Needs root."""
import collections
import socket
import threading

from node import PEER_PORT

ETH_P_ALL, PACKET_OUTGOING = 3, 4


def peer_frames(is_over, interface="lo"):
    """Yields each Ethernet frame from or to a peer port, until is_over() is true."""
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL)) as capture:
        capture.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 20)
        capture.bind((interface, 0))
        capture.settimeout(0.2)
        while not is_over():
            try:
                frame, (_, _, kind, *_) = capture.recvfrom(1 << 17)
            except TimeoutError:
                continue
            ports = [int.from_bytes(frame[at:at + 2], "big") for at in (34, 36)]
            if PEER_PORT in ports and (interface != "lo" or kind == PACKET_OUTGOING):  # Loopback shows each frame twice.
                yield frame


class Capture:
    """Counts the packets from and to peer ports, and those that contain a mark."""

    def __init__(self, *marks):
        self.marks = marks

    def __enter__(self):
        self.packets, self.found = 0, collections.Counter()
        self.is_over = False
        self.thread = threading.Thread(target=self.run)
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.is_over = True
        self.thread.join()

    def run(self):
        for frame in peer_frames(lambda: self.is_over):
            self.packets += 1
            self.found.update(mark for mark in self.marks if mark in frame)
