"""What hosts get when they change one hash, set, sorted set or counter without hearing of each other, and what
one host does with keys that are too large for one call."""
import concurrent.futures
import pathlib
import random
import sys
import tempfile
import threading
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster  # noqa: E402
from resp import ReplyError  # noqa: E402

LATER = int(time.time()) + 100_000
# A sentence; commands before the partition; during it, on host a; then on host b; a command, and its reply on both hosts afterwards.
AT_ONCE = [
    ("writes of different fields are all kept", "", "HSET k a 1", "HSET k b 2", "HGETALL k", "a 1 b 2"),
    ("of two writes of a field the later one wins", "", "HSET k f 1", "HSET k f 2", "HGETALL k", "f 2"),
    ("a later HDEL wins", "HSET k f 0 g 0", "HSET k f 1", "HDEL k f", "HGETALL k", "g 0"),
    ("a later SADD wins, even of a member that was there", "SADD k m", "SREM k m", "SADD k m", "SMEMBERS k", "m"),
    ("a later ZREM wins", "ZADD k 1 m 2 n", "ZADD k 5 m", "ZREM k m", "ZRANGE k 0 -1 WITHSCORES", "n 2"),
    ("DEL removes earlier elements that it had not seen", "SADD k m", "SADD k n", "DEL k", "EXISTS k", "0"),
    ("DEL leaves later elements", "HSET k f 0", "DEL k", "HSET k g 1", "HGETALL k", "g 1"),
    ("SET replaces earlier elements", "", "SADD k m", "SET k text", "GET k", "text"),
    ("a set hides a hash, even a later one", "", "SADD k m", "HSET k f 1", "TYPE k", "set"),
    ("of two TTLs the later one wins", "SADD k m", f"EXPIREAT k {LATER + 9}", f"EXPIREAT k {LATER}", "EXPIRETIME k",
     str(LATER)),
    ("a later PERSIST wins", f"SADD k m; EXPIREAT k {LATER}", f"EXPIREAT k {LATER + 9}", "PERSIST k", "TTL k", "-1"),
    ("a TTL holds for elements that it had not seen", "SADD k m", "SADD k n", "PEXPIRE k 1", "EXISTS k", "0"),
    ("all increments count", "SET k 10", "INCR k; INCRBYFLOAT k 0.5", "DECRBY k 4", "GET k", "7.5"),
    ("so do those of a field", "", "HINCRBY k f 2", "HINCRBY k f 3", "HGETALL k", "f 5"),
    ("and of a score", "ZADD k 1 m 4 n", "ZINCRBY k 2 m", "ZINCRBY k 2 m", "ZRANGE k 0 -1 WITHSCORES", "n 4 m 5"),
    ("SET replaces only the increments that it had seen", "INCRBY k 10", "INCR k", "SET k 100", "GET k", "101"),
    ("the later stored result replaces the other as a whole", "SADD k1 m; SADD k2 n", "SUNIONSTORE k k1", "SUNIONSTORE k k2",
     "SMEMBERS k", "n"),
    ("so does the later copy", "HSET k f 0; HSET k1 g 1; HSET k2 h 2", "COPY k1 k REPLACE", "RENAME k2 k", "HGETALL k", "h 2"),
    ("both hosts may pop the same member", "ZADD k 1 m 2 n", "ZPOPMIN k", "ZPOPMIN k", "ZRANGE k 0 -1", "n"),
    ("HSETNX may succeed on both hosts", "", "HSETNX k f 1", "HSETNX k f 2", "HGET k f", "2"),
    ("RENAME moves a plain number", "INCRBY k1 5", "INCR k1", "RENAME k1 k", "MGET k k1", "5 1"),
]
STORM_SECONDS = 12


def run(node, number, commands):
    """Gives each row of AT_ONCE keys of its own. Returns the last reply as text."""
    reply = None
    for command in filter(None, commands.split(";")):
        reply = node.redis(*(f"{number}:{word}" if word in ("k", "k1", "k2") else word for word in command.split()))
    items = reply if isinstance(reply, list) else [reply]
    return " ".join(item.decode() if isinstance(item, bytes) else str(item) for item in items)


def act_at_once(checks, cluster):
    a, b = cluster.nodes[:2]
    for number, (_, before, *_) in enumerate(AT_ONCE):
        run(a, number, before)
    cluster.wait_equal()
    cluster.partition([a.name], [node.name for node in cluster.nodes[1:]])
    for node, column in ((a, 2), (b, 3)):
        for number, row in enumerate(AT_ONCE):
            run(node, number, row[column])
        time.sleep(0.3)  # So the stamps of b are larger.
    cluster.heal()
    cluster.wait_linked().wait_equal()
    for number, (sentence, *_, question, answer) in enumerate(AT_ONCE):
        with checks.case(sentence):
            equal([run(node, number, question) for node in cluster.nodes], [answer] * len(cluster.nodes))


