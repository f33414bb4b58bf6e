"""Runs the commands of the manual's page on Kubernetes, and those for the plain manifests."""
import json
import re
import shutil

from checks import contains, equal
from cluster import TOP
from kube import scenario, wait_for
from test_chart import error_of

MANUAL, PLAIN = "deploy/manual/operations/kubernetes.md", "deploy/kubernetes/README.md"
OTHER_LAYOUTS = SIDECAR, DAEMONSET, SATELLITES, GITOPS = "Run a sidecar", "Run a node on each host", "Run satellites", "GitOps"


class Page:
    """The `sh` blocks of a page that have not run yet, by heading. Only the image is replaced."""

    def __init__(self, space, path):
        self.space = space
        image = "image.repository={repository},image.tag={tag}".format(**space.image_values["image"])
        text = (TOP / path).read_text().replace("image.repository=registry.example/starling", image)
        self.blocks = {section.partition("\n")[0]: re.findall(r"^```sh\n(.*?)^```", section, re.M | re.S)
                       for section in text.split("\n## ")}
        for folder in ("deploy/helm", "deploy/kubernetes"):
            shutil.copytree(TOP / folder, space.folder / folder)
        for manifest in space.folder.glob("deploy/kubernetes/*.yaml"):
            text = manifest.read_text().replace("starling:dev", space.options.image)
            manifest.write_text(text.replace("/starling-kubernetes", f"/{space.name}"))  # Each run needs an empty hostPath.

    def run(self, heading):
        block = self.blocks[heading].pop(0)
        return self.space.run("bash", "-euxo", "pipefail", "-c", block, cwd=self.space.folder).stdout

    def unused(self):
        return {heading: len(blocks) for heading, blocks in self.blocks.items() if blocks}


def pod_ids(release):
    return [pod.get()["metadata"]["uid"] for pod in release]


def check_greeting(release, count):
    release.wait_ready(count)
    release.wait_equal()
    equal([pod.cli("get", "greeting").stdout.strip() for pod in release], ["hello"] * count)


def check_is_no_operator(redis):
    equal(redis("set", "greeting", "hello").strip(), "OK")
    for command in ("STARLING INVITE", "STARLING TOKEN LIST", "STARLING FORGET x", "STARLING FREEZE", "ACL LIST", "MONITOR"):
        contains(redis(*command.split()), "NOPERM")


def client_of(space, service, *prefix):
    return lambda *words: space.pod("client").exec(*prefix, "redis-cli", "-h", service, "-p", 7379, "--tls", "--cacert",
                                                   "/starling/ca.crt", *words, container="client").stdout


@scenario
def manual(space):
    """The manual's commands take a release from its install to its removal, and restore its backup."""
    page, release = Page(space, MANUAL), space.release("starling")
    contains(page.run("Install"), "one cluster of 3")
    cluster = release.cluster_id()
    contains(page.run("Connect applications"), "OK")
    check_is_no_operator(client_of(space, "starling"))
    contains(client_of(space, "starling", "env", "-u", "REDISCLI_AUTH")("get", "greeting"), "NOAUTH")

    pods = pod_ids(release)
    page.run("Scale")
    check_greeting(release, 4)
    page.run("Scale")
    page.run("Replace the token")
    equal(pod_ids(release), pods, "neither scaling nor a new token restarts a pod")
    token = (space.folder / "token").read_text()

    page.run("Upgrade")
    equal(release[0].get()["spec"]["containers"][0]["resources"]["limits"]["memory"], "320Mi")
    tokens = release[0].cli("cluster", "token", "list", "--plain").stdout.splitlines()
    equal(sorted(line.split("\t")[1] for line in tokens), ["revoked", "valid"])
    page.run("Head office in Kubernetes")
    equal((space.folder / "token").read_text(), token, "upgrades keep the new token")
    check_greeting(release, 3)
    equal(release.cluster_id(), cluster)

    page.run("Back up")
    page.run("Uninstall")
    page.run("Uninstall")
    equal(space.get("all,pvc,secret,configmap", "-l", release.selector)["items"], [])
    page.run("Restore")
    without_archive = page.blocks["Restore"][0].replace("backup.tar", "/dev/null")  # As if pasted: the shell has no -e.
    contains(space.run("bash", "-c", without_archive, cwd=space.folder, check=False).stderr, "nothing was restored")
    equal(space.pod("restored-0").get()["status"]["phase"], "Pending", "a failed restore starts no node")
    page.run("Restore")
    check_greeting(space.release("restored"), 3)
    equal(page.unused(), dict.fromkeys(OTHER_LAYOUTS, 1), "blocks that are left for the other scenarios")


