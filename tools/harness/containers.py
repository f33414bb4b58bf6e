"""The back end in which nodes are containers of the runtime image, controlled through the engine's socket.

Containers() creates the containers itself. Compose() takes over the ones that `tools/dev up` started from deploy/compose.
"""
import contextlib
import hashlib
import io
import os
import signal
import tarfile

from engine import Engine, EngineError
from node import Node
from support import TOP, HarnessError, checked

LABEL = {"starling.field": str(TOP)}  # `tools/dev down` uses it to clean up after a run that was killed.
NETWORKS = [f"10.97.{third}" for third in range(1, 255)]
RUNTIME_USER = 10001
PROGRAMS = ("starlingd", "starling")
PAUSE_TRIES = 20  # The engine waits for a while on each try.

engine = Engine()


def toolchain():
    """The name of the toolchain image, computed as in tools/lib/way.sh."""
    texts = [path.read_bytes() for path in sorted((TOP / "deploy/toolchain").iterdir())]
    return os.environ.get("STARLING_HELPER") or "starling/toolchain:" + hashlib.sha256(b"".join(texts)).hexdigest()[:12]


class ContainerNode(Node):
    """The host primitives for a daemon that runs in `container`."""

    runs_as_caller = False

    container, earlier_log = None, ""

    def _signal(self, how):
        engine.signal(self.container, signal.Signals(how).name)

    def set_paused(self, is_paused):
        for tries_left in reversed(range(PAUSE_TRIES)):
            try:
                return engine.pause(self.container, is_paused)
            except EngineError as error:  # A process cannot be frozen while it waits for the disk.
                if not tries_left or "unable to freeze" not in str(error):
                    raise

    def pid(self):
        return engine.state(self.container)["Pid"] or None

    def exit_code(self):
        return None if self.is_running() else engine.state(self.container)["ExitCode"]

    def is_running(self):
        return bool(self.container) and engine.state(self.container)["Running"]

    def log(self):
        return self.earlier_log + (engine.log(self.container)[1] if self.container else "")


class HostedNode(ContainerNode):
    """A node with two containers, so that its address, firewall and data outlive the daemon.

    The host container runs the toolchain image and owns the network and the disk. The daemon's container shares both, and has
    the same restrictions as in deploy/compose.
    """

    def __init__(self, cluster, index, name, number, disk_mib=None):
        backend = self.backend = cluster.backend
        super().__init__(cluster, index, name, f"{backend.network}.{number}")
        self.serve_on_own_address()
        self.folder.mkdir(parents=True)
        self.data_dir, self.created_with, volume = "/disk/data", None, f"{backend.id}-{name}"
        engine.make_volume(volume, {"type": "tmpfs", "device": "tmpfs", "o": f"size={disk_mib}m,mode=0755"} if disk_mib else {}, LABEL)
        backend.on_removal(engine.remove_volume, volume)
        self.mounts = [{"Type": "volume", "Source": volume, "Target": "/disk"}]
        self.host_container = backend.create(f"host-{name}", {
            "Image": toolchain(), "Cmd": ["sleep", "infinity"],
            "HostConfig": {
                "NetworkMode": backend.id, "CapAdd": ["NET_ADMIN"], "Init": True, "Mounts": self.mounts,
                "Binds": [f"{TOP}/tools:{TOP}/tools:ro", f"{cluster.folder}:{cluster.folder}",
                          f"{cluster.bin_folder}:{cluster.bin_folder}:ro"]},
            "NetworkingConfig": {"EndpointsConfig": {backend.id: {"IPAMConfig": {"IPv4Address": self.address}}}}})
        engine.start(self.host_container)
        backend.on_removal(self.run, "rm", "-rf", self.folder)  # The host container writes there as root.
        self.run("install", "-d", "-o", RUNTIME_USER, "-g", RUNTIME_USER, "-m", "0700", "/disk", self.data_dir)

    def run(self, *words, check=True, timeout=180, **_):
        return checked(engine.execute(self.host_container, words, timeout), check)

    def spawn(self, *words):
        engine.leave(self.host_container, words)

    def _start_daemon(self, wrapper):
        image = self.backend.image if self.bin_folder in (None, self.cluster.bin_folder) else self.backend.image_with(self.bin_folder)
        if self.created_with != (image, *wrapper):
            if self.container:
                self.earlier_log = self.log()
                engine.remove(self.container)
            self.container, self.created_with = self._create(image, wrapper), (image, *wrapper)
        engine.start(self.container)

    def _create(self, image, wrapper):
        return self.backend.create(self.name, {
            "Image": image, "Entrypoint": [*wrapper, *engine.image(image)["Config"]["Entrypoint"]],
            "Cmd": ["--config", str(self.config_path)],
            "Healthcheck": {"Test": ["NONE"]},  # The image's health check needs the Unix socket.
            "HostConfig": {
                "NetworkMode": f"container:{self.host_container}", "ReadonlyRootfs": True, "CapDrop": ["ALL"],
                "SecurityOpt": ["no-new-privileges:true"], "Tmpfs": {"/tmp": ""}, "Mounts": self.mounts,
                "Binds": [f"{self.folder}:{self.folder}:ro"]}})


