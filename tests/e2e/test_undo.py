"""Looking back and undoing on real nodes. The test types the commands that `starling` prints.

    test_undo.py [PART ...] [--keys N]             parts: alone, types, refusals, small, pair, shops, unnoticed, three, five
    test_undo.py --large [fields|flush] [--keys N]  DEL of 1,000,000 fields; FLUSHDB of 3,000,000 keys
"""
import argparse
import concurrent.futures
import contextlib
import json
import os
import pathlib
import pty
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
import firewall  # noqa: E402
from checks import Checks, contains, equal  # noqa: E402
from cluster import TOP, Cluster, wait_until  # noqa: E402
from resp import Connection, ReplyError  # noqa: E402
from timing import IS_UNTIMED, stretched, timed  # noqa: E402

checks = Checks()
TIMEOUT = f"{stretched(20)}s"  # Of `starling`, for each reply.


@contextlib.contextmanager
def cluster_of(count, disk_mib=None):
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, contextlib.ExitStack() as stack:
        if disk_mib:
            subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={disk_mib}m", "none", folder], check=True)
            stack.callback(subprocess.run, ["umount", "-l", folder])
        with Cluster(pathlib.Path(folder, "c"), count, {"resp.allow_flush": True}) as cluster:
            checks.nodes = cluster.nodes
            yield cluster


def send(node, commands, database=0):
    """Returns the replies. A command is a list of words, or a line."""
    commands = [one.split() if isinstance(one, str) else one for one in commands]
    with Connection(str(node.socket_path), stretched(120)) as link:
        link.command("SELECT", database)
        replies = [reply for at in range(0, len(commands), 100) for reply in link.pipeline(commands[at:at + 100])]
    assert not (errors := [reply for reply in replies if isinstance(reply, ReplyError)]), errors[0]
    return replies


def chunks(count, words_of):
    return ([word for n in range(at, min(at + 500, count)) for word in words_of(n)] for at in range(0, count, 500))


def now_ms(node):
    return json.loads(send(node, ["STARLING PAST 0 AT 0"])[0][-1])["now_ms"]


def moment(*nodes):
    """Waits for the next whole second, and returns it: it separates earlier writes from later ones."""
    latest_ms = max(map(now_ms, nodes))
    second = latest_ms // 1000 + 1
    time.sleep(second - latest_ms / 1000)  # Only saves polls.
    wait_until(lambda: min(map(now_ms, nodes)) > second * 1000, 10, "the next second")
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second))


def moment_online(*nodes):
    """Returns a moment that lies after all outages and gaps of these nodes."""
    def try_next():
        since = moment(*nodes)
        probe = f"undo k --since {since} --by 0123456789abcdef --dry-run"
        with concurrent.futures.ThreadPoolExecutor() as pool:  # Each probe waits for comparisons.
            return all(pool.map(lambda node: node.cli(*probe.split()).returncode == 0, nodes)) and since

    return wait_until(try_next, 60, "the end of all outages")


def wait_compared(*nodes):
    """Waits until each node has found its data equal to a neighbour's, so that its next outage begins later than now."""
    second = max(map(now_ms, nodes)) // 1000

    def has_compared(node):
        node.redis("STARLING", "CHECK")  # An idle node would compare only every eight seconds.
        return any(one["linked"] and (one["equal_at"] or 0) > second for one in node.others())

    wait_until(lambda: all([has_compared(node) for node in nodes]), 60, "a comparison on each node", interval=0.2)


def lose_links(node):
    """Waits until a partitioned node has no link. Where the kernel can reset its connections, they need not time out."""
    firewall.iptables("-I", firewall.CHAIN, "-p", "tcp", "-s", node.address, "-j", "REJECT", "--reject-with", "tcp-reset", check=False)
    firewall.iptables("-I", firewall.CHAIN, "-p", "tcp", "--tcp-flags", "RST", "RST", "-j", "ACCEPT", check=False)
    wait_until(lambda: not any(one["linked"] for one in node.others()), 60, f"{node.name} has lost its links")


def run(node, line, code=0):
    return shell(node, f"starling --addr {node.socket_path} {line}", code)


def shell(node, line, code=0):
    """Returns both outputs."""
    script = f'starling() {{ command starling --timeout {TIMEOUT} "$@"; }}\n{line}'
    done = subprocess.run(["bash", "-c", script], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, timeout=stretched(600), env={**os.environ, "PATH": f"{node.cluster.bin_folder}:{os.environ['PATH']}"})
    if options.verbose:
        print(f"$ {line}\n{done.stdout[:3000]}", flush=True)
    equal(done.returncode, code, f"exit code of {line}\n{done.stdout}")
    return done.stdout


def printed(text, label="next"):
    assert (lines := re.findall(rf"^ ?{label}: (.*)$", text, re.MULTILINE)), text
    return lines


