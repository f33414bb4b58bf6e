"""An office and four gateways in a mesh VPN can all reach each other over metered links. `doctor` advises roles, which turn the
mesh into a star. The gateways keep replicating while the office, their only hub, is down."""
import pathlib
import re
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster  # noqa: E402
from metered_fleet import MeteredFleet, add_line, cut_power, links_of, restore_power, warnings_of  # noqa: E402
from namespaces import Namespaces  # noqa: E402


def mesh_warnings(host):
    return [one for one in warnings_of(host) if one["topic"] == "network"]


def follow(advice, office, gateways):
    contains(advice, "[peers]", "restart")
    for_free_traffic, for_metered = re.findall(r'role = "(\w+)"', advice)
    for host in office, *gateways:
        host.stop()
        host.start(peers__role=for_free_traffic if host is office else for_metered).wait_ready()


def await_star(fleet, hub, spokes):
    fleet.wait_until(lambda: all(links_of(spoke) == {hub.name} for spoke in spokes), 240, f"a star around {hub.name}")


def temporary_hubs(host):
    return [one["name"] for one in host.others() if one["role"] == "temporary_hub"]


def await_temporary_hub(fleet, gateways):
    def named():
        return {name for gateway in gateways for name in temporary_hubs(gateway)}

    fleet.wait_until(lambda: len(named()) == 1, 120, "one temporary hub")
    return fleet.cluster[named().pop()]


def main():
    checks = Checks()
    with Cluster(count=0, backend=Namespaces()) as site:
        office, gateways = site.add("office"), [site.add(f"gateway{number}") for number in range(1, 5)]
        for gateway in gateways:
            add_line(gateway)
        checks.nodes, fleet = site.nodes, MeteredFleet(site)
        fleet.start()
        site.wait_linked()

        fleet.wait_until(lambda: mesh_warnings(gateways[0]), 180, "a warning about the mesh")
        [warning] = mesh_warnings(gateways[0])
        with checks.case("after the advice of doctor, each gateway has one link, and the warning is gone"):
            contains(warning["text"], "metered links")
            follow(warning["fix"], office, gateways)
            restarted_at = fleet.fast.now()
            await_star(fleet, office, gateways)
            fleet.wait_until(lambda: fleet.fast.now() > restarted_at + 130, 140, "links that are old enough for the warning")
            for host in site.nodes:
                equal(warnings_of(host), [], f"warnings of {host.name}")
            fleet.wait_replicated(fleet.write_everywhere("star"), 30)
            equal(fleet.links(), {office.name: [one.name for one in gateways]} | {one.name: [office.name] for one in gateways})
        with checks.case("a temporary hub stands in when the office loses power"):
            cut_power(office)
            keys = fleet.write_everywhere("outage")
            fleet.wait_replicated(keys, 90)
            hub = await_temporary_hub(fleet, gateways)
            rows = hub.cli("members").stdout.splitlines()
            assert any(hub.name in row and "temporary hub" in row for row in rows), rows
        with checks.case("the office returns, receives all writes, and is the only hub again"):
            restore_power(office)
            fleet.wait_replicated([*keys, *fleet.write_everywhere("return")], 90)
            await_star(fleet, office, gateways)
            fleet.wait_until(lambda: not any(map(temporary_hubs, site.nodes)), 60, "the end of the temporary hub")
            fleet.check_all(gateways[0])
    checks.end()


main()
