"""A field is a cluster in which every node has its own host, together with the faults that can be injected into it.

    with Field("namespaces", folder) as field:     # or "compose"; stopped and removed at the end
        field.start(5, {"resp.ack": "durable"}, clocks=True)
        field.partition(["edge-a"], "edge-b")
        field.heal()
        assert field.fault_counters()["partition"] > 0

Call `how(fault)` first: None means that the fault is not available here, and `why_not(fault)` says why. A fault is in
effect when its method returns. Network faults do not affect the test's own connections, except for rate().
"""
import atexit
import collections
import contextlib
import json
import pathlib
import random
import shutil
import signal
import subprocess
import threading

import weather
from cluster import Cluster
from containers import Containers
from isolate import enter_own_network
from namespaces import Namespaces
from resp import ReplyError
from shifted_clock import Clock, Timeline
from support import HarnessError

BACKENDS = {"namespaces": Namespaces, "compose": Containers}
FAULTS = ("partition", "loss", "delay", "reorder", "rate", "kill", "pause", "clock", "fill_disk", "wipe",
          "put_back", "corrupt_sst", "upgrade")
FIRST_ADDRESS = 64  # The nodes occupy the /26 that starts here, which excludes the test's own address.
NODES_MAX = 60
TIMEOUT = 180  # Seconds to wait for anything that must happen. Only a hang takes this long, even on a busy machine.

# FILE FLIPS SEED: flips that many different bits of the file.
FLIP = """
import random, sys
path, flips, dice = sys.argv[1], int(sys.argv[2]), random.Random(sys.argv[3])
data = bytearray(open(path, "rb").read())
for bit in dice.sample(range(8 * len(data)), flips):
    data[bit // 8] ^= 1 << bit % 8
with open(path, "r+b") as file:
    file.write(data)
"""


