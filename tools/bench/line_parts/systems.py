"""Starling, NATS and Valkey behind one interface: an office that writes, and a shop that keeps a copy."""
import contextlib
import itertools
import json
import re
import socket
import time

from cluster import wait_until
from resp import ReplyError
from support import BIN, HarnessError, run
from wan_line import WanLine

ROUND_TRIP = 0.060  # NATS does not compress below 10 ms.
BYTES_PER_SECOND = 2_500_000
PIPELINE = 200
TIMEOUT = 240

free_numbers = itertools.count(10)  # For the addresses of hosts and routers.


def retry(attempt, what, interval=0.2):
    """Returns the first true result. A server that is starting or loading may refuse."""
    def quietly():
        with contextlib.suppress(OSError, ReplyError):
            return attempt()

    return wait_until(quietly, TIMEOUT, what, interval)


def version_of(program):
    return re.search(r"\d+\.\d+\.\d+", run(program, "--version").stdout)[0]


def starling_title():
    return f"Starling {version_of(BIN / 'starlingd')}"


class System:
    """Subclasses provide title(), start_office(), which sets `writer`, and start_shop()."""
    is_behind_nat = True

    def __init__(self, site, name):
        self.name, self.writer, self.other_shops = name, None, []
        self.office = site.add(f"{name}-office", next(free_numbers))
        self.shop = site.add(f"{name}-shop", next(free_numbers), is_behind_nat=self.is_behind_nat)
        self.line = WanLine(self.shop, ROUND_TRIP, BYTES_PER_SECOND)

    def write(self, commands):
        for batch in itertools.batched(commands, PIPELINE):
            self.writer.send(batch)
            for _ in batch:
                self.writer.receive()

    def write_at_shop(self, key):
        """Does nothing if the shop's copy is read-only."""

    def has_arrived(self, sets):
        newest = {key: value for _, key, value in sets[-1000:]}
        return self.shop.redis("MGET", *newest) == list(newest.values()) and self.shop.redis("DBSIZE") == self.office.redis("DBSIZE")

    def await_arrival(self, sets):
        retry(lambda: self.has_arrived(sets), lambda: f"the data at {self.shop.name}\n{self.shop.log_tail()}", interval=1)

    def reported_bytes(self):
        """The traffic according to the shop itself, if it counts packets."""
        return 0

    def credentials(self):
        key, certificate = self.office.folder / "key", self.office.folder / "certificate"
        if not key.exists():
            run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", key,
                "-out", certificate, "-subj", "/CN=office", "-addext", f"subjectAltName=IP:{self.office.address}")
        return key, certificate


class Starling(System):
    """Default settings. "star12" has twelve members, and each shop is behind its own router."""

    def __init__(self, site, name):
        super().__init__(site, name)
        self.members = int(re.search(r"\d*$", name)[0] or 2)
        self.other_shops = [site.add(f"{name}-shop{number}", next(free_numbers), is_behind_nat=self.is_behind_nat)
                            for number in range(2, self.members)]

    def title(self):
        return f"Starling, {self.members} members" if self.other_shops else starling_title()

    def start_office(self):
        self.writer = self.office.start().wait_healthy().connect(TIMEOUT)
        for shop in self.other_shops:
            self.start_invited(shop)
        for shop in self.other_shops:
            shop.wait_healthy()

    def start_shop(self):
        self.start_invited(self.shop)

    def start_invited(self, shop):
        shop.settings["peers.join"] = self.office.invitation()
        shop.start()

    def write_at_shop(self, key):
        self.shop.redis("SET", key, "1")

    def reported_bytes(self):
        members = self.shop.others() if self.shop.process else []
        return sum(member["traffic"]["bytes_in"] + member["traffic"]["bytes_out"] for member in members if "traffic" in member)


class StarlingInVpn(Starling):
    """Every host can reach every other, and each shop has a line of its own. The roles are set as the manual advises."""
    is_behind_nat = False

    def __init__(self, site, name):
        super().__init__(site, name)
        self.other_lines = [WanLine(shop, ROUND_TRIP, BYTES_PER_SECOND) for shop in self.other_shops]
        self.office.settings["peers.role"] = "hub"
        for shop in self.shop, *self.other_shops:
            shop.settings["peers.role"] = "spoke"


class Satellite(System):
    """The shop is a satellite that reads the whole database, as the NATS leaf node mirrors the whole bucket."""

    def title(self):
        return "Starling satellite"

    def start_office(self):
        self.writer = self.office.start().wait_healthy().connect(TIMEOUT)
        self.office.set_scope("shops", [""])

    def start_shop(self):
        self.shop.start(peers__join=self.office.satellite_invitation("shops"))


