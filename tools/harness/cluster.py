#!/usr/bin/env python3
"""Starts real nodes on one host, and partitions, kills and heals them.

As a module:
    with Cluster(folder, 3) as cluster:              # Started, ready and linked; stopped at the end.
        cluster["edge-a"].redis("SET", "k", "v")
        cluster.partition(["edge-a"], ["edge-b", "edge-c"])
        cluster.heal()
        cluster["edge-b"].kill()
        cluster["edge-b"].start().wait_ready()

As a program, for a cluster that is running:
    cluster.py --dir FOLDER up [--nodes N] | down | status | heal
    cluster.py --dir FOLDER partition edge-a,edge-b edge-c,edge-d
    cluster.py --dir FOLDER kill edge-a [--signal KILL] | start edge-a

Node i listens for peers on 127.0.0.(101+i):7381, for Redis clients on 127.0.0.1:(7379 + 100 i) and
on FOLDER/<name>/resp.sock, for HTTP on 127.0.0.1:(7380 + 100 i). Partitions need
NET_ADMIN in a separate network namespace: tools/harness/isolate.py provides one (tools/dev uses it). The commands also
work on the containers that `tools/dev up` has started (compose_cluster.py).
"""
import argparse
import base64
import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time

from resp import Connection
from timing import stretched

TOP = pathlib.Path(__file__).resolve().parents[2]
PEER_PORT = 7381
REDIS_PORT = 7379
SOCKET_PATH_MAX = 107  # The limit of sockaddr_un.
CHAIN = "STARLING"

# tools/dev passes the host's proxy on for downloads. Nodes must not inherit it: their traffic stays on the test's own networks.
HOST_PROXY = {name: os.environ.pop(name) for name in ("https_proxy", "HTTPS_PROXY") if name in os.environ}


class HarnessError(Exception):
    pass


def wait_until(condition, timeout, what, interval=0.02):
    """Returns the first true value of condition(). `what` names it in the error."""
    timeout = stretched(timeout)
    deadline = time.monotonic() + timeout
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise HarnessError(f"not within {timeout} s: {what() if callable(what) else what}")
        time.sleep(interval)
    return value


def copy_unnoticed(data_dir, target):
    """Copies a data directory so that the host check misses it, as with a block-level snapshot."""
    shutil.copytree(data_dir, target, ignore=shutil.ignore_patterns("host"))


def toml(value):
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, (list, tuple)):
        return "[" + ", ".join(toml(item) for item in value) + "]"
    return str(value) if isinstance(value, int) else json.dumps(str(value))


def config_text(settings):
    """The configuration file of {"section.key": value}."""
    sections = {}
    for key, value in settings.items():
        section, _, name = key.rpartition(".")
        sections.setdefault(section, []).append(f"{name} = {toml(value)}")
    text = "\n".join(sections.pop("", []))
    for section, lines in sections.items():
        text += f"\n\n[{section}]\n" + "\n".join(lines)
    return text + "\n"


