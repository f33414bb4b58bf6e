"""Volumes that outlive their member, fill up, or hold the only copy of a write."""
import os
import subprocess

from checks import contains, equal
from kube import CONTAINER, scenario, wait_for
from resp import ReplyError
from witness import Witness, check_readiness_stays, wait_for_members

HANDED_OVER = "holds all of this node's data"


def scale_away(release, ordinal):
    """Removes the last pod, and returns its whole log."""
    command = ["kubectl", "logs", "--follow", release[ordinal].name, "-c", CONTAINER]
    follower = subprocess.Popen(command, env=release.space.env, stdout=subprocess.PIPE, text=True)
    release.space.cleanup.callback(follower.kill)
    first_line = follower.stdout.readline()
    release.scale(ordinal)
    return first_line + follower.stdout.read()


def forget(release, pod):
    wait_for(lambda: release[0].cli("cluster", "forget", pod.name, "--yes"), 120, f"{pod.name} is forgotten")


@scenario
def forgotten_pod(space):
    """A pod that was scaled away and forgotten returns with its volume. Once it is ready, it is a member and up to date."""
    shop = space.install("shop")
    witness, old_id = Witness(shop), shop[2].status()["id"]
    contains(scale_away(shop, 2), HANDED_OVER)
    forget(shop, shop[2])
    wait_for_members(shop, 2)
    witness.check()  # This deletes keys that are on the volume.

    shop.scale(3)
    equal(witness.count_wrong(shop[2]), 0, "stale keys on the ready pod")
    assert shop[2].status()["id"] != old_id, "the pod is ready under its forgotten id"
    witness.check()
    wait_for_members(shop, 3)


@scenario
def forgotten_with_writes(space):
    """A pod that was forgotten with unsent writes is not ready when it returns, until the operator invites it."""
    space.need_local("it cuts a link")
    shop = space.install("shop", {"replicas": 2})
    witness = Witness(shop)
    shop[1].in_network("ip", "link", "set", "eth0", "down")
    shop[1].redis("SET", "unsent", 1)
    shop.scale(1)
    forget(shop, shop[1])
    witness.check()

    def is_refused():
        assert not shop[1].is_ready(), "the forgotten pod is ready"
        return "cannot join automatically" in shop[1].log()

    shop.scale(2, wait=False)
    wait_for(is_refused, 180, "shop-1 says why it waits")
    check_readiness_stays(shop, [True, False])
    shop[1].cli("join", "--keep-data", shop[0].cli("invite").stdout.strip())
    shop.wait_ready(2)
    witness.check()
    wait_for(lambda: shop[0].redis("GET", "unsent"), 60, "the unsent write arrives")


def make_small_volume(host, claim):
    space = host.space
    name, path = f"{space.name}-{claim}", f"/var/lib/{claim}"
    host.run("sh", "-ec", 'truncate -s 128M "$0.img"; mkfs.ext4 -q "$0.img"; mkdir "$0"; mount -o loop "$0.img" "$0"', path)
    on_host = {"key": "kubernetes.io/hostname", "operator": "In", "values": [host.name]}
    space.apply({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": {
        "capacity": {"storage": "1Ti"}, "accessModes": ["ReadWriteOnce"], "local": {"path": path},
        "claimRef": {"namespace": space.name, "name": claim},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_host]}]}}}})
    space.cleanup.callback(space.kubectl, "delete", "pv", name, "--wait=false")


@scenario
def full_volumes(space):
    """All volumes fill up. The pods stay ready and serve reads, and deletes free the space."""
    host = space.add_host()
    for ordinal in range(2):
        make_small_volume(host, f"data-shop-{ordinal}")
    shop = space.install("shop", {"replicas": 2} | space.on_own_hosts)
    witness, pods, photos = Witness(shop), shop.pods(), []

    def is_full(pod):
        try:
            for _ in range(10):
                photos.append(f"photo:{len(photos)}")
                pod.redis("SET", photos[-1], os.urandom(500_000))
        except ReplyError as refusal:
            contains(str(refusal), "full, so writes are refused")
        return pod.metrics()["starling_disk_full"] == 1

    def fill_and_watch():
        wait_for(lambda: all([is_full(pod) for pod in pods]), 180, "both volumes are full")
        check_readiness_stays(shop, [True, True])
        return all(pod.metrics()["starling_disk_full"] for pod in pods)  # A compaction may have freed space meanwhile.

    wait_for(fill_and_watch, 300, "both volumes stay full")
    equal([witness.count_wrong(pod) for pod in pods], [0, 0], "wrong reads")
    shop[1].delete()
    shop.wait_ready(2)
    for pod in pods:
        pod.redis("DEL", *photos)
    wait_for(lambda: all(pod.redis("SET", pod.name, 1) for pod in pods), 180, "writes are accepted again")
    witness.check()


@scenario
def last_writes(space):
    """A pod behind 1 Mbit/s is scaled away. It hands over a small backlog, and warns of a large one, which its volume keeps."""
    space.need_local("it slows down a link")
    shop = space.install("shop", {"replicas": 2})
    Witness(shop)

    def write_and_scale_away(prefix, kilobytes):
        shop[1].in_network(*"tc qdisc add dev eth0 root tbf rate 1mbit burst 16k latency 100ms".split())
        shop[1].fill(prefix, kilobytes, 1000)
        return scale_away(shop, 1)

    def count_arrived(prefix):
        return len(shop[0].redis("KEYS", f"{prefix}*"))

    log = write_and_scale_away("order:", 3000)
    assert count_arrived("order:") < 3000, "the link was not slow"
    assert HANDED_OVER not in log, log
    warnings = "\n".join(line for line in log.splitlines() if "level=warning" in line)
    contains(warnings, "this node is stopping with writes that no other host has confirmed")
    shop.scale(2)
    shop.wait_equal()
    equal(count_arrived("order:"), 3000, "orders after the pod has returned")

    contains(write_and_scale_away("receipt:", 250), HANDED_OVER)
    equal(count_arrived("receipt:"), 250, "receipts")