def follow(node, text, label="next", code=0):
    return "".join(shell(node, line, code) for line in printed(text, label))


def objects(node, line, code=0):
    return [json.loads(one) for one in run(node, f"--json -q {line}", code).splitlines()]


def contents(node, database=0):
    reads = {"string": ["GET"], "hash": ["HGETALL"], "set": ["SMEMBERS"], "zset": ["ZRANGE", 0, -1, "WITHSCORES"],
             "list": ["LRANGE", 0, -1], "stream": ["XRANGE", "-", "+"]}
    found = {}
    for key in send(node, ["KEYS *"], database)[0]:
        kind = os.fsdecode(send(node, [["TYPE", key]], database)[0])
        field_ttl = [["HPEXPIRETIME", key, "FIELDS", 1, "plan"]] if kind == "hash" else []
        found[key] = send(node, [[reads[kind][0], key, *reads[kind][1:]], ["PEXPIRETIME", key], *field_ttl], database)
        if kind == "stream":  # Restored entries get new ids.
            found[key][0] = [fields for _, fields in found[key][0]]
    return found


def same(found, expected):
    equal({key: (str(found.get(key))[-80:], str(expected.get(key))[-80:]) for key in found | expected if found.get(key) != expected.get(key)}, {})


def restart(node, **changes):
    node.stop()
    node.start(**changes).wait_ready()


def on_terminal(node, answer, *words):
    ours, theirs = pty.openpty()
    os.write(ours, answer + b"\n")
    done = subprocess.run([node.cluster.binary("starling"), "--addr", node.socket_path, *words], stdin=theirs, stderr=theirs,
                          stdout=subprocess.PIPE, text=True, timeout=stretched(60))
    contains(done.stdout, "would be restored")
    os.close(ours)
    os.close(theirs)
    return done.returncode


def alone():
    with cluster_of(1) as cluster:
        node, = cluster.nodes
        send(node, ["SET text one", "SET -session s EX 9000", "INCRBY visits 41", "HSET user:17 plan free name Ada",
                    "HEXPIRE user:17 8000 FIELDS 1 plan", "SADD tags a b", "EXPIRE tags 7000", "ZADD rank 1.5 a inf b",
                    ["SET", b"\xff\0:", os.urandom(900_000)], ["HSET", "wide", b"\xfe", bytes(20_000)],
                    *(["HSET", "wide", *words] for words in chunks(700, lambda n: (n, n)))])
        send(node, [["SET", b"it's \xff:1", "v"]], 3)
        good, good_3 = contents(node), contents(node, 3)
        before = moment(node)
        send(node, ["SET text two", "PERSIST -session", "INCRBY visits 1000", "HSET user:17 plan pro", "PEXPIRE tags 1",
                    "SET rank none", ["DEL", b"\xff\0:", "wide"], "SET new 1", "SELECT 3", "FLUSHDB"])
        restart(node)
        bad = contents(node)
        with checks.case("after a restart, get and history show the past of every type"):
            for key, shown in {"text": "one\n", "visits": "41\n", "tags": "a\nb\n", "rank": "a\t1.5\nb\tinf\n"}.items():
                equal(run(node, f"get {key} --at {before} --plain"), shown)
            equal(len(objects(node, f"get wide --at {before}")[0]["elements"]), 701)
            contains(run(node, f"get user:17 --at {before[11:19]}"), "free", "EXPIRES")
            run(node, f"get new --at {before}", 1)
            contains(run(node, "history user:17"), '"free" → "pro"', node.name)
            contains(run(node, "history visits"), 'counted, "41" → "1041"')
            contains(run(node, "history wide --limit 2"), "deleted, with 701 elements", "and more")
            contains(follow(node, run(node, "history -- -session")), "TTL would be reverted")
            run(node, "history never", 1)
            contains(run(node, f"history --keys --since {before} --plain"), 'text\toverwritten\t"one"\t"two"', "new\tcreated", "db3 it's")
        with checks.case("undo restores all types and TTLs, can be taken back at once, and can be repeated"):
            plan = run(node, f"undo --all --since {before} --dry-run")
            contains(plan, "-1000 in total", "would be DELETED")
            same(contents(node), bad)
            done = follow(node, plan)
            same(contents(node), good)
            follow(node, follow(node, done, "to reverse this undo", 2), "try")
            same(contents(node), bad)
            run(node, f"undo --all --since {before} --yes")
            assert "revert_command" not in objects(node, f"undo --all --since {before} --yes")[-1]
            same(contents(node), good)
            same(contents(node, 3), good_3)
        with checks.case("history leads from a FLUSHALL to its undo"):
            since = moment(node)
            send(node, ["FLUSHALL"])
            follow(node, follow(node, run(node, f"history --since {since}")))
            same(contents(node), good)
            same(contents(node, 3), good_3)
        with checks.case("history does not propose that undo again"):
            listing = run(node, f"history --since {since}")
            contains(listing, "row 1 has already been undone")
            assert "next:" not in listing, listing
        with checks.case("keys that were deleted and created again are told from overwritten ones"):
            since = moment(node)
            send(node, ["DEL text user:17", "SET text again", "HSET user:17 plan none", "ZADD rank 2 a"])
            contains(run(node, f"history --keys --since {since} --plain"),
                     'text\trecreated\t"one"\t"again"', "user:17\trecreated\ta hash\texists", "rank\toverwritten")
            equal(objects(node, f"undo --all --since {since} --dry-run")[-1]["recreated"], 2)
        with checks.case("the undo of a change of type is no conflict, even if it takes several pages"):
            send(node, ["DEL wide", "SADD wide a b", "EXPIRE wide 500", "SET user:17 text"])
            run(node, f"undo --all --since {since} --yes")
            same(contents(node), good)
            equal(node.status()["counters"]["conflicts"], 0)
        with checks.case("an export of a past moment can be imported"):
            send(node, ["FLUSHALL"])
            run(node, f"export {cluster.folder}/past.resp --at {before}")
            run(node, f"import {cluster.folder}/past.resp")
            same(contents(node), good)
            same(contents(node, 3), good_3)
        with checks.case("on a terminal, undo shows its plan and asks"):
            send(node, ["DEL text"])
            for answer, code, value in (b"no", 1, None), (b"yes", 0, b"one"):
                equal((on_terminal(node, answer, "undo", "text", "--since", before), node.redis("GET", "text")), (code, value))
        with checks.case("a hundred clients list a large value at once"):
            moment(node)  # The time is rounded down, and must not precede the import.
            at = now_ms(node) - 1
            with concurrent.futures.ThreadPoolExecutor(100) as pool:
                pages = pool.map(lambda _: len(send(node, [["STARLING", "PAST", 0, "AT", at, "KEY", b"\xff\0:"]])[0][0]), range(100))
                assert min(pages) > 900_000


