"""`forget_after` removes members that stay away, and their hosts return by themselves. After `leave` or
`forget`, only a store without writes of its own does so."""
import contextlib
import json
import pathlib
import secrets
import shutil
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from firewall import CHAIN, drop, iptables, make_chain  # noqa: E402
from node import PEER_PORT  # noqa: E402
from removals import stop_until_removed, wait_for_members, wait_for_return, wait_for_status, wait_for_voters  # noqa: E402
from side_by_side import side_by_side  # noqa: E402

checks = Checks()


def start_refused(node, reason, **settings):
    start = len(node.log())
    node.start(**settings)
    wait_until(lambda: any("cannot join automatically" in line and reason in line for line in node.log()[start:].splitlines()),
               60, lambda: f"{reason!r} in the log of {node.name}:\n{node.log_tail()}")


def wipe(node):
    node.kill()
    shutil.rmtree(node.folder / "data")
    node.write_config()


def partition(cluster):
    a, b, c, d = cluster.nodes
    with checks.case("the majority forgets a host behind a partition; the minority forgets nobody, and doctor says why"):
        a.redis("MSET", "deleted by a", 1, "deleted by c", 1)
        cluster.wait_equal("abc")
        wait_for_voters(a, b, c)
        cluster.partition("ab", "cd")
        for node in (a, b):
            drop("127.0.0.1", node.address)  # Unlike links, requests to seeds start at this address.
        d.start(peers__seeds=[c.peer_address, a.peer_address]).wait_ready()
        old = c.status()["id"]
        wait_for_members(a, 2)
        wait_until(lambda: "had been offline for too long" in a.log(), 30, a.log_tail)
        wait_until(lambda: "forget_after cannot remove edge-a, edge-b" in c.cli("doctor").stdout, 60, "doctor's warning", 0.5)
        equal(c.status()["roster_members"], 4)

    with checks.case("that host returns by itself with its writes and deletes, and so does one that joined it meanwhile"):
        a.redis("DEL", "deleted by a")
        c.redis("DEL", "deleted by c")
        for node in (a, c, d):
            node.redis("SET", node.name, 1)
            node.redis("INCR", "counter")
        cluster.heal()
        wait_for_return(c, old)
        # The members admit edge-d from the roster of edge-c, or by its token if it asks first. Then its first id times out.
        wait_for_status(d, lambda status: status["id"] in {member["id"] for member in a.members().values()}, "admission")
        for node in cluster.nodes:
            wait_for_members(node, 4)
        for status in cluster.wait_equal():
            equal((status["roster_members"], status["rescued_records"]), (4, 0))
        equal(sorted(b.redis("KEYS", "*")), [b"counter", b"edge-a", b"edge-c", b"edge-d"])
        equal(b.redis("GET", "counter"), b"3")


def scale_down(cluster):
    a, b, c, d = cluster.nodes
    old = {node: node.status()["id"] for node in cluster.nodes}
    with checks.case("one member forgets three that have handed over at shutdown"):
        stop_until_removed(a, d, c, b)

    with checks.case("forget warns before it asks, because another absent host may hold unsent deletes"):
        contains(a.cli("cluster", "forget", b.name).stderr, "2 other absent hosts", "--yes")

    with checks.case("a removed host refuses another cluster with the same token, and then returns to its own"):
        wipe(d)
        d.start(peers__seeds=[d.peer_address], peers__founders=[d.name]).wait_ready()
        d.redis("SET", "own", 1)  # An empty founder would join a member that calls it.
        cluster.partition("a", "c")
        start_refused(c, "another cluster", peers__seeds=[d.peer_address])
        equal((c.status()["id"], d.status()["roster_members"], d.redis("KEYS", "*")), (old[c], 1, [b"own"]))
        d.kill()
        c.redis("SET", "late", 1)
        c.stop()
        cluster.heal()
        c.write_config()
        wait_for_return(c.start(), old[c])
        cluster.wait_equal("ac")
        equal(a.redis("GET", "late"), b"1")

    with checks.case("after forget, a store that was handed over returns"):
        contains(a.cli("cluster", "forget", old[b], "--yes", check=True).stdout, "is now forgotten")
        wait_for_return(b.start(), old[b])


