"""What the chart decides by itself: when nodes may found a cluster, which values it refuses, and how it is monitored."""
import json
import urllib.parse

from checks import contains, equal
from kube import CHART, scenario, wait_for
from resp import Connection
from support import HarnessError

OFFLINE = {"founders": [], "token": {"existingSecret": "t"}, "clients": {"passwordSecret": "p", "tlsSecret": "c"}}


def error_of(function, *arguments, **options):
    try:
        function(*arguments, **options)
    except HarnessError as error:
        return str(error)
    raise AssertionError(f"no error for {arguments}")


def render(space, values):
    return space.helm("template", "shop", CHART, "--values", "-", input=json.dumps(OFFLINE | values)).stdout


def failed_test_log(space):
    error_of(space.helm, "test", "shop")
    return space.kubectl("logs", "shop-test").stdout


@scenario
def refused_values(space):
    """The chart refuses values with which it would have to guess, and otherwise renders the same text each time."""
    space.helm("lint", "--strict", CHART)
    equal(render(space, {}), render(space, {}))
    contains(render(space, {"settings": {"resp": {"script_steps": 10_000_000}}}), "script_steps = 10000000\n")
    contains(render(space, {"memory": "1GiB"}), "memory: 2112Mi")
    equal(render(space, {"settings": {"peers": None, "resp": {"ack": None}}}), render(space, {}), "null removes a setting")
    for name in ("1st", "a.b", "a" * 53):
        contains(error_of(space.helm, "template", name, CHART, "--values", "-", input=json.dumps(OFFLINE)), "release name must")
    for values, reason in (
            ({"founders": "auto"}, "cannot tell whether the cluster exists"),
            ({"founders": ["shop-0"]}, "must be shop-0,shop-1,shop-2"),
            ({"token": {}}, "token.existingSecret"),
            ({"replica": 3}, "replica"),
            ({"memory": "96Mi"}, "memory"),
            ({"settings": {"memory": "1GiB"}}, "set the value memory"),
            ({"settings": {"peers": {"founders": ["shop-0"]}}}, "set the value founders"),
            ({"application": {"volumes": [{"name": "data"}]}}, "another name"),
            ({"satellite": {"invitationSecret": "i"}}, "token.existingSecret applies only to members"),
            ({"satellite": {"invitationSecret": "i"}, "token": {}, "peers": {"hostPort": 7381}}, "peers.hostPort applies only to members"),
            ({"kind": "DaemonSet", "restore": True}, "needs a new release")):
        contains(error_of(render, space, values), reason)
    contains(error_of(space.install, "shop", {"kind": "DaemonSet", "nodeSelector": {"no": "host"}}), "cannot choose founders")


@scenario
def secret_values(space):
    """The chart refuses values that would show a secret in a pod, and takes the proxy from a Secret."""
    url, invitation = "http://shop:MARKER@proxy:3128", f"s1{'MARKER' * 17}@office:7381"
    application = {"name": "shop", "image": "shop", "env": [{"name": "STARLING_PEERS_TOKEN", "value": "MARKER"}]}
    for values, advice in (
            ({"settings": {"peers": {"proxy": url}}}, "peers.proxySecret"),
            ({"settings": {"peers": {"join": "MARKER"}}}, "token.existingSecret"),
            ({"settings": {"peers": {"token": "MARKER"}}}, "token.existingSecret"),
            ({"settings": {"token": "MARKER"}}, "token.existingSecret"),
            ({"settings": {"peers.token": ["MARKER"]}}, "token.existingSecret"),
            ({"settings": {"peers": {"tokn": "0123456789abcdef" * 4}}}, "token.existingSecret"),
            ({"settings": {"peers": {"proxi": url}}}, "peers.proxySecret"),
            ({"settings": {"peers": {"seeds": [invitation]}}}, "token.existingSecret"),
            ({"peers": {"proxySecret": url}}, "peers.proxySecret"),
            ({"satellite": {"invitationSecret": f"sat1{'MARKER' * 6}@office:7381"}, "token": {}}, "under the key invitation"),
            ({"podAnnotations": {"note": invitation}}, "token.existingSecret"),
            ({"podAnnotations": {"starling/settings": "token = 'MARKER'"}}, "set the value settings"),
            ({"application": {"containers": [application]}}, "token.existingSecret")):
        error = error_of(render, space, values)
        contains(error, advice)
        assert "MARKER" not in error, error
    render(space, {"settings": {"peers": {"proxy": None, "token": "", "use_proxy": "always", "token_file": "/token"}}})

    # With "always", a node starts only if it has a proxy.
    space.kubectl("create", "secret", "generic", "proxy", "--from-file=proxy=/dev/stdin", input=url + "\n")
    shop = space.install("shop", {"replicas": 1, "peers": {"proxySecret": "proxy"}, "settings": {"peers": {"use_proxy": "always"}}})
    assert "MARKER" not in json.dumps(space.get("pods")) + shop[0].log()


