"""Removals and copies that are too large for one call run in parts. Clients see all of them or nothing, also after a kill."""
import pathlib
import select
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

SIZE = 9000  # With 32 MiB, one call cannot change this many members.
LATER = 4_000_000_000
checks = Checks()


def fill(client, key, numbers, score=lambda number: number):
    equal(client.command("ZADD", key, *(word for number in numbers for word in (score(number), f"{number:05}"))), len(numbers))


def members(client, key):
    return [int(name) for name in client.command("ZRANGE", key, 0, -1)]


def on_one_node(node):
    client = node.connect(120)
    with checks.case("large ranges are removed by score, rank and name"):
        for command, first, last in (("ZREMRANGEBYSCORE", "(0", SIZE - 2), ("ZREMRANGEBYRANK", 1, -2),
                                     ("ZREMRANGEBYLEX", "(00000", f"[{SIZE - 2:05}")):
            fill(client, command, range(SIZE), (lambda _: 0) if "LEX" in command else int)
            equal(client.command(command, command, first, last), SIZE - 2)
            equal(members(client, command), [0, SIZE - 1])

    with checks.case("a transaction moves a large hash over another type, with its TTLs; a command beyond a limit fails alone"):
        client.pipeline([("HSET", "wide", field, "v" * 200_000) for field in range(30)])
        client.pipeline([("HEXPIREAT", "wide", LATER, "FIELDS", 1, 7), ("EXPIREAT", "wide", LATER + 1), ("SET", "text", 1)])
        replies = client.pipeline([("MULTI",), ("RENAME", "wide", "text"), ("INCR", "once"), ("HGETALL", "text"), ("MOVE", "text", 1),
                                   ("EXISTS", "wide", "text"), ("SELECT", 1), ("HLEN", "text"), ("EXEC",)])[-1]
        contains(str(replies.pop(2)), "HSCAN")
        equal(replies, ["OK", 1, 1, 0, "OK", 30])
        equal(client.pipeline([("HEXPIRETIME", "text", "FIELDS", 2, 7, 8), ("EXPIRETIME", "text"), ("SELECT", 0)]),
              [[LATER, -1], LATER + 1, "OK"])

    with checks.case("after a kill the node finishes the transaction before it serves its keys"):
        fill(client, "online", range(SIZE))
        script = client.command("SCRIPT", "LOAD", "return redis.call('INCR', KEYS[1])")
        client.send([("MULTI",), ("INCR", "before"), ("RENAME", "online", "board"), ("ZREMRANGEBYSCORE", "board", 2, "inf"),
                     ("EVALSHA", script, 1, "after"), ("EXEC",)])
        wait_until(lambda: node.redis("KEYS", "board"), 60, "the first parts", interval=0)
        node.kill()
        client = node.start().wait_ready().connect(120)
        equal(client.pipeline([("GET", "after"), ("GET", "before"), ("EXISTS", "online")]), [b"1", b"1", 0])
        equal(members(client, "board"), [0, 1])


def on_two_nodes(cluster):
    here, there = (node.connect(120) for node in cluster.nodes)
    with checks.case("a peer never misses a member that is in a large set before and after RENAME"):
        fill(here, "list", range(SIZE - 10, SIZE + 10))
        here.pipeline([("EXPIREAT", "list", LATER), ("ZINCRBY", "list", 1, "99999")])
        fill(here, "new", range(SIZE))
        cluster.wait_equal()
        here.send([("RENAME", "new", "list")])

        def is_renamed():
            assert there.command("ZSCORE", "list", f"{SIZE - 1:05}") is not None
            return not there.command("EXISTS", "new")
        wait_until(is_renamed, 120, "the end of RENAME", interval=0.002)
        equal(here.receive(), "OK")
        cluster.wait_equal()
        for client in here, there:
            equal((members(client, "list") == list(range(SIZE)), client.command("TTL", "list")), (True, -1))

    with checks.case("a large copy also ends older members that its host had not seen"):
        cluster.nodes[1].cli("node", "freeze", check=True)
        there.command("ZADD", "copy", 0, "unseen")
        equal(here.command("COPY", "list", "copy"), 1)
        cluster.nodes[1].cli("node", "thaw", check=True)
        cluster.wait_equal()
        equal([client.command("ZCARD", "copy") for client in (here, there)], [SIZE, SIZE])
        cluster.nodes[0].cli("node", "verify", check=True)


def with_pushing_peer(cluster):
    here, there = (node.connect(120) for node in cluster.nodes)

    def pushes_refused_during(command, key, *arguments):
        here.pipeline([("RPUSH", key, *["done"] * (SIZE // 3))] * 4 + [("RPUSH", key, "kept"), ("WAIT", 1, 0)])
        before = cluster.nodes[0].status()["counters"]["rumours_refused"]
        here.send([(command, key, *arguments)])
        while not select.select([here.socket], [], [], 0.001)[0]:
            there.command("RPUSH", key, "new")
        here.receive()
        equal(here.command("LINDEX", key, 0), b"kept")
        return cluster.nodes[0].status()["counters"]["rumours_refused"] - before

    with checks.case("a list takes the items of a peer during a large LREM, but defers them during a large LTRIM"):
        equal(pushes_refused_during("LREM", "jobs", 0, "done"), 0)
        # A slow peer can miss one trim.
        assert any(pushes_refused_during("LTRIM", f"log:{attempt}", SIZE // 3 * 4, -1) for attempt in range(10))


def with_long_script(node):
    script = "local n = 0 for i = 1, 10000 do n = n + redis.call('HINCRBY', 'token:' .. i, 'seen', 1) end return n"
    with checks.case("a script increments 10,000 hashes, also when they are on disk"):
        equal(node.redis("EVAL", script, 0, timeout=120), 10_000)
        node.stop()
        equal(node.start().wait_ready().redis("EVAL", script, 0, timeout=120), 20_000)


with tempfile.TemporaryDirectory(prefix="starling-") as folder:
    with Cluster(pathlib.Path(folder, "one"), 1, settings={"memory": "32MiB"}) as small:
        checks.nodes = small.nodes
        on_one_node(small.nodes[0])
    with Cluster(pathlib.Path(folder, "two"), 2) as pair:
        checks.nodes = pair.nodes
        on_two_nodes(pair)
        pair.nodes[1].stop()
        with_long_script(pair.nodes[0])
    with Cluster(pathlib.Path(folder, "lists"), 2, settings={"memory": "32MiB"}) as pair:
        checks.nodes = pair.nodes
        with_pushing_peer(pair)
checks.end()
