"""The default back end: nodes are processes that share the caller's network. Node i has the address 127.0.0.(101 + i)."""
import contextlib
import pathlib
import socket
import tempfile

import firewall
from node import PEER_PORT, Node
from support import HarnessError

SOCKET_PATH_MAX = 107  # The limit of sockaddr_un.


class LoopbackNode(Node):
    def __init__(self, cluster, index, name, number):
        super().__init__(cluster, index, name, f"127.0.0.{number}")
        self.serve_on_loopback()
        if len(str(self.socket_path)) > SOCKET_PATH_MAX:
            self.socket_path = pathlib.Path(tempfile.gettempdir(), f"starling-{self.redis_port}.sock")

    def write_config(self, **changes):
        self.data_dir.mkdir(parents=True, exist_ok=True)
        super().write_config(**changes)

    def entered(self):
        """As for a node in a namespace. The caller is in this node's network already."""
        return contextlib.nullcontext()

    def block(self, addresses):
        """Fails if a link starts at 127.0.0.1, because a partition between the nodes' addresses would not affect it."""
        hosts = {node.address for node in self.cluster.nodes}
        for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()[1:]:
            local, remote, state = line.split()[1:4]
            (source, _), (destination, port), established = decode(local), decode(remote), "01"
            if state == established and port == PEER_PORT and destination in hosts and source not in hosts:
                raise HarnessError(f"a link to {destination} leaves from {source}, not from its node's address")
        super().block(addresses)


def decode(address):
    host, port = address.split(":")
    return socket.inet_ntoa(bytes.fromhex(host)[::-1]), int(port, 16)


class Loopback:
    node_class = LoopbackNode

    def remove(self):
        firewall.remove_chain()