class Containers:
    """Needs the image starling:dev (`tools/dev image`), or the one that STARLING_IMAGE names."""

    node_class, pauses_by = HostedNode, "the engine's pause"

    def __init__(self):
        self.image = os.environ.get("STARLING_IMAGE") or "starling:dev"
        engine.image(self.image)  # Fails early if it is missing.
        self.id = f"starling-field-{os.getpid()}-{os.urandom(3).hex()}"
        self.removals, self.built = [], set()
        self.network = self._create_network()
        self.on_removal(engine.remove_network, self.id)

    def _create_network(self):
        for network in NETWORKS:
            try:
                engine.make_network(self.id, f"{network}.0/24", LABEL)
                return network
            except EngineError as error:
                if "overlap" not in str(error) and "in use" not in str(error):
                    raise
        raise HarnessError("there is no free network for the containers")

    def probe(self, script):
        return engine.run(toolchain(), ["sh", "-c", script], {"NetworkMode": "none", "CapAdd": ["NET_ADMIN"]})

    def can_limit_disks(self):
        return True

    def create(self, name, body):
        container = engine.make(f"{self.id}-{name}", {**body, "Labels": LABEL})
        self.on_removal(engine.remove, container)
        return container

    def image_with(self, bin_folder):
        """Returns a copy of the runtime image that contains the programs of another build."""
        name = f"{self.id}:{hashlib.sha256(bytes(bin_folder)).hexdigest()[:12]}"
        if name not in self.built:
            context = io.BytesIO()
            with tarfile.open(fileobj=context, mode="w", dereference=True) as archive:
                for program in PROGRAMS:
                    archive.add(bin_folder / program, program)
                text = f"FROM {self.image}\nCOPY {' '.join(PROGRAMS)} /usr/bin/\n".encode()
                entry = tarfile.TarInfo("Dockerfile")
                entry.size = len(text)
                archive.addfile(entry, io.BytesIO(text))
            engine.build(name, context.getvalue())
            self.built.add(name)
            self.on_removal(engine.remove_image, name)
        return name

    def on_removal(self, function, *arguments):
        """Registers a call for remove(), which makes these calls in reverse order and ignores their errors."""
        self.removals.append((function, arguments))

    def remove(self):
        while self.removals:
            function, arguments = self.removals.pop()
            with contextlib.suppress(HarnessError):
                function(*arguments)


class ComposeNode(ContainerNode):
    """A service of deploy/compose. Its container loses its firewall when it stops, so a file records the blocked addresses."""

    def __init__(self, cluster, index, name, _):
        found = engine.labelled(com__docker__compose__project=cluster.backend.project, com__docker__compose__service=name)
        if not found:
            raise HarnessError(f"{cluster.backend.project} has no container for {name}")
        [network] = found[0]["NetworkSettings"]["Networks"].values()
        super().__init__(cluster, index, name, network["IPAMConfig"]["IPv4Address"])  # Also known while it is stopped.
        self.serve_on_loopback()
        self.container, self.socket_path = found[0]["Id"], "/run/starling/resp.sock"
        self.blocked_path = cluster.folder / f"{name}.blocked"

    def write_config(self, **changes):
        if changes:
            raise HarnessError(f"{self.name} is configured by deploy/compose/compose.yaml")

    def run(self, *words, check=True):
        return checked(engine.beside(self.container, toolchain(), words), check)

    def _run_cli(self, *words, check, timeout, **_):
        return checked(engine.execute(self.container, ["starling", *words], timeout), check)

    def _start_daemon(self, _):
        engine.start(self.container)
        if self.blocked_path.exists():
            super().block(self.blocked_path.read_text().split())

    def block(self, addresses):
        with self.blocked_path.open("a") as file:
            print(*addresses, file=file)
        if self.is_running():
            super().block(addresses)

    def unblock(self):
        self.blocked_path.unlink(missing_ok=True)
        if self.is_running():
            super().unblock()


class Compose:
    node_class = ComposeNode

    def __init__(self, project):
        self.project = project

    def remove(self):
        raise HarnessError("to remove these containers, run: tools/dev down")
