"""A host works on while it is cut off, is forgotten, and joins again beyond the tombstone window.
After `rescue apply` the cluster holds what it held."""
import pathlib
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from contents import contents  # noqa: E402
from fast_time import FastTime  # noqa: E402

# For each key, the commands that all members know, and those of the host that is cut off.
STORIES = {
    "counter": ("INCRBY {} 7", "DEL {}"),
    "reset": ("INCRBY {} 100", "DEL {}; INCR {}"),
    "cart": ("HINCRBY {} apples 2; HSET {} name Ada", "HDEL {} apples"),
    "board": ("ZINCRBY {} 5 cheat", "ZREM {} cheat"),
    "hits": ("INCRBY {} 7; EXPIRE {} 30", "PERSIST {}"),
    "quota": ("SET {} 5 EX 30; INCR {}", "PERSIST {}"),
    "profile": ("HSET {} name Ada; HINCRBY {} visits 2; EXPIRE {} 30", "PERSIST {}"),
    "usage": ("HINCRBY {} calls 2; HEXPIRE {} 30 FIELDS 1 calls", "HPERSIST {} FIELDS 1 calls"),
    "ranking": ("ZINCRBY {} 5 Ada; EXPIRE {} 30", "PERSIST {}"),
    "own": ("EXPIRE {} 30", "PERSIST {}"),  # A counter that the host itself has incremented.
    "session": ("HSET {} user 1; EXPIRE {} 30", "HSET {} page 2; EXPIRE {} 9000"),
    "queue": ("RPUSH {} 1; EXPIRE {} 30", "RPUSH {} 2; PERSIST {}"),
    "retyped": ("SET {} text", "SET {} brief PX 50"),
    "busy": ("INCRBY {} 7", "DEL {}"),
    "level": ("INCRBY {} 7", "SET {} 10"),
    "stock": ("HINCRBY {} apples 7", "HSET {} apples 10"),
    "basket": ("HSET {} name Ada; HINCRBY {} pears 7", "DEL {}"),
}
checks = Checks()


def play(node, part):
    with node.connect(60) as client:
        for key, story in STORIES.items():
            for command in story[part].split(";"):
                client.command(*command.replace("{}", key).split())


def run(cluster, fast):
    a, b, away = checks.nodes = cluster.nodes
    for amount in 100, 1:
        away.redis("INCRBY", "own", amount)
        cluster.wait_equal()
    play(a, 0)
    cluster.wait_equal()
    cluster.partition([away.name], [a.name, b.name])
    a.redis("HINCRBY", "basket", "apples", 1)
    play(away, 1)
    wait_until(lambda: not away.redis("EXISTS", "retyped"), 10, "the string expires")
    away.redis("XADD", "retyped", "*", "f", "v")
    for words in ("INCR", "busy"), ("INCR", "level"), ("HINCRBY", "stock", "apples", 1):
        a.redis(*words)
    # The increments that the host has not seen still count.
    wanted = contents(away.redis_port) | {b"busy": (b"1", -1), b"level": (b"11", -1), b"stock": ({b"apples": (b"11", -1)}, -1),
                                          b"basket": ({b"apples": (b"1", -1)}, -1)}

    fast.wait_until(cluster, lambda: a.cli("cluster", "forget", away.name, "--yes").returncode == 0, 120, "the host is forgotten")
    fast.wait_until(cluster, lambda: not a.redis("EXISTS", "session", "queue"), 60, "the TTLs end for the members")
    a.redis("SET", "moves the horizon", 1, "PX", 1)
    expired = a.status()["hlc"]
    fast.wait_until(cluster, lambda: all(node.status()["horizon"] > expired for node in (a, b)), 180, "the purge")
    b.cli("node", "freeze", check=True)  # The members make no more progress, so the next write is recent enough to join them.
    frozen_at = b.time_ms()
    wait_until(lambda: away.time_ms() > frozen_at + 1000, 10, "the next cut")
    a.redis("SET", "differs", 1)
    away.redis("SET", "version", 2)
    cluster.heal()
    with checks.case("check fails on a host that has heard that it is forgotten"):
        fast.wait_until(cluster, lambda: away.status()["refused_peers"], 120, "a refusal")
        equal(away.cli("check", "--within", "3s").returncode, 1)
    away.cli("join", "--keep-data", "--yes", a.invitation(), check=True)
    b.cli("node", "thaw", check=True)
    cluster.wait_equal()
    with checks.case("no host has a proof of a release whose first half is on the list"):
        for node, timeout_ms in (a, 5000), (away, 200):
            equal(node.redis("GET", "version"), b"2")
            done = node.cli("redis", "starling", "await", "version", timeout_ms)
            contains(done.stdout + done.stderr, "before it changed 'version'")
    with checks.case("the delete of a counter is listed as a delete"):
        contains(next(line for line in away.cli("conflicts", "rescue", "list").stdout.splitlines() if line.startswith("counter")), "deleted")
    with checks.case("the whole list can be applied"):
        # The members had the first element of this key, so it is not marked as unsent.
        away.cli("conflicts", "rescue", "apply", "session", "--yes", check=True)
        away.cli("conflicts", "rescue", "apply", "--all", "--yes", check=True)
    cluster.wait_equal()
    for name, (_, commands) in STORIES.items():
        with checks.case(commands.replace("{}", name)):
            equal(contents(a.redis_port).get(name.encode()), wanted.get(name.encode()))


with tempfile.TemporaryDirectory(prefix="starling-") as folder:
    fast_time = FastTime(pathlib.Path(folder))
    with Cluster(pathlib.Path(folder, "cluster"), 3, {"keep_deletes": "0s"}, wrapper=fast_time.wrapper) as three:
        run(three, fast_time)
checks.end()
