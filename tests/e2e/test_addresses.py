"""Hosts with a network of their own each find each other again, whatever happens to their addresses: they boot before they
have one, all get new ones, or have a bridge with the same address everywhere.

Needs the right to make network namespaces.
"""
import pathlib
import signal
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from namespaces import NETWORK, Namespaces  # noqa: E402

FOUND_WITHIN = 30


def move(host, number):
    """Without a default route. None: the host has no address."""
    host.set_address(number and f"{NETWORK}.{number}")


def wait_linked(hosts):
    def linked():
        return all(len(host.others()) == len(hosts) - 1 and all(one["linked"] for one in host.others()) for host in hosts)
    wait_until(linked, FOUND_WITHIN, "links between all members")


def restart(hosts, addresses, how=signal.SIGTERM):
    for host in hosts:
        host.kill(how)
    for host, address in zip(hosts, addresses):
        move(host, address)
    for host in hosts:
        host.start().wait_running()
    for host in hosts:
        host.wait_healthy()


def run(hosts, checks):
    first, *rest = hosts
    with checks.case("without a default route, an invitation names the address of the host before that of its bridge"):
        line = first.cli("invite", "--uses", "2").stdout.split()[0]
        equal(line.partition("@")[2].split(",")[0], f"{NETWORK}.11:7381")
        for host in rest:
            equal(host.cli("join", line).returncode, 0, "starling join")
        wait_linked(hosts)
    for cut in ("first", "second"):
        with checks.case(f"all boot before they have an address, for the {cut} time"):
            restart(hosts, [None, None, None], signal.SIGKILL)
            for number, host in enumerate(hosts):
                move(host, 11 + number)
            wait_linked(hosts)
    with checks.case("one host gets another address while it runs"):
        move(rest[0], 40)
        wait_until(lambda: any(one["address"] == f"{NETWORK}.40:7381" for one in first.others()), 10, "the new address")
        wait_linked(hosts)
    with checks.case("all hosts get each other's addresses"):
        restart(hosts, [40, 13, 11])
        wait_linked(hosts)
    with checks.case("all hosts get new addresses"):
        restart(hosts, [61, 62, 63])
        wait_linked(hosts)
    with checks.case("all get new addresses, and hear no broadcast: doctor names the command that helps"):
        for host in hosts:
            host.run("iptables", "-A", "INPUT", "-d", f"{NETWORK}.255", "-j", "DROP")
        restart(hosts, [71, 72, 73])
        contains(first.cli("doctor").stdout, "starling cluster meet ADDRESS")
        isolated = first.cli("check", "--within", "1s")
        equal(isolated.returncode, 1, "check on a host that reaches no member")
        contains(isolated.stdout, "not in sync", *(host.name for host in rest))
        for host in rest:
            done = host.cli("cluster", "meet", f"{NETWORK}.71:7381", "--yes")
            equal(done.returncode, 0, done.stdout + done.stderr)
            contains(done.stdout + done.stderr, f"connected to {first.name} (")
        wait_linked(hosts)
    if pathlib.Path("/proc/net/if_inet6").exists():
        with checks.case("hosts with only IPv6 need no settings"):
            for number, host in enumerate(hosts, 1):
                move(host, None)
                host.run("ip", "address", "add", f"fd00::{number}/64", "dev", "eth0", "nodad")
            wait_until(lambda: all("advertises the address [fd00:" in host.log_tail() for host in hosts), 10, "the announcements", 0.1)
            for host in rest:
                host.cli("cluster", "meet", "[fd00::1]:7381", "--yes", check=True)
            wait_until(lambda: all(one["address"].startswith("[fd00:") for one in first.others()), FOUND_WITHIN, "the new addresses")
            wait_linked(hosts)
            first.cli("invite", check=True)


def main():
    checks = Checks()
    with Cluster(count=0, backend=Namespaces()) as site:
        for number, name in enumerate(("edge-a", "edge-b", "edge-c"), 11):
            host = site.add(name, number)
            move(host, number)
            for words in ("link add docker0 type bridge", "address add 172.17.0.1/16 dev docker0", "link set docker0 up"):
                host.run("ip", *words.split())
            host.start().wait_healthy()
        checks.nodes = site.nodes
        run(site.nodes, checks)
    checks.end()


if __name__ == "__main__":
    main()
