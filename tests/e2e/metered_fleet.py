"""Hosts on lines that count as metered because of their round-trip time, with clocks that a test can speed up."""
import json

from fast_time import FastTime
from wan_line import WanLine

ROUND_TRIP = 0.020  # Twice the threshold. Fast clocks make it seem up to ten times as long.
BYTES_PER_SECOND = 2_500_000


def add_line(host):
    return WanLine(host, ROUND_TRIP, BYTES_PER_SECOND)


def links_of(host):
    return {one["name"] for one in host.others() if one["linked"]}


def warnings_of(host):
    """The warnings and failures of `doctor`, except those that depend on the test's machine or build."""
    findings = json.loads(host.cli("doctor", "--json").stdout)["findings"]
    return [one for one in findings if one["level"] != "ok" and one["topic"] not in ("disk", "memory")]


def cut_power(host):
    """The peers get no sign of it, as they would if only the process were killed."""
    host.set_address(None)
    host.kill()


def restore_power(host):
    host.set_address(host.address, host.gateway)
    host.start().wait_ready()


class MeteredFleet:
    def __init__(self, cluster):
        self.cluster, self.fast = cluster, FastTime(cluster.folder)
        cluster.wrapper = self.fast.wrapper

    def start(self):
        """The first host invites the others."""
        first, *others = self.cluster.nodes
        invitation = first.start().wait_healthy().invitation(len(others))
        for host in others:
            host.settings["peers.join"] = invitation
            host.start().wait_healthy()

    def running(self):
        return [host for host in self.cluster.nodes if host.is_running()]

    def wait_until(self, condition, timeout, what):
        """In the time of the nodes."""
        self.fast.wait_until(self.cluster, condition, timeout, lambda: f"{what}; the links are {self.links()}")

    def links(self):
        return {host.name: sorted(links_of(host)) for host in self.running()}

    def write_everywhere(self, prefix):
        """Returns the keys."""
        for host in self.running():
            host.redis("SET", f"{prefix}:{host.name}", 1)
        return [f"{prefix}:{host.name}" for host in self.running()]

    def wait_replicated(self, keys, timeout):
        began = self.fast.now()
        self.wait_until(lambda: all(host.redis("EXISTS", *keys) == len(keys) for host in self.running()), timeout, f"{keys} everywhere")
        print(f"      replicated after {self.fast.now() - began:.0f} s", flush=True)

    def check_all(self, host):
        host.cli("check", "--all", "--within", "100s", check=True, timeout=130)
