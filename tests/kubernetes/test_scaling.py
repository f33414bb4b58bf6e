"""A StatefulSet grows and shrinks while an application writes to each of its pods."""
import contextlib
import socket
import struct
import time

from checks import equal
from kube import scenario, wait_for
from pod_clients import ITEM_BYTES, Applications, Catalogue
from pod_watch import PodWatch


@contextlib.contextmanager
def timed(what):
    began = time.monotonic()
    yield
    print(f"      {what}: {time.monotonic() - began:.0f} s")


def fill_dns_cache(name):
    """Asks the local cluster's CoreDNS for the IPv4 addresses of the name."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in f"{name}.".split("."))
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(10)
        client.sendto(struct.pack("!6H", 1, 0x100, 1, 0, 0, 0) + labels + struct.pack("!2H", 1, 1), ("127.0.0.1", 53))
        client.recv(512)


def wait_purged(shop, count):
    def is_purged(status):
        return (status["roster_members"], status["tombstones"]) == (count, 0) and status["counters"]["purged"]

    for pod in shop:
        wait_for(lambda: is_purged(pod.status()), 300, f"{pod.name} has {count} members, and has purged all tombstones")


@scenario
def scaling(space):
    """From 3 pods to 8, 2 and 5 under writes: no pod is ready early, no write is lost, and purges resume."""
    space.need_local("it connects to the addresses of pods")
    items = 5_000 if space.options.small else 100_000
    shop = space.install("shop", {"replicas": 3, "settings": {"keep_deletes": "30s", "peers": {"forget_after": "30s"}}})
    cluster, watch, catalogue = shop.cluster_id(), PodWatch(shop), Catalogue()

    def change_items(numbers, version):
        with shop[0].connect(timeout=120) as connection:
            catalogue.write(connection, numbers, version)

    def scale(count):
        with timed(f"scaling to {count} pods"):
            shop.scale(count, wait=False)
            shop.wait_ready(count, timeout=900)  # Five first syncs may share two cores.
            applications.wait_writing(count)
        applications.wait_replicated(shop)

    change_items(range(items), b"1")
    shop.wait_equal(timeout=300)
    applications = Applications(watch, [shop[ordinal].name for ordinal in range(8)], catalogue)
    space.cleanup.callback(applications.stop)
    applications.wait_writing(3)
    applications.wait_replicated(shop)
    scale(8)
    scale(2)
    with timed("removing six members and purging"):
        change_items(range(0, items, 10), b"")
        change_items(range(1, items, 2), b"2")
        wait_purged(shop, 2)
    applications.wait_replicated(shop)

    # The returning pods know no current address, and DNS has the old ones in its cache.
    fill_dns_cache(f"shop-peers.{space.name}.svc.cluster.local")
    for pod in shop:
        pod.delete()
        wait_for(lambda: watch.is_ready(pod.name), 120, f"{pod.name} is ready")
    scale(5)
    with timed("purging with five members"):
        change_items(range(2, items, 10), b"")
        wait_purged(shop, 5)

    applications.stop()
    applications.wait_replicated(shop)
    shop.wait_equal()
    for pod in shop:
        with watch.connect(pod.name) as connection:
            applications.check(connection, pod.name)
        equal(pod.status()["rescued_records"], 0)
    equal((shop.cluster_id(), sum(watch.restarts.values())), (cluster, 0))
    print(f"      {items * ITEM_BYTES // 10**6} MB; all {len(applications.acknowledged):,} acknowledged writes are on all pods")
