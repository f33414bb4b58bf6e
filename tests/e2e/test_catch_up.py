"""A node that starts with old data fails /readyz until it has caught up, unless no member can help it.

An argument sets the megabytes that the returning nodes have missed."""
import concurrent.futures
import contextlib
import os
import pathlib
import secrets
import sys
import tempfile
import threading

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from removals import stop_until_removed  # noqa: E402

KEYS = 100 * int(sys.argv[1] if sys.argv[1:] else 2)
MOVED = "127.0.0.120:7381"
checks = Checks()


def replace_data(node, version):
    with node.connect() as client:
        for number in range(KEYS):
            client.command("SET", f"item:{number}", version + os.urandom(10_000))


def versions_when_ready(node):
    """What an application reads if the readiness probe starts it."""
    def versions():
        # A node closes its connections when it learns of its removal.
        with contextlib.suppress(OSError), node.connect() as client:
            return node.is_ready() and set(client.pipeline([("GETRANGE", f"item:{number}", 0, 0) for number in range(KEYS)]))

    return wait_until(versions, 120, node.log_tail)


def check_return(nodes, version):
    with concurrent.futures.ThreadPoolExecutor(len(nodes)) as pool:
        equal(list(pool.map(versions_when_ready, [node.start() for node in nodes])), [{version}] * len(nodes))


@contextlib.contextmanager
def writes_on(node):
    def write():
        while not is_over.wait(0.02):
            node.redis("INCR", "busy")

    is_over = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            is_over.set()
        writer.result()


def run(cluster):
    a, *others = cluster.nodes
    replace_data(a.start().wait_ready(), b"1")
    check_return(others, b"1")
    cluster.wait_linked()

    def scale_down(version):
        for node in others:
            node.stop()
        replace_data(a, version)

    def remove_others(version):
        stop_until_removed(a, *others)
        replace_data(a, version)

    with checks.case("members that return together are ready only with the new data"), writes_on(a):
        scale_down(b"2")
        check_return(others, b"2")
    with checks.case("when all start together, they become ready with the data of the last to stop"):
        scale_down(b"3")
        a.stop()
        check_return(cluster.nodes, b"3")
    with checks.case("a node that starts offline accepts writes at once, and becomes ready"):
        cluster.stop()
        announced = a.log().count("ready to serve clients")
        a.start(peers__forget_after="5s").wait_running().redis("SET", "offline", 1)
        wait_until(lambda: a.log().count("ready to serve clients") > announced, 120, a.log_tail)
        assert a.is_ready(), "the log says so too early"
        equal(versions_when_ready(a), {b"3"})
    with checks.case("removed nodes that are a majority of their old roster are ready only after they have rejoined"), writes_on(a):
        for node in others:
            node.write_config(peers__forget_after="5s")
        check_return(others, b"3")
        remove_others(b"4")
        check_return(others, b"4")
    with checks.case("such a majority that starts first still finds the member, which has moved and has no seeds"):
        remove_others(b"5")
        a.stop()
        check_return(others, b"4")
        a.start(peers__listen=MOVED, peers__seeds=[MOVED]).wait_ready()
        wait_until(lambda: a.status()["roster_members"] == 4, 90, others[0].log_tail, 0.2)
        equal([versions_when_ready(node) for node in others], [{b"5"}] * 3)


with tempfile.TemporaryDirectory(prefix="starling-") as folder:
    fleet = Cluster(pathlib.Path(folder, "c"), 4)
    checks.nodes = fleet.nodes
    fleet.settings = {"peers.token": secrets.token_hex(24), "peers.founders": [fleet.nodes[0].name],
                      "peers.seeds": [node.peer_address for node in fleet.nodes] + [MOVED]}
    try:
        run(fleet)
    finally:
        fleet.destroy()
checks.end()
