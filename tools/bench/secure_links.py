#!/usr/bin/env python3
"""What passes between two nodes in a second, by repair and as rumours, and what strangers that knock cost.

    secure_links.py [--rounds 3] [--records 100000]

Compare only figures of one machine.
"""
import argparse
import contextlib
import multiprocessing
import os
import pathlib
import socket
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
import expiry  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

KNOCKS_PER_SECOND = 2000


def transfer(records):
    """Seconds in which a second node gets so many records: by repair, and as rumours while they are written."""
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "c"), 2, settings={"peers.repair_rate": "1GiB/s"}) as cluster:
        a, b = cluster.nodes

        def has(count):
            return lambda: b.redis("DBSIZE") >= count
        b.cli("node", "freeze", check=True)
        expiry.load(a, range(records))
        began = time.monotonic()
        b.cli("node", "thaw", check=True)
        wait_until(has(records), 300, "the repair", interval=0.05)
        repair = time.monotonic() - began
        cluster.wait_equal()
        began = time.monotonic()
        expiry.load(a, range(records, 2 * records))
        wait_until(has(2 * records), 300, "the rumours", interval=0.05)
        return repair, time.monotonic() - began


def client_hello():
    """What a client sends first that wants raw keys and the right key exchange."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        client = subprocess.Popen(["openssl", "s_client", "-connect", "127.0.0.1:%d" % listener.getsockname()[1],
                                   "-groups", "X25519MLKEM768", "-sigalgs", "mldsa65", "-enable_server_rpk",
                                   "-enable_client_rpk"], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                                  stderr=subprocess.DEVNULL)
        with listener.accept()[0] as stream:
            hello = stream.recv(65536)
            while len(hello) < 5 + int.from_bytes(hello[3:5], "big"):
                hello += stream.recv(65536)
        client.wait()
    return hello


def latencies(node, seconds):
    taken = []
    with node.connect() as connection:
        end = time.monotonic() + seconds
        while (began := time.monotonic()) < end:
            connection.command("GET", "k")
            taken.append(time.monotonic() - began)
            time.sleep(0.001)
    return statistics.quantiles(taken, n=100)[98] * 1000


def knock(address, hello, seconds):
    """Runs in a process of its own, so that it does not delay the client that is measured."""
    os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})
    end, due, open_streams = time.monotonic() + seconds, time.monotonic(), []
    while due < end:
        due += 1 / KNOCKS_PER_SECOND
        time.sleep(max(0, due - time.monotonic()))
        stream = socket.socket()
        stream.setblocking(False)
        stream.connect_ex(address)
        open_streams.append(stream)
        if len(open_streams) > 50:  # By now it is connected.
            oldest = open_streams.pop(0)
            with contextlib.suppress(OSError):
                oldest.send(hello)
            oldest.close()


def knocking():
    """The p99 of a client in ms: before, and while strangers begin 2,000 handshakes a second."""
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "c"), 1) as cluster:
        node = cluster.nodes[0]
        os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})
        before = latencies(node, 5)
        strangers = multiprocessing.Process(target=knock, args=((node.address, 7381), client_hello(), 8))
        strangers.start()
        time.sleep(2)  # The first hundred handshakes are accepted at once.
        meanwhile = latencies(node, 5)
        strangers.join()
        os.sched_setaffinity(0, range(os.cpu_count()))
        refused = node.metrics()['starling_foreign_frames_total{reason="overload"}']
        return before, meanwhile, refused


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--records", type=int, default=100_000)
    options = parser.parse_args()
    rounds = [transfer(options.records) for _ in range(options.rounds)]
    for what, seconds in zip(("repair", "rumours"), zip(*rounds)):
        print(f"{what}: {options.records / statistics.median(seconds):,.0f} records/s")
    for _ in range(options.rounds):
        before, meanwhile, refused = knocking()
        print(f"strangers, {KNOCKS_PER_SECOND:,} connections a second: a client's p99 {before:.2f} ms before, {meanwhile:.2f} ms "
              f"meanwhile; {refused:,.0f} refused before a handshake")


if __name__ == "__main__":
    main()
