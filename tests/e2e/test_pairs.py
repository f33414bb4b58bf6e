"""Writes on two hosts: every kind of write waits for the second host, errors tell the truth, and confirmed writes survive
their writer.

    test_pairs.py [--large]      --large: 200 writers are destroyed, then 200 more among 12 hosts behind routers
"""
import argparse
import concurrent.futures
import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from firewall import CHAIN, iptables, make_chain  # noqa: E402
from node import PEER_PORT  # noqa: E402
from resp import ReplyError  # noqa: E402
from shifted_clock import DAY_NS, Clock  # noqa: E402
from side_by_side import side_by_side  # noqa: E402

checks = Checks()
DECLINED = 'starling_rumours_total{result="declined"}'
DROPPED = 'starling_queue_dropped_total{queue="rumours"}'
SCRIPT = "return redis.call('INCR', KEYS[1])"


def errors(node, *commands, ack="2"):
    """The error of each reply, or "ok"."""
    with node.connect(60) as client:
        client.command("STARLING", "ACK", *ack.split())
        return [str(reply) if isinstance(reply, ReplyError) else "ok" for reply in client.pipeline(commands)]


def codes(node, *commands, ack="2"):
    return [error.split()[0] for error in errors(node, *commands, ack=ack)]


def wait_confirming(node, ack="2"):
    wait_until(lambda: codes(node, ("SET", "probe", 1), ack=ack) == ["ok"], 90, f"a confirmed write on {node.name}", interval=0.2)


def keep_writing(node, ack, seconds):
    end = time.monotonic() + seconds
    with node.connect(60) as client:
        client.command("STARLING", "ACK", ack)
        while time.monotonic() < end:
            client.pipeline([("INCR", f"busy:{ack}")])
            time.sleep(0.002)


def figures(node):
    members = json.loads(node.cli("cluster", "pairs", "--json").stdout)["members"]
    return next(one["pairs"] for one in members if one["name"] == node.name)


def restart(node, **changes):
    node.stop()
    node.start(**changes).wait_ready()


@contextlib.contextmanager
def paused(node):
    node.kill(signal.SIGSTOP)
    try:
        wait_until(lambda: node.process_state() == "T", 10, "the pause")
        yield
    finally:
        node.kill(signal.SIGCONT)


def first_steps(cluster):
    a, b = cluster.nodes
    with checks.case("the only member refuses, and the advice of doctor ends that"):
        equal(codes(a, ("SET", "k", 1), ("GET", "k")), ["NOREPLICAS", "ok"])
        equal(a.redis("GET", "k"), None)
        contains(a.cli("doctor").stdout, "this node is the only member", "starling invite")
        equal(a.cli("cluster", "pairs").returncode, 1)
        cluster.unite()
        wait_until(lambda: a.cli("cluster", "pairs").returncode == 0, 20, "partners")
        contains(a.cli("doctor").stdout, "this node's partner is edge-b")
    with checks.case("idle nodes have partners, claim no coherence, and take the sample"):
        contains(a.cli("cluster", "pairs").stdout, "no writes")
        contains(a.cli("cluster", "pairs", "plan", "--count", 1, check=True).stdout, "2 of 2 members", "enough for 1 pair")
        equal(a.cli("cluster", "pairs", "plan", "--count", 2).returncode, 1)
        equal(a.cli("cluster", "pairs", "--count", 2).returncode, 2)
        sample = TOP / "deploy/specs/pairs.toml"
        wait_until(lambda: a.cli("policy", "spec", "apply", sample).returncode == 0, 30, "the sample", interval=1)


