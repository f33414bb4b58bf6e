"""This build reads the stores of releases, and members are upgraded one after another to a build with the next protocol.

    test_upgrade.py --keep VERSION     writes the store of this build into tests/golden/stores, for later releases
    test_upgrade.py --from RELEASE     only upgrades a cluster of that release to this build, under load. RELEASE is a version
                                       in tools/release/README.md, "last", or a folder with its programs
"""
import json
import pathlib
import subprocess
import sys
import tarfile
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from checks import Checks, check_tree, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from contents import contents  # noqa: E402
from resp import ReplyError  # noqa: E402
from rolling_upgrade import roll  # noqa: E402

STORES = TOP / "tests/golden/stores"
VALUES = {b"small": b"v", b"empty": b"", bytes(range(256)): b"binary key", b"large": bytes(range(256)) * 40, b"ending": b"v"}
END = 7_258_118_400  # The year 2200.
# In database 1 of the stores from 0.2.0 on: the first list in tables, the second in the log.
LONG = b"n" * 2000
TYPED = [("HSET", "hash", "f", 1, "large", "x" * 5000, LONG, 2, "gone", 1), ("EXPIREAT", "hash", END), ("SADD", "set", *range(300)),
         ("ZADD", "zset", 1, "m", 2, "n"), ("INCRBY", "counter", 5), ("EXPIREAT", "counter", END), ("INCRBYFLOAT", "float", 1.5),
         ("HSETEX", "fields", "EXAT", END, "FIELDS", 1, "f", 1), ("SADD", "replaced", "old"), ("SADD", "expired", "old"), ("PEXPIRE", "expired", 1)]
TYPED_LATER = [("HDEL", "hash", "gone"), ("HINCRBY", "hash", LONG, 3), ("SREM", "set", 0), ("ZINCRBY", "zset", 5, "m"), ("INCRBY", "counter", 7),
               ("HINCRBY", "fields", "g", 2), ("HEXPIREAT", "fields", END, "FIELDS", 1, "g"), ("DEL", "replaced"), ("SADD", "replaced", "new")]
TYPED_CONTENTS = {
    b"hash": ({b"f": (b"1", -1), b"large": (b"x" * 5000, -1), LONG: (b"5", -1)}, END * 1000),
    b"set": ({b"%d" % number for number in range(1, 300)}, -1), b"zset": ([(b"n", 2), (b"m", 6)], -1),
    b"counter": (b"12", END * 1000), b"float": (b"1.5", -1), b"replaced": ({b"new"}, -1),
    b"fields": ({b"f": (b"1", END * 1000), b"g": (b"2", END * 1000)}, -1)}
# In database 2, from 0.3.0 on.
QUEUES = [("RPUSH", "list", "b", "gone", "d"), ("LPUSH", "list", "a"), ("LINSERT", "list", "BEFORE", "d", "c"), ("LREM", "list", 1, "gone"),
          *[("XADD", "stream", f"{number}-1", "n", number) for number in (1, 2, 3)], ("XDEL", "stream", "1-1"),
          ("XGROUP", "CREATE", "stream", "g", 0), ("XREADGROUP", "GROUP", "g", "w", "COUNT", 1, "STREAMS", "stream", ">")]
checks = Checks()


def keep_store(folder, version):
    """With tables, a blob file, and a log that was not flushed. With all types, a conflict, an invitation and a forgotten member."""
    with Cluster(folder, 2) as cluster:
        node, other = cluster.nodes
        node.cli("freeze", check=True)
        node.redis("SET", "small", "lost")
        with other.connect() as client:
            client.pipeline([("SET", "small", "won"), ("SELECT", 1), *TYPED])
        node.cli("thaw", check=True)
        cluster.wait_equal()
        other.stop()
        node.cli("forget", other.name, "--expel", "--yes", check=True)
        for key, value in {**VALUES, "deleted": "v"}.items():
            node.redis("SET", key, value)
        node.cli("precedents", "add", "union", "--prefix", "cart:", check=True)
        node.stop()
        with node.start().wait_ready().connect() as client:
            client.pipeline([("EXPIREAT", "ending", END), ("DEL", "deleted"), ("SELECT", 5), ("SET", "small", "of 5")])
            client.pipeline([("SELECT", 1), *TYPED_LATER, ("SELECT", 2), *QUEUES])
        node.kill()
        with tarfile.open(STORES / f"{version}.tar.xz", "w:xz") as archive:
            archive.add(node.folder / "data", "data", filter=lambda entry: None if entry.name.endswith("ballast") or "LOG" in entry.name else entry)


