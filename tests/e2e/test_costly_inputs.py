"""Inputs that are made to cost a node much memory or processor time. They are too long, or too many, for a fuzzer."""
import contextlib
import json
import pathlib
import string
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from resp import Connection, ReplyError  # noqa: E402

FAILS_AFTER_7_MB = """
    cjson.encode_max_depth(100)
    local s = ('\\1'):rep(1000)
    local t = {s, s, s, s, s, s, s, s, s, s}
    t = {t, t, t, t, t, t, t, t, t, t}
    return (pcall(cjson.encode, {t, t, t, t, t, t, t, t, t, t, t, t, type}))"""
checks = Checks()


def cost_of_precedent(node, value):
    before = node.processor_seconds()
    with contextlib.suppress(ReplyError), Connection(node.socket_path, 120) as operator:
        operator.command("STARLING", "CONFLICTS", "TEST", json.dumps(value))
    return node.processor_seconds() - before


def transaction(client, commands):
    return client.pipeline([("MULTI",), *commands, ("EXEC",)])[-1]


@contextlib.contextmanager
def within_memory(node, what):
    node.stop()
    with checks.case(what), node.start().wait_ready().connect(300) as client:
        yield client
        assert node.peak_bytes() < 160 << 20, f"{node.peak_bytes() >> 20} MiB"


def unbounded_by_steps(node):
    with within_memory(node, "a message that matches many patterns closes its subscriber") as client:
        client.command("PSUBSCRIBE", *(f"[a{number}]" for number in range(300)))
        node.redis("PUBLISH", "a", "x" * 1_000_000)
        wait_until(lambda: node.redis("PUBSUB", "NUMPAT") == 0, 60, "the subscriber is closed")
    with within_memory(node, "the cache of scripts counts their compiled code") as client:
        names = ",".join(string.ascii_letters)
        closures = ("function()a=" * 40 + names + " end" * 40 + ",") * 130
        for number in range(30):
            client.command("SCRIPT", "LOAD", f"local {names}={number} return {{{closures}}}")
    with checks.case("a transaction of scripts with few but slow steps is discarded"), node.connect(300) as client:
        slow = "local a = ('\\0'):rep(1000):rep(30) local b = a .. 'x' for i = 1, 100 do local c = a < b end"
        contains(str(transaction(client, [("SET", "first", 1), *[("EVAL", slow, 0)] * 1000])), "hold up other clients")
        equal(client.command("EXISTS", "first"), 0)


def in_parts(node):
    splits = [("DEL", "large"), *[("RPUSH", "large", "x" * 900_000)] * 4]
    with within_memory(node, "a transaction in parts answers each command, also beyond the limit of its reply") as client:
        client.command("MSET", "long", "v" * 100_000, "short", "v" * 100)
        numbers = "local t = {} for i = 1, 1000 do t[i] = i end return t"
        commands = [*splits, *[("GET", "long")] * 130, *[("GET", "short")] * 1000, ("EVAL", numbers, 0)]
        replies = transaction(client, commands)
        equal((len(replies), replies[-2]), (len(commands), b"v" * 100))
        contains(str(replies[-1]), "exceeds the output limit")
    with within_memory(node, "the arguments of COPY do not multiply the keys that such a transaction locks") as client:
        contains(str(transaction(client, [*splits, ("COPY", "short", b"\0" * 4096, *[1] * 20_000)])[-1]), "syntax")


with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
        Cluster(pathlib.Path(folder, "cluster"), 1, settings={"memory": "128MiB", "queues.allow_pops": [""]}) as cluster:
    only, = checks.nodes = cluster.nodes
    with checks.case("scripts that change a setting of cjson leave no buffers behind"):
        only.redis("SCRIPT", "LOAD", f"return '{'x' * 900_000}'")  # Lua collects less often in a large heap.
        for _ in range(60):
            equal(only.redis("EVAL", FAILS_AFTER_7_MB, 0), None)
        assert only.peak_bytes() < 128 << 20, f"{only.peak_bytes() >> 20} MiB"
    with checks.case("the error codes of scripts are not kept"), only.connect() as client:
        client.pipeline([("EVAL", "return {err = ARGV[1]}", 0, code) for size in range(1, 200) for code in (f"locked:{size}", "X" * size)])
        counted = client.command("INFO", "errorstats")
        assert b"locked" not in counted and len(counted) < 2000, counted[:200]
    with checks.case("a reply of empty strings is bounded, too"), only.connect(120) as client:
        client.pipeline([("XADD", "s", 1, *[""] * 100_000), ("XGROUP", "CREATE", "s", "g", 0)])
        assert isinstance(client.pipeline([("XCLAIM", "s", "g", "c", 0, *[1] * 500, "FORCE")])[0], ReplyError)
        assert only.peak_bytes() < 160 << 20, f"{only.peak_bytes() >> 20} MiB"
    with checks.case("a transaction pops thousands of items from each end, and sees its own pushes"), only.connect(120) as client:
        for pop, push, order in ("LPOP", "LPUSH", 1), ("RPOP", "RPUSH", -1):
            items = [b"%d" % number for number in range(8000)]
            client.command("RPUSH", "q", *items[::order])
            pops = [(pop, "q")] * 4000
            replies = client.pipeline([("MULTI",), *pops, (push, "q", "new"), (pop, "q"), *pops, ("EXEC",)])[-1]
            assert replies == [*items[:4000], 4001, b"new", *items[4000:]], str(replies)[:200]
    with checks.case("a long name takes no memory for each element of its key, and a group can read them"), only.connect(120) as client:
        name = "n" * 4090
        for _ in range(30):
            client.pipeline([("XADD", name, "*", "f", "v")] * 100)
        client.command("XGROUP", "CREATE", name, "g", 0)
        only.stop()
        assert only.start().wait_ready().resident_bytes() < 80 << 20, f"{only.resident_bytes() >> 20} MiB"
        assert only.redis("XREADGROUP", "GROUP", "g", "c", "STREAMS", name, ">")
    with checks.case("JSON with many names costs about as much as a list of that length"):
        names = [f"{number:05}" for number in range(70_000)]
        of_list, of_object = cost_of_precedent(only, names), cost_of_precedent(only, dict.fromkeys(names, 1))
        assert of_object < 20 * of_list + 0.5, f"{of_object:.2f} s, against {of_list:.2f} s"
    unbounded_by_steps(only)
    in_parts(only)
checks.end()
