"""Hosts that are refused try less and less often, say so, and try again immediately when an operator acts.

Needs the right to make network namespaces.
"""
import contextlib
import pathlib
import re
import shutil
import signal
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from fast_time import FastTime  # noqa: E402
from namespaces import Namespaces  # noqa: E402

SOON = 30  # Seconds; well below the pauses that the test waits for.
checks = Checks()


def pause_of(host):
    """The seconds until its next attempt, according to doctor."""
    found = re.search(r"next attempt in (\d+) (s|min), or reload starlingd", " ".join(host.cli("doctor").stdout.split()))
    return int(found[1]) * {"s": 1, "min": 60}[found[2]] if found else 0


def metered_bytes(host):
    return host.status()["counters"]["metered_bytes_in"]


def expect_attempt(host, act):
    before = metered_bytes(host)
    act()
    wait_until(lambda: metered_bytes(host) > before, SOON, f"an attempt by {host.name}", 0.1)


def give_new_token(host, member):
    (host.folder / "token").touch(0o600)
    (host.folder / "token").write_text(member.cli("cluster", "token", "create", check=True).stdout)


def run(hosts):
    fast = FastTime(hosts.folder)
    hosts.wrapper, hosts.settings = fast.wrapper, {"peers.metered": "all"}
    office, shop, spare = hosts.add("office", 11), hosts.add("shop", 12, is_behind_nat=True), hosts.add("spare", 13)
    office.start().wait_healthy()
    shop.start().wait_healthy().join(office)
    hosts.wait_equal(["office", "shop"])
    office.kill()
    shutil.rmtree(office.folder / "data")
    office.start().wait_healthy()
    give_new_token(spare, office)
    spare.start(peers__token_file=spare.folder / "token", peers__seeds=[office.peer_address]).wait_running()
    depot, van = hosts.add("depot", 14), hosts.add("van", 15)
    give_new_token(van, office)
    van.start(peers__token_file=van.folder / "token", peers__seeds=[office.peer_address, depot.peer_address]).wait_running()

    with checks.case("a host with a wrong token and a member that dials a stranger back off, and say so"):
        fast.sleep(hosts, 270)
        for host in (spare, shop):
            fast.wait_until(hosts, lambda: pause_of(host) >= SOON, 300, f"a long pause on {host.name}")
        contains(spare.log(), "next attempt in")
    with checks.case("a reload or meet causes one attempt, which counts as traffic"):
        for host in (spare, shop):
            expect_attempt(host, lambda: host.kill(signal.SIGHUP))
            wait_until(lambda: pause_of(host) > 2 * SOON, SOON, f"the next pause on {host.name}", 0.1)
        contains(shop.cli("cluster", "meet", office.peer_address, "--yes").stderr, "another cluster")
    with checks.case("a shop that has created an invitation dials the new office in time"):
        office.join(shop)
        wait_until(lambda: not shop.status()["refused_peers"], SOON, "the end of the refusal", 0.1)
    with checks.case("a new token is tried immediately, and again while it is spreading"):
        expect_attempt(spare, lambda: give_new_token(spare, office))
        office.wait_ready().cli("cluster", "token", "add", spare.folder / "token", check=True)
        equal(spare.wait_ready(SOON).status()["refused_peers"], [])
    with checks.case("a seed that has long refused a host does not delay its join through another one"):
        fast.sleep(hosts, 600)
        depot.start(peers__token_file=van.folder / "token", peers__seeds=[depot.peer_address], peers__founders=["depot"]).wait_ready()
        with contextlib.suppress(ConnectionError):  # It restarts when it joins.
            fast.wait_until(hosts, lambda: "is joining as" in van.log(), 120, "the join of van")
        van.wait_ready(SOON)


with Cluster(count=0, backend=Namespaces()) as cluster:
    checks.nodes = cluster.nodes
    run(cluster)
checks.end()
