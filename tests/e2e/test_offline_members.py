"""An office and three shops behind NAT. The checks of an upgrade skip a shop that is off, but a host that is cut off itself
neither skips the others nor blames them.

Needs the right to make network namespaces.
"""
import json
import pathlib
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from fast_time import FastTime  # noqa: E402
from namespaces import Namespaces  # noqa: E402

CHECK, UPGRADE = ("check", "--all", "--skip-offline"), ("cluster", "upgrade", "--check", "--skip-offline")
RECONNECT_SECONDS = 20
checks = Checks()


def expect_skipped(node, names):
    for command in (CHECK, UPGRADE):
        done = node.cli(*command, "--within", "90s", "--json", check=True)
        equal(sorted(member["name"] for member in json.loads(done.stdout)["ignored"]), names)


def expect_refusal(node, *reasons):
    for command in (CHECK, UPGRADE):
        done = node.cli(*command, "--within", "2s")
        equal(done.returncode, 1, done.stdout)
        contains(done.stdout, *reasons)


def run(site, fast):
    office = site.add("office", 11)
    shop, other, closed = [site.add(name, 21 + number, is_behind_nat=True) for number, name in enumerate(("shop", "other", "closed"))]
    for node in site.nodes:
        node.start().wait_healthy()
    for node in (shop, other, closed):
        node.join(office)

    def wait_for_state(node, member, state):
        fast.wait_until(site, lambda: node.members()[member.name]["state"] == state, 180, f"{member.name} is {state} for {node.name}")

    fast.wait_until(site, lambda: office.members()[shop.name]["role"] == "spoke", 180, "the roles")
    with checks.case("a shop that has lost power is skipped and named, but only with --skip-offline"):
        closed.kill()
        for node in (office, shop):
            wait_for_state(node, closed, "dead")
            expect_skipped(node, ["closed"])
        contains(office.cli(*CHECK, "--within", "90s").stdout, "skipped closed (dead", "3 of 3 members")
        equal(office.cli("check", "--all", "--within", "2s").returncode, 1)
    with checks.case("a running member that does not replicate still fails both checks"):
        other.cli("node", "freeze", check=True)
        office.redis("SET", "price", 1)
        expect_refusal(office, " !  other")
        other.cli("node", "thaw", check=True)
    with checks.case("an office that has just restarted gives each shop time to reconnect before it skips it"):
        office.stop()
        office.start().wait_running()
        wait_until(lambda: office.members()[shop.name]["linked"], 60, "the link to the shop")
        said = office.cli(*CHECK, "--within", "2s").stdout
        if office.status()["uptime_ms"] < RECONNECT_SECONDS * 1000:
            contains(said, " !  closed", "it may still reconnect")
        fast.sleep(site, RECONNECT_SECONDS)
        expect_skipped(office, ["closed"])
    with checks.case("a shop that is cut off skips nobody, and doctor's advice starts with the shop's own network"):
        shop.block([office.address])
        wait_for_state(shop, office, "dead")
        expect_refusal(shop, "this node may be the one that is cut off")
        fast.wait_until(site, lambda: "no other member is reachable" in shop.cli("doctor").stdout, 180, lambda: shop.cli("doctor").stdout)
        advice = shop.cli("doctor").stdout
        contains(advice, "check its network first, and then whether office is running")
        assert "start or reconnect" not in advice, advice
        shop.unblock()
        wait_for_state(shop, office, "alive")
        expect_skipped(shop, ["closed"])
    with checks.case("an office whose shops are all off can be upgraded, but does not claim to be in sync"):
        for node in (shop, other):
            node.stop()
            wait_for_state(office, node, "left")
        expect_skipped(office, ["closed", "other", "shop"])
        for command in (CHECK, UPGRADE):
            contains(office.cli(*command, check=True).stdout, "nothing was compared")


with tempfile.TemporaryDirectory(prefix="starling-") as folder:
    fast_time = FastTime(pathlib.Path(folder))
    with Cluster(pathlib.Path(folder, "cluster"), 0, wrapper=fast_time.wrapper, backend=Namespaces()) as network:
        checks.nodes = network.nodes
        run(network, fast_time)
checks.end()