def types():
    def fill(number):
        for end in "", ":ttl":
            send(node, [f"SET string{end} v{number}", f"INCRBY counter{end} {number}", f"HSET hash{end} plan {number} f{number} v",
                        f"SADD set{end} a {number}", f"ZADD zset{end} {number} a 1 m{number}", f"RPUSH list{end} a {number} b",
                        f"XADD stream{end} * n {number}", f"XADD stream{end} * m {number}"])
        send(node, [["EXPIRE", key, 9000 + number] for key in node.redis("KEYS", "*:ttl")])

    with cluster_of(1) as cluster:
        node, = cluster.nodes
        fill(2)
        send(node, ["RPUSH only-imported a"])
        run(node, f"export {cluster.folder}/bad.resp")
        mistakes = {"a mass delete": lambda: send(node, [["DEL", *good]]),
                    "a wrong EXPIRE": lambda: send(node, [["EXPIRE", key, 500] for key in good]),
                    "a wrong EXPIRE that has ended the keys": lambda: send(node, [["PEXPIRE", key, 1] for key in good]),
                    "a bad import": lambda: run(node, f"import {cluster.folder}/bad.resp --overwrite")}
        for number, (name, make) in enumerate(mistakes.items()):
            with checks.case(f"after {name}, undo and export --at bring every type back from a restore point"):
                send(node, ["FLUSHALL"])
                fill(1)
                good, point = contents(node), f"point-{number}"
                run(node, f"points add {point}")
                make()
                moment(node)
                bad = contents(node)
                equal([key for key in good if bad.get(key) == good[key]], [])
                contains(run(node, f"get list --at {point} --plain"), "a\n", "1\n")
                run(node, f"undo --all --since {point} --yes")
                same(contents(node), good)
                send(node, ["FLUSHALL"])
                run(node, f"export {cluster.folder}/{point}.resp --at {point}")
                run(node, f"import {cluster.folder}/{point}.resp")
                same(contents(node), good)