@scenario
def manual_sidecar(space):
    """An application has access to the data of its sidecar, but not to the operator's commands and files."""
    contains(Page(space, MANUAL).run(SIDECAR), "OK")
    shop = space.release("shop")
    check_greeting(shop, 3)

    def application(*words):
        return shop[0].exec(*words, container="application", check=False)

    check_is_no_operator(lambda *words: application("redis-cli", "-p", 7379, *words).stdout)
    for path in ("/run/starling/resp.sock", "/etc/starling/token", "/var/lib/starling/data"):
        contains(application("ls", path).stderr, "No such file")
    contains(application("redis-cli", "-h", shop[1].get()["status"]["podIP"], "-p", 7379, "ping").stderr, "refused")


@scenario
def manual_daemonset(space):
    """An application in a restricted namespace reaches the node on its own host, and is no operator."""
    space.enforce("privileged")
    page, other = Page(space, MANUAL), space.sibling()
    contains(page.run(DAEMONSET), "one cluster of")
    contains(page.run("Connect applications"), "OK")

    other.apply(space.get("secret", "starling-client") | {"metadata": {"name": "starling-client"}})
    other.kubectl("apply", "-f", TOP / "deploy/helm/client.yaml")
    other.pod("client").wait_ready()
    redis = client_of(other, f"starling.{space.name}.svc")
    wait_for(lambda: redis("ping"), 60, "the Service answers")
    check_is_no_operator(redis)
    [local] = (pod for pod in space.release("starling") if pod.host().name == other.pod("client").host().name)
    node = local.status()["id"]
    for _ in range(5):
        contains(redis("starling", "status")[:100], node)


@scenario
def manual_satellites(space):
    """Satellites get their scope and no token, keep their names, and serve their applications while the office is away."""
    office = space.install("starling", {"replicas": 1})
    office[0].redis("MSET", "price:1", "1.99", "wages:1", "secret")
    contains(Page(space, MANUAL).run(SATELLITES), "satellites in sync: 3 of 3")
    tills = space.release("tills")

    def read(key):
        return tills[0].exec("redis-cli", "-p", 7379, "get", key, container="application").stdout.strip()

    def listed():
        return sorted((one["name"], one["state"]) for one in json.loads(office[0].cli("satellites", "list", "--json").stdout)["satellites"])

    equal(read("price:1"), "1.99")
    contains(read("wages:1"), "NOPERM")
    assert "sat1" not in json.dumps(space.get("pods,statefulsets,configmaps")) + space.helm("get", "all", "tills").stdout + tills[0].log()
    equal(space.get("secrets", "-l", tills.selector)["items"], [], "generated secrets")
    contains(error_of(tills.upgrade), "cannot become members")
    contains(error_of(office.upgrade, {"satellite": {"invitationSecret": "tills-invitation"}}), "cannot turn them into satellites")

    office.scale(0)
    space.helm("upgrade", "tills", TOP / "deploy/helm/starling", "--reset-then-reuse-values", "--set", "memory=128MiB", "--wait")
    tills.wait_rolled_out()
    equal(read("price:1"), "1.99")
    error_of(space.helm, "test", "tills")
    contains(space.kubectl("logs", "tills-test").stdout, "is not in sync: there is no link")
    office.scale(1)
    wait_for(lambda: listed() == [(pod.name, "in_sync") for pod in tills], 300, listed)

    office[0].cli("satellites", "scopes", "set", "tills", "--read", "price:", "--read", "to:{name}:", "--local-db", 1,
                  "--upstream", "starling-peers:7381")
    tills[0].delete_with_volume()
    wait_for(lambda: "name_taken" in tills[0].cli("status", "--json").stdout, 300, "the refusal of the empty pod")
    office[0].cli("satellites", "remove", "tills-0", "--yes")
    tills[0].cli("join", office[0].cli("satellites", "invite", "tills", "--name", "tills-0").stdout.strip())
    tills[0].delete()
    tills.wait_ready(3)
    tills[0].cli("check", "--within", "3m")
    equal((tills[0].status()["satellite"]["name"], read("price:1")), ("tills-0", "1.99"))


@scenario
def manual_gitops(space):
    """Rendered manifests form one cluster, and the removal of the founders restarts no pod."""
    Page(space, MANUAL).run(GITOPS)
    space.release("shop").cluster_id()
    equal(space.get("configmap", "shop").get("data"), None)
    equal(len(space.get("controllerrevisions")["items"]), 1, "versions of the pod template")


@scenario
def plain_manifests(space):
    """Each plain manifest forms one cluster, and leaves no founders."""
    space.need_local("the commands name its hosts")
    page = Page(space, PLAIN)
    page.run("Sidecar")
    space.enforce("privileged")
    page.run("DaemonSet")
    for name in ("shop", "starling"):
        space.release(name).wait_ready(3)
        space.release(name).cluster_id()
        equal(space.get("configmap", name).get("data"), None)
    equal(page.unused(), {})
