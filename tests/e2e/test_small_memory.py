"""A node with the least memory that is possible serves ordinary clients, also while many of them read large values. No
connection is closed, and a value that is too large to be returned is refused by name.

    test_small_memory.py [--clients 20]
"""
import argparse
import collections
import concurrent.futures
import contextlib
import os
import pathlib
import socket
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from resp import ReplyError  # noqa: E402

MIB = 1 << 20
VALUES = 4


def read(node, size):
    """How often a client got a value, or which error, when it reads all of this size."""
    seen = collections.Counter()
    with node.connect(timeout=60) as client:
        for number in range(VALUES):
            try:
                seen[len(client.command("GET", f"{size}:{number}"))] += 1
            except ReplyError as error:
                seen[str(error).partition(",")[0]] += 1
    return seen


def stop_before_the_end(node, size, clients):
    """Clients that stop reading near the end of a reply do not keep all of it in the node's memory."""
    before = node.resident_bytes()
    with contextlib.ExitStack() as sockets:
        for _ in range(clients):
            client = sockets.enter_context(socket.socket(socket.AF_UNIX))
            client.connect(str(node.socket_path))
            client.sendall(f"GET {size}:0\r\n".encode())
            wanted = size - 2 * client.getsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF)
            equal(len(client.recv(wanted, socket.MSG_WAITALL)), wanted, "the first part of a reply")
        grown = node.resident_bytes() - before
        assert grown < clients * size / 2, f"{clients} unfinished replies take {grown / MIB:.0f} MiB"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--clients", type=int, default=20)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "cluster"), 2) as cluster:
        large, small = cluster.nodes
        cluster.stop()
        large.start(resp__value_max="16MiB").wait_ready()
        small.start(memory="32MiB", resp__value_max="5MiB").wait_ready()
        for mebibytes in (1, 5, 10):
            size = mebibytes * MIB
            for number in range(VALUES):
                large.redis("SET", f"{size}:{number}", os.urandom(size), timeout=60)
            wait_until(lambda: small.redis("EXISTS", *(f"{size}:{number}" for number in range(VALUES))) == VALUES, 60,
                       "the values have arrived")
            with concurrent.futures.ThreadPoolExecutor(options.clients) as pool:
                seen = sum(pool.map(read, [small] * options.clients, [size] * options.clients), collections.Counter())
            answer = size if mebibytes <= 5 else "ERR the reply exceeds the output limit for a connection"
            equal(seen, {answer: VALUES * options.clients}, f"{options.clients} clients that read values of {mebibytes} MiB")
        stop_before_the_end(large, 10 * MIB, clients=7)  # With more, the node closes the first ones.
    print("all clients were served")


main()
