"""Sends malformed and abusive input to every port of a node. The node must close each connection or drop each datagram,
count it in its metrics, keep its memory, and serve all others. The attacks last for --seconds."""
import argparse
import concurrent.futures
import contextlib
import pathlib
import random
import select
import socket
import sys
import tempfile
import threading
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import IS_SANITIZED, Checks, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from node import PEER_PORT  # noqa: E402
from timing import stretched, timed  # noqa: E402

MEMORY_SLACK = 16 << 20
TIMEOUT = 15  # Seconds after which an idle connection must have been closed.
checks = Checks()
options = argparse.ArgumentParser()
options.add_argument("--seconds", type=float, default=4)
options.add_argument("--seed", type=int, default=1)
options = options.parse_args()


# ---- what is sent --------------------------------------------------------------------------------
def resp(chance):
    """Protocol errors. After each of them the node must close the connection."""
    return chance.choice([
        b"*2147483648\r\n", b"*99999999999999999999\r\n", b"*1\r\n$2000000000000\r\n",
        b"*1\r\n$-1\r\n", b"*1\r\n:5\r\n", b"*1\r\n*1\r\n$1\r\na\r\n", b"*3\r\n$3\r\nSET\r\n%1\r\n", b"*x\r\n",
        b"*1\r\n$3x\r\nGET\r\n", b"*" + b"1" * 70_000, b"*1\r\n$" + b"1" * 70_000, b"GET / HTTP/1.1\r\n\r\n",
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", bytes([chance.choice(b"+-$:%GPz\0\xff")]) + chance.randbytes(400),
    ])


def http(chance):
    end = b"Connection: close\r\n\r\n"
    head = b"GET /livez HTTP/1.1\r\nHost: localhost\r\n"
    return chance.choice([
        b"GARBAGE\r\n\r\n", b"GET /livez\r\n\r\n", b"GET /livez HTTP/1.1\r\n" + end, b"\x16\x03\x01 no HTTP\r\n\r\n",
        b"GET /livez HTTP/1.1\r\nHost: evil.example\r\n" + end, head + b"Origin: http://evil.example\r\n" + end,
        b"GET /" + b"x" * 100_000 + b" HTTP/1.1\r\nHost: localhost\r\n" + end, head + b"X: " + b"y" * 100_000 + b"\r\n" + end,
        head + b"Content-Length: 5\r\nContent-Length: 6\r\n" + end + b"hello",
        b"POST /livez HTTP/1.1\r\nHost: localhost\r\nContent-Length: 99999999999\r\n" + end,
        chance.randbytes(300).replace(b"\n", b"") + b"\r\n\r\n",
    ])


def handshake(chance):
    """What begins no TLS connection. test_strangers has those that go on with a greeting."""
    record = b"\x16\x03\x01"  # A part of a handshake, then its length.
    return chance.choice([
        record + b"\xff\xff" + bytes(70_000), record + b"\0\0" * 20, record + b"\0\x08" + chance.randbytes(8),
        record + b"\0\x04\1\xff\xff\xff", b"\x15\x03\x03\0\2\2\x28", b"\x17\x03\x03\0\x10" + chance.randbytes(16),
        b"\x10\0\0\0" + chance.randbytes(16), b"GET / HTTP/1.1\r\n\r\n", b"*1\r\n$4\r\nPING\r\n",
        b"\x80" + chance.randbytes(400),
    ])


def datagram(chance):
    """No member has sealed any of these."""
    return chance.randbytes(chance.choice([0, 1, 20, 33, 34, 60, 200, 1_172, 1_400, 65_000]))


# ---- who sends it --------------------------------------------------------------------------------
def is_closed_after(address, data, timeout=TIMEOUT):
    """Sends bytes, then stays silent. Returns whether the node closes the connection."""
    with socket.create_connection(address, 5) as stream, contextlib.suppress(ConnectionError):
        stream.sendall(data)
        deadline = time.monotonic() + stretched(timeout)
        while (left := deadline - time.monotonic()) > 0:
            if select.select([stream], [], [], left)[0] and not stream.recv(1 << 16):
                return True
        return False
    return True


class Attack(threading.Thread):
    """Sends one input after the other until it is stopped. Keeps the inputs after which the node did not close."""

    def __init__(self, name, act, seed):
        super().__init__(name=name, daemon=True)
        self.act, self.chance, self.sent, self.survived = act, random.Random(seed), 0, []
        self.ends = threading.Event()

    def run(self):
        while not self.ends.is_set():
            try:
                kept = self.act(self.chance)
            except OSError:
                continue  # Refused: the number of unauthenticated connections is limited.
            self.sent += 1
            if kept:
                self.survived.append(kept)

    def stop(self):
        self.ends.set()
        self.join(TIMEOUT + 10)
        assert not self.is_alive(), f"{self.name} hangs"


