"""A host that joins without keys serves no client until it has the data. A forgotten host is not ready either."""
import contextlib
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from resp import ReplyError  # noqa: E402

SETTINGS = 300
checks = Checks()


def check_loading(node):
    with node.connect() as client:
        for reply in client.pipeline([("GET", "cfg:0"), ("SET", "cfg:0", "default", "NX"), ("DBSIZE",), ("PING",)]):
            equal(str(reply), "LOADING Redis is loading the dataset in memory")
    contains(node.redis("INFO").decode(), "\nloading:1", "\nloading_reason:")
    equal((node.http("/readyz")[0], node.http("/livez")[0], node.cli("health").returncode), (503, 200, 1))
    equal([node.metrics()[f"starling_{name}"] for name in ("ready", "in_first_sync")], [0, 1])


@contextlib.contextmanager
def running(node, *words):
    """Runs `starling` in the background. Its standard error goes to the file `.log`."""
    log = node.folder / f"{words[0]}.log"
    with log.open("w") as errors, subprocess.Popen([node.cluster.binary("starling"), "--addr", node.socket_path, *words],
                                                   stdout=subprocess.DEVNULL, stderr=errors) as process:
        process.log = log
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def steady_writes(node):
    is_over = threading.Event()

    def write():
        while not is_over.wait(0.01):
            node.redis("SET", "busy", os.urandom(8))

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield
    finally:
        is_over.set()
        writer.join()


def start_under_systemd(node, **settings):
    """Returns the list that collects the node's notifications."""
    systemd, told = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM), []
    systemd.bind(str(node.folder / "notify"))

    def listen():
        while True:
            told.append(systemd.recv(4096).decode())

    threading.Thread(target=listen, daemon=True).start()
    os.environ["NOTIFY_SOCKET"] = systemd.getsockname()
    node.start(**settings)
    del os.environ["NOTIFY_SOCKET"]
    return told


def first_sync(cluster, stack):
    a, b, c, d = cluster.nodes
    a.start().wait_ready().redis("MSET", *(word for number in range(SETTINGS) for word in (f"cfg:{number}", "chosen")))
    with checks.case("join refuses a default that an application stores while it waits for the inviter"):
        line = a.invitation()
        a.kill(signal.SIGSTOP)
        with running(c.start().wait_ready(), "join", line) as join:
            wait_until((c.folder / "data/node.key.next").exists, 30, "the start of the join")
            c.redis("SET", "cfg:0", "default", "NX")
            a.kill(signal.SIGCONT)
            equal(join.wait(), 2)
        contains(join.log.read_text(), "this node holds data")
        c.kill()
        shutil.rmtree(c.folder)
    a.cli("node", "freeze", check=True)  # The first syncs last until the thaw.
    with checks.case("a host with an invitation in its settings refuses data commands, and shows its progress"):
        check_loading(b.start(peers__join=a.invitation()).wait_running())
        for command in ("export", "backup", "get"):
            contains(b.cli(command, b.folder / command).stderr, "its first sync is running")
        wait_until(lambda: f"0 of about {SETTINGS} records" in b.cli("status").stdout, 30, "the progress")
    with checks.case("watch waits, and a restart does not skip the sync"):
        runs = b.folder / "runs"
        watch = stack.enter_context(running(b, "watch", "cfg:", "--initial", "--exec", f'wc -l < "$STARLING_CHANGES" >> {runs}'))
        wait_until(lambda: "first sync" in watch.log.read_text(), 30, "a note of watch")
        b.kill()
        told = start_under_systemd(b)
        check_loading(b.wait_running())
    with checks.case("serve_while_loading lets clients in"):
        equal(d.start(peers__join=a.invitation(), resp__serve_while_loading=True).wait_ready().redis("GET", "cfg:0"), None)
    with checks.case("join waits and shows its progress; hosts that lack the data do not make each other ready"):
        join = stack.enter_context(running(c.start().wait_ready(), "join", b.invitation()))
        wait_until(lambda: f"first sync: 0 of about {SETTINGS}" in join.log.read_text(), 60, join.log.read_text)
        for node in (b, c):
            check_loading(node)
        d.kill()
    with checks.case("systemd does not wait for the sync, and shows it"):
        wait_until(lambda: "READY=1" in told, 30, "the end of systemctl start")
        contains("\n".join(told[-4:]), "WATCHDOG=1", "first sync")
    with checks.case("the sync ends under steady writes, and watch runs its command once, with all keys"), steady_writes(a):
        a.cli("node", "thaw", check=True)
        equal(wait_until(lambda: join.poll() is not None and join, 60, "the end of join").returncode, 0)
        b.wait_ready(60)
        equal([len(node.redis("KEYS", "cfg:*")) for node in (b, c)], [SETTINGS] * 2)
        equal(wait_until(lambda: runs.exists() and runs.read_text().split(), 60, "a run"), [str(SETTINGS)])