def refusals():
    with cluster_of(1, disk_mib=256) as cluster:
        node, = cluster.nodes
        run(node, "max-ttl 1h --db 1 --yes")
        send(node, ["MSET k v j w"])
        since = moment(node)
        send(node, ["DEL k j"])
        with checks.case("bad input is refused, and nothing is written"):
            for line, why in {
                f"undo --since {since} --yes": "name a key", f"undo --prefix '' --since {since} --yes": "name a key",
                "undo k --yes": "pass --since", f"undo k --since {since}": "no terminal",
                f"undo k --since {since} --until 1h --yes": "is not after", f"undo k --since {since} --until 2999-01-01 --yes": "future",
                "get k --at 2999-01-01": "to the second since", "undo k --since 1h --yes": "nearest available",
                f"undo k --since {since} --by nobody --yes": "no such member", f"undo k --since {since} --by '' --yes": "no such member",
                f"undo k --since {since} --db 1 --yes": "maximum TTL", f"get k --at {since} --db 1": "maximum TTL",
                "undo k --since no-point --yes": "restore point", "get k --at ''": "neither a time",
            }.items():
                text = run(node, line, 2)
                contains(text, why, "try: ")
                if re.search("^try: starling.* (history(?! undo)|max-ttl)", text, re.MULTILINE):
                    shell(node, f"STARLING_ADDR={node.socket_path} {printed(text, 'try')[0]}")
            contains(run(node, f"undo k --since {since} --by 0123456789abcdef --dry-run"), "0 keys")
            run(node, "freeze")
            follow(node, run(node, f"undo k --since {since} --yes", 2), "try")
            equal((node.status()["frozen"], contents(node)), (False, {}))
        with checks.case("the advice for a time that is not kept works"):
            contains(follow(node, run(node, "get never --at 1h", 2), "try", 1), "no such key")
            contains(follow(node, run(node, f"export {cluster.folder}/file --at 1h", 2), "try"), "database 1 has no history")
            run(node, "get k " + printed(run(node, "get k --at 2999-01-01", 2), "try")[0].split(",")[0], 1)
            send(node, ["SET new v"])
            refused = run(node, "undo --all --since 1h --yes", 2)
            contains(follow(node, refused, "try"), "would be DELETED")
            contains(follow(node, refused, "or", 1), "not kept: new")
            run(node, "undo --all --since 1h --partial --yes", 1)
            equal(node.redis("GET", "new"), b"v")
            contains(follow(node, run(node, f"history --prefix k --since {moment(node)}")), "undo --prefix k ")
        with checks.case("an undo that a rule has stopped goes on"):
            rules = cluster.folder / "rules.toml"
            rules.write_text('id = "ROOM"\nversion = 1\nthreshold = 1.0\n[check.disk]\nmin = "50%"\ncorrect = "refuse-writes"\n')
            run(node, f"spec apply {rules} --yes")
            send(node, ["DEL k"])
            wait_until(lambda: node.cli("health", "--spec").returncode == 0, 30, "the rule is followed")
            subprocess.run(["fallocate", "-l", "135M", cluster.folder / "filler"], check=True)
            wait_until(lambda: node.status()["refuses_writes"], 60, "a refusal of writes")
            stopped = run(node, f"undo k --since {since} --yes", 2)
            contains(stopped, "not complete", "fleet's rules")
            run(node, "spec remove ROOM --yes")
            wait_until(lambda: not node.status()["refuses_writes"], 30, "the end of the rule")
            follow(node, stopped, "try")
            equal(node.redis("GET", "k"), b"v")
        with checks.case("without a history, the commands name the setting"):
            restart(node, history="0")
            for line in "history", f"get j --at {since}", f"undo j --since {since} --yes":
                contains(run(node, line, 2), 'history = "0"')


def small():
    with cluster_of(1) as cluster:
        node, = cluster.nodes
        restart(node, history="4MiB")
        send(node, ["SADD allowed alice bob", "INCRBY visits 7"])
        run(node, "points add before")
        with checks.case("the proposed undo of a reload removes the wrong members"):
            send(node, ["DEL allowed", "SADD allowed alice bob mallory"])
            contains(run(node, "undo allowed --since before --keep-created --dry-run"), "kept because of --keep-created")
            follow(node, follow(node, run(node, "history --since before")))
            equal(sorted(node.redis("SMEMBERS", "allowed")), [b"alice", b"bob"])
        with checks.case("changes that are not counted are listed with --keys"):
            since = moment(node)
            send(node, ["SADD allowed carol"])
            contains(run(node, f"history --since {since}"), "--keys to list them")
            contains(run(node, f"history --since {since} --keys"), "allowed")
        since = moment(node)
        send(node, ["DEL visits"])
        mistake = f"visits --since {since} --until {moment(node)} --by {node.name}"
        with checks.case("an undo does not push out the rows that it needs"):
            good = {f"k:{n}": os.urandom(900) for n in range(15_000)}
            send(node, (["SET", *one] for one in good.items()))
            since = moment(node)
            send(node, (["SET", key, os.urandom(2000)] for key in good))
            run(node, f"undo --prefix k: --since {since} --yes")
            assert send(node, (["GET", key] for key in good)) == list(good.values())
        with checks.case("beyond the reach of the seconds, the advice leads to a restore point"):
            restart(node, history="4MiB")
            wait_until(lambda: node.cli("history", "undo", *mistake.split(), "--dry-run").returncode == 2, 30, "the seconds are dropped")
            follow(node, follow(node, run(node, f"undo {mistake} --yes", 2), "try"))
            equal(node.redis("GET", "visits"), b"7")


