"""A counter stays exact and small while its host restarts, and when that host returns to a snapshot of its disk.

    test_counters.py [--restarts N]
"""
import argparse
import pathlib
import shutil
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from cluster import Cluster, copy_unnoticed, wait_until  # noqa: E402

RUNS_KEPT_OFFLINE = 64


def start(*nodes):
    for node in nodes:
        node.start()
        node.wait_ready()


def add(node, key, amount=1, copies=0):
    with node.connect(timeout=90) as connection:
        connection.command("STARLING", "ACK", "durable")
        total = connection.command("INCRBY", key, amount)
        assert connection.command("WAIT", copies, 60_000) >= copies
        return total


def expect_everywhere(cluster, key, total):
    wait_until(lambda: all(node.is_ready() and node.redis("GET", key) == b"%d" % total for node in cluster.nodes),
               90, f"{key} being {total} on all nodes")


def restarts_add_no_records(cluster, restarts):
    _, shop, closed = cluster.nodes
    first_id = shop.status()["id"]
    closed.stop()
    for number in range(1, restarts + 1):
        shop.kill() if number % 2 else shop.stop()
        start(shop)
        assert add(shop, "sales", copies=int(number % 100 == 5)) == number
    start(closed)
    expect_everywhere(cluster, "sales", restarts)
    assert shop.status()["id"] == first_id
    for node in cluster.nodes:
        status = node.status()
        assert status["elements"] == 1 and status["counters"]["counter_rollbacks"] == 0, status
    print(f"{restarts} restarts: the sum is exact, in one record")


def a_rollback_is_exact_or_reported(cluster, snapshot):
    """After the rollback, `rare` is incremented in one run, and `daily` in too many."""
    office, shop, other = cluster.nodes
    data = shop.folder / "data"
    for key in "rare", "daily":
        add(shop, key, 10, copies=2)
    shop.stop()
    copy_unnoticed(data, snapshot)
    start(shop)
    for key in ["rare", "daily"] * 100:
        add(shop, key)
    expect_everywhere(cluster, "daily", 110)
    expect_everywhere(cluster, "rare", 110)
    for node in cluster.nodes:
        node.stop()

    shutil.rmtree(data)
    snapshot.rename(data)
    start(shop)
    assert add(shop, "rare") == 11
    for _ in range(RUNS_KEPT_OFFLINE + 1):
        add(shop, "daily")
        shop.kill()
        start(shop)
    start(office, other)
    expect_everywhere(cluster, "rare", 111)
    assert "older copy" in shop.log()
    witness = wait_until(lambda: next((node for node in cluster.nodes if "key daily may be missing" in node.log()), None),
                         60, "a warning about the counter")
    assert "increments may be missing" in witness.cli("doctor").stdout
    assert not any("key rare" in node.log() for node in cluster.nodes)
    print("a rollback: one counter is exact, and the loss in the other is reported")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--restarts", type=int, default=10)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, Cluster(folder, 3) as cluster:
        cluster.wait_equal()
        restarts_add_no_records(cluster, options.restarts)
        a_rollback_is_exact_or_reported(cluster, pathlib.Path(folder) / "snapshot")


main()