def afterwards(cluster):
    a, b, c, d = cluster.nodes
    with checks.case("a forgotten host is not ready"):
        a.cli("cluster", "forget", c.name, "--expel", "--yes", check=True)
        wait_until(lambda: not c.is_in_service(), 60, "edge-c learns that it was forgotten")
    cluster.stop()
    with checks.case("it remembers that without the network, and still allows reads, export and backup"):
        told = start_under_systemd(c)
        wait_until(lambda: "READY=1" in told, 30, "the end of systemctl start")
        equal(c.http("/readyz"), (503, "a member has forgotten it\n"))
        contains(c.cli("doctor").stdout, "starling join --keep-data INVITATION here")
        equal(c.redis("GET", "cfg:0"), b"chosen")
        for command in ("export", "backup"):
            c.cli(command, c.folder / command, check=True)
        c.stop()
    with checks.case("if all ready members are lost, adopt ends the first sync"):
        check_loading(d.start(resp__serve_while_loading=False).wait_running())
        equal(d.cli("check", "--within", "1s").returncode, 1)
        contains(d.cli("doctor").stdout, "starling node adopt")
        d.cli("node", "adopt", "--yes", check=True)
        assert d.is_ready()
        d.stop()
    with checks.case("after its first sync a host starts without the network"):
        equal(b.start().wait_ready().redis("GET", "cfg:0"), b"chosen")
    with checks.case("the forgotten host is ready after it has joined again"):
        c.start().wait_running().cli("join", "--keep-data", a.start().wait_ready().invitation(), check=True)
        assert c.is_ready()
    with checks.case("if the host that has forgotten it should leave instead, doctor's other advice helps"):
        b.stop()
        c.cli("cluster", "forget", a.name, "--expel", "--yes", check=True)
        wait_until(lambda: not a.is_in_service(), 60, "edge-a learns that it was forgotten")
        a.cli(*a.cli("doctor").stdout.partition("leave instead: starling ")[2].split()[:4], "--yes", check=True)
        a.wait_ready()


def before_the_join(cluster):
    a, b, c = cluster.nodes
    a.start().wait_ready().redis("SET", "cfg:0", "chosen")
    with checks.case("a node admits no host while it joins, so two hosts cannot join each other"):
        of_a, of_c = a.invitation(), c.start().wait_ready().invitation()
        c.kill(signal.SIGSTOP)
        with running(a, "join", "--keep-data", of_c):
            wait_until((a.folder / "data/node.key.next").exists, 30, "the start of the join")
            contains(b.start().wait_ready().cli("join", of_a).stderr, "is joining a cluster itself")
    with checks.case("systemd does not wait for the member of a configured invitation, and its watchdog is kept quiet"):
        b.kill()
        told = start_under_systemd(b, peers__join=of_c)
        wait_until(lambda: told.count("READY=1\nWATCHDOG=1\nSTATUS=waiting for the inviting member") >= 2, 30, "two notifications")
    for node in cluster.nodes:
        node.kill()
    shutil.rmtree(b.folder)
    a.start().wait_ready().cli("conflicts", "rules", "add", "prefer", "--prefer", a.name, "--prefix", "cfg:", check=True)
    with checks.case("with await_join, no default is stored before, during or after the join"):
        check_loading(b.start(peers__await_join=True).wait_running())
        contains(b.cli("status").stdout, "starling join INVITATION")
        b.kill()
        told = start_under_systemd(b)
        check_loading(b.wait_running())
        wait_until(lambda: "READY=1" in told, 30, "the end of systemctl start")

        def is_served():
            with contextlib.suppress(OSError, ReplyError):
                return [b.redis("SET", "cfg:0", "default", "NX", "GET")]

        with running(b, "join", a.invitation()) as join:
            equal(wait_until(is_served, 60, "the first answer"), [b"chosen"])
            equal(join.wait(), 0)


def start_salvaged(node, **settings):
    (node.folder / "data/DAMAGED").write_text("a test")
    return node.start(**settings).wait_running()


def after_a_salvage(cluster):
    a, b, c = cluster.nodes
    cluster.stop()
    with checks.case("a salvaged node waits for a member, unless it is told to serve"):
        check_loading(start_salvaged(b))
        contains(b.cli("doctor").stdout, "serve_while_loading")
        b.stop()
        equal(b.start(resp__serve_while_loading=True).wait_ready().redis("GET", "cfg:0"), b"chosen")
        b.stop()
        check_loading(b.start(resp__serve_while_loading=False).wait_running())
    with checks.case("salvaged members do not wait for each other in a cycle"):
        start_salvaged(a).wait_ready()
        b.wait_ready()
    with checks.case("a salvaged node without other members does not wait"):
        assert start_salvaged(c).is_ready()


@contextlib.contextmanager
def stopped_cluster(size):
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        cluster = Cluster(pathlib.Path(folder, "c"), size)
        checks.nodes = cluster.nodes
        try:
            yield cluster
        finally:
            cluster.destroy()


def main():
    with stopped_cluster(4) as cluster:
        with contextlib.ExitStack() as stack:
            first_sync(cluster, stack)
        afterwards(cluster)
    with stopped_cluster(3) as cluster:
        before_the_join(cluster)
        after_a_salvage(cluster)
    checks.end()


main()
