"""`starling kv import --overwrite` and `--follow` write only the keys and elements that differ."""
import json
import pathlib
import random
import resource
import signal
import subprocess
import sys
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tools/bench")]
from checks import IS_SANITIZED, Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from redis_compare import redis_server  # noqa: E402
from resp import Connection, ReplyError  # noqa: E402

checks = Checks()
LATER = int(time.time()) + 100_000
ITEMS = [f"item-{number}" for number in range(1200)]
CHANGES = [
    "SET text other", f"EXPIREAT long {LATER}", "PERSIST long", "DEL text; SADD text m", "SET text again",
    "HSET hash item-7 new added v; HDEL hash item-900", f"HEXPIREAT hash {LATER} FIELDS 1 item-8", "HPERSIST hash FIELDS 1 item-8",
    f"EXPIREAT hash {LATER}", "HSET hash item-9 new", "PERSIST hash", "SADD set added; SREM set item-3",
    "ZADD zset -inf item-5; ZREM zset item-6", "RPUSH list a b; LPOP list", "LPUSH list c d; RPOP list 2", "LSET list 600 new",
    "LINSERT list BEFORE item-2 new", "LTRIM list 550 -20", "XADD stream * f new; XDEL stream 1-1 1-600",
    "XGROUP SETID stream early 1-700", "XGROUP DESTROY stream early", "XADD stream * f a; XGROUP CREATE stream late $; XADD stream * f b",
    "XADD empty * f first"]


def send(connection, commands):
    replies = connection.pipeline([line.split() for line in commands.split(";")] if isinstance(commands, str) else commands)
    equal([reply for reply in replies if isinstance(reply, ReplyError)], [])


def random_key(key, kind, dice):
    """Few different elements, so that two such keys overlap, and lists and streams repeat theirs."""
    yield "DEL", key
    for _ in range(dice.randint(1, 9)):
        name, number = dice.choice(["", "a", "b", "n" * 200 + "1", "n" * 200 + "2"]), dice.randrange(2)
        yield [("SET", key, name), ("HSET", key, name, number), ("SADD", key, name), ("ZADD", key, number / 10, name),
               ("RPUSH", key, name), ("XADD", key, "*", "f", number)][kind]
    if dice.random() < 0.3:
        yield "EXPIREAT", key, LATER + 100 * dice.randrange(2)


def run(node, client, port, server, file):
    program, url = node.cluster.binary("starling"), f"redis://127.0.0.1:{port}"

    def exported():
        file.unlink(missing_ok=True)
        subprocess.run([program, "--addr", f"127.0.0.1:{port}", "export", file], check=True, capture_output=True)
        return file

    def imported(source, flag="--overwrite", **options):
        done = subprocess.run([program, "--addr", node.socket_path, "import", source, flag, "--json"], capture_output=True, **options)
        equal(done.returncode, 0, done.stderr.decode())
        return json.loads(done.stdout)

    def begin(database):
        send(server, f"FLUSHALL; SELECT {database}")
        client.command("SELECT", database)

    with checks.case("an unchanged file or server causes no write, except with --rewrite"):
        send(server, f"SET text v; SET long {'v' * 5000}; XADD empty MAXLEN 0 * f v")
        for number, item in enumerate(ITEMS, 1):
            send(server, f"HSET hash {item} v; SADD set {item}; ZADD zset {number / 10} {item}; RPUSH list {item}; XADD stream 1-{number} f {item}")
        send(server, "XGROUP CREATE stream early 1-5")
        equal(imported(exported())["written"], 8)
        keys = server.command("KEYS", "*")
        for source, flag, written in ((file, "--overwrite", 0), (url, "--overwrite", 0), (file, "--rewrite", 8), (url, "--rewrite", 8)):
            client.command("WATCH", *keys)
            said = imported(source, flag)
            equal(client.pipeline([("MULTI",), ("EXEC",)])[1], None if written else [], "the reply to EXEC")
            equal((said["written"], said["unchanged"]), (written, 8 - written))
        done = node.cli("kv", "import", file, "--overwrite", check=True)
        contains(done.stdout + done.stderr, "0 keys written", "8 unchanged", "has not received", "--rewrite")
    with checks.case("a small change of any type is a small write"):
        kept_entry = client.command("XREVRANGE", "stream", "+", "-", "COUNT", 1)[0]
        for change in CHANGES:
            send(server, change)
            said = imported(exported())
            equal((said["written"], said["bytes"] < 150), (1, True), f"{change}: {said}")
            node.cli("diff", file, check=True)
        contains(client.command("XRANGE", "stream", "-", "+"), kept_entry)
        equal([fields for _, fields in client.command("XREADGROUP", "GROUP", "late", "c", "STREAMS", "stream", ">")[0][1]], [[b"f", b"b"]])
    with checks.case("random keys become equal to other random keys"):
        begin(1)
        dice = random.Random(1)
        for source in (exported, lambda: url, exported, lambda: url, exported):
            send(server, [words for key in range(600) for words in random_key(key, (key + (dice.random() < 0.1)) % 6, dice)])
            imported(source())
            node.cli("diff", url, "--db", "1", check=True)
        equal(imported(file)["written"], 0)
    with checks.case("--follow writes a changed field, and deletes a key that it had skipped"):
        begin(2)
        for side in (server, client):
            send(side, [("SET", "same", "v"), *(("HSET", "prices", item, 1) for item in ITEMS)])
        with subprocess.Popen([program, "--addr", node.socket_path, "import", url, "--overwrite", "--follow", "--json"],
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as importing:
            try:
                contains(importing.stderr.readline(), "all keys copied")
                send(server, "HSET prices item-1 2; DEL same")
                wait_until(lambda: client.command("HGET", "prices", "item-1") == b"2", 30, "the new price")
            finally:
                importing.send_signal(signal.SIGINT)
            said = json.loads(importing.communicate()[0])
        equal((said["written"], said["deleted"], said["bytes"] < 150), (1, 1, True), str(said))
    with checks.case("an import renews equal keys under a maximum TTL"):
        begin(3)
        node.cli("kv", "max-ttl", "7d", "--db", "3", "--yes", check=True)
        send(server, "SET text v; HSET hash f v")
        imported(url)
        ends = {key: client.command("PEXPIRETIME", key) for key in ("text", "hash")}
        wait_until(lambda: imported(url) and all(client.command("PEXPIRETIME", key) > end for key, end in ends.items()), 10, "later ends")
    with checks.case("two versions of a hash of 40 MB are compared in 64 MiB"):
        begin(4)
        send(server, [("HSET", "large", field, bytes(2000)) for field in range(20_000)])
        imported(url)
        send(server, "HSET large 7 new; HDEL large 8")
        said = imported(url, preexec_fn=lambda: IS_SANITIZED or resource.setrlimit(resource.RLIMIT_AS, (64 << 20, 64 << 20)))
        equal((said["bytes"] < 150, client.command("HMGET", "large", 7, 8)), (True, [b"new", None]))


with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(pathlib.Path(folder, "c"), 1) as cluster, \
        redis_server(pathlib.Path(folder, "redis")) as (redis_port, _), Connection(redis_port, 60) as redis, \
        cluster.nodes[0].connect(60) as own:
    run(cluster.nodes[0], own, redis_port, redis, pathlib.Path(folder, "export"))
checks.end()
