"""Members are upgraded one after another to `starlingd_next`, which also speaks the next protocol version.

    test_upgrade.py --under-load     instead upgrades nine hosts while clients write: see rolling_upgrade.py
"""
import json
import pathlib
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster  # noqa: E402
from rolling_upgrade import roll  # noqa: E402

checks = Checks()


def upgrade(cluster):
    a, b, c = checks.nodes = cluster.nodes
    release, protocol = a.status()["version"], a.members()[b.name]["protocol"]

    def check(*words):
        done = c.cli("cluster", "upgrade", "--check", "--within", "60s", *words)
        return done.returncode, done.stdout

    with checks.case("no upgrade while a member is stopped or frozen"):
        equal(check()[0], 0)
        b.stop()
        contains(c.cli("cluster", "upgrade", "--check", "--within", "3s").stdout, "do not upgrade", "edge-b")
        b.start().wait_ready().cli("node", "freeze", check=True)
        cluster.wait_linked()
        contains(check()[1], "do not upgrade", "frozen")
        b.cli("node", "thaw", check=True)
    with checks.case("a script may repeat its join while the inviting member is down"):
        invitation = a.cli("invite", check=True).stdout.split()[0]
        b.redis("SET", "held", "v")
        a.stop()
        contains(b.cli("join", invitation, check=True).stdout, "nothing was changed")
        a.start().wait_ready()
        cluster.wait_linked()
    with checks.case("no release is skipped"):
        contains(check("--to", "9.0.0")[1], "skip a release")
        equal(check("--to", "newest")[0], 2)
    cluster.bin_folder /= "next"
    with checks.case("each link uses the newest protocol of both ends, and carries repairs and writes"):
        for node in (a, b):
            node.stop()
            c.redis("SET", f"missed by {node.name}", "v")
            node.start().wait_ready()
        cluster.wait_linked()
        equal({name: one["protocol"] for name, one in a.members().items()}, {b.name: protocol + 1, c.name: protocol})
        for node in cluster.nodes:
            with node.connect(60) as client:
                equal(client.pipeline([("SET", node.name, "v"), ("WAIT", 2, 30_000)])[1], 2)
        cluster.wait_equal()
    with checks.case("only the upgrade that has begun may go on"):
        code, text = check("--to", "9.0.0")
        equal(code, 1)
        contains(text, "an earlier upgrade has not finished")
        code, text = check("--to", f"{release}-next", "--json")
        equal((code, json.loads(text)["releases"]), (0, {release: 1, f"{release}-next": 2}))


with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
    if sys.argv[1:] == ["--under-load"]:
        roll(checks, pathlib.Path(scratch, "c"))
    else:
        with Cluster(pathlib.Path(scratch, "c"), 3) as three:
            upgrade(three)
checks.end()
