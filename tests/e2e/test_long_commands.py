"""Commands with many or large arguments wait for memory, and their clients get all replies."""
import concurrent.futures
import contextlib
import pathlib
import re
import signal
import socket
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, equal  # noqa: E402
from cluster import Cluster  # noqa: E402
from resp import Connection  # noqa: E402
from timing import stretched  # noqa: E402

CLIENTS = 60  # Their commands together take twice the memory of clients.
FIELDS = 5000
PAIRS = b"".join(b"$100\r\n%0100d\r\n$1\r\n1\r\n" % number for number in range(FIELDS))
LARGE = bytes(700_000)
START_OF_SET = b"*3\r\n$3\r\nSET\r\n$4\r\nslow\r\n$%d\r\n" % len(LARGE)
checks = Checks()


def connect(port, timeout):
    return socket.create_connection(("127.0.0.1", port), stretched(timeout))


def start_of_hset(key, fields):
    return b"*%d\r\n$4\r\nHSET\r\n$%d\r\n%s\r\n" % (2 + 2 * fields, len(key), key)


def reply_to_hset(port, key):
    with connect(port, 120) as connection:
        connection.sendall(start_of_hset(key, FIELDS) + PAIRS)
        connection.shutdown(socket.SHUT_WR)
        return connection.makefile("rb").read()


def swap(port, key):
    with Connection(port, 60) as client:
        client.command("SET", key, LARGE)
        return client.command("GETSET", key, LARGE) == LARGE


def set_slowly(port, until):
    with connect(port, 60) as connection:
        connection.sendall(START_OF_SET)
        sent = 0
        while time.monotonic() < until:
            time.sleep(0.5)  # The pace of a slow client.
            sent += connection.send(b"\0")
        connection.sendall(LARGE[sent:] + b"\r\n")
        return connection.recv(100)


def is_answered(client):
    try:
        return bool(client.receive())
    except ConnectionError:
        return False


with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
        Cluster(pathlib.Path(folder, "cluster"), 1, settings={"memory": "96MiB"}) as cluster:
    port = cluster.nodes[0].redis_port
    with checks.case("clients that stop within a long command hold up others for seconds only"), contextlib.ExitStack() as stack:
        for _ in range(20):
            stalled = stack.enter_context(socket.create_connection(("127.0.0.1", port)))
            stalled.sendall(start_of_hset(b"stalled", 100_000) + PAIRS[:50_000])
        with Connection(port, 20) as client:
            client.command("PING")
            equal(client.command("SADD", "set", *range(FIELDS)), FIELDS)
    with checks.case("a WAIT behind a long command holds up no other"), connect(port, 60) as waiting:
        waiting.sendall(start_of_hset(b"waited", FIELDS) + PAIRS + b"*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$1\r\n0\r\n")
        equal(waiting.recv(100), b":%d\r\n" % FIELDS)
        with Connection(port, 20) as client:
            equal(client.command("EXISTS", *range(35_000)), 0)
    with checks.case("each of many clients gets its reply, although it has closed its sending side and writes pause"):
        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            replies = pool.map(reply_to_hset, [port] * CLIENTS, (b"hash:%d" % number for number in range(CLIENTS)))
            equal(set(replies), {b":%d\r\n" % FIELDS})
    with checks.case("large arguments leave memory for the answers to their commands"):
        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            assert all(pool.map(swap, [port] * CLIENTS, range(CLIENTS)))
    with checks.case("clients that wait behind slow ones outlast the timeout that closes a stalled one"), \
            connect(port, 30) as stalled, concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
        stalled.sendall(START_OF_SET)
        equal(set(pool.map(set_slowly, [port] * CLIENTS, [time.monotonic() + 12] * CLIENTS)), {b"+OK\r\n"})
        equal(stalled.recv(100), b"")
    with checks.case("transactions that hold the memory for each other's answers do not wait for ever"), contextlib.ExitStack() as stack:
        cluster.nodes[0].stop()  # A value on disk needs its memory in advance, so several clients must go.
        cluster.nodes[0].start().wait_ready()
        clients = []
        while int(re.search(rb"client_buffers_bytes:(\d+)", cluster.nodes[0].redis("INFO"))[1]) < 21 << 20:
            clients.append(stack.enter_context(Connection(port, 60)))
            clients[-1].pipeline([("MULTI",), ("GET", 0), *[("SET", "k", bytes(10_000))] * 30])
        for client in clients:
            client.send([("EXEC",)])
        with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
            assert sum(pool.map(is_answered, clients)) > len(clients) / 2
    with checks.case("a read that lacks memory holds up no smaller command"), Connection(port, 60) as idle, Connection(port, 60) as reader:
        idle.pipeline([("MULTI",), *[("SET", "k", bytes(10_000))] * 700])
        reader.send([("PING",), ("MGET", *range(11))])
        reader.receive()
        assert swap(port, 20)
        idle.command("DISCARD")
        equal(len(reader.receive()), 11)
    with checks.case("a large argument closes no transaction while there is memory for both"), Connection(port, 60) as client:
        client.pipeline([("MULTI",), *[("SET", "k", bytes(10_000))] * 820])
        cluster.nodes[0].redis("SET", "other", LARGE)
        equal(len(client.command("EXEC")), 820)
    with checks.case("other clients are served between slow scripts that have waited for the disk"), contextlib.ExitStack() as stack:
        node = cluster.nodes[0]
        node.redis("SET", "cold", bytes(5000))
        node.stop()
        node.start().wait_ready()
        clients = [stack.enter_context(Connection(port, 60)) for _ in range(8)]
        for client in clients:
            client.command("INCR", "served")
        node.kill(signal.SIGSTOP)  # So all scripts wait for one read.
        for client in clients:
            client.send([("EVAL", "for i = 1, 4e6 do end return redis.call('GET', 'served')", 1, "cold"), ("INCR", "served")])
        node.kill(signal.SIGCONT)
        assert len({client.receive() for client in clients}) > 2
checks.end()
