"""Conflict rules by key prefix: after a partition all nodes read the same value, made of the writes that nobody had seen. One write
by anybody settles them. Rules are added, tried, ended, and kept from an operator's own decisions."""
import contextlib
import json
import pathlib
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

checks = Checks()

# Prefix, rule, what edge-a and edge-b write, what all read.
CASES = [
    ("max:", ["max"], "9", "10", b"10"),
    ("min:", ["min"], "1.10.0", "1.9.3", b"1.9.3"),
    ("cart:", ["union"], "tea\nsalt", "tea\nrice", b"tea\nsalt\nrice"),
    ("tags:", ["union"], '["x","y"]', '["y","z"]', b'["x","y","z"]'),
    ("user:", ["merge-json"], '{"name":"Ann","at":{"city":"Ulm"}}', '{"mail":"a@b","at":{"zip":1}}',
     b'{"at":{"city":"Ulm","zip":1},"mail":"a@b","name":"Ann"}'),
    ("price:", ["prefer", "--prefer", "edge-a"], "100", "200", b"100"),
    ("plain:", None, "first", "second", b"second"),
]


def precedents(node):
    shown = json.loads(node.cli("conflicts", "rules", "list", "--json", check=True).stdout)
    return {one["prefix"]: one for one in shown["rules"] if one["in_force"]}, shown["advice"]


def wait_for_rules(cluster, prefixes):
    wait_until(lambda: all(set(precedents(node)[0]) == set(prefixes) for node in cluster.nodes), 20, "rules on all nodes")


def siblings(node):
    return json.loads(node.cli("status", "--json", check=True).stdout)["siblings"]


def clock(node):
    ms, logical = node.status()["hlc"].split("+")
    return int(ms), int(logical)


def apart(cluster, here, there):
    """Runs commands on edge-a while it is cut off, then later ones on edge-b, and waits until all hold the same."""
    a, b = cluster.nodes[:2]
    cluster.partition([a.name], [node.name for node in cluster.nodes[1:]])
    for command in here:
        a.redis(*command)
    written = clock(a)
    wait_until(lambda: clock(b) > written, 10, "the clock of edge-b to pass that of edge-a")
    for command in there:
        b.redis(*command)
    cluster.heal()
    cluster.wait_linked()
    cluster.wait_equal()


def read_by_all(cluster, key):
    values = {node.redis("GET", key) for node in cluster.nodes}
    equal(len(values), 1, f"different values of {key}: {values}")
    return values.pop()


@contextlib.contextmanager
def watching(node, key):
    """Checks that CLIENT TRACKING and WATCH both notice that the key has changed within the block."""
    with node.connect() as client, node.connect() as listener:
        client.command("CLIENT", "TRACKING", "ON", "REDIRECT", listener.command("CLIENT", "ID"))
        listener.command("SUBSCRIBE", "__redis__:invalidate")
        client.command("WATCH", key)
        client.command("GET", key)
        yield
        equal(listener.receive(), [b"message", b"__redis__:invalidate", None], "the invalidation of all keys")
        client.command("MULTI")
        equal(client.command("EXEC"), None, "the reply to EXEC")


