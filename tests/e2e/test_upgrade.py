"""This build reads the stores of releases, and members are upgraded one after another to a build with the next protocol.

    test_upgrade.py --keep VERSION     writes the store of this build into tests/golden/stores, for later releases
"""
import json
import pathlib
import sys
import tarfile
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from checks import Checks, check_tree, contains, equal  # noqa: E402
from cluster import Cluster  # noqa: E402

STORES = TOP / "tests/golden/stores"
VALUES = {b"small": b"v", b"empty": b"", bytes(range(256)): b"binary key", b"large": bytes(range(256)) * 40, b"ending": b"v"}
END = 7_258_118_400  # The year 2200.
checks = Checks()


def keep_store(folder, version):
    """With tables, a blob file, and a log that was not flushed."""
    with Cluster(folder, 1) as cluster:
        node = cluster.nodes[0]
        for key, value in {**VALUES, "deleted": "v"}.items():
            node.redis("SET", key, value)
        node.cli("precedents", "add", "union", "--prefix", "cart:", check=True)
        node.stop()
        with node.start().wait_ready().connect() as client:
            client.pipeline([("EXPIREAT", "ending", END), ("DEL", "deleted"), ("SELECT", 5), ("SET", "small", "of 5")])
        node.kill()
        with tarfile.open(STORES / f"{version}.tar.xz", "w:xz") as archive:
            archive.add(node.folder / "data", "data", filter=lambda entry: None if entry.name.endswith("ballast") or "LOG" in entry.name else entry)


def read_store(folder, store):
    cluster = Cluster(folder, 1)
    node = cluster.nodes[0]
    with tarfile.open(store) as archive:
        archive.extractall(node.folder, filter="data")
    with cluster:
        equal({key: node.redis("GET", key) for key in node.redis("KEYS", "*")}, VALUES)
        equal(node.redis("EXPIRETIME", "ending"), END)
        contains(node.cli("--db", 5, "get", "small").stdout, "of 5")
        contains(node.cli("precedents", "list").stdout, "cart:")
        check_tree(node)


def upgrade(cluster):
    a, b, c = checks.nodes = cluster.nodes
    release, protocol = a.status()["version"], a.members()[b.name]["protocol"]

    def check(*words):
        done = c.cli("upgrade", "--check", "--within", "60s", *words)
        return done.returncode, done.stdout

    with checks.case("no upgrade while a member is stopped or frozen"):
        equal(check()[0], 0)
        b.stop()
        contains(c.cli("upgrade", "--check", "--within", "3s").stdout, "do not upgrade", "edge-b")
        b.start().wait_ready().cli("freeze", check=True)
        cluster.wait_linked()
        contains(check()[1], "do not upgrade", "frozen")
        b.cli("thaw", check=True)
    with checks.case("a script may repeat its join while the inviting member is down"):
        invitation = a.cli("invite", check=True).stdout.split()[0]
        b.redis("SET", "held", "v")
        a.stop()
        contains(b.cli("join", invitation, check=True).stdout, "nothing has changed")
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
        contains(text, "an earlier upgrade is not finished")
        code, text = check("--to", f"{release}-next", "--json")
        equal((code, json.loads(text)["releases"]), (0, {release: 1, f"{release}-next": 2}))


with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
    if sys.argv[1:2] == ["--keep"]:
        keep_store(pathlib.Path(scratch, "kept"), sys.argv[2])
    stores = sorted(STORES.glob("*.tar.xz"))
    assert stores
    for one in stores:
        with checks.case(f"the store {one.name} is read"):
            read_store(pathlib.Path(scratch, "old"), one)
    with Cluster(pathlib.Path(scratch, "c"), 3) as three:
        upgrade(three)
checks.end()