def read_store(folder, store):
    cluster = Cluster(folder, 1)
    node = cluster.nodes[0]
    with tarfile.open(store) as archive:
        archive.extractall(node.folder, filter="data")
    with cluster:
        equal({key: node.redis("GET", key) for key in node.redis("KEYS", "*")}, VALUES)
        equal(node.redis("EXPIRETIME", "ending"), END)
        contains(node.cli("--db", 5, "get", "small").stdout, "of 5")
        contains(node.cli("precedents", "list").stdout, "cart:")
        if not store.name.startswith("0.1."):  # test_conversion.py has the types of 0.1.
            equal(contents(node.redis_port, 1), TYPED_CONTENTS)
        if not store.name.startswith(("0.1.", "0.2.")):
            with node.connect() as client:
                equal(client.pipeline([("SELECT", 2), ("LRANGE", "list", 0, -1), ("XACK", "stream", "g", "2-1"), QUEUES[-1]]),
                      ["OK", [b"a", b"b", b"c", b"d"], 1, [[b"stream", [[b"3-1", [b"n", b"3"]]]]]])
        check_tree(node)


def history_beside_0_2(folder, former_programs):
    with Cluster(folder, 2, bin_folder=former_programs) as cluster:
        new, old = checks.nodes = cluster.nodes
        if not old.status()["version"].startswith("0.2."):
            return
        with checks.case("a member of 0.2 takes an undo, a restore point and an erasure, and is named as too old"):
            cluster.bin_folder = Cluster(folder).bin_folder
            new.stop()
            new.start().wait_ready(120)
            cluster.wait_linked()
            old.redis("SET", "k", "v")
            cluster.wait_equal()
            contains(new.cli("points", "add", "before").stdout, "on 1 of 2 members", f"{old.name} is too old")
            contains(new.cli("voters", "propose").stderr, f"{old.name} is too old")
            old.redis("DEL", "k")
            cluster.wait_equal()
            new.cli("undo", "k", "--since", "before", "--yes", check=True)
            contains(new.cli("history", "erase", "--everything", "--yes").stdout, "on 1 of 2 members", f"{old.name} is too old")
            cluster.wait_equal()
            equal(old.redis("GET", "k"), b"v")
        with checks.case("a member of 0.2 is a second host, and both releases read the other's survey"), new.connect() as client:
            client.command("STARLING", "ACK", 2)
            client.command("SET", "k", "w")
            contains(new.cli("pairs", "plan").stdout, "1 of 2 members", f"{old.name}  is too old")
            old.cli("survey", check=True)


def fill_across_releases(folder, former_programs):
    cluster = Cluster(folder, 3, bin_folder=former_programs)
    old, new, last = cluster.nodes
    try:
        if old.start().wait_ready().status()["version"].startswith("0.1."):
            return  # It has another protocol.
        with old.connect(120) as client:
            client.pipeline([*(("MSET", *range(first, first + 1000)) for first in range(0, 60_000, 1000)), ("SELECT", 1), *TYPED, *TYPED_LATER])
        for giver, taker, cluster.bin_folder in (old, new, Cluster(folder).bin_folder), (new, last, pathlib.Path(former_programs)):
            with checks.case(f"an empty node of {taker.start().wait_ready().status()['version']} is filled by one of {giver.status()['version']}"):
                taker.cli("join", giver.invitation(), check=True, timeout=300)
                cluster.wait_equal([giver.name, taker.name], timeout=300)
                equal((taker.redis("DBSIZE"), contents(taker.redis_port, 1)), (30_000, TYPED_CONTENTS))
                giver.stop()
    finally:
        cluster.destroy()


