"""A store and a backup of release 0.3 are refused and left unchanged. Its export file is imported as the manual describes.

    STARLING_BIN=FOLDER test_migration.py --write-fixtures     writes these three with the programs of 0.3 (commit 46ff2727)
"""
import pathlib
import shutil
import sys
import tarfile
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from checks import Checks, check_tree, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from contents import contents  # noqa: E402
from procedures import follow  # noqa: E402

EXPORT = TOP / "tests/golden/release-0.3/export.resp"
ARCHIVE = EXPORT.with_name("store-and-backup.tar.xz")
END = 7_258_118_400_000  # The year 2200, in ms.
BINARY = bytes(range(256))
WRITES = [
    ("MSET", "string", "v", "empty", "", BINARY, BINARY, "large", BINARY * 20, "deleted", "v"), ("DEL", "deleted"),
    ("SET", "expiring", "v", "PXAT", END), ("SETBIT", "bits", 9, 1), ("INCRBY", "counter", 5), ("INCRBYFLOAT", "float", 1.5),
    ("HSET", "hash", BINARY, BINARY, "expiring", "v", "deleted", "v"), ("HDEL", "hash", "deleted"), ("HINCRBY", "hash", "counter", 3),
    ("HPEXPIREAT", "hash", END - 1, "FIELDS", 2, "expiring", "counter"),
    ("SADD", "set", BINARY, *range(600)),  # Exported in two parts.
    ("ZADD", "zset", "-inf", "low", 0.1, BINARY, 1, "sum"), ("ZINCRBY", "zset", 5, "sum"),
    ("RPUSH", "list", "b", BINARY, "b"), ("LPUSH", "list", "a"),
    *[("XADD", "stream", "*", "n", number, "data", BINARY) for number in (1, 2, 3)], ("XTRIM", "stream", "MAXLEN", 2),
    ("XGROUP", "CREATE", "stream", "group", 0), ("XREADGROUP", "GROUP", "group", "worker", "COUNT", 1, "NOACK", "STREAMS", "stream", ">"),
    *[("PEXPIREAT", key, END) for key in ("counter", "hash", "set", "zset", "list", "stream")],
    ("SELECT", 15), ("SET", "string", "in 15"), ("HSET", "hash", "f", "v")]
WRITES_ON_PEER = [("INCRBY", "counter", 7), ("HINCRBY", "hash", "counter", 4)]
EXPECTED = {
    0: {b"string": (b"v", -1), b"empty": (b"", -1), BINARY: (BINARY, -1), b"large": (BINARY * 20, -1), b"expiring": (b"v", END),
        b"bits": (b"\x00\x40", -1), b"counter": (b"12", END), b"float": (b"1.5", -1),
        b"hash": ({BINARY: (BINARY, -1), b"expiring": (b"v", END - 1), b"counter": (b"7", END - 1)}, END),
        b"set": ({BINARY, *(b"%d" % number for number in range(600))}, END),
        b"zset": ([(b"low", float("-inf")), (BINARY, 0.1), (b"sum", 6)], END),
        b"list": ([b"a", b"b", BINARY, b"b"], END),
        b"stream": ([[b"n", b"2", b"data", BINARY], [b"n", b"3", b"data", BINARY]], END)},
    15: {b"string": (b"in 15", -1), b"hash": ({b"f": (b"v", -1)}, -1)}}
checks = Checks()


def check_contents(node):
    equal({database: contents(node.redis_port, database) for database in EXPECTED}, EXPECTED, node.name)


def write_fixtures(cluster):
    a, b = cluster.nodes
    equal(a.status()["version"], "0.3.0")
    for node, commands in (a, WRITES), (b, WRITES_ON_PEER):
        with node.connect() as client:
            for command in commands:
                client.command(*command)
        a.stop()  # A restart moves the log into table files.
        a.start().wait_ready()
        cluster.wait_equal()
    check_contents(a)
    follow({"here": a}, "upgrade.md", "Export the data")
    shutil.copyfile(cluster.folder / "starling-keys.resp", EXPORT)
    a.cli("backup", a.folder / "backup", check=True)
    a.kill()
    with tarfile.open(ARCHIVE, "w:xz") as archive:
        for name in "data", "backup":
            archive.add(a.folder / name, name, filter=lambda entry: None if "ballast" in entry.name or "LOG" in entry.name else entry)


def files_in(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def check_refused(node, data_dir, reason):
    before = files_in(data_dir)
    node.start(data_dir=data_dir)
    wait_until(lambda: not node.is_running(), 30, "the daemon exits")
    equal(node.exit_code(), 78)
    contains(node.log_tail(1), reason, "starling export FILE", "starling kv import FILE")
    assert files_in(data_dir) == before, f"{data_dir} has changed"


def refusals(node, peer):
    data, backup, damaged, restored = (node.folder / name for name in ("data", "backup", "damaged", "restored"))
    node.stop()
    shutil.rmtree(data)
    with tarfile.open(ARCHIVE) as archive:
        archive.extractall(node.folder, filter="data")
    with checks.case("a backup of 0.3 is not restored, compared or used as a data directory"):
        for words in ("restore", backup, "--data-dir", restored), ("diff", backup):
            contains(peer.cli(*words).stderr, "its format is 1", "starlingd 0.3.0")
        assert not restored.exists()
        check_refused(node, backup, "its format is 1")
    with checks.case("a damaged store of 0.3 is refused, not repaired"):
        shutil.copytree(data, damaged)
        max(damaged.glob("*.sst"), key=lambda path: path.stat().st_size).unlink()
        check_refused(node, damaged, "has format 10")
        (damaged / "DAMAGED").touch()
        check_refused(node, damaged, "has format 10")
    with checks.case("a store of 0.3 is refused"):
        check_refused(node, data, "has format 10")


def migration(cluster):
    a, b = cluster.nodes
    with checks.case("the manual's steps bring all keys, values and TTLs of 0.3 into a new cluster"):
        shutil.copyfile(EXPORT, cluster.folder / "starling-keys.resp")
        for node in a, b:
            follow({"here": node}, "upgrade.md", "Replace the store", **{"apt install": "true"})
        follow({"edge-a": a, "edge-b": b}, "upgrade.md", "Import the data")
        for node in a, b:
            check_contents(node)
            check_tree(node)
    with checks.case("counters and consumer groups continue where they were"):
        equal((b.redis("INCR", "counter"), b.redis("HINCRBY", "hash", "counter", 1)), (13, 8))
        [[_, entries]] = a.redis("XREADGROUP", "GROUP", "group", "worker", "STREAMS", "stream", ">")
        equal([fields[:2] for _, fields in entries], [[b"n", b"3"]])


with tempfile.TemporaryDirectory(prefix="starling-") as scratch, Cluster(pathlib.Path(scratch, "c"), 2) as two:
    checks.nodes = two.nodes
    if sys.argv[1:] == ["--write-fixtures"]:
        with checks.case("release 0.3 writes the fixtures"):
            write_fixtures(two)
    else:
        refusals(*two.nodes)
        migration(two)
checks.end()
