"""Writes the fixtures in this directory with the programs of release 0.4.0. Read README.md before you run it."""
import datetime
import pathlib
import sys
import tarfile
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path += [str(HERE.parents[2] / "tools/harness"), str(HERE.parents[1] / "e2e")]
from checks import equal  # noqa: E402
from cluster import Cluster  # noqa: E402
from shifted_clock import SECOND_NS, Clock  # noqa: E402
from support import wait_until  # noqa: E402
from voting import begin, says  # noqa: E402

DATE = datetime.datetime.fromisoformat("2027-01-01 12:05Z")
END = 7_258_118_400_000  # The year 2200, in ms.
BINARY = bytes(range(256))
BLOB = BINARY * 20  # Large enough for a blob file.
SETTINGS = {"host_id": "original"}
SPECIFICATION = 'id = "FLEET"\nversion = 1\nthreshold = 0.8\napproval = "operator"\n[check.staleness]\nmax = "1h"\n'

FIRST_WRITES = [
    ("MSET", "string", "v", "empty", "", BINARY, BINARY, "blob", BLOB, "price:tea", 3, "secret", "erase me"),
    ("MSET", "overwritten", BLOB[::-1], "deleted", "old"), ("HSET", "deleted hash", "f", "old"), ("SADD", "retyped", "old"),
    ("SET", "expiring", "v", "PXAT", END), ("SET", "persisted", "v", "PXAT", END), ("SET", "expired", "v", "PX", 1),
    ("SETBIT", "bits", 9, 1), ("INCRBY", "counter", 5), ("INCRBYFLOAT", "float", 1.5), ("INCRBY", "reset", 100),
    ("HSET", "hash", BINARY, BLOB, "expiring", "v", "deleted", "v"), ("HINCRBY", "hash", "counter", 3),
    ("HPEXPIREAT", "hash", END - 1, "FIELDS", 2, "expiring", "counter"),
    ("SADD", "set", BINARY, "deleted", *range(600)),  # Spans several Merkle leaves, and is exported in two parts.
    ("ZADD", "zset", "-inf", "low", 0.1, BINARY, 1, "sum", 2, "deleted"), ("ZINCRBY", "zset", 5, "sum"),
    ("GEOADD", "geo", 13.361389, 38.115556, "Palermo"),
    ("RPUSH", "list", "b", "replaced", "b"), ("LPUSH", "list", "a", "popped"), ("LPOP", "list"), ("LSET", "list", 2, BINARY),
    *[("XADD", "stream", "*", "n", number) for number in (1, 2, 3, 4)], ("XTRIM", "stream", "MAXLEN", 3),
    ("XGROUP", "CREATE", "stream", "group", 0),
    ("XREADGROUP", "GROUP", "group", "worker", "COUNT", 1, "NOACK", "STREAMS", "stream", ">"),
    ("XREADGROUP", "GROUP", "group", "worker", "COUNT", 1, "STREAMS", "stream", ">"),
    *[("PEXPIREAT", key, END) for key in ("blob", "counter", "hash", "set", "zset", "list", "stream")],
    ("SELECT", 15), ("SET", "string", "in 15"), ("HSET", "hash", "f", "v")]
WRITES_ON_PEER = [
    ("INCRBY", "counter", 7), ("INCRBYFLOAT", "float", 0.25), ("HINCRBY", "hash", "counter", 4), ("ZINCRBY", "zset", 2, "sum"),
    ("RPUSH", "list", "c"), ("XADD", "stream", "*", "n", 5), ("PERSIST", "persisted"), ("DEL", "reset"), ("INCR", "reset")]
WRITES_AFTER_RESTORE_POINT = [
    ("MSET", "overwritten", "new", "retyped", "new"), ("DEL", "deleted", "deleted hash", "secret"),
    ("HDEL", "hash", "deleted"), ("SREM", "set", "deleted"), ("ZREM", "zset", "deleted")]


