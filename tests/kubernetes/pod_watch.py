"""Follows the pods of a release while they come and go, and connects to their addresses directly.

A forwarded port takes too long to set up for a client that must see the first moments of a pod.
"""
import base64
import contextlib
import http.client
import json
import subprocess
import threading

from kube import CONTAINER, HTTP_PORT, container_statuses
from node import REDIS_PORT
from resp import Connection


class PodWatch:
    """It runs until the scenario ends, and needs the local cluster."""

    def __init__(self, release):
        self.space = release.space
        self.restarts = {}  # By the name and uid of each pod that has existed.
        self._addresses = {}
        self._log_readers = {}  # By container id.
        self._password = base64.b64decode(self.space.get("secret", f"{release.name}-password")["data"]["password"])
        selector = f"{release.selector},app.kubernetes.io/component=node"
        path = f"/api/v1/namespaces/{self.space.name}/pods?watch=1&resourceVersion=0&labelSelector={selector}"
        self._events = subprocess.Popen(["kubectl", "get", "--raw", path], env=self.space.env, stdout=subprocess.PIPE)
        self._thread = threading.Thread(target=self._follow)
        self._thread.start()
        self.space.cleanup.callback(self._stop)

    def _stop(self):
        self._events.kill()
        self._thread.join()
        for process in self._events, *self._log_readers.values():
            process.kill()
            process.wait()

    def _follow(self):
        for event in map(json.loads, self._events.stdout):
            pod = event["object"]
            name = pod["metadata"]["name"]
            self._addresses[name] = None if event["type"] == "DELETED" else pod["status"].get("podIP")
            for status in container_statuses(pod):
                if status["name"] == CONTAINER and "running" in status["state"] and status["containerID"] not in self._log_readers:
                    self.restarts[name, pod["metadata"]["uid"]] = status["restartCount"]
                    self._log_readers[status["containerID"]] = self._read_log(name)

    def _read_log(self, name):
        with self.log_path(name).open("a") as log:
            return subprocess.Popen(["kubectl", "logs", "--follow", name, "-c", CONTAINER], env=self.space.env, stdout=log, stderr=log)

    def log_path(self, name):
        """The file has the logs of all pods that have had this name."""
        return self.space.folder / f"{name}.log"

    def address(self, name):
        if not (address := self._addresses.get(name)):
            raise ConnectionRefusedError(f"{name} has no address")
        return address

    def is_ready(self, name):
        """Whether a readiness probe would pass now."""
        try:
            with contextlib.closing(http.client.HTTPConnection(self.address(name), HTTP_PORT, timeout=2)) as probe:
                probe.request("GET", "/readyz")
                return probe.getresponse().status == 200
        except (OSError, http.client.HTTPException):
            return False

    def connect(self, name, timeout=30):
        # The address of a pod that has just been deleted may drop packets.
        connection = Connection((self.address(name), REDIS_PORT), min(timeout, 3))
        connection.socket.settimeout(timeout)
        connection.command("AUTH", self._password)
        return connection
