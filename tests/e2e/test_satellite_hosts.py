"""Satellites on the hosts of a real fleet: behind NAT, from a preloaded image, and on a read-only root.

Needs the right to make network namespaces, and to mount.
"""
import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster  # noqa: E402
from namespaces import GATEWAY, NETWORK, Namespaces  # noqa: E402
from overlay import overlay  # noqa: E402
from support import run  # noqa: E402

PRICES = 200
checks = Checks()


def is_in_sync(satellite):
    satellite.cli("check", "--within", "3m", check=True)


def receives(satellite):
    note = str(office.time_ms()).encode()
    office.redis("SET", f"to:{satellite.name}:note", note)
    is_in_sync(satellite)
    equal(satellite.redis("GET", f"to:{satellite.name}:note"), note)


def keys_of(satellite):
    return satellite.redis("KEYS", "to:*"), len(satellite.redis("KEYS", "price:*"))


def make_image():
    """Enrols a host, and returns its data directory."""
    model = site.add("model", 20)
    office.redis("SET", "to:model:note", "only for the model")
    model.start(peers__join=invitation, host_id="model").wait_satellite()
    model.stop()
    return model.data_dir


def images(image):
    with checks.case("two hosts behind one NAT start from one image offline, and serve its data"):
        first.router.iptables("-I FORWARD -i lan -j REJECT")
        for shop in first, second:
            run("cp", "-a", f"{image}/.", shop.data_dir)
            shop.start(peers__join=invitation, host_id=shop.name)
        for shop in first, second:
            equal(shop.wait_healthy().redis("GET", "price:7"), b"7")
    with checks.case("each enrols under its own name, keeps the prices, and gets its own keys instead of the model's"):
        for shop in first, second:
            office.redis("SET", f"to:{shop.name}:note", "hello")
        first.router.iptables("-D FORWARD -i lan -j REJECT")
        for shop in first, second:
            shop.wait_satellite(name=shop.name, state="in_sync")
            is_in_sync(shop)
            equal(keys_of(shop), ([f"to:{shop.name}:note".encode()], PRICES))
            equal(shop.wait_satellite()["records_stored"], 1, "downloaded records")
    with checks.case("removing the model does not affect its copies"):
        office.cli("satellites", "remove", "model", "--yes", check=True)
        for shop in first, second:
            receives(shop)


def addresses():
    with checks.case("a satellite links again after its router has got a new address"):
        second.stop()
        first.router.set_address(f"{NETWORK}.22", GATEWAY, "wan")
        receives(first)
    with checks.case("after the office has moved, a satellite that is given the new address links again"):
        first.stop()
        office.stop()
        office.address = f"{NETWORK}.12"
        office.set_address(office.address, GATEWAY)
        office.start().wait_healthy()
        first.start().wait_healthy()
        contains(first.cli("doctor").stdout, "set [peers] upstream")
        first.stop()
        first.start(peers__join=invitation, host_id=first.name, peers__upstream=[office.peer_address]).wait_healthy()
        receives(first)
    with checks.case("once the scope has that address, the setting can go"):
        office.set_scope("shops", ["price:", "to:{name}:"])
        receives(first)
        first.stop()
        first.start(peers__join=invitation, host_id=first.name).wait_healthy()
        receives(first)
        first.stop()


def read_only_root(image):
    card = first.folder / "card"
    first.data_dir.rename(card)
    first.data_dir.mkdir(mode=0o700)
    for day, host_id in enumerate((first.name, first.name, ""), 1):
        with checks.case(f"boot {day} from the same old disk keeps the name, and fetches only the differences (host_id: '{host_id}')"), \
                overlay(card, first.data_dir):
            office.redis("DEL", f"price:{day}")
            first.start(peers__join=invitation, host_id=host_id).wait_healthy()
            receives(first)
            status = first.wait_satellite()
            equal((status["name"], keys_of(first)[1]), (first.name, PRICES - day))
            assert status["records_stored"] <= day + 2, status
            first.stop()

    kiosk = site.add("kiosk", 30)
    settings = {"peers__join": invitation, "peers__upstream": [office.peer_address], "host_id": kiosk.name}
    with checks.case("a host that boots from the model's disk enrols only once; later, it serves the old data and doctor fails"):
        with overlay(image, kiosk.data_dir):
            kiosk.start(**settings).wait_satellite(name=kiosk.name, state="in_sync")
            kiosk.stop()
        with overlay(image, kiosk.data_dir):
            kiosk.start().wait_satellite(refusal="name_taken")
            equal((kiosk.redis("GET", "price:7"), kiosk.cli("doctor").returncode), (b"7", 1))
            kiosk.stop()


with Cluster(count=0, backend=Namespaces()) as site:
    checks.nodes = site.nodes
    office = site.add("office", 11).start().wait_healthy()
    office.redis("MSET", *(word for number in range(PRICES) for word in (f"price:{number}", number)))
    office.set_scope("shops", ["price:", "to:{name}:"])
    invitation = office.satellite_invitation("shops", "--valid", "forever")
    first = site.add("s1", 21, is_behind_nat=True)
    second = site.add("s2", beside=first)
    preloaded = make_image()
    images(preloaded)
    addresses()
    read_only_root(preloaded)
checks.end()
