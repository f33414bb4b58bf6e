"""Runs every command of `starling` on three real nodes, and checks its output and exit code."""
import json
import os
import pathlib
import stat
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from resp import ReplyError  # noqa: E402
from timing import stretched  # noqa: E402

YES, NO, TROUBLE = 0, 1, 2
checks = Checks()


def cli(node, *words, code=YES, stdin=None, environment=None):
    """Returns standard output as bytes. The exit code must be `code`; an error must say what to try."""
    words = [word if isinstance(word, bytes) else str(word) for word in words]
    done = subprocess.run([node.cluster.binary("starling"), *words],
                          input=stdin, capture_output=True, timeout=120,
                          env={**os.environ, "STARLING_ADDR": str(node.socket_path), **(environment or {})})
    equal(done.returncode, code, f"{words}: {done.stdout}{done.stderr}")
    if code == TROUBLE:
        contains(done.stderr.decode(), "starling: ", "\ntry: ")
    return done.stdout


def lines(output):
    return [json.loads(line) for line in output.splitlines()]


def keys_of(output):
    """Parses `diff --json`: (differences by key, summary)."""
    *found, summary = lines(output)
    assert all(item["type"] == "key" and "age_ms" in item for item in found), found
    return {item.get("key", item.get("key_b64")): item for item in found}, summary


def program_itself(node):
    with checks.case("help shows examples before options, and usage errors say what to type"):
        for command in ([], ["init"], ["diff"], ["check"], ["get"], ["why"], ["rescue"], ["adopt"], ["verify"], ["max-ttl"], ["history"], ["undo"],
                        ["export"], ["import"]):
            text = cli(node, *command, "--help").decode()
            assert text.index("Examples:") < text.index("Options:"), text
        for mistake in (["frobnicate"], [], ["get"], ["diff"], ["diff", "a", "b", "c"], ["check", "--within", "30"],
                        ["--addr", "nowhere", "status"], ["--color", "mauve", "status"], ["set", "k"],
                        ["why"], ["rescue"], ["rescue", "apply"], ["rescue", "forget"], ["export"], ["import"],
                        ["import", "/nowhere"]):
            equal(cli(node, *mistake, code=TROUBLE), b"")
    with checks.case("version"):
        contains(cli(node, "version").decode(), "starling 0.")
        equal(lines(cli(node, "version", "--json"))[0]["type"], "version")
    with checks.case("output that cannot be written: exit 2, with a message unless the pipe was closed"):
        reader, writer = os.pipe()
        os.close(reader)
        with open("/dev/full", "wb") as full, open(writer, "wb") as closed:
            for words in (["invite"], ["invite", "--quiet"], ["status"], ["--help"]):
                for output, message in (full, "starling: cannot write: No space left on device\n"), (closed, ""):
                    done = subprocess.run([node.cluster.binary("starling"), "--addr", node.socket_path, *words],
                                          stdout=output, stderr=subprocess.PIPE, text=True, timeout=120)
                    equal((done.returncode, done.stderr), (TROUBLE, message), words)
    with checks.case("no node at the address: exit 2, for a socket and for a port"):
        for address in ("/nowhere/resp.sock", "127.0.0.1:1"):
            cli(node, "--addr", address, "status", code=TROUBLE)
            cli(node, "--addr", address, "health", code=TROUBLE)


def init(node, folder):
    with checks.case("init creates a valid configuration, and never overwrites files"):
        first = folder / "n1"
        contains(cli(node, "init", first, "--name", "edge-x").decode(), f"next: starlingd --config {first}/starling.toml")
        config = first / "starling.toml"
        equal(stat.S_IMODE((first / "data").stat().st_mode), 0o700)
        before = config.read_bytes()
        cli(node, "init", first, "--name", "edge-y", code=TROUBLE)
        equal(config.read_bytes(), before)
        made = lines(cli(node, "init", folder / "n2", "--name", "edge-y", "--json"))[0]
        checked = subprocess.run([node.cluster.binary("starlingd"), "check-config", "--config", made["config"]],
                                 capture_output=True, text=True)
        equal(checked.returncode, 0, checked.stderr)
        for wrong in (("n3", "--name", "edge x"), ("n3", "--name", "")):
            cli(node, "init", folder / wrong[0], *wrong[1:], code=TROUBLE)
            assert not (folder / "n3").exists()


