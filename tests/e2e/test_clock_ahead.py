"""A host boots with a clock that is a day ahead, while no other can tell it, and takes writes. Then its clock is set right.
It must take writes again within seconds, its early writes must never win by themselves, and none of them may be lost.
Then the clocks of all hosts are ahead together, and are set right: writes go on, and nothing is set aside."""
import contextlib
import pathlib
import sys
import tempfile
import time

import redis

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from procedures import follow  # noqa: E402
from shifted_clock import DAY_NS, Clock  # noqa: E402

checks = Checks()


def refuses(node):
    """Why the node takes no write now; empty: it takes them."""
    try:
        redis.Redis(port=node.redis_port).set("probe", "1")
    except redis.RedisError as error:
        return str(error)
    return ""


def writes_anew(node, former):
    with contextlib.suppress(OSError):  # The process restarts.
        return not refuses(node) and node.status()["id"] != former


def main():
    with tempfile.TemporaryDirectory(prefix="starling-") as name, \
            Cluster(pathlib.Path(name, "cluster"), 2) as cluster:
        a, b = checks.nodes = cluster.nodes
        clock = Clock(pathlib.Path(name))
        cluster.wait_linked()
        a.redis("SET", "configuration", "old")
        a.redis("INCRBY", "hits", 100)
        cluster.wait_equal()
        b.redis("XGROUP", "CREATE", "log", "g", 0, "MKSTREAM")
        read_log = ("XREADGROUP", "GROUP", "g", "w", "STREAMS", "log", ">")
        cluster.wait_equal()
        former = b.status()["id"]
        for node in cluster.nodes:
            node.stop()
        with checks.case("alone with a wrong clock, a node takes writes"):
            clock.set_ahead(DAY_NS)
            cluster.wrapper[:] = clock.wrapper()
            b.start().wait_ready()
            b.redis("SET", "configuration", "by the host ahead")
            b.redis("SET", "only here", "by the host ahead")
            for words in (("HSET", "user", "name", "Ada"), ("EXPIRE", "user", 1000), ("ZADD", "board", 1.5, "ada"),
                          ("INCRBY", "hits", 5), ("SADD", "retyped", "m"), ("RPUSH", "jobs", 1, 2), ("XADD", "log", "*", "n", 1), read_log,
                          ("XADD", "new log", "*", "n", 1)):
                b.redis(*words)
        with checks.case("when the clock is set right, it refuses writes and says what can be done"):
            clock.set_ahead(0)
            contains(wait_until(lambda: refuses(b), 10, "a refusal"), "ms behind what this node has stamped", "starling meet")
        with checks.case("as soon as a member confirms the clock, it goes on under a new id"):
            cluster.wrapper.clear()
            a.start().wait_ready()
            wait_until(lambda: writes_anew(b, former), 20, lambda: f"writes again:\n{b.log_tail()}")
            contains(b.log(), "its clock was far ahead when it wrote, and is right now")
            cluster.wait_equal()
        with checks.case("what it stamped ahead does not win, and waits on the rescue list"):
            for node in cluster.nodes:
                equal(node.redis("GET", "configuration"), b"old", node.name)
                equal(node.redis("GET", "only here"), None, node.name)
            listed = b.cli("rescue", "list", check=True).stdout
            contains(listed, "configuration", "only here")
            b.redis("SET", "configuration", "the real last word")
            applied = b.cli("rescue", "apply", "only here", "--yes")
            equal(applied.returncode, 0, applied.stdout + applied.stderr)
            cluster.wait_equal()
            equal(a.redis("GET", "configuration"), b"the real last word")
            equal(a.redis("GET", "only here"), b"by the host ahead")
        with checks.case("elements on the list are added to their keys, and increments to their counters"):
            contains(b.cli("rescue", "list", check=True).stdout, "user (field name)", "TTL", "hits (increments of ", "jobs (item right:")
            b.redis("HSET", "retyped", "f", "v")
            b.cli("rescue", "apply", "user", "hits", "jobs", "log", "new log", "--yes", check=True)
            contains(b.cli("rescue", "apply", "retyped", "--yes").stdout, "another type")
            contains(b.cli("rescue", "discard", "retyped", "--yes", check=True).stdout, "1 discarded")
            follow({"here": b}, "members.md", "The rescue list", **{"cart:8123": "board --yes"})
            cluster.wait_equal()
            equal((a.redis("HGET", "user", "name"), a.redis("ZSCORE", "board", "ada"), a.redis("GET", "hits")),
                  (b"Ada", b"1.5", b"105"))
            equal((a.redis("LRANGE", "jobs", 0, -1), a.redis("XRANGE", "log", "-", "+")[0][1]), ([b"1", b"2"], [b"n", b"1"]))
            assert b.redis(*read_log), "the group has skipped the entry"
            assert a.redis("TTL", "user") > 0
            b.cli("verify", check=True)
        with checks.case("if all clocks were ahead, writes go on above the early ones, and nothing is set aside"):
            cluster.wrapper[:] = clock.wrapper()
            for node in cluster.nodes:
                node.stop()
                node.start().wait_ready()
            cluster.wait_linked()
            ids = [node.status()["id"] for node in cluster.nodes]
            clock.set_ahead(DAY_NS)
            for node in cluster.nodes:
                wait_until(lambda node=node: not refuses(node), 10, "a write with the clock ahead")
            a.redis("SET", "configuration", "early")
            clock.set_ahead(0)
            for node in cluster.nodes:
                wait_until(lambda node=node: not refuses(node), 10, "a write with the clock set right")
            b.redis("SET", "configuration", "late")
            wait_until(lambda: a.redis("GET", "configuration") == b"late", 10, "the late write on a")
            began = time.monotonic()
            b.redis("SET", "short", "lived", "PX", "1500")
            assert b.redis("EXISTS", "short") == 1 or time.monotonic() - began > 1.4, "the key has expired early"
            wait_until(lambda: b.redis("EXISTS", "short") == 0, 3, "the end of a TTL")
            equal([node.status()["id"] for node in cluster.nodes], ids)
    checks.end()


if __name__ == "__main__":
    main()
