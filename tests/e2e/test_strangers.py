"""A host without an invitation attacks the members of a cluster, which authenticate each other: recorded, changed, repeated and
random greetings and datagrams, and 1,000 connections a second. No id changes, no write is refused, nothing of what it says is
shown, members still link, and clients hardly notice. The whole attack, by hand: --seconds 600 --nodes 5."""
import argparse
import collections
import contextlib
import itertools
import multiprocessing
import os
import pathlib
import random
import select
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import threading
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from node import PEER_PORT  # noqa: E402
from timing import stretched, timed  # noqa: E402

ADDRESS = "127.0.0.200"  # Of the stranger. Each host gets few handshakes, so the many connections come from the next one.
NEXT_ADDRESS = "127.0.0.201"
HIDDEN = (b"pwned!", b"evil.example")  # Its words; as long as the parts of a greeting that they replace.
REFUSAL = f"no link to {ADDRESS}: its key"
CONNECTIONS_PER_SECOND = 1000
PROCESSORS = sorted(os.sched_getaffinity(0))
checks = Checks()
options = argparse.ArgumentParser()
options.add_argument("--seconds", type=float, default=6)
options.add_argument("--nodes", type=int, default=3)
options.add_argument("--seed", type=int, default=1)
options = options.parse_args()
is_long = options.seconds >= 60  # Nothing else runs beside it.


class Work(threading.Thread):
    """Calls step() until it is stopped. Its first error is raised by stop()."""

    def __init__(self, step):
        super().__init__(daemon=True)
        self.step, self.steps, self.failure, self.ends = step, 0, None, threading.Event()
        self.start()

    def run(self):
        try:
            while not self.ends.is_set():
                self.step()
                self.steps += 1
        except Exception as error:  # Reported by stop().
            self.failure = error

    def stop(self):
        self.ends.set()
        self.join(30)
        assert not self.is_alive() and self.failure is None, repr(self.failure)
        return self.steps


