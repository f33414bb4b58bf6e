"""One command forms one cluster."""
import time

from checks import contains, equal
from kube import CONTAINER, Namespace, container_statuses, scenario, wait_for
from witness import Witness, check_readiness_stays, node_ids


def check_installed(release, count):
    equal([(pod.is_ready(), pod.restarts()) for pod in release], [(True, 0)] * count, "readiness and restarts")
    release.cluster_id()
    contains(release.pods()[-1].cli("check", "--all", "--within", "60s").stdout, f"{count} of {count} members")


@scenario
def install(space):
    """`helm install --wait` with the default values forms one cluster of three, each time."""
    seconds = []
    for _ in range(1 if space.options.small else 10):
        with Namespace(space.options, space.title) as fresh:
            began = time.monotonic()
            shop = fresh.install("shop", {"clients": {"tls": True}})
            seconds.append(round(time.monotonic() - began))
            check_installed(shop, 3)
    print("      seconds for each install:", *seconds)


@scenario
def daemonset(space):
    """A DaemonSet forms one cluster of all hosts, and keeps it through a rolling restart."""
    space.enforce("privileged")
    shop = space.install("shop", {"kind": "DaemonSet"})
    check_installed(shop, space.get(shop.workload)["status"]["desiredNumberScheduled"])
    witness, ids = Witness(shop), set(node_ids(shop))
    space.kubectl("rollout", "restart", shop.workload)
    shop.wait_rolled_out()
    witness.check()
    equal(set(node_ids(shop)), ids, "the ids of the nodes")


@scenario
def waiting_pod_stops(space):
    """A node that waits for its cluster stops cleanly, long before the grace period ends."""
    values = {"replicas": 1, "founders": [], "terminationGracePeriodSeconds": 120}
    shop = space.install("shop", values, wait=False)
    pod = shop[0]
    wait_for(lambda: "this node is not a founder" in pod.log(), 180, "shop-0 waits for a member")
    check_readiness_stays(shop, [False])

    def termination():
        return next(one for one in container_statuses(pod.get()) if one["name"] == CONTAINER)["state"].get("terminated")

    # The finalizer keeps the exit code readable.
    space.patch(f"pod/{pod.name}", {"metadata": {"finalizers": ["starling.test/keep"]}})
    space.cleanup.callback(space.patch, f"pod/{pod.name}", {"metadata": {"finalizers": None}})
    pod.delete("--wait=false")
    equal(wait_for(termination, 20, "the daemon stops")["exitCode"], 0, "its exit code")
