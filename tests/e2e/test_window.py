"""The tombstone window on real nodes: what counts as dead, also after a restart, and which deletes a joining node brings."""
import pathlib
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

checks = Checks()
VALUE = "v" * 10_000
KEYS = ("string", "hash", "set", "counter", "list")


def write_keys(node):
    for words in (("SET", "string", VALUE), ("HSET", "hash", "f", VALUE), ("ZADD", "set", 1, "m"), ("INCR", "counter"), ("RPUSH", "list", VALUE)):
        node.redis(*words)


def await_keys(node, count):
    wait_until(lambda: node.redis("DBSIZE") == count and node.status()["pending_sweeps"] == 0, 10,
               lambda: f"{count} keys on {node.name}, not {node.redis('DBSIZE')}")


def expire_keys(node):
    for key in KEYS:
        node.redis("PEXPIRE", key, 50)


def dead(node):
    status = node.status()
    return {name: status[name] for name in ("tombstones", "expired_records", "expired_bytes", "dead_bytes")}


def has_lost_nothing(*nodes):
    nodes[0].cli("check", "--within", "30s", check=True)
    for node in nodes:
        equal((node.redis("EXISTS", *KEYS), node.redis("DBSIZE")), (len(KEYS), len(KEYS)), node.name)
        equal(dead(node)["dead_bytes"], 0, node.name)


def run(cluster):
    a, b, c, d = checks.nodes = [node.start() for node in cluster.nodes]
    for node in cluster.nodes:
        write_keys(node.wait_ready())
    with checks.case("expired keys of all types leave DBSIZE, and status shows their bytes"):
        b.redis("HSET", "fields", "f", "v")
        b.redis("HPEXPIRE", "fields", 50, "FIELDS", 1, "f")
        expire_keys(b)
        await_keys(b, 0)
        assert 3 * len(VALUE) < dead(b)["expired_bytes"] < 4 * len(VALUE), dead(b)
        contains(b.cli("status", "--verbose").stdout, "kept for 30", "by expired values")
    with checks.case("a key that is created over an expired one counts once"):
        b.redis("INCR", "string")
        equal(b.redis("DBSIZE"), 1)
        b.redis("DEL", "string")
        await_keys(b, 0)
    with checks.case("a restart finds the same dead records"):
        before = dead(b)
        b.kill()
        b.start().wait_ready()
        wait_until(lambda: dead(b) == before, 10, lambda: f"{before}, not {dead(b)}")
    with checks.case("it also finds keys that expire while the node is down"):
        write_keys(b)
        expire_keys(b)
        b.kill()
        await_keys(b.start().wait_ready(), 0)
    with checks.case("peers.join discards expired keys"):
        b.stop()
        b.start(peers__join=a.invitation()).wait_ready()
        has_lost_nothing(a, b)
    with checks.case("a flushed spare that joins without --keep-data deletes nothing"):
        c.redis("FLUSHDB")
        await_keys(c, 0)
        c.cli("join", a.invitation(), check=True)
        has_lost_nothing(a, c)
    with checks.case("with --keep-data, join asks before it brings deletes"):
        d.redis("DEL", "string")
        invitation = a.invitation()
        contains(d.cli("join", "--keep-data", invitation).stderr, "will bring 1 delete",
                 f"starling --addr {d.socket_path} join --keep-data INVITATION --yes")
        equal(d.status()["roster_members"], 1)
        d.cli("join", "--keep-data", invitation, "--yes", check=True)
        wait_until(lambda: a.redis("GET", "string") is None, 30, "the delete")


with tempfile.TemporaryDirectory(prefix="starling-") as folder:
    hosts = Cluster(pathlib.Path(folder, "c"), 4, {"resp.allow_flush": True})
    try:
        run(hosts)
    finally:
        hosts.destroy()
checks.end()
