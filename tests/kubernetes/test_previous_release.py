"""A cluster that the previous release's chart and image have created is upgraded to this release."""
import json

from checks import contains, equal
from kube import CHART, PREVIOUS_RELEASE, Skipped, scenario, values_of_image, wait_for
from pod_clients import Applications, Catalogue, count_missing
from pod_watch import PodWatch
from witness import Witness, node_ids, wait_for_members

PREVIOUS_CHART = PREVIOUS_RELEASE / "deploy/helm/starling"
ITEMS = 2000
ONE_POD_PER_HOST = {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
    {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app.kubernetes.io/component": "node"}}}]}}}


def app_version(space, chart):
    return space.helm("show", "chart", chart).stdout.partition("appVersion:")[2].split()[0]


def versions(pods):
    return [pod.status()["version"] for pod in pods]


def skipped_by_check(pod, *options):
    return [member["name"] for member in json.loads(pod.cli("check", *options, "--within", "3m", "--json").stdout)["ignored"]]


class Story:
    """The host of the middle pod is off, so Kubernetes upgrades one pod before it, and leaves one to the operator."""

    def __init__(self, space):
        self.space = space
        self.old, self.new = app_version(space, PREVIOUS_CHART), app_version(space, CHART)
        assert self.old != self.new, f"both charts are those of release {self.new}"
        for _ in range(3):
            space.add_host()
        values = values_of_image(f"starling:{self.old}-amd64") | space.on_own_hosts | ONE_POD_PER_HOST
        self.shop = space.install("shop", values | {"settings": {"keep_deletes": "40d"}}, chart=PREVIOUS_CHART)
        equal(versions(self.shop), [self.old] * 3)
        self.first, self.absent, self.last = self.shop
        self.absent_host = self.absent.host()
        self.witness, self.first_identity = Witness(self.shop), self.identity()

        self.catalogue, self.watch = Catalogue(), PodWatch(self.shop)
        self.change_items(range(ITEMS), b"1")
        self.shop.wait_equal()
        self.applications = Applications(self.watch, [pod.name for pod in self.shop], self.catalogue)
        space.cleanup.callback(self.applications.stop)
        self.applications.wait_writing(3)
        self.applications.wait_replicated(self.shop)

    def identity(self):
        return node_ids(self.shop), [self.space.get("secret", name)["data"] for name in ("shop-token", "shop-password")]

    def change_items(self, numbers, version):
        with self.first.connect() as connection:
            self.catalogue.write(connection, numbers, version)

    def helm_upgrade(self, setting):
        """As in the manual, Helm supplies all other values. Those of the previous release lack the new ones."""
        self.space.helm("upgrade", self.shop.name, CHART, "--reset-then-reuse-values", "--set", setting)

    def wait_upgraded(self, pod):
        wait_for(lambda: versions([pod]) == [self.new] and pod.is_ready(), 300, f"{pod.name} is ready with release {self.new}")

    def switch_host_off(self):
        self.absent_host.stop()
        # Until Kubernetes notices, it could send the pod of the chart's hook to that host.
        wait_for(lambda: not self.absent.is_ready(), 180, "Kubernetes notices that the host is off")
        self.applications.wait_writing(2)
        self.change_items(range(0, ITEMS, 10), b"")
        self.change_items(range(1, ITEMS, 2), b"2")
        equal(skipped_by_check(self.last), [self.absent.name])

    def upgrade_running_pods(self):
        self.helm_upgrade("image.repository={repository},image.tag={tag}".format(**self.space.image_values["image"]))
        self.wait_upgraded(self.last)
        wait_for(lambda: "deletionTimestamp" in self.absent.get()["metadata"], 120, "the rollout reaches the host that is off")
        self.applications.wait_writing(2)
        equal(skipped_by_check(self.last, "--all", "--skip-offline"), [self.absent.name])
        equal(versions([self.first]), [self.old], "the pod that the rollout has not reached")

        self.first.delete()
        self.wait_upgraded(self.first)
        self.applications.wait_writing(2)
        equal(skipped_by_check(self.first, "--all", "--skip-offline"), [self.absent.name])
        wait_for(lambda: self.awaited() == [self.absent.name], 120, lambda: f"doctor names only the absent pod: {self.awaited()}")

    def awaited(self):
        """The pods whose upgrade `doctor` is waiting for."""
        sentence = self.first.cli("doctor", check=False).stdout.partition(" is waiting for ")[2].partition(";")[0]
        return [pod.name for pod in (self.first, self.absent, self.last) if pod.name in sentence]

    def switch_host_on(self):
        self.absent_host.start()
        self.wait_upgraded(self.absent)
        self.shop.wait_rolled_out()
        self.applications.wait_writing(3)
        self.applications.wait_replicated(self.shop)
        self.witness.check()
        assert self.identity() == self.first_identity, "a Secret or the id of a node has changed"
        equal({pod.status()["keep_deletes_ms"] for pod in self.shop}, {40 * 86_400_000}, "the setting")
        wait_for(lambda: not self.awaited(), 120, "doctor sees the end of the upgrade")
        contains(self.space.helm("test", self.shop.name, "--logs").stdout, "one cluster of 3")

    def replace_member_by_satellite(self):
        """The chart converts no pods, so the member leaves, and the satellite is a new release."""
        self.last.cli("cluster", "leave", "--yes")
        self.helm_upgrade("replicas=2")
        self.shop.wait_ready(2)
        self.space.kubectl("delete", "pvc", f"data-{self.last.name}")
        wait_for_members(self.shop, 2)

        self.first.cli("satellites", "scopes", "set", "tills", "--read", "order:", "--upstream", "shop-peers:7381")
        invitation = self.first.cli("satellites", "invite", "tills", "-q").stdout
        self.space.kubectl("create", "secret", "generic", "invitation", "--from-file=invitation=/dev/stdin", input=invitation)
        [self.till] = self.space.install("till", {"replicas": 1, "satellite": {"invitationSecret": "invitation"}})
        contains(self.space.helm("test", "till", "--logs").stdout, "satellites in sync: 1 of 1")
        self.applications.wait_writing(2)

    def check_all_writes(self):
        self.applications.stop()
        self.applications.wait_replicated(self.shop)
        self.witness.check()
        self.shop.wait_equal()
        for pod in self.shop:
            with pod.connect() as connection:
                self.applications.check(connection, pod.name)
            equal(pod.status()["rescued_records"], 0)
        self.first.cli("satellites", "wait", "tills")
        with self.till.connect() as connection:
            equal(count_missing(connection, self.applications.acknowledged), 0, "writes that the satellite lacks")
            contains(str(connection.pipeline([("GET", "item:1")])[0]), "NOPERM")
        equal(sum(self.watch.restarts.values()), 0, "restarts of containers")
        print(f"      {self.old} to {self.new}; all {len(self.applications.acknowledged):,} acknowledged writes are on all pods")


@scenario
def upgrade_from_previous(space):
    """The previous release is upgraded under writes while a host is off. Then a satellite replaces one member."""
    space.need_local("it switches a host off")
    if not space.options.previous:
        raise Skipped("needs --previous")
    story = Story(space)
    story.switch_host_off()
    story.upgrade_running_pods()
    story.switch_host_on()
    story.replace_member_by_satellite()
    story.check_all_writes()