def attacks_on(node):
    def stream(address, make):
        def act(chance):
            data = make(chance)
            return None if is_closed_after(address, data) else data[:80]
        return act

    udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)

    def send(chance):
        with contextlib.suppress(OSError):
            udp.sendto(datagram(chance), (node.address, PEER_PORT))
        time.sleep(0.0005)  # Slow enough that the kernel drops no datagrams.

    return [Attack("RESP", stream(("127.0.0.1", node.redis_port), resp), options.seed),
            Attack("HTTP", stream(("127.0.0.1", node.http_port), http), options.seed + 1),
            Attack("handshake", stream((node.address, PEER_PORT), handshake), options.seed + 2),
            Attack("datagram", send, options.seed + 3)]


class Customer(threading.Thread):
    """An application that works during the attacks, and records its slowest call."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.node, self.calls, self.slowest, self.failure = node, 0, 0.0, None
        self.ends = threading.Event()

    def run(self):
        key = f"good:{self.node.name}:"
        try:
            with self.node.connect() as connection:
                while not self.ends.wait(0.005):  # Without a pause, it would take the processor from the attacks.
                    start = time.monotonic()
                    equal(connection.command("SET", f"{key}{self.calls % 1000}", self.calls), "OK")
                    equal(connection.command("GET", f"{key}{self.calls % 1000}"), b"%d" % self.calls)
                    self.slowest = max(self.slowest, time.monotonic() - start)
                    self.calls += 1
        except Exception as error:
            self.failure = error

    def stop(self):
        self.ends.set()
        self.join(15)
        assert self.failure is None, repr(self.failure)
        assert self.calls > 0
        timed(self.calls > 100 and self.slowest < 2, f"{self.calls} calls, the slowest took {self.slowest:.1f} s")


# ---- the story -----------------------------------------------------------------------------------
def counted(node):
    metrics = node.metrics()
    return {
        "RESP": metrics.get('starling_resp_rejected_total{reason="protocol"}', 0),
        "HTTP": metrics["starling_http_refused_total"],
        **{name: metrics[f'starling_foreign_frames_total{{reason="{name}"}}']
           for name in ("cluster", "malformed", "tls", "overload")},
    }


def rounds(attacks, seconds):
    for attack in attacks:
        attack.start()
    time.sleep(seconds)  # The duration of the attacks.
    wait_until(lambda: all(attack.sent > 20 or attack.survived for attack in attacks), 30, "20 attempts of each attack")
    for attack in attacks:
        attack.stop()


def besieged(cluster):
    victim, other = cluster["edge-a"], cluster["edge-b"]
    customers = [Customer(victim), Customer(other)]
    for customer in customers:
        customer.start()
    rounds(attacks_on(victim), 2)  # Let caches and pools grow to their normal size first.
    before, memory = counted(victim), victim.resident_bytes()
    attacks = attacks_on(victim)
    rounds(attacks, options.seconds)
    after = counted(victim)

    for attack in attacks:
        with checks.case(f"{attack.name}: {attack.sent} attempts, each closed or dropped"):
            equal(attack.survived, [])
            assert attack.sent > 20, f"only {attack.sent} attempts"
    with checks.case("all attempts are counted in /metrics, by reason"):
        for name, least in (("RESP", attacks[0].sent), ("HTTP", attacks[1].sent // 2), ("cluster", 1),
                            ("malformed", 1), ("tls", 1)):
            assert after[name] - before[name] >= least, f"{name}: {before[name]} to {after[name]}, at least {least} more"
        for names, sent in ((("cluster", "malformed"), attacks[3].sent), (("tls", "overload"), attacks[2].sent)):
            strange = sum(after[name] - before[name] for name in names)
            assert strange >= sent // 2, f"{' and '.join(names)}: {strange} of {sent}"
    if not IS_SANITIZED:
        with checks.case("resident memory has grown by less than 16 MiB"):
            wait_until(lambda: victim.resident_bytes() <= memory + MEMORY_SLACK, 5,
                       lambda: f"{victim.resident_bytes() - memory:+} bytes")
    with checks.case("applications were served all the time, on this node and on the others"):
        for customer in customers:
            customer.stop()
    with checks.case("no attacker became a member, and the cluster is complete and equal"):
        for node in cluster.nodes:
            equal(sorted(node.members()), sorted({"edge-a", "edge-b", "edge-c"} - {node.name}))
        cluster.wait_linked()
        cluster.wait_equal()
    with checks.case("no node restarted or logged an error"):
        for node in cluster.nodes:
            assert node.is_running() and "level=alarm" not in node.log(), node.log_tail()


def timeouts(cluster):
    victim = cluster["edge-a"]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        incomplete = pool.submit(is_closed_after, ("127.0.0.1", victim.http_port), b"GET /livez HT")
        with checks.case("a silent connection to the peer port is closed"):
            assert is_closed_after((victim.address, PEER_PORT), b"")
        with checks.case("a connection with an incomplete request is closed"):
            assert incomplete.result()


with tempfile.TemporaryDirectory(prefix="starling-") as folder:
    with Cluster(pathlib.Path(folder, "c"), 3) as cluster:
        besieged(cluster)
        timeouts(cluster)
checks.end()
