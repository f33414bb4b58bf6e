#!/usr/bin/env python3
"""A cluster in which nodes have links to some members only, each host with a network of its own.

    test_large_cluster.py [--nodes 12] [--measure]

All hosts join with one invitation. Under load one is killed, one is frozen, half of them are cut off, and all restart in
turn. No acknowledged write may be lost. --measure also compares traffic and times with those of the simulator; with
--nodes 25 that takes six minutes.
"""
import argparse
import concurrent.futures
import contextlib
import itertools
import json
import pathlib
import re
import subprocess
import threading
import time

from cluster import Cluster, wait_until
from namespaces import Namespaces
from support import BIN

ETHERNET_HEAD = 14


def counter(host, name):
    return next(one["value"] for one in json.loads(host.redis("STARLING", "METRICS"))["figures"] if one["name"] == f"counters.{name}")


def links(host):
    return sum(member["linked"] for member in host.others())


def wait_for_states(hosts, alive, timeout=90):
    """Until each of `hosts` takes exactly the members `alive` for alive."""
    def differences():
        for host in hosts:
            seen = {member["name"] for member in host.others() if member["state"] in ("alive", "suspect")}
            if wrong := seen ^ ({one.name for one in alive} - {host.name}):
                yield host.name, wrong
    wait_until(lambda: not any(differences()), timeout, lambda: f"the states of members: {list(differences())}", interval=0.3)


class Load(threading.Thread):
    """Writes new keys on all hosts in turn, and remembers those that were acknowledged as durable."""

    def __init__(self, hosts):
        super().__init__(daemon=True)
        self.hosts, self.written, self.is_over = hosts, {}, threading.Event()

    def run(self):
        for number, host in enumerate(itertools.cycle(self.hosts)):
            if self.is_over.wait(0.2):
                return
            with contextlib.suppress(Exception), host.connect() as connection:
                connection.command("STARLING", "ACK", "durable")
                if connection.command("SET", f"load:{number}", host.name) in ("OK", b"OK"):
                    self.written[f"load:{number}"] = host.name.encode()


def sent_by(hosts):
    """Bytes of IP packets."""
    total = 0
    for host in hosts:
        line = next(line for line in pathlib.Path(f"/proc/{host.holder.pid}/net/dev").read_text().splitlines() if "eth0" in line)
        sent, packets = map(int, line.split(":")[1].split()[8:10])
        total += sent - ETHERNET_HEAD * packets
    return total


def simulated(scene, nodes, name):
    text = subprocess.run([BIN / "starling_sim", "--scene", scene, "--nodes", str(nodes)], capture_output=True, text=True).stdout
    return float(re.search(re.escape(name) + r"\D+([\d.]+)", text)[1])


def measure(hosts):
    """Returns the names of the figures that differ from the simulator's by more than a fifth."""
    count = len(hosts)
    time.sleep(90)  # Links that were needed only while the cluster grew are closed after a minute.
    real = [("idle", "links of a node: mean", sum(map(links, hosts)) / count)]
    before = sent_by(hosts)
    time.sleep(40)
    real.append(("idle", "a node sends, with all headers", (sent_by(hosts) - before) / count / 40))

    def write(first, writes):
        began = time.monotonic()
        for number in range(writes):
            time.sleep(max(0, began + number / 10 - time.monotonic()))
            hosts[number % min(20, count)].redis("SET", f"key:{first + number:08}", "v" * 100)

    def received():
        return sum(counter(host, "rumours_applied") + counter(host, "rumours_known") for host in hosts)
    before = sent_by(hosts)
    write(0, 20)
    first = received()
    write(20, 180)
    real.append(("writes", "a node sends, with all headers", (sent_by(hosts) - before) / count / 20))
    real.append(("writes", "copies that a node receives, from a writer's second record on", (received() - first) / 180 / (count - 1)))

    times = []
    for victim in hosts[-5:]:
        victim.iptables("-A INPUT -j DROP", "-A OUTPUT -j DROP")  # As if it had lost power.
        began = time.monotonic()
        others = [host for host in hosts if host is not victim]
        wait_for_states(others, others)
        times.append(time.monotonic() - began)
        victim.kill()
        victim.iptables("-F")
        victim.start().wait_healthy()
        wait_for_states(hosts, hosts)
        wait_until(lambda: links(victim) >= 4, 60, "the links of a host that has returned")
    real.append(("deaths", "a dead node is known to all after: longest of five", max(times)))

    wrong = []
    for scene, name, value in real:
        expected = simulated(scene, count, name)
        print(f"{scene:7} {name:62} real {value:8.2f}   simulated {expected:8.2f}   {value / expected:.2f} x")
        if not 0.8 <= value / expected <= 1.2:
            wrong.append(name)
    return wrong


