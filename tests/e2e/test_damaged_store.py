"""Bits of a table file are flipped while its node is down. The next read of the damaged part detects this: the node
restarts, moves the file aside, reports it, serves the remaining records and fetches the rest from its peer. The peer
keeps all records, and deleted keys stay deleted.

Tested with three files: damaged in the middle, where only a listing reads it; damaged at the end, so that the file
cannot be opened; and the saved Merkle tree, which is computed again. Then with all tables of the node's own metadata.
"""
import contextlib
import http.client
import pathlib
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import check_tree, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from resp import ReplyError  # noqa: E402

KEYS = 20_000
CHUNK = 1000
DELETED = range(0, KEYS, 10)


def value(number):
    return (f"value {number} " * 8).encode()


def load(node):
    with node.connect(timeout=60) as connection:
        for first in range(0, KEYS, CHUNK):
            connection.pipeline([["SET", f"key:{number:06}", value(number)] for number in range(first, first + CHUNK)])
        connection.pipeline([["SET", f"large:{number}", value(number) * 100] for number in range(20)])
        connection.command("DEL", *(f"key:{number:06}" for number in DELETED))


def check(node):
    with node.connect(timeout=60) as connection:
        for first in range(0, KEYS, CHUNK):
            numbers = range(first, first + CHUNK)
            found = connection.command("MGET", *(f"key:{number:06}" for number in numbers))
            expected = [None if number in DELETED else value(number) for number in numbers]
            equal(found == expected, True, f"keys {first} and on of {node.name}")
        found = connection.command("MGET", *(f"large:{number}" for number in range(20)))
        equal(found == [value(number) * 100 for number in range(20)], True, f"large values of {node.name}")


def flip(path, place):
    with open(path, "r+b") as file:
        file.seek(place)
        byte = file.read(1)[0]
        file.seek(place)
        file.write(bytes([byte ^ 0x10]))


def read_into_it(node):
    """Reads records, because a start reads none. True once the file has been moved aside."""
    with contextlib.suppress(OSError, ReplyError, AssertionError, http.client.HTTPException):
        check(node)
    with contextlib.suppress(OSError, http.client.HTTPException):
        return node.metrics()["starling_store_files_in_quarantine"]
    return 0


def damage(node, family, where):
    """Flips bits in a table of a column family: the largest one with records, or the newest one with saved leaves, since
    nothing reads leaves that were dropped. A table names its family in its properties."""
    tables = [path for path in (node.folder / "data").glob("*.sst") if f"name{family}".encode() in path.read_bytes()]
    table = max(tables, key=lambda path: path.stem if family == "leaves" else path.stat().st_size)
    size = table.stat().st_size
    for place in {"middle": (size // 3, size // 2), "end": (size - 3,)}[where]:
        flip(table, place)
    return table.name


def damage_live_table(node, family, where, quarantined):
    """Damages a table, waits until the node has `quarantined` files in quarantine, and returns the table's name.

    A stop in the middle of a compaction leaves tables that no longer belong to the store, and the next start deletes them
    in the background. If the damaged table was one of these, the function tries again."""
    while True:
        node.stop()  # A start writes the records of the log into tables.
        node.start().wait_ready()
        node.stop()
        name = damage(node, family, where)
        node.start().wait_ready(60)
        data = node.folder / "data"
        wait_until(lambda: read_into_it(node) == quarantined or not any(data.rglob(f"*{name}")), 60, f"{name} is moved aside")
        if any(data.glob(f"quarantine/*{name}")):
            return name


def lose_metadata(cluster):
    """The node returns under a new id, without an invitation, and with a write that only it had."""
    a, b = cluster.nodes
    old = b.status()["id"]
    a.stop()
    b.redis("SET", "unsent", "v")
    b.stop()
    b.start().wait_ready().stop()
    for table in (b.folder / "data").glob("*.sst"):
        if b"namemeta" in table.read_bytes():
            flip(table, table.stat().st_size - 3)
    a.start().wait_ready()
    b.start().wait_ready(60)
    cluster.wait_linked().wait_equal()
    contains(b.log(), "will rejoin its cluster under a new id")
    contains(b.cli("doctor").stdout, f"starling cluster forget {old}")
    b.cli("cluster", "forget", old, "--yes", check=True)
    equal(a.redis("GET", "unsent"), b"v")
    check(b)


def main():
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "cluster"), 2) as cluster:
        a, b = cluster.nodes
        cluster.wait_linked()
        load(a)
        cluster.wait_equal()
        quarantined = 0
        for family, where in (("records", "middle"), ("records", "end"), ("leaves", "middle")):
            quarantined += 1
            name = damage_live_table(b, family, where, quarantined)
            wait_until(lambda: read_into_it(b) == quarantined, 60, f"files in quarantine: {quarantined}")
            b.wait_ready(60)
            equal(len(list((b.folder / "data/quarantine").iterdir())), quarantined, "files in the folder")
            contains(b.log(), "the store was damaged and has been repaired", name)
            cluster.wait_linked()
            cluster.wait_equal()
            for node in (a, b):
                check(node)
                check_tree(node)
            equal(a.metrics()['starling_corrupt_records_total{where="received"}'], 0, "rot that was sent")
            wait_until(lambda: b.metrics()["starling_current"] == 1, 60, "edge-b current again")
        lose_metadata(cluster)
        print(f"{KEYS:,} keys: three damaged tables moved aside; {b.name} fetched the records again, {a.name} kept all")


if __name__ == "__main__":
    main()