def kinds_of_writes(cluster):
    a, b = cluster.nodes
    with checks.case("each write of a pipeline gets its own error, and stays; later ones are not made"):
        wait_confirming(a)
        with paused(b):
            equal(codes(a, ("INCR", "n"), ("INCR", "n"), ("GET", "n"), ("SETNX", "n", 1), ("EVAL", SCRIPT, 1, "n"),
                        ("MULTI",), ("INCR", "n"), ("EXEC",)),
                  ["UNCONFIRMED", "UNCONFIRMED", "ok", "UNCONFIRMED", "UNCONFIRMED", "ok", "ok", "UNCONFIRMED"])
            equal(codes(a, ("INCR", "n"), ("EVAL", SCRIPT, 1, "n"), ("EVAL", "return 1", 0), ("MULTI",), ("INCR", "n"), ("EXEC",)),
                  ["NOREPLICAS", "NOREPLICAS", "ok", "ok", "ok", "NOREPLICAS"])
            equal(a.redis("INCR", "n"), 5)
    with checks.case("doctor remembers a write that was confirmed too late"):
        wait_confirming(a)
        contains(a.cli("doctor").stdout, "only after its timeout")
    with checks.case("a transaction waits for the highest level that it names"), paused(b):
        transaction = ("MULTI",), ("STARLING", "ACK", 2), ("INCR", "n"), ("STARLING", "ACK", "fast"), ("EXEC",)
        equal(codes(a, *transaction, ack="fast")[-1], "UNCONFIRMED")
    with checks.case("that level also counts if it comes last"):
        wait_confirming(a)
        with paused(b):
            equal(codes(a, ("MULTI",), ("INCR", "n"), ("STARLING", "ACK", 2), ("EXEC",), ack="fast")[-1], "UNCONFIRMED")
    with checks.case("muted replies behind a waiting write hold up their client, like other replies"):
        wait_confirming(a)
        with paused(b), a.connect(60) as client:
            client.send([("CLIENT", "REPLY", "OFF"), ("STARLING", "ACK", 2), ("INCR", "muted"), *[("PING",)] * 6000, ("INCR", "muted")])
            client.command("CLIENT", "REPLY", "ON")
            equal(client.command("GET", "muted"), b"1")
    with checks.case("a pipeline that is larger than the log of rumours waits for confirmations"):
        wait_confirming(a)
        with paused(b):
            replies = codes(a, *(("SET", f"photo:{number}", bytes(500_000)) for number in range(12)))
            assert replies.count("UNCONFIRMED") <= 3 and replies[-1] == "NOREPLICAS", replies
    counters = [("HINCRBY", "swept", field, 1) for field in range(2500)]
    members = [("ZADD", "split", 0, f"{member:04}" * 2500) for member in range(1300)]
    for what, fill, command in (("a delete that a sweep completes", counters, ("DEL", "swept")),
                                ("a command in parts", members, ("COPY", "split", "copy")),
                                ("a command in slices", [], ("DEL", "n", *range(3000))),
                                ("FLUSHDB", [], ("FLUSHDB",))):
        with checks.case(f"{what} waits for the second host"):
            codes(a, *fill, ack="fast")
            wait_confirming(a)
            with paused(b):
                equal(codes(a, command), ["UNCONFIRMED"])
    with checks.case("a repeated FLUSHDB finds no key, and still needs the second host"):
        wait_confirming(a)
        equal(codes(a, ("FLUSHDB",), ("FLUSHDB",)), ["ok", "ok"])
        with paused(b):
            a.redis("SET", "k", 1)
            equal(codes(a, ("FLUSHDB",), ("FLUSHDB",)), ["UNCONFIRMED", "NOREPLICAS"])
    with checks.case("a change of a TTL that crosses a write of the other host leaves no gap in the confirmations"):
        a.cli("conflicts", "rules", "add", "union", "--prefix", "cart", check=True)
        wait_confirming(a)
        large = json.dumps(["x" * 300])
        codes(a, ("SET", "session", large), ("SET", "cart", large), ("HSET", "tokens", "one", large))
        cluster.wait_equal()
        declined = a.metrics()[DECLINED]
        cluster.partition([a.name], [b.name])
        codes(b, ("SET", "session", "new"), ("DEL", "tokens"), ack="durable")
        a.redis("SET", "cart", large)
        codes(a, ("EXPIRE", "session", 600), ("HEXPIRE", "tokens", 600, "FIELDS", 1, "one"), ack="durable")
        b.redis("SET", "cart", "[1]")
        equal(a.redis("EXPIRE", "cart", 600), 1)
        cluster.heal()
        cluster.wait_equal()
        wait_confirming(a)
        equal(a.metrics()[DECLINED], declined)
    with checks.case("a request to sync never takes the place of the writes that follow it"):
        declined = a.metrics()[DECLINED]
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            list(pool.map(lambda ack: keep_writing(a, ack, seconds=6), ("fast", "durable", "2") * 2))
        wait_confirming(a)
        equal(a.metrics()[DECLINED], declined)
    with checks.case("a frozen member acknowledges rumours, but is no holder"):
        wait_confirming(a)
        b.cli("node", "freeze", check=True)
        equal(codes(a, ("SET", "k", 2)), ["UNCONFIRMED"])
        equal(codes(b, ("SET", "k", 3)), ["NOREPLICAS"])
        b.cli("node", "thaw", check=True)
        wait_confirming(a)
    with checks.case("a live view brings the figures of the fleet"):
        wait_until(lambda: b.cli("top", "--once") and b.metrics().get("starling_fleet_with_partner") == 2, 70, "a survey", interval=1)


