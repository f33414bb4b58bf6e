"""What deploy/manual/operations/network.md says about ports, directions and sizes, on hosts behind real firewalls and routers. What it says
about addresses is in test_addresses.py.

Needs the right to make network namespaces.

Packages: nftables
"""
import collections
import os
import pathlib
import re
import socket
import sys
import threading
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from capture import peer_frames  # noqa: E402
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from namespaces import BEHIND_NAT, NETWORK, Namespaces  # noqa: E402
from procedures import code_of  # noqa: E402
from timing import timed  # noqa: E402

TIMEOUT = 60
Packet = collections.namedtuple("Packet", "at source destination is_tcp is_syn is_fragment size payload")
checks = Checks()


def record(cable, packets):
    for frame in peer_frames(lambda: False, cable):
        if frame[12:14] != b"\x08\x00" or frame[23] not in (socket.IPPROTO_TCP, socket.IPPROTO_UDP):
            continue
        is_tcp, size = frame[23] == socket.IPPROTO_TCP, int.from_bytes(frame[16:18])
        packets.append(Packet(time.monotonic(), socket.inet_ntoa(frame[26:30]), socket.inet_ntoa(frame[30:34]), is_tcp,
                              is_tcp and frame[47] & 0x12 == 0x02, bool(frame[20] & 0x20), size,
                              size - 20 - (frame[46] // 16 * 4 if is_tcp else 8)))


def listening(host):
    """The sockets of a host that wait for others, without the addresses that stand for all."""
    rows = (line.split() for line in host.run("ss", "-Hlntu").stdout.splitlines())
    return {(row[0], re.sub(r"^(\*|0.0.0.0|\[::\]):", ":", row[4])) for row in rows}


def close_all_but_the_documented(host):
    host.run("nft", "add table inet filter; add chain inet filter input { type filter hook input priority 0; policy drop; }; "
                    "add rule inet filter input iif lo accept; add rule inet filter input ct state established accept")
    rules = code_of("network.md", "Ports").splitlines()
    equal(len(rules), 2, "rules on the page")
    for rule in rules:
        host.run(*rule.split())


def travels(writer, reader, size=10):
    key, value = f"from:{writer.name}", os.urandom(size)
    writer.redis("SET", key, value)
    wait_until(lambda: reader.redis("GET", key) == value, TIMEOUT, f"a value of {writer.name} on {reader.name}", 0.1)


def run(site):
    hub, near = site.add("hub", 11), site.add("near", 12)
    shops = [site.add(f"shop-{number}", number, is_behind_nat=True) for number in (21, 22)]
    hub.settings |= {"peers.metered": "none"}  # Otherwise datagrams stop once the shops are found to be spokes.
    packets = []
    threading.Thread(target=record, args=(hub.cable, packets), daemon=True).start()
    for host in site.nodes:
        host.start().wait_healthy()

    def wait_for_packets(count, what, is_meant):
        begin = len(packets)
        return wait_until(lambda: len(found := list(filter(is_meant, packets[begin:]))) >= count and found, TIMEOUT, what, 0.2)

    with checks.case("other hosts reach port 7381, and no other"):
        equal(listening(hub), {("tcp", ":7381"), ("udp", ":7381"), ("tcp", "127.0.0.1:7379"), ("tcp", "127.0.0.1:7380")})
    with checks.case("the two rules of the page are enough, and two members keep one connection"):
        for host in (hub, near):
            close_all_but_the_documented(host)
        near.join(hub)
        travels(hub, near)
        wait_until(lambda: len(hub.run("ss", "-Htn", "state", "established").stdout.splitlines()) == 1, TIMEOUT, "one", 0.2)
    with checks.case("hosts behind NAT dial a hub, and exchange data through it"):
        for shop in shops:
            shop.join(hub)
        travels(shops[0], shops[1])
        travels(shops[1], shops[0])
    with checks.case("an idle link has packets often enough for a router that forgets after 30 s"):
        idle = wait_for_packets(3, "frames", lambda one: one.is_tcp and one.payload and one.source == f"{NETWORK}.21")
        timed(max(b.at - a.at for a, b in zip(idle, idle[1:])) < 15, idle)
    with checks.case("datagrams pass NAT without a rule"):
        wait_for_packets(3, "datagrams", lambda one: not one.is_tcp and one.destination == f"{NETWORK}.21")
        equal([one["udp_blocked"] for one in shops[0].others() if one["name"] == "hub"], [False])
    with checks.case("members reports the traffic that a carrier would count"):
        def amounts():
            traffic = next(one["traffic"] for one in hub.others() if one["name"] == "shop-21")
            return (traffic["bytes_in"], sum(one.size for one in packets if one.source == f"{NETWORK}.21"),
                    traffic["bytes_out"], sum(one.size for one in packets if one.destination == f"{NETWORK}.21"))

        def errors():
            reported_in, seen_in, reported_out, seen_out = (now - then for now, then in zip(amounts(), before))
            return abs(reported_in / seen_in - 1), abs(reported_out / seen_out - 1)

        before = amounts()
        travels(hub, shops[0], 200_000)
        travels(shops[0], hub, 100_000)
        wait_until(lambda: max(errors()) < 0.03, TIMEOUT, lambda: f"an error below 3 %, not {errors()}", 0.2)
    with checks.case("a tunnel that drops packets above 1,200 bytes carries a large value"):
        near.iptables("-A INPUT -i eth0 -m length --length 1201:65535 -j DROP")
        travels(hub, near, 500_000)
    with checks.case("without UDP the members stay equal, and doctor names the protocol"):
        near.iptables("-A INPUT -i eth0 -p udp -j DROP")
        wait_until(lambda: "UDP does not reach" in near.cli("doctor").stdout, TIMEOUT, "the finding", 1)
        travels(hub, near)
        near.cli("check", "--all", "--within", f"{TIMEOUT}s", check=True)
    with checks.case("a member that is away is dialled again and again, and looked for with beacons of 22 bytes"):
        near.kill()
        wait_for_packets(4, "dials", lambda one: one.is_syn and one.destination == near.address)
        equal(wait_until(lambda: {one.payload for one in packets if one.destination == f"{NETWORK}.255"}, TIMEOUT,
                         "a beacon", 0.2), {22})
    with checks.case("no packet had more than 1,200 bytes, and none was a fragment"):
        equal([one for one in packets if one.size > 1200 or one.is_fragment], [])
    with checks.case("another port, behind a router that forwards it: listen and advertise"):
        inner, outer = site.add("inner", 31, is_behind_nat=True), site.add("outer", 32, is_behind_nat=True)
        inner.settings |= {"peers.listen": "0.0.0.0:9000", "peers.advertise": f"{NETWORK}.31:9001"}
        inner.router.iptables(*(f"-t nat -A PREROUTING -i wan -p {protocol} --dport 9001 -j DNAT --to {BEHIND_NAT}:9000"
                                for protocol in ("tcp", "udp")))
        outer.start().wait_healthy().join(inner.start().wait_healthy())
        contains(listening(inner), ("tcp", ":9000"), ("udp", ":9000"))
        travels(inner, outer)


with Cluster(count=0, backend=Namespaces()) as hosts:
    checks.nodes = hosts.nodes
    run(hosts)
checks.end()