def state(cluster):
    a = cluster["edge-a"]
    with checks.case("status, members and health, for people, for scripts, as JSON"):
        contains(cli(a, "status").decode(), "edge-a", "3 of 3 alive")
        wait_until(lambda: b": edge-a is ready" in cli(a, "status").splitlines()[0], 30, lambda: cli(a, "status"))
        assert b"\nsync " not in (brief := cli(a, "status")) and b"\nroot " not in brief and b"\nhorizon " not in brief, brief
        equal(lines(cli(a, "status", "--json"))[0]["name"], "edge-a")
        contains(cli(a, "members").decode(), "edge-a (this node)", "edge-b", "edge-c", "127.0.0.102:7381")
        assert max(map(len, cli(a, "members").decode().splitlines())) <= 100
        contains(cli(a, "members", "--verbose").decode(), "PER MONTH", "PROTECTION", "INVITED BY")
        equal(len(lines(cli(a, "members", "--json"))[0]["members"]), 3)
        rows = [row.split("\t") for row in cli(a, "members", "--plain").decode().splitlines()]
        equal(sorted((row[0], row[2], row[4]) for row in rows),
              [("edge-a", "alive", "self"), ("edge-b", "alive", "up"), ("edge-c", "alive", "up")])
        equal(cli(a, "health"), b"")
    with checks.case("doctor misses a configuration file only if it was named, or if no node answers"):
        def level(*words):
            done = subprocess.run([cluster.binary("starling"), "doctor", "--json", "--addr", *words], capture_output=True)
            return next(one["level"] for one in json.loads(done.stdout)["findings"] if one["topic"] == "config")
        equal(level(a.socket_path, "--config", "/nowhere.toml"), "warning")
        if not os.path.exists("/etc/starling"):
            equal((level(a.socket_path), level("/nowhere/resp.sock")), ("ok", "warning"))
    with checks.case("--addr takes HOST:PORT or a socket, and overrides STARLING_ADDR"):
        status = lines(cli(a, "--addr", f"127.0.0.1:{cluster['edge-b'].redis_port}", "status", "--json"))[0]
        equal(status["name"], "edge-b")
    with checks.case("a hint that changes something keeps the node and the database"):
        b = cluster["edge-b"]
        contains(b.cli("cluster", "leave").stderr, f"try: starling --addr {b.socket_path} cluster leave --yes\n")
        contains(b.cli("--db", "3", "set", "k").stderr, f"try: starling --addr {b.socket_path} --db 3 set KEY VALUE",
                 f"# for this node, add --addr {b.socket_path} --db 3\n")