def settings(cluster):
    a, b = cluster.nodes
    with checks.case("a crash does not improve the figures"):
        before = figures(a)
        assert before["coherence"] < 1 and before["times_alone"] >= 6, before
        a.kill()
        a.start().wait_ready()
        assert figures(a)["coherence"] <= before["coherence"]
        equal(figures(a)["times_alone"], before["times_alone"])
    with checks.case("two sites need a site here, and another one there"):
        equal(codes(a, ("STARLING", "ACK", "2 sites"), ("STARLING", "ACK", 3)), ["ERR", "ERR"])
        a.stop()
        equal(a.start(resp__ack="2 sites").process.wait(60), 78)
        contains(a.log_tail(), "set [peers] site")
        restart(a, resp__ack="2 sites", peers__site="berlin")
        restart(b, peers__site="berlin")
        wait_confirming(a)
        equal(codes(a, ("SET", "k", 4), ack="2 sites"), ["NOREPLICAS"])
        contains(a.cli("cluster", "pairs", "plan").stdout, "same site only")
        contains(a.cli("doctor").stdout, "a different [peers] site")
        restart(b, peers__site="hamburg")
        wait_confirming(a, "2 sites")
    with checks.case('ack_alone = "answer" answers, counts and raises an alarm'):
        restart(a, resp__ack="2", resp__ack_alone="answer")
        b.stop()
        for _ in range(3):
            a.redis("INCR", "alone")
        equal(figures(a)["answered_alone"], 3)
        wait_until(lambda: "acknowledged without it" in a.log(), 10, "the alarm")


