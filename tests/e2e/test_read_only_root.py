"""A kiosk whose data directory is reset at each boot keeps its writes and stays one member, and the advice for it works."""
import json
import pathlib
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from overlay import overlay  # noqa: E402
from procedures import code_of  # noqa: E402

checks = Checks()
RENEW_BIRTH = code_of("members.md", "Disks that are reset at each boot")


def run(*words, **options):
    subprocess.run(words, check=True, **options)


def identity_finding(node):
    return next(one for one in json.loads(node.cli("doctor", "--json").stdout)["findings"] if one["topic"] == "identity")


class Kiosk:
    def __init__(self, cluster):
        self.cluster = cluster
        self.office, self.node = cluster.nodes
        self.visitors = 0

    def work(self, **settings):
        """Counts a visitor before the network is up, and waits until the office has that. Returns the node's id."""
        self.cluster.partition([self.node.name], [self.office.name])
        self.node.start(**settings).wait_running()
        wait_until(lambda: self.node.redis("INCR", "visitors"), 30, "an increment")
        self.visitors += 1
        own = self.node.status()["id"]
        self.cluster.heal()
        wait_until(lambda: self.office.redis("GET", "visitors") == b"%d" % self.visitors, 60, "all visitors at the office")
        return own

    def wait_for_one_id(self):
        wait_until(lambda: self.office.status()["roster_members"] == 2, 90, "the removal of the earlier ids")


def boots(kiosk):
    node, office = kiosk.node, kiosk.office
    data, card, partition = (node.folder / name for name in ("data", "card", "partition"))
    ids = [node.status()["id"]]
    node.stop()
    data.rename(card)
    data.mkdir(mode=0o700)

    with checks.case("each boot on a new overlay takes a new id before it writes, and a restart keeps it"), overlay(card, data):
        ids.append(kiosk.work())
        contains(node.cli("node", "rotate-key").stderr, "would lose the new key")
        node.stop()
        equal(kiosk.work(), ids[-1])
        node.stop()
    with checks.case("forgetting the dead ids does not lock the kiosk out"):
        wait_until(lambda: office.cli("cluster", "forget", ids[0], "--yes").returncode == 0, 60, "the image's id forgotten", interval=0.5)
        with overlay(card, data):
            ids.append(kiosk.work())
            node.stop()
    with checks.case("doctor recognises the pattern"), overlay(card, data):
        ids.append(kiosk.work())
        equal(len(set(ids)), 4)
        # The kiosk counts its earlier ids once it has stored the office's roster.
        wait_until(lambda: "reset or copied at each boot" in identity_finding(node)["text"], 30, lambda: identity_finding(node))
        contains(identity_finding(node)["fix"], "move data_dir", "set host_id")
        for dead in ids[1:3]:
            office.cli("cluster", "forget", dead, "--yes", check=True)
        node.stop()
    with checks.case("with a host_id, as advised, the office removes the id of the last boot"):
        with overlay(card, data):
            kiosk.work(host_id="serial")
            office.cli("cluster", "forget", ids[3], "--yes", check=True)
            node.stop()
        with overlay(card, data):
            kiosk.work()
            kiosk.wait_for_one_id()
            node.stop()
            run("cp", "-a", data, partition)
    with checks.case("on a lasting partition, as advised, the id stays and the warning ends"):
        moved = kiosk.work(host_id="serial", data_dir=partition)
        kiosk.wait_for_one_id()
        node.stop()
        equal(kiosk.work(), moved)
        wait_until(lambda: identity_finding(node)["level"] == "ok", 30, lambda: identity_finding(node))
        node.stop()
    with checks.case("the manual's command makes a reset of the block device noticeable"):
        run("sh", "-c", RENEW_BIRTH, cwd=partition)
        assert kiosk.work() != moved
        kiosk.wait_for_one_id()


with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(folder, 2) as cluster:
    checks.nodes = cluster.nodes
    boots(Kiosk(cluster))
checks.end()