def redis(node):
    program = [node.cluster.binary("starling"), "--addr", node.socket_path, "redis"]
    nested = ("EVAL", r"return {1, {'a\n', '\255'}, false, {}}", "0")
    with checks.case("redis: a pipe gets exact values and one element per line; nil is exit 1"):
        binary = bytes(range(256))
        equal(cli(node, "redis", "PING"), b"PONG\n")
        equal(cli(node, "redis", "--db", "3", "--stdin", "--", "HSET", "h", "--json", stdin=binary), b"1\n")
        equal(cli(node, "--db", "3", "redis", "--", "hget", "h", "--json"), binary)
        equal(cli(node, "redis", "--", "HGET", "h", "--json", code=NO), b"")
        cli(node, "redis", "--db", "3", "DEL", "h")
        equal(cli(node, "redis", *nested), b"1\na\\n\n\\xff\n\n")
        contains(cli(node, "redis", "HELLO", "3").decode(), "proto\n3\n")
        contains(cli(node, "redis", "info").decode(), "# Server\n")
    with checks.case("redis: JSON and a terminal show the nesting"):
        equal(lines(cli(node, "redis", "--json", *nested)), [{"type": "reply", "value": [1, ["a\n", {"b64": "/w=="}], None, []]}])
        screen, terminal = os.openpty()
        subprocess.run([*program, *nested], stdout=terminal, check=True)
        os.close(terminal)
        with open(screen) as shown:
            equal([shown.readline().rstrip() for _ in range(5)], ["1) 1", r"2) 1) a\n", r"   2) \xff", "3) (nil)", "4) (empty array)"])
    with checks.case("redis: error replies and timeouts are exit 2"):
        done = node.cli("redis", "PFADD", "k", "v")
        equal((done.returncode, done.stdout), (TROUBLE, ""))
        contains(done.stderr, "'pfadd' is not supported")
        contains(node.cli("redis", "GET", "k", "--json").stderr, "put options before")
        contains(node.cli("redis", "DEL", "k", "-h").stderr, "put options before")
        contains(node.cli("redis", "-h", "127.0.0.1", "PING").stderr, "--addr HOST:PORT")
        unreadable = subprocess.run(["sh", "-c", '"$@" -x SET unread < /', "sh", *program], capture_output=True, text=True)
        contains(unreadable.stderr, "cannot read standard input")
        equal(node.redis("EXISTS", "unread"), 0)
        contains(node.cli("redis", "WAIT", "1", "1").stderr, "starling check --all")
        contains(node.cli("redis", "STARLING", "ACK", "durable").stderr, "later calls")
        contains(node.cli("redis", "SELECT", "1").stderr, "--db N")
        cli(node, "redis", "--timeout", "300ms", "SUBSCRIBE", "silent", code=TROUBLE)
    with checks.case("redis: a subscriber prints each message at once"):
        with subprocess.Popen([*program, "subscribe", "news"], stdout=subprocess.PIPE) as listener:
            try:
                equal(listener.stdout.readline(), b"subscribe\tnews\t1\n")
                cli(node, "redis", "PUBLISH", "news", "a\tb")
                equal(listener.stdout.readline(), b"message\tnews\ta\\tb\n")
            finally:
                listener.terminate()


def data(node):
    with checks.case("get, set, del and scan: exact values, escaped keys, exit 1 for a missing key"):
        binary = bytes(range(256)) * 4
        cli(node, "set", "cli:a", "one")
        equal(cli(node, "get", "cli:a"), b"one")
        cli(node, "set", "cli:bin", "--stdin", stdin=binary)
        equal(cli(node, "get", "cli:bin"), binary)
        cli(node, "set", "cli:empty", "")
        equal(cli(node, "get", "cli:empty"), b"")
        equal(cli(node, "get", "cli:none", code=NO), b"")
        cli(node, "set", b"cli:\xff\n", "x", "--ttl", "1h")
        assert 3600 - stretched(10) < node.redis("TTL", b"cli:\xff\n") <= 3600
        equal(cli(node, "kv", "scan", "--prefix", "cli:").splitlines(),
              [b"cli:a", b"cli:bin", b"cli:empty", b"cli:\\xff\\n"])
        equal([line.get("key_b64") for line in lines(cli(node, "kv", "scan", "--prefix", "cli:", "--json"))],
              [None, None, None, "Y2xpOv8K"])
        equal(len(cli(node, "kv", "scan", "--limit", "2").splitlines()), 2)
        equal(lines(cli(node, "get", "cli:a", "--json"))[0]["value"], "one")
        equal(lines(cli(node, "get", "cli:none", "--json", code=NO))[0]["found"], False)
        equal(lines(cli(node, "del", "cli:a", "cli:none", "--json"))[0]["deleted"], 1)
        cli(node, "del", "cli:a", code=NO)
        node.redis("MSET", *(word for i in range(2500) for word in (f"many[*]:{i:04}", i)))
        equal(len(cli(node, "kv", "scan", "--prefix", "many[*]:").splitlines()), 2500)
        node.redis("DEL", *(f"many[*]:{i:04}" for i in range(2500)))
    with checks.case("a refusal of the node is printed in its words: exit 2"):
        done = subprocess.run([node.cluster.binary("starling"), "--addr", str(node.socket_path), "set", "big",
                               "--stdin"], input=bytes((1 << 20) + 1), capture_output=True)
        equal(done.returncode, TROUBLE)
        contains(done.stderr.decode(), "maximum allowed size")


