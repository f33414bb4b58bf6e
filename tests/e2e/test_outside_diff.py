"""`starling diff` compares a node with a Redis server, another cluster, an export file and a backup."""
import concurrent.futures
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tools/bench"), str(TOP / "tools/cmake")]
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from manual import help_tree  # noqa: E402
from redis_compare import redis_server  # noqa: E402
from resp import Connection  # noqa: E402

checks = Checks()
LONG = "x" * 5000
# Key: how it is written, how the node then changes it, and the kind of that difference.
PLANTED = {
    "cfg:value": (("SET", "a"), ("SET", "b"), "value"),
    "cfg:long": (("SET", LONG + "a"), ("SET", LONG + "b"), "value"),
    "cfg:gone": (("SET", ""), ("DEL",), "only_b"),
    "cfg:new": (("DEL",), ("SADD", "m"), "only_a"),
    "type": (("HSET", "f", "v"), ("SET", "v"), "type"),
    "ttl:lost": (("SET", "v", "EX", 9000), ("PERSIST",), "ttl"),
    "ttl:shifted": (("SET", "v", "EX", 9000), ("EXPIRE", 10_000), "ttl"),
    "ttl:field": (("HSET", "f", "v"), ("HEXPIRE", 9000, "FIELDS", 1, "f"), "ttl"),
    "large": (("SADD", *range(2500)), ("SREM", 7, 2400), "value"),
    "score": (("ZADD", 0.1, "m", "-inf", "n", 1e21, "o"), ("ZINCRBY", 1e-9, "m"), "value"),
    "counter": (("SET", 5), ("INCRBY", 0), None),
}
KINDS = {(0, key): kind for key, (_, _, kind) in PLANTED.items() if kind} | {(3, "counter"): "only_a"}


def shell(node, line):
    path = f"{node.cluster.bin_folder}:{os.environ['PATH']}"
    return subprocess.run(["bash", "-c", line], env=os.environ | {"STARLING_ADDR": str(node.socket_path), "PATH": path},
                          capture_output=True, text=True)


def advice(done):
    return done.stdout.partition("next: ")[2].strip().split("        ")[0]


def kinds(done):
    *rows, summary = map(json.loads, done.stdout.splitlines())
    equal((done.returncode, summary["keys_differ"]), (int(bool(rows)), len(rows)), done.stderr)
    return {(row["db"], row["key"]): row["kind"] for row in rows}