def use_it(hosts):
    """What applications and operators do reaches members that are no neighbours."""
    # Links from the time of joining stay for a minute. A host that has many could soon have all.
    wait_until(lambda: min(map(links, hosts)) <= 8, 120, "a host with few links", interval=0.5)
    here = min(hosts, key=links)
    wait_until(lambda: any(member["distant"] for member in here.others()), 90, "a member that is no neighbour", interval=0.2)
    name = next(member["name"] for member in here.others() if member["distant"])
    there = next(host for host in hosts if host.name == name)
    with there.connect() as subscriber:
        subscriber.command("SUBSCRIBE", "news")
        here.redis("SET", "story", "written")
        here.redis("PUBLISH", "news", "story")
        assert subscriber.receive() == [b"message", b"news", b"story"]
    assert there.redis("GET", "story") == b"written", "a message follows the writes before it"
    with here.connect(7) as connection:
        connection.command("SET", "awaited", 1)
        before = links(here)
        holders = connection.command("WAIT", len(hosts) - 1, 3_600_000)  # It must not wait for the others.
        assert 2 <= min(before, links(here)) <= holders < len(hosts) - 1, f"WAIT counts the {before} neighbours: {holders}"
    listed = here.cli("members", "--name", name).stdout
    assert name in listed and len(listed.splitlines()) <= 2, listed
    assert here.cli("members", "--state", "dead").returncode == 1
    assert all(member["release"] for member in here.others())

    there.cli("node", "freeze", check=True)
    here.redis("SET", "missed", 1)

    def check_names_it():  # Gossip has to bring the news of the freeze.
        checked = here.cli("check", "--all", "--within", "10s")
        assert checked.returncode == 1, checked.stdout
        return re.search(name + r"\s+differs.*frozen", checked.stdout)

    wait_until(check_names_it, 30, lambda: here.cli("check", "--all", "--within", "10s").stdout)
    assert f"{name} reported a problem: frozen" in here.cli("doctor").stdout
    told = here.cli("why", "missed")
    assert told.returncode == 1 and re.search(name + r"\s.*missing, frozen", told.stdout), told.stdout
    assert f"and {len(hosts) - 4} more" in told.stdout, told.stdout

    def survey_all():  # A survey waits three seconds, which some member can miss on a busy machine.
        done = here.cli("cluster", "survey")
        return f"{len(hosts)} of {len(hosts)} members" in done.stdout and done

    surveyed = wait_until(survey_all, 30, "a survey that all members answer", interval=1)
    assert surveyed.returncode == 0, surveyed.stdout
    assert re.search(r"^keys .*  " + name, surveyed.stdout, re.MULTILINE), surveyed.stdout
    print(told.stdout + surveyed.stdout)
    compared = here.cli("diff", name, "--prefix", "missed")
    assert compared.returncode == 1 and "missed" in compared.stdout, compared.stdout + compared.stderr
    return there


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", type=int, default=12)
    parser.add_argument("--measure", action="store_true")
    options = parser.parse_args()
    with Cluster(count=0, backend=Namespaces()) as site, concurrent.futures.ThreadPoolExecutor(8) as pool:
        hosts = [site.add(f"shop-{number:02}", 11 + number) for number in range(options.nodes)]
        list(pool.map(lambda host: host.start().wait_healthy(), hosts))
        line = hosts[0].cli("invite", "--uses", len(hosts) - 1, check=True).stdout.split()[0]
        list(pool.map(lambda host: host.cli("join", line, check=True), hosts[1:]))
        wait_for_states(hosts, hosts)
        wrong = measure(hosts) if options.measure else []

        load = Load(hosts)
        load.start()
        hosts[1].kill()
        rest = [host for host in hosts if host is not hosts[1]]
        wait_for_states(rest, rest)
        hosts[1].start().wait_healthy()
        sides = hosts[::2], hosts[1::2]
        for host in sides[0]:
            host.iptables(*(f"-A {way} {end} {other.address} -j DROP" for other in sides[1] for way, end in (("INPUT", "-s"), ("OUTPUT", "-d"))))
        for side in sides:
            wait_for_states(side, side, timeout=150)
        for host in sides[0]:
            host.iptables("-F")
        wait_for_states(hosts, hosts)
        for host in hosts:
            host.stop()
            host.start().wait_healthy()
        wait_for_states(hosts, hosts)
        wait_until(lambda: all(links(host) >= 2 and all(member["state"] == "alive" for member in host.others()) for host in hosts),
                   60, "links of all hosts after their restarts", interval=0.3)
        frozen = use_it(hosts)
        wait_until(lambda: len(load.written) > 100, 60, "100 acknowledged writes")
        load.is_over.set()
        load.join()
        frozen.cli("node", "thaw", check=True)

        checked = hosts[-1].cli("check", "--all", "--within", "60s")
        assert checked.returncode == 0, checked.stdout
        for host in hosts:
            assert host.redis("MGET", *load.written) == list(load.written.values()), f"{host.name} lacks a write"
            assert counter(host, "protocol_errors") == 0, host.log_tail()
        print(f"{checked.stdout.strip()}; all {len(load.written)} acknowledged writes are on all hosts")
        assert not wrong, f"the simulator is wrong about: {wrong}"


if __name__ == "__main__":
    main()
