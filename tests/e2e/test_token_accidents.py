"""Tokens and expulsions while members are away or change their ids. Each case has a cluster of its own.

Arguments: the names of the cases to run; none for all.
"""
import functools
import json
import pathlib
import secrets
import shutil
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from side_by_side import side_by_side  # noqa: E402

LANES = 3  # Cases that run at the same time.
checks = Checks()
OLD, NEW = secrets.token_hex(24), secrets.token_hex(24)


def start(node, token, *seeds, founders=()):
    return node.start(peers__token=token, peers__seeds=[seed.peer_address for seed in seeds], peers__founders=list(founders))


def form(first, *others):
    start(first, OLD, founders=[first.name]).wait_ready()
    for node in others:
        start(node, OLD, first).wait_ready()
    first.cluster.wait_linked([node.name for node in (first, *others)])


def kill(*nodes):
    for node in nodes:
        node.kill()


def wipe(node):
    node.kill()
    shutil.rmtree(node.folder)
    return node


def expel(node, whom):
    return node.cli("cluster", "forget", whom, "--expel", "--yes", check=True).stdout


def forget(node, whom):
    wait_until(lambda: node.cli("cluster", "forget", whom, "--yes").returncode == 0, 60, f"the removal of {whom}", 0.5)


def add(node, token):
    (node.folder / "token").write_text(token)
    node.cli("cluster", "token", "add", node.folder / "token", check=True)


def states(node):
    return [one["state"] for one in json.loads(node.cli("cluster", "token", "list", "--json", check=True).stdout)["tokens"]]


def await_log(node, text):
    wait_until(lambda: text in node.log(), 30, f"{text!r} in the log of {node.name}", 0.1)


def await_members(node, count):
    wait_until(lambda: node.status()["roster_members"] == count, 30, f"{count} members on {node.name}", 0.1)


def repeat_expulsion(a, b, stolen, thief):
    form(a, b, stolen)
    kill(b, stolen)
    expel(a, stolen.name)
    a.kill()
    start(thief, OLD, b.start().wait_ready()).wait_ready(60)
    expel(thief, stolen.name)
    add(thief, NEW)
    wait_until(lambda: sorted(states(b)) == ["revoked", "valid"], 30, "the thief's token on edge-b", 0.1)


def expect_no_thief(a, b):
    for node in (a.start().wait_ready(), b):
        wait_until(lambda: states(node) == ["revoked"] * 2, 30, f"the revocation on {node.name}", 0.1)
        await_members(node, 2)


def thief_leaves(a, b, c, d):
    """a thief who repeats the expulsion and leaves cannot leave a token behind"""
    repeat_expulsion(a, b, c, d)
    d.cli("cluster", "leave", "--yes", check=True)
    expect_no_thief(a, b)


def thief_stays(a, b, c, d):
    """a thief who repeats the expulsion and stays is expelled"""
    repeat_expulsion(a, b, c, d)
    expect_no_thief(a, b)


def rejoined(a, b, *_):
    """expelling an old id also expels the id under which its host has rejoined"""
    form(a, b)
    old = b.status()["id"]
    b.cli("cluster", "leave", "--yes", check=True)
    await_members(a, 1)
    b.stop()
    b.start()
    await_members(a, 2)
    contains(expel(a, old), "rejoined automatically as edge-b")
    equal(a.status()["roster_members"], 1)


def copied(a, b, c, d):
    """an invitation ends although its inviter has never seen the expelled id"""
    line = a.start().wait_ready().invitation(9)
    for node in (b, c):
        node.start().wait_ready().cli("join", line, check=True)
    a.cluster.wait_linked([a.name, b.name, c.name])
    kill(a, c)
    shutil.copytree(c.folder / "data", d.folder / "data")
    d.start()
    await_members(b, 4)
    expel(b, d.name)
    wipe(d)
    await_log(a.start(), "is no longer valid because a host that used it was expelled")
    contains(d.start().wait_ready().cli("join", line).stderr, "was expelled")


def moved(a, b, c, _):
    """a copy of a node that has left refuses writes until it has rejoined"""
    form(a, b)
    b.cli("cluster", "leave", "--yes", check=True)
    kill(a, b)
    shutil.copytree(b.folder / "data", c.folder / "data")
    contains(start(c, OLD, a).wait_running().cli("set", "probe", "1").stderr, "has left the cluster")
    a.start()
    c.wait_ready(60)
    await_members(a, 2)


def moved_twice(a, b, c, d):
    """a member accepts a host that has taken two new ids meanwhile, and tells a copy of a forgotten host of its removal"""
    b.start().wait_ready().cli("join", a.start().wait_ready().invitation(), check=True)
    a.cluster.wait_linked([a.name, b.name])
    kill(a, b)
    shutil.copytree(b.folder / "data", c.folder / "data")
    c.start().wait_running().stop()
    shutil.copytree(c.folder / "data", d.folder / "data")
    a.start().wait_running()
    d.start()
    await_members(a, 4)
    d.kill()
    expel(a, b.name)
    shutil.copytree(b.folder / "data", wipe(c).folder / "data")
    await_log(c.start(), "it says that this node was forgotten")
    assert not c.is_ready()
    c.kill()
    shutil.copytree(b.folder / "data", wipe(d).folder / "data", ignore=shutil.ignore_patterns("node.key"))
    await_log(d.start(), "it says that this node was forgotten")
    assert not d.is_ready()


def unlinked(a, b, *_):
    """a host that has used an invitation, but has not linked, stays out after the revocation"""
    line = a.start().wait_ready().invitation()
    b.start().wait_ready()
    a.cluster.partition([a.name], [b.name])  # A join dials from 127.0.0.1, and so gets through.
    contains(b.cli("redis", "STARLING", "JOIN", line, check=True).stdout, "has accepted this node")
    contains(a.cli("invite", "--revoke", line, check=True).stdout, "are forgotten (1)")
    a.cluster.heal()
    await_log(b, "it says that this node was forgotten")
    equal(a.status()["roster_members"], 1)