class Node:
    def __init__(self, cluster, index):
        self.index = index
        self.name = f"edge-{chr(ord('a') + index)}"
        self.cluster = cluster
        self.folder = cluster.folder / self.name
        self.host = f"127.0.0.{101 + index}"
        self.peer_address = f"{self.host}:{PEER_PORT}"
        self.redis_port = REDIS_PORT + 100 * index
        self.http_port = self.redis_port + 1
        self.socket_path = self.folder / "resp.sock"
        if len(str(self.socket_path)) > SOCKET_PATH_MAX:
            self.socket_path = pathlib.Path(tempfile.gettempdir(), f"starling-{self.redis_port}.sock")
        self.config_path = self.folder / "starling.toml"
        self.log_path = self.folder / "log"
        self.pid_path = self.folder / "pid"
        self.process = None

    # ---- configuration ------------------------------------------------------------------------
    def settings(self):
        """Keys as in the configuration file, "section.key" for those in a section."""
        return {
            "name": self.name,
            "data_dir": str(self.folder / "data"),
            "resp.socket": str(self.socket_path),
            "resp.listen": [f"127.0.0.1:{self.redis_port}"],
            "admin.listen": f"127.0.0.1:{self.http_port}",
            "peers.listen": self.peer_address,
            **self.cluster.settings,
        }

    def write_config(self, **changes):
        """`changes` override settings; a double underscore stands for the dot."""
        settings = {**self.settings(), **{key.replace("__", "."): value for key, value in changes.items()}}
        self.folder.mkdir(parents=True, exist_ok=True)
        (self.folder / "data").mkdir(exist_ok=True)
        self.config_path.write_text(config_text(settings))

    # ---- life ---------------------------------------------------------------------------------
    def start(self, **changes):
        if self.is_running():
            raise HarnessError(f"{self.name} is running already")
        if changes or not self.config_path.exists():
            self.write_config(**changes)
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                [*self.cluster.wrapper, self.cluster.binary("starlingd"), "--config", self.config_path],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        self.pid_path.write_text(f"{self.process.pid}\n")
        return self

    def pid(self):
        with contextlib.suppress(FileNotFoundError, ValueError):
            return int(self.pid_path.read_text())
        return None

    def exit_code(self):
        """None while the process runs, and if another program started it."""
        return self.process.poll() if self.process else None

    def is_running(self):
        if self.process:
            return self.process.poll() is None
        pid = self.pid()
        if pid is None:
            return False
        with contextlib.suppress(OSError):  # The process id may belong to another process by now.
            return self.process_state() != "Z" and str(self.config_path) in pathlib.Path(f"/proc/{pid}/cmdline").read_text()
        return False

    def process_state(self):
        """The state letter of ps; T means stopped."""
        return pathlib.Path(f"/proc/{self.pid()}/stat").read_text().rpartition(")")[2].split()[0]

    def kill(self, how=signal.SIGKILL, wait=30):
        """Sends the signal. Returns when the process has ended, or at once for signals that do not end it."""
        if not self.is_running():
            return
        os.kill(self.pid(), how)
        if how not in (signal.SIGKILL, signal.SIGTERM, signal.SIGINT, signal.SIGABRT):
            return
        wait_until(lambda: not self.is_running(), wait, f"the end of {self.name} after signal {how}")
        self.pid_path.unlink(missing_ok=True)

    def stop(self):
        self.kill(signal.SIGTERM)

    def wait_ready(self, timeout=30):
        """Waits until the node serves clients. Unlike is_ready(), it does not wait for the catch-up after a start."""
        def ready():
            if not self.is_running():
                raise HarnessError(f"{self.name} has ended, exit code {self.exit_code()}:\n{self.log_tail()}")
            return self.is_in_service()

        wait_until(ready, timeout, lambda: f"{self.name} ready; its log ends with\n{self.log_tail()}")
        return self

    def wait_running(self, timeout=30):
        """For a node that may not become ready, because it is loading or was forgotten."""
        def has_roster():
            with contextlib.suppress(OSError):
                return self.status()["roster_members"] > 0

        wait_until(has_roster, timeout, lambda: f"an answer of {self.name}; its log ends with\n{self.log_tail()}")
        return self

    def is_in_service(self):
        with contextlib.suppress(OSError, http.client.HTTPException):
            code, reason = self.http("/readyz")
            return code == 200 or "catching up after" in reason
        return False

    def is_ready(self):
        with contextlib.suppress(OSError, http.client.HTTPException):
            return self.http("/readyz")[0] == 200
        return False

    # ---- requests -----------------------------------------------------------------------------
    def connect(self, timeout=10):
        return Connection(self.redis_port, timeout)

    def redis(self, *words, timeout=10):
        with self.connect(timeout) as connection:
            return connection.command(*words)

    def http(self, path, timeout=5):
        """(status, body as text)."""
        connection = http.client.HTTPConnection("127.0.0.1", self.http_port, timeout=stretched(timeout))
        try:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.status, response.read().decode()
        finally:
            connection.close()

    def json(self, path):
        return json.loads(self.http(path)[1])

    def status(self):
        """The reply to STARLING STATUS."""
        return json.loads(self.redis("STARLING", "STATUS"))

    def time_ms(self):
        """Node time, which can be ahead of the wall clock."""
        return int(self.status()["hlc"].partition("+")[0])

    def members(self):
        """The other members by name, from the reply to STARLING MEMBERS. Of several ids of one host, the linked one."""
        members = json.loads(self.redis("STARLING", "MEMBERS"))["members"]
        return {member["name"]: member for member in sorted(members, key=lambda one: one["linked"]) if not member["self"]}

    def metrics(self):
        """{'name{labels}': number} of /metrics."""
        lines = (line for line in self.http("/metrics")[1].splitlines() if line and line[0] != "#")
        return {name: float(value) for name, _, value in (line.rpartition(" ") for line in lines)}

    def cli(self, *words, check=False, timeout=120):
        """Runs `starling` against this node."""
        done = subprocess.run([self.cluster.binary("starling"), "--addr", str(self.socket_path), *map(str, words)],
                              capture_output=True, text=True, timeout=stretched(timeout))
        if check and done.returncode:
            raise HarnessError(f"starling {words[0]} on {self.name} exits with {done.returncode}: {done.stdout}{done.stderr}")
        return done

    def invitation(self, uses=1):
        """The line with which `starling join` makes another host a member."""
        return self.cli("invite", "--uses", uses, check=True).stdout.split()[0]

    def diff(self, peer, *options, timeout=120):
        """(summary, entries by key) of `starling diff --json`. Fails if the exit code does not match the summary."""
        done = self.cli("diff", peer, "--json", *options, timeout=timeout)
        if done.returncode not in (0, 1):
            raise HarnessError(f"diff {peer} on {self.name}: {done.stdout[-2000:]}{done.stderr}")
        *entries, summary = map(json.loads, done.stdout.splitlines())
        if summary["equal"] != (done.returncode == 0):
            raise HarnessError(f"diff {peer} on {self.name} exits with {done.returncode} and says {summary}")
        return summary, {base64.b64decode(entry["key_b64"]) if "key_b64" in entry else entry["key"].encode(): entry
                         for entry in entries}

    def log(self):
        return self.log_path.read_text(errors="replace") if self.log_path.exists() else ""

    def log_tail(self, lines=15):
        return "\n".join(self.log().splitlines()[-lines:])

    def resident_bytes(self):
        pages = int(pathlib.Path(f"/proc/{self.pid()}/statm").read_text().split()[1])
        return pages * os.sysconf("SC_PAGESIZE")

    def peak_bytes(self, reset=False):
        """The largest resident memory since the start, or since the last reset."""
        if reset:
            pathlib.Path(f"/proc/{self.pid()}/clear_refs").write_text("5")
        status = pathlib.Path(f"/proc/{self.pid()}/status").read_text()
        return int(status.split("VmHWM:")[1].split()[0]) * 1024


