"""Head office runs in Kubernetes. A shop runs outside, behind a router with NAT, and cannot reach the addresses of pods."""
import base64
import contextlib
import json
import select
import socket
import socketserver
import threading
import time

from checks import equal
from kube import DATA_DIR, run, scenario, wait_for
from namespaces import BEHIND_NAT, ROUTER, Namespace
from node import config_text
from resp import Connection

# The network of the hosts: see local-cluster.
SWITCH, OWN_ADDRESS = "lan", "10.77.0.100"
HOST_PORT = 17381


class Shop:
    """A container with only the token and the seeds. Its router forwards packets only to the hosts of the seeds."""

    def __init__(self, space, public_address, seeds):
        token = base64.b64decode(space.get("secret", "office-token")["data"]["token"]).decode().strip()
        config = space.folder / "shop.toml"
        config.write_text(config_text({"name": "shop", "data_dir": DATA_DIR, "resp.socket": "/tmp/socket",
                                       "peers.token": token, "peers.seeds": seeds}))
        config.chmod(0o644)
        self.container = space.name
        space.cleanup.callback(self._remove, space.folder / "shop.log")
        run("docker", "run", "--detach", "--name", self.container, "--network=none", "--no-healthcheck", "--tmpfs=/tmp",
            f"--volume={config}:/shop.toml:ro", space.options.image, "--config", "/shop.toml")
        self.pid = run("docker", "inspect", "--format={{.State.Pid}}", self.container).stdout.strip()
        self.router = Namespace()
        space.cleanup.callback(self.router.close)
        self._wire(public_address, [seed.partition(":")[0] for seed in seeds])

    def _remove(self, log_path):
        log = run("docker", "logs", self.container, check=False)
        log_path.write_text(log.stdout + log.stderr)
        run("docker", "rm", "--force", "--volumes", self.container, check=False)

    def _wire(self, public_address, reachable):
        router = self.router
        router.plug("wan", SWITCH)
        router.set_address(public_address, OWN_ADDRESS, "wan")
        router.run("ip", "link", "add", "lan", "up", "type", "veth", "peer", "name", "eth0", "netns", self.pid)
        router.set_address(ROUTER, device="lan")
        router.run("sysctl", "-qw", "net.ipv4.ip_forward=1")
        router.iptables("-t nat -A POSTROUTING -o wan -j MASQUERADE", "-P INPUT DROP", "-P FORWARD DROP",
                        f"-A FORWARD -i lan -d {','.join(reachable)} -j ACCEPT", "-A FORWARD -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT")
        run("nsenter", "--target", self.pid, "--net", "ip", "-batch", "-",
            input=f"link set eth0 up\naddress add {BEHIND_NAT}/24 dev eth0\nroute add default via {ROUTER}\n")

    @contextlib.contextmanager
    def offline(self):
        self.router.iptables("-I FORWARD -j DROP")
        yield
        self.router.iptables("-D FORWARD -j DROP")

    def redis(self, *words):
        with Connection(f"/proc/{self.pid}/root/tmp/socket") as connection:
            return connection.command(*words)

    def cli(self, *words):
        return run("docker", "exec", self.container, "starling", "--addr", "/tmp/socket", *words)

    def status(self):
        return json.loads(self.redis("STARLING", "STATUS"))


class Relay(socketserver.ThreadingTCPServer):
    """Like a load balancer, it carries no UDP and hides the address of the client."""

    daemon_threads = True

    def __init__(self, target):
        super().__init__((OWN_ADDRESS, 0), None)
        self.target, self.address = target, f"{OWN_ADDRESS}:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def finish_request(self, client, _):
        with contextlib.suppress(OSError), socket.create_connection(self.target, 10) as server:
            other_end = {client: server, server: client}
            while True:
                for source in select.select(list(other_end), [], [])[0]:
                    if not (data := source.recv(65536)):
                        return
                    other_end[source].sendall(data)


def exchange_writes(office, shop, when):
    """The shop and each pod write a key, and all must get all keys."""
    began, nodes = time.monotonic(), [shop, *office]
    keys = [f"{when}:{number}" for number in range(len(nodes))]
    for node, key in zip(nodes, keys):
        wait_for(lambda: node.redis("SET", key, "1"), 120, f"a write {when}")
    wait_for(lambda: all(node.redis("EXISTS", *keys) == len(keys) for node in nodes), 180, f"writes in both directions {when}")
    print(f"      writes flow in both directions {when}: {time.monotonic() - began:.0f} s")
    return keys


def outlive_all_pods(space, office, shop):
    cluster = office.cluster_id()
    keys = exchange_writes(office, shop, "after the join")
    first_id = shop.status()["id"]

    space.kubectl("delete", "pod", *(pod.name for pod in office))
    shop.redis("SET", "during the replacement", "1")
    office.wait_ready(3)
    keys += exchange_writes(office, shop, "after all pods were replaced")
    equal(shop.status()["id"], first_id)
    shop.cli("check", "--all", "--within", "2m")
    office[0].cli("check", "--all", "--within", "2m")

    with shop.offline():  # Afterwards the shop knows none of the members.
        shop.redis("SET", "while offline", "1")
        for pod in office:
            pod.delete_with_volume()
            office.wait_ready(3)
    keys += exchange_writes(office, shop, "after all volumes were replaced")

    keys += ["during the replacement", "while offline"]
    wait_for(lambda: all(node.redis("EXISTS", *keys) == len(keys) for node in [shop, *office]), 60, "all writes on all nodes")
    equal((office.cluster_id(), shop.status()["rescued_records"]), (cluster, 0))


@scenario
def shop_by_host_port(space):
    """A host behind NAT joins through a hostPort, and reconnects after all pods were replaced."""
    space.need_local("it adds a router to the network of the hosts")
    space.enforce("privileged")
    office = space.install("office", {"replicas": 3, "peers": {"hostPort": HOST_PORT}})
    seeds = [f"{pod.get()['status']['hostIP']}:{HOST_PORT}" for pod in office]
    outlive_all_pods(space, office, Shop(space, "10.77.0.201", seeds))


@scenario
def shop_by_relay(space):
    """A host behind NAT joins through one TCP relay for all pods, and reconnects after all pods were replaced."""
    space.need_local("it adds a router to the network of the hosts")
    office = space.install("office", {"replicas": 3, "peers": {"service": {"type": "NodePort"}}})
    node_port = space.get("service", "office-external")["spec"]["ports"][0]["nodePort"]
    relay = space.cleanup.enter_context(Relay((office[0].get()["status"]["hostIP"], node_port)))
    outlive_all_pods(space, office, Shop(space, "10.77.0.202", [relay.address]))
