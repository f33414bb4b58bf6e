"""Two sites forget each other, and are joined again. `join` stops, and the command that it prints lists what is lost."""
import json
import pathlib
import shutil
import sys
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

TROUBLE = 2
checks = Checks()


def journaled(node):
    lines = map(json.loads, node.cli("conflicts", "list", "--json").stdout.splitlines())
    return sorted(line["key"] for line in lines if "key" in line)


def restore(node, backup):
    node.stop()
    shutil.rmtree(node.folder / "data")
    node.cli("restore", backup, "--config", node.config_path, check=True)
    node.start().wait_ready()


def wait_for_purge(node):
    now_ms = time.time() * 1000
    wait_until(lambda: int(node.status()["horizon"].split("+")[0]) > now_ms, 150, "the purge", interval=0.5)


def old_backup(cluster):
    a, b, c = checks.nodes = cluster.nodes
    with checks.case("a join stops for a backup from the time when the first member was alone"):
        a.redis("SET", "session", "valid")
        a.cli("backup", cluster.folder / "backup", check=True)
        b.cli("join", a.invitation(), check=True)
        restore(c, cluster.folder / "backup")
        invitation = b.invitation()
        contains(c.cli("join", "--keep-data", invitation).stderr, "deleted keys could come back")
        c.cli("join", "--keep-data", "--force", invitation, check=True)
    with checks.case("a member that turns up after adopt does not bring back what was deleted since"):
        a.cli("backup", cluster.folder / "later", check=True)
        cluster.stop()
        restore(a, cluster.folder / "later")
        mark = shutil.copy(a.folder / "data/restored-from", cluster.folder)
        a.cli("adopt", "--yes", check=True)
        a.kill()
        shutil.copy(mark, a.folder / "data")  # As after a crash in the middle of adopt.
        a.start().wait_ready()
        a.redis("DEL", "session")
        wait_for_purge(a)
        b.start().wait_ready().cli("join", "--keep-data", "--force", a.invitation(), check=True)
        cluster.wait_equal([a.name, b.name])
        equal(a.redis("GET", "session"), None)
        contains(b.cli("rescue", "list").stdout, "session")


def main():
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        lone = Cluster(pathlib.Path(folder, "c"), 3)
        try:
            old_backup(lone.start(wait=False).wait_ready())
        finally:
            lone.destroy()
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(pathlib.Path(folder, "c"), 2) as cluster:
        a, b = checks.nodes = cluster.nodes
        a.redis("SET", "session", "valid")
        a.redis("HSET", "user", "token", "secret")
        a.redis("INCR", "visits")
        deleted = ["session", "user", "visits"]
        wait_until(lambda: b.redis("EXISTS", *deleted) == 3, 20, "the keys on edge-b")
        a.stop()
        b.cli("forget", a.name, "--expel", "--yes", check=True)
        a.start().wait_running()
        a.cli("forget", b.name, "--expel", "--yes", check=True)
        a.redis("SET", "new", "of the other site")
        b.redis("DEL", *deleted)
        wait_for_purge(b)
        time.sleep(3)
        invitation = a.invitation()
        with checks.case("a join that would undo deletes stops, and changes nothing"):
            before = b.status()["id"]
            stopped = b.cli("join", "--keep-data", invitation)
            equal(stopped.returncode, TROUBLE)
            contains(stopped.stderr, "deleted keys could come back")
            assert not (b.folder / "data/cluster.secret.next").exists()
            equal((b.status()["id"], b.redis("EXISTS", *deleted), a.status()["roster_members"]), (before, 0, 1))
        with checks.case("the command that it prints joins, and lists exactly the undone deletes"):
            words = stopped.stderr[stopped.stderr.index("starling join"):].splitlines()[0].replace("INVITATION", invitation).split()[1:]
            contains(b.cli(*words, check=True).stdout, "starling conflicts list")
            cluster.wait_equal()
            equal(journaled(b), deleted)
        with checks.case("restoring these entries deletes the keys again, on both sites"):
            for place in (["session"], ["user", "token"], ["visits"]):
                b.cli("conflicts", "restore", *place, check=True)
            wait_until(lambda: a.redis("EXISTS", *deleted) == 0, 20, "the deletes on edge-a")
            equal(b.redis("EXISTS", "new"), 1)
    checks.end()


main()