class Cluster:
    def __init__(self, folder, count=5, settings=None, bin_folder=None, wrapper=()):
        """`settings` go into every node's configuration. `wrapper`: words to put before the daemon's command."""
        self.folder = pathlib.Path(folder).resolve()
        self.settings = dict(settings or {})
        self.wrapper = list(wrapper)
        self.bin_folder = pathlib.Path(bin_folder or os.environ.get("STARLING_BIN") or TOP / "build/release/bin")
        self.nodes = [Node(self, index) for index in range(count)]

    def __enter__(self):
        try:
            return self.start()
        except BaseException:
            self.destroy()
            raise

    def __exit__(self, kind, *_):
        if kind and issubclass(kind, Exception):
            for node in self.nodes:
                print(f"--- end of the log of {node.name}\n{node.log_tail()}", file=sys.stderr)
        self.destroy()

    def __getitem__(self, name):
        for node in self.nodes:
            if name in (node.name, node.name.removeprefix("edge-")):
                return node
        raise HarnessError(f"no node {name}, there are {', '.join(node.name for node in self.nodes)}")

    def binary(self, name):
        path = self.bin_folder / name
        if not path.exists():
            raise HarnessError(f"{path} is not built: tools/dev build {name}")
        return str(path)

    # ---- life ---------------------------------------------------------------------------------
    def start(self, wait=True):
        self.folder.mkdir(parents=True, exist_ok=True)
        (self.folder / "cluster.json").write_text(json.dumps(
            {"count": len(self.nodes), "settings": self.settings, "bin_folder": str(self.bin_folder)}))
        for node in self.nodes:
            node.write_config()
            node.start()
        if wait:
            self.wait_ready().unite()
        return self

    def unite(self, names=None):
        """The first of these nodes (None: of all) invites those that are no members of its cluster yet. Returns when they
        are linked."""
        first, *rest = [self[name] for name in names] if names else self.nodes
        others = [node for node in rest if node.name not in first.members()]
        if others:
            line = first.invitation(len(others))
            with concurrent.futures.ThreadPoolExecutor() as pool:
                list(pool.map(lambda node: node.cli("join", line, check=True), others))
        return self.wait_linked(names) if rest else self

    @staticmethod
    def attach(folder):
        """The cluster that another process has started in `folder`."""
        path = pathlib.Path(folder) / "cluster.json"
        if not path.exists():
            raise HarnessError(f"no cluster in {folder}")
        written = json.loads(path.read_text())
        if "project" in written:
            from compose_cluster import ComposeCluster
            return ComposeCluster(folder, **written)
        return Cluster(folder, **written)

    def wait_ready(self, timeout=30):
        for node in self.nodes:
            node.wait_ready(timeout)
        return self

    def wait_equal(self, names=None, timeout=60):
        """Waits until these nodes (None: all) have one root, at cuts that cover every write made so
        far; returns their states."""
        nodes = [self[name] for name in names] if names else self.nodes
        newest_write = max(node.time_ms() for node in nodes) // 1000
        states = []

        def equal():
            states[:] = [node.status() for node in nodes]
            covered = all(state["root"] and state["cut"] > newest_write for state in states)
            return covered and len({state["root"]["digest"] for state in states}) == 1

        wait_until(equal, timeout, lambda: "one root on " + ", ".join(
            f"{state['name']} ({state['root']} at {state['cut']})" for state in states), interval=0.1)
        return states

    def wait_linked(self, names=None, timeout=60):
        """Waits until each of these nodes (None: all) is alive for the others and has a link to them."""
        nodes = [self[name] for name in names] if names else self.nodes

        def linked():
            views = [(node, node.members()) for node in nodes]
            return all(other.name in members and members[other.name]["linked"]
                       and members[other.name]["state"] == "alive"
                       for node, members in views for other in nodes if other is not node)

        wait_until(linked, timeout, f"links between {', '.join(node.name for node in nodes)}", interval=0.1)
        return self

    def stop(self):
        for node in self.nodes:  # Signal all nodes first, so that they stop at the same time.
            if node.is_running():
                os.kill(node.pid(), signal.SIGTERM)
        for node in self.nodes:
            with contextlib.suppress(HarnessError):
                node.kill(signal.SIGTERM, wait=15)
            node.kill(signal.SIGKILL)

    def destroy(self):
        """Stops all nodes, ends all partitions, removes all data."""
        for node in self.nodes:
            node.kill(signal.SIGKILL)
        remove_chain()
        shutil.rmtree(self.folder, ignore_errors=True)

    # ---- network ------------------------------------------------------------------------------
    def partition(self, group, others, one_way=False):
        """Drops packets from `group` to `others`, and back unless `one_way`. Earlier partitions remain."""
        self._demand_own_addresses()
        make_chain()
        for a in group:
            for b in others:
                drop(self[a].host, self[b].host)
                if not one_way:
                    drop(self[b].host, self[a].host)

    def heal(self):
        remove_chain()

    def _demand_own_addresses(self):
        """Fails if a link starts at 127.0.0.1: a partition between the nodes' addresses would not affect it."""
        hosts = {node.host for node in self.nodes}
        for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()[1:]:
            local, remote, state = line.split()[1:4]
            (source, _), (destination, port), established = decode(local), decode(remote), "01"
            if state == established and port == PEER_PORT and destination in hosts and source not in hosts:
                raise HarnessError(f"a link to {destination} leaves from {source}, not from its node's address")


