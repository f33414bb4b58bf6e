"""A store that was copied, or starts on another host, takes a new id without asking any peer."""
import pathlib
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, copy_unnoticed, wait_until  # noqa: E402

checks = Checks()


def id_at_start(node, **settings):
    try:
        return node.start(**settings).wait_ready().status()["id"]
    finally:
        node.kill()


def copies(office, shop):
    data, moved, copy, image = (shop.folder / name for name in ("data", "moved", "copy", "image"))
    original = shop.status()["id"]
    office.kill()
    shop.kill()
    with checks.case("a host_id that appears, disappears or stays keeps the id, as does a renamed directory"):
        equal([id_at_start(shop, host_id=host) for host in ("one", "one", "")], [original] * 3)
        data.rename(moved)
        equal(id_at_start(shop, data_dir=moved), original)
    with checks.case("without the file `host`, a copy keeps the id"):
        copy_unnoticed(moved, image)
        equal(id_at_start(shop, data_dir=image, host_id="two"), original)
    with checks.case("a cp -a takes a new id, once, while no member is reachable"):
        subprocess.run(["cp", "-a", moved, copy], check=True)
        copied = id_at_start(shop, data_dir=copy)
        assert copied != original, "the copy has kept its id; does this file system record birth times?"
        contains(shop.log(), "the data directory is a copy", f"starling cluster forget {original}")
        equal(id_at_start(shop), copied)
    with checks.case("another host_id takes a new id, once"):
        elsewhere = id_at_start(shop, data_dir=moved, host_id="two")
        assert elsewhere not in (original, copied)
        equal(id_at_start(shop), elsewhere)
    with checks.case("the members accept the copy without an invitation, and the advice removes the original"):
        shop.start(data_dir=copy).wait_ready().redis("SET", "sale", "1")
        office.start().wait_ready()
        wait_until(lambda: office.redis("GET", "sale"), 30, "the copy's write at the office")
        wait_until(lambda: office.cli("cluster", "forget", original, "--yes").returncode == 0, 60, "the original forgotten", interval=0.5)
        equal(office.status()["roster_members"], 2)


with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(folder, 2) as cluster:
    checks.nodes = cluster.nodes
    copies(*cluster.nodes)
checks.end()
