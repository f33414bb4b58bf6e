"""All traffic between the members of a cluster is captured while clients write and the network is partitioned, and nodes are killed
and join. No key, value or name is in it. The same capture shows them when they are sent in clear, so the test can see."""
import pathlib
import socket
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from capture import Capture  # noqa: E402
from checks import Checks, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from node import PEER_PORT  # noqa: E402

MARKS = (b"tell-no-key", b"tell-no-value", b"edge-a", b"edge-b", b"edge-c")
checks = Checks()


def write(node, first, count=300):
    node.redis("MSET", *(word for number in range(first, first + count)
                         for word in (f"tell-no-key:{number}", f"tell-no-value:{number}")))


def trouble(cluster):
    """Writes, partitions, a kill under load, and repair of what was missed."""
    a, b, c = cluster.nodes
    write(a, 0)
    cluster.partition([a.name], [b.name, c.name])
    write(a, 300)
    write(b, 600)
    cluster.heal()
    cluster.wait_linked()
    c.kill()
    write(b, 900)
    c.start().wait_ready()
    cluster.wait_linked()
    cluster.wait_equal()
    equal(c.redis("DBSIZE"), 1200)


def main(folder):
    with checks.case("what is sent to a peer port in clear is seen"), Capture(*MARKS) as capture, \
            socket.create_server(("127.0.0.99", PEER_PORT)) as server, \
            socket.create_connection(server.getsockname()) as connection:
        # More than once, because the capture may only be beginning.
        wait_until(lambda: connection.sendall(b" ".join(MARKS)) or set(capture.found) == set(MARKS), 10,
                   lambda: f"all marks; found {capture.found}")
    with checks.case("what members send shows no key, value or name"):
        with Capture(*MARKS) as capture, Cluster(folder / "c", 3) as cluster:
            trouble(cluster)
            groups = {member["key_exchange"] for node in cluster.nodes for member in node.members().values()}
        print(f"      {capture.packets} packets captured")
        assert capture.packets > 100, capture.packets
        equal(dict(capture.found), {}, "marks found")
        equal(groups, {"X25519MLKEM768"}, "key exchange of all links")
    checks.end()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="starling-") as directory:
        main(pathlib.Path(directory))
