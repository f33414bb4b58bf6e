"""Follows deploy/manual/operations/head-office.md with two shops behind NAT. The commands are read from the page.

Needs the right to make network namespaces. With --purge, the deletes after the backup are purged, which takes minutes.
"""
import concurrent.futures
import pathlib
import shutil
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from namespaces import NETWORK, Namespaces  # noqa: E402
from procedures import follow  # noqa: E402

PAGE = "head-office.md"
checks = Checks()


def destroy(host):
    """Returns the id that it had."""
    old = host.status()["id"]
    host.kill()
    shutil.rmtree(host.folder / "data")
    (host.folder / "data").mkdir(mode=0o700)
    host.config_path.unlink()
    return old


def expect(hosts, *keys):
    for host in hosts:
        wait_until(lambda: set(host.redis("KEYS", "*")) == {key.encode() for key in keys}, 60, f"{keys} on {host.name}", 0.1)


def run(site):
    office, second, moved = site.add("office", 11), site.add("office-2", 12), site.add("moved", 13)
    shop, other = shops = [site.add(f"shop-{number}", 20 + number, is_behind_nat=True) for number in (1, 2)]
    hosts, star = {host.name: host for host in site.nodes}, [office, *shops]
    if "--purge" in sys.argv:
        for host in star:
            host.settings["keep_deletes"] = "0s"
    backup = office.folder.parent / "starling-monday"
    with checks.case("an office and two shops are set up"):
        follow(hosts, PAGE, "Set up head office")
        for one in shops:
            follow(hosts | {"shop-1": one}, PAGE, "Add a shop")
        shop.redis("MSET", "kept", 1, "deleted", 1)
        expect(star, "kept", "deleted")
        office.cli("backup", "create", backup, check=True)
        shop.redis("DEL", "deleted")
        expect(star, "kept")
        if "--purge" in sys.argv:
            wait_until(lambda: not any(host.status()["tombstones"] for host in star), 300, "the purge", 1)
    with checks.case("a restored office serves clients, invites nobody, and both sides advise that it joins"):
        old = destroy(office)
        office.cli("backup", "restore", backup, "--data-dir", office.folder / "data", check=True)
        equal(office.start().wait_healthy().redis("GET", "deleted"), b"1")
        contains(office.cli("invite").stderr, "restored from a backup", "starling invite on a member")
        contains(office.cli("doctor").stdout, "starling join --keep-data INVITATION here")
        refusals = wait_until(lambda: shop.status()["refused_peers"], 60, "a refusal", 0.1)
        contains(refusals[0]["reason"], "starling invite here, then starling join there")
        equal([member["name"] for member in office.others() if member["linked"]], [])
        destroy(office)
    with checks.case("it joins a shop that it cannot dial, and no delete comes back"):
        other.redis("SET", "outage", 1)
        follow(hosts, PAGE, "Replace the only office from a backup", OLD_ID=old)
        expect(star, "kept", "outage")
    with checks.case("an empty server replaces the office"):
        old = destroy(office)
        other.redis("DEL", "outage")
        follow(hosts, PAGE, "Replace the only office without a token", OLD_ID=old)
        expect(star, "kept")
        equal(office.status()["roster_members"], 3)
    with checks.case("so does one with the invitation in its settings"):
        old = destroy(office)
        other.redis("SET", "settings", 1)
        office.settings["peers.join"] = shop.invitation()
        office.start().wait_healthy()
        expect(star, "kept", "settings")
        office.cli("cluster", "forget", old, "--yes", check=True)
    with checks.case("with a second office, the shops exchange data while the first is down"):
        follow(hosts, PAGE, "Add a second office")
        office.kill()
        other.redis("DEL", "settings")
        expect([second, *shops], "kept")
    with checks.case("a server with another address is let in with meet"), concurrent.futures.ThreadPoolExecutor() as pool:
        second.kill()
        other.redis("SET", "moved", 1)
        joined = pool.submit(moved.start().wait_healthy().join, shop)
        wait_until((moved.folder / "data/node.key.next").exists, 30, "the start of the join")
        meet = ("meet", f"{moved.address}:7381")
        wait_until(lambda: shop.cli(*meet).returncode == 0, 30, "a link", 0.2)
        joined.result()
        other.cli(*meet, check=True)
        expect([moved, *shops], "kept", "moved")
    with checks.case("the only running office gets a new address, and doctor's advice brings the shops back"):
        moved.stop()
        moved.address = f"{NETWORK}.14"
        moved.set_address(moved.address, moved.gateway)
        other.redis("DEL", "moved")
        moved.start().wait_running()
        wait_until(lambda: "no other member is reachable" in moved.cli("doctor").stdout, 60, lambda: moved.cli("doctor").stdout, 0.5)
        contains(moved.cli("doctor").stdout, "starling cluster meet ADDRESS",
                 "on each of them instead, with this host's address, until it succeeds")
        for one in shops:
            wait_until(lambda: one.cli("cluster", "meet", moved.peer_address).returncode == 0, 30, f"a link of {one.name}", 0.2)
        expect([moved, *shops], "kept")


with Cluster(count=0, backend=Namespaces()) as network:
    checks.nodes = network.nodes
    run(network)
checks.end()
