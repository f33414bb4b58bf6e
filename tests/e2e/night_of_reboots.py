#!/usr/bin/env python3
"""A fleet during a night of reboots. Not part of `tools/dev test all`, since it takes half an hour:

    tools/dev run -- sh -c 'PYTHONPATH=tools/harness python3 tools/harness/isolate.py -- python3 tests/e2e/night_of_reboots.py'

Every second host is in a shop of its own: behind a router with NAT, with the same private address as all others there. For
three hosts UDP is blocked. One after another, in random order, all hosts reboot, and each of them gets its address from DHCP
some time after its node has started. In the morning all hosts must be one cluster with equal data, and no host may have
written more than one line a minute into its log, but for those of its own start.

--hosts N, --pause SECONDS between two reboots, --seed N (printed), --new-addresses: DHCP gives hosts with public addresses
another one. With --pause 20 it takes ten minutes; the hosts may then write as many lines as with the usual pauses.
"""
import argparse
import pathlib
import random
import signal
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from cluster import Cluster  # noqa: E402
from namespaces import NETWORK, Namespaces  # noqa: E402

PAUSE = 120  # Seconds between two reboots.


def reboot(host, dice, used):
    """Power off or shutdown, then the node starts before the host has an address."""
    host.kill(dice.choice([signal.SIGKILL, signal.SIGTERM]))
    host.set_address(None)
    time.sleep(dice.uniform(2, 10))
    before = len(host.log().splitlines())
    host.start()
    time.sleep(dice.uniform(0, 40))  # DHCP is late.
    if used is not None and not host.router:
        host.address = f"{NETWORK}.{next(last for last in range(30, 90) if last not in used)}"
        used.add(int(host.address.rpartition('.')[2]))
    host.set_address(host.address, host.gateway)
    time.sleep(10)
    host.lines_of_starts += len(host.log().splitlines()) - before


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--hosts", type=int, default=10)
    parser.add_argument("--pause", type=float, default=PAUSE)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 30))
    parser.add_argument("--new-addresses", action="store_true")
    options = parser.parse_args()
    dice = random.Random(options.seed)
    print("seed", options.seed, flush=True)
    with Cluster(count=0, backend=Namespaces()) as site:
        hosts = [site.add(f"host-{index}", 10 + index, is_behind_nat=index % 2 == 1) for index in range(options.hosts)]
        blocked = dice.sample(hosts, min(3, len(hosts)))
        for host in blocked:
            host.iptables("-A INPUT -i eth0 -p udp -j DROP")
        print("behind NAT:", [host.name for host in hosts if host.router], "without UDP:",
              sorted(host.name for host in blocked), flush=True)
        failures = night(hosts, options, dice)
        for host in hosts if failures else []:
            print(f"--- {host.name}\n{host.log_tail(30)}")
    print("the hosts are one cluster, equal and quiet" if not failures else "\n".join(failures))
    sys.exit(bool(failures))


def night(hosts, options, dice):
    failures = []
    for host in hosts:
        host.start().wait_healthy()
    line = hosts[0].cli("invite", "--uses", len(hosts), check=True).stdout.split()[0]
    for host in hosts[1:]:
        host.cli("join", line, check=True)
    time.sleep(60)
    for host in hosts:
        host.lines_of_starts = len(host.log().splitlines())
    began = time.monotonic()
    used = set(range(10, 10 + len(hosts))) if options.new_addresses else None
    for number, host in enumerate(dice.sample(hosts, len(hosts))):
        reboot(host, dice, used)
        for writer in hosts:
            writer.cli("set", f"night:{number}:{writer.name}", "v")
        print(f"{time.monotonic() - began:6.0f} s  {host.name} has rebooted", flush=True)
        time.sleep(options.pause)
    minutes = (time.monotonic() - began) / 60
    lines_max = minutes + len(hosts) * (PAUSE - options.pause) / 60
    for host in hosts:
        lines = len(host.log().splitlines()) - host.lines_of_starts
        done = host.cli("check", "--all", "--within", "60s")
        members = 1 + sum(other["in_roster"] for other in host.others())
        print(f"{host.name}: {lines / minutes:.2f} lines a minute, {members} members", *done.stdout.strip().splitlines(),
              sep="\n    ", flush=True)
        if lines > lines_max:
            failures.append(f"{host.name} has written {lines} lines in {minutes:.0f} minutes")
        if done.returncode or members != len(hosts):
            failures.append(f"{host.name} is not equal with all others, or lacks members")
    return failures


if __name__ == "__main__":
    main()
