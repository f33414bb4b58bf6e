"""Commands with thousands of arguments wait for memory, and their clients get all replies."""
import concurrent.futures
import contextlib
import pathlib
import socket
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, equal  # noqa: E402
from cluster import Cluster  # noqa: E402
from resp import Connection  # noqa: E402

CLIENTS = 60  # Their commands together take twice the memory of clients.
FIELDS = 5000
PAIRS = b"".join(b"$100\r\n%0100d\r\n$1\r\n1\r\n" % number for number in range(FIELDS))
checks = Checks()


def start_of_hset(key, fields):
    return b"*%d\r\n$4\r\nHSET\r\n$%d\r\n%s\r\n" % (2 + 2 * fields, len(key), key)


def reply_to_hset(port, key):
    with socket.create_connection(("127.0.0.1", port), 120) as connection:
        connection.sendall(start_of_hset(key, FIELDS) + PAIRS)
        connection.shutdown(socket.SHUT_WR)
        return connection.makefile("rb").read()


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
    with checks.case("a WAIT behind a long command holds up no other"), socket.create_connection(("127.0.0.1", port), 60) as waiting:
        waiting.sendall(start_of_hset(b"waited", FIELDS) + PAIRS + b"*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$1\r\n0\r\n")
        equal(waiting.recv(100), b":%d\r\n" % FIELDS)
        with Connection(port, 20) as client:
            equal(client.command("EXISTS", *range(35_000)), 0)
    with checks.case("each of many clients gets its reply, although it has closed its sending side and writes pause"):
        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            replies = pool.map(reply_to_hset, [port] * CLIENTS, (b"hash:%d" % number for number in range(CLIENTS)))
            equal(set(replies), {b":%d\r\n" % FIELDS})
checks.end()