def pair():
    with cluster_of(2) as cluster, checks.case("the advice undoes a shop's offline mistake, and keeps what the office wrote meanwhile"):
        nodes = office, shop = cluster.nodes
        send(office, ["SET price 1", "WAIT 1 0"])
        moment_online(*nodes)
        wait_compared(*nodes)  # The gap begins later than the history.
        cluster.partition([office.name], [shop.name])
        send(office, ["SET price 2"])
        moment(*nodes)
        since = moment(*nodes)
        send(shop, ["SET price wrong"])
        line = f"undo price --since {since} --until {moment(*nodes)}"
        send(shop, ["SET sold 1"])
        for node in nodes:
            lose_links(node)
            contains(run(node, line + " --dry-run", 2), "was offline")
        for node in nodes:
            restart(node)  # Now only a repair can bring the writes, which leaves gaps.
        cluster.heal()
        cluster.wait_equal()
        contains(printed(run(office, line + " --yes", 2), "or")[0], f"--by {shop.name} --dry-run")
        advice = printed(run(shop, line + " --yes", 2), "try")[0]
        contains(advice, f"# on {office.name}")
        advice = printed(run(office, advice.removeprefix("starling"), 2), "or")[0]
        contains(advice, f"if {shop.name} made the mistake while offline")
        follow(office, shell(office, advice))
        cluster.wait_equal()
        equal([send(node, ["GET price", "GET sold"]) for node in nodes], [[b"2", b"1"]] * 2)


def shops():
    with cluster_of(3) as cluster:
        nodes = office, shop1, shop2 = cluster.nodes
        for node, role in zip(nodes, ("hub", "spoke", "spoke")):
            restart(node, **{"peers.role": role})
        send(office, ["MSET tea 1 rice 1 salt 1"])
        cluster.wait_equal()
        before = moment_online(*nodes)
        wait_compared(*nodes)

        def delete_unseen_price(key, *restarted, writes_again):
            """Only the office ever has the price 2. Returns the period of the delete."""
            cluster.partition([shop1.name], [office.name, shop2.name])
            send(office, [f"SET {key} 2"])
            since = moment(office, shop1)
            send(shop1, [f"DEL {key}"])
            period = f"--since {since} --until {moment(office, shop1)}"
            for node in office, *restarted:
                node.kill()  # Its log of rumours ends with the process.
                node.start().wait_running()
            if writes_again:
                send(office, ["SET open 1"])  # Its rumour shows that earlier ones are missing.
            lose_links(shop1)
            cluster.heal()
            cluster.wait_equal([office.name, shop1.name])
            return period

        with checks.case("a shop that was stopped refuses to restore old prices, and its advice leads to the new ones"):
            shop2.stop()
            period = delete_unseen_price("tea", shop1, writes_again=True)
            shop2.start().wait_ready()
            cluster.wait_equal()
            whole_gap = f"undo tea --since {before} --by {shop1.status()['id']} --yes"
            contains(run(shop2, whole_gap, 2), "was offline")
            refused = run(shop2, f"undo tea {period} --yes", 2)
            contains(refused, "was offline")
            # The office could reach neither shop, so it needs --stale, and it has a gap.
            refused = run(office, printed(refused, "try")[0].removeprefix("starling"), 2)
            refused = follow(office, refused, "or", 2)
            follow(office, shell(office, printed(refused, "or")[0]))
            equal(office.redis("GET", "tea"), b"2")
        with checks.case("a short outage counts if another member restarted before it sent its writes"):
            wait_compared(*nodes)
            line = f"undo rice {delete_unseen_price('rice', writes_again=False)} --by {shop1.name} --yes"
            # The shop may be in sync through the other shop, before it knows whether its link to the office resumes.
            contains(run(shop1, line, 2), "was offline")
            moment_online(shop1)
            contains(run(shop1, line, 2), "was offline")
        with checks.case("mistakes from before and after the outages are undone on any member"):
            wait_compared(*nodes)
            since = moment_online(*nodes)
            send(shop1, ["DEL salt"])
            line = f"undo salt --since {since} --until {moment(*nodes)} --by {shop1.name} --dry-run"
            cluster.wait_equal()
            wait_compared(*nodes)
            restart(shop2)
            cluster.wait_equal()
            for node in nodes:
                contains(run(node, line), "would be restored")
        with checks.case("the refusal stays when the cluster shrinks to two members"):
            shop1.stop()
            run(office, f"cluster forget {shop1.name} --yes")
            wait_until(lambda: shop2.status()["roster_members"] == 2, 60, "a pair")
            refused = run(shop2, whole_gap, 2)
            contains(refused, "was offline")
            contains(printed(refused, "try")[0], f"# on {office.name}")
            assert f"--by {shop2.name}" not in refused, refused


