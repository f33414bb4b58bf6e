"""What scenarios work with: a namespace, the releases of the chart in it, their pods, and hosts of the local cluster.

Everything goes through kubectl and helm, so it works on any cluster. The exceptions raise Skipped there.
"""
import base64
import contextlib
import json
import os
import re
import secrets
import select
import shutil
import subprocess
import threading
import urllib.request

import support
from node import REDIS_PORT, are_in_sync, parse_metrics
from resp import Connection, ReplyError
from support import TOP, HarnessError, wait_until

CHART = TOP / "deploy/helm/starling"
PREVIOUS_RELEASE = TOP / "build/dist-previous"  # See provide_previous_release in tools/lib/release.sh.
LOCAL_CLUSTER = TOP / "tests/kubernetes/local-cluster"
CONTAINER = "starling"
DATA_DIR = "/var/lib/starling/data"
HTTP_PORT = 7380
OWNER_LABEL = "starling.test/owner"
ROLLOUT_SECONDS = 300

SCENARIOS = {}


class Skipped(Exception):
    """This cluster cannot run the scenario."""


def scenario(function):
    """Registers a function that takes a Namespace. The first line of its docstring says what it checks."""
    assert function.__name__ not in SCENARIOS, f"two scenarios are named {function.__name__}"
    SCENARIOS[function.__name__] = function
    return function


def wait_for(condition, timeout, what):
    """Returns the first true value of condition(). Errors of a pod that is away or loading count as false."""
    last_error = ""

    def attempt():
        nonlocal last_error
        try:
            last_error = ""
            return condition()
        except (HarnessError, OSError, ReplyError) as error:
            last_error = f" ({error})"

    return wait_until(attempt, timeout, lambda: (what() if callable(what) else what) + last_error, interval=0.5)


def run(*words, timeout=2 * ROLLOUT_SECONDS, **options):
    return support.run(*words, timeout=timeout, **options)


def merged(base, changes):
    if not (isinstance(base, dict) and isinstance(changes, dict)):
        return changes
    return base | {key: merged(base.get(key), value) for key, value in changes.items()}


def values_of_image(image):
    repository, _, tag = image.rpartition(":")
    return {"image": {"repository": repository, "tag": tag}}


def is_ready(pod):
    """`pod`: as the API server describes it. A pod that is being deleted is not ready."""
    conditions = {one["type"]: one["status"] for one in pod["status"].get("conditions", [])}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


def container_statuses(pod):
    return pod["status"].get("initContainerStatuses", []) + pod["status"].get("containerStatuses", [])