def false_seed(a, b, c, d):
    """a member that has missed an expulsion does not enable the expelled host to answer for a new token"""
    form(a, b, c)
    kill(b, c)
    expel(a, c.name)
    add(a, NEW)
    a.kill()
    c.start().wait_running()
    add(start(b, NEW, a).wait_ready(), NEW)  # As the Ansible role does.
    wait_until(lambda: len(states(c)) == 2, 30, "the new token on edge-c", 0.1)
    await_log(start(d, NEW, c), "does not know the token")


def impostor(a, b, c, d):
    """a former member that deceives an empty host does not get back in through it, and that host reports it"""
    start(a, OLD, b, founders=[a.name]).wait_ready()
    c.start().wait_ready().cli("join", a.invitation(), check=True)
    wait_until(lambda: c.is_ready() and states(c) == ["valid"], 30, "the token on edge-c", 0.1)
    c.kill()
    forget(a, c.name)
    a.redis("SET", "secret", "1")
    a.kill()
    # Two invitations hide the removed id from anyone who follows the inviters in that roster.
    d.start().wait_ready().cli("join", c.start().wait_ready().invitation(), check=True)
    wipe(c).start().wait_ready().cli("join", d.invitation(), check=True)
    d.kill()
    forget(c, d.name)
    c.redis("SET", "planted", "1")
    equal(start(b, OLD, c, a).wait_ready(60).redis("GET", "planted"), b"1")

    a.start().wait_running()
    wait_until(lambda: "may have joined a former member" in b.log(), 120, "the warning of edge-b", 0.1)
    contains(b.cli("doctor").stdout, "poses as the cluster", "empty its data directory")
    equal((a.status()["roster_members"], a.redis("GET", "planted"), c.redis("GET", "secret")), (1, None, None))

    # With both seeds up, an empty host takes the one that signs.
    equal(start(wipe(b), OLD, c, a).wait_ready(60).redis("MGET", "secret", "planted"), [b"1", None])


def confirmed(a, b, c, d):
    """a host that joined through a member without the token in its settings is confirmed later"""
    a.start().wait_ready()
    add(a, OLD)
    start(b, OLD, a).wait_ready(60)
    start(c, OLD, b).wait_ready(60)
    admission = lambda node: (node.folder / "data/admission").read_text()  # noqa: E731
    equal((admission(b), admission(c)), ("unconfirmed", "unconfirmed"))
    a.stop()
    start(a, OLD)
    wait_until(lambda: admission(c) == "confirmed", 120, "the confirmation of edge-b, and by it of edge-c", 0.1)
    start(d, OLD, c).wait_ready(60)
    equal(admission(d), "confirmed")


def restored(a, b, *_):
    """a cluster that begins from a backup does not add the token of its settings, which may have been revoked since"""
    form(a)
    backup = a.cluster.folder / "backup"
    a.cli("backup", "create", backup, check=True)
    a.kill()
    shutil.rmtree(a.folder / "data")
    a.cli("backup", "restore", backup, "--data-dir", a.folder / "data", check=True)
    await_log(start(a, NEW), "run starling cluster token add FILE")
    assert "valid" not in states(a)
    add(a, NEW)
    start(b, NEW, a).wait_ready()


def rotation(a, b, c, d):
    """a token is rotated by restarts alone: one by one, and then all at once while a member is away"""
    form(a, b)
    start(c, NEW, a)
    b.stop()
    start(b, NEW, a)
    c.wait_ready(60)  # Through a member that still has the old token.
    kill(a, b, c)
    third = secrets.token_hex(24)
    for node in (d, a, b):
        start(node, third, a)
    d.wait_ready(60)


def replaced(a, b, c, d):
    """a member returns although all others were replaced twice while it was off"""
    form(a, b)
    before = b.status()["id"]
    b.kill()
    for old, new in (a, c), (c, d):
        start(new, OLD, old).wait_ready(60)
        old.cli("cluster", "leave", "--yes", check=True)
        old.kill()
    d.redis("SET", "later", "1")
    start(b, OLD, d).wait_ready()
    wait_until(lambda: b.redis("GET", "later"), 60, "the key on edge-b", 0.1)
    equal(b.status()["id"], before)


def lost_founder(a, b, c, _):
    """the founding completes although the first founder loses its disk before another node is ready"""
    def begin(node):
        return start(node, OLD, a, b, founders=[a.name, b.name])

    begin(a)
    begin(b)
    wait_until(lambda: "was invited by the member" in b.log(), 30, "the join of edge-b", 0.005)
    wipe(a)  # A first sync takes a second or more, so this usually comes before its end.
    for node in (begin(a), b, begin(c)):
        node.wait_ready(60)


def run(cases):
    for case in cases:
        with tempfile.TemporaryDirectory(prefix="starling-") as folder:
            cluster = Cluster(pathlib.Path(folder, "c"), 4)
            checks.nodes = cluster.nodes
            try:
                with checks.case(case.__doc__):
                    case(*cluster.nodes)
            finally:
                cluster.destroy()


CASES = (impostor, confirmed, thief_leaves, thief_stays, rejoined, copied, moved, moved_twice, unlinked, false_seed, restored, rotation,
         replaced, lost_founder)
chosen = [case for case in CASES if not sys.argv[1:] or case.__name__ in sys.argv]
side_by_side(checks, *(functools.partial(run, chosen[lane::LANES]) for lane in range(LANES)))
checks.end()
