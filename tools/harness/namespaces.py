"""The back end in which each node has its own network namespace, either on a shared switch or behind a NAT router.

The switch has a fixed name and is created in the caller's network, so run the caller under isolate.py.
"""
import contextlib
import json
import os
import subprocess

from node import Node
from resp import ReplyError
from support import HarnessError, run, wait_until

NETWORK = "10.96.0"
GATEWAY = f"{NETWORK}.1"  # The caller's own address on the switch.
PRIVATE_NETWORK, FIRST_PRIVATE_NUMBER = "192.168.1", 10  # The same behind every router.
BEHIND_NAT, ROUTER = f"{PRIVATE_NETWORK}.{FIRST_PRIVATE_NUMBER}", f"{PRIVATE_NETWORK}.1"


def make_switch(name):
    run("ip", "link", "add", name, "type", "bridge")
    run("ip", "link", "set", name, "up")


class Namespace:
    """A network namespace. An idle child process keeps it open until close() is called or this program exits."""

    def __init__(self):
        self.holder = subprocess.Popen(["unshare", "--net", "cat"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        ours = os.readlink("/proc/self/ns/net")
        wait_until(lambda: os.readlink(f"/proc/{self.holder.pid}/ns/net") != ours, 180, "a network namespace")
        self.enter = ["nsenter", f"--net=/proc/{self.holder.pid}/ns/net"]
        self.run("ip", "link", "set", "lo", "up")

    def run(self, *words, **options):
        return run(*self.enter, *words, **options)

    def close(self):
        self.holder.kill()
        self.holder.communicate()

    @contextlib.contextmanager
    def entered(self):
        """Within this context, the calling thread creates its sockets in this namespace."""
        with open(f"/proc/{self.holder.pid}/ns/net") as inner, open("/proc/thread-self/ns/net") as outer:
            os.setns(inner)
            try:
                yield
            finally:
                os.setns(outer)

    def iptables(self, *rules):
        for rule in rules:
            self.run("iptables", "-w", *rule.split())

    def plug(self, device, switch):
        """Connects a new device to a switch and returns the name of the switch's port. Packets are limited to the MTU."""
        outer = f"{device}-{self.holder.pid}"
        run("ip", "link", "add", outer, "type", "veth", "peer", "name", device, "netns", self.holder.pid)
        run("ip", "link", "set", outer, "master", switch, "up")
        self.run("ip", "link", "set", device, "gso_max_segs", "1", "up")
        return outer

    def set_address(self, address, gateway=None, device="eth0"):
        """Replaces the device's address. None leaves it without one."""
        self.run("ip", "address", "flush", "dev", device)
        if address:
            self.run("ip", "address", "add", f"{address}/24", "dev", device)
        if gateway:
            self.run("ip", "route", "replace", "default", "via", gateway)


def make_router(address, inner_switch):
    router = Namespace()
    make_switch(inner_switch)
    router.plug("wan", "switch")
    router.set_address(address, GATEWAY, "wan")
    router.plug("lan", inner_switch)
    router.set_address(ROUTER, device="lan")
    if router.run("cat", "/proc/sys/net/ipv4/ip_forward").stdout.strip() != "1":
        router.run("sysctl", "-qw", "net.ipv4.ip_forward=1")
    router.iptables("-t nat -A POSTROUTING -o wan -j MASQUERADE", "-P FORWARD DROP", "-A FORWARD -i lan -j ACCEPT",
                    "-A FORWARD -m conntrack --ctstate ESTABLISHED,RELATED,DNAT -j ACCEPT")
    return router


class NamespaceNode(Namespace, Node):
    """Runs with the daemon's default listeners. Behind NAT, `number` selects the router's public address.
    `beside` is a node behind NAT whose router this one shares."""

    def __init__(self, cluster, index, name, number, is_behind_nat=False, disk_mib=None, beside=None):
        address = BEHIND_NAT if is_behind_nat else f"{NETWORK}.{number}"
        if beside:
            neighbours = sum(node.router is beside.router for node in cluster.nodes)
            address = f"{PRIVATE_NETWORK}.{FIRST_PRIVATE_NUMBER + neighbours}"
        Node.__init__(self, cluster, index, name, address)
        Namespace.__init__(self)
        self.cleanup = cluster.backend.cleanup
        self.cleanup.callback(self.close)
        self.router, self.gateway, self.switch = None, GATEWAY, "switch"
        if beside:
            self.router, self.gateway, self.switch = beside.router, ROUTER, beside.switch
        elif is_behind_nat:
            self.gateway, self.switch = ROUTER, f"inner{number}"
            self.router = make_router(f"{NETWORK}.{number}", self.switch)
            self.cleanup.callback(self.router.close)
            self.cleanup.callback(run, "ip", "link", "del", self.switch, check=False)
        self.cable = self.plug("eth0", self.switch)
        self.set_address(self.address, self.gateway)
        if disk_mib:
            self.data_dir = self.folder / "disk/data"
            run("mount", "--mkdir", "-t", "tmpfs", "-o", f"size={disk_mib}m", "none", self.data_dir.parent)
            self.cleanup.callback(run, "umount", "--lazy", self.data_dir.parent, check=False)
        self.data_dir.mkdir(parents=True, mode=0o700)

    def _readiness(self):
        """Asks what `starling health` asks. Starting that program for each poll would cost more than the node itself."""
        if self.client_address:
            return super()._readiness()
        with contextlib.suppress(OSError, ReplyError), self.connect() as client:
            client.socket.settimeout(1)
            report = json.loads(client.command("STARLING", "MONITOR", "PASSIVE"))
            problems = [finding["text"] for finding in report["findings"] if finding["level"] != "ok"]
            return report["node"]["ready"], "\n".join(problems)
        return False, ""

    def spawn(self, *words):
        """Starts a background command on the host. It runs until the cluster is destroyed."""
        process = self.cleanup.enter_context(subprocess.Popen([*self.enter, *words], stdin=subprocess.DEVNULL, start_new_session=True))
        self.cleanup.callback(process.kill)


class Namespaces:
    node_class, network, pauses_by = NamespaceNode, NETWORK, "SIGSTOP"

    def __init__(self):
        if self.probe("ip link add probe type bridge").returncode:
            raise HarnessError("cannot create network namespaces: run this as root, with NET_ADMIN and SYS_ADMIN")
        make_switch("switch")
        run("ip", "address", "add", f"{GATEWAY}/24", "dev", "switch")
        self.cleanup = contextlib.ExitStack()
        self.cleanup.callback(run, "ip", "link", "del", "switch", check=False)

    def probe(self, script):
        """Runs a shell script on a temporary host, to find out what works there."""
        return run("unshare", "--net", "sh", "-c", script, check=False)

    def can_limit_disks(self):
        return self.probe("here=$(mktemp -d); trap 'rmdir $here' EXIT; mount -t tmpfs none $here && umount $here").returncode == 0

    def remove(self):
        self.cleanup.close()