def long_waits(cluster):
    a, b = cluster.unite().nodes
    patient = {"resp__ack": "fast", "resp__ack_alone": "refuse", "resp__ack_timeout": "10s"}
    restart(a, **patient)
    wait_confirming(a)
    with checks.case("a message for a subscriber does not end its command in slices"), a.connect(60) as client:
        a.redis("MSET", "first", 1, "last", 1)
        client.pipeline([("HELLO", 3), ("STARLING", "ACK", 2), ("SUBSCRIBE", "news")])
        with paused(b):
            client.send([("DEL", "first", *range(3000), "last")])
            wait_until(lambda: not a.redis("EXISTS", "first"), 30, "the first slice")
            a.redis("PUBLISH", "news", "text")
        equal(client.receive(), 2)
    with checks.case("a message for a subscriber does not keep its WAIT from beginning"), a.connect(60) as client:
        client.pipeline([("HELLO", 3), ("STARLING", "ACK", 2), ("SUBSCRIBE", "own")])
        equal(client.pipeline([("SET", "k", 1), ("PUBLISH", "own", "text"), ("WAIT", 1, 0)])[-1], 1)
    with checks.case("a write of many keys keeps its turn among large writes"), a.connect(60) as bulk, a.connect(60) as client:
        a.redis("SET", "rounds", 0)
        script = "redis.call('MSET', 'x', string.rep('x', 600000), 'y', string.rep('y', 600000)) redis.call('INCR', 'rounds')"
        a.redis("EVAL", script, 0)
        client.pipeline([("STARLING", "ACK", 2), ("MULTI",), ("MSET", *range(2400)), ("GET", "rounds")])
        with paused(b):
            bulk.send([("STARLING", "ACK", 2), *[("EVAL", script, 0)] * 20])
            wait_until(lambda: a.redis("GET", "rounds") == b"2", 30, "the first large write")
            client.send([("EXEC",)])
        rounds = int(client.receive()[1])
        assert rounds < 20, rounds
    with checks.case("writes that have paused with memory for their values all go on"), contextlib.ExitStack() as stack:
        codes(a, *(("SET", f"log:{number}", bytes(700_000)) for number in range(50)))
        restart(a, **patient)
        wait_confirming(a)
        clients = [stack.enter_context(a.connect(60)) for _ in range(50)]
        for number, client in enumerate(clients):
            client.pipeline([("STARLING", "ACK", 2), ("EXISTS", f"log:{number}")])
        with paused(a):  # So all begin before the first has written.
            for number, client in enumerate(clients):
                client.send([("APPEND", f"log:{number}", 1)])
        equal({client.receive() for client in clients}, {700_001})
    with checks.case("the values that come with changes of TTLs do not overflow the log of rumours"):
        codes(a, *(("HSET", "pages", field, bytes(50_000)) for field in range(150)))
        cluster.wait_equal()
        dropped = a.metrics()[DROPPED]
        with paused(b):
            codes(a, *(("HEXPIRE", "pages", 900, "FIELDS", 1, field) for field in range(150)), ack="durable")
        wait_confirming(a)
        equal(a.metrics()[DROPPED], dropped)


def wait_refusing(node, reason, command):
    wait_until(lambda: reason in errors(node, command)[0], 90, f"an error that says: {reason}", interval=0.2)
    contains(node.cli("doctor").stdout, reason)
    equal(node.cli("cluster", "pairs").returncode, 1)


def hindrances(cluster, clock, disk):
    a, b = cluster.unite().nodes
    with checks.case("a full second host is named, and deletes reach it"):
        wait_confirming(a)
        codes(a, ("MSET", "old", 1, "job", 1))
        cluster.wait_equal()
        (disk / "filler").write_bytes(bytes(shutil.disk_usage(disk).free - (1 << 20)))
        wait_until(lambda: b.status()["refuses_writes"], 90, "a full disk", interval=0.2)
        wait_refusing(a, "second node is low on disk space", ("SET", "image", os.urandom(1 << 20)))
        equal(codes(a, ("GETDEL", "job"), ("DEL", "old"), ("DEL", "old")), ["NOREPLICAS", "UNCONFIRMED", "UNCONFIRMED"])
        wait_until(lambda: b.redis("GET", "old") is None, 60, "the delete")
    (disk / "filler").unlink()
    with checks.case("a clock that is far ahead of the second host's is named"):
        cluster.wrapper = clock.wrapper()
        restart(a)
        wait_confirming(a)
        cluster.wait_equal()
        clock.set_ahead(100 * DAY_NS)
        wait_refusing(a, "ahead of the second node's", ("SET", "k", 1))


