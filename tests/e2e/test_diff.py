"""`starling diff` and `why` say what clients read: after random commands on all types, under filters, and while keys are
overwritten without pause.

    test_diff.py [--seed N] [--commands N]
"""
import argparse
import collections
import concurrent.futures
import contextlib
import itertools
import json
import pathlib
import random
import shlex
import sys
import tempfile
import threading
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

checks = Checks()
Read = collections.namedtuple("Read", "type values ttls")
ABSENT = Read("none", None, None)
TOMORROW_MS = (int(time.time()) + 86_400) * 1000
ANY_TYPE = ["DEL {k}", "PEXPIREAT {k} {t}", "PERSIST {k}", "PEXPIRE {k} 1", "COPY {k} {other} REPLACE"]
BY_TYPE = [["SET {k} {v}", "SET {k} {v} PXAT {t}", "APPEND {k} x"],
           ["INCR {k}", "INCRBY {k} {n}", "INCRBYFLOAT {k} 0.5", "SET {k} {n}"],
           ["HSET {k} {e} {v}", "HSET {k} {e} {n}", "HINCRBY {k} {e} {n}", "HDEL {k} {e}", "HPEXPIREAT {k} {t} FIELDS 1 {e}",
            "HPEXPIRE {k} 1 FIELDS 1 {e}", "HPERSIST {k} FIELDS 1 {e}"],
           ["SADD {k} {e}", "SADD {k} {e} a", "SREM {k} {e}"],
           ["ZADD {k} {n} {e}", "ZINCRBY {k} 0.1 {e}", "ZREM {k} {e}"]]


def run(node, *lines):
    with node.connect(60) as connection:
        connection.pipeline([line.split() for line in lines])


def says(node, *words, code=1):
    done = node.cli(*words)
    equal(done.returncode, code, f"{words}: {done.stdout}{done.stderr}")
    return done.stdout


def random_command(dice, keys):
    """Most commands fit the usual type of their key."""
    number, lot = dice.randrange(len(keys)), dice.random()
    forms = ANY_TYPE if lot < 0.2 else dice.choice(BY_TYPE) if lot < 0.3 else BY_TYPE[number % len(BY_TYPE)]
    return dice.choice(forms).format(
        k=keys[number], other=dice.choice(keys), e=dice.choice(["a", "a", "b", "c\0", "n" * 1100]), n=dice.randrange(3),
        v=dice.choice(["", "v" * 30, "v" * 1500]) + dice.choice("12"), t=TOMORROW_MS + dice.randrange(3))


