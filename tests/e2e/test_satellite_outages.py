"""A satellite while one of two members is off, and while both are: releases stay whole, and local keys do not fill its disk.

Needs the right to make network namespaces, and to mount.
"""
import concurrent.futures
import os
import pathlib
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from fast_time import FastTime  # noqa: E402
from namespaces import Namespaces  # noqa: E402

TIMEOUT = 120
VERSION = "cfg:a-version"  # It sorts before the parts, so a comparison finds it first.
PARTS = [f"cfg:part:{number}" for number in range(40)]
DISK_MIB, ROUND_MIB, ROUNDS = 96, 12, 16
checks = Checks()


def publish(member, versions):
    """A release is larger than one reply to a satellite."""
    with member.connect(TIMEOUT) as writer:
        for version in versions:
            writer.pipeline([("SET", part, f"{version} ".ljust(20_000, "x")) for part in PARTS] + [("SET", VERSION, version)])


def follow(shop, last):
    """Reads as an application does, until it has seen this release."""
    def has_last():
        version = int(shop.redis("GET", VERSION))
        shop.redis("STARLING", "AWAIT", VERSION, 0, timeout=TIMEOUT)
        oldest = min(int(value.split()[0]) for value in shop.redis("MGET", *PARTS))
        assert oldest >= version, f"release {version} has a part of release {oldest}"
        return version == last

    wait_until(has_last, TIMEOUT, f"release {last}", interval=0.002)


def one_member_off(site, office, second, shop):
    pool = concurrent.futures.ThreadPoolExecutor()
    with checks.case("the upstream is killed while releases arrive: the satellite fails over, and shows none in part"):
        equal(shop.wait_satellite()["upstream"], office.name)
        following = pool.submit(follow, shop, 8)
        publish(second, range(2, 5))
        office.kill()
        publish(second, range(5, 9))
        following.result()
        equal(shop.wait_satellite()["upstream"], second.name)
    with checks.case("while that member stays off, AWAIT and check follow each new release and delete"):
        following = pool.submit(follow, shop, 12)
        publish(second, range(9, 13))
        following.result()
        second.redis("DEL", "cfg:old")
        shop.cli("check", "--within", f"{TIMEOUT}s", check=True)
        equal(shop.redis("GET", "cfg:old"), None)
    with checks.case("a satellite that returns gets the whole release of a member that has gone off meanwhile"):
        shop.stop()
        office.start().wait_healthy()
        publish(second, [13])
        site.wait_equal([office.name, second.name])
        second.kill()
        follow(shop.start().wait_ready(), 13)
        equal(shop.wait_satellite()["upstream"], office.name)


def all_members_off(site, shop, fast_time):
    with checks.case("an offline satellite takes twice its disk's size in expiring local keys, and refuses none"):
        mirrored = shop.status()["dead_bytes"]  # The members' tombstones stay.
        for batch in range(ROUNDS):
            with shop.connect(TIMEOUT) as client:
                client.command("SELECT", 1)
                for number in range(ROUND_MIB):
                    key = f"session:{batch}:{number}"
                    strings = [("SET", f"{key}:{part}", os.urandom(16 << 10), "EX", 1) for part in range(32)]
                    fields = [("HSET", key, part, os.urandom(16 << 10)) for part in range(32)]
                    equal(set(client.pipeline([*strings, *fields, ("EXPIRE", key, 1)])), {"OK", 1})
            fast_time.timeline.skip(120)
            fast_time.wait_until(site, lambda: shop.status()["dead_bytes"] <= mirrored, 300, lambda: f"the purge: {shop.status()}")
        equal(shop.redis("GET", VERSION), b"13")


def main(folder):
    fast_time = FastTime(folder)
    with Cluster(folder / "c", 2, backend=Namespaces(), wrapper=fast_time.wrapper) as site:
        office, second = site.nodes
        shop = site.add("shop", disk_mib=DISK_MIB)
        checks.nodes = site.nodes
        publish(second, [1])
        second.redis("SET", "cfg:old", "1")
        site.wait_equal([office.name, second.name])
        office.set_scope("shops", ["cfg:"], [office, second])
        shop.start(peers__join=office.satellite_invitation("shops")).wait_satellite()
        one_member_off(site, office, second, shop)
        office.kill()
        if not fast_time.is_real:  # Each round would take more than a minute.
            all_members_off(site, shop, fast_time)


with tempfile.TemporaryDirectory(prefix="starling-") as temporary:
    main(pathlib.Path(temporary))
checks.end()