class Valkey(System):
    """A primary and its replica."""

    def title(self):
        return f"Valkey {version_of('valkey-server')}"

    def start(self, host, *options):
        key, certificate = self.credentials()
        host.launch("valkey-server", "--port", 0, "--tls-port", 6379, "--tls-cert-file", certificate, "--tls-key-file", key,
                    "--tls-ca-cert-file", certificate, "--tls-replication", "yes", "--protected-mode", "no",
                    "--unixsocket", host.socket_path, "--dir", host.folder / "data", "--appendonly", "yes", "--save", "", *options)
        retry(lambda: host.redis("PING"), f"the start of {host.name}")

    def start_office(self):
        self.start(self.office)
        self.writer = self.office.connect(TIMEOUT)

    def start_shop(self):
        self.start(self.shop, "--replicaof", self.office.address, 6379)


class NatsClient:
    """Translates Redis writes for a key-value bucket. Each field and each stream entry becomes a key."""

    def __init__(self, host, inbox, port=4222):
        with host.entered():
            self.socket = socket.create_connection(("127.0.0.1", port), TIMEOUT)
        self.reader, self.inbox, self.entry_ids = self.socket.makefile("rb"), f"_INBOX.{inbox}", itertools.count(1)
        self.socket.sendall(f'CONNECT {{"verbose":false}}\r\nSUB {self.inbox} 1\r\n'.encode())

    def publish(self, subject, payload):
        # The PONG answers the pings that receive() skips.
        self.socket.sendall(f"PONG\r\nPUB {subject} {self.inbox} {len(payload)}\r\n".encode() + payload + b"\r\n")

    def send(self, commands):
        for name, key, *arguments in commands:
            if name != "SET":
                key += f".{arguments[0] if name == 'HSET' else next(self.entry_ids)}"
            self.publish("$KV.data." + key.replace(":", ".").replace("+", "="), arguments[-1])

    def receive(self):
        while not (line := self.reader.readline()).startswith(b"MSG"):
            if not line or line.startswith(b"-ERR"):
                raise HarnessError(f"NATS has closed the connection: {line}")
        reply = json.loads(self.reader.read(int(line.split()[-1]) + 2))
        if "error" in reply:
            raise ReplyError(reply["error"])
        return reply

    def request(self, verb, stream, body=None):
        self.publish(f"$JS.API.STREAM.{verb}.{stream}", json.dumps(body).encode() if body else b"")
        return self.receive()


class Nats(System):
    """A leaf node that mirrors a JetStream key-value bucket."""
    BUCKET = {"name": "KV_data", "max_msgs_per_subject": 1, "storage": "file", "discard": "new", "allow_direct": True,
              "allow_rollup_hdrs": True, "deny_delete": True}
    ORIGIN = BUCKET | {"subjects": ["$KV.data.>"]}
    MIRROR = BUCKET | {"mirror": {"name": "KV_data", "external": {"api": "$JS.office.API"}}, "mirror_direct": True}

    def title(self):
        return f"NATS {version_of('nats-server')}"

    def tls(self):
        key, certificate = self.credentials()
        return {"cert_file": str(certificate), "key_file": str(key), "ca_file": str(certificate)}

    def start(self, host, domain, leafnodes, stream):
        config = {"server_name": domain, "listen": "127.0.0.1:4222", "ping_max": 10, "leafnodes": leafnodes,
                  "jetstream": {"store_dir": str(host.folder / "data"), "domain": domain}}
        (host.folder / "config").write_text(json.dumps(config, indent=1))
        host.launch("nats-server", "-c", host.folder / "config")
        client = retry(lambda: NatsClient(host, domain), f"the start of {host.name}")
        time.sleep(3)  # The leaf node connects, and chooses its compression by the round trip.
        client.request("CREATE", stream["name"], stream)
        return client

    def start_hub(self, stream):
        return self.start(self.office, "office", {"port": 7422, "tls": self.tls() | {"verify": True}}, stream)

    def start_leaf(self, stream):
        return self.start(self.shop, "shop", {"remotes": [{"url": f"tls://{self.office.address}:7422", "tls": self.tls()}]}, stream)

    def start_office(self):
        self.writer = self.start_hub(self.ORIGIN)

    def start_shop(self):
        self.reader = self.start_leaf(self.MIRROR)

    def has_arrived(self, sets):
        office, shop = (client.request("INFO", "KV_data")["state"] for client in (self.writer, self.reader))
        return all(office[field] == shop[field] for field in ("last_seq", "messages"))


def make_system(site, name):
    return {"nats": Nats, "satellite": Satellite, "valkey": Valkey}.get(name, Starling)(site, name)
