"""The files in deploy/kubernetes: they match the Helm chart, no container has more rights than it needs, and the daemon
accepts its settings and answers the probes. tests/kubernetes runs them on a real Kubernetes.

Packages: python3-yaml
"""
import os
import pathlib
import secrets
import subprocess
import sys
import tempfile
import urllib.request

import yaml

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tools/manual")]

import manifests  # noqa: E402
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

ADDRESS = "127.0.0.9"  # Stands for the address of the Pod or the host.
ROOT = {"owner"}  # Containers that may run as root.
TIMEOUT = 20  # The seconds that a node may take to stop.
checks = Checks()


def containers(pod):
    return pod["initContainers"] + pod["containers"]


def rights(pod):
    equal(pod["securityContext"]["runAsNonRoot"], True)
    equal(pod["securityContext"]["runAsUser"], 10001)
    equal(pod["securityContext"]["seccompProfile"], {"type": "RuntimeDefault"})
    for container in containers(pod):
        context = container["securityContext"]
        equal(context["readOnlyRootFilesystem"], True, container["name"])
        equal(context["allowPrivilegeEscalation"], False, container["name"])
        equal(context["capabilities"]["drop"], ["ALL"], container["name"])
        if container["name"] not in ROOT:
            equal(context.keys() & {"runAsUser", "runAsNonRoot"}, set(), container["name"])
            equal(context["capabilities"].keys(), {"drop"}, container["name"])


def environment(container):
    """The variables as Kubernetes sets them for the first pod."""
    fields = {"status.podIP": ADDRESS, "status.hostIP": ADDRESS, "metadata.name": "shop-0", "spec.nodeName": "edge-a",
              "metadata.namespace": "default"}
    variables = {"KUBERNETES_SERVICE_HOST": "127.0.0.10"}
    for variable in container["env"]:
        source = variable.get("valueFrom", {})
        if "configMapKeyRef" in source:
            equal(source["configMapKeyRef"]["optional"], True, variable["name"])
            continue
        value = variable.get("value") or fields[source["fieldRef"]["fieldPath"]]
        for name, known in variables.items():
            value = value.replace(f"$({name})", known)
        assert "$(" not in value, f"{variable['name']} uses a variable that is not set before it: {value}"
        variables[variable["name"]] = value
    return variables


def mount(config, folder):
    """Writes the files of the annotations and of the Secrets."""
    for name, text in (config | {"token": secrets.token_hex(), "password": secrets.token_hex()}).items():
        (folder / name).touch(0o640)
        (folder / name).write_text(text.replace("/etc/starling", str(folder)))
    subprocess.run("openssl req -x509 -newkey ed25519 -nodes -keyout tls.key -out tls.crt -subj /CN=starling".split(),
                   cwd=folder, check=True, capture_output=True)


def probes(container, folder):
    """Starts the daemon as the only founder, and asks what the probes ask."""
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    settings = environment(container) | {
        "STARLING_DATA_DIR": str(folder / "data"), "STARLING_RESP_SOCKET": str(folder / "resp.sock")}
    settings |= {"STARLING_PEERS_FOUNDERS": settings["STARLING_NAME"], "STARLING_PEERS_SEEDS": f"{ADDRESS}:7381"}
    arguments = [word.replace("/etc/starling", str(folder)) for word in container["args"]]
    with open(folder / "log", "w+") as log:
        process = subprocess.Popen([Cluster(folder).binary("starlingd"), *arguments], env=os.environ | settings,
                                   stdout=log, stderr=log)
        try:
            for probe in ("startupProbe", "readinessProbe", "livenessProbe"):
                ask = container[probe]["httpGet"]

                def answers():
                    equal(process.poll(), None, f"exit code: {(folder / 'log').read_text()}")
                    try:
                        with urllib.request.urlopen(f"http://{ADDRESS}:{ports[ask['port']]}{ask['path']}") as page:
                            return page.status == 200
                    except OSError:
                        return False

                wait_until(answers, 30, lambda: f"{probe}: {(folder / 'log').read_text()}")
        finally:
            process.terminate()
            equal(process.wait(TIMEOUT), 0, "exit code")


with checks.case("the generated files and the chart's version are current"):
    equal(manifests.stale_files(), [], "run tools/manual/manifests.py")
    chart = yaml.safe_load((manifests.CHART / "Chart.yaml").read_text())
    equal(chart["version"], chart["appVersion"])
    contains((TOP / "CMakeLists.txt").read_text(), f"VERSION {chart['version']})")

objects = {path.name: list(yaml.safe_load_all(path.read_text()))
           for path in sorted((TOP / "deploy/kubernetes").glob("*.yaml"))}
for name, parts in objects.items():
    pod = parts[-1]["spec"]["template"]["spec"]
    with checks.case(f"{name}: all containers are confined"):
        rights(pod)
    with checks.case(f"{name}: the daemon accepts its settings and answers the probes"):
        assert pod["terminationGracePeriodSeconds"] >= TIMEOUT
        annotations = parts[-1]["spec"]["template"]["metadata"]["annotations"]
        config = {"starling.toml": annotations["starling/settings"], "users.acl": annotations["starling/users"]}
        node, = (container for container in containers(pod) if container["name"] == "starling")
        with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
            mount(config, pathlib.Path(scratch))
            probes(node, pathlib.Path(scratch))
checks.end()
