"""One starlingd and the host it runs on: configuration, starting and stopping, and requests."""
import base64
import contextlib
import http.client
import json
import os
import pathlib
import signal
import subprocess

import firewall
from resp import Connection
from support import HarnessError, checked, processor_seconds, run, status_field, wait_until
from timing import stretched

REDIS_PORT, HTTP_PORT, PEER_PORT = 7379, 7380, 7381
FATAL_SIGNALS = (signal.SIGKILL, signal.SIGTERM, signal.SIGINT, signal.SIGABRT)


def toml(value):
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, (list, tuple)):
        return "[" + ", ".join(toml(item) for item in value) + "]"
    return str(value) if isinstance(value, int) else json.dumps(str(value))


def config_text(settings):
    """Formats {"section.key": value} as a configuration file."""
    sections = {}
    for key, value in settings.items():
        section, _, name = key.rpartition(".")
        sections.setdefault(section, []).append(f"{name} = {toml(value)}")
    text = "\n".join(sections.pop("", []))
    for section, lines in sections.items():
        text += f"\n\n[{section}]\n" + "\n".join(lines)
    return text + "\n"


def parse_metrics(text):
    """Returns {'name{labels}': number} for the body of /metrics."""
    lines = (line for line in text.splitlines() if line and line[0] != "#")
    return {name: float(value) for name, _, value in (line.rpartition(" ") for line in lines)}


def are_in_sync(statuses, newest_write):
    """Whether all statuses report the same root, at cuts after `newest_write` (node time, in seconds)."""
    return all(one["root"] and one["root"] == statuses[0]["root"] and one["cut"] > newest_write for one in statuses)


