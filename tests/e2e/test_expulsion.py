"""Hosts that an expelled node lets in, through a member that has not heard yet, are forgotten with it."""
import pathlib
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

checks = Checks()


def invited_meanwhile(cluster):
    a, b, c, d = cluster.nodes
    with checks.case("a host that an expelled node has invited is forgotten when the members meet, and reads no more"):
        for node in (b, c):
            node.stop()
        a.cli("cluster", "forget", "edge-c", "--expel", "--yes", check=True)
        a.stop()
        for node in (b, c):
            node.start().wait_ready()
        cluster.unite(["edge-c", "edge-b", "edge-d"])
        a.start().wait_ready()
        wait_until(lambda: set(a.members()) == {"edge-b"} and set(b.members()) == {"edge-a"}, 20, "two members")
        wait_until(lambda: "this node is forgetting edge-d" in a.log() + b.log(), 20, "the warning")
        contains(a.log() + b.log(), "starling invite here, then starling join --keep-data INVITATION there")
        a.redis("SET", "after:expulsion", "1")
        wait_until(lambda: b.redis("GET", "after:expulsion") == b"1", 20, "the key on edge-b")
        wait_until(lambda: any("was forgotten" in peer["reason"] for peer in d.status()["refused_peers"]), 20,
                   "the reason on edge-d")
        equal(d.redis("GET", "after:expulsion"), None)
    with checks.case("it returns as the warning says, with what it wrote meanwhile, and the expelled node stays out"):
        d.redis("SET", "written:outside", "1")
        d.cli("join", "--keep-data", a.invitation(), check=True)
        cluster.wait_linked(["edge-a", "edge-b", "edge-d"])
        cluster.wait_equal(["edge-a", "edge-b", "edge-d"])
        equal(b.redis("GET", "written:outside"), b"1")
        equal(d.redis("GET", "after:expulsion"), b"1")
        equal(c.redis("GET", "after:expulsion"), None)
        equal(a.status()["roster_members"], 3)


def main():
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        cluster = Cluster(pathlib.Path(folder, "c"), 4)
        checks.nodes = cluster.nodes
        try:
            cluster.start(wait=False).wait_ready().unite(["edge-a", "edge-b", "edge-c"])
            invited_meanwhile(cluster)
        finally:
            cluster.destroy()
    checks.end()


main()
