"""Two offices and eight shops behind routers find their roles. Then one shop's link stays up while no comparison succeeds:
nothing may say "equal", and `doctor` must fail within two minutes."""
import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from cluster import Cluster, wait_until  # noqa: E402
from fast_time import FastTime  # noqa: E402
from namespaces import Namespaces  # noqa: E402
from shifted_clock import DAY_NS, Clock  # noqa: E402
from timing import timed  # noqa: E402


def view_of(host):
    return {one["name"]: one for one in host.others()}


def failures_of(host):
    done = host.cli("doctor")
    return done.stdout if done.returncode else ""


def main():
    with Cluster(count=0, backend=Namespaces()) as site:
        east, west = site.add("east", 11), site.add("west", 12)
        shops = [site.add(f"shop{number}", 20 + number, is_behind_nat=True) for number in range(8)]
        odd, clock = shops[-1], Clock(east.folder)
        fast = FastTime(site.folder)
        site.wrapper, odd.wrapper = fast.wrapper, fast.timeline.wrapper(clock)
        east.start().wait_healthy()
        for host in west, *shops:
            host.start().wait_healthy().join(east)
        roles = {"east": "hub", "west": "hub"} | {shop.name: "spoke" for shop in shops[1:]}
        wait_until(lambda: {name: one["role"] for name, one in view_of(shops[0]).items()} == roles, 180, "roles", interval=1)
        wait_until(lambda: all(one["linked"] for host in (east, west) for one in host.others()), 60, "links to both offices")
        shops[0].redis("SET", "cfg:current", 1)
        east.cli("check", "--all", "--within", "60s", check=True)
        # A spoke gets no roots of another spoke, so a hub must prove that no earlier write is missing.
        shops[1].cli("redis", "starling", "await", "cfg:", "60000", check=True)

        clock.set_ahead(100 * DAY_NS)  # Without NTP, the others would follow up to a week.
        began = fast.now()
        for host in east, shops[0]:
            fast.wait_until(site, lambda: "shop7 has not been compared" in failures_of(host), 240, f"a failure on {host.name}")
        took = fast.now() - began
        timed(took < 120, f"doctor has failed after {took:.0f} s")
        assert view_of(east)[odd.name]["linked"]
        assert "correct whichever date is wrong" in failures_of(east)
        assert "not compared" in east.cli("members").stdout
        assert "in sync with 8 of 9 others; 1 not compared" in east.cli("status").stdout
        assert "in sync with 0 of 9" in odd.cli("status").stdout

        former = view_of(east)[odd.name]["id"]
        clock.set_ahead(0)
        wait_until(lambda: "in sync with 9 of 9" in east.cli("status").stdout, 120, "equality after the advice", interval=1)
        assert view_of(east)[odd.name]["id"] == former  # It has written nothing while it was ahead.
        print(f"doctor has failed after {took:.0f} s without a comparison")

        # Without --yes, the command only shows its warnings.
        for host in east, shops[0]:
            assert "only running hub" not in host.cli("cluster", "leave").stderr
        west.stop()
        wait_until(lambda: "only running hub" in east.cli("cluster", "leave").stderr, 60, "a warning on the last office", interval=1)


main()