def divergence(cluster):
    a, b, c = (cluster[name] for name in ("edge-a", "edge-b", "edge-c"))
    with checks.case("check waits until all members are equal at a cut after the call"):
        a.redis("SET", "fresh", "1")
        contains(cli(a, "check", "--all", "--within", "30s").decode(), "in sync: 3 of 3 members as of ")
        verdict = lines(cli(b, "check", "--json"))[0]
        equal((verdict["equal"], verdict["members_equal"]), (True, 3))
        equal(b.redis("GET", "fresh"), b"1")
    with checks.case("freeze is shown in status, members, /healthz and a metric, and survives a restart"):
        cli(a, "set", "both", "old")
        cli(a, "set", "gone", "x")
        cli(a, "check", "--all", "--within", "30s")
        contains(cli(a, "node", "freeze").decode(), "edge-a is frozen", "next: starling node thaw")
        equal(lines(cli(b, "node", "freeze", "--json"))[0], {"type": "freeze", "name": "edge-b", "frozen": True})
        cli(c, "node", "freeze", "-q")
        c.stop()
        c.start().wait_ready()
        for node in (a, c):
            contains(cli(node, "status").decode().splitlines()[0], "is frozen")
            assert node.json("/healthz")["frozen"] and node.metrics()["starling_frozen"] == 1
        cluster.wait_linked()
        contains(cli(a, "members").decode(), "alive, frozen")
    with checks.case("diff lists exactly the keys that differ, with signs, ages and a summary: exit 1"):
        for i in range(30):
            a.redis("SET", f"only-a:{i:02}", i)
        a.redis("SET", b"only-a:\xff", "binary")
        b.redis("SET", "only-b", 1)
        a.redis("SET", "both", "from a")
        # The larger stamp wins, not the later call: wait until b's clock has passed a's stamp.
        stamped = a.status()["hlc"]
        wait_until(lambda: b.status()["hlc"] > stamped, 5, "a later reading of edge-b's clock")
        b.redis("SET", "both", "from b")
        b.redis("DEL", "gone")
        found, summary = keys_of(cli(a, "diff", "edge-b", "--json", code=NO))
        ops = {"both": "value", "gone": "deleted", "only-b": "only_b", "b25seS1hOv8=": "only_a",
               **{f"only-a:{i:02}": "only_a" for i in range(30)}}
        equal({key: item["kind"] for key, item in found.items()}, ops)
        equal((found["both"]["winner"], found["both"]["b"]["origin"]), ("b", "edge-b"))
        equal((summary["keys_differ"], summary["equal"], summary["a"], summary["b"]),
              (34, False, "edge-a", "edge-b"))
        assert summary["oldest_age_ms"] > 0 and summary["bytes"] > 0 and summary["questions"] > 0, summary
        text = cli(a, "diff", "edge-b", code=NO).decode()
        contains(text, "edge-a … edge-b   34 keys differ, oldest ", "edge-b is frozen", "… and 14 more keys",
                 "next: starling")
        text = cli(a, "diff", "edge-b", "--limit", "100", code=NO).decode()
        contains(text, " <  only-a:07 ", " >  only-b ", " *  both ", " -  gone ", "\\xff",
                 "deleted on edge-b", "edge-b wins, changed ", "only on edge-a")
    with checks.case("diff: --prefix, --limit, --stat, --values, --plain, --all"):
        found, _ = keys_of(cli(a, "diff", "edge-b", "--prefix", "only-a:0", "--json", code=NO))
        equal(sorted(found), [f"only-a:{i:02}" for i in range(10)])
        found, summary = keys_of(cli(a, "diff", "edge-b", "--limit", "3", "--json", code=NO))
        equal((len(found), summary["keys_differ"]), (3, 34))
        contains(cli(a, "diff", "edge-b", "--stat", code=NO).decode(), "PREFIX", "OLDEST", "34")
        equal(len(lines(cli(a, "diff", "edge-b", "--stat", "--json", code=NO))), 1)
        contains(cli(a, "diff", "edge-b", "--prefix", "both", "--values", code=NO).decode(),
                 'edge-a: "from a"', 'edge-b: "from b"')
        rows = [row.split("\t") for row in cli(a, "diff", "edge-b", "--plain", code=NO).decode().splitlines()]
        equal((len(rows), {len(row) for row in rows}), (34, {11}))
        contains(cli(a, "diff", "--all", "--stat", code=NO).decode(), "edge-b", "edge-c")
    with checks.case("diff finds a member by name, by id and by its peer address"):
        ids = {member["name"]: member["id"] for member in json.loads(a.redis("STARLING", "MEMBERS"))["members"]}
        for called in (ids["edge-b"], b.peer_address):
            equal(keys_of(cli(a, "diff", called, "--json", code=NO))[1]["keys_differ"], 34)
    with checks.case("diff A B compares any two members, from any node"):
        found, summary = keys_of(cli(a, "diff", "edge-b", "edge-a", "--json", code=NO))
        equal((summary["a"], summary["b"], summary["keys_differ"]), ("edge-b", "edge-a", 34))
        equal((found["only-b"]["kind"], found["only-a:00"]["kind"]), ("only_a", "only_b"))
        found, summary = keys_of(cli(a, "diff", "edge-b", c.peer_address, "--json", code=NO))
        equal((summary["a"], summary["b"]), ("edge-b", "edge-c"))
        equal(sorted(found), ["both", "gone", "only-b"])
    with checks.case("diff with an unknown member or of a node with itself: exit 2"):
        for sides in (["edge-z"], ["edge-a"], ["edge-b", "edge-b"], ["edge-b", "10.9.9.9:7381"]):
            cli(a, "diff", *sides, code=TROUBLE)
    with checks.case("why: what every member holds for a key, which record wins and by which rule: exit 1"):
        answer = lines(cli(a, "why", "both", "--json", code=NO))[0]
        equal([(row["name"], row["answer"], row["verdict"], row.get("because"), row.get("origin"), row.get("bytes"))
               for row in answer["members"]],
              [("edge-a", "found", "loses", "hlc", "edge-a", 6), ("edge-b", "found", "wins", None, "edge-b", 6),
               ("edge-c", "found", "loses", "hlc", "edge-a", 3)])
        equal((answer["equal"], answer["rule"]), (False, "hlc"))
        text = cli(a, "why", "both", code=NO).decode()
        contains(text, "NODE ", "WRITTEN", " UTC ", "HASH", "loses (older), frozen", "wins, frozen",
                 "rule: the later write wins.", "edge-a and edge-c are frozen", "next: starling")
        contains(cli(c, "why", "gone", code=NO).decode(), "deleted", "wins")
        equal([row.split("\t")[:3] for row in cli(b, "why", "only-b", "--plain", code=NO).decode().splitlines()],
              [["edge-b", "found", "wins"], ["edge-a", "absent", "missing"], ["edge-c", "absent", "missing"]])
    with checks.case("why for a key that no member or every member holds: exit 0; also through any Redis client"):
        contains(cli(a, "why", "nobody:has").decode(), "rule: no member holds this key.")
        contains(cli(a, "why", "fresh").decode(), "All members agree; written ", " ago by edge-a.")
        equal(lines(cli(a, "why", b"only-a:\xff", "--json", code=NO))[0]["key_b64"], "b25seS1hOv8=")
        equal(json.loads(b.redis("STARLING", "WHY", "fresh"))["equal"], True)
    with checks.case("check names the members that differ, and why: exit 1"):
        wait_until(lambda: b"edge-b   differs" in cli(a, "check", "--all", "--within", "1s", code=NO), 60, "a root that differs")
        text = cli(a, "check", "--all", "--within", "1s", code=NO).decode()
        contains(text, "not in sync: ", " !  edge-b   differs", "frozen", "next: starling diff edge-b",
                 " of 2 other members", "starling doctor")
    with checks.case("diff changes no node's data"):
        before = [node.status()["root"] for node in cluster.nodes]
        cli(a, "diff", "edge-b", code=NO)
        equal([node.status()["root"] for node in cluster.nodes], before)
    with checks.case("after thaw all members hold the records with the larger stamps; check and diff: exit 0"):
        for node in cluster.nodes:
            contains(cli(node, "node", "thaw").decode(), "has resumed replication")
        cli(a, "check", "--all", "--within", "60s")
        contains(cli(a, "diff", "edge-b").decode(), " 0 keys differ")
        equal(keys_of(cli(b, "diff", "edge-c", "--json"))[1]["equal"], True)
        for node in cluster.nodes:
            equal(node.redis("MGET", "both", "gone", "only-b", "only-a:07"), [b"from b", None, b"1", b"7"])


