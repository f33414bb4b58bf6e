"""Nodes return in unusual ways: after they were forgotten, from a backup, with an old copy of their directory, as a
copy of a running node, with an empty disk. Each case must be detected and reported. No node may continue under an id without knowing all that was written under it, and no write may be lost."""
import contextlib
import os
import pathlib
import re
import shutil
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, copy_unnoticed, wait_until  # noqa: E402

YES, TROUBLE, BAD_CONFIGURATION = 0, 2, 78
checks = Checks()


def cli(node, *words, code=YES):
    done = node.cli(*words)
    equal(done.returncode, code, f"{words}: {done.stdout}{done.stderr}")
    return done.stdout + done.stderr


def identity(node):
    return node.status()["id"]


def data(node):
    return node.folder / "data"


def wait_for_log(node, text, start=0, timeout=30):
    wait_until(lambda: text in node.log()[start:], timeout,
               lambda: f"{text!r} in the log of {node.name}:\n{node.log_tail()}")


def wait_for_new_id(node, old, timeout=30):
    """The id of the node, once the node accepts writes under it."""
    def renewed():
        with contextlib.suppress(OSError):
            status = node.status()
            return status["ready"] and status["id"] != old and status["id"]

    new = wait_until(renewed, timeout, lambda: f"a new id of {node.name}:\n{node.log_tail()}", interval=0.1)
    assert old in node.log(), node.log_tail()
    return new


def write(node, prefix, count=50):
    keys = [f"{prefix}:{number:03}" for number in range(count)]
    node.redis("MSET", *(word for key in keys for word in (key, f"{prefix} of {node.name}")))
    return keys


def wait_for_keys(node, keys, timeout=30):
    wait_until(lambda: None not in node.redis("MGET", *keys), timeout,
               lambda: f"{sum(value is None for value in node.redis('MGET', *keys))} of {len(keys)} keys lack on {node.name}",
               interval=0.1)


def invite(member, node):
    """The operator lets the node in, with the data that it has."""
    cli(node, "join", "--keep-data", member.invitation())


def forgotten(cluster):
    a, b, c = cluster.nodes[:3]
    with checks.case("forget: refused without --yes, for the node itself and for an unknown name; otherwise known to all members"):
        contains(cli(a, "cluster", "forget", "edge-c", code=TROUBLE), "--yes")
        contains(cli(a, "cluster", "forget", "edge-a", "--yes", code=TROUBLE), "cannot forget itself")
        contains(cli(a, "cluster", "forget", "edge-z", "--yes", code=TROUBLE), "no member is called edge-z")
        contains(cli(a, "cluster", "forget", "edge-c", "--yes", code=TROUBLE), "is alive", "--expel",
                 "starling cluster leave", "revoke all join tokens")
        equal(a.status()["roster_members"], 3)
    with checks.case("a forgotten node that returns says what to do, and with an invitation it gets a new id and keeps its records"):
        old, process = identity(c), c.pid()
        keys = write(c, "before")
        cluster.wait_equal(["edge-a", "edge-b", "edge-c"])
        c.kill()
        contains(cli(a, "cluster", "forget", "edge-c", "--expel", "--yes"), "edge-c", "is forgotten")
        wait_until(lambda: b.status()["roster_members"] == 2, 20, "the roster of edge-b without edge-c")
        c.start()
        wait_for_log(c, "it says that this node was forgotten; to rejoin, run starling invite there")
        invite(a, c)
        wait_for_new_id(c, old)
        assert c.pid() != process and c.is_running()
        keys += write(c, "after")
        cluster.wait_equal(["edge-a", "edge-b", "edge-c"])
        for node in cluster.nodes[:3]:
            wait_for_keys(node, keys)
            equal(node.status()["roster_members"], 3, node.name)


def old_copy(cluster):
    a, c = cluster["edge-a"], cluster["edge-c"]
    with checks.case("a node with an old copy of its directory continues under a new id"):
        old = identity(c)
        c.stop()
        copy = cluster.folder / "copy"
        copy_unnoticed(data(c), copy)
        c.start().wait_ready()
        keys = write(c, "newer")
        wait_for_keys(a, keys)
        c.kill()
        shutil.rmtree(data(c))
        copy.rename(data(c))
        c.start()
        wait_for_log(c, "its store is an older copy")
        wait_for_log(c, f"starling cluster forget {old}")
        wait_for_new_id(c, old)
        wait_for_keys(c, keys)
        cluster.wait_equal(["edge-a", "edge-b", "edge-c"])
        contains(cli(a, "cluster", "forget", old, "--yes"), "is forgotten")
        wait_until(lambda: all(node.status()["roster_members"] == 3 for node in cluster.nodes[:3]), 20, "rosters without the old id")