class Node:
    """Created by Cluster.add(). Each back end has a subclass, which sets the addresses and may override the host primitives."""

    runs_as_caller = True  # The daemon has the user of this process, and so can read its private files.

    enter = ()  # The command prefix that enters this host's network.

    def __init__(self, cluster, index, name, address):
        self.cluster, self.index, self.name, self.address = cluster, index, name, address
        self.folder = cluster.folder / name
        self.data_dir, self.socket_path = self.folder / "data", self.folder / "resp.sock"
        self.config_path, self.log_path, self.pid_path = self.folder / "starling.toml", self.folder / "log", self.folder / "pid"
        self.client_address = None  # Where the test reaches the two ports below. None: only the Unix socket is reachable.
        self.redis_port, self.http_port = REDIS_PORT, HTTP_PORT
        self.settings, self.wrapper, self.bin_folder = {}, [], None  # These take precedence over the cluster's.
        self.process = None

    # ---- configuration ------------------------------------------------------------------------
    @property
    def peer_address(self):
        return f"{self.address}:{PEER_PORT}"

    def serve_on_loopback(self):
        """Serves clients on 127.0.0.1, on the standard ports plus 100 times the node's index."""
        self.client_address = "127.0.0.1"
        self.redis_port, self.http_port = REDIS_PORT + 100 * self.index, HTTP_PORT + 100 * self.index

    def serve_on_own_address(self):
        """Serves clients on the node's own address, without authentication, instead of on a Unix socket."""
        self.client_address, self.socket_path = self.address, ""
        self.settings["resp.insecure_clients"] = True

    def write_config(self, **changes):
        """`changes` override the settings until the file is written again. Write resp__ack for "resp.ack"."""
        settings = {"name": self.name, "data_dir": self.data_dir, "resp.socket": self.socket_path}
        if self.client_address:
            settings |= {"resp.listen": [f"{self.client_address}:{self.redis_port}"],
                         "admin.listen": f"{self.client_address}:{self.http_port}", "peers.listen": self.peer_address}
        settings |= self.cluster.settings | self.settings | {key.replace("__", "."): value for key, value in changes.items()}
        self.config_path.write_text(config_text(settings))
        if "peers.join" in settings and self.runs_as_caller:
            self.config_path.chmod(0o640)  # Otherwise the daemon warns that the invitation is exposed.

    # ---- starting and stopping ----------------------------------------------------------------
    def start(self, **changes):
        """Starts the daemon without waiting for it. An existing configuration file is kept unless there are `changes`."""
        if self.is_running():
            raise HarnessError(f"{self.name} is already running")
        if changes or not self.config_path.exists():
            self.write_config(**changes)
        self._start_daemon(self.wrapper or self.cluster.wrapper)
        return self

    def kill(self, how=signal.SIGKILL, wait=30):
        """Sends a signal if the daemon is running. After a fatal signal, waits up to `wait` seconds for it to exit."""
        if not self.is_running():
            return
        self._signal(how)
        if wait and how in FATAL_SIGNALS:
            wait_until(lambda: not self.is_running(), wait, f"the exit of {self.name} after signal {how}")
            self.pid_path.unlink(missing_ok=True)

    def stop(self):
        self.kill(signal.SIGTERM)

    def wait_running(self, timeout=60):
        """Waits until the node responds. Use it if the node may not become ready, because it is loading or was forgotten."""
        def has_roster():
            with contextlib.suppress(OSError):
                return self.status()["roster_members"] > 0

        return self._wait(has_roster, timeout, "responding")

    def wait_ready(self, timeout=30):
        """Waits until the node serves clients. It may still be catching up with its peers."""
        return self._wait(self.is_in_service, timeout, "ready")

    def wait_healthy(self, timeout=60):
        """Waits until the node has also caught up, so that its readiness probe succeeds."""
        return self._wait(self.is_ready, timeout, "healthy", interval=0.1)

    def _wait(self, condition, timeout, state, interval=None):
        def holds():
            if not self.is_running():
                raise HarnessError(f"{self.name} exited with code {self.exit_code()}:\n{self.log_tail()}")
            return condition()

        wait_until(holds, timeout, lambda: f"{self.name} {state}; its log ends with\n{self.log_tail()}", interval)
        return self

    def is_in_service(self):
        is_ready, reason = self._readiness()
        return is_ready or "catching up after" in reason

    def is_ready(self):
        return self._readiness()[0]

    def _readiness(self):
        if not self.client_address:
            done = self.cli("health")
            return done.returncode == 0, done.stdout + done.stderr
        with contextlib.suppress(OSError, http.client.HTTPException):
            code, reason = self.http("/readyz")
            return code == 200, reason
        return False, ""

    # ---- requests -----------------------------------------------------------------------------
    def connect(self, timeout=10):
        return Connection((self.client_address, self.redis_port) if self.client_address else self.socket_path, timeout)

    def redis(self, *words, timeout=10):
        with self.connect(timeout) as connection:
            return connection.command(*words)

    def http(self, path, timeout=5):
        """Returns (status code, body as text). The node must have a `client_address`."""
        connection = http.client.HTTPConnection(self.client_address, self.http_port, timeout=stretched(timeout))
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

    def others(self):
        """The entries of STARLING MEMBERS, except this node's own."""
        return [one for one in json.loads(self.redis("STARLING", "MEMBERS"))["members"] if not one["self"]]

    def members(self):
        """others() by name. If a host has several ids, the linked one is returned."""
        return {one["name"]: one for one in sorted(self.others(), key=lambda one: one["linked"])}

    def metrics(self):
        return parse_metrics(self.http("/metrics")[1])

    def cli(self, *words, check=False, timeout=120, errors="strict"):
        """Runs `starling` against this node and returns the CompletedProcess."""
        address = self.socket_path or f"{self.address}:{REDIS_PORT}"
        return self._run_cli("--addr", address, *words, check=check, timeout=stretched(timeout), errors=errors)

    def invitation(self, uses=1):
        return self.cli("invite", "--uses", uses, check=True).stdout.split()[0]

    def join(self, member):
        self.cli("join", member.invitation(), check=True)

    def set_scope(self, scope, prefixes, upstreams=None, *, more=()):
        """Lets the satellites of `scope` read these prefixes from `upstreams` (default: this member). Database 1 is local.
        `more` has further options, such as --send."""
        options = [*more] + [word for prefix in prefixes for word in ("--read", prefix)]
        options += [word for member in upstreams or [self] for word in ("--upstream", member.peer_address)]
        self.cli("satellites", "scopes", "set", scope, *options, "--local-db", 1, "--yes", check=True)

    def satellite_invitation(self, scope, *options):
        """For `starling join` or "peers.join". `options` are those of `starling satellites invite`."""
        def invite():  # A node serves clients a moment before it may change its satellites.
            done = self.cli("satellites", "invite", scope, *options)
            return "has not caught up" not in done.stderr and done

        return checked(wait_until(invite, 30, f"{self.name} has caught up", 0.2), True).stdout.split()[0]

    def wait_satellite(self, timeout=60, **expected):
        """Waits until the satellite's status has these fields (default: it is in sync), even across restarts. Returns it."""
        expected, found = expected or {"state": "in_sync"}, {}

        def holds():
            with contextlib.suppress(OSError, HarnessError):
                found.update(self.status().get("satellite") or {})
            return expected.items() <= found.items()

        self._wait(holds, timeout, f"with {expected}")
        return found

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

    def log_tail(self, lines=15):
        return "\n".join(self.log().splitlines()[-lines:])

    # ---- host primitives, implemented here for a local process --------------------------------
    def run(self, *words, **options):
        """Runs a command on the node's host. Takes the options of support.run()."""
        return run(*self.enter, *words, **options)

    def launch(self, *words):
        """Starts a program as this node's process, with its output appended to the log."""
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen([*self.enter, *map(str, words)], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                            start_new_session=True)
        self.pid_path.write_text(f"{self.process.pid}\n")

    def _start_daemon(self, wrapper):
        self.launch(*wrapper, self.cluster.binary("starlingd", self.bin_folder), "--config", self.config_path)

    def _run_cli(self, *words, **options):
        return self.run(self.cluster.binary("starling", self.bin_folder), *words, **options)

    def _signal(self, how):
        os.kill(self.pid(), how)

    def set_paused(self, is_paused):
        """Suspends or resumes the daemon, and returns once that has taken effect."""
        self._signal(signal.SIGSTOP if is_paused else signal.SIGCONT)
        wait_until(lambda: (self.process_state() == "T") == is_paused, 180, f"{self.name} paused: {is_paused}")

    def block(self, addresses):
        """Drops all packets from these addresses until unblock() is called."""
        firewall.drop(",".join(addresses), self.address, self.run)

    def unblock(self):
        firewall.remove_chain(self.run)

    def pid(self):
        if self.process:
            return self.process.pid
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

    def log(self):
        return self.log_path.read_text(errors="replace") if self.log_path.exists() else ""

    def resident_bytes(self):
        pages = int(pathlib.Path(f"/proc/{self.pid()}/statm").read_text().split()[1])
        return pages * os.sysconf("SC_PAGESIZE")

    def peak_bytes(self, reset=False):
        """The largest resident memory since the start, or since the last reset."""
        if reset:
            pathlib.Path(f"/proc/{self.pid()}/clear_refs").write_text("5")
        return status_field(self.pid(), "VmHWM") * 1024

    def processor_seconds(self):
        return processor_seconds(self.pid())
