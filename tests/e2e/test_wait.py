"""Writes that WAIT has counted on other nodes still exist after the writer and its disk are destroyed.

    test_wait.py [--times N]
"""
import argparse
import os
import pathlib
import shutil
import signal
import sys
import tempfile
import time

import redis

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from cluster import Cluster, wait_until  # noqa: E402


def destroy(node):
    node.kill(signal.SIGKILL)
    shutil.rmtree(node.folder / "data")
    (node.folder / "data").mkdir()


def check_words(cluster):
    """WAIT returns what a Redis client expects."""
    client = redis.Redis(port=cluster["a"].redis_port)
    assert client.wait(7, 0) == 2, "WAIT on a connection without writes returns the number of peers at once"
    client.set("k", "v")
    assert client.wait(2, 120_000) == 2
    assert client.wait(0, 0) in (0, 1, 2)
    pipeline = client.pipeline(transaction=False)
    for i in range(100):
        pipeline.set(f"k{i}", i)
    pipeline.execute_command("WAIT", 2, 120_000)
    pipeline.get("k99")
    assert pipeline.execute()[-2:] == [2, b"99"]
    for wrong in (("WAIT", "x", 0), ("WAIT", 1, -1), ("WAIT", 1, "x"), ("WAIT", 1)):
        try:
            client.execute_command(*wrong)
            raise AssertionError(wrong)
        except redis.ResponseError:
            pass


def check_paused(cluster):
    """A paused peer is not counted, and only the client that called WAIT is delayed."""
    a, c = cluster["a"], cluster["c"]
    os.kill(c.pid(), signal.SIGSTOP)
    try:
        client = redis.Redis(port=a.redis_port, single_connection_client=True)
        client.set("while", "paused")
        began = time.monotonic()
        assert client.wait(2, 700) < 2
        assert time.monotonic() - began >= 0.7
        assert client.wait(1, 0) == 1
        assert client.wait(2, 1) == 1
        client.connection.send_command("WAIT", 2, 0)
        a.redis("SET", "other", "v")
        assert not client.connection.can_read(), "WAIT has ended although the peer is paused"
    finally:
        os.kill(c.pid(), signal.SIGCONT)
    assert client.connection.read_response() == 2


def lose_the_writer(folder):
    with Cluster(folder, 3) as cluster:
        client = redis.Redis(port=cluster["a"].redis_port)
        for i in range(50):
            client.set(f"kept:{i}", i)
        held = client.wait(2, 120_000)
        assert held == 2, held
        destroy(cluster["a"])
        for node in (cluster["b"], cluster["c"]):
            reader = redis.Redis(port=node.redis_port)
            lost = [i for i in range(50) if reader.get(f"kept:{i}") != str(i).encode()]
            assert not lost, (node.name, lost)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--times", type=int, default=2, help="how many writers are destroyed")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        with Cluster(pathlib.Path(folder, "words"), 3) as cluster:
            # Peers acknowledge from the first heartbeat after a change of the roster. Earlier writes may be waited for too.
            wait_until(lambda: redis.Redis(port=cluster["a"].redis_port).wait(0, 0) == 2, 10, "two peers")
            check_words(cluster)
            check_paused(cluster)
        for time_of in range(options.times):
            lose_the_writer(pathlib.Path(folder, f"lost-{time_of}"))
    print(f"{options.times} rounds of 50 writes, confirmed by 2 peers before the writer and its disk were destroyed: 0 lost")


main()
