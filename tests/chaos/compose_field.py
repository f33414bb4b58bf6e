"""A field of containers of the runtime image, with the same restrictions as in deploy/compose.

Each node has two containers. The host container, of the toolchain image, keeps the network and the disk, and may change
the firewall. The node's own container has no privileges and shares both. So addresses, partitions and data survive the death
of the process. All names carry a label of the field, so that it never touches the cluster of `tools/dev up`. Needs a
container engine on this machine, and the image starling:dev (`tools/dev image`) or the one named by STARLING_IMAGE.
"""
import atexit
import contextlib
import functools
import hashlib
import io
import os
import pathlib
import shutil
import signal as signals
import subprocess
import tarfile

from field import RESP_PORT, TIMEOUT, FieldError  # First: it knows the way to the rest.

import weather
from engine import Engine, EngineError
from hosts import COMPILE_CLOCK, TOP, HostsField

LABEL = {"starling.field": str(TOP)}  # `tools/dev down` removes what is left of a field that was killed.
NETWORKS = [f"10.97.{third}" for third in range(1, 255)]
DISK = "/disk"
RUNTIME_USER = 10001
PIECES = ("starlingd", "starling")
FREEZE_TRIES = 20  # The engine takes a while for each.


def toolchain():
    """The toolchain image, named as tools/lib/way.sh names it."""
    texts = [path.read_bytes() for path in sorted((TOP / "deploy/toolchain").iterdir())]
    return os.environ.get("STARLING_HELPER") or "starling/toolchain:" + hashlib.sha256(b"".join(texts)).hexdigest()[:12]


def as_field_errors(method):
    @functools.wraps(method)
    def wrapped(*words, **named):
        try:
            return method(*words, **named)
        except EngineError as error:
            raise FieldError(str(error)) from error
    return wrapped