def main(folder):
    with Cluster(folder / "c", 3) as cluster:
        a, b, c = checks.nodes = cluster.nodes
        cluster.wait_linked()

        with checks.case("a rule that is wrong is refused by name"):
            for words, said in [(("add", "newest", "--prefix", "x"), "there is no rule newest"),
                                (("add", "max"), "--prefix is required"),
                                (("add", "prefer", "--prefix", "x"), "PREFER is required"),
                                (("add", "prefer", "--prefix", "x", "--prefer", "nobody"), "there is no member nobody"),
                                (("add", "max", "--prefix", "x", "--until", "soon"), "not a date"),
                                (("revoke", "12"), "there is no active conflict rule 12")]:
                done = a.cli("conflicts", "rules", *words)
                equal(done.returncode, 2, done.stdout + done.stderr)
                contains(done.stderr, said)

        with checks.case("all nodes read the same value, made as the rule says"):
            for prefix, rule, *_ in CASES:
                if rule:
                    a.cli("conflicts", "rules", "add", *rule, "--prefix", prefix, check=True)
            wait_for_rules(cluster, [prefix for prefix, rule, *_ in CASES if rule])
            apart(cluster, [("SET", prefix + "1", ours) for prefix, _, ours, _, _ in CASES],
                  [("SET", prefix + "1", theirs) for prefix, _, _, theirs, _ in CASES])
            for prefix, _, _, _, expected in CASES:
                equal(read_by_all(cluster, prefix + "1"), expected, prefix)
            equal([siblings(node) for node in cluster.nodes], [6] * 3, "siblings on each node")
            equal(a.redis("STRLEN", "cart:1"), 13)
            equal(a.redis("MGET", "max:1", "plain:1"), [b"10", b"second"])

        with checks.case("why names no winner when a rule decides"):
            said = b.cli("why", "price:1", check=True).stdout
            contains(said, "All members agree; a conflict rule decides", "(prefer of 2 writes)")
            assert "wins" not in said, said

        with checks.case("a merged value is not replaced by one of its parts"):
            contains(a.cli("conflicts", "show", "cart:1", check=True).stdout, "A conflict rule kept", "get cart:1")
            for key in "cart:1", "user:1":
                done = a.cli("conflicts", "restore", key)
                equal(done.returncode, 2, done.stdout + done.stderr)
                contains(done.stderr, "--value")
            equal(a.redis("GET", "cart:1"), b"tea\nsalt\nrice")

        with checks.case("a write that the rule does not merge with another can be restored"):
            lost = {"cart:large": ("a" * 150_000, "b" * 150_000), "user:bad": ("{", '{"b": 1}'), "user:good": ('{"a": 1}', "{"),
                    "cart:alone": ("a", "b"), "cart:settled": ("a", "b")}
            apart(cluster, [("SET", key, ours) for key, (ours, _) in lost.items()] + [("SET", "cart:fits", "a" * 100_000)],
                  [("SET", key, theirs) for key, (_, theirs) in lost.items()] + [("DEL", "cart:alone"), ("SET", "cart:fits", "b" * 100_000)])
            a.redis("SET", "cart:settled", "c")
            exits = {key: a.cli("conflicts", "restore", key).returncode for key in [*lost, "cart:fits"]}
            a.cli("conflicts", "restore", "cart:fits", "--value", "ab", check=True)
            values = a.redis("MGET", *exits)
            a.redis("DEL", *exits)
            equal(exits, dict.fromkeys(lost, 0) | {"cart:fits": 2})
            assert values == [ours.encode() for ours, _ in lost.values()] + [b"ab"]

        with checks.case("restore discards neither a union that equals the winner, nor a collection that has replaced the string"):
            keys = "cart:superset", "now:hash"
            apart(cluster, [("SET", key, "tea") for key in keys], [("SET", key, "tea\nsalt") for key in keys])
            a.redis("DEL", "now:hash")
            a.redis("HSET", "now:hash", "f", "v")
            refusals = [a.cli("conflicts", "restore", *words).stderr for words in (keys[:1], keys[1:], (keys[1], "--value", "v"))]
            left = a.redis("GET", "cart:superset"), a.redis("TYPE", "now:hash")
            a.redis("DEL", *keys)
            for refusal, reason in zip(refusals, ("a conflict rule merges", "different type", "different type")):
                contains(refusal, reason)
            equal(left, (b"tea\nsalt", "hash"))

        with checks.case("a value given by hand keeps the current TTL, and a restored write has its own"):
            end = a.time_ms() + 600_000
            keys = "ttl:lasting", "ttl:longer", "ttl:deleted", "ttl:restored"
            apart(cluster, [*(("SET", key, "apple", "PXAT", end) for key in keys),
                            ("HSET", "ttl:hash", "f", "apple"), ("PEXPIREAT", "ttl:hash", end), ("HSET", "ttl:field", "f", "apple"),
                            ("ZADD", "ttl:scores", 1, "m"), ("SET", "ttl:over", "apple", "PX", 4000),
                            ("HSET", "ttl:session", "role", "admin"), ("PEXPIRE", "ttl:session", 4000)],
                  [*(("SET", key, "pear") for key in (*keys, "ttl:over")), ("PEXPIREAT", "ttl:longer", end + 1000), ("DEL", "ttl:deleted"),
                   ("HSET", "ttl:hash", "f", "pear"), ("HSET", "ttl:field", "f", "pear"), ("ZADD", "ttl:scores", 2, "m"),
                   ("HPEXPIREAT", "ttl:field", end, "FIELDS", 1, "f"), ("HSET", "ttl:session", "role", "guest")])
            over = a.time_ms() + 4000
            hash_end = a.redis("PEXPIRETIME", "ttl:hash")
            for words in *((key,) for key in keys[:3]), ("ttl:hash", "f"), ("ttl:field", "f"), ("ttl:scores", "m"):
                a.cli("conflicts", "restore", *words, "--value", "7", check=True)
            a.cli("conflicts", "restore", "ttl:restored", check=True)
            wait_until(lambda: a.time_ms() > over, 20, "the lost value to expire")
            for key in "ttl:over", "ttl:session":
                contains(a.cli("conflicts", "restore", key).stderr, "the lost value has expired")
            a.cli("conflicts", "restore", "ttl:over", "--value", "7", check=True)
            equal([*(a.redis("PEXPIRETIME", key) for key in (*keys, "ttl:over", "ttl:hash")), a.redis("HPEXPIRETIME", "ttl:field", "FIELDS", 1, "f")],
                  [-1, end + 1000, -1, end, -1, hash_end, [end]])
            equal(a.redis("MGET", *keys, "ttl:over"), [b"7", b"7", b"7", b"apple", b"7"])
            equal([a.redis("HGET", "ttl:hash", "f"), a.redis("HGET", "ttl:field", "f"), a.redis("ZSCORE", "ttl:scores", "m")], [b"7"] * 3)

        with checks.case("a rule that is in force already is not added again"):
            known = precedents(b)[0]["max:"]["id"]
            contains(b.cli("conflicts", "rules", "add", "max", "--prefix", "max:", check=True).stdout, known)

        with checks.case("also after a restart"):
            c.stop()
            c.start().wait_ready()
            cluster.wait_linked()
            cluster.wait_equal()
            equal(read_by_all(cluster, "cart:1"), b"tea\nsalt\nrice")

        with checks.case("a delete removes what it had seen, and the rest stays"):
            a.redis("SET", "cart:2", "tea")
            cluster.wait_equal()
            apart(cluster, [("SET", "cart:2", "tea\nsalt")], [("DEL", "cart:2")])
            equal(read_by_all(cluster, "cart:2"), b"tea\nsalt")
            for node in cluster.nodes:
                equal(sorted(node.redis("KEYS", "cart:*")), [b"cart:1", b"cart:2"])
                equal(node.redis("EXISTS", "cart:2"), 1)

        with checks.case("one write by anybody settles it"):
            c.redis("SET", "max:1", "3")
            c.redis("DEL", "cart:1", "cart:2", "tags:1")
            c.redis("APPEND", "user:1", "!")
            c.redis("SET", "price:1", "150")
            cluster.wait_equal()
            equal(read_by_all(cluster, "max:1"), b"3")
            equal(read_by_all(cluster, "cart:1"), None)
            equal([siblings(node) for node in cluster.nodes], [1] * 3, "siblings on each node")
            c.redis("EXPIRE", "min:1", "600")  # Changes both writes, and settles nothing.
            cluster.wait_equal()
            equal(read_by_all(cluster, "min:1"), b"1.9.3")
            equal([int(node.redis("TTL", "min:1")) > 500 for node in cluster.nodes], [True] * 3, "the new TTL")
            c.redis("GETSET", "min:1", "2")
            cluster.wait_equal()
            equal(read_by_all(cluster, "price:1"), b"150")
            equal([siblings(node) for node in cluster.nodes], [0] * 3, "siblings on each node")

        with checks.case("precedents test shows what a rule would have changed"):
            apart(cluster, [("MSET", "stock:1", "7", "stock:2", "4")], [("MSET", "stock:1", "5", "stock:2", "6")])
            shown = a.cli("conflicts", "rules", "test", "max", "--prefix", "stock:", check=True)
            contains(shown.stdout, "stock:1")
            assert "stock:2" not in shown.stdout, shown.stdout
            contains(shown.stdout + shown.stderr, "1 conflict of 2")

        with checks.case("a decision by hand can become the rule"):
            done = a.cli("conflicts", "restore", "stock:1", "--always", "--prefix", "stock:", check=True)
            contains(done.stdout, "now follow the rule max")
            cluster.wait_equal()
            equal(read_by_all(cluster, "stock:1"), b"7")
            wait_until(lambda: "stock:" in precedents(c)[0], 20, "the new rule on edge-c")
            equal(precedents(c)[0]["stock:"]["after"], "stock:1")

        with checks.case("a rule ends when it is revoked"):
            done = b.cli("conflicts", "rules", "revoke", precedents(b)[0]["stock:"]["id"], check=True)
            contains(done.stdout, "was revoked")
            wait_until(lambda: all("stock:" not in precedents(node)[0] for node in cluster.nodes), 20, "the end of the rule")
            apart(cluster, [("SET", "stock:3", "7")], [("SET", "stock:3", "5")])
            equal(read_by_all(cluster, "stock:3"), b"5")

        with checks.case("after thirty decisions a rule is proposed"):
            keys = [f"seat:{number}" for number in range(31)]
            apart(cluster, [("SET", key, "a\nb") for key in keys], [("SET", key, "b\nc") for key in keys])
            for key in keys[:29]:
                a.cli("conflicts", "restore", key, "--value", "a\nb\nc", check=True)
            wait_until(lambda: a.cli("conflicts", "rules", "list").returncode == 0, 5, "a list")
            equal(precedents(a)[1], [])
            for key in keys[29:]:
                a.cli("conflicts", "restore", key, check=True)
            wait_until(lambda: any(one["decisions"] == 31 for one in precedents(a)[1]), 10, "advice after all decisions")
            advice = precedents(a)[1][0]
            equal((advice["rule"], advice["hits"], advice["decisions"], advice["prefix"]), ("union", 29, 31, "seat:"))
            contains(a.cli("conflicts", "rules", "list").stderr, "in 29 of 31 conflicts", "starling conflicts rules add union")

        with checks.case("increments last as long as the combined value, also if it gets a new TTL concurrently"):
            quota_end = a.time_ms() + 30_000
            apart(cluster, [("SET", "max:quota", 100, "PXAT", quota_end)], [("SET", "max:quota", 100, "PXAT", quota_end - 1000)])
            apart(cluster, [("DECRBY", "max:quota", 30)], [("EXPIRE", "max:quota", 600)])

            end = a.time_ms() + 20_000
            apart(cluster, [("SET", "max:stock", 100), ("SET", "max:limit", 5, "PXAT", end + 600_000), ("SET", "max:kept", 100)],
                  [("SET", "max:stock", 1, "PXAT", end), ("SET", "max:limit", 0), ("DEL", "max:limit"),
                   ("SET", "max:kept", 1), ("EXPIRE", "max:kept", 600)])
            equal((a.redis("DECRBY", "max:stock", 30), a.redis("DECR", "max:stock"), a.redis("INCR", "max:limit")), (70, 69, 6))
            cluster.wait_equal()
            for node in cluster.nodes:
                equal((node.redis("TTL", "max:stock"), node.redis("TTL", "max:kept")), (-1, -1))
                assert 0 < node.redis("TTL", "max:limit") <= 625
            wait_until(lambda: all(node.time_ms() > end + 2000 for node in cluster.nodes), 60, "the shorter TTL to run out", 0.5)
            equal(read_by_all(cluster, "max:stock"), b"69")
            a.redis("PEXPIRE", "max:stock", 1)
            wait_until(lambda: b.redis("GET", "max:stock") is None, 20, "both values and the increments to expire")

            wait_until(lambda: all(node.time_ms() > quota_end + 2000 for node in cluster.nodes), 60, "the old TTL to run out", 0.5)
            equal(read_by_all(cluster, "max:quota"), b"70")

        with checks.case("a sibling and its increments expire with one event"), a.connect() as listener:
            apart(cluster, [("SET", "max:once", 5)], [("SET", "max:once", 0), ("DEL", "max:once")])
            equal(a.redis("INCR", "max:once"), 6)
            listener.command("SUBSCRIBE", "__keyspace@0__:max:once")
            a.redis("PEXPIRE", "max:once", 500)
            while listener.receive()[2] != b"expired":
                pass
            a.redis("SET", "max:once", 1)
            equal(listener.receive()[2], b"set")

        with checks.case("why notices that a member lacks a sibling or a rule"):
            def why(key):
                report = json.loads(b.cli("why", key, "--json").stdout)
                return report["equal"], report.get("kind"), {row["verdict"] for row in report["members"]}

            apart(cluster, [("SET", "max:turned", 9)], [("SET", "max:turned", 1)])
            a.cli("node", "freeze", check=True)
            a.redis("MSET", "max:shown", 9, "max:hidden", 0)
            written = clock(a)
            wait_until(lambda: clock(b) > written, 10, "the clock of edge-b to pass that of edge-a")
            b.redis("MSET", "max:shown", 1, "max:hidden", 1)
            keys = "max:shown", "max:hidden", "max:turned"
            wait_until(lambda: c.redis("MGET", *keys) == [b"1", b"1", b"9"], 20, "the later writes on edge-c")
            unmerged = why("max:shown")
            c.cli("node", "freeze", check=True)
            a.cli("node", "thaw", check=True)
            b.cli("conflicts", "rules", "add", "min", "--prefix", "max:turned", check=True)
            wait_until(lambda: all(node.redis("MGET", *keys) == [b"9", b"1", b"1"] for node in (a, b)), 60, "the merge")
            merged = [why(key) for key in keys]
            c.cli("node", "thaw", check=True)
            cluster.wait_equal()
            equal([unmerged, *merged], [(False, kind, {"ruled"}) for kind in ("value", "value", "invisible", "value")])
            equal(why("max:shown"), (True, None, {"ruled"}))

        with checks.case("a preferred host is replaced, and its values still win"):
            apart(cluster, [("SET", "price:vat", "19")], [("SET", "price:vat", "default")])
            former = a.status()["id"]
            a.cli("cluster", "leave", "--yes", check=True)
            a.stop()
            wait_until(lambda: f"prefers {former}" in c.cli("doctor").stdout, 30, "a warning", 0.5)
            add = "conflicts", "rules", "add", "prefer", "--prefix", "price:", "--prefer"
            equal(c.cli(*add, c.name, check=True).stdout, c.cli(*add, c.name, check=True).stdout)
            assert "prefers" not in c.cli("doctor").stdout
            equal(c.redis("GET", "price:vat"), b"19")

        with checks.case("adding a revoked rule again restores its values, even for a former member"):
            with watching(c, "price:vat"):
                while rule := precedents(c)[0].get("price:"):
                    contains(c.cli("conflicts", "rules", "revoke", rule["id"], check=True).stderr, "adding the rule again")
                wait_until(lambda: c.redis("GET", "price:vat") == b"default", 20, "the later value")
            with watching(c, "price:vat"):
                c.cli(*add, former, check=True)
                wait_until(lambda: c.redis("GET", "price:vat") == b"19", 20, "the preferred value")
    checks.end()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="starling-") as directory:
        main(pathlib.Path(directory))
