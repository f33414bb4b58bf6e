"""A node deletes a thousand keys and is restarted twice while its peer is away. After they meet again, no deleted key
has come back on either node, and all other keys are still there.

    test_deletes_stay_deleted.py [--keys N] [--away SECONDS]
"""
import argparse
import pathlib
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import equal  # noqa: E402
from cluster import Cluster  # noqa: E402

BATCH = 500


def pipelined(node, commands):
    with node.connect() as connection:
        return [reply for first in range(0, len(commands), BATCH)
                for reply in connection.pipeline(commands[first:first + BATCH])]


def present(node, keys):
    return [key for key, value in zip(keys, node.redis("MGET", *keys, timeout=30)) if value is not None]


def check(node, gone, kept):
    back = present(node, gone)
    assert not back, f"{len(back)} of {len(gone)} deleted keys are back on {node.name}, {back[:3]} among them"
    equal(len(present(node, kept)), len(kept), f"kept keys on {node.name}")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=1000)
    parser.add_argument("--away", type=float, default=5, help="seconds, besides two restarts")
    options = parser.parse_args()
    gone = [f"gone:{i}" for i in range(options.keys)]
    kept = [f"kept:{i}" for i in range(200)]
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(pathlib.Path(folder, "cluster"), 2, {"keep_deletes": "0s"}) as cluster:
        a, b = cluster.nodes
        cluster.wait_linked()
        pipelined(a, [["SET", key, f"value of {key}"] for key in gone + kept])
        cluster.wait_equal()
        equal(len(present(b, gone)), len(gone), "keys on edge-b before it goes away")

        cluster.partition(["edge-a"], ["edge-b"])
        half = len(gone) // 2
        equal(sum(pipelined(a, [["DEL", key] for key in gone[:half]])), half, "deleted")
        a.kill()
        a.start().wait_ready()
        equal(sum(pipelined(a, [["DEL", key] for key in gone[half:]])), len(gone) - half, "deleted")
        a.stop()
        a.start().wait_ready()
        check(a, gone, kept)
        b.redis("SET", "written:meanwhile", "1")
        time.sleep(options.away)  # Long enough for a wrong purge, by age or without the absent member, to happen.
        equal(len(present(b, gone)), len(gone), "keys on edge-b while it is away")

        cluster.heal()
        cluster.wait_linked()
        cluster.wait_equal()
        for node in cluster.nodes:
            check(node, gone, kept)
            equal(node.redis("GET", "written:meanwhile"), b"1", f"what edge-b wrote, on {node.name}")
        for node in cluster.nodes:
            node.kill()
            node.start().wait_ready()
        cluster.wait_linked()
        cluster.wait_equal()
        for node in cluster.nodes:
            check(node, gone, kept)
        print(f"0 of {len(gone):,} deleted keys came back on 2 nodes, and {len(kept)} others are there")


main()