def recovery(node):
    with checks.case("rescue: an empty list; a key that is not on the list: exit 1"):
        contains(cli(node, "conflicts", "rescue", "list").decode(), "the rescue list is empty")
        equal(lines(cli(node, "conflicts", "rescue", "list", "--json"))[0]["left"], 0)
        contains(cli(node, "conflicts", "rescue", "apply", "k", "--yes", code=NO).decode(), "1 not on the list")
        equal(lines(cli(node, "conflicts", "rescue", "discard", "--all", "--json"))[-1]["discarded"], 0)
    with checks.case("a client on TCP that has shown no password cannot change the node"):
        for words in (("FREEZE",), ("FORGET", "edge-b"), ("INVITE",), ("RESCUE", "LIST"), ("PAST", "0", "AT", "0"),
                      ("UNDO", "0", "SINCE", "0", "UNTIL", "0", "KEY", "k")):
            try:
                raise AssertionError(node.redis("STARLING", *words))
            except ReplyError as error:
                contains(str(error), "NOPERM", "unix socket")
    with checks.case("verify reads all stored records, range by range, and finds no error"):
        contains(cli(node, "node", "verify").decode(), "intact: ")
        before = status = None
        while before is None or before["leaves"] != status["leaves"]:  # Purged tombstones have joined leaves meanwhile.
            before = node.status()
            found = lines(cli(node, "node", "verify", "--repair", "--json"))[0]
            status = node.status()
        equal((found["intact"], found["leaves"], found["corrupt"]), (True, status["leaves"], 0))
        assert found["records"] >= status["keys"], (found, status["keys"])
        part = lines(cli(node, "node", "verify", "--prefix", "no such key", "--json"))[0]
        equal((part["intact"], part["leaves"]), (True, 1))
    with checks.case("adopt does nothing on a node that is current"):
        contains(cli(node, "node", "adopt").decode(), "nothing to do: edge-a is up to date")
        equal(lines(cli(node, "node", "adopt", "--yes", "--json"))[0]["adopted"], False)
    with checks.case("status, INFO and metrics show that the node is current and the rescue list empty"):
        contains(cli(node, "status", "--verbose").decode(), "horizon", "up to date: has every record older than the horizon")
        status = node.status()
        equal((status["current"], status["rescued_records"], status["rejoining"]), (True, 0, False))
        contains(node.redis("INFO", "starling").decode(), "current:1\r\n", "rescued_records:0\r\n")
        metrics = node.metrics()
        equal((metrics["starling_current"], metrics["starling_rescued_records"]), (1, 0))
        assert "starling_purged_total" in metrics and "starling_lost_below_horizon_total" in metrics, metrics


