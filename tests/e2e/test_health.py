"""starling health and health --spec on broken nodes: exit code and reason are right for each of nineteen planted faults, within
a second."""
import contextlib
import pathlib
import signal
import subprocess
import sys
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from shifted_clock import Clock  # noqa: E402
from test_damaged_store import damage_live_table  # noqa: E402
from test_disk_full import Disk  # noqa: E402
from timing import timed  # noqa: E402

LONGEST = 1.0  # Seconds.
checks = Checks()
planted = []
slowest = 0.0


def health(node, *words):
    """(exit code, all that was said)"""
    global slowest
    began = time.monotonic()
    if "--addr" in words:
        done = subprocess.run([node.cluster.binary("starling"), "health", *words], capture_output=True, text=True)
    else:
        done = node.cli("health", *words)
    slowest = max(slowest, time.monotonic() - began)
    return done.returncode, done.stdout + done.stderr


def expect(fault, node, code, reason, *words, within=20):
    """Waits until the node itself can know of the fault, then judges every answer by its time as well."""
    planted.append(fault)
    with checks.case(fault):
        answer = [None, ""]

        def is_told():
            answer[:] = health(node, *words)
            return answer[0] == code and reason in answer[1]
        wait_until(is_told, within, lambda: f"exit {code} and {reason!r}; the last answer was {answer}")


def alone(folder, name, **settings):
    """A cluster of one node, not started."""
    cluster = Cluster(folder / name, 1)
    node = cluster.nodes[0]
    node.write_config(**settings)
    return node


@contextlib.contextmanager
def running(node):
    try:
        yield node.start()
    finally:
        node.kill()


def unreachable(cluster):
    a, b = cluster.nodes[:2]
    b.kill(signal.SIGSTOP)
    expect("a process that hangs", b, 2, "no response from")
    b.kill(signal.SIGCONT)
    b.stop()
    expect("a node that was stopped", b, 2, "check that starlingd is running there")
    b.start().wait_ready()
    b.kill()
    expect("a node that was killed", b, 2, "check that starlingd is running there")
    b.start().wait_ready()
    expect("a wrong address", a, 2, "127.0.0.1:1", "--addr", "127.0.0.1:1")


def among_members(cluster, folder):
    a, b, c = cluster.nodes
    cluster.wait_linked()
    b.cli("node", "freeze", check=True)
    a.redis("SET", "k", "1")
    expect("replication stopped by an operator", b, 0, "this node is frozen; starling node thaw")
    expect("a member whose data differs", a, 0, "edge-b differs")
    b.cli("node", "thaw", check=True)
    cluster.wait_equal()
    cluster.partition([a.name], [b.name, c.name])
    a.redis("SET", "k", "2")
    b.redis("SET", "k", "3")
    cluster.heal()
    cluster.wait_linked()
    expect("writes that were lost unseen", b, 0, "write lost to a concurrent write in the last hour; starling conflicts list")
    document = folder / "strict.toml"
    document.write_text('id = "STRICT"\nversion = 1\nthreshold = 0.9\n'
                        '[check.conflicts]\nmax = 100\n[check.staleness]\nmax = "1s"\n')
    expect("no specification to judge by", a, 2, "there is no specification", "--spec")
    a.cli("policy", "spec", "apply", document, "--yes", check=True)
    wait_until(lambda: health(a, "--spec")[0] == 0, 20, "compliance")
    b.cli("node", "freeze", check=True)
    a.redis("SET", "k", "4")
    expect("a member that has lacked a write for a second", a, 1, "to edge-b; at most 1000 ms", "--spec")
    b.cli("node", "thaw", check=True)
    cluster.wait_equal()
    a.redis("MSET", *(word for number in range(120) for word in (f"c{number}", "1")))
    cluster.wait_equal()
    cluster.partition([a.name], [b.name, c.name])
    for node, value in ((a, "2"), (b, "3")):
        node.redis("MSET", *(word for number in range(120) for word in (f"c{number}", value)))
    cluster.heal()
    cluster.wait_linked()
    expect("more lost writes than a rule allows", a, 1, "; at most 100", "--spec", within=40)
    c.kill()
    expect("a member that died", a, 0, "edge-c at 127.0.0.103:7381 has not responded")
    subprocess.run([cluster.binary("rot_value"), c.folder / "data", "k"], check=True)
    c.start().wait_ready()
    with contextlib.suppress(Exception):
        c.redis("GET", "k")
    expect("a value that has rotted on the disk", c, 0, "corrupt record was found")
    c.stop()
    c.start(name="edge-b").wait_ready()
    expect("two members of one name", a, 0, "two members are called edge-b")


def by_themselves(folder):
    password, wrong = folder / "password", folder / "wrong"
    password.write_text("one\n")
    wrong.write_text("two\n")
    password.chmod(0o600)
    node = alone(folder, "locked", resp__password_file=str(password))
    with running(node):
        node.wait_ready()
        expect("a wrong password", node, 2, "password", "--addr", f"127.0.0.1:{node.redis_port}", "--password-file", wrong)
    with running(node):
        node.wait_ready()
        with node.connect() as connection:
            connection.command("AUTH", "one")
            for number in range(200):
                connection.command("SET", f"k{number}", "x" * 2000)
        damage_live_table(node, "records", "end", quarantined=1)
        expect("a damaged file of the store", node, 0, "damaged store file was quarantined")
    disk = Disk(folder / "small")
    if disk.mount():
        try:
            with running(alone(folder, "full", data_dir=str(disk.folder / "data"))) as node:
                node.wait_ready()
                disk.fill()
                expect("a disk that is full", node, 0, "is refusing writes")
        finally:
            disk.unmount()


def in_pairs(folder):
    with Cluster(folder / "clocks", 2, wrapper=Clock(folder).wrapper()) as cluster:  # Without NTP.
        a, b = cluster.nodes
        clock = Clock(b.folder)
        b.stop()
        cluster.wrapper = clock.wrapper()
        clock.set_ahead(2_000_000_000)
        b.start().wait_ready()
        expect("a clock that is two seconds ahead", a, 0, "ahead of this host's")
    with Cluster(folder / "names", 2) as cluster:
        a, b = cluster.nodes
        b.cli("backup", "create", folder / "backup", check=True)
        b.stop()
        b.write_config(data_dir=str(b.folder / "other"))
        b.cli("backup", "restore", folder / "backup", "--config", b.config_path, check=True)
        b.start().wait_ready()
        expect("a restored host that nobody has invited", b, 0, "has not found its cluster yet")
        expect("a peer of another cluster", a, 0, "no link to", within=40)


def main(folder):
    with Cluster(folder / "c", 3, settings={"conflict_alarm": 1}) as cluster:
        checks.nodes = cluster.nodes
        unreachable(cluster)
        among_members(cluster, folder)
    by_themselves(folder)
    in_pairs(folder)
    with checks.case("every answer came within a second"):
        equal(len(planted), 19, "planted faults")
        print(f"      {len(planted)} faults; the slowest answer took {slowest:.2f} s")
        timed(slowest <= LONGEST, f"{slowest:.2f} s")
    checks.end()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="starling-") as directory:
        main(pathlib.Path(directory))
