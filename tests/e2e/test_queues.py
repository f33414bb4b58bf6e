"""Lists as job queues: blocked clients, large lists, who may pop, and jobs through outages."""
import contextlib
import pathlib
import signal
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from resp import ReplyError  # noqa: E402

POPS = ("LPOP jobs", "RPOP jobs 2", "LMPOP 1 jobs LEFT", "LMOVE jobs to LEFT LEFT", "RPOPLPUSH jobs to", "BLPOP jobs 0", "BRPOP jobs 0",
        "BLMPOP 0 1 jobs LEFT", "BLMOVE jobs to LEFT LEFT 0", "BRPOPLPUSH jobs to 0", "BZPOPMIN z 0", "BZPOPMAX z 0", "BZMPOP 0 1 z MIN")
checks = Checks()


def await_blocked(node, count):
    wait_until(lambda: f"blocked_clients:{count}\r" in node.redis("INFO", "clients").decode(), 30, f"{count} blocked clients", 0.002)


@contextlib.contextmanager
def blocked(node, *lines):
    """A client for each line of commands. They have blocked in this order."""
    with contextlib.ExitStack() as stack:
        clients = []
        for line in lines:
            clients.append(stack.enter_context(node.connect(30)))
            clients[-1].send([command.split() for command in line.split(";")])
            await_blocked(node, len(clients))
        yield clients
    if node.is_running():
        await_blocked(node, 0)


def error_of(call, *words):
    try:
        return f"no error: {call(*words)}"
    except ReplyError as error:
        return str(error)


def reload(node, **settings):
    reloads = node.log().count("configuration reloaded")
    node.write_config(**settings)
    node.kill(signal.SIGHUP)
    wait_until(lambda: node.log().count("configuration reloaded") > reloads, 30, "the reload")


def doctor(node):
    return " ".join(node.cli("doctor").stdout.split())


def blocking(node):
    with checks.case("waiters are served in the order of their arrival"), blocked(node, *["BLPOP other q q 0"] * 200) as clients:
        node.redis("RPUSH", "q", 0)
        node.redis("RPUSH", "q", *range(1, 199))
        equal([int(client.receive()[1]) for client in clients[:-1]], list(range(199)))
        await_blocked(node, 1)
    with checks.case("a waiter that takes from one key passes the other key on"), blocked(node, "BLPOP p q 0", "BLPOP q 0") as clients:
        node.redis("EVAL", "redis.call('RPUSH', 'q', 2) redis.call('RPUSH', 'p', 1)", 0)
        equal([client.receive() for client in clients], [[b"p", b"1"], [b"q", b"2"]])
    with checks.case("a waiter for another type, or with this key as destination, holds nobody up"), \
            blocked(node, "BZPOPMIN q 0", "BRPOPLPUSH p q 0", "BLPOP q 0") as (for_member, _, for_item):
        node.redis("RPUSH", "q", "item")
        equal(for_item.receive(), [b"q", b"item"])
        node.redis("ZADD", "q", 1, "member")
        equal(for_member.receive(), [b"q", b"member", b"1"])
    with checks.case("a client that has gone takes nothing, even if the node does not read from it"), \
            blocked(node, "BLPOP q 0; LPOP q", "BLPOP q 0") as (gone, present):
        gone.close()
        node.redis("RPUSH", "q", 1, 2)
        equal((present.receive(), node.redis("LPOP", "q")), ([b"q", b"1"], b"2"))
    with checks.case("a timeout holds up later commands; a transaction or script does not wait"), node.connect() as client:
        began = time.monotonic()
        equal(client.pipeline([("BLPOP", "q", 0.1), ("RPUSH", "q", 1), ("BLPOP", "q", 0)]), [None, 1, [b"q", b"1"]])
        assert time.monotonic() - began > 0.09
        equal(client.pipeline([("MULTI",), ("BLPOP", "q", 0), ("EXEC",)])[-1], [None])
        equal(client.command("EVAL", "return redis.call('BLPOP', 'q', 0)", 0), None)
    with checks.case("CLIENT UNBLOCK ends a wait"), blocked(node, *["CLIENT ID; BLPOP q 0"] * 2) as (first, second):
        ids = first.receive(), second.receive()
        equal([node.redis("CLIENT", "UNBLOCK", *words) for words in ([ids[0]], [ids[0]], [ids[1], "ERROR"])], [1, 0, 1])
        equal(first.receive(), None)
        contains(error_of(second.receive), "UNBLOCKED")
    with checks.case("a blocked client gets messages"), blocked(node, "HELLO 3; SUBSCRIBE news; BLPOP q 0") as (client,):
        node.redis("PUBLISH", "news", "text")
        equal([client.receive() for _ in range(3)][-1], [b"message", b"news", b"text"])
    with checks.case("a stop answers the waiters; after the start, a pop finds its item on the disk"):
        node.redis("RPUSH", "kept", 1)
        with blocked(node, "BLPOP q 0") as (client,):
            node.stop()
            contains(error_of(client.receive), "is stopping")
        node.start().wait_ready()
        equal(node.redis("BLPOP", "q", "kept", 0), [b"kept", b"1"])


def large_lists(node):
    with checks.case("a large list is pushed, searched, renamed and trimmed in parts"), node.connect(300) as client:
        items = [b"%d" % number if number % 2 else b"even" for number in range(40_000)]
        equal(client.command("RPUSH", "long", *items), len(items))
        equal(client.command("LREM", "long", -1, 1), 1)
        equal(client.command("LREM", "long", 19_999, "even"), 19_999)
        client.command("RENAME", "long", "renamed")
        items = items[3:-2:2] + items[-2:]
        assert client.command("LRANGE", "renamed", 0, -1) == items
        client.command("LTRIM", "renamed", 9000, 9002)
        equal(client.command("LRANGE", "renamed", 0, -1), items[9000:9003])


