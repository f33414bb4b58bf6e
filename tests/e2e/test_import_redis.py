"""`starling kv import redis://` reads a Redis server while others write to it.

    test_import_redis.py [--keys 1000000]
"""
import argparse
import contextlib
import itertools
import json
import multiprocessing
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tools/bench")]
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from contents import contents  # noqa: E402
from procedures import code_of, follow  # noqa: E402
from redis_compare import redis_server  # noqa: E402
from resp import Connection  # noqa: E402

checks = Checks()


def first_write(number):
    """Of twenty keys, ten are strings, five hashes, two sets, two sorted sets, and one is a list."""
    key, kind = f"key:{number}", number % 20
    if kind < 10:
        return "SET", key, f"{number:0100}"
    if kind < 15:
        return "HSET", key, "name", f"user {number}", "mail", f"{number}@example.org", "visits", 1
    if kind < 17:
        return "SADD", key, "red", number
    return ("ZADD", key, 0.1, "a", number, "b") if kind < 19 else ("RPUSH", key, "m")


def change(port, keys, is_over):
    with Connection(port, 60) as client:
        for number in itertools.takewhile(lambda _: not is_over.wait(0.001), itertools.count()):
            a, b, c, d = (f"key:{random.randrange(keys)}" for _ in range(4))
            # These keys keep their types.
            hashed, scored = (f"typed:{kind}:{random.randrange(300)}" for kind in "hz")
            client.pipeline([("SELECT", 0), ("SET", a, number), ("DEL", b, c), ("SADD", c, "m"), ("SET", f"new:{number}", "v"),
                             ("HINCRBY", hashed, number % 3, 1), ("HDEL", hashed, number % 5), ("ZINCRBY", scored, 0.1, number % 3),
                             ("SREM", "large", number), ("SADD", "large", -number), ("SELECT", 3), ("SET", d, number)])


