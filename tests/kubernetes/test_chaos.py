"""Runs the workloads and the checker of tests/chaos on a StatefulSet."""
import collections
import runpy
import types

import report as reports
from cluster import TOP
from field import TIMEOUT
from kube import scenario, wait_for
from nemesis import Nemesis, until_over
from plans import Plan, fault, step
from pod_watch import PodWatch
from resp import ReplyError
from support import HarnessError

Run = runpy.run_path(str(TOP / "tests/chaos/run.py"))["Run"]  # An import would find run.py of this folder.

PODS = 5
# A pod that returns within the tombstone window keeps all its writes, even if it was removed meanwhile.
SETTINGS = {"keep_deletes": "2m", "peers": {"forget_after": "30s"}}
# To the checker, each fault is a "kill": the chosen pods may refuse their clients, but must lose nothing.
PLAN = Plan("kubernetes", "pods are killed, moved and scaled", walk=True, is_timed=False, steps=(
    step(fault("kill", 2, by="signal"), seconds=3),
    step(fault("kill", 2, by="moving"), seconds=3),
    step(fault("kill", PODS, by="deleting"), seconds=3),
    step(fault("kill", 2, spared=3, by="scaling", replicas=3), seconds=3),
    step(fault("kill", 3, spared=2, by="scaling", replicas=2, until_removed=True), seconds=3),
    step(fault("kill", 0, by="scaling", replicas=7), fault("kill", 1, by="signal"), seconds=3),
))


class PodField:
    """The part of field.Field that a run of PLAN uses."""

    timeline = None  # The clocks of pods cannot skip.

    def __init__(self, release):
        self.release, self.space, self.watch = release, release.space, PodWatch(release)
        self.nodes = [pod.name for pod in release]
        self.connect = self.watch.connect
        self.signals = collections.Counter()  # By node.
        self.faults = 0

    def __enter__(self):
        return self

    def __exit__(self, *_):
        """The pods end with their namespace."""

    def start(self, *_, **__):
        """Helm has started the pods."""

    def heal(self):
        """The plan has no network faults."""

    def is_running(self, _):
        return True  # The kubelet restarts a daemon, so the run need not.

    def how(self, _):
        return "kubectl or a signal"

    def fault_counters(self):
        return {"kill": self.faults}

    def crashes(self):
        restarts = collections.Counter()
        for (node, _), count in self.watch.restarts.items():
            restarts[node] += count
        return [(node, f"{count} restarts without a fault") for node, count in (restarts - self.signals).items()]

    def log(self, node):
        return self.watch.log_path(node).read_text()

    def cli(self, node, *words):
        return self.space.pod(node).cli(*words, check=False)

    def ask(self, node, *words):
        try:
            with self.connect(node) as connection:
                return connection.command("STARLING", *words)
        except (OSError, ReplyError) as error:
            raise HarnessError(f"STARLING {words[0]} on {node}: {error}") from error


class PodNemesis(Nemesis):
    def _kill(self, victims, by, **arguments):
        yield from getattr(self, f"_by_{by}")([self.field.space.pod(victim) for victim in victims], **arguments)
        self.field.release.wait_ready(PODS)
        self.field.faults += 1

    def _by_signal(self, pods):
        restarts = {pod: pod.restarts() for pod in pods}
        for pod in pods:
            pod.kill()
            self.field.signals[pod.name] += 1
        yield from until_over()
        wait_for(lambda: all(pod.restarts() > restarts[pod] for pod in pods), TIMEOUT, "the restart of the killed containers")

    def _by_deleting(self, pods):
        self.field.space.kubectl("delete", "pod", *(pod.name for pod in pods))
        yield from until_over()

    def _by_moving(self, pods):
        space = self.field.space
        for pod in pods:
            host = pod.host().name
            space.kubectl("cordon", host)
            pod.delete()
            wait_for(lambda: space.get("pod", pod.name)["spec"].get("nodeName", host) != host, TIMEOUT, f"{pod.name} on another host")
            space.kubectl("uncordon", host)
        yield from until_over()

    def _by_scaling(self, _, replicas, until_removed=False):
        release = self.field.release
        release.scale(replicas, wait=False)
        yield from until_over()
        release.wait_ready(replicas)
        if until_removed:
            wait_for(lambda: len(self._members(self.field.nodes[0])) == replicas, TIMEOUT, f"only {replicas} members")
        release.scale(PODS, wait=False)

    def forget_unused_ids(self):
        """No operator helps: this is left to forget_after."""

    def _rescued(self, node):
        return ()  # Any rescue list is a violation in this plan, so its records excuse nothing.


@scenario
def chaos(space):
    """The checker of the chaos suite finds no violation while pods are killed, moved to other hosts, and scaled."""
    for _ in range(2):  # A move cordons a host, which must not disturb other releases.
        space.add_host()
    shop = space.install("shop", {"replicas": PODS, "settings": SETTINGS} | space.on_own_hosts)
    cluster = shop.cluster_id()
    options = types.SimpleNamespace(
        seed=space.options.seed, nodes=PODS, rate=100 if space.options.small else 200, minutes=None if space.options.small else 5,
        field="kubernetes", bin_folder=None, second_build=None, folder=space.folder, sanitized=False, quiet=True)
    report = Run(PLAN, options, PodNemesis).go(PodField(shop))
    del report.figures["again"], report.figures["folder"]  # The runner prints the seed and the folder after a failure.
    print(reports.as_text(report))
    assert report.verdict == "passed", reports.summary(report)
    assert shop.cluster_id() == cluster, "the pods have founded another cluster"
    wait_for(lambda: all(pod.status()["roster_members"] == PODS for pod in shop), TIMEOUT, "the removal of all unused ids")