def rights(cluster):
    office, shop, _ = cluster.nodes
    shop.redis("RPUSH", "jobs", 1)
    with checks.case("without allow_pops each pop is refused, and stops its transaction or script"), shop.connect() as client:
        for pop in POPS:
            contains(error_of(client.command, *pop.split()), "may not pop", "allow_pops")
        contains(str(client.pipeline([("MULTI",), ("SET", "k", 1), ("LPOP", "jobs"), ("EXEC",)])[-1]), "EXECABORT", "allow_pops")
        contains(error_of(client.command, "EVAL", "redis.call('SET', 'k', 1) redis.pcall('LPOP', 'jobs')", 0), "allow_pops")
        equal(client.pipeline([("EXISTS", "k"), ("LLEN", "jobs")]), [0, 1])
        equal(shop.metrics()['starling_resp_rejected_total{reason="pops"}'], len(POPS) + 2)
    with checks.case("doctor advises the setting, or to stop the worker if another host pops"):
        contains(doctor(shop), "lpop in database 0", "set [queues] allow_pops")
        reload(office, queues__allow_pops=[""], queues__pop_databases=["0"])
        wait_until(lambda: f"stop this worker: {office.name} pops" in doctor(shop), 30, "the advice", 0.2)
    with checks.case("all members name two hosts that may pop the same keys, but not for other databases or shared_pops"):
        for harmless in {"queues__allow_pops": ["j"], "queues__pop_databases": ["1"]}, {"queues__shared_pops": ["j"]}:
            reload(shop, queues__allow_pops=["j"])
            wait_until(lambda: all(node.metrics()["starling_pop_overlaps"] == 2 for node in cluster.nodes), 30, "the overlap", 0.1)
            contains(doctor(office), f"{office.name} and {shop.name} may pop the same keys")
            reload(shop, **harmless)
            wait_until(lambda: office.metrics()["starling_pop_overlaps"] == 0, 30, "the end of the overlap", 0.1)
    with checks.case("prefixes and databases limit the pops; a reload ends the waits that it forbids"), office.connect() as client:
        contains(str(client.pipeline([("SELECT", 1), ("LPOP", "jobs")])[-1]), "'jobs' in database 1")
        contains(error_of(shop.redis, "BLPOP", "jobs", "other", 0), "'other'")
        equal(shop.redis("LPOP", "jobs"), b"1")
        with blocked(shop, "BLPOP jobs 0") as (waiter,):
            reload(shop)
            contains(error_of(waiter.receive), "may not pop")
    with checks.case("doctor warns of Dramatiq"):
        assert "Dramatiq" not in doctor(shop)
        shop.redis("RPUSH", "dramatiq:default", "id")
        contains(doctor(shop), "Dramatiq")


def outages(cluster):
    office, far, near = cluster.nodes
    with checks.case("jobs of a host that was cut off and killed arrive once, although the queue was emptied meanwhile"):
        cluster.partition([far.name], [office.name, near.name])
        far.redis("LPUSH", "work", *range(100))
        with blocked(office, "BRPOP work 0") as (worker,):
            near.redis("LPUSH", "work", "popped")
            equal(worker.receive(), [b"work", b"popped"])
            worker.pipeline([("LPUSH", "work", "trimmed"), ("LTRIM", "work", 1, 0), ("LPUSH", "work", "x"), ("LREM", "work", 0, "x")])
            worker.send([("BRPOP", "work", 0)] * 100)
            far.kill()
            cluster.heal()
            far.start().wait_ready()
            equal(sorted(int(worker.receive()[1]) for _ in range(100)), list(range(100)))
        cluster.wait_equal()
        equal([node.redis("EXISTS", "work") for node in cluster.nodes], [0, 0, 0])
    with checks.case("a host does not pop once a member has told it that it was forgotten"):
        far.redis("SET", "at work", 1)
        far.kill()  # After a handover it would refuse all writes.
        office.cli("cluster", "forget", far.name, "--expel", "--yes", check=True)
        near.stop()
        far.start(queues__allow_pops=[""]).wait_running()
        wait_until(lambda: "needs to rejoin its cluster" in error_of(far.redis, "RPOP", "work"), 60, "the refusal", 0.1)
        far.stop()
    with checks.case("a restored backup does not pop, delivers to no group, and does not call itself equal"):
        office.cli("backup", "create", office.folder / "backup", check=True)
        office.stop()
        office.cli("backup", "restore", office.folder / "backup", "--data-dir", office.folder / "restored", check=True)
        office.start(data_dir=str(office.folder / "restored"), queues__allow_pops=[""]).wait_ready()
        contains(error_of(office.redis, "RPOP", "work"), "needs to rejoin its cluster")
        contains(error_of(office.redis, *"XREADGROUP GROUP g c STREAMS s >".split()), "needs to rejoin its cluster")
        contains(office.cli("check", "--all", "--within", "1s").stdout, "not in sync", "must rejoin it")


with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
    with Cluster(pathlib.Path(scratch, "one"), 1, settings={"queues.allow_pops": [""]}) as one:
        checks.nodes = one.nodes
        blocking(one.nodes[0])
        large_lists(one.nodes[0])
    with Cluster(pathlib.Path(scratch, "three"), 3) as three:
        checks.nodes = three.nodes
        rights(three)
        outages(three)
checks.end()
