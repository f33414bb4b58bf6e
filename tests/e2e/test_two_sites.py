"""Two sites part, and are joined again within the tombstone window. The writes and deletes of both take effect."""
import pathlib
import shutil
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

TROUBLE = 2
checks = Checks()


def restore(node, backup):
    node.stop()
    shutil.rmtree(node.folder / "data")
    node.cli("backup", "restore", backup, "--config", node.config_path, check=True)
    node.start().wait_ready()


def old_backup(cluster):
    a, b, c = checks.nodes = cluster.nodes
    with checks.case("a backup from the time when the first member was alone does not undo its deletes"):
        a.redis("SET", "session", "valid")
        a.redis("SET", "coupon", "valid")
        a.cli("backup", "create", cluster.folder / "backup", check=True)
        a.redis("DEL", "coupon")
        b.cli("join", a.invitation(), check=True)
        restore(c, cluster.folder / "backup")
        invitation = b.invitation()
        # The restore has begun a new cluster, which has forgotten the host of the backup.
        stopped = c.cli("join", "--keep-data", invitation)
        equal(stopped.returncode, TROUBLE)
        assert not (c.folder / "data/cluster.secret.next").exists()
        c.kill()  # The invitation has one use, and the first attempt has shown it.
        c.start().wait_ready()
        advice, _, comment = stopped.stderr[stopped.stderr.index("starling join"):].splitlines()[0].partition("#")
        contains(comment, f"--addr {c.socket_path}")
        c.cli(*advice.replace("INVITATION", invitation).split()[1:], check=True)
        cluster.wait_equal()
        equal(a.status()["roster_members"], 3)
        equal(c.redis("MGET", "session", "coupon"), [b"valid", None])
    with checks.case("a member that turns up after adopt does not bring back what was deleted since"):
        a.cli("backup", "create", cluster.folder / "later", check=True)
        cluster.stop()
        restore(a, cluster.folder / "later")
        mark = shutil.copy(a.folder / "data/restored-from", cluster.folder)
        a.cli("node", "adopt", "--yes", check=True)
        a.kill()
        shutil.copy(mark, a.folder / "data")  # As after a crash in the middle of adopt.
        a.start().wait_ready()
        a.redis("DEL", "session")
        b.start().wait_ready().cli("join", "--keep-data", "--force", "--yes", a.invitation(), check=True)
        cluster.wait_equal([a.name, b.name])
        equal(a.redis("GET", "session"), None)


def unheard_forget(cluster):
    a, b, c = checks.nodes = cluster.nodes
    with checks.case("join on a forgotten host fails if the inviter is away, and its advice helps if the inviter has not heard"):
        of_a = a.invitation()
        b.kill()
        c.kill()
        a.cli("cluster", "forget", c.name, "--expel", "--yes", check=True)
        a.kill()
        old = c.start().wait_ready().status()["id"]
        contains(c.cli("join", of_a).stderr, "could not check whether this node is still a member")
        contains(c.cli("join", b.start().wait_ready().invitation(), check=True).stderr, "create the invitation on that member")
        c.cli("join", a.start().wait_ready().invitation(), check=True)
        assert c.status()["id"] != old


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
        b.cli("cluster", "forget", a.name, "--expel", "--yes", check=True)
        a.start().wait_running()
        a.cli("cluster", "forget", b.name, "--expel", "--yes", check=True)
        a.redis("SET", "new", "of the other site")
        b.redis("DEL", *deleted)
        with checks.case("sites that have forgotten each other both keep their changes"):
            contains(b.cli("join", "--keep-data", "--yes", a.invitation(), check=True).stdout, "had forgotten edge-a")
            cluster.wait_equal()
            equal(a.redis("EXISTS", *deleted), 0)
            equal(b.redis("EXISTS", "new"), 1)
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(pathlib.Path(folder, "c"), 3) as cluster:
        unheard_forget(cluster)
    checks.end()


main()