@contextlib.contextmanager
def small_disk(folder):
    folder.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64m", "none", folder], check=True)
    try:
        yield folder
    finally:
        subprocess.run(["umount", "-l", folder], check=True)


def lose_writer(writer, survivors, number):
    """The writer loses its process and its disk right after its last reply. An empty host takes its name and address,
    so that it can be forgotten without waiting for the failure detector. Returns the confirmed keys."""
    first = survivors[0]
    wait_confirming(writer)
    former = writer.status()["id"]
    keys = [f"order:{number}:{order}" for order in range(50)]
    replies = codes(writer, *(("SET", key, 1) for key in keys))
    writer.kill()
    equal(set(replies), {"ok"})
    shutil.rmtree(writer.folder / "data")
    writer.write_config()
    writer.start().wait_ready().cli("join", first.invitation(), check=True)
    wait_until(lambda: first.cli("cluster", "forget", former, "--yes").returncode == 0, 90, "the writer forgotten", interval=0.2)
    wait_holding(survivors, keys)
    return keys


def lose_writers(cluster, times, at_once):
    """Writers that are lost at once must be behind routers, so that none is the second host of another."""
    survivors, writers = cluster.nodes[:-at_once], cluster.nodes[-at_once:]
    line = survivors[0].invitation(len(cluster.nodes) - 1)
    orders = []
    with concurrent.futures.ThreadPoolExecutor(at_once) as pool:
        list(pool.map(lambda node: node.cli("join", line, check=True), cluster.nodes[1:]))
        for lost in range(0, times, at_once):
            for keys in pool.map(lambda writer, number: lose_writer(writer, survivors, number), writers, range(lost, times)):
                orders += keys
    cluster.wait_equal()
    wait_holding(cluster.nodes, orders)


def wait_holding(nodes, keys):
    for node in nodes:
        wait_until(lambda: node.redis("EXISTS", *keys) == len(keys), 90, f"all orders on {node.name}", interval=0.1)


@contextlib.contextmanager
def separate_nodes(folder, count, behind_routers=0, wrapper=()):
    cluster = Cluster(folder, count, {"resp.allow_flush": True}, wrapper=wrapper)
    with contextlib.ExitStack() as stack:
        stack.push(cluster)
        for node in cluster.nodes[count - behind_routers:]:
            make_chain()
            for kind in (("tcp", "--syn"), ("udp",)):
                iptables("-A", CHAIN, "-d", node.address, "-p", *kind, "--dport", str(PEER_PORT), "-j", "DROP")
        yield cluster.start(wait=False).wait_ready()


def one_pair(top):
    with separate_nodes(top / "pair", 2) as cluster:
        first_steps(cluster)
        kinds_of_writes(cluster)
        settings(cluster)


def other_pairs(top):
    with separate_nodes(top / "patient", 2) as cluster:
        long_waits(cluster)
    without_ntp = Clock(top).wrapper()  # A node would ignore its wall clock if its peer had NTP.
    with small_disk(top / "hindered/edge-b/data") as disk, separate_nodes(top / "hindered", 2, wrapper=without_ntp) as cluster:
        hindrances(cluster, Clock(cluster.folder), disk)


def cluster_loses_writers(top, times, count=3, hidden=0, at_once=1):
    with checks.case(f"{count} hosts, {hidden} behind routers; writers destroyed: {times}; no write is lost"), \
            separate_nodes(top / "writers", count, hidden) as cluster:
        lose_writers(cluster, times, at_once)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--large", nargs="?", type=int, const=200, metavar="WRITERS")
    large = parser.parse_args().large
    with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
        top = pathlib.Path(scratch)
        if large:
            cluster_loses_writers(top, large)
            cluster_loses_writers(top, large, count=12, hidden=10, at_once=5)
        else:
            side_by_side(checks, lambda: one_pair(top), lambda: other_pairs(top), lambda: cluster_loses_writers(top, 1))
    checks.end()


if __name__ == "__main__":
    main()