@scenario
def reinstall(space):
    """Failed installs can be repeated or completed, and an install with kept volumes continues their cluster."""
    shop = space.release("shop")
    error_of(space.install, "shop", {"image": {"tag": "missing", "pullPolicy": "Never"}}, "--timeout=3s", wait=False)
    contains(error_of(shop.upgrade, {"replicas": 2}), "has not finished")
    shop.uninstall()
    error_of(space.install, "shop", {"replicas": 2}, "--timeout=1s", wait=False)
    shop.wait_ready(2)
    contains(failed_test_log(space), "has not finished")
    shop.upgrade({"replicas": 2})
    space.helm("test", "shop")
    contains(error_of(shop.upgrade, {"restore": True}), "needs a new release")
    contains(error_of(shop.upgrade, {"kind": "DaemonSet"}), "would not find its data")

    shop[0].cli("set", "kept", "yes")
    before = shop.cluster_id(), space.get("secret", "shop-token")["data"]
    shop.uninstall()
    space.install("shop")
    equal((shop.cluster_id(), space.get("secret", "shop-token")["data"]), before)
    shop.wait_equal()
    equal(shop[2].cli("get", "kept").stdout.strip(), "yes")

    shop.uninstall()
    space.kubectl("delete", "pvc", "--all")
    contains(error_of(space.install, "shop"), "its volumes are gone")


@scenario
def only_founder_lost(space):
    """The only founder loses its volume while no other pod runs. It waits, even after a rollback."""
    shop = space.install("shop", {"replicas": 1})
    space.helm("rollback", "shop", 1)
    shop[0].cli("set", "kept", "yes")
    cluster = shop.cluster_id()
    shop.scale(3)
    shop.scale(0)
    space.kubectl("delete", "pvc", "data-shop-0")
    shop.scale(1, wait=False)
    wait_for(lambda: "is not a founder" in shop[0].log(), 120, "the empty pod waits")
    shop.scale(3)
    equal(shop.cluster_id(), cluster)
    equal(shop[0].cli("get", "kept").stdout.strip(), "yes")


@scenario
def wrong_setting(space):
    """An upgrade refuses a mistyped setting. Unchecked, it stops only one pod, and stays removed in later upgrades."""
    space.need_local("it kills a daemon")
    shop = space.install("shop", {"replicas": 2})
    mistake = {"settings": {"resp": {"akc": "durable"}}}
    contains(error_of(shop.upgrade, mistake), "shop-check")
    contains(space.kubectl("logs", "shop-check").stdout, "no such setting")
    equal(space.get(shop.workload)["metadata"]["generation"], 1)

    shop.upgrade(mistake, "--no-hooks", wait=False)
    wait_for(lambda: "no such setting" in shop[1].log(), 120, "the new pod names the mistake")
    shop[0].kill()
    wait_for(lambda: shop[0].restarts() and shop[0].is_ready(), 120, "the old pod starts with its own settings")
    for value in ("settings.resp.akc=null", "replicas=2"):
        space.helm("upgrade", "shop", CHART, "--reset-then-reuse-values", "--set", value)
    shop.wait_ready(2)
    equal(len(space.get("controllerrevisions")["items"]), 2, "versions of the pod template")


@scenario
def split_is_found(space):
    """`helm test` fails if ready pods belong to different clusters."""
    space.install("shop", {"replicas": 1})
    space.install("other", {"replicas": 1})
    space.kubectl("patch", "service", "shop-peers", "-p", '{"spec": {"selector": {"app.kubernetes.io/instance": null}}}')
    wait_for(lambda: space.helm("test", "shop", check=False).returncode, 180, "the test fails once DNS lists both pods")
    contains(space.kubectl("logs", "shop-test").stdout, "as a live member")


@scenario
def metrics(space):
    """/metrics answers by a pod's address, by its DNS names, and through the API server, but not by a foreign name."""
    server = space.kubectl("config", "view", "-o", "jsonpath={.clusters[0].cluster.server}").stdout
    scraper = {"name": "scraper", "image": "busybox:1.37", "command": ["sh", "-c", "trap exit TERM; sleep 9999 & wait"]}
    [pod] = space.install("shop", {"replicas": 1, "application": {"containers": [scraper]},
                                   "monitoring": {"hosts": [urllib.parse.urlsplit(server).hostname]}})

    def scrape(host, *options):
        return pod.exec("wget", "-qO-", *options, f"http://{host}:7380/metrics", container="scraper").stdout

    address, name = pod.get()["status"]["podIP"], f"shop-0.shop-peers.{space.name}"
    for host in (address, "shop-0.shop-peers", name, f"{name}.svc", f"{name}.svc.cluster.local"):
        contains(wait_for(lambda host=host: scrape(host), 60, host), "starling_ready 1")
    contains(error_of(scrape, address, "--header", "Host: foreign.example"), "403")
    contains(space.kubectl("get", "--raw", f"/api/v1/namespaces/{space.name}/pods/shop-0:7380/proxy/metrics").stdout, "starling_ready 1")

    rendered = render(space, {"monitoring": {"podMonitor": True, "alerts": True}})
    contains(rendered, "kind: PodMonitor")
    contains(rendered, "{{ $labels.instance }} is not responding")


@scenario
def own_users(space):
    """A file of users replaces the default user and its password. A change of it needs no restart."""
    space.kubectl("create", "secret", "generic", "users", "--from-literal=users.acl=user till on >secret ~cart:* +@all -@admin")
    [pod] = space.install("shop", {"replicas": 1, "clients": {"usersSecret": "users"}})
    equal(space.get("secret", "shop-password", "--ignore-not-found"), None)
    with Connection(pod.port(), 30) as connection:
        for command, reply in (("GET cart:1", "NOAUTH"), ("AUTH till secret", "OK"), ("SET cart:1 x", "OK"),
                               ("SET price:1 x", "NOPERM"), ("STARLING INVITE", "NOPERM")):
            contains(str(connection.pipeline([command.split()])[0]), reply)
        space.patch("secret/users", {"stringData": {"users.acl": "user till on >secret ~* +@all -@admin"}})
        wait_for(lambda: connection.pipeline([("SET", "price:1", "x")]) == ["OK"], 180, "the new permissions")
