"""A user reaches only its commands, keys, channels and databases. The cases on commands walk the node's own table of them."""
import contextlib
import pathlib
import signal
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tools/bench")]
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from redis_compare import redis_server  # noqa: E402
from resp import Connection  # noqa: E402

MIXED = "~1 ~2 %R~r %W~w &* +@all"
USERS = {"default": "~* &* +@all", "nobody": "~* &* +multi +exec +eval", "mixed": MIXED, "elsewhere": "~* db=1-2,5 +@all",
         "till": "~cart:* %R~price:* %W~log &cart.* &__key* db=0 +@all", "reader": "~* +@read +@connection"}
# Its write must not count if the call is denied, although it catches errors.
SCRIPT = "if KEYS[1] then redis.call('SET', KEYS[1], 'changed') end pcall(redis.pcall, unpack(ARGV)) return 'went on'"
# Their keys or rights depend on options.
WITH_OPTIONS = ["set 1 1 ex 1 get", "georadius 1 1 1 1 m store 1", "georadiusbymember 1 1 1 m storedist 1", "bitfield 1 set u8 1 1",
                "xread count 1 streams 1 2 0 0", "xreadgroup group g c streams 1 2 0 0"]
# Redis lets a user learn the type and size of a key that it may only write, and claim its entries. It lets a reader move a group.
STRICTER = {"exists", "touch", "type", "strlen", "hlen", "hexists", "hstrlen", "scard", "sismember", "zcard", "llen", "xlen", "watch",
            "memory", "object", "bitfield", "xreadgroup", "xclaim", "xautoclaim"}
checks = Checks()


def write_users(**changes):
    users_file.write_text("".join(f"user {name} on >pw-{name} {rules}\n" for name, rules in (USERS | changes).items() if rules))


def login(name):
    client = node.connect(60)
    client.command("AUTH", name, f"pw-{name}")
    return client


def ask(client, text):
    return client.pipeline([text.split()])[0]


def is_denied(reply):
    return str(reply).startswith("NOPERM ")


def is_closed(client):
    with contextlib.suppress(ConnectionResetError):
        return client.reader.read() == b""
    return True


def table_of(client):
    return {row[0].decode(): row for command in client.command("COMMAND") for row in command[9] or [command]}


def words_of(row, filler="1", more=0):
    name = row[0].decode().split("|")
    return name + [filler] * (abs(row[1]) - len(name) + (more if row[1] < 0 else 0))


def contents():
    return {key: operator.pipeline([("GET", key), ("TTL", key)]) for key in operator.command("KEYS", "*")}


def expect_denied(client, words, *written):
    direct, _, queued, executed, in_script = client.pipeline(
        [words, ["MULTI"], words, ["EXEC"], ["EVAL", SCRIPT, len(written), *written, *words]])
    assert all(map(is_denied, (direct, queued, in_script))) and "EXECABORT" in str(executed), (words, direct, queued, executed, in_script)


