"""`starling kv export` and `starling kv import` move data between clusters, and from and to Redis."""
import concurrent.futures
import contextlib
import hashlib
import json
import os
import pathlib
import random
import resource
import signal
import socket
import stat
import subprocess
import sys
import tempfile
import threading
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tools/bench")]

from checks import IS_SANITIZED, Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from contents import contents  # noqa: E402
from copies import export_busy, replacing  # noqa: E402
from resp import Connection  # noqa: E402

YES, NO, TROUBLE = 0, 1, 2
MIB = 1 << 20
checks = Checks()


def cli(address, *words, code=YES, stdin=None, memory=None):
    """Returns standard output and standard error. The exit code must be `code`. `memory` limits the address space."""
    def limit():
        resource.setrlimit(resource.RLIMIT_AS, (memory, memory))

    program = pathlib.Path(os.environ.get("STARLING_BIN") or TOP / "build/release/bin", "starling")
    done = subprocess.run([program, "--addr", str(address), *map(str, words)], input=stdin, capture_output=True,
                          timeout=120, preexec_fn=limit if memory and not IS_SANITIZED else None)
    equal(done.returncode, code, f"{words}: {done.stdout[-2000:]}{done.stderr}")
    if code == TROUBLE:
        contains(done.stderr.decode(), "starling: ", "\ntry: ")
    return done.stdout, done.stderr


def summary(output):
    return json.loads(output.splitlines()[-1])


def commands(*lines):
    """The lines, as they stand in a file of `export`."""
    return b"".join(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)
                    for words in lines)


def sealed(data, keys=None):
    """`data` and its checksum; with `keys`, in the end mark."""
    end = b"" if keys is None else b"end of export: %d keys, " % keys
    return data + commands((b"ECHO", end + b"sha256 " + hashlib.sha256(data).hexdigest().encode()))


def clear(node):
    with node.connect(60) as connection:
        cursor = None
        while cursor != b"0":
            cursor, keys = connection.command("SCAN", cursor or 0, "COUNT", 1000)
            if keys:
                connection.command("DEL", *keys)


def transfer(old, new, folder):
    """Every kind of key, from the old cluster into the new one."""
    file = folder / "keys.resp"
    with checks.case("binary keys and values, 1 MiB values and TTLs arrive unchanged"):
        soon = int(time.time() * 1000) + 3_600_123
        with old.connect() as connection:
            for words in ((b"binary:\x00\r\n\xff", bytes(range(256)) * 4), ("empty", ""),
                          ("large:1", os.urandom(MIB)), ("large:2", "x" * MIB),
                          ("like a command", "*1\r\n$4\r\nQUIT\r\n"), ("expires", "v", "PXAT", soon),
                          ("expires:large", os.urandom(MIB), "PXAT", soon + 1)):
                connection.command("SET", *words)
        expected = contents(old.redis_port)
        equal((len(expected), expected[b"expires"]), (7, (b"v", soon)))
        said = summary(cli(old.socket_path, "export", file, "--json")[0])
        equal(said, {"type": "export", "file": str(file), "keys": 7, "databases": 1, "bytes": file.stat().st_size,
                     "left_out": 0})
        equal(stat.S_IMODE(file.stat().st_mode), 0o600)
        said = summary(cli(new.socket_path, "import", file, "--json")[0])
        equal((said["complete"], said["written"], said["kept"], said["expired"]), (True, 7, 0, 0))
        equal(contents(new.redis_port), expected)
    with checks.case("a file that exists is never overwritten, and a failed export leaves none"):
        before = file.read_bytes()
        contains(cli(old.socket_path, "export", file, code=TROUBLE)[1].decode(), "exists")
        equal(file.read_bytes(), before)
        cli(old.socket_path, "export", folder / "nowhere" / "file", code=TROUBLE)
        cli("127.0.0.1:1", "export", folder / "other", code=TROUBLE)
        equal([path.name for path in folder.iterdir() if path.is_file()], [file.name])
    with checks.case("existing keys are kept, or overwritten on request; expired ones are skipped"):
        new.redis("SET", "empty", "newer")
        new.redis("DEL", "large:2")
        said = summary(cli(new.socket_path, "import", file, "--json")[0])
        equal((said["written"], said["kept"]), (1, 6))
        equal(new.redis("GET", "empty"), b"newer")
        contains(cli(new.socket_path, "import", file, "--overwrite")[0].decode(), "1 key written durably", "6 unchanged")
        equal(contents(new.redis_port), contents(old.redis_port))
        past = sealed(commands((b"SET", b"empty", b"past", b"PXAT", b"1700000000000")), 1)
        said = summary(cli(new.socket_path, "import", "-", "--overwrite", "--json", stdin=past)[0])
        equal((said["written"], said["expired"], new.redis("GET", "empty")), (0, 1, b""))
    with checks.case("standard output and input, and only the keys with a prefix"):
        clear(new)
        data, said = cli(old.socket_path, "export", "-", "--prefix", "large:")
        contains(said.decode(), "exported 2 keys from 1 database, 2.0 MiB")
        cli(new.socket_path, "import", "-", stdin=data)
        equal(sorted(contents(new.redis_port)), [b"large:1", b"large:2"])
        equal(cli(old.socket_path, "export", "-", "--prefix", "none", "-q"),
              (sealed(b"", 0), b""))