class Field:
    """Methods take node names. Different threads may use different nodes, but not the same node concurrently."""

    def __init__(self, kind, folder, bin_folder=None):
        """A field of namespaces moves this program into a private network, so create it before starting any thread."""
        if kind == "namespaces":
            try:
                enter_own_network()
            except OSError as error:
                raise HarnessError(f"cannot create a network namespace, which needs NET_ADMIN and SYS_ADMIN: {error}") from error
        backend = BACKENDS[kind]()
        self.cluster = Cluster(folder, 0, bin_folder=bin_folder, backend=backend)
        self.nodes = []  # The names of all nodes, running or not.
        self.timeline = None  # Skips time on all nodes, if they were started with `clocks`.
        self._weather, self._clocks, self._disk_mib = {}, {}, {}  # By node.
        self.invitations = {}  # By satellite: the invitation in its settings.
        self._has_data = set()  # Nodes that were ready on their current disk, and so need no invitation.
        self._expected_codes = {}  # By node: the exit codes that our signals explain.
        self._crashes, self._copies = [], 0
        self._counted, self._lock = collections.Counter(), threading.Lock()
        atexit.register(self.stop)
        self._how = weather.means(backend.probe(weather.PROBE).stdout.split()) | {
            "kill": "a signal", "pause": backend.pauses_by, "clock": "a preloaded clock_gettime" if shutil.which("cc") else None,
            "fill_disk": "a tmpfs of fixed size" if backend.can_limit_disks() else None, "wipe": "removing files",
            "put_back": "copying files", "corrupt_sst": "flipping bits", "upgrade": "another build"}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def start(self, count, settings, *, clocks=False, disk_mib=None):
        """Starts a cluster of `count` nodes and waits until all are ready. clock() and `timeline` need `clocks`. fill_disk() needs
        `disk_mib`, which is either one disk size for all nodes or a list with a size or None for each."""
        if self.nodes or not 1 <= count <= NODES_MAX:
            raise HarnessError(f"a field starts once, with 1 to {NODES_MAX} nodes")
        self._require("partition")
        self._require("clock", clocks)
        self._require("fill_disk", disk_mib)
        self.cluster.settings = settings
        if clocks:
            self.cluster.folder.mkdir(parents=True, exist_ok=True)
            self.timeline = Timeline(self.cluster.folder)
        for index in range(count):
            self.add_host(disk_mib=disk_mib[index] if isinstance(disk_mib, list) else disk_mib)
        first, *others = self.nodes
        self.start_node(first)
        for node in others:
            self.start_node(node, wait=False)
        for node in others:
            self.wait_ready(node)

    def add_host(self, name=None, disk_mib=None):
        """Adds an empty host without starting its node, and returns its name."""
        host = self.cluster.add(name, FIRST_ADDRESS + len(self.nodes), disk_mib=disk_mib)
        host.serve_on_own_address()
        if self.timeline:
            self._clocks[host.name] = Clock(host.folder)
            host.wrapper = self.timeline.wrapper(self._clocks[host.name])
        self._weather[host.name] = weather.Weather(host, f"{self.cluster.backend.network}.{FIRST_ADDRESS}/26", self._how)
        self._disk_mib[host.name] = disk_mib
        self.nodes.append(host.name)
        return host.name

    def stop(self):
        """Kills all nodes and removes their data. fault_counters() keeps its final values."""
        atexit.unregister(self.stop)
        with contextlib.suppress(Exception):
            self.fault_counters()
        self._weather = {}
        with contextlib.suppress(HarnessError):
            self.cluster.destroy()

    # ---- requests -----------------------------------------------------------------------------
    def connect(self, node, timeout):
        return self.cluster[node].connect(timeout)

    def ask(self, node, *words):
        """Returns the reply to STARLING WORDS…. Raises HarnessError if the node refuses or does not respond."""
        try:
            return self.cluster[node].redis("STARLING", *words, timeout=TIMEOUT)
        except (OSError, ReplyError) as error:
            raise HarnessError(f"STARLING {words[0]} on {node}: {error}") from error

    def status(self, node):
        return json.loads(self.ask(node, "STATUS"))

    def cli(self, node, *words, timeout=TIMEOUT):
        """Like Node.cli(), but a timeout is reported as exit code 2."""
        try:
            return self.cluster[node].cli(*words, timeout=timeout, errors="replace")
        except HarnessError as error:
            return subprocess.CompletedProcess(words, 2, "", str(error))

    def invitation(self, node):
        """Returns an invitation from any other member, or "" if none responds."""
        for other in self.nodes:
            if other != node and other in self._has_data:
                with contextlib.suppress(HarnessError):
                    return self.ask(other, "INVITE").decode()
        return ""

    def is_running(self, node):
        return self.cluster[node].is_running()

    def log(self, node):
        return self.cluster[node].log()

    # ---- network faults: a new loss, delay or rate replaces the previous one, and 0 ends it ----
    def partition(self, sources, destination):
        """Drops all packets from `sources` to `destination`, in that direction only."""
        self._weather[destination].partition([self.cluster[source].address for source in sources])

    def loss(self, node, ratio):
        """Drops a random share (0 to 1) of the packets that the node receives from its peers."""
        self._require("loss", ratio)
        self._weather[node].loss(ratio)

    def delay(self, node, ms, jitter_ms=0, reorder_ratio=0.0):
        """Delays packets from peers by `ms` ± `jitter_ms`, in order. The share `reorder_ratio` skips the delay and overtakes."""
        self._require("delay", ms or jitter_ms)
        self._weather[node].delay(ms, jitter_ms, reorder_ratio)

    def rate(self, node, kbit):
        """Limits the bandwidth of everything that the node sends, including replies to clients."""
        self._require("rate", kbit)
        self._weather[node].rate(kbit)

    def heal(self):
        """Ends all network faults."""
        for faults in self._weather.values():
            faults.heal()

    # ---- process faults -----------------------------------------------------------------------
    def start_node(self, node, wait=True, **changes):
        """Starts a stopped node, with an invitation if its disk is new. `changes` are settings for this start only."""
        invitation = self.invitations.get(node) or ("" if node in self._has_data else self.invitation(node))
        self._require_stopped(node)
        self._record_exit(node)
        self.cluster[node].start(peers__join=invitation, **changes)
        self._expected_codes[node] = set()
        if wait:
            self.wait_ready(node)

    def wait_ready(self, node):
        self.cluster[node].wait_healthy(TIMEOUT)
        self._has_data.add(node)

    def kill(self, node, how=signal.SIGKILL):
        if self.is_running(node):
            self._signal(node, how)
            self._count("kill")

    def _signal(self, node, how):
        self._expected_codes[node] |= {0, 128 + how}  # A process that is still starting has no handler for SIGTERM yet.
        self.cluster[node].kill(how, TIMEOUT)

    def _record_exit(self, node):
        if node in self._expected_codes and (code := self.cluster[node].exit_code()) is not None:
            code = code if code >= 0 else 128 - code  # Python reports signal N as -N, the engine as 128 + N.
            if code not in self._expected_codes.pop(node):
                self._crashes.append((node, f"exit code {code}; its log ends with\n{self.cluster[node].log_tail(8)}"))

    def crashes(self):
        """Returns (node, description) for every exit so far that our signals do not explain."""
        for node in self.nodes:
            self._record_exit(node)
        return self._crashes

    def pause(self, node):
        self.cluster[node].set_paused(True)
        self._count("pause")

    def resume(self, node):
        self.cluster[node].set_paused(False)

    def add_suspend(self, node, seconds):
        """Takes these seconds off the monotonic clock of a node that has been paused for at least as long."""
        self._clocks[node].add_suspend(round(seconds * 1_000_000_000))

    def clock(self, node, offset_ms):
        """Sets the error of the node's wall clock. It survives restarts, and does not affect the monotonic clock."""
        self._clocks[node].set_ahead(round(offset_ms * 1_000_000))
        self._count("clock")

    def upgrade(self, node, build):
        """Restarts the node with the programs in the directory `build`. Later starts also use them."""
        if self.is_running(node):
            self._signal(node, signal.SIGTERM)
        self.cluster[node].bin_folder = pathlib.Path(build).resolve()
        self.start_node(node)
        self._count("upgrade")

    # ---- disk faults --------------------------------------------------------------------------
    def fill_disk(self, node):
        if not self._disk_mib[node]:
            raise HarnessError("fill_disk() needs start(disk_mib=…)")
        host = self.cluster[node]
        size = host.run("sh", "-c", 'dd if=/dev/zero bs=4096 >> "$0"; stat -c %s "$0"', f"{host.data_dir}-filler").stdout
        self._count("fill_disk", int(size))

    def free_disk(self, node):
        self.cluster[node].run("rm", "-f", f"{self.cluster[node].data_dir}-filler")

    def wipe(self, node):
        """Empties the data directory of a stopped node, as if its disk had been replaced."""
        self._empty(node)
        self._has_data.discard(node)
        self._count("wipe")

    def restore(self, node, backup):
        """Replaces the data of a stopped node with a backup on its host."""
        host = self.cluster[node]
        self.wipe(node)
        host.run(self.cluster.binary("starling"), "backup", "restore", backup, "--data-dir", host.data_dir)
        host.run("chown", "-R", f"--reference={host.data_dir}", host.data_dir)
        self._has_data.add(node)

    def copy_data(self, node):
        """Copies the data directory as a crash would leave it, and returns the copy's path. A running node is paused meanwhile."""
        host = self.cluster[node]
        self._copies += 1
        copy = host.folder / f"copy-{self._copies}"
        with contextlib.ExitStack() as afterwards:
            if host.is_running():
                host.set_paused(True)
                afterwards.callback(host.set_paused, False)
            host.run("cp", "-a", host.data_dir, copy)
        return copy

    def put_back(self, node, copy):
        """Replaces the data of a stopped node with a result of copy_data(), which may come from another node."""
        host = self.cluster[node]
        self._empty(node)
        host.run("cp", "-a", f"{copy}/.", host.data_dir)
        host.run("rm", "-f", f"{host.data_dir}/host")  # Like a disk snapshot, the copy then passes the host check.
        self._count("put_back")

    def corrupt_sst(self, node, flips=8):
        """Flips random bits in one table file of a stopped node, and returns how many. Fails if there is no table file yet."""
        host = self.cluster[node]
        self._require_stopped(node)
        files = sorted(host.run("find", host.data_dir, "-name", "*.sst", "-size", "+0").stdout.split())
        if not files:
            raise HarnessError(f"{node} has no table file yet")
        seed = f"{node} {self._counted['corrupt_sst']}"
        host.run("python3", "-c", FLIP, random.Random(seed).choice(files), flips, seed)
        self._count("corrupt_sst", flips)
        return flips

    def _empty(self, node):
        self._require_stopped(node)
        self.cluster[node].run("find", self.cluster[node].data_dir, "-mindepth", "1", "-delete")

    def _require_stopped(self, node):
        if self.is_running(node):
            raise HarnessError(f"{node} is running")

    # ---- availability and evidence ------------------------------------------------------------
    def how(self, fault):
        """Describes the mechanism that injects this fault, or returns None if there is none here."""
        return self._how[fault]

    def why_not(self, fault):
        return {"clock": "no C compiler", "fill_disk": "no permission to mount"}.get(
            fault, "the kernel does not support it, or permission is missing")

    def _require(self, fault, is_wanted=True):
        if is_wanted and not self.how(fault):
            raise HarnessError(f"{fault}: {self.why_not(fault)}")

    def fault_counters(self):
        """Returns {fault: effects since the start}: packets for network faults, bytes for fill_disk, bits for corrupt_sst, and
        otherwise the number of injections."""
        totals = collections.Counter()
        for faults in list(self._weather.values()):
            totals.update(faults.counters())
        with self._lock:
            self._counted.update({fault: totals[fault] - self._counted[fault] for fault in totals})
            return {fault: self._counted[fault] for fault in FAULTS}

    def _count(self, fault, number=1):
        with self._lock:
            self._counted[fault] += number
