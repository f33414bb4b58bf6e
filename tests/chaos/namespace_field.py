"""A field of real processes, each in its own network namespace, connected by a bridge.

Needs NET_ADMIN and SYS_ADMIN (root in a container, or tools/harness/isolate.py), and no container engine. A host is an
idle process that keeps a network namespace open; the node's process enters it.
"""
import atexit
import os
import pathlib
import shutil
import signal as signals
import subprocess

from field import RESP_PORT, TIMEOUT, FieldError  # First: it knows the way to the rest.

import weather
from hosts import COMPILE_CLOCK, HostsField

NETWORKS = [f"10.98.{third}" for third in range(1, 255)]


def text_of(words, check=True, timeout=TIMEOUT, **options):
    words = [str(word) for word in words]
    try:
        done = subprocess.run(words, capture_output=True, encoding="utf-8", errors="replace", timeout=timeout,
                              stdin=subprocess.DEVNULL, **options)
    except (OSError, subprocess.TimeoutExpired) as error:
        if check:
            raise FieldError(f"{words[0]}: {error}") from error
        return subprocess.CompletedProcess(words, 2, "", str(error))
    if check and done.returncode:
        raise FieldError(f"{' '.join(words)[:400]}: {done.stderr.strip() or done.stdout.strip()}")
    return done


class NamespaceField(HostsField):
    name = "namespaces"

    def __init__(self, folder, bin_folder=None):
        self.bridge = None
        self.holders, self.processes, self.spawned, self.mounted = {}, {}, [], []
        super().__init__(folder, bin_folder)
        if "drop" not in self._words:
            raise FieldError("no network namespaces with a firewall: needs NET_ADMIN and SYS_ADMIN")
        self._how["pause"] = "SIGSTOP"
        atexit.register(self._remove)

    def _probe(self):
        words = text_of(["unshare", "--net", "sh", "-c", weather.PROBE], check=False).stdout.split()
        words += ["cc"] if shutil.which("cc") else []
        words += text_of(["sh", "-c", "here=$(mktemp -d); mount -t tmpfs -o size=1m none $here && umount $here && "
                          "echo mount; rmdir $here"], check=False).stdout.split()
        return words

    def _make_network(self):
        taken = text_of(["ip", "-4", "-o", "address"]).stdout
        for network in NETWORKS:
            bridge = f"field{network.split('.')[2]}"  # Only one field can create it, and that field owns the network.
            if f" {network}." not in taken and not text_of(["ip", "link", "add", bridge, "type", "bridge"], check=False).returncode:
                self.network, self.bridge = network, bridge
                break
        else:
            raise FieldError("no free network for a bridge")
        text_of(["ip", "address", "add", f"{self.network}.1/24", "dev", self.bridge])
        text_of(["ip", "link", "set", self.bridge, "up"])

    def _build_clock(self):
        text_of(COMPILE_CLOCK, cwd=self.folder)

    def _make_host(self, host):
        holder = subprocess.Popen(["unshare", "--net", "cat"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        self.holders[host.name] = holder
        ours = os.readlink("/proc/self/ns/net")
        self._await(lambda: os.readlink(f"/proc/{holder.pid}/ns/net") != ours, TIMEOUT, f"a network for {host.name}")
        outer = f"{self.bridge}-{host.index}"
        text_of(["ip", "link", "add", outer, "type", "veth", "peer", "name", weather.DEVICE, "netns", holder.pid])
        text_of(["ip", "link", "set", outer, "master", self.bridge, "up"])
        for words in (["link", "set", "lo", "up"], ["address", "add", f"{host.address}/24", "dev", weather.DEVICE],
                      ["link", "set", weather.DEVICE, "up"]):
            self.run(host.name, "ip", *words)
        disk = host.folder / "disk"
        disk.mkdir()
        if host.disk_mib:
            text_of(["mount", "-t", "tmpfs", "-o", f"size={host.disk_mib}m", "none", disk])
            self.mounted.append(disk)
        (disk / "data").mkdir()

    def data_dir(self, node):
        return str(self.folder / node / "disk/data")

    def run(self, node, *words, check=True, timeout=TIMEOUT):
        return text_of([*self._enter(node), *words], check, timeout)

    def _enter(self, node):
        if node not in self.holders:
            raise FieldError(f"no node {node}")
        return ["nsenter", f"--net=/proc/{self.holders[node].pid}/ns/net"]

    def _spawn(self, node, words):
        with open(self.folder / node / "spawned.log", "ab") as log:
            self.spawned.append(subprocess.Popen([*self._enter(node), *words], stdin=subprocess.DEVNULL,
                                                 stdout=log, stderr=log, start_new_session=True))

    # ---- processes ----------------------------------------------------------------------------
    def _start_process(self, host):
        daemon = host.bin_folder / "starlingd"
        if not daemon.exists():
            raise FieldError(f"{daemon} is not built: tools/dev build starlingd starling")
        clock = ["env", f"LD_PRELOAD={self.folder}/clock.so", f"CLOCK_SHIFT={host.folder}/clock"] if self.clocks else []
        with open(host.folder / "log", "ab") as log:
            self.processes[host.name] = subprocess.Popen(
                [*self._enter(host.name), *clock, daemon, "--config", host.folder / "starling.toml"],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)

    def is_running(self, node):
        self._host(node)
        return node in self.processes and self.processes[node].poll() is None

    def _signal(self, host, signal):
        os.kill(self.processes[host.name].pid, signal)

    def _exit_code(self, host):
        code = self.processes[host.name].returncode
        return code if code >= 0 else 128 - code

    def _freeze(self, host, is_frozen):
        self._signal(host, signals.SIGSTOP if is_frozen else signals.SIGCONT)
        stat = pathlib.Path(f"/proc/{self.processes[host.name].pid}/stat")
        self._await(lambda: (stat.read_text().rpartition(")")[2].split()[0] == "T") == is_frozen, TIMEOUT,
                    f"{host.name} frozen: {is_frozen}")

    def log(self, node):
        path = self._host(node).folder / "log"
        return path.read_text(errors="replace") if path.exists() else ""

    def cli(self, node, *words, timeout=TIMEOUT):
        return text_of([self._host(node).bin_folder / "starling", "--addr", f"{self._host(node).address}:{RESP_PORT}",
                        *words], check=False, timeout=timeout)

    # ---- the end ------------------------------------------------------------------------------
    def _remove(self):
        for process in [*self.processes.values(), *self.spawned, *self.holders.values()]:
            if process.poll() is None:
                process.kill()
        for process in [*self.processes.values(), *self.spawned, *self.holders.values()]:
            process.wait()
        for disk in self.mounted:
            text_of(["umount", "--lazy", disk], check=False)
        if self.bridge:
            for index in range(len(self.holders)):  # Each goes with its namespace, but not at once.
                text_of(["ip", "link", "del", f"{self.bridge}-{index}"], check=False)
            text_of(["ip", "link", "del", self.bridge], check=False)
        self.processes, self.spawned, self.holders, self.mounted, self.bridge = {}, [], {}, [], None
        shutil.rmtree(self.folder, ignore_errors=True)
