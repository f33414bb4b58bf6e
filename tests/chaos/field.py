"""A field: a few real nodes, each on its own host, and the faults that can be injected into them.

    with open_field("namespaces", folder) as field:     # or "compose"; stopped and removed at the end
        field.start(5, {"*": {"resp.ack": "durable"}}, clocks=True)
        field.partition(["edge-a"], "edge-b")
        field.heal()
        assert field.fault_counters()["partition"] > 0

Call `how(fault)` first: None means that the fault is not available here, and `why_not(fault)` says why. A fault is in
effect when its method returns. `fault_counters()` counts real effects, such as packets dropped by the kernel, and not
calls.

The test program's own connections are never partitioned, lost or delayed, except by rate(). All errors are FieldErrors.
"""
import abc
import pathlib
import signal as signals
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tools/harness"))
FAULTS = ("partition", "loss", "delay", "reorder", "rate", "kill", "pause", "clock", "fill_disk", "wipe",
          "put_back", "corrupt_sst", "upgrade")
RESP_PORT, HTTP_PORT, PEER_PORT = 7379, 7380, 7381
NODES_MAX = 60
TIMEOUT = 180  # Seconds to wait for anything that must happen. Only a hang takes this long, even on a busy machine.


class FieldError(Exception):
    """A call that the field cannot carry out, or a node that did not behave as required."""


def open_field(kind, folder, bin_folder=None):
    """Returns a Field that is not started yet. `kind`: "compose" or "namespaces". `folder` holds data and logs;
    it is created if needed, and removed by stop(). `bin_folder` holds starlingd and starling; None: STARLING_BIN,
    else build/release/bin. FieldError if this kind is not available here."""
    if kind == "namespaces":
        from namespace_field import NamespaceField
        return NamespaceField(folder, bin_folder)
    if kind == "compose":
        from compose_field import ComposeField
        return ComposeField(folder, bin_folder)
    raise FieldError(f"no field {kind!r}: compose, namespaces")


