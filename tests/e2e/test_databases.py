"""Databases 0 to 15 on two real nodes, through an ordinary Redis client: each has keys of its own, on every node, also
after a crash. And SCAN finds one live key among 100,000 deleted ones in few steps, on another node than the deletes."""
import pathlib
import subprocess
import sys
import tempfile

import redis

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from timing import stretched  # noqa: E402

DATABASES = 16
DELETED = 100_000
STEPS_MAX = 100
checks = Checks()


def client(node, database=0):
    return redis.Redis(port=node.redis_port, db=database, decode_responses=True)


def sizes(node):
    return [client(node, database).dbsize() for database in range(DATABASES)]


def cli(node, *words, code=0):
    done = subprocess.run([node.cluster.binary("starling"), "--addr", str(node.socket_path), *words],
                          capture_output=True, text=True)
    equal(done.returncode, code, f"{words}: {done.stdout}{done.stderr}")
    return done.stdout


def separate(cluster):
    a, b = cluster.nodes
    with checks.case("each database has keys of its own, on both nodes"):
        for database in range(DATABASES):
            client(a, database).mset({"same": f"in {database}", **{f"k{i}": i for i in range(database)}})
        cluster.wait_equal(timeout=30)
        for node in cluster.nodes:
            equal(sizes(node), [1 + database for database in range(DATABASES)])
            for database in range(DATABASES):
                equal(client(node, database).get("same"), f"in {database}")
                equal(len(list(client(node, database).scan_iter(count=3))), 1 + database)
        equal(client(b).info("keyspace")["db15"]["keys"], 16)
    with checks.case("MOVE takes value and TTL along, and reaches the other node"):
        client(a).set("session", "value", ex=600)
        equal((client(a).move("session", 2), client(a).move("same", 2)), (True, False))
        wait_until(lambda: client(b, 2).get("session") == "value", 10, "the moved key is on the other node")
        assert 600 - stretched(10) < client(b, 2).ttl("session") <= 600
        wait_until(lambda: client(b).get("session") is None, 10, "the key has left database 0 there")
    with checks.case("starling --db N reads and explains keys of database N; diff names the database"):
        equal(cli(a, "--db", "7", "get", "same"), "in 7")
        contains(cli(a, "--db", "7", "why", "same"), "All members agree")
        cli(a, "--db", "16", "get", "same", code=2)
        cli(b, "node", "freeze")
        client(a, 7).set("same", "changed")
        contains(cli(a, "diff", "edge-b", code=1), "*  db7 same ")
        cli(b, "node", "thaw")
        cluster.wait_equal(timeout=30)
    with checks.case("conflicts list says that a key in another database needs --db"):
        cli(b, "node", "freeze")
        client(b, 7).set("same", "on b")
        client(a, 7).set("same", "on a")
        cli(b, "node", "thaw")
        cluster.wait_equal(timeout=30)
        wait_until(lambda: any("--db N conflicts show KEY" in cli(node, "conflicts", "list") for node in (a, b)), 10, "the hint")


def crash(cluster):
    a = cluster.nodes[0]
    with checks.case("DBSIZE is exact after a crash"):
        client(a, 3).delete("k0", "k1")
        client(a, 3).set("new", 1)
        expected = sizes(a)
        a.kill()
        a.start()
        a.wait_ready()
        wait_until(lambda: sizes(a) == expected, 10, lambda: f"{sizes(a)}, expected {expected}")
    with checks.case("FLUSHDB empties one database on all nodes, FLUSHALL all of them"):
        client(a, 4).flushdb()
        expected[4] = 0
        for node in cluster.nodes:
            wait_until(lambda: sizes(node) == expected, 10, lambda: f"{sizes(node)}, expected {expected}")
        client(a, 4).flushall()
        for node in cluster.nodes:
            wait_until(lambda: sizes(node) == [0] * DATABASES, 10, lambda: sizes(node))


def pipelines(cluster):
    a = cluster.nodes[0]
    with checks.case("commands of a pipeline see the writes before them: DBSIZE, SCAN, KEYS, FLUSHDB"):
        names = [f"p{i}" for i in range(10)]
        for _ in range(300):
            pipeline = client(a, 9).pipeline(transaction=False)
            for name in names:
                pipeline.set(name, "x" * 5000)
            pipeline.dbsize().keys("p*").scan(count=100).flushdb().exists(*names)
            *_, size, keys, (_, found), _, left = pipeline.execute()
            equal((size, len(keys), len(found), left), (10, 10, 10, 0))


def sparse(cluster):
    a, b = cluster.nodes
    with checks.case(f"one live key among {DELETED:,} deleted ones: at most {STEPS_MAX} steps of SCAN on the other node"):
        names = [f"job:{i:06}" for i in range(DELETED)]
        for first in range(0, DELETED, 5_000):
            client(a).mset({name: 1 for name in names[first:first + 5_000]})
        for first in range(0, DELETED, 5_000):
            client(a).delete(*(name for name in names[first:first + 5_000] if name != "job:077777"))
        cluster.wait_equal(timeout=60)
        cursor, steps, found = 0, 0, []
        while steps == 0 or cursor != 0:
            cursor, keys = client(b).scan(cursor, match="job:*")
            found += keys
            steps += 1
        print(f"     {steps} steps, {b.status()['tombstones']:,} tombstones")
        equal(found, ["job:077777"])
        assert steps <= STEPS_MAX, steps


with tempfile.TemporaryDirectory(prefix="starling-") as folder:
    with Cluster(pathlib.Path(folder, "c"), 2, {"resp.allow_flush": True}) as cluster:
        checks.nodes = cluster.nodes
        cluster.wait_linked()
        separate(cluster)
        crash(cluster)
        pipelines(cluster)
        sparse(cluster)
checks.end()
