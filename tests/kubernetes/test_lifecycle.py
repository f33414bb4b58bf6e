"""A release remains the same cluster when its pods, volumes and hosts are replaced."""
from checks import equal
from kube import scenario, wait_for
from witness import Witness, check_readiness_stays, node_ids, wait_for_members


def pod_ids(release):
    return {pod.get()["metadata"]["uid"] for pod in release}


@scenario
def founding_host_gone(space):
    """After the host that founded a DaemonSet is gone for good, purges resume and new hosts join."""
    space.enforce("privileged")
    hosts = {host.name: host for host in (space.add_host() for _ in range(3))}
    settings = {"keep_deletes": "5s", "peers": {"forget_after": "30s"}}
    shop = space.install("shop", {"kind": "DaemonSet", "founders": list(hosts), "settings": settings} | space.on_own_hosts)
    witness = Witness(shop)
    shop.upgrade({"founders": []})
    shop.wait_equal()

    hosts[min(hosts)].remove()
    shop.wait_ready(2)
    witness.check()
    survivors = shop.pods()
    wait_for(lambda: all(pod.status()["tombstones"] for pod in survivors), 30, "tombstones")
    space.add_host()  # It gets the first free name, usually the founder's.
    shop.wait_ready(3)
    witness.check()
    wait_for(lambda: not any(pod.status()["tombstones"] for pod in survivors), 300, "the purge")
    wait_for_members(shop, 3)


@scenario
def first_volume_lost(space):
    """The first pod loses its volume and joins again. It founds no cluster even while it is the only pod."""
    shop = space.install("shop")
    witness, old_id = Witness(shop), shop[0].status()["id"]
    shop[0].delete_with_volume()
    shop[2].delete()
    shop.wait_ready(3)
    assert shop[0].status()["id"] != old_id, "the volume was not lost"
    witness.check()

    shop.upgrade({"replicas": 1})
    shop.wait_ready(1)
    shop[0].delete_with_volume()
    wait_for(lambda: "this node is not a founder" in shop[0].log(), 180, "shop-0 waits for a member")
    check_readiness_stays(shop, [False])
    shop.upgrade({"replicas": 4})
    witness.check()


@scenario
def all_pods_deleted(space):
    """All pods are deleted at once, and find each other at their new addresses."""
    shop = space.install("shop")
    witness, ids = Witness(shop), node_ids(shop)
    space.kubectl("delete", "pods", *(pod.name for pod in shop))
    shop.wait_ready(3)
    witness.check()
    equal(node_ids(shop), ids, "the ids of the nodes")


@scenario
def upgrade(space):
    """An upgrade, a rollback and a reinstall keep the cluster, its data and its Secrets."""
    shop = space.install("shop")

    def identity():
        return node_ids(shop), [space.get("secret", name)["data"] for name in ("shop-token", "shop-password")]

    def check(keep_deletes_days):
        witness.check()
        assert identity() == first_identity, "a Secret or the id of a node has changed"
        equal({pod.status()["keep_deletes_ms"] for pod in shop}, {keep_deletes_days * 86_400_000}, "the setting")

    witness, first_identity, first_pods = Witness(shop), identity(), pod_ids(shop)
    shop.upgrade()
    equal(pod_ids(shop), first_pods, "the pods after an upgrade that changes nothing")
    shop.upgrade({"settings": {"keep_deletes": "40d"}})
    check(40)
    space.helm("rollback", shop.name, "1", "--wait")
    shop.wait_rolled_out()
    check(30)
    shop.uninstall()
    shop.wait_ready(0)
    space.install(shop.name)
    check(30)