class Field(abc.ABC):
    """The interface of both kinds of field. Different threads may use different nodes, but not the same node at
    the same time. Nodes are named "edge-a", "edge-b", …"""

    name = ""          # "compose" | "namespaces"

    def __init__(self):
        self.nodes = []  # Names of all nodes, running or not, by address.

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    # ---- life ---------------------------------------------------------------------------------
    @abc.abstractmethod
    def start(self, count, settings=None, *, clocks=False, disk_mib=None):
        """Starts `count` nodes (1 to NODES_MAX) that know of each other, waits until all are ready.
        `settings`: {node or "*": {"section.key": value}}, as in the configuration file. `clocks`: clock()
        will be used, which must be known at the start. `disk_mib`: data lies on a disk of that size (an int
        for all nodes, or {node: MiB}), which fill_disk() needs."""

    @abc.abstractmethod
    def stop(self):
        """Kills all nodes, ends all faults, removes all data. Never fails, and may be called twice."""

    @abc.abstractmethod
    def endpoint(self, node):
        """(host, port) of the Redis protocol, reachable from the test program. Never changes."""

    @abc.abstractmethod
    def connect(self, node, timeout):
        """A resp.Connection to the node. OSError if the node is down."""

    @abc.abstractmethod
    def address(self, node):
        """"HOST:PORT" at which peers reach the node, as `starling join` wants it."""

    @abc.abstractmethod
    def cli(self, node, *words, timeout=TIMEOUT):
        """Runs `starling WORDS…` against the node; CompletedProcess with text in stdout and stderr. A node that
        is down gives exit code 2; so does a command that takes longer than `timeout` seconds."""

    @abc.abstractmethod
    def crashes(self):
        """(node, text) for each process so far whose exit code no signal of the test explains."""

    @abc.abstractmethod
    def is_running(self, node):
        """Whether the node's process exists; a paused one does."""

    @abc.abstractmethod
    def wait_ready(self, node, timeout=TIMEOUT):
        """Waits until /readyz of the node answers 200. FieldError after `timeout` seconds."""

    @abc.abstractmethod
    def is_ready(self, node):
        """Whether /readyz answers 200 now; False for a node that is down or paused."""

    @abc.abstractmethod
    def http(self, node, path, timeout=TIMEOUT):
        """(status, body as text). FieldError when the node does not answer."""

    @abc.abstractmethod
    def metrics(self, node):
        """{'name{labels}': float} of /metrics. FieldError when the node does not answer."""

    @abc.abstractmethod
    def status(self, node):
        """The status of /api/v1/status. FieldError when the node does not answer."""

    @abc.abstractmethod
    def ask(self, node, *words):
        """The reply to the Redis command STARLING WORDS…. FieldError when the node refuses or does not answer."""

    @abc.abstractmethod
    def log(self, node):
        """All that the node has logged so far, over its restarts; bytes that are no UTF-8 replaced."""

    # ---- network ------------------------------------------------------------------------------
    @abc.abstractmethod
    def partition(self, sources, destination):
        """Drops all packets from the nodes `sources` to `destination`. The other direction needs its own partition."""

    @abc.abstractmethod
    def heal(self):
        """Ends every partition, loss, delay and rate on all nodes."""

    @abc.abstractmethod
    def loss(self, node, ratio):
        """Drops a random share (0 to 1) of the packets from other nodes to `node`. Replaces an earlier loss of the
        node; 0 ends it."""

    @abc.abstractmethod
    def delay(self, node, ms, jitter_ms=0, reorder_ratio=0.0):
        """Delays packets from other nodes to `node` by `ms` ± `jitter_ms`, in their order. The share `reorder_ratio` of
        them is not delayed, and so overtakes others. Replaces an earlier delay of the node; 0, 0 ends it."""

    @abc.abstractmethod
    def rate(self, node, kbit):
        """Limits the rate of all packets that `node` sends, including replies to the test program. Replaces an
        earlier rate; 0 ends it."""

    # ---- process ------------------------------------------------------------------------------
    @abc.abstractmethod
    def kill(self, node, signal=signals.SIGKILL):
        """Sends the signal; for KILL, TERM, INT and ABRT returns when the process has ended. Nothing
        happens to a node that is down."""

    @abc.abstractmethod
    def start_node(self, node, wait=True, **settings):
        """Starts a node that is down, on the directory it has; `wait`: until it is ready. `settings` change its
        configuration for good, a double underscore for the dot: resp__ack="durable". Without `wait` a node
        that refuses to start is no error."""

    @abc.abstractmethod
    def pause(self, node):
        """Suspends the process. Partitions remain in effect."""

    @abc.abstractmethod
    def resume(self, node):
        """Ends pause()."""

    @abc.abstractmethod
    def clock(self, node, offset_ms):
        """Sets the offset of the node's wall clock from the true time; 0 corrects it. The monotonic clock does not
        change. The offset survives restarts. Only with start(clocks=True)."""

    @abc.abstractmethod
    def upgrade(self, node, build):
        """Stops the node (SIGTERM) and starts it on its directory from another build: a folder that holds
        starlingd and starling, of this release or another. Waits until ready. Later starts use the same build."""

    # ---- disk ---------------------------------------------------------------------------------
    @abc.abstractmethod
    def fill_disk(self, node, leave_kib=0):
        """Fills the node's disk to the last `leave_kib`. Only with start(disk_mib=…)."""

    @abc.abstractmethod
    def free_disk(self, node):
        """Removes what fill_disk() wrote."""

    @abc.abstractmethod
    def wipe(self, node):
        """Empties the data directory of a node that is down: a new disk."""

    @abc.abstractmethod
    def copy_data(self, node):
        """Copies the node's directory in the state that a power cut would leave now, and returns a token for the
        copy. A running node is paused meanwhile (tens of milliseconds)."""

    @abc.abstractmethod
    def put_back(self, node, token):
        """Replaces the directory of a stopped node by a copy from copy_data(), of this node or another."""

    @abc.abstractmethod
    def corrupt_sst(self, node, flips=8):
        """Flips bits at random places of one table file of a node that is down; returns how many. FieldError when
        it has no table file yet (a node writes one when it stops by SIGTERM or its memtable is full)."""

    @abc.abstractmethod
    def data_dir(self, node):
        """Path of the data directory, as seen by run()."""

    @abc.abstractmethod
    def run(self, node, *words, check=True, timeout=TIMEOUT):
        """Runs a command on the node's host: its network, its disk, as root; CompletedProcess with text."""

    # ---- proof --------------------------------------------------------------------------------
    @abc.abstractmethod
    def fault_counters(self):
        """{fault: number} over the life of the field, for each of FAULTS. Packets dropped (partition, loss), delayed
        (delay), that overtook (reorder) or that had to wait (rate); processes killed, paused; clock changes;
        bytes filled (fill_disk); directories emptied, put back; bits flipped (corrupt_sst); upgrades.
        heal() and restarts do not reset the counters."""

    @abc.abstractmethod
    def how(self, fault):
        """How this fault of FAULTS is injected here, in a few words; None: not available."""

    @abc.abstractmethod
    def why_not(self, fault):
        """Why the fault is not available, in a few words."""