def whole_table(redis):
    ours, theirs = table_of(operator), table_of(redis)
    operator.command("MSET", 1, "one", "r", "read", "w", "written", "hidden", "secret")
    before = contents()
    with checks.case("every command is denied to a user without it: directly, in a transaction, in a script"), login("nobody") as client:
        for name in ours.keys() - {"auth", "hello", "quit", "reset", "multi", "exec", "eval"}:
            expect_denied(client, words_of(ours[name]))
        assert all(map(is_denied, login("reader").pipeline([words_of(ours[name]) for name in ("multi", "exec", "eval")])))
        equal(contents(), before)
    on_keys = [row for name, row in ours.items() if name in theirs and theirs[name][8] and not {"@scripting", "@pubsub"} & set(row[6])]
    forms = [words_of(row, *shape) for row in on_keys for shape in (("1", 0), ("2", 2))]
    forms += [text.split() for text in WITH_OPTIONS if text.split()[0] in ours]
    with checks.case("each key of each command needs the rights that Redis demands"), login("mixed") as client:
        redis.command("ACL", "SETUSER", "mixed", *MIXED.split())
        tried = [[*form[:at], key, *form[at + 1:]] for form in forms for at, word in enumerate(form) if word in ("1", "2")
                 for key in ("r", "w", "hidden")]
        denied, stricter = set(), set()
        for words in tried:
            if redis.command("ACL", "DRYRUN", "mixed", *words) != "OK":
                expect_denied(client, words, 1)
                denied.add(words[0])
            elif operator.command("ACL", "DRYRUN", "mixed", *words) != "OK":
                stricter.add(words[0])
        equal(({form[0] for form in forms} - denied, stricter - STRICTER), (set(), set()))
        for text in "zadd w ch incr 0 m", "georadius 1 1 1 1 m store 1 store r", "starling arriving w", "starling await w 1":
            expect_denied(client, text.split(), 1)
        equal(contents(), before)
    with checks.case("no command reaches a database that the user lacks"), login("elsewhere") as client:
        for words in *forms, ["dbsize"], ["scan", 0], ["keys", "*"], ["randomkey"], ["flushdb"], ["select", 3]:
            expect_denied(client, words)
        equal(client.pipeline([["MULTI"], ["SELECT", 5], ["SET", "k", 1], ["COPY", "k", "k", "DB", 2], ["EXEC"]])[-1], ["OK", "OK", 1])
        for text in "move k 0", "copy k k db 1 replace db 0", "select 0", "flushall", "monitor", "starling diff edge-a":
            expect_denied(client, text.split())
        equal(contents(), before)
    with checks.case("commands have the categories of Redis, apart from their speed"):
        differences = {name: (set(ours[name][6]) ^ set(theirs[name][6])) - {"@fast", "@slow"} for name in ours.keys() & theirs.keys()}
        # The first two have no effect here. Libraries send ROLE to check a server.
        equal({name: found for name, found in differences.items() if found},
              {"client|no-evict": {"@admin", "@dangerous"}, "function|flush": {"@write"}, "role": {"@admin"}, "pubsub|help": {"@pubsub"}})
    with checks.case("+@all does not open the commands that reach all keys, nor does +@read"), login("till") as client:
        on_node = [name for name, row in ours.items() if name.startswith(("starling|", "acl|")) and "@admin" in row[6]]
        contains(on_node, *(f"starling|{name}" for name in ("diff", "diffnext", "why", "conflicts", "rescue", "monitor", "invite")))
        for name in *on_node, "monitor", "flushdb", "flushall":
            expect_denied(client, words_of(ours[name]))
            assert operator.command("ACL", "DRYRUN", "reader", *words_of(ours[name])) != "OK", name


def names_of_keys():
    operator.command("MSET", "cart:1", 1, "price:1", 1, "log", 1, *(f"other:{number // 2}" for number in range(200)))
    readable = [b"cart:1", b"price:1"]

    def write_some():
        operator.pipeline([("SET", "hidden", 2), ("SET", "log", 2), ("SELECT", 1), ("SET", "cart:0", 2), ("SELECT", 0), ("SET", "price:1", 2)])
    with checks.case("listings leave out the keys that the user may not read"), login("till") as client:
        for prefix in (), ("EVAL", "return redis.call(unpack(ARGV))", 0):
            equal(client.pipeline([(*prefix, "KEYS", "*"), (*prefix, "SCAN", 0, "COUNT", 1000)]), [readable, [b"0", readable]])
        equal(set(client.pipeline([["RANDOMKEY"]] * 10)), set(readable))
    with checks.case("the cursor in a script does not tell whether hidden keys match"), login("till") as client:
        operator.command("MSET", *(f"other:{number // 2}" for number in range(300)))
        for pattern in "other:*[0-9]", "other:*[a-z]":
            equal(client.command("EVAL", "return redis.call('SCAN', 0, 'MATCH', ARGV[1])", 0, pattern), [b"0", []])
    with checks.case("so do broadcasts, and they cannot be sent to another user"), login("till") as client:
        assert is_denied(ask(client, f"CLIENT TRACKING ON REDIRECT {operator.command('CLIENT', 'ID')}"))
        client.pipeline([("HELLO", 3), ("CLIENT", "TRACKING", "ON", "BCAST")])
        write_some()
        equal(client.receive(), [b"invalidate", [b"price:1"]])
    with checks.case("a redirection ends when its target changes the user"), login("till") as client, login("till") as target:
        client.pipeline([("HELLO", 3), ("CLIENT", "TRACKING", "ON", "BCAST", "REDIRECT", target.command("CLIENT", "ID"))])
        target.command("RESET")
        write_some()
        equal(client.receive()[0], b"tracking-redir-broken")
    with checks.case("so do keyspace events"), login("till") as client:
        client.command("PSUBSCRIBE", "__key*")
        write_some()
        equal([client.receive()[2:] for _ in range(2)], [[b"__keyspace@0__:price:1", b"set"], [b"__keyevent@0__:set", b"price:1"]])
    with checks.case("channels need a right, and a pattern needs the very same one"), login("till") as client, login("default") as other:
        for text in "publish news 1", "spublish news 1", "subscribe cart.1 news", "ssubscribe news", "psubscribe *", "psubscribe cart.?":
            expect_denied(client, text.split(), "log")
        other.pipeline([("SUBSCRIBE", "news"), ("SUBSCRIBE", "cart.1")])
        equal((ask(client, "PUBSUB CHANNELS"), ask(client, "PUBLISH cart.1 paid")), ([b"cart.1"], 1))
    with checks.case("a denied script discards its transaction, and ACL LOG names it"), login("till") as client:
        replies = client.pipeline([["MULTI"], ["DEL", "cart:1"], ["EVAL", SCRIPT, 0, "GET", "hidden"], ["EXEC"], ["GET", "cart:1"]])
        contains(str(replies[3]), "EXECABORT", "'hidden' key")
        equal(replies[4], b"1")
        equal(ask(operator, "ACL LOG 1")[0][1:10:2], [1, b"key", b"lua", b"hidden", b"till"])
        equal(len(ask(operator, "ACL LOG 1000")), 128)