# ---- the stranger --------------------------------------------------------------------------------
class Stranger:
    """Has a key of its own, and speaks TLS as members do."""

    def __init__(self, folder, nodes):
        self.key, self.certificate = folder / "key.pem", folder / "certificate.pem"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ML-DSA-65", "-nodes", "-subj", "/CN=stranger", "-days", "2",
                        "-keyout", self.key, "-out", self.certificate], check=True, capture_output=True)
        self.nodes, self.chance = nodes, random.Random(options.seed)
        self.greetings = {}  # Recorded, by node.
        self.datagrams = collections.deque(maxlen=2000)  # Recorded between members.
        self.open = collections.deque()
        self.udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.udp.bind((ADDRESS, 0))
        self.wire = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_UDP)
        self.wire.settimeout(0.1)
        self.begun, self.connections = None, 0

    def introduce(self):
        """Talks to a member until that has refused its key. Few of the random conversations get so far."""
        def is_refused(node):
            self.converse(node, lambda greeting: [greeting.replace(b"edge-a", HIDDEN[0])] * 2)
            return REFUSAL in node.log()

        wait_until(lambda: is_refused(self.nodes[0]), 30, "a refusal")

    def greet(self):
        self.converse(self.chance.choice(self.nodes),
                      lambda greeting: [self.answer(greeting) for _ in range(self.chance.choice((1, 1, 20)))])

    def converse(self, node, answers_to):
        """Reads the greeting of a member, and answers with those that it has made of it."""
        process = subprocess.Popen(
            ["openssl", "s_client", "-connect", node.peer_address, "-bind", ADDRESS, "-quiet", "-ign_eof",
             "-groups", "X25519MLKEM768", "-enable_server_rpk", "-enable_client_rpk", "-cert", self.certificate, "-key", self.key],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, bufsize=0)
        try:
            if greeting := self.read_frame(process.stdout):
                self.greetings[node.name] = greeting
                for answer in answers_to(greeting):
                    process.stdin.write(struct.pack("<I", len(answer)) + answer)
                select.select([process.stdout], [], [], 1)  # A refusal, or the end.
        except BrokenPipeError:
            pass
        finally:
            process.kill()
            process.communicate()

    @staticmethod
    def read_frame(stream):
        data = b""
        while len(data) < 4 or len(data) < 4 + struct.unpack_from("<I", data)[0]:
            if not select.select([stream], [], [], 2)[0] or not (part := stream.read(65536)):
                return None  # Refused: strangers get few handshakes.
            data += part
        return data[4:4 + struct.unpack_from("<I", data)[0]]

    def answer(self, greeting):
        recorded = self.chance.choice([*self.greetings.values()])
        kind = self.chance.randrange(5)
        if kind == 0:
            return greeting  # The member's own.
        if kind == 1:
            return recorded  # That of another member, perhaps.
        changed = bytearray(recorded)
        if kind == 2:  # Another address and name.
            name = recorded.find(b"edge-")
            changed[name:name + len(HIDDEN[0])] = HIDDEN[0]
            address = recorded.find(b"127.0.0.")
            changed[address:address + len(HIDDEN[1])] = HIDDEN[1]
        elif kind == 3:  # Another number, such as that of the process.
            struct.pack_into("<Q", changed, 8 * self.chance.randrange(2, len(changed) // 8), self.chance.getrandbits(64))
        else:
            changed = self.chance.randbytes(self.chance.randrange(1, 3000))
        return bytes(changed)

    def listen(self):
        """Records the datagrams of members."""
        with contextlib.suppress(TimeoutError):
            packet = self.wire.recv(65536)
            if packet[22:24] == PEER_PORT.to_bytes(2, "big") and packet[12:16] != socket.inet_aton(ADDRESS):
                self.datagrams.append(packet[28:])  # Behind the headers of IPv4 and UDP.

    def send_datagrams(self):
        for _ in range(20):
            datagram = bytearray(self.chance.choice(self.datagrams) if self.datagrams else b"")
            kind = self.chance.randrange(3)
            if kind == 1 and datagram:
                datagram[self.chance.randrange(len(datagram))] ^= 1 << self.chance.randrange(8)
            elif kind == 2:
                datagram = self.chance.randbytes(self.chance.randrange(1400))
            with contextlib.suppress(OSError):
                self.udp.sendto(datagram, (self.chance.choice(self.nodes).address, PEER_PORT))
        time.sleep(0.02)  # A thousand a second.

    def connect(self):
        """Many connections, some with a few bytes. They stay open as long as the members let them."""
        self.begun = self.begun or time.monotonic()
        due = (time.monotonic() - self.begun) * CONNECTIONS_PER_SECOND
        while self.connections < due:
            self.connections += 1
            stream = socket.socket()
            stream.setblocking(False)
            with contextlib.suppress(OSError):
                stream.bind((NEXT_ADDRESS, 0))
                stream.connect((self.chance.choice(self.nodes).address, PEER_PORT))
            self.open.append(stream)
            while len(self.open) > 500:
                with contextlib.suppress(OSError), self.open.popleft() as oldest:
                    oldest.send(self.chance.randbytes(self.chance.randrange(200)))
        time.sleep(0.01)  # The next ten connections.


def attack(folder, nodes, orders):
    """The process of the stranger. Ends when it gets an order."""
    stranger = Stranger(folder, nodes)
    stranger.introduce()
    orders.send("begun")
    os.nice(15)
    if is_long:
        os.sched_setaffinity(0, PROCESSORS[-1:])
    steps = {"conversations": stranger.greet, "packets seen": stranger.listen, "times 20 datagrams": stranger.send_datagrams,
             "rounds of connections": stranger.connect}
    works = {name: Work(step) for name, step in steps.items()}
    orders.recv()
    done = {name: work.stop() for name, work in works.items()}
    orders.send({**done, "connections": stranger.connections, "greetings recorded": len(stranger.greetings),
                 "datagrams recorded": len(stranger.datagrams)})


# ---- the cluster ---------------------------------------------------------------------------------
class Customer:
    """Writes to one node, and fails if a write is refused."""

    def __init__(self, node):
        self.connection, self.name, self.times = node.connect(), node.name, []
        self.numbers = itertools.count()

    def write(self):
        began = time.monotonic()
        equal(self.connection.command("SET", f"{self.name}:{next(self.numbers) % 1000}", "v"), "OK")
        self.times.append(time.monotonic() - began)
        time.sleep(0.002)  # 500 writes a second, at most.

    def p99(self):
        times, self.times = self.times, []
        return statistics.quantiles(times, n=100)[-1] * 1000


def processor_seconds(nodes):
    return sum(node.processor_seconds() for node in nodes)


def shown(node):
    """All that an operator reads of this node."""
    words = (("doctor",), ("status",), ("members",), ("status", "--json"), ("members", "--json"))
    outputs = [node.cli(*each) for each in words]
    return "".join(done.stdout + done.stderr for done in outputs) + node.log() + node.http("/metrics")[1]


def besieged(cluster, folder):
    *served, restarted = cluster.nodes
    ids = {node.name: node.status()["id"] for node in cluster.nodes}
    customers = [Customer(node) for node in served]
    writers = [Work(customer.write) for customer in customers]
    calm_for = min(max(options.seconds / 3, 2), 30)
    used = processor_seconds(served)
    time.sleep(calm_for)  # The duration of the measurement without an attack.
    calm_load = (processor_seconds(served) - used) / calm_for / len(served)
    calm = [customer.p99() for customer in customers]

    orders, theirs = multiprocessing.Pipe()
    stranger = multiprocessing.get_context("fork").Process(target=attack, args=(folder, cluster.nodes, theirs), daemon=False)
    stranger.start()
    assert orders.poll(stretched(60)) and orders.recv() == "begun", "the stranger has not been refused"
    with checks.case("a member that restarts during the attack is linked to all others within 15 s"):
        restarted.kill()
        restarted.start().wait_ready()
        cluster.wait_linked(timeout=15)
    for customer in customers:
        customer.times = []
    used = processor_seconds(served)
    time.sleep(options.seconds)  # The duration of the attack.
    load = (processor_seconds(served) - used) / options.seconds / len(served)
    busy = [customer.p99() for customer in customers]
    orders.send("end")
    assert orders.poll(60), "the stranger has ended by itself"
    done = orders.recv()
    stranger.join()
    print("      " + ", ".join(f"{number} {name}" for name, number in done.items()) +
          f"; p99 of a write {max(calm):.2f} ms before, {max(busy):.2f} ms meanwhile; "
          f"a node used {calm_load:.1%} and {load:.1%} of a processor", flush=True)
    with checks.case("the attack took place"):
        assert all(done.values()), done
        timed(done["connections"] > 100 * options.seconds, done)
    with checks.case("no write was refused"):
        for writer in writers:
            assert writer.stop() > 0
    with checks.case("clients hardly noticed: p99 at most doubled"):
        noise = 0 if is_long else 50  # A short attack shares its processors with the nodes.
        timed(max(busy) <= max(2 * max(calm), noise), (calm, busy))
    with checks.case("no id has changed, and no roster has grown"):
        for node in cluster.nodes:
            equal(node.status()["id"], ids[node.name])
            equal(node.status()["roster_members"], len(ids))
            equal(sorted(node.members()), sorted(ids.keys() - {node.name}))
            assert "level=alarm" not in node.log(), node.log_tail()
    with checks.case("nothing that the stranger said is shown; its address may be"):
        for node in cluster.nodes:
            text = shown(node)
            for words in HIDDEN:
                assert words.decode() not in text, next(line for line in text.splitlines() if words.decode() in line)
        contains(shown(cluster.nodes[0]), REFUSAL)
    with checks.case("the members are equal"):
        cluster.wait_equal()


if is_long and len(PROCESSORS) > 1:  # In truth the stranger has a host of its own, so here it has a processor.
    os.sched_setaffinity(0, PROCESSORS[:-1])
with tempfile.TemporaryDirectory(prefix="starling-") as scratch, \
        Cluster(pathlib.Path(scratch, "c"), options.nodes) as members:
    checks.nodes = members.nodes
    members.wait_linked()
    besieged(members, pathlib.Path(scratch))
checks.end()