def read_key(connection, key):
    kind, expiry, text, fields, members, scores = connection.pipeline(
        [("TYPE", key), ("PEXPIRETIME", key), ("GET", key), ("HGETALL", key), ("SMEMBERS", key),
         ("ZRANGE", key, 0, -1, "WITHSCORES")])
    kind = kind.decode() if isinstance(kind, bytes) else kind
    if kind == "hash":
        of_fields = connection.pipeline([("HPEXPIRETIME", key, "FIELDS", len(fields) // 2, *fields[::2])])
        return Read(kind, fields, (expiry, of_fields))
    return ABSENT if kind == "none" else Read(kind, {"string": text, "set": members, "zset": scores}[kind], expiry)


def read_all(node, keys):
    with node.connect(60) as connection:
        return {key: read_key(connection, key) for key in keys}


def kinds_of(a, b, merged):
    """The kinds that fit what clients read. They cannot tell a delete that takes only a part of the key."""
    if a == b:
        return {"invisible", None}
    if ABSENT in (a, b):
        only = "only_a" if b == ABSENT else "only_b"
        return {"deleted"} if merged == ABSENT else {only} if merged in (a, b) else {only, "deleted"}
    return {"type" if a.type != b.type else "value" if a.values != b.values else "ttl"}


@contextlib.contextmanager
def frozen(node):
    says(node, "check", "--all", "--within", "300s", code=0)
    says(node, "freeze", code=0)
    try:
        yield
    finally:
        says(node, "thaw", code=0)


def random_commands(a, b, dice, count):
    keys = [f"r:{number}" for number in range(count // 6)]

    def write_half():
        for _ in range(count // 200):
            for node in a, b:
                run(node, *(random_command(dice, keys) for _ in range(50)))

    def settle():
        """Keys with two types need three rounds: both values arrive, the loser is withdrawn, and that arrives."""
        for node in a, b, a:
            says(node, "check", "--all", "--within", "300s", code=0)
    write_half()
    settle()
    with frozen(b):
        write_half()
        run(b, "SET last 1 PX 20")
        wait_until(lambda: not b.redis("EXISTS", "last"), 10, "short TTLs have ended")
        on_a, on_b = read_all(a, keys), read_all(b, keys)
        results = [a.diff(b.name, "--prefix", "r:", *options, timeout=600) for options in ([], ["--values"])]
    settle()
    merged = read_all(a, keys)
    for (summary, rows), key in itertools.product(results, keys):
        row, sides = rows.get(key.encode(), {}), {"a": on_a[key], "b": on_b[key]}
        story = (key, row, sides, merged[key])
        assert row.get("kind") in kinds_of(*sides.values(), merged[key]), story
        winners = {side for side, read in sides.items() if read == merged[key]}
        assert len(winners) == 2 or {row.get("winner")} == (winners or {"merged"}), story
        assert not row or all(row[side]["type"] == read.type for side, read in sides.items()), story
    equal(summary["keys_differ"], sum(on_a[key] != on_b[key] for key in keys))
    print(summary["kinds"], collections.Counter(row["winner"] for row in rows.values()))


def follow_advice(node, text):
    """The outputs of the comparisons that `text` recommends."""
    advice = text.partition("next: ")[2].split("        ")
    return [says(node, *shlex.split(one)[1:]) for one in advice if one.startswith("starling diff")]


def filters_and_words(a, b):
    run(a, "DEL cart", "HINCRBY stock tea 2", "INCRBY hits 4", "DEL shape", "HSET shape f v", "SET best:x 9",
        *(f"SET same:{n} new" for n in range(0, 4000, 40)),
        "SELECT 3", *(f"SET f:{group}:{n} 1" for group in range(20) for n in range(group + 1)), "HSET f:hash f v")
    run(b, "SET best:x 3")
    with checks.case("filters select keys in all databases, the largest groups are counted, and advice keeps the filters"):
        summary, rows = a.diff(b.name, "--prefix", "f:", "--prefix", "cart", "--exclude", "f:19:")
        equal((len(rows), rows[b"f:hash"]["db"], rows[b"cart"]["kind"], rows[b"cart"]["winner"]), (192, 3, "deleted", "a"))
        equal([(one["prefix"], one["kinds"]["only_a"]) for one in summary["groups"]],
              [(f"f:{n}:", n + 1) for n in range(18, 6, -1)] + [("", 29)])
        says(a, "diff", b.name, "--db", 5, code=0)
        narrower, values = follow_advice(a, says(a, "diff", b.name, "--db", 3, "--prefix", "f:", "--exclude", "f:19:"))
        contains(narrower, " 19 keys differ")
        contains(values, " 191 keys differ", f'{a.name}: "1"', f"{b.name} is frozen")
    with checks.case("scattered differences cost few bytes"):
        summary, rows = a.diff(b.name, "--db", 0, "--prefix", "same:")
        assert len(rows) == 100 and summary["bytes"] < 100 * 350, summary
    with checks.case("the winner follows a conflict rule"):
        equal(a.diff(b.name, "--prefix", "best:")[1][b"best:x"]["winner"], "a")
    with checks.case("why knows deletes of the key, sums and types, and its advice keeps the database"):
        contains(says(a, "why", "cart", "f", "--type", "hash"), "loses (its key was deleted", "deleted on some members")
        contains(says(a, "why", "hits"), "sum 7", "sum 3", "different value")
        contains(says(a, "why", "stock", "tea"), "sum 7", "different value")
        equal(json.loads(says(a, "why", "shape", "--json"))["kind"], "type")
        contains(follow_advice(a, says(a, "--db", 3, "why", "f:hash"))[0], "database 3", "f:hash")


def busy_keys(a, b):
    ended = threading.Event()

    def write():
        for n in itertools.takewhile(lambda _: not ended.wait(0.02), itertools.count()):
            run(a, f"SET busy:text {n}", "INCR busy:count", "MULTI", "DEL busy:set", f"SADD busy:set {n} x", "EXEC",
                f"HSET busy:job:{n} f 1")
            run(b, f"DEL busy:job:{n - 5}", "INCR busy:count", f"SET busy:text of-b-{n}")
    says(a, "check", "--all", "--within", "60s", code=0)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            wait_until(lambda: int(a.redis("GET", "busy:count") or 0) > 20, 30, "the writer runs")
            for node, other in [(a, b), (b, a)] * 5:
                says(node, "diff", other.name, code=0)
            says(b, "freeze", code=0)
            wait_until(lambda: {b"busy:text", b"busy:count", b"busy:set"} <= a.diff(b.name)[1].keys(), 30, "they are listed")
        finally:
            ended.set()
        writer.result()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=time.time_ns() % 1_000_000)
    parser.add_argument("--commands", type=int, default=6000)
    options = parser.parse_args()
    print(f"seed {options.seed}", flush=True)
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(pathlib.Path(folder, "pair"), 2) as cluster:
        a, b = checks.nodes = cluster.nodes
        says(a, "precedents", "add", "max", "--prefix", "best:", code=0)
        with checks.case("diff has the keys and kinds that clients read, and the repair bears out each winner"):
            random_commands(a, b, random.Random(options.seed), options.commands)
        run(a, "HSET cart f 1 g 2", "HSET stock tea 5", "INCRBY hits 3", "SET shape text", *(f"SET same:{n} v" for n in range(4000)))
        with frozen(b):
            filters_and_words(a, b)
        with checks.case("busy keys are no difference, unless a member is frozen"):
            busy_keys(a, b)
    checks.end()


main()
