"""A key that is written all the time costs its peers one version for each sync, not one for each write. WAIT still counts
the peers that hold the last write, and no repair is needed.

    test_hot_key.py [--writes 300000]
"""
import argparse
import pathlib
import subprocess
import sys
import tempfile
import time

import redis

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from cluster import Cluster, wait_until  # noqa: E402
from timing import timed  # noqa: E402

PEERS = 2
BYTES_MAX = 1_000_000  # To each peer.
SETTINGS = {"peers.compression": False}  # It would hide surplus versions.


def write(node, count):
    """Writes the numbers below `count` to one key, without waiting for the replies."""
    client = subprocess.Popen(["redis-cli", "-p", str(node.redis_port), "--pipe"],
                              stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
    client.stdin.write(b"".join(b"*3\r\n$3\r\nSET\r\n$3\r\nhot\r\n$100\r\n%0100d\r\n" % number for number in range(count)))
    client.stdin.close()
    assert client.wait() == 0, "redis-cli --pipe has failed"


def bytes_out(node):
    return node.metrics()['starling_peer_bytes_total{direction="out"}']


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--writes", type=int, default=300_000)
    writes = parser.parse_args().writes
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "cluster"), 1 + PEERS, SETTINGS) as cluster:
        writer, *peers = cluster.nodes
        cluster.wait_linked()
        client = redis.Redis(port=writer.redis_port)
        wait_until(lambda: client.wait(0, 0) == PEERS, 10, "two peers")
        before, began = bytes_out(writer), time.monotonic()
        write(writer, writes)
        lasted = time.monotonic() - began
        client.set("last", "v")
        assert client.wait(PEERS, 30_000) == PEERS
        each = (bytes_out(writer) - before) / PEERS
        for peer in peers:
            value = redis.Redis(port=peer.redis_port).get("hot")
            assert int(value) == writes - 1, f"{peer.name} holds {value}"
        cluster.wait_equal(timeout=30)
        repairs = sum(node.status()["counters"]["sessions_repaired"] for node in cluster.nodes)
        sent = writer.status()["counters"]["rumours_sent"] / PEERS
        print(f"{writes:,} writes to one key in {lasted:.1f} s: {each / 1000:,.0f} kB and {sent:,.0f} versions to each peer, "
              f"{repairs} repairs")
        assert sent < writes / 2, "versions that were overwritten at once have been sent"
        timed(each <= BYTES_MAX, f"more than {BYTES_MAX} bytes to each peer")  # Slower writes overwrite fewer.
        assert repairs == 0, "the nodes needed a repair"


main()