def increment(node, is_over):
    """Returns how many increments were acknowledged, and how many more may have been made."""
    sure = unsure = 0
    while not is_over.is_set():
        try:
            with node.connect() as client:
                while not is_over.is_set():
                    unsure += 1
                    try:
                        client.command("EVAL", "redis.call('INCR', KEYS[1]) redis.call('INCR', KEYS[2])", 2, "hits",
                                       f"hits:{node.name}")
                        sure += 1
                    except ReplyError:  # Refused, for instance while the node starts.
                        pass
                    unsure -= 1
                    time.sleep(0.005)
        except OSError:
            time.sleep(0.05)
    return sure, unsure


def collect(node, is_over):
    total = 0
    with node.connect() as client:
        while not is_over.wait(0.05):
            total += int(client.command("GETSET", "hits", 0) or 0)
    return total


def disturb(cluster):
    """The first node collects. It is cut off like the others, but not killed: it would lose a sum that it had taken."""
    dice = random.Random(3)
    end = time.monotonic() + STORM_SECONDS
    while time.monotonic() < end:
        names = dice.sample([node.name for node in cluster.nodes], len(cluster.nodes))
        cluster.partition(names[:2], names[2:])
        time.sleep(dice.uniform(0.3, 1.5))
        victim = dice.choice(cluster.nodes[1:])
        victim.kill()
        cluster.heal()
        victim.start().wait_ready()
        time.sleep(dice.uniform(0.3, 1.5))


def count_in_a_storm(cluster):
    is_over = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(len(cluster.nodes) + 1) as pool:
        counts = [pool.submit(increment, node, is_over) for node in cluster.nodes]
        collected = pool.submit(collect, cluster.nodes[0], is_over)
        try:
            disturb(cluster)
        finally:
            is_over.set()
    cluster.wait_linked().wait_equal()
    # An increment without a reply may or may not have been made. The counter of its host, which nobody resets, says which.
    made = 0
    for node, count in zip(cluster.nodes, counts):
        (sure, unsure), own = count.result(), int(node.redis("GET", f"hits:{node.name}"))
        assert 0 < sure <= own <= sure + unsure, f"{node.name} counts {own} of {sure} increments, and {unsure} without a reply"
        made += own
    print(f"      {made} increments, of which {collected.result()} were collected meanwhile")
    equal([collected.result() + int(node.redis("GET", "hits")) for node in cluster.nodes], [made] * len(cluster.nodes))


def large_keys(checks, node):
    client = node.connect(60)
    for first in range(0, 60_000, 1000):
        client.command("SADD", "many", *range(first, first + 1000))
    for field in range(40):
        client.command("HSET", "wide", field, "v" * 200_000)

    def refusal(*words):
        return str(client.pipeline([words])[0])

    with checks.case("what is too large for one call is refused by name, and changes nothing"):
        contains(refusal("HGETALL", "wide"), "exceeds the output limit", "HSCAN")
        contains(refusal("HGETDEL", "wide", "FIELDS", 40, *range(40)), "exceeds the output limit")
        contains(refusal("EVAL", "redis.call('RENAME', 'wide', 'other')", 0), "to copy elements")
        contains(refusal("SPOP", "many", 50_000), "would change 50000 elements")
        contains(refusal("SRANDMEMBER", "many", -2 ** 62), "would look up more than")
        contains(refusal("HRANDFIELD", "wide", -1000, "WITHVALUES"), "to copy elements")
        contains(refusal("EVAL", "redis.call('DEL', 'wide') redis.pcall('COPY', 'many', 'other')", 0), "would change 60000")
        contains(refusal("EVAL", "for i = 1, 200 do redis.call('SINTERCARD', 1, 'many', 'LIMIT', 5000) end", 0),
                 "script was stopped")
        replies = client.pipeline([("MULTI",), ("DEL", "wide"), ("SPOP", "many", 50_000), ("EXEC",)])
        contains(str(replies[-1]), "EXECABORT", "would change 50000")
        equal(client.pipeline([("HLEN", "wide"), ("SCARD", "many"), ("EXISTS", "other")]), [40, 60_000, 0])

    with checks.case("such keys can be scanned, also after a restart, and random members come from all their parts"):
        node.kill()
        client = node.start().wait_ready().connect(60)
        for name, key, count in (("HSCAN", "wide", 80), ("SSCAN", "many", 60_000)):
            cursor, found = b"0", []
            while not found or cursor != b"0":
                cursor, items = client.command(name, key, cursor, "COUNT", 3000)
                found += items
            equal(len(found), count, name)
        popped = {int(member) for member in client.command("SPOP", "many", 100)}
        equal((len(popped), client.command("SCARD", "many")), (100, 59_900))
        assert min(popped) < 20_000 and max(popped) > 40_000, popped

    with checks.case("RANDOMKEY returns keys of all types, from all parts of the database"):
        client.command("MSET", *(word for number in range(200) for word in (number, "v")))
        equal(len(set(client.pipeline([("RANDOMKEY",)] * 10_000))), 202)


def main():
    checks = Checks()
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "c"), 1, settings={"memory": "32MiB"}) as cluster:
        checks.nodes = cluster.nodes
        large_keys(checks, cluster.nodes[0])
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "c"), 5, settings={"resp.ack": "durable"}) as cluster:
        checks.nodes = cluster.nodes
        act_at_once(checks, cluster)
        with checks.case("five hosts increment during partitions and kills while one collects: each increment counts once"):
            count_in_a_storm(cluster)
    checks.end()


main()