def unnoticed():
    with cluster_of(3) as cluster, checks.case("an undo warns of a failure that no member has noticed yet"):
        nodes = writer, other, shop = cluster.nodes
        send(writer, ["SET tea 1"])
        cluster.wait_equal()
        moment_online(*nodes)
        wait_compared(*nodes)
        cluster.partition([writer.name], [other.name, shop.name])
        send(writer, ["SET tea 2"])
        since = moment(*nodes)
        send(shop, ["DEL tea"])
        contains(run(shop, f"undo tea --since {since} --by {shop.name} --dry-run"), f"not in sync with {writer.name}")
    with cluster_of(3) as cluster, checks.case("an undo warns of a write that a restart has hidden, and its advice recovers it"):
        nodes = writer, other, shop = cluster.nodes
        send(writer, ["SET tea 1"])
        cluster.wait_equal()
        since = moment_online(*nodes)
        cluster.partition([shop.name], [writer.name])  # The shop keeps its other link, so it has no outage.
        send(writer, ["SET tea 2"])
        wait_until(lambda: other.redis("GET", "tea") == b"2", 60, "the write on the other member")
        send(shop, ["DEL tea"])
        until = moment(*nodes)
        wait_until(lambda: writer.redis("GET", "tea") is None, 60, "the delete at the writer")
        restart(writer)
        cluster.heal()
        cluster.wait_linked().wait_equal()
        for line in "get tea", f"export {cluster.folder}/past.resp":
            contains(run(shop, f"{line} --at {since}"), "may show an OLDER value")
        warned = run(shop, f"undo tea --since {since} --until {until} --by {shop.name} --yes")
        equal(shop.redis("GET", "tea"), b"1")
        contains(warned, "restores an OLDER value")
        cluster.wait_equal()
        listing, restoring = re.search(r"on each other member: starling (.*), then starling (.*)", warned).groups()
        contains(run(writer, listing), "tea")
        run(writer, restoring.replace("KEY", "tea"))
        wait_until(lambda: shop.redis("GET", "tea") == b"2", 60, "the recovered write")