def absence(cluster):
    a, c = cluster["edge-a"], cluster["edge-c"]
    with checks.case("a dead member: check --all names it with exit 1, check ignores it"):
        c.kill()
        wait_until(lambda: a.members()["edge-c"]["state"] == "dead", 60, "edge-c is known to be dead")
        verdict = lines(cli(a, "check", "--all", "--within", "1s", "--json", code=NO))[0]
        contains(str(verdict["unequal"]), "edge-c", "dead")
        contains(cli(a, "check", "--within", "30s").decode(), "in sync: 2 of 2 members")
        cli(a, "diff", "edge-c", code=TROUBLE)
        contains(cli(a, "why", "fresh", code=NO).decode(), "edge-c could not be checked: no link to it.",
                 "next: starling members")
        done = lines(cli(a, "diff", "edge-c", "--json", code=TROUBLE))
        equal((done[-1]["type"], done[-1]["equal"]), ("summary", False))


with tempfile.TemporaryDirectory(prefix="starling-") as folder:
    with Cluster(pathlib.Path(folder, "c"), 3) as cluster:
        checks.nodes = cluster.nodes
        cluster.wait_linked()
        program_itself(cluster["edge-a"])
        init(cluster["edge-a"], pathlib.Path(folder))
        state(cluster)
        data(cluster["edge-a"])
        redis(cluster["edge-a"])
        divergence(cluster)
        recovery(cluster["edge-a"])
        absence(cluster)
checks.end()
