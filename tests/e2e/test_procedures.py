"""Follows the manual's procedures for backups and members on real daemons. The commands are read from its pages.

The harness stands in for systemd and `starling init`. With --purge, the test also waits for purges, which takes minutes.
"""
import pathlib
import re
import shutil
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from procedures import follow  # noqa: E402

checks = Checks()


def destroy(node):
    node.kill()
    shutil.rmtree(node.folder)


def await_purge(nodes):
    if "--purge" in sys.argv:
        wait_until(lambda: all(node.status()["tombstones"] == 0 for node in nodes), 240, "the purge", interval=1)


def expect(nodes, *prices):
    """These nodes are the whole cluster, and hold these prices."""
    for node in nodes:
        equal(node.redis("MGET", "price:tea", "price:salt", "price:rice"), list(prices), node.name)
        wait_until(lambda: node.status()["roster_members"] == len(nodes), 30, f"the roster of {node.name}")
        equal(node.status()["rescued_records"], 0, node.name)


with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(folder, 3, {"keep_deletes": "0s"} if "--purge" in sys.argv else {}) as cluster:
    cluster.add()
    a, b, c, spare = checks.nodes = cluster.nodes
    hosts = {"edge-a": a, "edge-b": b, "edge-c": c, "spare": spare}
    with checks.case("a restored host gets the writes and deletes that followed the backup"):
        a.redis("MSET", "price:tea", 1, "price:salt", 1, "gone", 1)
        a.redis("DEL", "gone")
        await_purge([a, b, c])
        follow(hosts, "backup.md", "Make a backup")
        a.redis("DEL", "price:tea")
        a.redis("MSET", "price:salt", 2, "price:rice", 2)
        await_purge([a, b, c])
        follow(hosts, "backup.md", "Restore a host")
        expect([a, b, c], None, b"2", b"2")
    with checks.case("deleted and overwritten keys come back from a backup"):
        follow(hosts, "backup.md", "Get keys back")
        expect([a, b, c], b"1", b"1", b"2")
    with checks.case("a lost host is replaced"):
        destroy(b)
        wait_until(lambda: a.members()["edge-b"]["state"] == "dead", 60, "edge-b is dead", interval=0.2)
        follow(hosts, "members.md", "Replace a host")
        expect([a, b, c], b"1", b"1", b"2")
    with checks.case("a host is removed, and returns without what was deleted meanwhile"):
        follow(hosts, "removing-hosts.md", "Remove a running host")
        a.redis("DEL", "price:salt")
        await_purge([a, b])
        stolen = follow(hosts, "members.md", "Let a forgotten host return")
        expect([a, b, c], b"1", None, b"2")
    with checks.case("an expelled host cannot return with its invitation"):
        follow(hosts, "removing-hosts.md", "Expel a stolen host")
        destroy(c)
        refused = c.start().wait_ready().cli("join", stolen)
        equal(refused.returncode, 2)
        contains(refused.stderr, "was expelled")
        expect([a, b], b"1", None, b"2")
    with checks.case("a lost cluster is restored"):
        for node in (a, b, c):
            destroy(node)
        follow(hosts, "backup.md", "Restore a cluster")
        expect([a, b], b"1", b"1", None)
        for node in (a, b):
            equal([line for line in node.cli("doctor").stdout.splitlines() if re.search("is behind|deletes cannot be purged", line)], [])
        a.redis("DEL", "price:tea")
        await_purge([a, b])
checks.end()