def write(node, commands):
    with node.connect() as client:
        for command in commands:
            client.command(*command)
    node.cluster.wait_equal()


def form_cluster(cluster):
    """edge-c brings a key that is older than the horizon, so the key goes on its rescue list."""
    a, b, c = cluster.nodes
    c.start().wait_ready().redis("SET", "rescued", "from edge-c")
    a.start(keep_deletes="0s").wait_ready().redis("SET", "purged", "v")
    a.redis("DEL", "purged")
    deleted_at = a.status()["hlc"]
    wait_until(lambda: (a.status()["horizon"] or "") > deleted_at, 180, "the purge", 1)
    a.stop()
    a.start(queues__allow_pops=[""]).wait_ready()
    b.start().wait_ready().join(a)
    says(c, f"join --keep-data --yes {a.invitation()}")
    cluster.wait_linked().wait_equal()


def write_data(cluster):
    a, b, _ = cluster.nodes
    says(a, "kv max-ttl 30d --db 1 --yes")
    says(a, "conflicts rules add max --prefix max:")
    write(a, FIRST_WRITES)
    write(b, WRITES_ON_PEER)
    says(a, "history points add before")
    write(a, WRITES_AFTER_RESTORE_POINT)
    says(a, "history erase --prefix secret --yes")
    says(b, "node freeze")
    a.redis("MSET", "conflict", "loser", "max:level", 9)
    written_at = a.time_ms()
    wait_until(lambda: b.time_ms() > written_at, 10, "a later stamp")
    b.redis("MSET", "conflict", "winner", "max:level", 2)
    says(b, "node thaw")
    cluster.wait_equal()


def write_policy(cluster, kept):
    a = cluster["a"]
    (kept / "token").touch(0o600)
    (kept / "token").write_text(a.cli("cluster", "token", "create", check=True).stdout)
    says(a, f"cluster token add {kept}/token")
    (a.folder / "fleet.toml").write_text(SPECIFICATION)
    says(a, f"policy spec apply {a.folder}/fleet.toml --yes")
    says(a, "audit anchors start --spec FLEET --prefix price: --witness edge-a --witness edge-b --yes")
    wait_until(lambda: "confirmed by" in a.cli("audit", "anchors").stdout, 90, "a confirmed anchor", 1)
    begin(cluster.nodes)
    cluster.wait_equal()
    (kept / "evidence").write_text(a.cli("audit", "evidence", "--prefix", "price:", check=True).stdout)
    (kept / "report.json").write_text(a.cli("audit", "report", "--format", "json", check=True).stdout)


def save(cluster, kept):
    a = cluster["a"]
    cluster.stop()
    a.start().wait_ready()  # A restart moves the log into table and blob files.
    says(a, f"kv export {kept}/export.resp")
    says(a, f"backup create {kept}/backup")
    a.redis("SET", "unsent", BLOB)  # Exists only in the write-ahead log of edge-a.
    a.kill()
    for node in cluster.nodes:
        node.data_dir.rename(kept / node.name)
    with tarfile.open(HERE / "files.tar.xz", "w:xz", preset=9) as archive:
        for path in sorted(kept.iterdir()):
            archive.add(path, path.name, filter=lambda entry: None if "ballast" in entry.name or "LOG" in entry.name else entry)


def main(scratch):
    clock, kept = Clock(scratch), scratch / "kept"
    kept.mkdir()
    clock.set_ahead(int(DATE.timestamp() - time.time()) * SECOND_NS)
    with Cluster(scratch / "cluster", 0, SETTINGS, wrapper=clock.wrapper()) as cluster:
        for _ in range(3):
            cluster.add()
        form_cluster(cluster)
        equal(cluster["a"].status()["version"], "0.4.0")
        write_data(cluster)
        write_policy(cluster, kept)
        save(cluster, kept)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="starling-") as directory:
        main(pathlib.Path(directory))
