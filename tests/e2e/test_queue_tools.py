"""The commands of `starling` know lists and streams."""
import json
import pathlib
import re
import shlex
import sys
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tools/bench")]
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from contents import contents  # noqa: E402
from redis_compare import redis_server  # noqa: E402
from resp import Connection, ReplyError  # noqa: E402
from timing import stretched  # noqa: E402

WRITTEN = r"edge-a@\d{4}-\d\d-\d\dT[\d:.]{12}Z(\+\d+)?"
checks = Checks()


def send(connection, *commands):
    replies = connection.pipeline([one.split() if isinstance(one, str) else one for one in commands])
    equal([reply for reply in replies if isinstance(reply, ReplyError)], [])
    return replies[-1]


def run(node, *commands):
    with node.connect(60) as connection:
        return send(connection, *commands)


def says(node, line, code=0):
    done = node.cli(*shlex.split(line))
    equal(done.returncode, code, f"{line}: {done.stdout}{done.stderr}")
    return done.stdout + done.stderr


def objects(node, line):
    return [json.loads(one) for one in node.cli(*line.split(), "--json").stdout.splitlines()]


def values(node, *keys):
    return [contents(node.redis_port).get(key.encode(), [None])[0] for key in keys]


def reading(a):
    run(a, "RPUSH jobs b a b", "XADD orders * item 4711 count 2", "XGROUP CREATE orders billing 0", "XGROUP CREATECONSUMER orders billing w",
        "XADD lost * n 0")
    with checks.case("get and scan"):
        equal(says(a, "get jobs --plain"), "0\tb\n1\ta\n2\tb\n")
        contains(says(a, "get orders"), "ID", "item=4711 count=2")
        entry, = objects(a, "get orders")[0]["elements"]
        equal(entry["fields"], [{"field": "item", "value": "4711"}, {"field": "count", "value": "2"}])
        equal([says(a, f"scan --type {kind}").split() for kind in ("list", "stream")], [["jobs"], ["lost", "orders"]])


def differences(cluster, a, b):
    says(b, "check --all --within 60s")
    wait_until(lambda: objects(a, "streams --prefix o")[0]["undelivered"] == 0, 60, "the first entry is confirmed")
    with checks.case("an export has the groups of other hosts"):
        contains(says(b, "export - --prefix orders"), "billing")
    says(b, "freeze")
    run(a, "LPUSH jobs first", "LSET jobs 2 loser", f"XADD orders * note {'x' * 3000}", "XADD lost * n 1")
    with checks.case("streams counts what a member lacks"):
        found, = objects(a, "streams --prefix o")
        equal([found[name] for name in ("entries", "waiting", "undelivered", "groups")], [2, 0, 1, [{"name": "billing", "owner": a.name}]])
        contains(says(a, "streams"), "NOT YET ON ALL MEMBERS", "billing (edge-a)", "1, since 20")
    with checks.case("diff names items and entries by writer and time, and why takes these names"):
        contains(says(a, "diff edge-b --values", 1), "list, 2 of 4 items", "stream, 1 of 3 elements", '"note=xxx', '"n=1"')
        names = {one["key"]: one["elements"][0]["element"] for one in objects(a, "diff edge-b") if "key" in one}
        for key, pattern in ("jobs", "left:" + WRITTEN), ("orders", WRITTEN):
            assert re.fullmatch(pattern, names[key]), names
            contains(says(a, f"why {key} {names[key]}", 1), "missing")
        contains(says(a, "why orders group:billing"), "edge-a")
        contains(says(a, "why orders", 1), "stream")
        contains(says(a, "why orders 5-1", 2), "ids and indexes differ")
    run(b, "LSET jobs 1 winner", "DEL lost")
    says(b, "thaw")
    cluster.wait_equal()
    with checks.case("conflicts shows and restores an item and an entry"):
        item = objects(a, "conflicts show jobs")[0]
        equal(item["value"], "loser")
        contains(says(a, "conflicts show lost"), "(edge-a@", "n=1")
        says(a, f"conflicts restore jobs {item['element']}")
        says(a, "conflicts restore lost")
        cluster.wait_equal()
        equal(values(b, "jobs", "lost"), [[b"first", b"b", b"loser", b"b"], [[b"n", b"1"]]])
        says(a, "diff edge-b")


def moment(second):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second))


def next_second():
    second = int(time.time()) + 1
    time.sleep(second + 0.1 - time.time())
    return moment(second)