def logins():
    with checks.case("only the right password logs in, and nothing shows a password"), node.connect() as client, login("default") as monitor:
        monitor.command("MONITOR")
        for text, answer in [("GET 1", "NOAUTH"), ("AUTH till pw-reader", "WRONGPASS"), ("AUTH pw-till till", "WRONGPASS"),
                             ("HELLO 3 AUTH till pw-till", "proto"), ("AUTH pw-wrong", "WRONGPASS"), ("ACL WHOAMI", "till"),
                             ("ACL SETUSER x >pw-x", "acl_file"), ("SUBSCRIBE cart.1", "subscribe"), ("AUTH reader pw-reader", "RESET first"),
                             ("RESET", "RESET"), ("GET cart:1", "NOAUTH")]:
            contains(str(ask(client, text)), answer)
        shown = node.log() + str([ask(operator, text) for text in ("ACL LOG", "ACL LIST", "ACL GETUSER till")])
        while '"RESET"' not in shown:
            shown += monitor.receive()
        assert "pw-" not in shown, shown
    with checks.case("starling takes a user"):
        (node.folder / "password").write_text("pw-till\n")
        program = [cluster.binary("starling"), "--addr", f"127.0.0.1:{node.redis_port}", "--user", "till", "--password-file", node.folder / "password"]
        equal(subprocess.run([*program, "get", "cart:1"], capture_output=True, text=True).stdout.strip(), "1")
        contains(subprocess.run([*program, "get", "hidden"], capture_output=True, text=True).stderr, "'hidden' key", "--user")


