"""The commands of `starling` and the events of keys know hashes, sets, sorted sets and counters."""
import json
import pathlib
import subprocess
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from timing import stretched  # noqa: E402

LONG_NAME = "n" * 3000
checks = Checks()


def run(node, *lines):
    with node.connect() as connection:
        connection.pipeline([line.split() for line in lines])


def says(node, *words, code=0):
    done = node.cli(*words)
    equal(done.returncode, code, f"{words}: {done.stdout}{done.stderr}")
    return done.stdout + done.stderr


def objects(node, *words):
    return [json.loads(line) for line in node.cli(*words, "--json").stdout.splitlines()]


def names(entries):
    return {(one["key"], one.get("key_type"), one.get("element"), one.get("share_of")) for one in entries if "key" in one}


def write_each_type(node):
    run(node, "HSET user name Ada city London", "HPEXPIREAT user 4102444800000 FIELDS 1 city", "SADD tags red blue",
        "ZADD board 10 ada 9.5 bob", "INCRBY hits 5", "SET plain v")


def reading(a):
    write_each_type(a)
    with checks.case("get prints each type"):
        contains(says(a, "get", "user"), "FIELD", "EXPIRES", "London", "2100-01-01")
        equal(says(a, "get", "user", "--plain"), "city\tLondon\t4102444800000\nname\tAda\t\n")
        equal(says(a, "get", "tags", "--plain"), "blue\nred\n")
        equal(objects(a, "get", "board")[0]["elements"], [{"member": "bob", "score": "9.5"}, {"member": "ada", "score": "10"}])
        equal(says(a, "get", "hits"), "5")
    with checks.case("scan chooses by type"):
        equal([says(a, "scan", "--type", kind).split() for kind in ("string", "hash", "set", "zset")],
              [["hits", "plain"], ["user"], ["tags"], ["board"]])
    with checks.case("the metrics count keys and elements apart"):
        wait_until(lambda: (a.status()["keys"], a.status()["elements"]) == (5, 7), 5, a.status)
        contains(a.redis("INFO", "keyspace").decode(), "db0:keys=5,")
        contains(says(a, "status", "--verbose"), "5 live, 7 elements")
        assert "starling_pending_sweeps" in a.metrics()
    with checks.case("verify counts the elements of each key"):
        with a.connect() as connection:
            connection.pipeline([("SADD", f"many:{number}", "a", "b") for number in range(1200)])
            connection.command("SADD", "many:large", *range(5000))
        for prefix, counts in (((), 1205), (("--prefix", "many:"), 1201), (("--prefix", "plain"), 0)):
            found, = objects(a, "verify", *prefix)
            equal((found["intact"], found["counts"]), (True, counts))


def differences(cluster, a, b):
    run(a, "HSET d:hash same 1 other 1", "SADD d:set m", "INCR d:count", "SADD d:brief m", "HSET c:gone old 1")
    # Node b itself must have compared the roots. Otherwise its DEL cannot tell that it has seen the field "old", and
    # journals it: see "False conflicts" in the manual's guarantees.
    says(b, "check", "--all", "--within", "60s")
    says(b, "freeze")
    run(a, "HSET d:hash other 2", "SREM d:set m", "INCR d:count", "ZADD d:board 1 m", "EXPIRE d:brief 1000", "SADD outside m",
        "HSET c:hash f lost g lost", "ZADD c:board 1.5 m", "HSET c:gone unseen lost", "INCRBY c:count 7", "SADD c:mixed m",
        f"SADD c:long {LONG_NAME} other", f"SREM c:long {LONG_NAME}")
    time.sleep(0.01)  # The later write wins.
    run(b, "HSET c:hash f won g won", "ZADD c:board 2 m", "DEL c:gone", "SET c:count text", "ZADD c:mixed 1 m",
        f"SADD c:long {LONG_NAME}")
    with checks.case("diff with a prefix names keys, with their elements beneath them"):
        *entries, _ = objects(a, "diff", b.name, "--prefix", "d:", "--values")
        by_key = {one["key"]: one for one in entries}
        equal({key: one["kind"] for key, one in by_key.items()},
              {"d:hash": "value", "d:set": "deleted", "d:board": "only_a", "d:count": "value", "d:brief": "ttl"})
        equal([(one["element"], one["a"]["value"], one["b"]["value"]) for one in by_key["d:hash"]["elements"]],
              [("other", "2", "1")])
        contains(says(a, "diff", b.name, code=1), "hash, 1 of 2 fields", "\n      other\n", "TTL differs")
    with checks.case("why tells that the elements of a key differ, and which version of one wins"):
        for key in ("d:hash", "d:count"):
            contains(says(a, "why", key, code=1), "ELEMENTS", "different elements", "starling diff")
        contains(says(a, "why", "tags"), "the same elements")
        says(a, "why", "d:hash", "same")
        contains(says(a, "why", "d:hash", "other", code=1), "loses (older)")
        contains(says(b, "why", "d:board", "m", code=2), "--type")
        contains(says(b, "why", "d:board", "m", "--type", "zset", code=1), "missing")
    says(b, "thaw")
    cluster.wait_equal()


