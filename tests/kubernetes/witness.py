"""Decides whether the pods of a release are still the same cluster, with all its data."""
import secrets
import time

from checks import equal
from kube import wait_for


class Witness:
    def __init__(self, release):
        self.release = release
        self.cluster_id = release.cluster_id()
        self.values = {}  # None for a key that was deleted.
        self.check()

    def check(self):
        """Each pod has all earlier writes and deletes immediately, and its new ones reach all others."""
        equal(self.release.cluster_id(), self.cluster_id, "the cluster")
        pods = self.release.pods()
        for pod in pods:
            equal(self.count_wrong(pod), 0, f"missing writes and deletes on {pod.name}")
        for pod in pods:
            self._write(pod)
        for pod in pods:
            wait_for(lambda: self.count_wrong(pod) == 0, 120, f"the writes of all pods reach {pod.name}")

    def count_wrong(self, pod):
        found = pod.redis("MGET", *self.values) if self.values else []
        return sum(value != expected for value, expected in zip(found, self.values.values()))

    def _write(self, pod):
        deleted = [key for key, value in self.values.items() if value and key.startswith(f"{pod.name}:")][:10]
        written = {f"{pod.name}:{secrets.token_hex(8)}": secrets.token_bytes(100) for _ in range(100)}
        with pod.connect() as connection:
            replies = connection.pipeline([("DEL", key) for key in deleted] + [("SET", *pair) for pair in written.items()])
        equal(replies, [1] * len(deleted) + ["OK"] * len(written), f"the replies of {pod.name}")
        self.values |= dict.fromkeys(deleted) | written


def wait_for_members(release, count):
    pods = release.pods()

    def counts():
        return {pod.name: pod.status()["roster_members"] for pod in pods}

    wait_for(lambda: set(counts().values()) == {count}, 180, lambda: f"{count} members on each pod: {counts()}")


def check_readiness_stays(release, expected):
    """Watches for longer than the readiness probe takes to have an effect."""
    probe = release[0].get()["spec"]["containers"][0]["readinessProbe"]
    pods, deadline = release.pods(), time.monotonic() + probe["periodSeconds"] * (probe["failureThreshold"] + 2)
    while time.monotonic() < deadline:
        equal([pod.is_ready() for pod in pods], expected, "readiness")
        time.sleep(1)


def node_ids(release):
    return [pod.status()["id"] for pod in release]
