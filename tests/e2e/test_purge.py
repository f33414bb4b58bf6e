"""Deletes are purged once all members hold them, and not before. A forgotten member does not delay the purge, and does
not bring deleted keys back.

    test_purge.py [--keys 12000]
"""
import argparse
import contextlib
import pathlib
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from fast_time import FastTime  # noqa: E402

KEYS = 12_000  # More than one pass of the purger removes.
BATCH = 1000
KEPT = 50  # Keys that are never deleted.


def write(node, keys, value):
    for start in range(0, len(keys), BATCH):
        node.redis("MSET", *(word for key in keys[start:start + BATCH] for word in (key, value)), timeout=60)


def delete(node, keys):
    return sum(node.redis("DEL", *keys[start:start + BATCH], timeout=60) for start in range(0, len(keys), BATCH))


def is_purged(node):
    state = node.status()
    return state["tombstones"] == 0 and state["root"] and state["root"]["count"] == KEPT


def is_home_anew(node, former, members):
    with contextlib.suppress(OSError):  # The node restarts and does not answer meanwhile.
        status = node.status()
        return node.is_ready() and status["id"] != former and status["roster_members"] == members
    return False


def main(folder):
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=KEYS, help="with more than the default, the test runs in real time")
    keys = [f"key:{i}" for i in range(parser.parse_args().keys)]
    timeout = 150 + len(keys) / 5000
    checks = Checks()
    fast = FastTime(folder, is_real=len(keys) > KEYS)
    with Cluster(folder / "cluster", 3, {"keep_deletes": "0s"}, wrapper=fast.wrapper) as cluster:
        a, b, c = checks.nodes = cluster.nodes
        write(a, [f"kept:{i}" for i in range(KEPT)], "kept")

        # A conflict over a field of a key that expires. The next case waits until it has been purged.
        cluster.wait_equal()
        cluster.partition([a.name], [b.name, c.name])
        a.redis("HSET", "session", "role", "admin")
        a.redis("PEXPIRE", "session", 20_000)
        written = a.time_ms()
        wait_until(lambda: b.time_ms() > written + 1, 10, "the clock of edge-b to pass that of edge-a")
        b.redis("HSET", "session", "role", "guest")
        cluster.heal()
        wait_until(lambda: a.redis("HGET", "session", "role") == b"guest", 30, "the later write")
        b.redis("DEL", "session")

        with checks.case("with all members up, every tombstone is purged from tree and store"):
            write(a, keys, "first")
            cluster.wait_equal(timeout=timeout)
            equal(delete(b, keys), len(keys), "deleted")
            began = fast.now()
            fast.wait_until(cluster, lambda: all(is_purged(node) for node in cluster.nodes), timeout, lambda: "purged: " + str(
                [(node.name, node.status()["tombstones"], node.status()["root"]) for node in cluster.nodes]))
            print(f"      {len(keys)} purged within {fast.now() - began:.0f} s of the last delete")
            leaves = [node.status()["leaves"] for node in cluster.nodes]
            assert max(leaves) < 10, f"leaves of trees of {KEPT} records: {leaves}"
            cluster.wait_equal(timeout=20)

        with checks.case("a lost field is not restored without the TTL that has been purged"):
            contains(a.cli("conflicts", "show", "session", check=True).stdout, "admin")
            contains(a.cli("conflicts", "restore", "session", "role").stderr, "TTL is no longer known")
            equal(a.redis("EXISTS", "session"), 0)

        with checks.case("while a member is away nothing is purged, and status names the member"):
            write(a, keys, "second")
            cluster.wait_equal(timeout=timeout)
            c.kill()
            equal(delete(a, keys), len(keys), "deleted")
            horizon = a.status()["horizon"]
            fast.sleep(cluster, 75)  # Two steps of the horizon: long enough for a wrong one to happen.
            for node in (a, b):
                equal(node.status()["tombstones"], len(keys), f"tombstones of {node.name}")
            equal(a.status()["horizon"], horizon, "horizon")
            contains(a.cli("status", "--verbose").stdout, "edge-c")

        with checks.case("after the member is forgotten, the tombstones are purged"):
            done = a.cli("cluster", "forget", "edge-c", "--yes")
            equal(done.returncode, 0, done.stdout + done.stderr)
            fast.wait_until(cluster, lambda: is_purged(a) and is_purged(b), timeout, lambda: "purged: " + str(
                [(node.name, node.status()["tombstones"]) for node in (a, b)]))

        with checks.case("the member returns with its old data: no key comes back, and its own writes go to the rescue list"):
            cluster.partition(["edge-c"], ["edge-a", "edge-b"])
            c.start().wait_ready()  # It cannot know that it was forgotten.
            write(c, ["own:1", "own:2"], "of the absent one")
            written, former = c.status()["hlc"], c.status()["id"]
            write(a, ["one more"], "deleted in a moment")
            equal(delete(a, ["one more"]), 1, "deleted")
            fast.wait_until(cluster, lambda: a.status()["horizon"] > written and b.status()["horizon"] > written, 150,
                            "a horizon above the writes of the absent one")
            cluster.heal()
            c.cli("join", "--keep-data", "--yes", a.invitation(), check=True)
            wait_until(lambda: is_home_anew(c, former, 3), 90, "edge-c taken in under a new id", 0.5)
            cluster.wait_equal(timeout=60)
            for node in cluster.nodes:
                equal(node.redis("MGET", *keys[:500], "own:1", "own:2"), [None] * 502, f"deleted keys on {node.name}")
                equal(node.redis("GET", "kept:1"), b"kept")
            listed = c.cli("conflicts", "rescue", "list", "--json")
            equal(listed.returncode, 0, listed.stdout + listed.stderr)
            contains(listed.stdout, "own:1", "own:2")

        with checks.case("the operator applies the records on the rescue list"):
            applied = c.cli("conflicts", "rescue", "apply", "--all", "--yes")
            equal(applied.returncode, 0, applied.stdout + applied.stderr)
            cluster.wait_equal(timeout=60)
            equal(a.redis("GET", "own:1"), b"of the absent one")
    checks.end()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
        main(pathlib.Path(scratch))
