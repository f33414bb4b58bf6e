#!/usr/bin/env python3
"""IP traffic per minute between an office and a shop behind NAT, after the shop joins and during an outage.

    outage_traffic.py [--members 2 3 12] [--minutes 8]

The setup is that of line.py. During the outage the shop's line drops all packets, so each end sees the other as powered off.
With three or more members, the office is a hub and the shop is a spoke. The clusters run concurrently, for about 14 minutes.
"""
import argparse
import concurrent.futures
import json
import pathlib
import sys
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
import firewall  # noqa: E402
from cluster import Cluster  # noqa: E402
from line_parts.systems import Starling, retry  # noqa: E402
from line_parts.workloads import SETTLING_OF_STAR, sleep_until  # noqa: E402
from namespaces import BEHIND_NAT, NETWORK, Namespaces  # noqa: E402

JOIN_MINUTES = 3


class Meter:
    """Counts a host's traffic with `addresses`. Unlike WanLine, it includes packets that are dropped or sent to a private address."""

    def __init__(self, host, addresses):
        self.host = host
        host.iptables(f"-A INPUT -s {addresses}", f"-A OUTPUT -d {addresses}")

    def total_bytes(self):
        return sum(int(rule.split()[1]) for chain in ("INPUT", "OUTPUT")
                   for rule in self.host.run("iptables", "-w", "-nvxL", chain).stdout.splitlines()[2:])


class Scenario(Starling):
    def __init__(self, site, name):
        super().__init__(site, name)
        devices = json.loads(self.shop.router.run("ip", "-json", "-4", "address", "show", "dev", "wan").stdout)
        public_address = devices[0]["addr_info"][0]["local"]
        self.meters = {"office": Meter(self.office, f"{public_address},{BEHIND_NAT}"), "shop": Meter(self.shop, f"{NETWORK}.0/24")}

    def measure(self, what, begin, minutes):
        """Calls begin(), and prints the traffic at both ends for each of the following minutes."""
        totals = {end: [meter.total_bytes()] for end, meter in self.meters.items()}
        begin()
        began = time.monotonic()
        for minute in range(1, minutes + 1):
            sleep_until(began + 60 * minute)
            for end, meter in self.meters.items():
                totals[end].append(meter.total_bytes())
        for end, counts in totals.items():
            row = "".join(f"{(after - before) / 1000:7.1f}" for before, after in zip(counts, counts[1:]))
            print(f"{self.members:2} members, {what:6} at the {end:6} {row} kB/min\n", end="", flush=True)

    def wait_metered(self):
        retry(lambda: any(member["linked"] and member.get("metered") for member in self.shop.others()),
              f"a metered link at {self.shop.name}")

    def run(self, minutes):
        self.start_office()
        time.sleep(SETTLING_OF_STAR)
        self.measure("join", self.start_shop, JOIN_MINUTES)
        self.wait_metered()
        self.measure("outage", self.line.disconnect, minutes)


def silence_gateway():
    """On the internet, a packet to a private address usually gets no reply."""
    firewall.iptables("-A", "OUTPUT", "-p", "icmp", "-j", "DROP")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--members", nargs="+", type=int, default=[2, 3, 12])
    parser.add_argument("--minutes", type=int, default=8, help="length of the outage")
    options = parser.parse_args()
    with Cluster(count=0, backend=Namespaces()) as site:
        silence_gateway()
        scenarios = [Scenario(site, f"star{members}") for members in options.members]
        with concurrent.futures.ThreadPoolExecutor(len(scenarios)) as pool:
            list(pool.map(lambda scenario: scenario.run(options.minutes), scenarios))


if __name__ == "__main__":
    main()
