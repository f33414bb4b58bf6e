"""The common part of both kinds of field: every fault that a command on a node's host can inject."""
import abc
import collections
import contextlib
import dataclasses
import http.client
import json
import os
import pathlib
import random
import shlex
import signal as signals
import sys
import threading

# First: it knows the way to the rest.
from field import FAULTS, HTTP_PORT, NODES_MAX, PEER_PORT, RESP_PORT, TIMEOUT, TOP, Field, FieldError

import weather
from cluster import HarnessError, config_text, wait_until
from resp import Connection, ReplyError

FIRST_ADDRESS = 64  # Of the last byte; the nodes' network is the /26 from there on.
FATAL = (signals.SIGKILL, signals.SIGTERM, signals.SIGINT, signals.SIGABRT)

COMPILE_CLOCK = ["cc", "-shared", "-fPIC", "-O2", "-o", "clock.so", str(TOP / "tests/chaos/clock_shift.c")]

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


@contextlib.contextmanager
def field_errors():
    try:
        yield
    except HarnessError as error:
        raise FieldError(str(error)) from error


@dataclasses.dataclass
class Host:
    """The host of one node. `folder` is visible to the test program, the host and the node."""
    name: str
    index: int
    address: str
    folder: pathlib.Path
    bin_folder: pathlib.Path
    disk_mib: int | None = None
    settings: dict = dataclasses.field(default_factory=dict)
    has_data: bool = False  # The node was ready on this disk, so it needs no invitation.
    weather: object = None  # weather.Weather