def restored(cluster):
    a, b, d = cluster["edge-a"], cluster["edge-b"], cluster["edge-d"]
    folder = cluster.folder / "backup"
    with checks.case("a backup of a running node is written to a new directory only"):
        keys = write(a, "backed-up")
        contains(cli(a, "backup", "create", folder), "backed up")
        contains(cli(a, "backup", "create", folder, code=TROUBLE), "already exists")
        contains((folder / "manifest").read_text(), "format 4\n", f"node {identity(a)}\n", "name edge-a\n")
        keys += write(a, "later")
    with checks.case("a backup restored on another host joins under a new id, with an invitation"):
        shutil.rmtree(data(d), ignore_errors=True)
        contains(cli(d, "backup", "restore", folder, "--config", d.config_path), "restored", "will join under a new id", "starling invite")
        contains(cli(d, "backup", "restore", folder, "--config", d.config_path, code=TROUBLE), "is not empty")
        d.start().wait_ready()
        invite(b, d)
        assert identity(d) not in (identity(a), identity(b))
        wait_for_keys(d, keys)
        keys += write(d, "restored")
        cluster.wait_equal()
        wait_for_keys(a, keys)
    with checks.case("the running member that the backup came from is not reported as a former id"):
        wait_until(lambda: d.status()["former_id"] is None, 30, "a link to edge-a")
        assert "previously had the id" not in d.cli("status").stdout + d.cli("doctor").stdout
    with checks.case("the report of a new member shows the version of each linked member"):
        contains(report := cli(d, "audit", "report"), "VERSION")
        assert not re.search(r"edge-a .* alive .* \? ", report), report
    with checks.case("a restore without a destination asks for one"):
        contains(cli(d, "backup", "restore", folder, code=TROUBLE), "cannot tell where to restore to")
    with checks.case("a backup in another format is refused, and a half restored node does not start"):
        d.stop()
        other = cluster.folder / "other"
        shutil.copytree(folder, other)
        (other / "manifest").write_text((other / "manifest").read_text().replace("format 4", "format 5"))
        empty = cluster.folder / "empty"
        contains(cli(d, "backup", "restore", other, "--data-dir", empty, code=TROUBLE), "its format is 5")
        assert not empty.exists()
        (data(d) / "RESTORING").write_text("")
        refused(d, "is only partly restored")
        (data(d) / "RESTORING").unlink()


def refused(node, text, **changes):
    start = len(node.log())
    node.start(**changes)
    wait_until(lambda: not node.is_running(), 20, f"{node.name} ends")
    equal(node.exit_code(), BAD_CONFIGURATION, node.log_tail())
    contains(node.log()[start:], text)


def cloned(cluster):
    a, c, d = cluster["edge-a"], cluster["edge-c"], cluster["edge-d"]
    with checks.case("a copied disk, with both nodes running: both end with unique ids"):
        old = identity(c)
        keys = write(c, "cloned")
        c.stop()
        shutil.rmtree(data(d), ignore_errors=True)
        copy_unnoticed(data(c), data(d))
        c.start()
        d.start()
        new = [wait_for_new_id(node, old) for node in (d, c)]
        assert len({old, identity(a), *new}) == 4, new
        keys += write(c, "one") + write(d, "other")
        cluster.wait_equal()
        for node in cluster.nodes:
            wait_for_keys(node, keys)
        d.stop()


def wiped(cluster):
    a, b = cluster["edge-a"], cluster["edge-b"]
    with checks.case("a wiped disk: with an invitation the node gets a new id and all data, and names the old id to forget"):
        old = identity(b)
        keys = write(b, "wiped")
        wait_for_keys(a, keys)
        b.kill()
        shutil.rmtree(data(b))
        data(b).mkdir()
        start = len(b.log())
        b.start().wait_ready()
        invite(a, b)
        assert identity(b) != old
        wait_for_keys(b, keys)
        wait_for_log(b, f"starling cluster forget {old}", start)
        contains(cli(b, "cluster", "forget", "edge-b", "--yes", code=TROUBLE), "several members are called edge-b", old)
        contains(cli(b, "cluster", "forget", old, "--yes"), "is forgotten")
        cluster.wait_equal(["edge-a", "edge-b", "edge-c"])


def main():
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)  # No terminal: commands that need --yes are refused.
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "c"), 4) as cluster:
        checks.nodes = cluster.nodes
        d = cluster["edge-d"]
        d.stop()
        cli(cluster["edge-a"], "forget", "edge-d", "--yes")
        for part in (forgotten, old_copy, restored, cloned, wiped):
            part(cluster)
    checks.end()


main()
