"""`starling import redis://` reads a Redis server while others write to it.

    test_import_redis.py [--keys 1000000]
"""
import argparse
import itertools
import json
import multiprocessing
import os
import pathlib
import random
import signal
import subprocess
import sys
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tools/bench")]
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster  # noqa: E402
from redis_compare import redis_server  # noqa: E402
from resp import Connection  # noqa: E402

checks = Checks()


def first_write(number):
    """One key in ten is of another type."""
    key = f"key:{number}"
    others = (("HSET", key, "f", "v"), ("SADD", key, "m"), ("RPUSH", key, "m"), ("ZADD", key, 1, "m"))
    return others[number % 40] if number % 40 < len(others) else ("SET", key, f"{number:0100}")


def change(port, keys, is_over):
    with Connection(port, 60) as client:
        for number in itertools.takewhile(lambda _: not is_over.wait(0.001), itertools.count()):
            a, b, c, d = (f"key:{random.randrange(keys)}" for _ in range(4))
            client.pipeline([("SELECT", 0), ("SET", a, number), ("DEL", b, c), ("SADD", c, "m"), ("SET", f"new:{number}", "v"),
                             ("SELECT", 3), ("SET", d, number)])


def strings(port, database):
    found, cursor = {}, None
    with Connection(port, 60) as client:
        client.command("SELECT", database)
        while cursor != b"0":
            cursor, keys = client.command("SCAN", cursor or 0, "COUNT", 1000, "TYPE", "string")
            found.update(zip(keys, client.command("MGET", *keys)) if keys else ())
    return found


def under_load(node, port, keys):
    is_over = multiprocessing.Event()
    writer = multiprocessing.Process(target=change, args=(port, keys, is_over), daemon=True)
    writer.start()
    began = time.monotonic()
    with tempfile.TemporaryFile() as printed:
        importing = subprocess.Popen([node.cluster.binary("starling"), "--addr", node.socket_path, "import", "--follow", "--json",
                                      f"redis://127.0.0.1:{port}"], stdout=printed, stderr=subprocess.PIPE, text=True)
        contains(importing.stderr.readline(), "all keys are read")
        is_over.set()
        writer.join()
        importing.send_signal(signal.SIGINT)
        equal(importing.wait(120), 1, "exit code")
        took = time.monotonic() - began
        printed.seek(0)
        *left_out, summary = map(json.loads, printed)
    print(f"      {keys:,} keys in {took:.1f} s: {summary}")
    for database in (0, 3):
        theirs, ours = strings(port, database), strings(node.redis_port, database)
        equal(list(theirs.items() ^ ours.items())[:5], [], f"differences in database {database}")
    with Connection(port, 60) as client:
        named = {entry["key"].encode() for entry in left_out}
        equal(set(client.command("KEYS", "*")) - set(strings(port, 0)) - named, set(), "left out, and not named")


def run(node, port, server, keys):
    url = f"redis://127.0.0.1:{port}"
    with checks.case("all strings arrive as they are in the end; keys of other types are named"):
        for numbers in itertools.batched(range(keys), 5000):
            server.pipeline(list(map(first_write, numbers)))
        under_load(node, port, keys)
    with checks.case("keys of the node are replaced only with --overwrite; one database; life times"):
        server.pipeline([("SELECT", 7), ("SET", "both", "theirs", "EX", 1000)])
        with node.connect() as client:
            client.pipeline([("SELECT", 7), ("MSET", "both", "ours", "own", "ours")])
            contains(node.cli("import", f"{url}/7").stderr, "has keys already", "--overwrite")
            equal(client.command("GET", "both"), b"ours")
            node.cli("import", f"{url}/7", "--overwrite", check=True)
            equal(client.command("MGET", "both", "own"), [b"theirs", b"ours"])
            assert 900 < client.command("TTL", "both") <= 1000
    with checks.case("a key that the node refuses is named, and stops no other"):
        server.pipeline([("SELECT", 8), ("SET", "ageless", "v", "EX", 10**15), ("SET", "plain", "v")])
        contains(node.cli("import", f"{url}/8").stdout, "left out ageless", "1 key written")
    with checks.case("a replica without its master is refused"):
        server.command("REPLICAOF", "127.0.0.1", 1)
        contains(node.cli("import", f"{url}/7", "--overwrite").stderr, "REPLICAOF NO ONE")
        server.command("REPLICAOF", "NO", "ONE")
        node.cli("import", f"{url}/7", "--overwrite", check=True)
    with checks.case("a password comes from the URL or the environment, and is never shown"):
        server.command("CONFIG", "SET", "requirepass", "se@me")
        contains(node.cli("import", url).stderr, "REDISCLI_AUTH")
        for address in (f"127.0.0.1:{port}", "127.0.0.1:1", "127.0.0.1:x"):
            done = node.cli("import", f"redis://:secret@{address}")
            equal((done.returncode, "secret" in done.stdout + done.stderr), (2, False))
        node.cli("import", f"redis://:se%40me@127.0.0.1:{port}/7", "--overwrite", check=True)
        os.environ["REDISCLI_AUTH"] = "se@me"
        node.cli("import", f"{url}/7", "--overwrite", check=True)


parser = argparse.ArgumentParser()
parser.add_argument("--keys", type=int, default=30_000)
with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(pathlib.Path(folder, "c"), 1) as cluster, \
        redis_server(pathlib.Path(folder, "redis")) as (redis_port, _), Connection(redis_port, 60) as redis:
    run(cluster.nodes[0], redis_port, redis, parser.parse_args().keys)
checks.end()
