"""Three tills share a shop's metered line, with default settings. One of them, the gateway, carries the link to the office.
The others remain full members, and take over when it fails."""
import pathlib
import secrets
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, equal  # noqa: E402
from cluster import Cluster  # noqa: E402
from metered_fleet import MeteredFleet, add_line, cut_power, links_of, restore_power, warnings_of  # noqa: E402
from namespaces import Namespaces  # noqa: E402

ARTICLES, ARTICLE_BYTES = 1000, 1000


def await_gateway(fleet, office, tills):
    def gateways():
        return [till for till in tills if till.name in links_of(office)]

    fleet.wait_until(lambda: len(gateways()) == 1, 240, "one link between the shop and the office")
    return gateways()[0]


def check_list_crosses_once(fleet, office, line):
    prices = {f"price:{number}": secrets.token_bytes(ARTICLE_BYTES) for number in range(ARTICLES)}  # They do not compress.
    before = sum(line.traffic())
    with office.connect(60) as client:
        client.pipeline([("SET", key, price) for key, price in prices.items()])
    fleet.check_all(office)
    copies = (sum(line.traffic()) - before) / (ARTICLES * ARTICLE_BYTES)
    assert 1 <= copies < 1.6, f"the line has carried {copies:.2f} times the size of the list"
    for host in fleet.running():
        equal(host.redis("EXISTS", *prices), ARTICLES, f"prices at {host.name}")


def check_wait(writer, others):
    with writer.connect(120) as client:
        client.command("SET", f"awaited:{writer.name}", 1)
        equal(client.command("WAIT", len(others), 100_000), len(others), f"WAIT at {writer.name}")
    for host in others:
        equal(host.redis("GET", f"awaited:{writer.name}"), b"1", f"the write at {host.name}")


def check_message(publisher, subscriber):
    with subscriber.connect(60) as client:
        channel = f"{publisher.name}:{subscriber.name}"  # An earlier message may still be on its way.
        client.command("SUBSCRIBE", channel)
        publisher.redis("PUBLISH", channel, "news")
        equal(client.receive(), [b"message", channel.encode(), b"news"])


def main():
    checks = Checks()
    with Cluster(count=0, backend=Namespaces()) as site:
        office, first = site.add("office", 11), site.add("till1", 12, is_behind_nat=True)
        tills = [first, site.add("till2", beside=first), site.add("till3", beside=first)]
        kiosk = site.add("kiosk", 13, is_behind_nat=True)
        line = add_line(first)
        add_line(kiosk)
        checks.nodes, fleet = site.nodes, MeteredFleet(site)
        fleet.start()
        fleet.wait_replicated(fleet.write_everywhere("first"), 60)

        gateway = await_gateway(fleet, office, tills)
        hidden = next(till for till in tills if till is not gateway)
        pairs = [(hidden, office), (office, hidden), (hidden, kiosk), (kiosk, hidden)]
        with checks.case("a new price list crosses the line once"):
            check_list_crosses_once(fleet, office, line)
        with checks.case("check --all succeeds on both sides of the gateway"):
            for host in hidden, kiosk:
                host.redis("SET", f"checked:{host.name}", 1)
                fleet.check_all(host)
        with checks.case("WAIT counts the members on the other side"):
            for writer in hidden, office, kiosk:
                check_wait(writer, [host for host in site.nodes if host is not writer])
        with checks.case("messages pass the gateway in both directions"):
            for publisher, subscriber in pairs:
                check_message(publisher, subscriber)
        with checks.case("none of this has opened another link, and doctor finds nothing wrong"):
            equal(links_of(office), {gateway.name, kiosk.name}, "links of the office")
            fleet.fast.sleep(site, 120)  # Some warnings need links of this age.
            for host in site.nodes:
                equal(warnings_of(host), [], f"warnings of {host.name}")
        for host, peer in pairs:
            with checks.case(f"{host.name} compares its keys with {peer.name}"):
                summary, entries = host.diff(peer.name)
                assert summary["equal"], (summary, entries)

        gateway = await_gateway(fleet, office, tills)
        keys = ["last sale"]
        with checks.case("another till takes over when the gateway loses power, and no write is lost"):
            hidden = next(till for till in tills if till is not gateway)
            hidden.redis("SET", "last sale", 1)
            cut_power(gateway)
            keys += fleet.write_everywhere("outage")
            fleet.wait_replicated(keys, 90)
            await_gateway(fleet, office, [till for till in tills if till is not gateway])
        with checks.case("the former gateway catches up, and the shop still has one link"):
            restore_power(gateway)
            fleet.wait_replicated([*keys, *fleet.write_everywhere("return")], 60)
            await_gateway(fleet, office, tills)
            fleet.check_all(office)
    checks.end()


main()
