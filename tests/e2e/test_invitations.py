"""Invitations are listed and revoked, and an expulsion ends the one that the host has used."""
import json
import pathlib
import shutil
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

checks = Checks()


def listed(node):
    return json.loads(node.cli("invite", "--list", "--json", check=True).stdout)["invitations"]


def wiped(node):
    node.kill()
    shutil.rmtree(node.folder)
    return node.start().wait_ready()


def join_after_repeated_expulsion(node, inviter, line):
    """A thief could have forged that expulsion, so the operator has to check the inviter's members."""
    contains(node.cli("join", "--keep-data", line).stderr, "has only repeated it", "starling members --all there", "--force")
    equal(inviter.status()["roster_members"], 1)
    node.cli("join", "--keep-data", "--force", line, check=True)


def run(cluster):
    a, b, c, d = checks.nodes = cluster.nodes
    with checks.case("an invitation is revoked by its id or its line, and stays so after a crash"):
        lines = a.invitation(), a.invitation()
        for name in (listed(a)[0]["id"], lines[1]):
            contains(b.cli("invite", "--revoke", name).stderr, "on the member that created it")
            a.cli("invite", "--revoke", name, check=True)
        a.kill()
        a.start().wait_ready()
        for line in lines:
            contains(b.cli("join", line).stderr, "was revoked")
        a.cli("node", "rotate-key", check=True)
        wait_until(lambda: not listed(a), 20, "no invitation of the old key")
    with checks.case("the list names the hosts that have used an invitation"):
        shared = a.invitation(20)
        for node, line in ((b, a.invitation()), (c, shared), (d, shared)):
            node.cli("join", line, check=True)
        cluster.wait_linked().wait_equal()
        equal([(one["state"], one["uses_left"], sorted(one["hosts"])) for one in listed(a)],
              [("open", 18, [c.name, d.name]), ("used", 0, [b.name])])
        contains(a.cli("invite", "--list").stdout, "USED BY", c.name)
    with checks.case("an expulsion on another member names the other users of the invitation"):
        a.stop()
        others = b.cli("cluster", "forget", d.name, "--expel", "--yes", check=True).stdout.partition("have used it too")[2]
        equal([node.name for node in cluster.nodes if node.name in others], [c.name])
        wait_until(lambda: c.status()["roster_members"] == 3, 20, "the roster of edge-c")
    with checks.case("a thief who reaches the inviter before that news is removed, and the invitation ends"):
        b.stop()
        c.stop()
        wiped(d)
        a.start().wait_ready()
        d.cli("join", shared, check=True)
        c.start().wait_ready()
        wait_until(lambda: a.status()["roster_members"] == 3, 30, "the roster of edge-a")
        contains(wiped(d).cli("join", shared).stderr, "was expelled")
        equal(listed(a)[0]["state"], "ended by expulsion")
    with checks.case("the log says who has forgotten whom, also at second hand"):
        for node in (a, b, c):
            wait_until(lambda: any(b.name in line and "has forgotten edge-d" in line for line in node.log().splitlines()), 10, "the line")
    with checks.case("a host that was just forgotten joins, although its old link still seems alive"):
        cluster.wait_linked([a.name, c.name])
        old = c.status()["id"]
        cluster.partition([a.name], [c.name])  # A join dials from 127.0.0.1, and so gets through.
        a.cli("cluster", "forget", c.name, "--expel", "--yes", check=True)
        contains(c.cli("redis", "STARLING", "JOIN", a.invitation(), "KEEPDATA", check=True).stdout, "has accepted this node")
        cluster.heal()
        wait_until(lambda: a.members().get(c.name, {"id": old})["id"] != old, 30, "the new id")
    with checks.case("a member that knows neither a new host nor its inviter gets a link as that host advises"):
        d.cli("join", c.wait_ready().invitation(), check=True)
        a.stop()
        c.stop()
        b.start().wait_running().redis("SET", "written:alone", 1)
        wait_until(lambda: "if one of the two hosts cannot reach any member" in d.cli("doctor").stdout, 30, "the advice", 0.2)
        b.cli("join", "--keep-data", d.invitation(), check=True)
        wait_until(lambda: d.redis("GET", "written:alone"), 30, "the key on edge-d")
    with checks.case("a host that was forgotten first can be expelled later"):
        line = d.invitation(5)
        wiped(a).cli("join", line, check=True)
        stolen = a.status()["id"]
        a.stop()
        wait_until(lambda: d.cli("cluster", "forget", stolen, "--yes").returncode == 0, 60, "forget", 0.5)
        contains(d.cli("cluster", "forget", stolen, "--expel", "--yes", check=True).stdout, "now expelled")
        contains(wiped(a).cli("join", line).stderr, "was expelled")
    with checks.case("a join stops if its inviter has missed an expulsion, and goes on after the advice"):
        for node in cluster.nodes:
            wiped(node)
        for node in (b, c):
            node.cli("join", a.invitation(), check=True)
        cluster.wait_linked([a.name, b.name, c.name])
        a.stop()
        c.stop()
        b.cli("cluster", "forget", c.name, "--expel", "--yes", check=True)
        b.stop()
        a.start().wait_ready().cli("cluster", "forget", b.name, "--expel", "--yes", check=True)
        line = a.invitation()
        contains(b.start().wait_running().cli("join", "--keep-data", line).stderr, "has forgotten: edge-c", "--expel there")
        a.cli("cluster", "forget", c.name, "--expel", "--yes", check=True)
        join_after_repeated_expulsion(b, a, line)
        equal(b.status()["roster_members"], 2)
    with checks.case("it also stops if its inviter has only forgotten an expelled host"):
        line = a.invitation(5)
        wiped(c).cli("join", line, check=True)
        stolen = c.status()["id"]
        cluster.wait_linked([a.name, b.name, c.name])
        c.stop()
        a.stop()
        b.cli("cluster", "forget", stolen, "--expel", "--yes", check=True)
        b.stop()
        a.start().wait_ready()
        for gone in (stolen, b.name):
            wait_until(lambda: a.cli("cluster", "forget", gone, "--yes").returncode == 0, 60, "forget", 0.5)
        back = a.invitation()
        contains(b.start().wait_running().cli("join", "--keep-data", back).stderr, f"expulsion of {stolen}")
        a.cli("cluster", "forget", stolen, "--expel", "--yes", check=True)
        join_after_repeated_expulsion(b, a, back)
        contains(wiped(c).cli("join", line).stderr, "was expelled")


with tempfile.TemporaryDirectory(prefix="starling-") as folder:
    four = Cluster(pathlib.Path(folder, "c"), 4)
    try:
        run(four.start(wait=False).wait_ready())
    finally:
        four.destroy()
checks.end()
