"""The token in the Secret admits pods until the operator revokes it."""
import json
import secrets
import time

from checks import equal
from kube import CONTAINER, scenario, wait_for
from shifted_clock import DAY_NS, Clock
from witness import Witness, check_readiness_stays, wait_for_members


def tokens(pod):
    return {token["id"]: token["state"] for token in json.loads(pod.cli("cluster", "token", "list", "--json").stdout)["tokens"]}


def set_clocks_ahead(release, days):
    space = release.space
    clock = Clock(space.folder)
    clock.set_ahead(days * DAY_NS)
    clock.set_synchronised(True)
    space.kubectl("create", "configmap", "clock", f"--from-file={clock.library}", f"--from-file={clock.offset}")
    container = {"name": CONTAINER, "volumeMounts": [{"name": "clock", "mountPath": "/clock"}],
                 "env": [{"name": "LD_PRELOAD", "value": "/clock/clock.so"}, {"name": "CLOCK_SHIFT", "value": "/clock/offset"}]}
    pod = {"containers": [container], "volumes": [{"name": "clock", "configMap": {"name": "clock"}}]}
    space.patch(release.workload, {"spec": {"template": {"spec": pod}}})


@scenario
def old_token(space):
    """Twenty days after the install, when any invitation has expired, a new pod joins and a rolling update ends."""
    space.need_local("it preloads a library that is compiled on this machine")
    shop = space.install("shop", {"replicas": 2})
    witness = Witness(shop)
    shop.scale(0)
    set_clocks_ahead(shop, days=20)
    shop.scale(2)
    witness.check()
    equal({round((pod.time_ms() / 1000 - time.time()) / 86_400) for pod in shop}, {20}, "days that the nodes are ahead")
    shop.scale(3)
    space.kubectl("rollout", "restart", shop.workload)
    shop.wait_rolled_out()
    witness.check()


@scenario
def new_token(space):
    """A revoked token admits no pod. The waiting pod joins, without a restart, once the Secret has the new token."""
    shop = space.install("shop", {"replicas": 2})
    witness, token = Witness(shop), secrets.token_hex(32)
    [old_id] = tokens(shop[0])
    shop[0].cli("cluster", "token", "add", "-", input=token)
    shop[0].cli("cluster", "token", "revoke", old_id)
    wait_for(lambda: tokens(shop[1])[old_id] == "revoked", 60, "shop-1 hears of the revocation")

    shop.upgrade({"replicas": 3}, wait=False)
    wait_for(lambda: "is revoked" in shop[2].log(), 180, "shop-2 is refused")
    check_readiness_stays(shop, [True, True, False])
    space.patch("secret/shop-token", {"stringData": {"token": token}})
    space.kubectl("annotate", "pod", shop[2].name, "starling.test/token=new")  # Otherwise the kubelet takes a minute to notice.
    shop.wait_ready(3)

    shop.upgrade({"replicas": 4})  # Helm must not bring the old token back.
    witness.check()
    wait_for_members(shop, 4)
    equal([pod.restarts() for pod in shop], [0] * 4, "restarts")
