"""Hosts with a network of their own each, on one switch or behind routers, and a real node on each.

    with Site() as site:                       # Needs the right to make network namespaces.
        office = site.host("office", 11).start()                    # At 10.96.0.11.
        shop = site.host("shop", 12, is_behind_nat=True).start()    # Its router is at 10.96.0.12.
        shop.join(office)

Run it under isolate.py: the switch is made in the caller's network.
"""
import contextlib
import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile

from cluster import TOP, HarnessError, config_text, wait_until
from resp import Connection

BIN = pathlib.Path(os.environ.get("STARLING_BIN") or TOP / "build/release/bin")
NETWORK = "10.96.0"
GATEWAY = f"{NETWORK}.1"  # The caller's own address on the switch.
BEHIND_NAT, ROUTER = "192.168.1.10", "192.168.1.1"  # The same behind every router.


def run(*words, check=True):
    done = subprocess.run([str(word) for word in words], capture_output=True, text=True, errors="replace", timeout=120,
                          stdin=subprocess.DEVNULL)
    if check and done.returncode:
        raise HarnessError(f"{' '.join(map(str, words))}: {done.stdout}{done.stderr}")
    return done


def make_switch(name):
    run("ip", "link", "add", name, "type", "bridge")
    run("ip", "link", "set", name, "up")


class Namespace:
    """A network of its own. An idle process keeps it open, and ends with this one."""

    def __init__(self):
        self.holder = subprocess.Popen(["unshare", "--net", "cat"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        ours = os.readlink("/proc/self/ns/net")
        wait_until(lambda: os.readlink(f"/proc/{self.holder.pid}/ns/net") != ours, 10, "a network namespace")
        self.enter = ["nsenter", f"--net=/proc/{self.holder.pid}/ns/net"]
        self.run("ip", "link", "set", "lo", "up")

    def run(self, *words, check=True):
        return run(*self.enter, *words, check=check)

    @contextlib.contextmanager
    def entered(self):
        """The calling thread makes its new sockets in this network."""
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
        """Returns the name of the cable's other end. Packets on it have the size that they would have on a real one."""
        outer = f"{device}-{self.holder.pid}"
        run("ip", "link", "add", outer, "type", "veth", "peer", "name", device, "netns", self.holder.pid)
        run("ip", "link", "set", outer, "master", switch, "up")
        self.run("ip", "link", "set", device, "gso_max_segs", "1", "up")
        return outer

    def set_address(self, address, gateway=None, device="eth0"):
        """None: the device has no address."""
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


class Host(Namespace):
    def __init__(self, folder, name, number, is_behind_nat):
        super().__init__()
        self.name, self.folder, self.process = name, folder / name, None
        self.wrapper = []  # A command that starts the daemon.
        (self.folder / "data").mkdir(parents=True, mode=0o700)
        self.config_path = self.folder / "starling.toml"
        self.settings = {"name": name, "data_dir": self.folder / "data", "resp.socket": self.folder / "s"}
        self.address, self.gateway = (BEHIND_NAT, ROUTER) if is_behind_nat else (f"{NETWORK}.{number}", GATEWAY)
        self.router = make_router(f"{NETWORK}.{number}", f"inner{number}") if is_behind_nat else None
        self.cable = self.plug("eth0", f"inner{number}" if is_behind_nat else "switch")
        self.set_address(self.address, self.gateway)

    def write_config(self):
        self.config_path.write_text(config_text(self.settings))

    def start(self, wait=True):
        if not self.config_path.exists():
            self.write_config()
        with open(self.folder / "log", "ab") as log:
            self.process = subprocess.Popen([*self.enter, *self.wrapper, BIN / "starlingd", "--config", self.config_path],
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        return self.wait_ready() if wait else self

    def wait_running(self):
        """For a node that may not become ready, because it is loading or was forgotten."""
        wait_until(lambda: self.cli("status").returncode == 0, 60, f"an answer of {self.name}", interval=0.1)
        return self

    def wait_ready(self):
        wait_until(lambda: self.cli("health").returncode == 0, 60, f"{self.name} ready", interval=0.1)
        return self

    def stop(self, how=signal.SIGTERM):
        if self.process and self.process.poll() is None:
            self.process.send_signal(how)
            self.process.wait(30)

    def cli(self, *words, check=False):
        return self.run(BIN / "starling", "--addr", self.folder / "s", *words, check=check)

    def redis(self, *words):
        with Connection(self.folder / "s") as connection:
            return connection.command(*words)

    def status(self):
        return json.loads(self.redis("STARLING", "STATUS"))

    def invitation(self):
        return self.cli("invite", check=True).stdout.split()[0]

    def join(self, member):
        self.cli("join", member.invitation(), check=True)

    def others(self):
        return [one for one in json.loads(self.redis("STARLING", "MEMBERS"))["members"] if not one["self"]]

    def log(self):
        path = self.folder / "log"
        return path.read_text(errors="replace").splitlines() if path.exists() else []

    def log_tail(self, lines=15):
        return "\n".join(self.log()[-lines:])


class Site:
    def __enter__(self):
        if run("unshare", "--net", "ip", "link", "add", "probe", "type", "bridge", check=False).returncode:
            sys.exit("this test needs the right to make network namespaces: run it as root")
        make_switch("switch")
        run("ip", "address", "add", f"{GATEWAY}/24", "dev", "switch")
        self.folder, self.hosts = tempfile.TemporaryDirectory(prefix="starling-"), []
        return self

    def __exit__(self, *_):
        for host in self.hosts:
            host.stop(signal.SIGKILL)
        self.folder.cleanup()

    def host(self, name, number, is_behind_nat=False):
        """`number`: the last part of its address, or of its router's."""
        self.hosts.append(Host(pathlib.Path(self.folder.name), name, number, is_behind_nat))
        return self.hosts[-1]
