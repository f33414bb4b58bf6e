"""A link leaves a backup modem when the wired line works again, and not before.

Needs the right to make network namespaces.
"""
import pathlib
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from checks import Checks, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from fast_time import FastTime  # noqa: E402
from namespaces import GATEWAY, NETWORK, Namespaces  # noqa: E402

MODEM = f"{NETWORK}.40"
checks = Checks()


def connections(host):
    """The local address and port of each."""
    return [line.split()[2] for line in host.run("ss", "-Htn", "state", "established").stdout.splitlines()]


def uses(host, address):
    return [one.rpartition(":")[0] for one in connections(host)] == [address]


def lost_packets(router):
    return int(router.run("iptables", "-nvxL", "FORWARD", "1").stdout.split()[0])


def run(hosts):
    fast = FastTime(hosts.folder)
    hosts.wrapper = fast.wrapper
    office, shop = hosts.add("office", 11), hosts.add("shop", 12, is_behind_nat=True)
    # As modem managers do it: packets from the modem's address always leave through the modem.
    shop.plug("wwan0", "switch")
    for words in (f"address add {MODEM}/32 dev wwan0", f"route add default via {GATEWAY} dev wwan0 onlink table 7",
                  f"rule add from {MODEM} table 7", f"route replace default via {GATEWAY} dev wwan0 onlink"):
        shop.run("ip", *words.split())
    shop.iptables("-A INPUT -p tcp --syn -j DROP")
    office.start().wait_healthy()
    shop.start().wait_healthy().join(office)
    hosts.wait_equal()
    wait_until(lambda: uses(shop, MODEM), 30, "a link over the modem", 0.1)

    with checks.case("the link stays on the modem while the wired line has the default route, but does not work"):
        before = connections(shop)
        shop.router.iptables("-I FORWARD -p tcp -j DROP")
        shop.run("ip", "route", "replace", "default", "via", shop.gateway)
        fast.wait_until(hosts, lambda: lost_packets(shop.router), 60, "an attempt over the wired line")
        fast.sleep(hosts, 10)
        equal(connections(shop), before)
    with checks.case("it moves when the line works, and the writes made meanwhile arrive"):
        shop.router.iptables("-D FORWARD 1")

        def has_moved():
            shop.redis("INCR", "sales")
            return uses(shop, shop.address)
        fast.wait_until(hosts, has_moved, 120, "a link over the wired line")
        wait_until(lambda: office.redis("GET", "sales") == shop.redis("GET", "sales"), 30, "the writes", 0.1)
    with checks.case("then it stays there"):
        before = connections(shop)
        fast.sleep(hosts, 90)
        equal(connections(shop), before)


with Cluster(count=0, backend=Namespaces()) as cluster:
    checks.nodes = cluster.nodes
    run(cluster)
checks.end()
