"""Follows the manual's procedures for backups and members on real daemons. The commands are read from its pages.

The harness stands in for systemd and `starling init`. With --purge, the test also waits for purges, which takes minutes.
"""
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, Node, wait_until  # noqa: E402

checks = Checks()


def follow(hosts, page, heading):
    """Runs the commands of one section. A comment "# On HOST:" says where."""
    section = (TOP / "deploy/manual/operations" / page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    invitation = ""
    for line in filter(None, "".join(re.findall(r"```sh\n(.*?)```", section, re.DOTALL)).splitlines()):
        if host := re.fullmatch(r"# On (\S+):", line):
            node = hosts[host[1]]
            continue
        for written, meant in (("/var/lib/starling", node.folder / "data"), ("/var/backups", node.cluster.folder),
                               ("-o starling -g starling", ""), ("INVITATION", invitation)):
            line = line.replace(written, str(meant))
        match shlex.split(line):
            case ["systemctl", "stop" | "disable", *_]:
                node.stop()
            case ["systemctl", "start" | "enable", *_]:
                node.start().wait_ready()
            case ["starling", "init"]:
                node.write_config()
            case ["starling", "invite"]:
                invitation = node.invitation()
            case ["starling", *words]:
                if words[0] == "join" and not node.config_path.exists():  # As with the package.
                    node.start().wait_ready()
                done = node.cli(*words)
                equal(done.returncode, 0, f"{line}: {done.stdout}{done.stderr}")
            case words:
                subprocess.run(words, check=True)


def destroy(node):
    node.kill()
    shutil.rmtree(node.folder)


def await_purge(nodes):
    if "--purge" in sys.argv:
        wait_until(lambda: all(node.status()["tombstones"] == 0 for node in nodes), 240, "the purge", interval=1)


def expect(nodes, *prices):
    """These nodes are the whole cluster, and hold these prices."""
    for node in nodes:
        equal(node.redis("MGET", "price:tea", "price:salt", "price:rice"), list(prices), node.name)
        wait_until(lambda: node.status()["roster_members"] == len(nodes), 30, f"the roster of {node.name}")
        equal(node.status()["rescued_records"], 0, node.name)


with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(folder, 3) as cluster:
    cluster.nodes.append(Node(cluster, 3))
    a, b, c, spare = checks.nodes = cluster.nodes
    hosts = {"edge-a": a, "edge-b": b, "edge-c": c, "spare": spare}
    with checks.case("a restored host gets the writes and deletes that followed the backup"):
        a.redis("MSET", "price:tea", 1, "price:salt", 1, "gone", 1)
        a.redis("DEL", "gone")
        await_purge([a, b, c])
        follow(hosts, "backup.md", "Make a backup")
        a.redis("DEL", "price:tea")
        a.redis("MSET", "price:salt", 2, "price:rice", 2)
        await_purge([a, b, c])
        follow(hosts, "backup.md", "Restore a host")
        expect([a, b, c], None, b"2", b"2")
    with checks.case("deleted and overwritten keys come back from a backup"):
        follow(hosts, "backup.md", "Get keys back")
        expect([a, b, c], b"1", b"1", b"2")
    with checks.case("a lost host is replaced"):
        destroy(b)
        wait_until(lambda: a.members()["edge-b"]["state"] == "dead", 60, "edge-b is dead", interval=0.2)
        follow(hosts, "members.md", "Replace a host")
        expect([a, b, c], b"1", b"1", b"2")
    with checks.case("a host is removed, and returns without what was deleted meanwhile"):
        follow(hosts, "members.md", "Remove a host")
        a.redis("DEL", "price:salt")
        await_purge([a, b])
        follow(hosts, "members.md", "Let a forgotten host return")
        expect([a, b, c], b"1", None, b"2")
    with checks.case("an expelled host cannot return with an earlier invitation"):
        stolen = a.invitation(20)
        follow(hosts, "members.md", "Expel a stolen host")
        destroy(c)
        refused = c.start().wait_ready().cli("join", stolen)
        equal(refused.returncode, 2)
        contains(refused.stderr, "invitation")
        expect([a, b], b"1", None, b"2")
    with checks.case("a lost cluster is restored"):
        for node in (a, b, c):
            destroy(node)
        follow(hosts, "backup.md", "Restore a cluster")
        expect([a, b], b"1", b"1", None)
        for node in (a, b):
            equal([line for line in node.cli("doctor").stdout.splitlines() if re.search("is behind|no delete is purged", line)], [])
        a.redis("DEL", "price:tea")
        await_purge([a, b])
checks.end()