class HostsField(Field):
    """The base of both kinds of field. They differ in how hosts are created and how a node's process is run."""

    def __init__(self, folder, bin_folder=None):
        super().__init__()
        self.folder = pathlib.Path(folder).resolve()
        self.bin_folder = pathlib.Path(bin_folder or os.environ.get("STARLING_BIN") or TOP / "build/release/bin").resolve()
        self.hosts = {}
        self.clocks, self.is_over = False, False
        self.copies = 0
        self._expected_codes = {}  # node -> the exit codes that the signals to its process explain
        self._crashes = []
        self._counted, self._lock = collections.Counter(), threading.Lock()
        self._words = self._probe()
        self._how = {**weather.means(self._words), **self._other_means()}

    # ---- what each kind of field implements ----------------------------------------------------
    @abc.abstractmethod
    def _probe(self):
        """What weather.PROBE prints in a fresh network, and "cc", "mount", as a list of words."""

    @abc.abstractmethod
    def _make_network(self):
        """Sets self.network, the first three bytes of all addresses, as text."""

    @abc.abstractmethod
    def _build_clock(self):
        """Compiles self.folder/clock.so with COMPILE_CLOCK."""

    @abc.abstractmethod
    def _make_host(self, host):
        """Creates the network and the disk of the host."""

    @abc.abstractmethod
    def _spawn(self, node, words):
        """Starts a command on the host that runs until the field stops."""

    @abc.abstractmethod
    def _start_process(self, host):
        """Starts the daemon with host.folder/starling.toml and host.bin_folder's programs."""

    @abc.abstractmethod
    def _signal(self, host, signal):
        ...

    @abc.abstractmethod
    def _exit_code(self, host):
        """Of the process that has ended, as a shell tells it: 128 + N after signal N."""

    @abc.abstractmethod
    def _freeze(self, host, is_frozen):
        ...

    @abc.abstractmethod
    def _remove(self):
        """Removes everything, including self.folder, at once and without errors."""

    # ---- life ---------------------------------------------------------------------------------
    def start(self, count, settings=None, *, clocks=False, disk_mib=None):
        if self.hosts or not 1 <= count <= NODES_MAX:
            raise FieldError(f"a field starts once, with 1 to {NODES_MAX} nodes")
        self._demand("clock", clocks)
        self._demand("fill_disk", disk_mib)
        self.clocks = clocks
        self.folder.mkdir(parents=True, exist_ok=True)
        self._make_network()
        if clocks:
            self._build_clock()
        names = [f"edge-{chr(ord('a') + index % 26)}{index // 26 or ''}" for index in range(count)]
        for name in names:
            of_all, of_one = ((settings or {}).get(key, {}) for key in ("*", name))
            self._add_host(name, {**of_all, **of_one}, disk_mib.get(name) if isinstance(disk_mib, dict) else disk_mib)
        first, *others = self.hosts.values()
        self._launch(first)
        self.wait_ready(first.name)
        for host in others:  # The first one invites them.
            self._launch(host)
        for host in others:
            self.wait_ready(host.name)

    def stop(self):
        with contextlib.suppress(Exception):
            self.fault_counters()
        self.is_over = True
        self._remove()

    def _add_host(self, name, settings, disk_mib=None):
        index = len(self.hosts)
        host = Host(name, index, f"{self.network}.{FIRST_ADDRESS + index}", self.folder / name, self.bin_folder,
                    disk_mib, settings)
        host.folder.mkdir()
        self._set_clock(host, 0)
        self._make_host(host)
        host.weather = weather.Weather(
            lambda words: self.run(name, *words).stdout, lambda words: self._spawn(name, words),
            f"{self.network}.{FIRST_ADDRESS}/26", host.folder, weather.means(self._words))
        host.weather.prepare()
        self.hosts[name] = host
        self.nodes.append(name)

    def _launch(self, host):
        settings = {
            "name": host.name,
            "data_dir": self.data_dir(host.name),
            "resp.socket": "",
            "resp.listen": [f"{host.address}:{RESP_PORT}"],
            "resp.insecure_clients": True,
            "admin.listen": f"{host.address}:{HTTP_PORT}",
            "peers.listen": f"{host.address}:{PEER_PORT}",
            "peers.join": "" if host.has_data else self.invitation(host.name),
            **host.settings,
        }
        (host.folder / "starling.toml").write_text(config_text(settings))
        self._note_end(host)
        self._start_process(host)
        self._expected_codes[host.name] = set()

    def _end(self, host, signal):
        """A process that is still starting has no handler for SIGTERM yet."""
        self._expected_codes[host.name] |= {0, 128 + signal}
        self._signal(host, signal)

    def _note_end(self, host):
        if host.name in self._expected_codes and not self.is_running(host.name):
            if (code := self._exit_code(host)) not in self._expected_codes.pop(host.name):
                self._crashes.append((host.name, f"exit code {code}; its log ends with\n{self._log_tail(host.name, 8)}"))

    def crashes(self):
        for host in self.hosts.values():
            self._note_end(host)
        return self._crashes

    def invitation(self, node):
        """A line with which this node can join the others; "" if none of them runs."""
        for other in self.nodes:
            if other != node and self.hosts[other].has_data:
                with contextlib.suppress(FieldError):
                    return self.ask(other, "INVITE").decode()
        return ""

    def endpoint(self, node):
        return self._host(node).address, RESP_PORT

    def connect(self, node, timeout):
        return Connection(self.endpoint(node), timeout)

    def address(self, node):
        return f"{self._host(node).address}:{PEER_PORT}"

    # ---- asking -------------------------------------------------------------------------------
    def wait_ready(self, node, timeout=TIMEOUT):
        def ready():
            if not self.is_running(node):
                raise FieldError(f"{node} has ended:\n{self._log_tail(node)}")
            return self.is_ready(node)

        self._await(ready, timeout, lambda: f"{node} ready; its log ends with\n{self._log_tail(node)}")
        self._host(node).has_data = True

    def is_ready(self, node):
        with contextlib.suppress(FieldError):
            return self.http(node, "/readyz", timeout=1)[0] == 200
        return False

    def http(self, node, path, timeout=TIMEOUT):
        connection = http.client.HTTPConnection(self._host(node).address, HTTP_PORT, timeout=timeout)
        try:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            raise FieldError(f"{path} of {node}: {error!r}") from error
        finally:
            connection.close()

    def metrics(self, node):
        lines = (line for line in self.http(node, "/metrics")[1].splitlines() if line and line[0] != "#")
        return {name: float(value) for name, _, value in (line.rpartition(" ") for line in lines)}

    def status(self, node):
        return json.loads(self.http(node, "/api/v1/status")[1])

    def ask(self, node, *words):
        try:
            with self.connect(node, TIMEOUT) as connection:
                return connection.command("STARLING", *words)
        except (OSError, ReplyError) as error:
            raise FieldError(f"STARLING {words[0]} on {node}: {error}") from error

    def _log_tail(self, node, lines=15):
        return "\n".join(self.log(node).splitlines()[-lines:])

    # ---- network ------------------------------------------------------------------------------
    def partition(self, sources, destination):
        self._demand("partition")
        self._host(destination).weather.partition([self._host(source).address for source in sources])

    def heal(self):
        with field_errors():
            for host in self.hosts.values():
                host.weather.heal()

    def loss(self, node, ratio):
        self._demand("loss", ratio)
        self._host(node).weather.loss(ratio)

    def delay(self, node, ms, jitter_ms=0, reorder_ratio=0.0):
        self._demand("delay", ms or jitter_ms)
        with field_errors():
            self._host(node).weather.delay(ms, jitter_ms, reorder_ratio)

    def rate(self, node, kbit):
        self._demand("rate", kbit)
        self._host(node).weather.rate(kbit)

    # ---- process ------------------------------------------------------------------------------
    def kill(self, node, signal=signals.SIGKILL):
        if not self.is_running(node):
            return
        self._end(self._host(node), signal)
        if signal in FATAL:
            self._await(lambda: not self.is_running(node), TIMEOUT, f"the end of {node} after signal {signal}")
        self._count("kill")

    def start_node(self, node, wait=True, **settings):
        host = self._host(node)
        if self.is_running(node):
            raise FieldError(f"{node} is running already")
        host.settings.update({key.replace("__", "."): value for key, value in settings.items()})
        self._launch(host)
        if wait:
            self.wait_ready(node)

    def pause(self, node):
        self._freeze(self._host(node), True)
        self._count("pause")

    def resume(self, node):
        self._freeze(self._host(node), False)

    def clock(self, node, offset_ms):
        if not self.clocks:
            raise FieldError("clock() needs start(clocks=True)")
        self._set_clock(self._host(node), offset_ms)
        self._count("clock")

    @staticmethod
    def _set_clock(host, offset_ms):
        """In place: the node has this file mapped (clock_shift.c)."""
        with open(host.folder / "clock", "r+b" if offset_ms or (host.folder / "clock").exists() else "wb") as file:
            file.write(round(offset_ms * 1_000_000).to_bytes(8, sys.byteorder, signed=True))

    def upgrade(self, node, build):
        host = self._host(node)
        if self.is_running(node):
            self._end(host, signals.SIGTERM)
            self._await(lambda: not self.is_running(node), TIMEOUT, f"{node} stopped for its upgrade")
        host.bin_folder = pathlib.Path(build).resolve()
        self._launch(host)
        self.wait_ready(node)
        self._count("upgrade")

    # ---- disk ---------------------------------------------------------------------------------
    def fill_disk(self, node, leave_kib=0):
        if not self._host(node).disk_mib:
            raise FieldError("fill_disk() needs start(disk_mib=…)")
        filler = self._filler(node)
        # Write the last bytes one block at a time: the node may use some of them meanwhile.
        output = self.run(node, "sh", "-c", f"""
            free=$(($(df -k --output=avail {filler}/.. | tail -n 1) - {leave_kib}))
            mkdir -p {filler}
            name={filler}/$(ls {filler} | wc -l)
            [ $free -le 0 ] || head -c ${{free}}K /dev/zero > $name 2> /dev/null || :
            [ {leave_kib} -gt 0 ] || dd if=/dev/zero of=$name.last bs=4096 2> /dev/null || :
            du -sk --apparent-size {filler} | cut -f 1""").stdout
        self._count("fill_disk", int(output) * 1024)

    def free_disk(self, node):
        self.run(node, "rm", "-rf", self._filler(node))

    def _filler(self, node):
        return shlex.quote(str(pathlib.Path(self.data_dir(node)).parent / "filler"))

    def wipe(self, node):
        self._demand_down(node)
        self.run(node, "find", self.data_dir(node), "-mindepth", "1", "-delete")
        self._host(node).has_data = False
        self._count("wipe")

    def restore(self, node, backup):
        """Replaces the directory of a stopped node by a backup on its host."""
        data = self.data_dir(node)
        self.wipe(node)
        self.run(node, "env", f"PATH={self.bin_folder}:/usr/bin:/bin", "starling", "restore", backup, "--data-dir", data)
        self.run(node, "chown", "-R", f"--reference={data}", data)
        self._host(node).has_data = True

    def copy_data(self, node):
        self.copies += 1
        token = str(self.folder / f"copy-{self.copies}")
        running = self.is_running(node)
        if running:
            self._freeze(self._host(node), True)
        try:
            self.run(node, "cp", "-a", self.data_dir(node), token)
        finally:
            if running:
                self._freeze(self._host(node), False)
        return token

    def put_back(self, node, token):
        self._demand_down(node)
        directory = self.data_dir(node)
        self.run(node, "find", directory, "-mindepth", "1", "-delete")
        self.run(node, "cp", "-a", f"{token}/.", directory)
        self.run(node, "rm", "-f", f"{directory}/host")  # Like a snapshot of the disk, it passes the host check.
        self._count("put_back")

    def corrupt_sst(self, node, flips=8):
        self._demand_down(node)
        files = sorted(self.run(node, "find", self.data_dir(node), "-name", "*.sst", "-size", "+0").stdout.split())
        if not files:
            raise FieldError(f"{node} has no table file yet")
        seed = f"{node} {self._counted['corrupt_sst']}"
        self.run(node, "python3", "-c", FLIP, random.Random(seed).choice(files), flips, seed)
        self._count("corrupt_sst", flips)
        return flips

    # ---- proof --------------------------------------------------------------------------------
    def fault_counters(self):
        totals = collections.Counter()
        for host in [] if self.is_over else list(self.hosts.values()):
            totals.update(host.weather.counters())
        with self._lock:
            self._counted.update({fault: totals[fault] - self._counted[fault] for fault in totals})
            return {fault: self._counted[fault] for fault in FAULTS}

    def _other_means(self):
        return {
            "kill": "a signal", "clock": "a preloaded clock_gettime" if "cc" in self._words else None,
            "fill_disk": "a tmpfs of fixed size" if "mount" in self._words else None,
            **dict.fromkeys(("wipe", "put_back"), "files copied or removed"),
            "corrupt_sst": "bits of a file", "upgrade": "other programs"}

    def how(self, fault):
        if fault not in FAULTS:
            raise FieldError(f"no fault {fault!r}: {', '.join(FAULTS)}")
        return self._how[fault]

    def why_not(self, fault):
        if self.how(fault):
            return ""
        return {"clock": "no C compiler", "fill_disk": "no right to mount"}.get(
            fault, f"this kernel, or who we are in it, has no means of {fault}")

    # ---- small things -------------------------------------------------------------------------
    def _host(self, node):
        if node not in self.hosts:
            raise FieldError(f"no node {node}, there are {', '.join(self.hosts)}")
        return self.hosts[node]

    def _count(self, fault, number=1):
        with self._lock:
            self._counted[fault] += number

    def _demand(self, fault, is_wanted=True):
        if is_wanted and not self.how(fault):
            raise FieldError(f"{fault}: {self.why_not(fault)}")

    def _demand_down(self, node):
        if self.is_running(node):
            raise FieldError(f"{node} is running")

    @staticmethod
    def _await(condition, timeout, what):
        with field_errors():
            wait_until(condition, timeout, what, interval=0.1)