def files_in(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def copies(node, stranger, server, url, folder):
    file, backup = folder / "file", folder / "backup"
    sides = (url, file, backup, f"redis://127.0.0.1:{stranger.redis_port}")
    with checks.case("true copies are equal, and import names the command that shows it"):
        server.pipeline([(write[0], key, *write[1:]) for key, (write, _, _) in PLANTED.items()])
        server.pipeline([("SET", b"same:\xff%d" % i, i) for i in range(1000)])
        contains(shell(node, advice(node.cli("kv", "import", url, check=True))).stdout, " 0 keys differ", "1,010 keys compared")
        node.cli("kv", "export", file, check=True)
        node.stop()  # The next start writes table files.
        node.start().wait_ready()
        node.cli("backup", "create", backup, check=True)
        contains(shell(stranger, advice(stranger.cli("kv", "import", file, check=True))).stdout, " 0 keys differ")
        for side in sides:
            equal(kinds(node.cli("diff", side, "--json")), {}, side)
    with checks.case("each side shows exactly the planted differences, and nothing is written or left behind"):
        with node.connect() as client:
            client.pipeline([(change[0], key, *change[1:]) for key, (_, change, _) in PLANTED.items()] + [("SELECT", 3), ("INCR", "counter")])
        before = files_in(backup)
        for side in sides:
            equal(kinds(node.cli("diff", side, "--json")), KINDS, side)
        equal(kinds(shell(node, f"cat {file} | starling diff - --json")), KINDS)
        assert files_in(backup) == before
        equal(list((folder / "tmp").iterdir()), [])
        equal(node.status()["refused_peers"], [])
    with checks.case("filters, the tolerance for TTLs, and the advice to look at the values"):
        done = node.cli("diff", f"{url}/0", "--prefix", "ttl:", "--prefix", "c", "--exclude", "cfg:", "--ttl-tolerance", "1h", "--json")
        equal(set(kinds(done)), {(0, "ttl:lost"), (0, "ttl:field")})
        contains(shell(node, advice(node.cli("diff", file))).stdout, 'edge-a: "b"', f'{file}: "a"', "2 of 2,500 members")
    with checks.case("a key that becomes equal before the second look is in flight"):
        with Connection(server.socket.getpeername()) as monitor:
            monitor.command("MONITOR")
            with subprocess.Popen([node.cluster.binary("starling"), "--addr", node.socket_path, "diff", url, "--prefix", "cfg:value"],
                                  stdout=subprocess.PIPE, text=True) as comparing:
                wait_until(lambda: '"GET"' in monitor.receive(), 30, "the first look", interval=0)
                server.command("SET", "cfg:value", "b")
                contains(comparing.communicate()[0], " 0 keys differ; 1 in flight")
    with checks.case("backups at the same time are whole, or fail"), concurrent.futures.ThreadPoolExecutor(3) as pool:
        places = [folder / f"rival{number}" for number in range(30)]
        made = [place for place, done in zip(places, pool.map(lambda place: node.cli("backup", "create", place), places)) if done.returncode == 0]
        assert made
        for place in made:
            node.cli("backup", "restore", place, "--data-dir", place / "restored", check=True)
    with checks.case("a backup that does not fit fails"):
        done = shell(node, f"trap '' XFSZ; ulimit -f 8; starling backup create {folder}/unfit")
        equal((done.returncode, (folder / "unfit").exists()), (2, False))
    with checks.case("a backup whose log is cut off is restored only without its checksum"):
        torn = shutil.copytree(backup, folder / "torn")
        os.truncate(max(torn.rglob("*.log"), key=os.path.getsize), 1)
        restore = ("restore", torn, "--data-dir", folder / "restored")
        for words in ("diff", torn), restore:
            contains(node.cli(*words).stderr, "damaged", '"checksum none"')
        (torn / "manifest").write_text(re.sub("checksum .*", "checksum none", (torn / "manifest").read_text()))
        node.cli(*restore, check=True)
    with checks.case("a damaged file or backup gives an error, never a result"):
        file.write_bytes(file.read_bytes().replace(b"xxa", b"xxc"))
        for table in backup.rglob("*.sst"):
            table.write_bytes(bytes(table.stat().st_size))
        for side, reason in ((file, "checksum"), (backup, "damaged"), (folder, "not a backup"), (folder / "none", "cannot open")):
            done = node.cli("diff", side, "--prefix", "same:")
            equal((done.returncode, done.stdout), (2, ""), side)
            contains(done.stderr, reason)
        equal(list((folder / "tmp").iterdir()), [])


def passwords(node, server, url, folder):
    server.command("CONFIG", "SET", "requirepass", "sesame")
    with checks.case("neither the result nor the advice has the password"):
        done = node.cli("diff", url.replace("//", "//default:sesame@"))
        equal((done.returncode, "sesame" in done.stdout + done.stderr), (1, False))
        equal(shell(node, advice(done).replace("PASSWORD", "sesame").replace("USER", "default")).returncode, 1)
    with checks.case("no error of any command repeats a password"):
        os.chdir(folder)
        commands = set(help_tree(node.cluster.binary("starling"))) - {"watch", "kv watch", "init"}  # These take any word.
        assert len(commands) > 30, commands
        secret = "redis://:open 'sesame@127.0.0.1:1"
        lines = [(*command.split(), secret) for command in commands]
        lines += [(secret,), ("diff", "edge-b", secret), ("diff", ":sesame@host"), ("import", "valkey://u:sesame@host"),
                  ("diff", "u:sesame@host"), ("import", "u:sesame@host"),
                  ("diff", "redis://host?password=sesame"), ("status", "--password=sesame"), ("redis", "AUHT", "sesame")]
        for done in [node.cli(*words) for words in lines] + [shell(node, "STARLING_ADDR=redis://:sesame@host starling doctor")]:
            assert "sesame" not in done.stderr + (done.stdout if done.returncode == 2 else ""), done


with tempfile.TemporaryDirectory(prefix="starling-") as name, redis_server(pathlib.Path(name, "redis")) as (port, _), \
        Connection(port) as redis:
    place = pathlib.Path(name)
    (place / "tmp").mkdir()
    os.environ["TMPDIR"] = str(place / "tmp")
    cluster = Cluster(place / "c", 3)
    try:
        cluster.start(wait=False).wait_ready().unite(["a", "b"])
        copies(cluster["a"], cluster["c"], redis, f"redis://127.0.0.1:{port}", place)
        passwords(cluster["a"], redis, f"redis://127.0.0.1:{port}", place)
    finally:
        cluster.destroy()
checks.end()
