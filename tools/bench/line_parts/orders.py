"""The other direction: the shop adds orders to a stream, and the office collects them."""
import time

from line_parts.systems import TIMEOUT, Nats, System, retry, starling_title
from line_parts.workloads import SETTLING, Workloads

ROW = ("order of 100 B from a satellite or leaf, 1/s", "bytes/write")
BYTES_MAX = 450


class SendingSatellite(System):
    def title(self):
        return starling_title()

    def start_both(self):
        self.office.start().wait_healthy().set_scope("shops", ["price:"], more=("--send", "events"))
        self.shop.start(peers__join=self.office.satellite_invitation("shops")).wait_satellite()
        self.writer = self.shop.connect(TIMEOUT)

    def have_all_arrived(self):
        return self.office.redis("XLEN", "events") == self.shop.redis("XLEN", "events")


class SourcingNats(Nats):
    """The leaf node has a stream of its own, which is a source of the office's."""

    def start_both(self):
        self.reader = self.start_hub({"name": "events", "sources": [{"name": "events", "external": {"api": "$JS.shop.API"}}]})
        self.writer = self.start_leaf({"name": "events", "subjects": ["events"]})

    def write(self, commands):
        for *_, payload in commands:
            self.writer.publish("events", payload)
            self.writer.receive()

    def have_all_arrived(self):
        office, shop = (client.request("INFO", "events")["state"]["messages"] for client in (self.reader, self.writer))
        return office == shop


class OrderTraffic(Workloads):
    def measure(self):
        self.system.start_both()
        self.send_order()
        self.await_orders()
        self.system.line.disconnect()  # As in lose_packets().
        self.send_order()
        time.sleep(1)
        self.system.line.reconnect()
        self.await_orders()
        time.sleep(SETTLING)
        self.write_steadily(ROW[0], "XADD", 100, 1)
        self.await_orders()
        return self.results

    def send_order(self):
        self.system.write([self.values.command("XADD", 100)])

    def await_orders(self):
        retry(self.system.have_all_arrived, f"the orders at {self.system.office.name}")


SENDERS = {"starling": SendingSatellite, "nats": SourcingNats}
