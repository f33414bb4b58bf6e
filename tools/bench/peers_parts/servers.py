"""Starling, NATS, Valkey and etcd behind one interface: a server that can be started, loaded and observed."""
import contextlib
import enum
import itertools
import json
import pathlib
import signal
import time

from line_parts import systems
from loop_disk import LoopDisk
from resp import ReplyError
from support import HarnessError, run, status_field, wait_until

MIB = 1 << 20
TIMEOUT = 600  # Seconds.
LOOP_DISK_MIB = 1024
QUIET_SECONDS, QUIET_SHARE = 0.2, 0.05  # A server is quiet if it uses less than this share of a core for so long.


class Sync(enum.Enum):
    """When a write is synced to disk. etcd always does it before the reply."""
    DEFAULT = "default settings"
    EACH_SECOND = "synced each second"
    BEFORE_REPLY = "synced before the reply"


class Server:
    """One process on a host of the harness. A `with` block removes it and its data at the end.

    Subclasses provide title(name), launch(), and the `protocol` of the load generator."""

    def __init__(self, site, generator, name, sync=Sync.DEFAULT, on_loop_disk=False):
        """`name` is a word of --systems."""
        self.site, self.generator, self.name, self.sync = site, generator, name, sync
        taken = {node.index for node in site.nodes}
        index = next(index for index in itertools.count() if index not in taken)
        self.host = site.add(f"{name.partition('=')[0]}-{index}", index=index)
        self.host.folder.mkdir()
        self.leader = self.follower = self.disk = None
        if on_loop_disk:
            self.disk = LoopDisk(self.host.folder / "image", self.host.folder / "disk", LOOP_DISK_MIB)
            if reason := self.disk.make():
                raise HarnessError(f"cannot count the bytes that reach a disk without a loop device: {reason}")
            self.host.data_dir = self.disk.folder / "data"
        self.host.data_dir.mkdir(mode=0o700)

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        self.host.kill()
        if self.disk:
            self.disk.unmount(check=False)
        if not kind:  # After a failure, the cluster prints the logs of its nodes.
            run("rm", "-rf", self.host.folder)
            self.site.nodes.remove(self.host)

    # ---- starting and stopping ----------------------------------------------------------------
    def start(self):
        """Starts an empty server, and writes one record to see that it serves."""
        self.launch()
        self.prepare()
        self.await_reply("put", records=1)
        return self

    def start_with(self, follower, records):
        """Starts two servers, and returns when `follower` has a copy of the records of this one."""
        self.follower, follower.leader = follower, self
        follower.launch()  # First, because etcd serves nothing without both.
        self.start().fill(records)
        follower.prepare()
        follower.await_reply("fill", "get", records=records, requests=records, pipeline=100)

    def prepare(self):
        """What a new server needs once, after its launch."""

    def restart(self, how=signal.SIGTERM):
        """Returns the seconds from the launch to the first record that is read."""
        self.host.kill(how, wait=TIMEOUT)
        began = time.monotonic()
        self.launch()
        self.await_reply("get", records=1)
        return time.monotonic() - began

    def retry(self, attempt, what):
        """A server refuses requests while it starts."""
        errors = [None]

        def succeeds():
            if not self.host.is_running():
                raise HarnessError(f"{self.host.name} has exited with code {self.host.exit_code()}")
            try:
                attempt()
            except (HarnessError, OSError, ReplyError) as error:
                errors[0] = error
                return False
            return True

        wait_until(succeeds, 120, lambda: f"{what} of {self.host.name}: {errors[0]}", interval=0.01)

    # ---- load ---------------------------------------------------------------------------------
    def load(self, *operation, **options):
        """Runs the load generator with these options, and returns its result."""
        options |= {"protocol": self.protocol, "port": self.host.redis_port}
        words = [word for name, value in options.items() for word in (f"--{name}", value)]
        return json.loads(run(self.generator, *operation, *words, timeout=None).stdout)

    def fill(self, records):
        return self.load("fill", "put", records=records, clients=8, pipeline=100)

    def await_reply(self, *operation, requests=1, **options):
        self.retry(lambda: self.load(*operation, clients=1, requests=requests, **options), "the first reply")

    def is_busy_elsewhere(self):
        """Whether work is going on that the server's own processor time does not show."""
        return False

    def await_quiet(self):
        """Waits for the end of flushes and compactions, which would otherwise slow down the next system."""
        def is_quiet():
            before = self.processor_seconds()
            time.sleep(QUIET_SECONDS)
            return self.processor_seconds() - before < QUIET_SHARE * QUIET_SECONDS and not self.is_busy_elsewhere()

        wait_until(is_quiet, TIMEOUT, f"the end of the background work of {self.host.name}", interval=0)

    # ---- observations -------------------------------------------------------------------------
    def processor_seconds(self):
        return self.host.processor_seconds()

    def wakeups(self):
        """For each thread, how often it has gone to sleep."""
        counts = {}
        for thread in pathlib.Path(f"/proc/{self.host.pid()}/task").iterdir():
            with contextlib.suppress(OSError):  # It has just ended.
                counts[thread.name] = status_field(thread.name, "voluntary_ctxt_switches")
        return counts

    def memory_mib(self, field):
        return status_field(self.host.pid(), field) / 1024

    def disk_mib(self):
        return int(run("du", "--summarize", "--block-size=1", self.host.data_dir, check=False).stdout.split()[0]) / MIB

    def device_bytes(self):
        """All that has reached the loop device, including what the kernel would have written later."""
        run("sync", "--file-system", self.disk.folder)
        return self.disk.written_bytes()


