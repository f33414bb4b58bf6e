"""Follows deploy/manual/operations/satellites.md with an office and a shop. The commands are read from the page."""
import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, equal  # noqa: E402
from cluster import Cluster  # noqa: E402
from procedures import follow  # noqa: E402

PAGE = "satellites.md"
checks = Checks()

with Cluster(count=1) as cluster:
    office, shop = cluster.nodes[0], cluster.add("shop")
    hosts = {"office": office, "shop": shop}

    with checks.case("a host becomes a satellite, and reads a price"):
        follow(hosts, PAGE, "Add a satellite")
        equal(shop.redis("GET", "price:4711"), b"1.99")

    with checks.case("a new price has arrived when the wait for it ends"):
        follow(hosts, PAGE, "Check satellites")
        equal(shop.redis("GET", "price:4711"), b"2.49")

    with checks.case("a satellite that is moved has the keys of its new scope when the wait for it ends"):
        office.redis("SET", "outlet:1", "open")
        follow(hosts, PAGE, "Change a scope")
        equal(shop.redis("KEYS", "*"), [b"outlet:1"])

    with checks.case("a removed satellite keeps its data"):
        follow(hosts, PAGE, "Remove a satellite")
        shop.wait_satellite(refusal="removed")
        equal(shop.redis("GET", "outlet:1"), b"open")
checks.end()
