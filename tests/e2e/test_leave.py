"""`starling cluster leave`, and the handover at a shutdown: a host goes only when another one has its data."""
import concurrent.futures
import contextlib
import itertools
import json
import pathlib
import signal
import sys
import tempfile
import threading

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from procedures import follow  # noqa: E402
from resp import ReplyError  # noqa: E402

WARNING = "writes that no other host has confirmed"
checks = Checks()


@contextlib.contextmanager
def writers(nodes):
    """Yields the acknowledged keys of each node. A writer ends when its node refuses."""
    keys, is_over = {node: [] for node in nodes}, threading.Event()

    def write(node):
        with node.connect() as client:
            for number in itertools.takewhile(lambda _: not is_over.wait(0.002), itertools.count()):
                try:
                    client.command("SET", f"{node.name}:{number}", number)
                except ReplyError as error:
                    return contains(str(error), "READONLY")
                keys[node].append(f"{node.name}:{number}".encode())

    with concurrent.futures.ThreadPoolExecutor(len(nodes)) as pool:
        results = pool.map(write, nodes)
        try:
            yield keys
        finally:
            is_over.set()
        list(results)


def leave_together(nodes, *options):
    """Kills each node as soon as it has left. Returns those that have not."""
    def stays(node):
        done = node.cli("cluster", "leave", "--yes", "--json", *options)
        assert (done.returncode, json.loads(done.stdout)["state"]) in ((0, "removed"), (1, "failed")), done
        if done.returncode == 0:
            node.kill()
        return done.returncode != 0

    with concurrent.futures.ThreadPoolExecutor(len(nodes)) as pool:
        return list(itertools.compress(nodes, pool.map(stays, nodes)))


def refusal_of(node):
    done = node.cli("set", "probe", "1")
    return done.stderr if done.returncode else ""


def log_of_stop(node):
    before = len(node.log())
    node.stop()
    return node.log()[before:]


with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(folder, 8) as cluster:
    a, b, c, *_ = checks.nodes = cluster.nodes
    hosts = {node.name: node for node in cluster.nodes}
    with checks.case("six of eight nodes leave at the same time under writes, and no acknowledged write is lost"):
        contains(c.cli("cluster", "leave").stderr, f"starling --addr {c.socket_path} cluster leave --yes")
        a.cli("node", "freeze", check=True)  # So the two that stay have missed writes when the others begin to leave.
        b.cli("node", "freeze", check=True)
        with writers(cluster.nodes) as keys:
            wait_until(lambda: min(map(len, keys.values())) > 200, 60, "writes on all nodes")
            b.cli("node", "thaw", check=True)
            equal(leave_together(cluster.nodes[2:]), [])
        a.cli("node", "thaw", check=True)
        cluster.wait_equal([a.name, b.name])
        acknowledged = set(itertools.chain(*keys.values()))
        for node in a, b:
            equal(set(node.redis("KEYS", "*")) ^ acknowledged, set(), node.name)
            wait_until(lambda: node.status()["roster_members"] == 2, 30, f"all removals on {node.name}")
    with checks.case("a node that has left refuses writes after a restart, and doctor's advice brings it back"):
        contains(refusal_of(c.start().wait_running()), "has left the cluster")
        equal(c.http("/readyz"), (503, "it has left the cluster\n"))
        c.cli("cluster", "leave", "--yes", check=True)
        contains(c.cli("doctor").stdout, "starling join --keep-data INVITATION here")
        c.cli("join", "--keep-data", a.invitation(), check=True)
        equal(refusal_of(c), "")
        cluster.wait_equal([a.name, b.name, c.name])
    with checks.case("a shutdown hands over, and the node refuses writes if it was forgotten meanwhile"):
        c.redis("SET", "last", 1)
        contains(log_of_stop(c), "holds all of this node's data")
        assert a.redis("EXISTS", "last") or b.redis("EXISTS", "last")
        wait_until(lambda: a.members()[c.name]["state"] == "left", 30, "edge-a has seen the shutdown")
        follow(hosts, "removing-hosts.md", "Remove a host that no longer runs")
        c.start().wait_running()
        wait_until(lambda: not c.is_in_service(), 60, "edge-c learns that it was forgotten")
        contains(refusal_of(c), "was removed from the cluster")
        c.cli("join", "--keep-data", a.invitation(), check=True)
        follow(hosts, "removing-hosts.md", "Remove a running host")
    with checks.case("check fails on a node that has left, even if no member can tell it so"):
        cluster.partition("ab", "c")
        done = c.start().wait_running().cli("check", "--within", "1s")
        equal(done.returncode, 1)
        contains(done.stdout, "must rejoin it")
        c.kill()
        cluster.heal()
    with checks.case("if no member takes the data, leave says why, and the node accepts writes again"):
        b.kill(signal.SIGSTOP)
        done = a.cli("cluster", "leave", "--yes", "--timeout", "2s")
        equal(done.returncode, 1)
        contains(done.stderr, "handing over: ")
        contains(done.stdout, "has not left", "edge-b has not responded")
        a.redis("SET", "unsent", 1)
    with checks.case("a shutdown warns of unsent writes, also of those from an earlier run, until they are sent"):
        b.kill()
        contains(log_of_stop(a), WARNING)
        contains(log_of_stop(a.start().wait_ready()), WARNING)
        for node in a, b:
            node.start().wait_ready()
        wait_until(lambda: b.redis("EXISTS", "unsent"), 60, "the write is sent")
        assert WARNING not in log_of_stop(a) + log_of_stop(b)
        contains(b.log_tail(10), "took over the data of edge-a")
    with checks.case("if all members leave at once, one at least stays and has all data"):
        for node in a, b:
            node.start().wait_ready()
        cluster.wait_linked([a.name, b.name])
        staying = leave_together([a, b], "--timeout", "2s")
        assert staying
        for node in staying:
            equal(acknowledged - set(node.redis("KEYS", "*")), set())
            equal(refusal_of(node), "")
checks.end()