def conflicts(cluster, a, b):
    with checks.case("the journal has an entry for each element that lost"):
        expected = {("c:hash", "hash", "f", None), ("c:hash", "hash", "g", None), ("c:board", "zset", "m", None),
                    ("c:gone", "hash", "unseen", None), ("c:count", "string", None, a.name), ("c:mixed", "set", "m", None),
                    ("c:long", "set", LONG_NAME[:1024], None)}

        def listed():
            return names(objects(a, "conflicts", "list", "--prefix", "c:"))
        wait_until(lambda: listed() == expected, 5, lambda: f"these entries, not {listed() ^ expected}")
        contains(says(a, "conflicts", "show", "c:board"), "c:board (score of m)", "1.5")
        contains(says(a, "conflicts", "show", "c:count"), "\n  7\n")
    with checks.case("the page, which needs no password, names none of these elements"):
        page = wait_until(lambda: (text := a.http("/api/v1/monitor")[1]) and "lost_origin" in text and text, 30, "conflicts on the page")
        assert '"element' not in page.replace('"elements"', ""), page
    with checks.case("restore writes an element with the command of its type"):
        for words in (("c:hash", "f"), ("c:board",), ("c:gone",), ("c:long",)):
            says(a, "conflicts", "restore", *words)
        equal(a.redis("HMGET", "c:hash", "f", "g"), [b"lost", b"won"])
        says(a, "conflicts", "restore", "c:hash", "g", "--value", "chosen")
        contains(says(a, "conflicts", "restore", "c:board", "--value", "high", code=2), "sorted set score")
        contains(says(a, "conflicts", "restore", "c:mixed", code=2), "different type")
        contains(says(a, "conflicts", "restore", "c:count", code=2), "write a number first")
        a.redis("SET", "c:count", "100")
        says(a, "conflicts", "restore", "c:count")
        contains(says(a, "conflicts", "restore", "c:board", "--always", "--prefix", "c:", code=2), "to strings only")
        cluster.wait_equal()
        equal([b.redis(*line.split()) for line in ("HMGET c:hash f g", "ZSCORE c:board m", "HGETALL c:gone", "GET c:count",
                                                   "SMEMBERS c:long")],
              [[b"lost", b"chosen"], b"1.5", [b"unseen", b"lost"], b"107", [b"other"]])


def events(a, b):
    steps = (("HSET e f 1 g 2", "hset"), ("HINCRBY e f 1", "hincrby"), ("HPEXPIRE e 3000 FIELDS 1 g", "hexpire hexpired"),
             ("EXPIRE e 1000", "expire"), ("PERSIST e", "persist"), ("HDEL e f", "hdel del"),
             ("SADD e a b", "sadd"), ("SREM e a", "srem"), ("DEL e", "del"),
             ("ZADD e 1 a 2 b", "zadd"), ("ZINCRBY e 1 a", "zincr"), ("ZREM e b", "zrem"), ("PEXPIRE e 3000", "expire expired"),
             ("INCR e", "incrby"), ("DEL e", "del"), ("SET e v", "set"))
    with checks.case("each host tells the events of keys with elements"), a.connect() as near, b.connect() as far:
        for listener in (near, far):
            listener.command("SUBSCRIBE", "__keyspace@0__:e")
        for command, expected in steps:
            run(a, command)
            for listener in (near, far):
                equal([listener.receive()[2].decode() for _ in expected.split()], expected.split(), command)
    with checks.case("watch prints a key whose elements have changed"):
        run(b, "HSET w:user name Ada")
        with subprocess.Popen(["timeout", str(stretched(20)), b.cluster.binary("starling"), "--addr", b.socket_path, "watch", "w:", "--json",
                               "--initial"], stdout=subprocess.PIPE) as watcher:
            try:
                equal(json.loads(watcher.stdout.readline())["elements"], [{"field": "name", "value": "Ada"}])
                run(a, "HINCRBY w:user visits 2")
                equal(json.loads(watcher.stdout.readline())["elements"][1], {"field": "visits", "value": "2"})
                run(b, "DEL w:user")
                equal(json.loads(watcher.stdout.readline()), {"type": "change", "key": "w:user", "deleted": True})
            finally:
                watcher.terminate()