def lists_wait_for_all(folder, former_programs):
    cluster = Cluster(folder, 5)
    programs, (a, b, c, d, e) = cluster.bin_folder, cluster.nodes
    checks.nodes = cluster.nodes

    def start(node, bin_folder=programs):
        cluster.bin_folder = pathlib.Path(bin_folder)
        return node.start().wait_ready(120)

    def replies(node, *commands):
        with node.connect() as client:
            return client.pipeline(commands)

    def join(node, *options):
        return node.cli("join", a.invitation(), *options)

    push = "RPUSH", "jobs", "v"
    try:
        if not start(b, former_programs).status()["version"].startswith("0.2."):
            return
        with checks.case("beside a member of 0.2, lists and streams are refused with its name; so are whole transactions and scripts"):
            start(a).cli("join", b.invitation(), check=True)
            script = "EVAL", "redis.call('SET', 'k', 'v') redis.pcall('RPUSH', 'jobs', 'v')", 0
            for reply in replies(a, push, ("XADD", "s", "*", "f", "v"), ("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM"), script):
                contains(str(reply), f"{b.name} runs 0.2.")
            assert isinstance(replies(a, ("MULTI",), ("SET", "k", "v"), push, ("EXEC",))[-1], ReplyError)
            equal(replies(a, ("KEYS", "*"), ("LLEN", "jobs")), [[], 0])
        with checks.case("a single node takes lists, and then cannot join that cluster"):
            equal(start(c).redis(*push), 1)
            contains(join(c, "--keep-data").stderr, "finish the upgrade")
            c.stop()
        with checks.case("a member of unknown release counts as old"):
            b.stop()
            a.stop()
            contains(str(replies(start(a), push)[0]), f"the release of {b.name} is not known")
        with checks.case("a node that was off does not lock out a host of 0.2 that has joined meanwhile"):
            a.stop()
            start(e, former_programs).cli("join", start(b, former_programs).invitation(), check=True)
            cluster.wait_equal([b.name, e.name])
            e.stop()
            b.stop()
            start(b), start(a)
            cluster.wait_equal([a.name, b.name])
            start(e, former_programs)
            cluster.wait_linked([a.name, b.name, e.name])
        with checks.case("the end of the upgrade is stored, without any use of the types"):
            e.stop()
            start(e)
            wait_until(lambda: a.members().get(e.name, {}).get("release") == a.status()["version"], 60, a.members)
            cluster.wait_equal([a.name, b.name, e.name])
            e.stop()
            b.stop()
            a.kill()
            equal(start(a).redis(*push), 1)
        with checks.case("0.2 cannot join any more; a new host has the types although a member is off"):
            contains(join(start(d, former_programs)).stderr, "protocol version")
            d.stop()
            equal(join(start(d)).returncode, 0)
            equal(d.redis("RPUSH", "other", "v"), 1)
    finally:
        cluster.destroy()


def upgrade(cluster):
    a, b, c = checks.nodes = cluster.nodes
    release, protocol = a.status()["version"], a.members()[b.name]["protocol"]

    def check(*words):
        done = c.cli("upgrade", "--check", "--within", "60s", *words)
        return done.returncode, done.stdout

    with checks.case("no upgrade while a member is stopped or frozen"):
        equal(check()[0], 0)
        b.stop()
        contains(c.cli("upgrade", "--check", "--within", "3s").stdout, "do not upgrade", "edge-b")
        b.start().wait_ready().cli("freeze", check=True)
        cluster.wait_linked()
        contains(check()[1], "do not upgrade", "frozen")
        b.cli("thaw", check=True)
    with checks.case("a script may repeat its join while the inviting member is down"):
        invitation = a.cli("invite", check=True).stdout.split()[0]
        b.redis("SET", "held", "v")
        a.stop()
        contains(b.cli("join", invitation, check=True).stdout, "nothing has changed")
        a.start().wait_ready()
        cluster.wait_linked()
    with checks.case("no release is skipped"):
        contains(check("--to", "9.0.0")[1], "skip a release")
        equal(check("--to", "newest")[0], 2)
    cluster.bin_folder /= "next"
    with checks.case("each link uses the newest protocol of both ends, and carries repairs and writes"):
        for node in (a, b):
            node.stop()
            c.redis("SET", f"missed by {node.name}", "v")
            node.start().wait_ready()
        cluster.wait_linked()
        equal({name: one["protocol"] for name, one in a.members().items()}, {b.name: protocol + 1, c.name: protocol})
        for node in cluster.nodes:
            with node.connect(60) as client:
                equal(client.pipeline([("SET", node.name, "v"), ("WAIT", 2, 30_000)])[1], 2)
        cluster.wait_equal()
    with checks.case("only the upgrade that has begun may go on"):
        code, text = check("--to", "9.0.0")
        equal(code, 1)
        contains(text, "an earlier upgrade is not finished")
        code, text = check("--to", f"{release}-next", "--json")
        equal((code, json.loads(text)["releases"]), (0, {release: 1, f"{release}-next": 2}))


with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
    if sys.argv[1:2] == ["--from"]:
        former = sys.argv[2]
        if "/" not in former:
            former = subprocess.check_output([TOP / "tools/release/build-former", former], text=True).strip()
        roll(checks, pathlib.Path(scratch, "c"), former)
        history_beside_0_2(pathlib.Path(scratch, "mixed"), former)
        fill_across_releases(pathlib.Path(scratch, "filled"), former)
        lists_wait_for_all(pathlib.Path(scratch, "lists"), former)
        checks.end()
    if sys.argv[1:2] == ["--keep"]:
        keep_store(pathlib.Path(scratch, "kept"), sys.argv[2])
    stores = sorted(STORES.glob("*.tar.xz"))
    assert stores
    for one in stores:
        with checks.case(f"the store {one.name} is read"):
            read_store(pathlib.Path(scratch, "old"), one)
    with Cluster(pathlib.Path(scratch, "c"), 3) as three:
        upgrade(three)
    lists_wait_for_all(pathlib.Path(scratch, "lists"), three.bin_folder.with_name("former"))
checks.end()