def past(a, folder):
    run(a, "RPUSH p:jobs 1 2 3 4", "XADD p:log * n 1", "XADD p:log * n 2", "XGROUP CREATE p:log g 0", "XGROUP CREATECONSUMER p:log g w",
        "XGROUP CREATE p:log unused 0", "XADD p:empty MAXLEN 0 * n 1")
    before = next_second()
    run(a, "LPOP p:jobs", "LREM p:jobs 1 3", "DEL p:jobs p:empty", "XTRIM p:log MAXLEN 0", "RPUSH p:new job")
    undo = f"undo --prefix p: --since {before} --until {next_second()} --yes"
    with checks.case("history, get --at and export --at"):
        contains(says(a, "history p:log"), "edge-a@", 'deleted, was "n=2"', "group:g", "owned by edge-a")
        contains(says(a, f"get p:log --at {before}"), "edge-a@", "n=1")
        says(a, f"export {folder}/past --prefix p: --at {before}")
    with checks.case("undo restores popped items only with --popped"):
        equal(json.loads(a.cli("--json", *undo.split()[:-1], "--dry-run").stdout.splitlines()[-1])["popped_items"], 2)
        contains(says(a, undo).partition("to reverse this undo")[2], "--popped")
        equal(values(a, "p:jobs", "p:log", "p:empty", "p:new"), [[b"2", b"4"], [[b"n", b"1"], [b"n", b"2"]], [], None])
        contains(says(a, undo), "--popped to restore them")
        says(a, undo + " --popped")
        equal(values(a, "p:jobs"), [[b"1", b"2", b"3", b"4"]])
        says(a, f"diff {folder}/past --prefix p:")
    with checks.case("the items that a large RENAME has replaced do not count as popped"):
        run(a, "RPUSH old a b", *[("RPUSH", "new", *range(5000))] * 4)
        before = next_second()
        run(a, "RENAME new old")
        # On a busy machine the RENAME can take so long that the node records an outage.
        says(a, f"undo old --since {before} --until {next_second()} --stale --yes --timeout {stretched(20)}s")
        equal(run(a, "LRANGE old 0 5"), [b"a", b"b"])


def evidence(a, folder):
    def confirmed():
        return [hour for hour in objects(a, "anchors")[0].get("hours", []) if [one["root"] for one in hour["anchors"]] == [hour.get("root")] * 2]

    with checks.case("two witnesses with different ids sign one root, and evidence names a removed entry"):
        (folder / "rules.toml").write_text('id = "RULES"\n[check.encryption]\n')
        says(a, f"spec apply {folder}/rules.toml --yes")
        says(a, "anchors start --spec RULES --prefix p: --yes")
        hour = wait_until(confirmed, 60, "a confirmed hour", interval=0.3)[0]
        run(a, "XTRIM p:log MAXLEN 1")
        made = a.cli("audit", "evidence", "--prefix", "p:", "--at", moment(hour["hour_ms"] // 1000), check=True)
        assert re.search(r"p:log \w+@20\S+ was removed", made.stderr), made.stderr
        (folder / "evidence").write_text(made.stdout)
        contains(says(a, f"evidence verify {folder}/evidence"), "had 10 items")


def copies(a, port, server, folder):
    url = f"redis://127.0.0.1:{port}"
    send(server, "SELECT 1", ("RPUSH", "long", *(n % 7 for n in range(1100))), "RPUSH short a b", "XADD empty MAXLEN 0 * f v",
         *(f"XADD large {n}-1 n {n}" for n in range(1, 1101)), *[("XADD", "twins", "*", b"\xff:,", "")] * 2, "XGROUP CREATE twins done $",
         "XGROUP CREATE large fresh 0", "XGROUP CREATE large idle 100-1", "XGROUP CREATE large busy 700-1",
         "XREADGROUP GROUP busy w COUNT 5 STREAMS large >", "XACK large busy 701-1 703-1")

    def check_copy():
        equal(contents(a.redis_port, 1), contents(port, 1))
        equal([run(a, "SELECT 1", f"XREADGROUP GROUP {group} w COUNT 1 STREAMS large >")[0][1][0][1][1] for group in ("fresh", "idle", "busy")],
              [b"1", b"101", b"702"])
        equal(run(a, "SELECT 1", "XREADGROUP GROUP done w STREAMS twins >"), None)

    with checks.case("import from Redis: a group goes on at its oldest pending entry"):
        contains(says(a, f"import {url}/1"), "allow_pops", "new ids")
        check_copy()
        says(a, f"diff {url} --db 1")
    with checks.case("export, and import of that file"):
        says(a, f"--db 1 export {folder}/file")
        run(a, "SELECT 1", "DEL long large empty twins")
        says(a, f"import {folder}/file")
        contains(says(a, f"import {folder}/file"), "5 existing keys")
        check_copy()
    with checks.case("diff with Redis sees the order of a list, and one of two equal entries"):
        send(server, "LMOVE short short LEFT RIGHT", "XTRIM twins MAXLEN 1")
        equal({one["key"]: one["elements_differ"] for one in objects(a, f"diff {url} --db 1") if "key" in one}, {"short": 2, "twins": 1})


with tempfile.TemporaryDirectory(prefix="starling-") as name:
    scratch = pathlib.Path(name)
    with Cluster(scratch / "pair", 2, {"queues.shared_pops": ["p:"], "anchor_seconds": 3}) as pair:
        first, second = checks.nodes = pair.nodes
        reading(first)
        differences(pair, first, second)
        past(first, scratch)
        evidence(first, scratch)
        with redis_server(scratch / "redis") as (redis_port, _), Connection(redis_port, 60) as redis:
            copies(first, redis_port, redis, scratch)
checks.end()