@contextlib.contextmanager
def following(node, url):
    """An import that has read all keys."""
    with subprocess.Popen([node.cluster.binary("starling"), "--addr", node.socket_path, "import", "--follow", url],
                          stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as importing:
        try:
            contains(importing.stderr.readline(), "all keys copied")
            yield importing
        finally:
            importing.kill()


def from_rdb_file(node, server, folder):
    """As deploy/manual/applications/from-redis.md says."""
    server.pipeline([("FLUSHALL",), ("SELECT", 11), ("HSET", "saved", "f", "v"), ("ZADD", "board", 1.5, "m"), ("SAVE",)])
    (folder / "copy").mkdir()
    shutil.copy(folder / "redis/dump.rdb", folder / "copy")
    (folder / "appendonly.aof").write_bytes(b"*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n")
    for file in "copy/dump.rdb", "appendonly.aof":
        assert "load it into a redis-server" in node.cli("kv", "import", folder / file).stderr, file
    start, read, stop = code_of("from-redis.md", "From an RDB file").splitlines()
    environment = os.environ | {"STARLING_ADDR": str(node.socket_path),
                                "PATH": f"{pathlib.Path(node.cluster.binary('starling')).parent}:{os.environ['PATH']}"}

    def succeeds(line):
        return subprocess.run(line, shell=True, cwd=folder / "copy", env=environment, capture_output=True).returncode == 0
    assert succeeds(start)
    try:
        wait_until(lambda: succeeds(read), 10, "the import, once the server has loaded the file")
    finally:
        assert succeeds(stop)
    equal(contents(node.redis_port, 11), {b"saved": ({b"f": (b"v", -1)}, -1), b"board": ([(b"m", 1.5)], -1)})


def under_load(node, port, keys):
    is_over = multiprocessing.Event()
    writer = multiprocessing.Process(target=change, args=(port, keys, is_over), daemon=True)
    writer.start()
    began = time.monotonic()
    with tempfile.TemporaryFile() as printed:
        importing = subprocess.Popen([node.cluster.binary("starling"), "--addr", node.socket_path, "import", "--follow", "--json",
                                      f"redis://127.0.0.1:{port}"], stdout=printed, stderr=subprocess.PIPE, text=True)
        contains(importing.stderr.readline(), "all keys copied")
        is_over.set()
        writer.join()
        importing.send_signal(signal.SIGINT)
        equal(importing.wait(120), 0, "exit code")
        took = time.monotonic() - began
        printed.seek(0)
        *left_out, summary = map(json.loads, printed)
    print(f"      {keys:,} keys in {took:.1f} s: {summary}", flush=True)
    for database in (3, 0):
        theirs, ours = contents(port, database), contents(node.redis_port, database)
        equal([key for key in theirs.keys() | ours.keys() if theirs.get(key) != ours.get(key)][:5], [],
              f"differences in database {database}")
    equal(left_out, [])


def run(node, port, server, keys, folder):
    url = f"redis://127.0.0.1:{port}"
    with checks.case("all keys arrive as they are in the end"):
        for numbers in itertools.batched(range(keys), 5000):
            server.pipeline(list(map(first_write, numbers)))
        server.command("SADD", "large", *range(3000))
        under_load(node, port, keys)
    with checks.case("keys of the node are replaced only with --overwrite; one database; TTLs"):
        server.pipeline([("SELECT", 7), ("SET", "both", "theirs", "EX", 1000), ("HSET", "hash", "f", "v", "brief", "v"),
                         ("EXPIRE", "hash", 1000), ("HEXPIRE", "hash", 500, "FIELDS", 1, "brief")])
        with node.connect() as client:
            client.pipeline([("SELECT", 7), ("MSET", "both", "ours", "own", "ours"), ("HSET", "hash", "own", "ours")])
            contains(node.cli("kv", "import", f"{url}/7").stderr, "already contains keys", "--overwrite")
            equal(client.command("GET", "both"), b"ours")
            node.cli("kv", "import", f"{url}/7", "--overwrite", check=True)
            equal(client.command("MGET", "both", "own"), [b"theirs", b"ours"])
            assert 900 < client.command("TTL", "both") <= 1000
            assert 900 < client.command("TTL", "hash") <= 1000
            brief, *others = client.command("HTTL", "hash", "FIELDS", 3, "brief", "f", "own")
            equal((400 < brief <= 500, others), (True, [-1, -2]))
    with checks.case("FLUSHDB ends an import only if it empties a database that is being read"):
        server.pipeline([("SELECT", 9), ("SET", "first", "v")])
        with following(node, f"{url}/9") as importing:
            server.pipeline([("SELECT", 3), ("FLUSHDB",), ("SELECT", 9), ("SET", "second", "v")])
            wait_until(lambda: b"second" in contents(node.redis_port, 9), 10, "the key that was written after FLUSHDB")
            server.pipeline([("FLUSHDB",), ("SET", "first", "anew")])
            equal(importing.wait(10), 2)
            contains(importing.stderr.read(), "database 9 on the Redis server was emptied")
    with checks.case("a key that the node refuses is named, and stops no other"):
        server.pipeline([("SELECT", 8), ("SET", "ageless", "v", "EX", 10**15), ("SET", "plain", "v")])
        contains(node.cli("kv", "import", f"{url}/8").stdout, "left out ageless", "1 key written")
    with checks.case("the first Ctrl-C waits for the end of a large key"), node.connect(60) as client:
        server.pipeline([("SELECT", 12), ("SADD", "large", *range(60_000))])
        client.command("SELECT", 12)
        with subprocess.Popen([node.cluster.binary("starling"), "--addr", node.socket_path, "import", f"{url}/12"]) as importing:
            wait_until(lambda: client.command("EXISTS", "large"), 60, "the first part", interval=0.001)
            importing.send_signal(signal.SIGINT)
        equal(client.command("SCARD", "large"), 60_000)
    with checks.case("a HyperLogLog is named"):
        server.pipeline([("SELECT", 10), ("PFADD", "visitors", "ada"), ("SET", "text", "HYLL is only how this begins")])
        contains(node.cli("kv", "import", f"{url}/10", check=True).stdout, "HyperLogLog visitors", "PFCOUNT", "; 1 HyperLogLog ")
    with checks.case("a replica without its master is refused"):
        server.command("REPLICAOF", "127.0.0.1", 1)
        contains(node.cli("kv", "import", f"{url}/7", "--overwrite").stderr, "REPLICAOF NO ONE")
        server.command("REPLICAOF", "NO", "ONE")
        node.cli("kv", "import", f"{url}/7", "--overwrite", check=True)
    with checks.case("the commands of the manual work"):
        from_rdb_file(node, server, folder)
        server.pipeline([("FLUSHALL",), ("SELECT", 14), ("SET", "live", "v")])
        follow({"here": node}, "from-redis.md", "Migrate from Redis or Valkey", **{"redis://10.0.0.9:6379": url})
        contains(contents(node.redis_port, 14), b"live")
    with checks.case("a password comes from the URL or the environment, and is never shown"):
        server.command("CONFIG", "SET", "requirepass", "se@me")
        contains(node.cli("kv", "import", url).stderr, "REDISCLI_AUTH")
        for address in (f"127.0.0.1:{port}", "127.0.0.1:1", "127.0.0.1:x"):
            done = node.cli("kv", "import", f"redis://:secret@{address}")
            equal((done.returncode, "secret" in done.stdout + done.stderr), (2, False))
        node.cli("kv", "import", f"redis://:se%40me@127.0.0.1:{port}/7", "--overwrite", check=True)
        os.environ["REDISCLI_AUTH"] = "se@me"
        node.cli("kv", "import", f"{url}/7", "--overwrite", check=True)


parser = argparse.ArgumentParser()
parser.add_argument("--keys", type=int, default=30_000)
with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(pathlib.Path(folder, "c"), 1) as cluster, \
        redis_server(pathlib.Path(folder, "redis")) as (redis_port, _), Connection(redis_port, 60) as redis:
    run(cluster.nodes[0], redis_port, redis, parser.parse_args().keys, pathlib.Path(folder))
checks.end()
