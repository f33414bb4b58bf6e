"""Client-side caching: a client hears of every change of the keys that it has read, on whichever host it is made."""
import pathlib
import sys
import tempfile
import threading

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

checks = Checks()


def tracking(node, *options):
    client = node.connect(60)
    client.command("HELLO", 3)
    client.command("CLIENT", "TRACKING", "ON", *options)
    return client


def invalidated_until(client, last):
    """The keys of all invalidations before that of `last`."""
    keys = set()
    while last not in keys:
        kind, names = client.receive()
        equal(kind, b"invalidate")
        keys.update(names)
    return keys - {last}


def changes(cluster):
    a, b = cluster.nodes
    for make, read, change in [("PING", "GET k", "SET k v"), ("SET k v", "GET k", "DEL k"), ("SET k v", "TTL k", "EXPIRE k 1000"),
                               ("INCR k", "MGET other k", "INCR k"), ("HSET k f v g v", "HGETALL k", "HDEL k f"),
                               ("ZADD k 1 m", "ZRANGE k 0 -1", "ZINCRBY k 1 m"), ("SADD k m", "SCARD k", "RENAME k renamed")]:
        with checks.case(f"{read} is invalidated by {change} on another host"):
            a.redis("DEL", "k")
            a.redis(*make.split())
            cluster.wait_equal()
            with tracking(b) as client:
                client.command(*read.split())
                a.redis(*change.split())
                equal(client.receive(), [b"invalidate", [b"k"]])
    for host, writes, reply in [(a, ["SADD w m", "SREM w m"], None), (b, ["RPUSH w m", "LREM w 0 m"], None),
                                  (b, ["SET w v PX 1"], None), (b, ["SREM w m", "SADD w2 m"], [])]:
        with checks.case(f"after WATCH and {writes}, EXEC returns {reply}"), b.connect() as client, host.connect() as writer:
            client.command("WATCH", "w")
            for write in writes:
                writer.pipeline([write.split(), ("WAIT", 1, 0)])
            wait_until(lambda: not b.redis("EXISTS", "w"), 10, "the end of the key")
            equal(client.pipeline([("MULTI",), ("EXEC",)])[1], reply)
    for write in [("SET", "brief", "v", "PX", 300), ("HSETEX", "brief", "PX", 300, "FIELDS", 1, "f", "v")]:
        with checks.case(f"a TTL of {write[0]} invalidates its key, also if the writer skips its own writes"), tracking(b, "NOLOOP") as client:
            client.pipeline([("MULTI",), write, ("EXISTS", "brief"), ("EXEC",)])
            equal(client.receive(), [b"invalidate", [b"brief"]])
            equal(b.redis("EXISTS", "brief"), 0)


def missed_during_delete(node):
    written, heard, is_deleted = set(), set(), threading.Event()

    def write():
        while not is_deleted.wait(0.0003):
            written.add(key := b"o:%d" % len(written))
            other.send([("SET", key, 1)])

    with tracking(node, "BCAST", "PREFIX", "o:", "NOLOOP") as client, node.connect(60) as other:
        other.pipeline([("HINCRBY", "sums", number, 1) for number in range(9000)])
        (writer := threading.Thread(target=write, daemon=True)).start()
        client.send([("DEL", "sums")])
        while (reply := client.receive()) != 1:
            heard.update(reply[1])
        is_deleted.set()
        writer.join()
        other.send([("SET", "o:last", 1)])
        return written - heard - invalidated_until(client, b"o:last")


def modes(node):
    with checks.case("OPTIN tracks the next command, transaction or script"), tracking(node, "OPTIN") as client:
        yes = ("CLIENT", "CACHING", "YES")
        client.pipeline([("GET", "a"), yes, ("GET", "b"), ("GET", "c"), yes, ("MULTI",), ("PTTL", "d"), ("GET", "e"), ("EXEC",), ("GET", "f"),
                         yes, ("EVAL", "return redis.call('GET', 'g')", 0), yes, ("MGET", *range(5000), "z")])
        for key in "abcdefgz":
            node.redis("SET", key, 1)
        equal(invalidated_until(client, b"z"), {b"b", b"d", b"e", b"g"})
    with checks.case("BCAST reports the keys of its prefixes, but not its own writes"), tracking(node, "BCAST", "PREFIX", "p:", "NOLOOP") as client:
        client.pipeline([("SET", "p:own", 1), ("HSET", "p:hash", "f", 1, "g", 2), ("SET", "p:both", 1)])
        for key in "p:both", "q:other", "p:z":
            node.redis("SET", key, 2)
        equal(invalidated_until(client, b"p:z"), {b"p:both"})
    with checks.case("NOLOOP reports what others write during a long delete"):
        for _ in range(3):
            equal(missed_during_delete(node), set())
    with checks.case("the invalidation of an own write arrives together with its reply"), tracking(node) as client:
        for number in range(200):
            client.command("GET", "own")
            client.send([("SET", "own", number)])
            contains(client.socket.recv(1000), b"+OK", b"invalidate")
    with checks.case("REDIRECT reaches a subscriber of RESP2, and says when that has gone"), node.connect() as listener:
        number = listener.command("CLIENT", "ID")
        listener.command("SUBSCRIBE", "__redis__:invalidate")
        with tracking(node, "REDIRECT", number) as client:
            client.command("MGET", "r", "s")
            node.redis("SET", "r", 1)
            equal(listener.receive(), [b"message", b"__redis__:invalidate", [b"r"]])
            listener.close()
            wait_until(lambda: b"broken_redirect" in client.command("CLIENT", "TRACKINGINFO")[b"flags"], 30, "the end of the listener")
            node.redis("SET", "s", 1)
            equal(client.receive(), [b"tracking-redir-broken", number])
    with checks.case("a listener has gone with its QUIT, even while its socket is open"), node.connect() as listener:
        number = listener.command("CLIENT", "ID")
        with tracking(node, "REDIRECT", number) as client:
            client.command("GET", "r")
            listener.command("QUIT")
            assert b"broken_redirect" in client.command("CLIENT", "TRACKINGINFO")[b"flags"]
            node.redis("SET", "r", 2)
            equal(client.receive(), [b"tracking-redir-broken", number])


def limits(node):
    long_keys = [b"%04d" % number * 1000 for number in range(3000)]
    wait_until(lambda: b"tracking_total_keys:0" in node.redis("INFO", "stats"), 30, "an empty table after the last client")
    with checks.case("a key that leaves the full table is invalidated"), tracking(node) as client:
        evicted = 0
        for key in [*long_keys, None]:
            client.send([("EXISTS", key) if key else ("PING",)])
            while isinstance(client.receive(), list):
                evicted += 1
        assert evicted > 1000
        contains(node.redis("INFO", "stats").decode(), f"tracking_total_keys:{len(long_keys) - evicted}\r")
    with checks.case("a client that does not read stays connected, and must drop its whole cache"), tracking(node, "BCAST") as client:
        with node.connect(60) as writer:
            for _ in range(3):
                writer.pipeline([("SET", key, 1) for key in long_keys])
        while client.receive() != [b"invalidate", None]:
            pass


with tempfile.TemporaryDirectory(prefix="starling-") as scratch, Cluster(pathlib.Path(scratch, "c"), 2) as two:
    checks.nodes = two.nodes
    changes(two)
    two.nodes[1].stop()
    modes(two.nodes[0])
    limits(two.nodes[0])
checks.end()
