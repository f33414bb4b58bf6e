"""Nodes with a token found one cluster, whatever the order of their starts, and find it again through their seeds.

The nodes see a private /etc/hosts, so the test needs the right to mount.
"""
import argparse
import contextlib
import pathlib
import random
import secrets
import shutil
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from firewall import drop, make_chain  # noqa: E402
from node import PEER_PORT  # noqa: E402

checks = Checks()


def publish_seeds(cluster):
    (cluster.folder / "hosts").write_text("".join(f"{node.address} seeds.test\n" for node in cluster.nodes[:3]))


@contextlib.contextmanager
def empty_nodes(count, founders):
    settings = {"peers.token": secrets.token_hex(24), "peers.seeds": [f"seeds.test:{PEER_PORT}"], "peers.founders": founders}
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        wrapper = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', f"{folder}/hosts"]
        cluster = Cluster(folder, count, settings, wrapper=wrapper)
        publish_seeds(cluster)
        checks.nodes = cluster.nodes
        try:
            yield cluster
        finally:
            cluster.destroy()


def wait_for_line(node, text):
    wait_until(lambda: text in node.log(), 60, f"{text!r} in the log of {node.name}")


def wait_for_value(nodes, key):
    def has_it(node):
        with contextlib.suppress(OSError):
            return node.is_ready() and node.redis("GET", key)

    for node in nodes:
        wait_until(lambda: has_it(node), 90, f"{key} on {node.name}", interval=0.1)


def wipe(node):
    node.kill()
    shutil.rmtree(node.folder / "data")
    node.write_config()


def in_any_order(cluster, seed):
    with checks.case(f"eight nodes with three founders form one cluster, despite crashes and partitions (--seed {seed})"):
        dice = random.Random(seed)
        nodes = cluster.nodes

        def disturb():
            cluster.heal()
            if dice.random() < 0.5:
                make_chain()
                for node in dice.sample(nodes, 2):  # Nothing reaches these two, except answers to their questions to seeds.
                    drop("0.0.0.0/0", node.address)
            victim = dice.choice([node for node in nodes if node.is_running()])
            victim.kill()
            victim.start().wait_running()

        for node in dice.sample(nodes, 8):
            node.start().wait_running()
            disturb()
        for count in (1, 2, 4):  # After the founding, while the founders join, and while the others do.
            cluster.heal()
            wait_until(lambda: sum(node.is_ready() for node in nodes) >= count, 90, f"{count} ready nodes", interval=0.1)
            disturb()
        cluster.heal()
        cluster.wait_ready(90)
        nodes[-1].redis("SET", "shared", "1")
        wait_for_value(nodes, "shared")
        wait_until(lambda: all(node.status()["roster_members"] == 8 for node in nodes), 30, "eight members on each node")


def life_of_a_cluster(cluster):
    a, b, c = cluster.nodes
    with checks.case("a waiting node refuses clients, stays alive, and says what it waits for"):
        c.start(peers__token="", peers__seeds=[], peers__founders=[]).wait_ready().stop()  # As a package may have started it.
        c.write_config()
        for node, reason in (a, "these founders have not responded: edge-b"), (c, "this node is not a founder"):
            wait_for_line(node.start(), reason)
            for command in "status", "health", "doctor":
                said = node.cli(command)
                contains(" ".join((said.stdout + said.stderr).split()), "waiting for a cluster", reason)
            contains(node.cli("invite").stderr, "not in a cluster")
            equal((node.http("/readyz")[0], node.http("/livez")[0]), (503, 200))
            with node.connect() as client:
                contains(str(client.pipeline([("SET", "k", "v")])[0]), "LOADING")
    with checks.case("the last founder completes the cluster, although its disk is a copy of a waiting one"):
        c.stop()
        shutil.copytree(c.folder / "data", b.folder / "data")
        b.start()
        c.start()
        a.wait_ready().redis("SET", "first", "1")
        wait_for_value([b, c], "first")
        equal(c.status()["roster_members"], 3)
    with checks.case("all nodes get new addresses, are not ready while DNS is stale, and then find each other"):
        for node in cluster.nodes:
            node.kill()
            node.address = f"127.0.0.{201 + node.index}"
            node.write_config()
        for node in cluster.nodes:
            node.start()
        # Without DNS, a node would conclude after 9 s that it is offline.
        wait_until(lambda: c.wait_running().status()["uptime_ms"] > 11_000, 60, c.log_tail, 0.5)
        equal([node.name for node in cluster.nodes if node.is_ready()], [])
        publish_seeds(cluster)
        for node in cluster.nodes:
            node.wait_ready()
        a.redis("SET", "moved", "1")
        wait_for_value([b, c], "moved")
    with checks.case("all founders lose their disks, and join the remaining member instead of founding"):
        for node in a, b:
            wipe(node)
        wait_for_value([a.start(), b.start()], "first")
    with checks.case("a member does not join another cluster that has the same token"):
        before = c.status()["id"]
        c.kill()
        b.kill()
        wipe(a)
        a.start(peers__founders=["edge-a"]).wait_ready().redis("SET", "own", "1")  # An empty founder would join edge-c.
        wait_for_line(c.start(), f"the seed {a.peer_address} belongs to another cluster")
        contains(c.cli("doctor").stdout, "cannot join automatically")
        equal((c.status()["id"], a.redis("GET", "first")), (before, None))
    with checks.case("the advice of doctor unites the two"):
        c.cli("join", "--keep-data", a.invitation(), check=True)
        wait_for_value([a], "first")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=1, help="foundings with eight nodes")
    parser.add_argument("--seed", type=int, default=1, help="of the first run")
    options = parser.parse_args()
    with empty_nodes(3, ["edge-a", "edge-b"]) as cluster:
        life_of_a_cluster(cluster)
    for seed in range(options.seed, options.seed + options.runs):
        with empty_nodes(8, ["edge-a", "edge-b", "edge-c"]) as cluster:
            in_any_order(cluster, seed)
    checks.end()


main()
