"""Starling in networks other than a star with one host per shop. Each measure() returns {(workload, unit): amount}."""
import json
import secrets
import time

from line_parts.systems import TIMEOUT, Starling, StarlingInVpn, free_numbers, retry
from line_parts.workloads import AFTERMATH, MONTH, SETTLING, SETTLING_OF_STAR, Workloads
from shifted_clock import Clock, Timeline

ARTICLES = 20_000

# In seconds.
HOUR = 3600
TICK, TICK_PAUSE = 0.25, 0.005  # Skipped and real time.
ATTEMPT_ENDS_AFTER = 0.2  # A silence of several round trips.


class Vpn(Workloads):
    def __init__(self, site, index):
        super().__init__(StarlingInVpn(site, "vpn7"), index)

    def measure(self):
        self.start(fills=False)
        self.stay_idle("VPN, idle")
        self.system.writer = self.system.shop.connect(TIMEOUT)
        self.write_steadily("VPN, SET of 100 B at a gateway, 1/s", "SET", 100, 1)
        return self.results


class Tills(Workloads):
    """The rows for one till show what it costs to send the data once."""

    def __init__(self, site, index):
        super().__init__(Starling(site, "tills"), index)
        self.tills = [self.system.shop]
        self.new_tills = [site.add(f"tills-shop{letter}", next(free_numbers), beside=self.system.shop) for letter in "bc"]

    def measure(self):
        self.system.start_office()
        self.write_price_list()
        time.sleep(SETTLING)
        with self.measured("one till, first sync"):
            self.system.start_shop()
            self.await_price_list()
        time.sleep(SETTLING)
        self.change_price_list("one till, new price list")
        with self.measured("second and third till, first syncs"):
            for till in self.new_tills:
                self.tills.append(till)
                self.system.start_invited(till)
                self.await_price_list()
        time.sleep(SETTLING_OF_STAR)
        self.stay_idle("three tills, idle")
        self.change_price_list("three tills, new price list")
        return self.results

    def write_price_list(self):
        self.prices = {f"price:{number:06}": self.values.price() for number in range(ARTICLES)}
        self.system.write(("SET", key, price) for key, price in self.prices.items())

    def await_price_list(self):
        for till in self.tills:
            retry(lambda: till.redis("MGET", *self.prices) == list(self.prices.values()), f"the prices at {till.name}", interval=1)
        time.sleep(AFTERMATH)

    def change_price_list(self, workload):
        with self.measured(workload):
            self.write_price_list()
            self.await_price_list()


class RefusedHost(Workloads):
    """A spare has a token that was revoked, and nobody switches it off."""

    def __init__(self, site, index):
        super().__init__(Starling(site, "refused"), index)
        self.office, self.spare = self.system.office, self.system.shop
        self.timeline = Timeline(self.office.folder)
        self.office.wrapper = self.spare.wrapper = self.timeline.wrapper(Clock(self.office.folder))

    def measure(self):
        self.system.start_office()
        self.spare.start(peers__token=self.revoked_token(), peers__seeds=[self.office.peer_address])
        retry(lambda: "is revoked" in self.spare.log(), lambda: f"the refusal of the spare\n{self.spare.log_tail()}")
        self.pass_time(HOUR)
        with self.measured("refused host", "MB/month", 1e6 * 2 * HOUR / MONTH):
            self.pass_time(2 * HOUR)
        return self.results

    def revoked_token(self):
        token, path = secrets.token_hex(32), self.office.folder / "token"
        path.touch(0o600)
        path.write_text(token)
        self.office.cli("cluster", "token", "add", path, check=True)
        [added] = json.loads(self.office.cli("cluster", "token", "list", "--json", check=True).stdout)["tokens"]
        self.office.cli("cluster", "token", "revoke", added["id"], check=True)
        return token

    def pass_time(self, seconds):
        """Skips only the pauses. Each attempt runs in real time, so that it does not time out."""
        until, traffic = self.timeline.now() + seconds, None
        with self.office.connect(TIMEOUT) as office, self.spare.connect(TIMEOUT) as spare:
            while self.timeline.now() < until:
                while traffic != (traffic := self.system.line.traffic()):
                    time.sleep(ATTEMPT_ENDS_AFTER)
                self.timeline.skip(TICK)
                for client in office, spare:
                    client.pipeline([("PING",)])  # Any reply shows that the node has seen the new time.
                time.sleep(TICK_PAUSE)


NETWORKS = {"vpn": Vpn, "tills": Tills, "refused": RefusedHost}