class Namespace:
    """A context manager. The namespace enforces the Pod Security Standard "restricted"."""

    def __init__(self, options, title):
        self.options, self.title = options, title
        self.is_local = options.context is None
        self.name = f"starling-{title.replace('_', '-')[:30]}-{secrets.token_hex(3)}"
        self.folder = options.folder / self.name
        self.env = os.environ | {"KUBECONFIG": str(self.folder / "kubeconfig")}
        self.env = {name: value for name, value in self.env.items() if not name.startswith(("HELM_KUBE", "HELM_NAMESPACE"))}
        self.image_values = values_of_image(options.image)
        self.on_own_hosts = {"nodeSelector": {OWNER_LABEL: self.name}, "tolerations": [{"key": OWNER_LABEL, "value": self.name}]}
        self.cleanup = contextlib.ExitStack()
        self._pods, self._hosts = {}, []
        self._has_failed = False

    def __enter__(self):
        self.folder.mkdir(mode=0o700, parents=True)
        self._write_kubeconfig()
        try:
            if self.is_local:
                run(LOCAL_CLUSTER, "volumes")
            self.kubectl("create", "namespace", self.name)
            self.enforce("restricted")
        except BaseException:
            self._remove()
            raise
        return self

    def __exit__(self, kind, error, trace):
        with contextlib.ExitStack() as stack:
            stack.callback(self._remove)
            stack.callback(self.cleanup.__exit__, kind, error, trace)
            if isinstance(error, Exception) and not isinstance(error, Skipped):
                self._has_failed = True
                self._diagnose()

    def _write_kubeconfig(self):
        """The file has only the chosen context, so that no command of a scenario can reach or change another one."""
        context = self.options.context or "local"
        config = json.loads(run("kubectl", "config", "view", "--context", context, "--minify", "--flatten", "-o", "json").stdout)
        config["contexts"][0]["context"]["namespace"] = self.name
        (self.folder / "kubeconfig").touch(0o600)
        (self.folder / "kubeconfig").write_text(json.dumps(config))

    def _remove(self):
        for pod in self._pods.values():
            pod.disconnect()
        if self.options.keep:
            print(f"      kept the namespace {self.name}", *(host.name for host in self._hosts))
        else:
            self.kubectl("delete", "namespace", self.name, "--wait=false", check=False)
            for host in list(self._hosts):
                host.remove()
        (self.folder / "kubeconfig").unlink()
        if not (self._has_failed or self.options.keep):
            shutil.rmtree(self.folder)

    def _diagnose(self):
        def save(name, *words):
            done = self.kubectl(*words, "--request-timeout=10s", check=False)
            (self.folder / name).write_text(done.stdout + done.stderr)
            return done.stdout.splitlines()

        print(*save("pods", "get", "pods", "-o", "wide"), sep="\n")
        save("objects", "describe", "all,pvc,configmap")
        events = save("events", "get", "events", "--sort-by=.lastTimestamp")
        print(*[event for event in events if "Warning" in event][-5:], sep="\n")
        for pod in self.get("pods")["items"]:
            name = pod["metadata"]["name"]
            for status in container_statuses(pod):
                container = status["name"]
                if status["restartCount"]:
                    save(f"{name}.{container}.previous.log", "logs", name, "-c", container, "--previous")
                if lines := save(f"{name}.{container}.log", "logs", name, "-c", container):
                    print(f"--- end of the log of {container} in {name}", *lines[-6:], sep="\n")
        print(f"--- all logs and events are in {self.folder}")

    def run(self, *words, **options):
        return run(*words, **{"env": self.env} | options)

    def kubectl(self, *words, **options):
        return self.run("kubectl", *words, **options)

    def helm(self, *words, **options):
        return self.run("helm", *words, **options)

    def get(self, *words):
        return json.loads(self.kubectl("get", *words, "-o", "json").stdout or "null")

    def apply(self, *objects):
        self.kubectl("apply", "-f", "-", input=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    def patch(self, name, changes):
        self.kubectl("patch", name, "--patch", json.dumps(changes))

    def enforce(self, standard):
        self.kubectl("label", "--overwrite", "namespace", self.name, f"pod-security.kubernetes.io/enforce={standard}")

    def sibling(self):
        return self.cleanup.enter_context(Namespace(self.options, self.title))

    def pod(self, name):
        return self._pods.setdefault(name, Pod(self, name))

    def release(self, name):
        return Release(self, name)

    def install(self, name, values=None, *helm_options, wait=True, chart=CHART):
        release = self.release(name)
        release.deploy("install", values, helm_options, wait, chart)
        return release

    def need_local(self, why):
        if not self.is_local:
            raise Skipped(f"needs the local cluster: {why}")

    def add_host(self):
        """Only the pods of a release with the values `on_own_hosts` run on the new host."""
        self.need_local("it adds a host")
        self._hosts.append(Host(self, run(LOCAL_CLUSTER, "add", f"{OWNER_LABEL}={self.name}").stdout.strip()))
        return self._hosts[-1]


class Host:
    """A Kubernetes node. In this project, a "node" is a running daemon."""

    def __init__(self, space, name):
        self.space, self.name = space, name

    def _command(self, verb, *words, **options):
        self.space.need_local("it controls a host")
        return run(LOCAL_CLUSTER, verb, self.name, *words, **options)

    def run(self, *words, **options):
        return self._command("on", *words, **options)

    def stop(self):
        self._command("stop")

    def start(self):
        self._command("start")

    def remove(self):
        self._command("remove")
        self.space._hosts = [host for host in self.space._hosts if host.name != self.name]


class Release:
    def __init__(self, space, name):
        self.space, self.name = space, name
        self.values = space.image_values | {"clients": {"tls": False}}  # Pod.connect has no TLS.
        self.selector = f"app.kubernetes.io/instance={name}"
        self._workload = None

    def deploy(self, verb, values, helm_options, wait, chart=CHART):
        values = merged(self.values, values or {})
        waiting = ["--wait", f"--timeout={ROLLOUT_SECONDS}s"] if wait else []
        self.space.helm(verb, self.name, chart, "--values", "-", *waiting, *helm_options, input=json.dumps(values))
        self.values = values

    def upgrade(self, values=None, *helm_options, wait=True):
        self.deploy("upgrade", values, helm_options, wait)
        if wait:
            self.wait_rolled_out()

    def uninstall(self):
        self.space.helm("uninstall", self.name, "--wait", "--cascade=foreground")

    @property
    def workload(self):
        """Such as "statefulset/shop"."""
        if not self._workload:
            [found] = self.space.get("statefulsets,daemonsets", "-l", self.selector)["items"]
            self._workload = f"{found['kind'].lower()}/{found['metadata']['name']}"
        return self._workload

    def __getitem__(self, ordinal):
        return self.space.pod(f"{self.workload.partition('/')[2]}-{ordinal}")

    def __iter__(self):
        return iter(self.pods())

    def _described_pods(self):
        return self.space.get("pods", "-l", f"{self.selector},app.kubernetes.io/component=node")["items"]

    def pods(self):
        return [self.space.pod(pod["metadata"]["name"]) for pod in self._described_pods()]

    def scale(self, count, wait=True):
        self.space.kubectl("scale", self.workload, f"--replicas={count}")
        if wait:
            self.wait_ready(count)

    def wait_ready(self, count, timeout=ROLLOUT_SECONDS):
        wait_for(lambda: [is_ready(pod) for pod in self._described_pods()] == [True] * count, timeout,
                 f"{self.name} has exactly {count} pods, and all are ready")

    def wait_rolled_out(self):
        self.space.kubectl("rollout", "status", self.workload, f"--timeout={ROLLOUT_SECONDS}s")

    def wait_equal(self, timeout=120):
        """Waits until all pods have the same root, at cuts that cover every write so far."""
        pods = self.pods()
        newest_write = max(pod.time_ms() for pod in pods) // 1000
        statuses = []

        def are_equal():
            statuses[:] = [pod.status() for pod in pods]
            return are_in_sync(statuses, newest_write)

        wait_for(are_equal, timeout, lambda: f"one root: {[(one['name'], one['root'], one['cut']) for one in statuses]}")

    def cluster_id(self):
        """All pods must have the same id. Only invitations show it, in their first letters."""
        ids = {pod.name: pod.cli("invite", "--valid", "1s").stdout[:12] for pod in self.pods()}
        assert len(set(ids.values())) == 1, f"the pods are not one cluster: {ids}"
        return ids.popitem()[1]


class Pod:
    """Whichever pod has this name at the moment."""

    def __init__(self, space, name):
        self.space, self.name = space, name
        self._forwards = {}  # By the pod's port: the process of kubectl, and the local port.
        self._lock = threading.RLock()
        self._password = None

    def get(self):
        return self.space.get("pod", self.name, "--ignore-not-found")

    def is_ready(self):
        return bool(pod := self.get()) and is_ready(pod)

    def wait_ready(self, timeout=ROLLOUT_SECONDS):
        wait_for(self.is_ready, timeout, f"{self.name} is ready")

    def restarts(self):
        return sum(status["restartCount"] for status in container_statuses(self.get()))

    def host(self):
        return Host(self.space, self.get()["spec"]["nodeName"])

    def log(self, *options):
        return self.space.kubectl("logs", self.name, "-c", CONTAINER, *options).stdout

    def delete(self, *options):
        self.space.kubectl("delete", "pod", self.name, *options)
        self.disconnect()

    def delete_with_volume(self):
        for volume in self.get()["spec"]["volumes"]:
            if claim := volume.get("persistentVolumeClaim"):
                self.space.kubectl("delete", "pvc", claim["claimName"], "--wait=false")
        self.delete()

    def exec(self, *words, container=CONTAINER, **options):
        stdin = ["-i"] if options.get("input") else []
        return self.space.kubectl("exec", *stdin, self.name, "-c", container, "--", *words, **options)

    def cli(self, *words, **options):
        return self.exec("starling", *words, **options)

    def status(self):
        return json.loads(self.http("/api/v1/status"))

    def time_ms(self):
        return int(self.status()["hlc"].partition("+")[0])

    def metrics(self):
        return parse_metrics(self.http("/metrics"))

    # ---- connections, which arrive on the pod's loopback interface --------------------------------
    def port(self, remote=REDIS_PORT):
        """A port of 127.0.0.1 that leads to this port of the pod, until the pod is replaced."""
        with self._lock:
            if remote not in self._forwards or self._forwards[remote][0].poll() is not None:
                self._forwards[remote] = self._forward(remote)
            return self._forwards[remote][1]

    def _forward(self, remote):
        process = subprocess.Popen(["kubectl", "port-forward", "--address=127.0.0.1", self.name, f":{remote}"], text=True,
                                   env=self.space.env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        line = process.stdout.readline() if select.select([process.stdout], [], [], 20)[0] else "timeout"
        threading.Thread(target=process.communicate, daemon=True).start()  # It prints a line for each connection.
        if not (found := re.match(r"Forwarding from 127.0.0.1:(\d+)", line)):
            process.kill()
            raise ConnectionError(f"cannot forward a port to {self.name}: {line.strip()}")
        return process, int(found[1])

    def disconnect(self):
        with self._lock:
            while self._forwards:
                self._forwards.popitem()[1][0].kill()

    def _through_forward(self, remote, use):
        """kubectl notices that its pod is gone only when a connection fails, so that failure is retried once."""
        with self._lock:
            port = self.port(remote)
            try:
                return use(port)
            except OSError:
                self._forwards.pop(remote)[0].kill()
                return use(self.port(remote))

    def http(self, path):
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        return self._through_forward(HTTP_PORT, lambda port: direct.open(f"http://127.0.0.1:{port}{path}", timeout=30).read().decode())

    def connect(self, timeout=30):
        """Logs in as an application does."""
        def greet(port):
            connection = Connection(port, timeout)
            if "NOAUTH" in str(connection.pipeline([["PING"]])[0]):
                self._log_in(connection)
            return connection

        return self._through_forward(REDIS_PORT, greet)

    def _log_in(self, connection):
        if self._password and connection.pipeline([("AUTH", self._password)]) == ["OK"]:
            return
        if not (pod := self.get()):
            raise ConnectionError(f"{self.name} is gone")
        [secret] = (source["secret"]["name"] for volume in pod["spec"]["volumes"]
                    for source in volume.get("projected", {}).get("sources", [])
                    if any(item["path"] == "password" for item in source.get("secret", {}).get("items", [])))
        self._password = base64.b64decode(self.space.get("secret", secret)["data"]["password"]).strip()
        connection.command("AUTH", self._password)

    def redis(self, *words):
        with self.connect() as connection:
            return connection.command(*words)

    def fill(self, prefix, count, size):
        """Writes random values of this size to the keys PREFIX0, PREFIX1, …"""
        batch = max(1, min(1000, 1_000_000 // size))
        with self.connect(timeout=120) as connection:
            for first in range(0, count, batch):
                numbers = range(first, min(first + batch, count))
                for reply in connection.pipeline([("SET", f"{prefix}{n}", os.urandom(size)) for n in numbers]):
                    if isinstance(reply, ReplyError):
                        raise reply

    # ---- from the pod's host, in the local cluster ------------------------------------------------
    def _daemon(self):
        """The host, and the daemon's process id there."""
        pod = self.space.get("pod", self.name)
        host = Host(self.space, pod["spec"].get("nodeName"))
        ids = [status.get("containerID") for status in container_statuses(pod) if status["name"] == CONTAINER]
        for task, pid, _ in map(str.split, host.run("ctr", "-n", "k8s.io", "tasks", "list").stdout.splitlines()):
            if f"containerd://{task}" in ids:
                return host, pid
        raise HarnessError(f"no daemon runs in {self.name}")

    def in_network(self, *words, **options):
        host, pid = self._daemon()
        return host.run("nsenter", "--target", pid, "--net", *words, **options)

    def kill(self):
        host, pid = self._daemon()
        host.run("kill", "-KILL", pid)
