"""A database with a maximum TTL on two real nodes: it is set and shown with the command line client, limits every TTL,
and loses its dead keys while the other node is down. That node brings nothing back."""
import pathlib
import sys
import tempfile

import redis

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from timing import stretched  # noqa: E402

checks = Checks()


def client(node, database=1):
    return redis.Redis(port=node.redis_port, db=database, decode_responses=True)


def refusal(call):
    try:
        call()
    except redis.ResponseError as error:
        return str(error)
    return "it was accepted"


with tempfile.TemporaryDirectory(prefix="starling-") as folder:
    with Cluster(pathlib.Path(folder, "c"), 2) as cluster:
        a, b = checks.nodes = cluster.nodes
        cluster.wait_equal(timeout=30)
        with checks.case("only an empty database gets a maximum TTL, and database 0 only with a flag"):
            client(a, 0).set("kept", "v")
            contains(a.cli("kv", "max-ttl", "1s", "--db", "0", "--yes").stderr, "--allow-db-0")
            contains(a.cli("kv", "max-ttl", "1s", "--db", "0", "--allow-db-0", "--yes").stderr, "only on an empty database")
            contains(a.cli("kv", "max-ttl", "1s", "--yes").stderr, "name the database")
            contains(a.cli("kv", "max-ttl", "1s", "--db", "1").stderr, "--yes")
            a.cli("kv", "max-ttl", "1s", "--db", "1", "--yes", check=True)
            a.cli("kv", "max-ttl", "30d", "--db", "2", "--yes", check=True)
            wait_until(lambda: b.cli("kv", "max-ttl", "--plain").stdout == "1\t1\n2\t2592000\n", 10, "the other node has both limits")
        with checks.case("it takes all types, and no TTL goes beyond it"):
            month = client(b, 2)
            month.pipeline().incr("n").hset("h", "f", "v").sadd("s", "m").eval("return redis.call('zadd', 'z', 1, 'm')", 0).execute()
            for key in "nhsz":
                month.persist(key)
                assert 2_592_000 - stretched(10) < month.ttl(key) <= 2_592_000
            month.delete(*"nhsz")
            month.set("k", "v")
            client(b, 0).set("moved", "v")
            client(b, 0).move("moved", 2)
            for change in (lambda: None, lambda: month.persist("k"), lambda: month.expire("k", 10**8)):
                change()
                assert all(2_592_000 - stretched(10) < month.ttl(key) <= 2_592_000 for key in ("k", "moved"))
        with checks.case("dead keys leave while a member is down, and stay away when it returns"):
            client(a).mset({f"session:{i}": i for i in range(1000)})
            wait_until(lambda: client(b).dbsize() == 1000, 10, "the other node has the sessions")
            b.kill()
            wait_until(lambda: a.status()["counters"]["purged"] >= 1000, 20, "the expired sessions are purged")
            b.start()
            b.wait_ready()
            equal(b.status()["max_ttl"], a.status()["max_ttl"])
            wait_until(lambda: client(b).dbsize() == 0 and b.status()["expired_records"] == 0, 20, "the node that was down has purged them, too")
            equal((client(a).dbsize(), client(b, 0).get("kept")), (0, "v"))
        with checks.case("it allows FLUSHDB, but no shorter limit while it has keys"):
            cluster.wait_equal(timeout=30)
            # Until edge-b itself has compared its data, it refuses for that reason.
            wait_until(lambda: "only on an empty database" in b.cli("kv", "max-ttl", "1d", "--db", "2", "--yes").stderr, 30, "the refusal")
            contains(refusal(client(b, 2).flushall), "FLUSHALL is disabled")
            contains(refusal(client(b, 0).flushdb), "FLUSHDB is disabled")
            client(b, 2).flushdb()
            equal((client(b, 2).keys(), client(b, 0).get("kept")), ([], "v"))
        with checks.case("raising or lifting it waits for all members, and names those that are missing"):
            a.cli("kv", "max-ttl", "1h", "--db", "1", "--yes", check=True)
            client(a).set("older", "v")
            b.kill()
            waiting = a.cli("kv", "max-ttl", "none", "--db", "1", "--yes", "--within", "1s")
            equal(waiting.returncode, 1)
            contains(waiting.stderr, b.name)
            b.start()
            b.wait_ready()
            a.cli("kv", "max-ttl", "none", "--db", "1", "--yes", "--within", "25s", check=True)
            a.kill()
            a.start()
            a.wait_ready()
            client(a).set("newer", "v")
            client(a).persist("older")
            wait_until(lambda: client(b).ttl("newer") == -1, 20, "the other node has a value without a TTL")
            assert 1 < client(a).ttl("older") <= 3600
checks.end()
