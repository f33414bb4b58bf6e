"""Two nodes start on stores of release 0.1 with all types, TTLs and counters. They answer as that release did.

    STARLING_BIN=FOLDER test_conversion.py --keep     writes these stores with the programs of 0.1 in FOLDER
"""
import pathlib
import sys
import tarfile
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from checks import Checks, check_tree, contains, equal  # noqa: E402
from cluster import Cluster  # noqa: E402

STORES = TOP / "tests/golden/stores/pairs"
END = 7_258_118_400  # The year 2200.
LONG = "n" * 2000
ON_A = [("HSET", "hash", "f", 1, "large", "x" * 5000, LONG, 2, "gone", 1), ("HDEL", "hash", "gone"), ("EXPIREAT", "hash", END),
        ("SADD", "set", *range(2500)), ("ZADD", "zset", 1, "m", 2, "n"), ("EXPIREAT", "zset", END), ("PERSIST", "zset"),
        ("INCRBY", "counter", 5), ("EXPIREAT", "counter", END), ("SET", "number", 10, "EXAT", END), ("INCR", "reset"),
        ("HSETEX", "fields", "EXAT", END, "FIELDS", 2, "f", 1, "g", "text"), ("HINCRBY", "fields", "h", 1),
        ("HEXPIREAT", "fields", END + 1, "FIELDS", 1, "h"), ("SADD", "deleted", "old"), ("DEL", "deleted"),
        *(command for key in ("expired", "anew", "again") for command in (("HINCRBY", key, "old", 1), ("PEXPIRE", key, 1)))]
ON_B = [("HINCRBY", "hash", LONG, 3), ("ZINCRBY", "zset", 5, "m"), ("INCRBY", "counter", 7), ("INCR", "number"), ("SET", "reset", 20),
        ("INCR", "reset"), ("HINCRBY", "fields", "f", 2), ("HINCRBY", "fields", "h", 2), ("SADD", "deleted", "new"),
        ("EXPIREAT", "deleted", END), ("HSET", "anew", "new", 1), ("HINCRBY", "again", "old", 4), ("EXPIREAT", "again", END)]
checks = Checks()


def check_answers(node, counter_end):
    ends = {"hash": END, "set": -1, "zset": -1, "counter": counter_end, "number": END, "reset": -1, "fields": -1, "deleted": END,
            "expired": -2, "anew": -1, "again": END}
    equal({key: node.redis("EXPIRETIME", key) for key in ends}, ends)
    equal(node.redis("MGET", "counter", "number", "reset"), [b"12", b"11", b"21"])
    equal([node.redis("HVALS", key) for key in ("hash", "fields", "anew", "again")],
          [[b"1", b"x" * 5000, b"5"], [b"3", b"text", b"3"], [b"1"], [b"4"]])
    equal(node.redis("HEXPIRETIME", "fields", "FIELDS", 3, "f", "g", "h"), [END, END, END + 1])
    equal((node.redis("SCARD", "set"), node.redis("SMEMBERS", "deleted")), (2500, [b"new"]))
    equal(node.redis("ZRANGE", "zset", 0, -1, "WITHSCORES"), [b"n", b"2", b"m", b"6"])


def archive(cluster, name):
    with tarfile.open(STORES / f"{name}.tar.xz", "w:xz") as out:
        for node in cluster.nodes:
            out.add(node.folder / "data", f"{node.name}/data",
                    filter=lambda entry: None if entry.name.endswith("ballast") or "LOG" in entry.name else entry)


def keep_stores(folder):
    STORES.mkdir(exist_ok=True)
    with Cluster(folder, 2) as cluster:
        a, b = cluster.nodes
        b.cli("freeze", check=True)
        b.redis("HSET", "hash", "f", "lost")
        for command in ON_A:
            a.redis(*command)
        b.cli("thaw", check=True)
        cluster.wait_equal()
        for command in ON_B:
            b.redis(*command)
        cluster.wait_equal()
        for node in cluster.nodes:
            check_answers(node, END)
            node.stop()
        archive(cluster, "0.1.0-equal")
        a.start().wait_ready().redis("EXPIREAT", "counter", END + 5)
        a.stop()
        archive(cluster, "0.1.0-one-expire-apart")


def unpacked(folder, name):
    cluster = Cluster(folder / name, 2)
    with tarfile.open(STORES / f"0.1.0-{name}.tar.xz") as stores:
        stores.extractall(cluster.folder, filter="data")
    checks.nodes = cluster.nodes
    return cluster


with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
    if sys.argv[1:] == ["--keep"]:
        sys.exit(keep_stores(scratch))
    with checks.case("equal stores stay equal, and keep their journals"), unpacked(pathlib.Path(scratch), "equal") as pair:
        pair.wait_equal()
        for one in pair.nodes:
            check_answers(one, END)
            check_tree(one)
            equal(one.metrics()['starling_exchange_records_total{direction="in"}'], 0, "records that repair has moved")
        contains("".join(one.cli("conflicts", "show", "hash").stdout for one in pair.nodes), "hash (field f)", "\n  lost\n")
        pair.nodes[0].stop()
        check_answers(pair.nodes[0].start().wait_ready(), END)
    with checks.case("stores that differ by one EXPIRE count nothing twice"), unpacked(pathlib.Path(scratch), "one-expire-apart") as pair:
        pair.wait_equal()
        for one in pair.nodes:
            check_answers(one, END + 5)
checks.end()