def collections(old, new, folder):
    file = folder / "typed.resp"
    soon = int(time.time() * 1000) + 3_600_123
    with checks.case("hashes, sets, sorted sets and counters arrive with the TTLs of keys and fields"):
        clear(old)
        clear(new)
        with old.connect() as connection:
            connection.pipeline([
                ("HSET", "hash", b"\x00\xff", "binary", "n" * 3000, "long name", "brief", "v"), ("HINCRBY", "hash", "sum", 5),
                ("HPEXPIREAT", "hash", soon, "FIELDS", 1, "brief"), ("PEXPIREAT", "hash", soon + 1),
                ("HSET", "heavy", *(word for field in "abc" for word in (field, os.urandom(MIB // 2)))),
                ("SADD", "large", *range(2600)), ("PEXPIREAT", "large", soon + 2), ("INCRBY", "counter", 7),
                ("ZADD", "scores", "-inf", "low", 0.1, "tenth", 1e300, "high")])
        expected = contents(old.redis_port)
        equal(summary(cli(old.socket_path, "export", file, "--json")[0])["keys"], 5)
        equal(summary(cli(new.socket_path, "import", file, "--json")[0])["written"], 5)
        equal(contents(new.redis_port), expected)
    with checks.case("such a key is kept whole, or replaced whole; one that lacks parts is named"):
        new.redis("HSET", "hash", "brief", "newer", "own", "v")
        new.redis("SET", "scores", "another type")
        changed = contents(new.redis_port)
        equal(summary(cli(new.socket_path, "import", file, "--json")[0])["kept"], 5)
        equal(contents(new.redis_port), changed)
        new.redis("SREM", "large", *range(2000))
        contains(cli(new.socket_path, "import", file, code=NO)[0].decode(), "left out large", "fewer elements")
        cli(new.socket_path, "import", file, "--overwrite")
        equal(contents(new.redis_port), expected)
    with checks.case("Redis loads that file, and its export is imported again"), redis_server(folder / "r0") as server:
        subprocess.run(["redis-cli", "-s", server, "--pipe"], input=file.read_bytes(), capture_output=True, check=True)
        equal(contents(server), expected)
        clear(new)
        cli(new.socket_path, "import", "-", stdin=cli(server, "kv", "export", "-")[0])
        equal(contents(new.redis_port), expected)


def bad_files(new):
    """Damaged files: from a pipe, what a checksum confirms is imported, and the exit code is 2."""
    def refused(data, *parts, **more):
        clear(new)
        output, errors = cli(new.socket_path, "import", "-", "--json", code=TROUBLE, stdin=data, **more)
        contains(errors.decode(), *parts)
        equal((summary(output)["complete"], summary(output)["written"]), (False, len(contents(new.redis_port))))
        return summary(output)["written"]

    head = sealed(commands((b"SELECT", b"0"), *((b"SET", b"k%d" % i, b"v") for i in range(3000))))
    whole = sealed(head, 3000)
    with checks.case("a truncated pipe: the keys before the last checksum are imported"):
        equal(refused(head, "incomplete", "after 3,000 keys"), 3000)
        equal(refused(whole[:-1], "incomplete"), 3000)
        equal(refused(head[:-1], "incomplete"), 0)
        equal(refused(b"", "incomplete", "after 0 keys"), 0)
    with checks.case("other commands and garbage are refused by name and position"):
        equal(refused(head + commands((b"FLUSHALL",)) + whole, '"FLUSHALL"', f"byte {len(head)}"), 3000)
        equal(refused(b"GET / HTTP/1.1\r\n\r\n", "not a valid export command", "byte 0"), 0)
        equal(refused(random.Random(1).randbytes(MIB), "byte 0"), 0)
        equal(refused(whole + b"\r\n", "unexpected data after the end mark"), 3000)
    with checks.case("a length that the file claims needs no memory"):
        key = b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n"
        for claim in (b"$1099511627776\r\n", b"$16777216\r\n", b"*99999999999\r\n", b"$9223372036854775807\r\n"):
            equal(refused(head + key + claim, "starling: ", memory=64 * MIB), 3000)
    with checks.case("keys and values that the node does not take are left out and named, the others are imported"):
        clear(new)
        large = commands((b"SET", b"too large", bytes(MIB + 1)), (b"SET", b"k" * 4097, b"v"), (b"SET", b"last", b"v"))
        output, _ = cli(new.socket_path, "import", "-", "--json", code=NO, stdin=sealed(head + large, 3003))
        left_out = [json.loads(line) for line in output.splitlines()][:-1]
        equal([one["key"] for one in left_out], ["too large", "k" * 4097])
        contains(left_out[0]["why"], "maximum allowed size")
        equal((summary(output)["complete"], summary(output)["written"], summary(output)["left_out"]), (True, 3001, 2))
        equal(new.redis("GET", "last"), b"v")


def damaged_copies(node, folder):
    def fill(value):
        for key in ("first", "second"):
            node.redis("HSET", key, *(word for field in range(1200) for word in (field, value * 700)))

    def state():
        return [(node.redis("HLEN", key), {value[:3] for value in node.redis("HVALS", key)}) for key in ("first", "second")]

    old, new, file = (1200, {b"old"}), (1200, {b"new"}), folder / "damaged"
    clear(node)
    fill("old")
    good = cli(node.socket_path, "export", "-")[0]
    with checks.case("a flipped bit or a lost end: a file changes nothing, and a pipe leaves no key in part"):
        for data, reason in ((b"olf".join(good.rsplit(b"old", 1)), "checksum"), (good[:-MIB], "incomplete")):
            fill("new")
            file.write_bytes(data)
            contains(cli(node.socket_path, "import", file, "--overwrite", code=TROUBLE)[1].decode(), reason, "nothing was written")
            equal(state(), [new, new])
            cli(node.socket_path, "import", "-", "--overwrite", code=TROUBLE, stdin=data)
            equal(state(), [old, new])
    with checks.case("a pipe that stalls, and then Ctrl-C, leave no key in part"):
        fill("new")
        with subprocess.Popen([node.cluster.binary("starling"), "--addr", node.socket_path, "import", "-", "--overwrite"],
                              stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, bufsize=0) as importing:
            importing.stdin.write(good[:-MIB])
            equal(state(), [old, new])
            importing.send_signal(signal.SIGINT)
            contains(importing.communicate()[1].decode(), "interrupted")
        equal(state(), [old, new])


def replaced(writer, peer):
    with checks.case("hashes of several parts that are replaced without pause are exported as one version each"):
        with replacing(writer, 1, 1100):
            equal(export_busy(writer, 1, 1100), (YES, 1, 0))
    with checks.case("a key that is too large for a script and keeps changing is named, and is missing from the file"):
        with redis_server(writer.folder / "redis") as server, Connection(server) as client:
            client.command("SADD", "restless", *range(51_000))
            with subprocess.Popen(["redis-cli", "-s", server, "-r", "-1", "-i", "0.002", "EXPIRE", "restless", "1000"],
                                  stdout=subprocess.DEVNULL) as changing:
                try:
                    wait_until(lambda: client.command("TTL", "restless") > 0, 10, "changes")
                    data, errors = cli(server, "kv", "export", "-", "-q", code=NO)
                finally:
                    changing.kill()
            contains(errors.decode(), "restless: it changes faster")
            equal(data, sealed(b"", 0))
            cli(server, "kv", "export", "-")
    with checks.case("a member that receives such replacements exports one version of each, too"):
        writer.redis("DEL", "busy:0")
        writer.cluster.wait_equal()
        with replacing(writer, 1, 400, then=[("WAIT", 1, 0)]):
            for _ in range(15):
                equal(export_busy(peer, 1, 400), (YES, 1, 0))
    with checks.case("a peer's new field may begin a replacement, until the members have compared"):
        def is_arriving():
            writer.redis("HSET", "busy:0", "added", "v")
            return peer.redis("STARLING", "ARRIVING", "busy:0")

        wait_until(is_arriving, 30, "a sign of the field")
        equal(writer.redis("STARLING", "ARRIVING", "busy:0"), [])
        wait_until(lambda: not peer.redis("STARLING", "ARRIVING", "busy:0"), 30, "the end of the doubt")


def bounded_memory(new):
    with checks.case("import of 100 MB needs less than 64 MiB"):
        clear(new)
        data = sealed(commands((b"SELECT", b"0"), *((b"SET", b"same", bytes(MIB)) for _ in range(100))), 100)
        said = summary(cli(new.socket_path, "import", "-", "--json", stdin=data, memory=64 * MIB)[0])
        equal((said["written"], said["kept"]), (1, 99))


def overwritten(node, folder):
    with checks.case("no reader misses a small collection that import updates or rewrites"):
        clear(node)
        keys = [f"h{number}" for number in range(3000)]
        with node.connect() as connection, concurrent.futures.ThreadPoolExecutor() as pool:
            connection.pipeline([("HSET", key, "a", 1, "b", 2) for key in keys])
            cli(node.socket_path, "export", folder / "hashes")
            for flag in ("--overwrite", "--rewrite"):
                connection.pipeline([("HSET", key, "a", 3, "c", 4) for key in keys])
                importing = pool.submit(cli, node.socket_path, "import", folder / "hashes", flag)
                while not importing.done():
                    equal(connection.command("EXISTS", *keys), len(keys))
                importing.result()


def interrupted(new):
    with checks.case("the node is killed during an import: what was counted is there, and a repetition adds the rest"):
        clear(new)
        keys = [b"k%06d" % i for i in range(100_000)]
        data = sealed(commands(*((b"SET", key, b"v") for key in keys)), 100000)

        def kill():
            wait_until(lambda: new.redis("DBSIZE") > 5000, 30, "keys")
            new.kill()

        killer = threading.Thread(target=kill)
        killer.start()
        output, errors = cli(new.socket_path, "import", "-", "--json", code=TROUBLE, stdin=data)
        killer.join()
        written = summary(output)["written"]
        assert 0 < written < len(keys), written
        contains(errors.decode(), "was lost")
        new.start().wait_ready()
        found = contents(new.redis_port)
        equal([key for key in keys[:written] if key not in found], [], "keys lost")
        said = summary(cli(new.socket_path, "import", "-", "--json", stdin=data)[0])
        equal((said["kept"], said["written"]), (len(found), len(keys) - len(found)))


def busy(old, new, folder):
    """Exports while another client writes. It gives each key a value that says whether the key expires. The values are
    so large that the node stops between the requests of the export, and writes come in between."""
    still = {b"still:%05d" % i: b"%d" % i * 10 for i in range(20_000)}
    done = threading.Event()
    rounds = [0]

    def write():
        with old.connect() as connection:
            while not done.is_set():
                rounds[0] += 1
                words = ("stays" * 4000,) if rounds[0] % 2 else ("expires" * 4000, "PX", 3_600_000)
                connection.pipeline([("SET", f"busy:{i}", *words) for i in range(200)])
                connection.pipeline([("SET", f"new:{rounds[0]}", "stays"), ("DEL", f"new:{rounds[0] - 50}")])

    with checks.case("20,000 keys are exported while another client writes"):
        clear(old)
        clear(new)
        with old.connect() as connection:
            connection.pipeline([("SET", *item) for item in still.items()])
        writer = threading.Thread(target=write)
        writer.start()
        try:
            wait_until(lambda: rounds[0] > 5, 10, "writes")
            before = rounds[0]
            said = summary(cli(old.socket_path, "export", folder / "busy", "--json")[0])
            assert rounds[0] > before + 5, "the export was too short to show anything"
        finally:
            done.set()
            writer.join()
        assert said["keys"] >= 20_200 and said["left_out"] == 0, said
        cli(new.socket_path, "import", folder / "busy")
        found = contents(new.redis_port)
        equal({key: found.get(key) for key in still}, {key: (value, -1) for key, value in still.items()})
        moving = {key: item for key, item in found.items() if key not in still}
        assert sum(key.startswith(b"busy:") for key in moving) == 200, sorted(moving)
        wrong = [key for key, (value, expiry) in moving.items() if value.startswith(b"expires") != (expiry > 0)]
        equal(wrong, [], "keys with the TTL of another value")


@contextlib.contextmanager
def redis_server(folder, *options):
    """The path of its socket."""
    folder.mkdir()
    path = folder / "socket"
    server = subprocess.Popen(["redis-server", "--port", "0", "--unixsocket", path, "--dir", folder, "--save", "",
                               *options], stdout=subprocess.DEVNULL)

    def listens():  # The file is there a moment earlier.
        with socket.socket(socket.AF_UNIX) as probe:
            return probe.connect_ex(str(path)) == 0

    try:
        wait_until(listens, 10, "redis-server answers")
        yield path
    finally:
        server.terminate()
        server.wait()


def from_redis(new, folder):
    """Redis has several databases, and more types. The second server takes TOUCH for STARLING, so that
    it accepts the command with which import asks for durable writes."""
    with redis_server(folder / "r1") as first, \
            redis_server(folder / "r2", "--rename-command", "TOUCH", "STARLING") as second:
        soon = int(time.time() * 1000) + 3_600_000
        with Connection(first) as connection:
            for database in (0, 3, 15):
                connection.command("SELECT", database)
                connection.pipeline([("SET", f"k{i}", f"{database} {i}") for i in range(5000)])
                connection.command("SET", "expires", database, "PXAT", soon + database)
        with checks.case("all databases of a Redis server are exported and imported"):
            said = summary(cli(first, "kv", "export", folder / "redis", "--json")[0])
            equal((said["databases"], said["left_out"]), (3, 0))
            assert said["keys"] >= 15_003, said
            said = summary(cli(second, "kv", "import", folder / "redis", "--json")[0])
            equal((said["complete"], said["written"]), (True, 15_003))
            for database in (0, 3, 15):
                equal(contents(second, database), contents(first, database))
        with checks.case("under nohup, an export survives the loss of its terminal"):
            with subprocess.Popen([new.cluster.binary("starling"), "--addr", first, "kv", "export", folder / "nohup"],
                                  stdout=subprocess.DEVNULL,
                                  preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_IGN)) as exporting:
                wait_until(lambda: exporting.send_signal(signal.SIGHUP) or exporting.poll() is not None, 120,
                           "the end of the export", interval=0.001)
            equal((exporting.returncode, (folder / "nohup").exists()), (YES, True))
        with checks.case("redis-cli --pipe loads an export"):
            with Connection(second) as connection:
                connection.command("FLUSHALL")
            done = subprocess.run(["redis-cli", "-s", second, "--pipe"], input=(folder / "redis").read_bytes(),
                                  capture_output=True, check=True)
            contains(done.stdout.decode(), "errors: 0")
            for database in (0, 3, 15):
                equal(contents(second, database), contents(first, database))
        with checks.case("keys that cannot be read are named and left out: exit 1"):
            with Connection(first) as connection:
                connection.command("FLUSHALL")
                connection.pipeline([("RPUSH", f"list{i}", "v") for i in range(30)] + [("SET", "k", "v"), ("ACL", "SETUSER", "default", "-lrange")])
            text = cli(first, "kv", "export", folder / "mixed", code=NO)[0].decode()
            contains(text, "exported 1 key from 1 database", "30 keys are missing from the file", "\n  list")
            clear(new)
            cli(new.socket_path, "import", folder / "mixed")
            equal(contents(new.redis_port), {b"k": (b"v", -1)})
        with checks.case("import refuses a server that is not starlingd"):
            contains(cli(first, "kv", "import", folder / "mixed", code=TROUBLE)[1].decode(), "not starlingd")


with tempfile.TemporaryDirectory(prefix="starling-") as name:
    place = pathlib.Path(name)
    cluster = Cluster(place / "c", 2)
    checks.nodes = cluster.nodes
    a, b = cluster.nodes
    try:
        for node in (a, b):  # Each is a cluster of its own.
            node.start()
        cluster.wait_ready()
        transfer(a, b, place)
        collections(a, b, place)
        bad_files(b)
        damaged_copies(a, place)
        bounded_memory(b)
        overwritten(b, place)
        busy(a, b, place)
        from_redis(b, place)
        interrupted(b)  # Last, because deleting its keys would take long.
    finally:
        cluster.destroy()
    with Cluster(place / "pair", 2) as pair:
        checks.nodes = pair.nodes
        replaced(*pair.nodes)
checks.end()