def expiry_events(cluster, a, b):
    def read_until(listener, *events):
        while listener.receive()[2].decode() not in events:
            pass

    for key, has_expired_before in (("x:new", False), ("x:reused", True)):
        with checks.case(f"a hash that expires together with its last field is reported as gone ({key})"), a.connect() as near:
            near.command("SUBSCRIBE", f"__keyspace@0__:{key}")
            if has_expired_before:
                run(a, f"HSET {key} old v", f"PEXPIRE {key} 200")
                read_until(near, "expired")
            run(a, "MULTI", f"HSETEX {key} EX 1 FIELDS 1 f v", f"EXPIRE {key} 1", "EXEC")
            read_until(near, "hset")
            read_until(near, "del", "expired")
    with checks.case("DBSIZE stops counting a hash when its last live field is deleted"), a.connect() as near, b.connect() as far:
        for client in near, far:
            client.command("SELECT", 9)
        near.pipeline([("HSET", "k", "kept", 1), ("HSETEX", "k", "PX", 100, "FIELDS", 1, "brief", 1)])
        swept = a.time_ms() + 3000
        wait_until(lambda: a.time_ms() > swept and far.command("DBSIZE") == 1, 30, "the sweep after the field's expiry", 0.2)
        near.command("HDEL", "k", "kept")
        wait_until(lambda: near.command("DBSIZE") == far.command("DBSIZE") == 0, 20, "an empty database")
    with checks.case("a string that arrives expired reports the end of the hash it replaces"), b.connect() as gone, b.connect() as kept:
        run(a, "HSET x:gone f v", "HSET x:kept f v")
        cluster.wait_equal()
        says(b, "node", "freeze")
        run(a, "SET x:gone v PX 100", "SET x:kept v PX 100")
        time.sleep(0.3)
        kept.command("SUBSCRIBE", "__keyspace@0__:x:kept")
        run(b, "HSET x:kept later v")
        read_until(kept, "hset")
        gone.command("SUBSCRIBE", "__keyspace@0__:x:gone")
        says(b, "node", "thaw")
        cluster.wait_equal()
        read_until(gone, "expired")
        read_until(kept, "expired")
        read_until(kept, "hset")
        equal([b.redis("HKEYS", key) for key in ("x:gone", "x:kept")], [[], [b"later"]])


def backup(a, folder):
    def contents(node):
        return [objects(node, "get", key) for key in ("user", "tags", "board", "hits")], node.redis("DBSIZE")

    with checks.case("a backup has all types"):
        write_each_type(a)
        expected = contents(a)
        says(a, "backup", folder / "backup")
        a.stop()
        says(a, "restore", folder / "backup", "--data-dir", folder / "restored")
        a.start(data_dir=str(folder / "restored")).wait_ready()
        equal(contents(a), expected)
        says(a, "verify")


with tempfile.TemporaryDirectory(prefix="starling-") as name:
    with Cluster(pathlib.Path(name, "pair"), 2) as pair:
        first, second = checks.nodes = pair.nodes
        pair.wait_linked()
        reading(first)
        differences(pair, first, second)
        conflicts(pair, first, second)
        events(first, second)
        expiry_events(pair, first, second)
    with Cluster(pathlib.Path(name, "alone"), 1) as alone:
        checks.nodes = alone.nodes
        backup(alone.nodes[0], pathlib.Path(name))
checks.end()