class Starling(Server):
    """The name "starling=DIR" takes the programs from DIR."""
    protocol = "redis"
    SETTINGS = {Sync.DEFAULT: {}, Sync.EACH_SECOND: {"sync": "1s"}, Sync.BEFORE_REPLY: {"resp.ack": "durable"}}

    @staticmethod
    def title(name):
        folder = name.partition("=")[2]
        return f"Starling in {folder}" if folder else systems.starling_title()

    def launch(self):
        if folder := self.name.partition("=")[2]:
            self.host.bin_folder = pathlib.Path(folder).resolve()
        self.host.write_config(**self.SETTINGS[self.sync])
        self.host.start()

    def prepare(self):
        self.host.wait_ready()
        if self.leader:
            self.join(self.leader.host)

    def join(self, member):
        self.host.join(member)


class Satellite(Starling):
    """A follower that reads the whole database, as a NATS leaf node mirrors the whole bucket."""

    def join(self, member):
        member.set_scope("shops", [""])
        self.host.cli("join", member.satellite_invitation("shops"), check=True)
        self.host.wait_satellite()


class Nats(Server):
    """A JetStream key-value bucket on file. A follower is a leaf node that mirrors it."""
    protocol = "nats"
    SETTINGS = {Sync.DEFAULT: {}, Sync.EACH_SECOND: {"sync_interval": "1s"}, Sync.BEFORE_REPLY: {"sync_interval": "always"}}

    @staticmethod
    def title(_):
        return f"NATS {systems.version_of('nats-server')}"

    def launch(self):
        jetstream = {"store_dir": str(self.host.data_dir)} | self.SETTINGS[self.sync]
        config = {"server_name": self.host.name, "listen": f"127.0.0.1:{self.host.redis_port}", "jetstream": jetstream}
        if self.follower:
            jetstream["domain"] = "office"
            config["leafnodes"] = {"listen": self.host.peer_address}
        if self.leader:
            jetstream["domain"] = "shop"
            config["leafnodes"] = {"remotes": [{"url": f"nats://{self.leader.host.peer_address}"}]}
        self.host.config_path.write_text(json.dumps(config, indent=1))
        self.host.launch("nats-server", "-c", self.host.config_path)

    def prepare(self):
        def create_bucket():
            client = systems.NatsClient(self.host, self.host.name, self.host.redis_port)
            with client.socket, client.reader:
                client.request("CREATE", "KV_data", systems.Nats.MIRROR if self.leader else systems.Nats.ORIGIN)

        if self.leader:  # A mirror that is created before the link tries again only after half a minute.
            wait_until(lambda: "JetStream using domains" in self.host.log(), 60, "the link of the leaf node")
        self.retry(create_bucket, "the bucket")


class Valkey(Server):
    """With its append-only file, which is off by default. A follower is a replica."""
    protocol = "redis"

    @staticmethod
    def title(_):
        return f"Valkey {systems.version_of('valkey-server')}"

    def launch(self):
        replication = ("--replicaof", "127.0.0.1", self.leader.host.redis_port) if self.leader else ()
        self.host.launch("valkey-server", "--port", self.host.redis_port, "--dir", self.host.data_dir, "--save", "", "--appendonly", "yes",
                         "--appendfsync", "always" if self.sync == Sync.BEFORE_REPLY else "everysec", *replication)

    def is_busy_elsewhere(self):
        return b"aof_rewrite_in_progress:1" in self.host.redis("INFO", "persistence")  # A child process does it.


class Etcd(Server):
    """A follower is the second member of the cluster."""
    protocol = "etcd"

    @staticmethod
    def title(_):
        return f"etcd {systems.version_of('etcd')}"

    def peer_url(self):
        return f"http://{self.host.peer_address}"

    def launch(self):
        members = ",".join(f"{one.host.name}={one.peer_url()}" for one in (self.leader, self, self.follower) if one)
        client_url = f"http://127.0.0.1:{self.host.redis_port}"
        self.host.launch("etcd", "--name", self.host.name, "--data-dir", self.host.data_dir, "--initial-cluster", members,
                         "--listen-client-urls", client_url, "--advertise-client-urls", client_url,
                         "--listen-peer-urls", self.peer_url(), "--initial-advertise-peer-urls", self.peer_url())


KINDS = {"starling": Starling, "nats": Nats, "valkey": Valkey, "etcd": Etcd}


def kind_of(name):
    return KINDS[name.partition("=")[0]]