def reloads(redis):
    def begin(name, text):
        client = login(name)
        client.send([("PING",), text.split()])
        for _ in range(1 if text.endswith(" 0") else 2):
            client.receive()
        return client
    with checks.case("a reload closes the clients of removed users, and those that have begun something with other rights"):
        begun = ["MULTI", "SUBSCRIBE news", "CLIENT TRACKING ON BCAST", "BLPOP jobs 0", "XREAD BLOCK 0 STREAMS events 0"]
        ended = [login("reader"), login("mixed"), *(begin("default", text) for text in begun)]
        idle, unchanged = login("default"), begin("till", "SUBSCRIBE cart.1")
        ended.append(begin("default", "MONITOR"))
        write_users(reader=None, mixed=MIXED + " off", default="~cart:* +@all", till=USERS["till"] + " resetpass >new")
        node.kill(signal.SIGHUP)
        assert all(map(is_closed, ended))
        assert is_denied(ask(idle, "GET hidden"))
        equal(operator.pipeline([("RPUSH", "jobs", 1), ("PUBLISH", "cart.1", "still"), ("LLEN", "jobs")]), [1, 1, 1])
        equal(unchanged.receive()[2], b"still")
    with checks.case("a client without a password is no operator, and does not become one"):
        write_users(default="nopass ~* &* +@all")
        operator.command("ACL", "LOAD")
        client = node.connect()
        assert all(is_denied(ask(client, text)) for text in ("STARLING INVITE", "ACL LIST", "ACL LOAD"))
        contains(check_config("--resp-listen=0.0.0.0:7379", "--resp-tls=true"), "default has no password")
        write_users()
        operator.command("ACL", "LOAD")
        assert is_closed(client)
        equal(check_config("--resp-listen=0.0.0.0:7379", "--resp-tls=true"), "")
    with checks.case("a user can remove itself; without a line, default is off"), login("default") as client:
        write_users(default=None)
        equal(ask(client, "ACL LOAD"), "OK")
        assert is_closed(client)
        contains(str(ask(node.connect(), "PING")), "NOAUTH")
    with checks.case("a bad file is refused with its line, and the users stay"):
        listed = operator.command("ACL", "LIST")
        for rules in ("pw-forgotten", "-flushal", "-config|sett", "-@dangerus", "(~a +get)", "+select|1", "db=16", "db=3-1", "db=", "#12", "%X~a",
                      "%R", "<pw-other", "~" + "x" * 257, " ".join(f"~{number}" for number in range(129))):
            write_users(nobody=rules)
            error = str(ask(operator, "ACL LOAD"))
            assert "users.acl, line 2: word" in error and "pw-" not in error, (rules, error)
        contains(check_config(), "line 2")
        node.kill(signal.SIGHUP)
        wait_until(lambda: "no changes were applied" in node.log(), 10, "the refusal in the log")
        for text, part in ("user a\n\nuser a\n", "line 3"), ("a on", "line 1"), ("".join(f"user {n}\n" for n in range(256)), "line 256"):
            users_file.write_text(text)
            contains(str(ask(operator, "ACL LOAD")), part)
        equal(operator.command("ACL", "LIST"), listed)
    with checks.case("a file that redis-server has written loads, with each of its commands and categories"):
        redis.command("ACL", "SETUSER", "app", "on", ">pw-app", "%R~cart:*", "&news", "+@read", "-strlen", "skip-sanitize-payload")
        redis.command("ACL", "SETUSER", "categories", *(b"+@" + name for name in redis.command("ACL", "CAT")))
        redis.command("ACL", "SETUSER", "commands", *(b"+" + name for name in sorted(redis.command("COMMAND", "LIST"))))
        redis.command("ACL", "SAVE")
        operator.command("ACL", "LOAD")
        equal(operator.command("ACL", "USERS"), redis.command("ACL", "USERS"))
        equal(ask(operator, "ACL GETUSER app")[2:], ask(redis, "ACL GETUSER app")[2:])
        equal([is_denied(ask(login("app"), f"{name} cart:1")) for name in ("GET", "STRLEN", "DEL")], [False, True, True])


def check_config(*flags):
    return subprocess.run([cluster.binary("starlingd"), "check-config", "--config", node.config_path, *flags], capture_output=True, text=True).stderr


def restart():
    write_users()
    operator.command("ACL", "LOAD")
    with checks.case("a transaction that is finished after a kill keeps the rights of its user"), login("till") as client:
        for first in range(0, 9000, 1000):  # Too many members to rename them in one call.
            client.command("ZADD", "cart:old", *(first + number // 2 for number in range(2000)))
        client.send([["MULTI"], ["RENAME", "cart:old", "cart:new"], ["RENAME", "cart:new", "cart:old"], ["EVAL", SCRIPT, 1, "hidden"],
                     ["EVAL", SCRIPT, 1, "log"], ["EXEC"]])
        wait_until(lambda: operator.command("KEYS", "cart:new"), 60, "the first parts", interval=0)
        node.kill()
        node.start().wait_ready()
        equal(login("default").command("MGET", "log", "hidden"), [b"changed", b"2"])


with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
    users_file = pathlib.Path(scratch, "users.acl")
    users_file.touch(0o600)
    settings = {"resp.acl_file": str(users_file), "resp.allow_flush": True, "queues.allow_pops": [""], "resp.sentinel_name": "shop",
                "resp.answer_cluster": True, "memory": "32MiB"}
    with redis_server(pathlib.Path(scratch, "redis"), "--aclfile", users_file) as (port, _), Connection(port) as reference:
        write_users()
        cluster = Cluster(pathlib.Path(scratch, "c"), 1, settings)
        try:
            cluster.start(wait=False).wait_ready()
            checks.nodes = cluster.nodes
            node = cluster.nodes[0]
            operator = Connection(node.socket_path, 60)
            whole_table(reference)
            names_of_keys()
            logins()
            reloads(reference)
            restart()
        finally:
            cluster.destroy()
checks.end()