def three():
    count = options.keys or (5_000 if IS_UNTIMED else 100_000)  # The size matters only for the time.
    keys = list(chunks(count, lambda n: [f"cart:{n}"]))
    wanted = [b"%100d" % n for n in range(count)]

    def holds_all(node):
        return [value for words in keys for value in send(node, [["MGET", *words]])[0]] == wanted

    with cluster_of(3) as cluster:
        a, b, c = cluster.nodes
        send(a, (["MSET", *words] for words in chunks(count, lambda n: (f"cart:{n}", wanted[n]))))
        cluster.wait_equal()
        since = moment_online(a, b, c)
        with checks.case(f"{count:,} deleted keys come back on three nodes, and later writes of others stay"):
            send(b, [*(["DEL", *words] for words in keys), "SET device:1 on"])
            wait_until(lambda: a.redis("DBSIZE") == c.redis("DBSIZE") == 1, 60, "the deletes have spread")
            wanted[:9] = [b"later"] * 9
            send(c, [*(f"SET cart:{n} later" for n in range(9)), "WAIT 2 0"])
            listing = run(b, "history")
            contains(printed(listing)[0], "--prefix cart:", f"--by {b.name}")
            # A machine under load can pause the deletes for so long that they are several bursts.
            timed(f"{count:,}" in listing, listing)
            plan = follow(b, listing) if f"{count:,}" in listing else run(b, f"undo --prefix cart: --since {since} --by {b.name} --dry-run")
            start = time.monotonic()
            contains(follow(b, plan), f"{count - 9:,}", "changed again since")
            wait_until(lambda: all(node.redis("DBSIZE") == count + 1 for node in cluster.nodes), 120, "all keys are back")
            took = time.monotonic() - start
            print(f"      back on all nodes after {took:.1f} s")
            assert all(map(holds_all, cluster.nodes))
            timed(took <= 10, f"{took:.1f} s")
        with checks.case("--even-changed also takes the later write back"):
            run(b, f"undo cart:0 --since {since} --by {b.name} --even-changed --yes")
            wanted[0] = b"%100d" % 0
            equal(b.redis("GET", "cart:0"), wanted[0])
        with checks.case("a write on its way loses; the undo names it, and the journal brings it back"):
            send(b, ["SET raced old", "WAIT 2 0"])
            since = moment(a, b, c)
            send(b, ["DEL raced", "WAIT 2 0"])
            until = moment(a, b, c)
            # This waits for a comparison with c. Without one, the undo would wait so long that the link times out.
            run(b, f"undo raced --since {since} --until {until} --by {b.name} --dry-run")
            cluster.partition([a.name, b.name], [c.name])
            undo = subprocess.Popen([cluster.binary("starling"), "--addr", b.socket_path, "undo", "raced", "--since", since, "--until", until,
                                     "--by", b.name, "--yes", "--timeout", TIMEOUT], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
            send(c, ["SET raced new"])
            wait_until(lambda: b.redis("GET", "raced"), 60, "the undo", interval=0.01)
            cluster.heal()
            text = undo.communicate()[0]
            timed(undo.returncode == 1 and "lost write: raced" in text, text)
            cluster.wait_equal()
            if b.redis("GET", "raced") == b"old":
                run(b, "conflicts restore raced")
            equal(b.redis("GET", "raced"), b"new")
        with checks.case("an interrupted undo prints the command that goes on"):
            since = moment(b)
            send(b, (["DEL", *words] for words in keys[:10]))
            left = b.redis("DBSIZE")
            undo = subprocess.Popen([cluster.binary("starling"), "--addr", b.socket_path, "undo", "--prefix", "cart:", "--since", since,
                                     "--by", b.name, "--yes", "--timeout", TIMEOUT], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
            wait_until(lambda: b.redis("DBSIZE") > left, 60, "the first keys", interval=0.001)
            undo.send_signal(signal.SIGINT)
            text = undo.communicate()[0]
            timed(undo.returncode == 2, "the undo has ended before the signal")
            if undo.returncode == 2:
                contains(text, "interrupted", "to reverse this undo")
                follow(b, text, "try")
            assert holds_all(b)
        with checks.case("under nohup, an undo survives the loss of its terminal"):
            since = moment(b)
            send(b, (["DEL", *words] for words in keys[:10]))
            undo = subprocess.Popen([cluster.binary("starling"), "--addr", b.socket_path, "undo", "--prefix", "cart:", "--since", since,
                                     "--by", b.name, "--yes", "--timeout", TIMEOUT], stdout=subprocess.DEVNULL,
                                    preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_IGN))
            wait_until(lambda: undo.send_signal(signal.SIGHUP) or undo.poll() is not None, 120, "the end of the undo", interval=0.001)
            equal(undo.returncode, 0)
            assert holds_all(b)


def five():
    with cluster_of(5) as cluster:
        nodes = a, b, c, d, e = cluster.nodes

        def count_everywhere(*more):
            for node in nodes:
                send(node, ["INCRBY sold 1", "HINCRBY stock tea 1", *more])

        with checks.case("five hosts count, one adds wrongly, two operators undo across a partition: the sum is exact"):
            count_everywhere("WAIT 4 0")
            cluster.wait_equal()
            since = moment_online(*nodes)
            send(c, ["INCRBY sold 12000", "HINCRBY stock tea 12000", "WAIT 4 0"])
            send(a, ["INCRBY sold 100", "HINCRBY stock tea 100"])
            until = moment(*nodes)
            count_everywhere("WAIT 4 0")
            wait_compared(a, e)
            cluster.partition([a.name, b.name], [c.name, d.name, e.name])
            count_everywhere()
            with concurrent.futures.ThreadPoolExecutor() as pool:
                for text in pool.map(lambda node: run(node, f"undo --all --since {since} --until {until} --by {c.name} --yes"), (a, e)):
                    contains(text, "-24000 in total")
            count_everywhere()
            cluster.heal()
            cluster.wait_equal()
            equal([send(node, ["GET sold", "HGET stock tea"]) for node in nodes], [[b"120", b"120"]] * 5)
        with checks.case("only the member that may pop restores a queue, so a finished job does not return"):
            restart(b, **{"queues.allow_pops": ["jobs"]})
            send(a, ["RPUSH jobs 1 2", "WAIT 4 0"])
            wait_compared(a, b)
            since = moment_online(a, b)
            send(a, ["DEL jobs", "WAIT 4 0"])
            line = f"undo jobs --since {since} --until {moment(*nodes)} --by {a.name}"
            wait_until(lambda: a.cli(*line.split(), "--dry-run").returncode == 1, 30, "the right to pop is published")
            contains(run(a, line + " --yes", 1), "on the member with allow_pops")
            equal(a.redis("LLEN", "jobs"), 0)
            run(b, line + " --yes")
            send(b, ["LPOP jobs", "WAIT 4 0"])
            for node in a, b:
                run(node, line + " --yes")
                equal(node.redis("LRANGE", "jobs", 0, -1), [b"2"])
        with checks.case("undo warns of a member that is away, and that member refuses a time in its gap"):
            e.stop()
            wait_until(lambda: a.members()[e.name]["state"] != "alive", 60, "the member is away")
            send(a, ["SET price 1"])
            since = moment(a)
            send(a, ["SET price 2"])
            line = f"undo price --since {since} --until {moment(a)} --by {a.name}"
            contains(run(a, line + " --dry-run"), f"{e.name} has been unreachable")
            wait_compared(a)
            restart(a)  # Now only a repair can bring the key.
            e.start().wait_ready()
            wait_until(lambda: e.redis("GET", "price"), 60, "the repair")
            contains(run(e, line + " --yes", 2), "was offline")
            refused = run(e, line + " --stale --yes", 2)
            contains(refused, "did not receive every write", "nearest available")
            contains(shell(e, printed(refused, "or")[-1], 1), "not kept: price")
            equal(e.redis("GET", "price"), b"2")
            run(a, line + " --yes")
            equal(a.redis("GET", "price"), b"1")
        with checks.case("a host that made its mistake offline sends the operator to one that has the newer value"):
            cluster.wait_equal()
            wait_compared(b, e)
            cluster.partition([e.name], [node.name for node in (a, b, c, d)])
            send(a, ["SET price 3", "WAIT 3 0"])
            restart(a)  # The write never reaches e, not even by a repair.
            since = moment(*nodes)
            send(e, ["DEL price"])
            line = f"undo price --since {since} --until {moment(*nodes)} --by {e.name}"
            lose_links(e)
            cluster.heal()
            cluster.wait_linked().wait_equal()
            wait_until(lambda: b.cli(*line.split(), "--dry-run").returncode == 0, 60, "the delete has arrived without a gap")
            refused = run(e, line + " --yes", 2)
            contains(refused, "was offline")
            contains(follow(e, refused, "or"), "would be restored", "DISCARDS valid writes")
            follow(b, run(b, printed(refused, "try")[0].removeprefix("starling")))
            equal(b.redis("GET", "price"), b"3")
        with checks.case("a name that two members have is refused, and their ids work"):
            restart(e, name=d.name)
            line = f"history --by {d.name}"
            wait_until(lambda: e.cli(*line.split()).returncode == 2, 60, "two members with one name")
            for choice in printed(run(e, line, 2), "try")[0].split(" or "):
                run(e, f"history {choice}")


def large(count, fill, mistake, scope, size, read):
    with cluster_of(1) as cluster, checks.case(f"{mistake} of {count:,} values is undone"):
        node, = cluster.nodes
        for words in chunks(count, lambda n: (f"item:{n}", b"%100d" % n)):
            send(node, [[*fill, *words]])
        # Rows that a restore point needs lie in the family of days, like those of yesterday's keys.
        run(node, "points add before")
        send(node, [mistake])
        waits, is_done = [], threading.Event()

        def client():
            with node.connect(120) as link:
                link.command("SELECT", 1)
                while not is_done.wait(0.002):
                    sent = time.monotonic()
                    link.command(*(("GET", "k") if len(waits) % 2 else ("SET", "k", "v")))
                    waits.append(time.monotonic() - sent)

        node.peak_bytes(reset=True)
        start = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            probe = pool.submit(client)
            try:
                run(node, f"undo {scope} --db 0 --since before --yes")
            finally:
                is_done.set()
            probe.result()
        took, p99 = time.monotonic() - start, sorted(waits)[len(waits) * 99 // 100] * 1000
        figures = f"{took:.1f} s, p99 of a client {p99:.1f} ms, peak memory {node.peak_bytes() >> 20} MiB"
        print(f"      {figures}")
        equal(send(node, [size]), [count])
        sample = range(0, count, 997)
        assert send(node, (f"{read} item:{n}" for n in sample)) == [b"%100d" % n for n in sample]
        timed(took <= 120 and p99 <= 10, figures)


def fields():
    large(options.keys or 1_000_000, ["HSET", "wide"], "DEL wide", "wide", "HLEN wide", "HGET wide")


def flush():
    large(options.keys or 3_000_000, ["MSET"], "FLUSHDB", "--all", "DBSIZE", "GET")


parser = argparse.ArgumentParser(usage=__doc__)
parser.add_argument("parts", nargs="*")
parser.add_argument("--large", action="store_true")
parser.add_argument("--keys", type=int)
parser.add_argument("--verbose", action="store_true", help="print each command with its output")
options = parser.parse_args()
parts = {part.__name__: part for part in ((fields, flush) if options.large else (alone, types, refusals, small, pair, shops, unnoticed, three, five))}
if not options.parts and not options.large:
    # The parts mostly wait for the next second, so they run concurrently, each in its own network namespace.
    timed_parts = [] if IS_UNTIMED else ["three"]
    isolated = [sys.executable, TOP / "tools/harness/isolate.py", "--", sys.executable, *sys.argv]
    for name, child in [(name, subprocess.Popen([*isolated, name])) for name in parts if name not in timed_parts]:
        with checks.case(f"part {name}"):
            equal(child.wait(), 0)
    options.parts = timed_parts
elif not options.parts:
    options.parts = list(parts)
for name in options.parts:
    parts[name]()
checks.end()
