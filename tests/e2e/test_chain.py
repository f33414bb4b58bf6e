"""Four hosts reach only their neighbours. The two ends stay alive for each other, and `check` and WAIT span the chain."""
import itertools
import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from cluster import Cluster, wait_until  # noqa: E402
from namespaces import Namespaces  # noqa: E402
from timing import timed  # noqa: E402


def view_of(host, other):
    return next(one for one in host.others() if one["name"] == other.name)


def main():
    with Cluster(count=0, backend=Namespaces()) as site:
        hosts = [site.add(name, 11 + at).start().wait_healthy() for at, name in enumerate("abcd")]
        first, last = hosts[0], hosts[-1]
        for host in hosts[1:]:
            host.join(first)
        wait_until(lambda: all(len(host.others()) == 3 for host in hosts), 60, "four members")
        for (one, host), (other, peer) in itertools.permutations(enumerate(hosts), 2):
            if abs(one - other) > 1:
                host.iptables(f"-A INPUT -s {peer.address} -j DROP")
        wait_until(lambda: not view_of(first, last)["linked"] and not view_of(last, first)["linked"], 60, "the end of the links")
        for host in first, last, first:
            with host.connect(120) as connection:
                connection.command("SET", "writer", host.name)
                assert connection.command("WAIT", 3, 100_000) == 3
            host.cli("check", "--all", "--within", "100s", check=True)
        deaths = [line for host in hosts for line in host.log().splitlines() if "-> dead" in line]
        timed(not deaths, f"false deaths: {deaths}")
        last.stop()
        wait_until(lambda: view_of(first, last)["state"] in ("left", "dead"), 90, "news from the far end")


main()