def by_operator(cluster):
    a, b, c, _ = cluster.nodes
    with checks.case("after leave, a store returns at its next start"):
        old = b.status()["id"]
        b.cli("cluster", "leave", "--yes", check=True)
        wait_for_members(a, 2)
        equal(b.status()["id"], old)
        contains(b.cli("invite").stderr, "not in a cluster")
        b.stop()
        wait_for_return(b.start(), old)

    with checks.case("after forget, a store with writes of its own stays out, and an empty one joins"):
        old = c.status()["id"]
        cluster.partition("ab", "c")
        c.redis("SET", "unsent", 1)
        c.kill()
        cluster.heal()
        wait_until(lambda: a.cli("cluster", "forget", old, "--yes").returncode == 0, 60, "forget", 0.5)
        cluster.wait_equal("ab")
        start_refused(c, "has not handed over")
        equal((c.status()["id"], c.redis("GET", "unsent"), a.redis("GET", "unsent")), (old, b"1", None))
        wipe(c)
        wait_for_return(c.start(), old)

    with checks.case("a handover between two forgotten hosts does not bring their deletes into the cluster"):
        cluster.wait_linked("abc").wait_equal("abc")
        a.kill()
        equal(b.redis("DEL", "late"), 1)
        b.stop()
        contains(b.log_tail(5), "edge-c holds all of this node's data")
        c.kill()
        a.start().wait_ready()
        for node in (b, c):
            wait_until(lambda: a.cli("cluster", "forget", node.name, "--yes").returncode == 0, 60, "forget", 0.5)
        start_refused(b, "took over its data is not a member")
        equal(a.redis("GET", "late"), b"1")


def behind_nat(cluster):
    office, shop = cluster.nodes
    with checks.case("a shop does not remove its only office, which could not dial it to return"):
        make_chain()
        iptables("-A", CHAIN, "-d", shop.address, "-p", "tcp", "--dport", str(PEER_PORT), "--syn", "-j", "DROP")
        for node in (office, shop):
            node.start().wait_ready()
        wait_for_voters(office, shop)
        office.stop()
        shop.redis("SET", "sale", 1)
        wait_until(lambda: "no member that they could connect to" in shop.cli("doctor").stdout, 30, shop.log_tail, 0.5)
        office.start().wait_ready()
        for status in cluster.wait_equal("ab"):
            equal((status["roster_members"], status["forgotten_ids"]), (2, 0))


def rotation(cluster):
    a, b = cluster.nodes
    with checks.case("revoking a token names the absent host that it locks out, and that host returns with a valid token"):
        for node in (a, b):
            node.start().wait_ready()
        b.redis("SET", "sale", 1)
        [old_id] = stop_until_removed(a, b)
        equal([host["name"] for host in a.status()["absent"]], [b.name])
        [old_token] = json.loads(a.cli("cluster", "token", "list", "--json", check=True).stdout)["tokens"]
        new_token = secrets.token_hex(24)
        a.cli("redis", "STARLING", "TOKEN", "ADD", new_token, check=True)
        a.stop()
        a.start(peers__token=new_token).wait_ready()
        revoked = a.cli("cluster", "token", "revoke", old_token["id"], check=True)
        contains(revoked.stdout, f"need a valid token or an invitation to rejoin: {b.name}")
        wait_for_return(b.start(peers__token=new_token), old_id)


@contextlib.contextmanager
def empty_nodes(count):
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        cluster = Cluster(pathlib.Path(folder, "c"), count)
        checks.nodes = cluster.nodes
        first = cluster.nodes[0]
        cluster.settings = {"peers.token": secrets.token_hex(24), "peers.seeds": [first.peer_address],
                            "peers.founders": [first.name], "peers.forget_after": "5s"}
        try:
            yield cluster
        finally:
            cluster.destroy()


def four_hosts():
    with empty_nodes(4) as cluster:
        for node in cluster.nodes[:3]:
            node.start().wait_ready()
        for part in (partition, scale_down, by_operator):
            part(cluster)


def office_and_shop():
    with empty_nodes(2) as cluster:
        behind_nat(cluster)


def two_hosts():
    with empty_nodes(2) as cluster:
        rotation(cluster)


side_by_side(checks, four_hosts, office_and_shop, two_hosts)
checks.end()
