"""Hosts that were removed as absent return on their old keys, without a token or an operator."""
import pathlib
import shutil
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from removals import stop_until_removed, wait_for_return, wait_for_roster, wait_for_status  # noqa: E402

checks = Checks()

with Cluster(count=3, settings={"peers.forget_after": "5s"}) as cluster:
    checks.nodes = office, b, c = cluster.nodes

    with checks.case("two removed tills that have talked to each other return with their writes and deletes"):
        office.redis("MSET", "order", 1, "offer", 1)
        cluster.wait_equal()
        old = stop_until_removed(office, b, c)
        contains(office.cli("doctor").stdout, "edge-b was removed automatically", "edge-c was removed automatically")
        contains(office.cli("status").stdout, "removed while offline")
        contains(office.cli("check", "--all", check=True).stderr, "2 hosts were removed as absent and not checked")
        # Without --yes, the command only shows its warnings.
        contains(office.cli("cluster", "leave").stderr, "2 absent hosts", "starling cluster meet")
        office.redis("DEL", "offer")
        cluster.partition("a", "bc")
        for till in (b, c):
            till.start()
        for till in (b, c):
            till.wait_ready().redis("INCR", "sales")
        b.redis("DEL", "order")
        wait_until(lambda: c.redis("GET", "sales") == b"2", 30, "both sales on one till")
        cluster.heal()
        for till, old_id in zip((b, c), old):
            wait_for_return(till, old_id)
        wait_for_roster(cluster.nodes, members=3, forgotten=2)
        for status in cluster.wait_equal():
            equal(status["rescued_records"], 0)
        equal((office.redis("KEYS", "*"), office.redis("GET", "sales")), ([b"sales"], b"2"))

    with checks.case("a host returns a second time, after a key rotation"):
        b.cli("node", "rotate-key", check=True)
        cluster.wait_equal()
        [old_id] = stop_until_removed(office, b)
        stolen = shutil.copytree(b.folder / "data", cluster.folder / "stolen")
        wait_for_return(b.start(), old_id)
        wait_for_roster(cluster.nodes, members=3, forgotten=3)
        cluster.wait_equal()

    with checks.case("a host that an operator forgets after its removal stays out"):
        [old_id] = stop_until_removed(office, c)
        contains(office.cli("cluster", "forget", c.name, "--yes", check=True).stdout, "is now forgotten")
        # A member that has not heard of this would still admit the host.
        wait_for_status(b, lambda status: status["roster_members"] == 2 and "absent" not in status, "the operator's decision")
        start = len(c.log())
        c.start()
        wait_until(lambda: "this node was forgotten" in c.log()[start:], 60, c.log_tail)
        equal((c.status()["id"], office.status()["roster_members"]), (old_id, 2))

    with checks.case("a copy of a disk cannot return on a key that has been used"):
        c.kill()
        shutil.rmtree(c.folder / "data")
        shutil.copytree(stolen, c.folder / "data")
        start = len(c.log())
        c.start()
        wait_until(lambda: "this node was forgotten" in c.log()[start:], 60, c.log_tail)
        equal(office.status()["roster_members"], 2)

with Cluster(count=2, settings={"peers.forget_after": "5s", "keep_deletes": "0s"}) as cluster:
    checks.nodes = office, shop = cluster.nodes

    with checks.case("a till that joined a removed shop follows it into the cluster, with its writes"):
        stop_until_removed(office, shop)
        till = cluster.add()
        cluster.partition("a", "bc")
        till.write_config()
        for node in (shop, till):
            node.start().wait_ready()
        till.join(shop)
        old = {node: node.status()["id"] for node in (shop, till)}
        till.redis("SET", "shared", 1)
        wait_until(lambda: shop.redis("GET", "shared"), 30, "the till's write in the shop")
        till.stop()
        shop.stop()
        till.start().wait_ready().redis("SET", "unshared", 1)
        till.stop()
        office.redis("SET", "offer", 1)
        office.redis("DEL", "offer")
        wait_until(lambda: office.status()["counters"]["purged"] > 0, 180, "a horizon beyond the till's writes", 0.5)
        cluster.heal()
        for node in (shop, till):
            wait_for_return(node.start(), old[node])
        wait_for_roster(cluster.nodes, members=3, forgotten=2)
        for status in cluster.wait_equal():
            equal(status["rescued_records"], 0)
        equal(sorted(office.redis("KEYS", "*")), [b"shared", b"unshared"])
        assert "it had been offline for" not in shop.log()

checks.end()