def decode(address):
    host, port = address.split(":")
    return socket.inet_ntoa(bytes.fromhex(host)[::-1]), int(port, 16)


def iptables(*words, check=True):
    return subprocess.run(["iptables", "-w", *words], check=check, capture_output=True, text=True).returncode == 0


def make_chain():
    try:
        if not iptables("-n", "-L", CHAIN, check=False):
            iptables("-N", CHAIN)
        if not iptables("-C", "INPUT", "-j", CHAIN, check=False):
            iptables("-I", "INPUT", "-j", CHAIN)
    except (subprocess.CalledProcessError, FileNotFoundError) as error:
        detail = getattr(error, "stderr", "") or str(error)
        raise HarnessError("partitions need a separate network namespace; run this under tools/harness/isolate.py: "
                           + detail.strip()) from error


def drop(source, destination):
    iptables("-A", CHAIN, "-s", source, "-d", destination, "-j", "DROP")


def remove_chain():
    with contextlib.suppress(FileNotFoundError):
        if iptables("-n", "-L", CHAIN, check=False):
            iptables("-D", "INPUT", "-j", CHAIN, check=False)
            iptables("-F", CHAIN)
            iptables("-X", CHAIN)


def main():
    parser = argparse.ArgumentParser(description="Real nodes on one host.")
    parser.add_argument("--dir", type=pathlib.Path, default=TOP / "build/run/up/cluster")
    acts = parser.add_subparsers(dest="act", required=True)
    acts.add_parser("up").add_argument("--nodes", type=int, default=5)
    for name in ("down", "status", "heal"):
        acts.add_parser(name)
    partition = acts.add_parser("partition")
    partition.add_argument("group", type=lambda text: text.split(","))
    partition.add_argument("others", type=lambda text: text.split(","))
    partition.add_argument("--one-way", action="store_true")
    kill = acts.add_parser("kill")
    kill.add_argument("node")
    kill.add_argument("--signal", default="KILL")
    acts.add_parser("start").add_argument("node")
    options = parser.parse_args()

    if options.act == "up":
        Cluster(options.dir, options.nodes).start()
        return 0
    cluster = Cluster.attach(options.dir)
    if options.act == "down":
        cluster.stop()
        cluster.destroy()
    elif options.act == "status":
        for node in cluster.nodes:
            state = "ready" if node.is_ready() else "running" if node.is_running() else "stopped"
            print(f"{node.name}  {state:8} redis 127.0.0.1:{node.redis_port}  "
                  f"http 127.0.0.1:{node.http_port}  peers {node.peer_address}")
    elif options.act == "partition":
        cluster.partition(options.group, options.others, options.one_way)
    elif options.act == "heal":
        cluster.heal()
    elif options.act == "kill":
        cluster[options.node].kill(signal.Signals["SIG" + options.signal.removeprefix("SIG")])
    elif options.act == "start":
        cluster[options.node].start().wait_ready()
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except HarnessError as error:
        sys.exit(f"cluster.py: {error}")