class ComposeField(HostsField):
    name = "compose"

    def __init__(self, folder, bin_folder=None):
        self.engine, self.toolchain = Engine(), toolchain()
        self.runtime = os.environ.get("STARLING_IMAGE") or "starling:dev"
        self.id = f"starling-field-{os.getpid()}-{os.urandom(3).hex()}"
        self.images, self.containers, self.old_logs = {}, {}, {}
        self.built, self.has_network = [], False
        super().__init__(folder, bin_folder)
        self.standard_bin_folder = self.bin_folder
        self._how["pause"] = "the engine's pause"
        atexit.register(self._remove)

    @as_field_errors
    def _probe(self):
        self.engine.image(self.runtime)
        done = self.engine.run(self.toolchain, ["sh", "-c", weather.PROBE],
                               {"NetworkMode": "none", "CapAdd": ["NET_ADMIN"]})
        return [*done.stdout.split(), "cc", "mount"]

    @as_field_errors
    def _build_clock(self):
        done = self.engine.run(self.toolchain, COMPILE_CLOCK, {
            "NetworkMode": "none", "Binds": [f"{TOP}/tests:{TOP}/tests:ro", f"{self.folder}:/made"]}, WorkingDir="/made")
        if done.returncode:
            raise FieldError(f"the clock does not compile: {done.stderr}")

    # ---- hosts --------------------------------------------------------------------------------
    @as_field_errors
    def _make_network(self):
        for network in NETWORKS:
            try:
                self.engine.make_network(self.id, f"{network}.0/24", LABEL)
            except EngineError as error:
                if "overlap" not in str(error) and "in use" not in str(error):
                    raise
                continue
            self.network, self.has_network = network, True
            return
        raise FieldError("no free network for containers")

    @as_field_errors
    def _make_host(self, host):
        size = f"size={host.disk_mib}m,mode=0755" if host.disk_mib else ""
        options = {"type": "tmpfs", "device": "tmpfs", "o": size} if size else {}
        self.engine.make_volume(self._volume(host.name), options, LABEL)
        self._make(f"host-{host.name}", {
            "Image": self.toolchain, "Cmd": ["sleep", "infinity"],
            "HostConfig": {
                "NetworkMode": self.id, "CapAdd": ["NET_ADMIN"], "Init": True, "Mounts": [self._mount(host.name)],
                "Binds": [f"{TOP}/tools:{TOP}/tools:ro", f"{self.folder}:{self.folder}",
                          f"{self.bin_folder}:{self.bin_folder}:ro"]},
            "NetworkingConfig": {"EndpointsConfig": {self.id: {"IPAMConfig": {"IPv4Address": host.address}}}}})
        self.engine.start(self._container(f"host-{host.name}"))
        self.run(host.name, "install", "-d", "-o", RUNTIME_USER, "-g", RUNTIME_USER, "-m", "0700", DISK, self.data_dir(host.name))

    def _make(self, name, body):
        self.containers[name] = self.engine.make(f"{self.id}-{name}", {**body, "Labels": LABEL})

    def _container(self, name):
        if name not in self.containers:
            raise FieldError(f"no {name} in this field")
        return self.containers[name]

    def _volume(self, node):
        return f"{self.id}-{node}"

    def _mount(self, node):
        return {"Type": "volume", "Source": self._volume(node), "Target": DISK}

    def data_dir(self, node):
        return f"{DISK}/data"

    @as_field_errors
    def run(self, node, *words, check=True, timeout=TIMEOUT):
        done = self.engine.execute(self._container(f"host-{node}"), words, timeout)
        if check and done.returncode:
            raise FieldError(f"{' '.join(map(str, words))[:400]}: {done.stderr.strip() or done.stdout.strip()}")
        return done

    @as_field_errors
    def _spawn(self, node, words):
        self.engine.leave(self._container(f"host-{node}"), words)

    # ---- nodes --------------------------------------------------------------------------------
    @as_field_errors
    def _start_process(self, host):
        image = self._image_of(host.bin_folder)
        if self.images.get(host.name) != image:
            if host.name in self.containers:
                self.old_logs[host.name] = self.log(host.name)
                self.engine.remove(self.containers.pop(host.name))
            self._make_node(host, image)
            self.images[host.name] = image
        self.engine.start(self._container(host.name))

    def _make_node(self, host, image):
        clock = []
        if self.clocks:
            shutil.copy(self.folder / "clock.so", host.folder / "clock.so")
            clock = [f"LD_PRELOAD={host.folder}/clock.so", f"CLOCK_SHIFT={host.folder}/clock"]
        self._make(host.name, {
            "Image": image, "Cmd": ["--config", f"{host.folder}/starling.toml"], "Env": clock,
            "Healthcheck": {"Test": ["NONE"]},  # It would ask on the unix socket, and the tester asks often enough.
            "HostConfig": {
                "NetworkMode": f"container:{self._container(f'host-{host.name}')}", "ReadonlyRootfs": True,
                "CapDrop": ["ALL"], "SecurityOpt": ["no-new-privileges:true"], "Tmpfs": {"/tmp": ""},
                "Mounts": [self._mount(host.name)], "Binds": [f"{host.folder}:{host.folder}:ro"]}})

    def _image_of(self, bin_folder):
        """The runtime image; for another build than that of the field, one with its programs instead."""
        if bin_folder == self.standard_bin_folder:
            return self.runtime
        programs = [pathlib.Path(bin_folder) / name for name in PIECES]
        for path in programs:
            if not path.exists():
                raise FieldError(f"{path} is not there")
        name = f"{self.id}:{hashlib.sha256(bytes(bin_folder)).hexdigest()[:12]}"
        with contextlib.suppress(EngineError):
            return self.engine.image(name) and name
        context = io.BytesIO()
        with tarfile.open(fileobj=context, mode="w", dereference=True) as archive:
            for path in programs:
                archive.add(path, path.name)
            text = f"FROM {self.runtime}\nCOPY {' '.join(PIECES)} /usr/bin/\n".encode()
            entry = tarfile.TarInfo("Dockerfile")
            entry.size = len(text)
            archive.addfile(entry, io.BytesIO(text))
        self.engine.build(name, context.getvalue())
        self.built.append(name)
        return name

    @as_field_errors
    def is_running(self, node):
        self._host(node)
        return node in self.containers and self.engine.state(self.containers[node])["Running"]

    @as_field_errors
    def _signal(self, host, signal):
        self.engine.signal(self._container(host.name), signals.Signals(signal).name)

    @as_field_errors
    def _exit_code(self, host):
        return self.engine.state(self._container(host.name))["ExitCode"]

    @as_field_errors
    def _freeze(self, host, is_frozen):
        for again in reversed(range(FREEZE_TRIES)):
            try:
                return self.engine.pause(self._container(host.name), is_frozen)
            except EngineError as error:  # A process that waits for its disk cannot be frozen at the moment.
                if not again or "unable to freeze" not in str(error):
                    raise

    @as_field_errors
    def log(self, node):
        self._host(node)
        now = self.engine.log(self.containers[node])[1] if node in self.containers else ""
        return self.old_logs.get(node, "") + now

    def cli(self, node, *words, timeout=TIMEOUT):
        words = [self.bin_folder / "starling", "--addr", f"{self._host(node).address}:{RESP_PORT}", *words]
        try:
            return self.run(node, *words, check=False, timeout=timeout)
        except FieldError as error:
            return subprocess.CompletedProcess(words, 2, "", str(error))

    # ---- the end ------------------------------------------------------------------------------
    def _remove(self):
        for name, container in self.containers.items():
            if name.startswith("host-"):  # What it has written may be root's.
                with contextlib.suppress(EngineError):
                    self.engine.execute(container, ["find", self.folder, "-mindepth", "1", "-delete"])
                    break
        for container in reversed(self.containers.values()):  # A node before its host.
            with contextlib.suppress(EngineError):
                self.engine.remove(container)
        for name in self.hosts:
            with contextlib.suppress(EngineError):
                self.engine.remove_volume(self._volume(name))
        if self.has_network:
            with contextlib.suppress(EngineError):
                self.engine.remove_network(self.id)
        for name in self.built:
            with contextlib.suppress(EngineError):
                self.engine.remove_image(name)
        self.containers, self.built, self.has_network = {}, [], False
        shutil.rmtree(self.folder, ignore_errors=True)
