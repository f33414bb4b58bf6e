"""Scores and reports do not flatter: not with unknown checks, a second specification, or a restart.

With --large, a node lives through ten days of a shifted clock, and forecasts the next hour."""
import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import AMPLE_MEMORY, Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from shifted_clock import Clock  # noqa: E402
from side_by_side import side_by_side  # noqa: E402

checks = Checks()


def apply(node, folder, name, version, rules):
    file = folder / "rules.toml"
    file.write_text(f'id = "{name}"\nversion = {version}\nthreshold = 0.5\n{rules}\n')
    node.cli("policy", "spec", "apply", file, "--yes", check=True)


def health(node, code, *words):
    wait_until(lambda: node.cli("health", "--spec", *words).returncode == code, 30,
               lambda: f"exit {code}: {node.cli('health', '--spec', *words)}", interval=0.2)
    return node.cli("health", "--spec", *words).stdout


def report(node, period="30d"):
    return json.loads(node.cli("audit", "report", "--period", period, "--json", check=True).stdout.splitlines()[0])


def anchors_since(second):
    return f'[anchors]\nprefixes = [""]\nsince = {second}\nwitnesses = ["{"a" * 64}", "{"b" * 64}"]'


def scores(node, folder, clock):
    began = int(time.time())
    with checks.case("the history of a new node is long enough"):
        apply(node, folder, "A", 1, '[check.history]\nmin = "7d"')
        contains(health(node, 0), "100.0 %", "since the first start")
        contains(health(node, 0, "--in", "1h"), "100.0 % in an hour")

    with checks.case("a check that cannot be made leaves its specification incomplete in every view"):
        apply(node, folder, "B", 1, "[check.clock]\nweight = 3\n[check.scrub]")
        wait_until(lambda: "B is incomplete" in node.cli("top", "--once").stdout, 30, "a verdict about B", interval=0.2)
        for text in (health(node, 2), node.cli("policy", "spec", "list").stdout, node.cli("audit", "report").stdout):
            contains(text, "75.0 % (incomplete)")
        equal(node.metrics()["starling_rules_score"], 0.75)
        health(node, 2, "--in", "1h")

    with checks.case("a violation of the second specification is not hidden by the first"):
        apply(node, folder, "B", 2, '[check.disk]\nmin = "100%"')
        health(node, 1)
        health(node, 0, "A")
        contains(node.cli("top", "--once").stdout, "B is violated; disk: ", "starling health --spec B")
        contains(health(node, 1, "B"), "disk", "fail")

    with checks.case("nor by a specification without a score"):
        apply(node, folder, "A", 2, "[check.scrub]")
        health(node, 2, "A")
        wait_until(lambda: node.metrics().get("starling_rules_score") == 0, 40, "the lowest score", interval=0.5)
        apply(node, folder, "A", 3, "[check.history]")

    with checks.case("violations outlast a crash and 29 days"):
        apply(node, folder, "B", 3, "[check.clock]")
        health(node, 0)
        apply(node, folder, "B", 4, '[check.memory]\nmax = "1%"')
        health(node, 1)
        uptime = node.status()["uptime_ms"]
        wait_until(lambda: node.status()["uptime_ms"] > uptime + 2000, 30, "the next writes of the log", interval=0.2)
        node.kill()
        clock.set_ahead(29 * 86_400 * 10**9)
        node.start().wait_ready()
        equal([(one["check"], one["interrupted"]) for one in report(node)["violations"]][:2], [("disk", False), ("memory", True)])
        equal([one for one in report(node, "28d")["violations"] if one["check"] == "disk"], [])
        file = folder / "report.txt"
        file.write_text(node.cli("audit", "report", "--period", "30d", "--full", check=True).stdout)
        contains(file.read_text(), "the daemon stopped", "the daemon started", "the daemon was not running")
        contains(file.read_text(), ": intact.", '"sound":true')
        node.cli("audit", "report", "verify", file, check=True)
        equal(node.cli("audit", "report", "show", file).stdout, file.read_text())
        file.write_text(file.read_text().replace('"check":"disk"', '"check":"clock"'))
        equal(node.cli("audit", "report", "show", file).returncode, 1)
        contains(node.cli("audit", "report", "--period", "31d").stderr, "up to 30d")

    with checks.case("a date in a specification moves neither an event nor the first start"):
        apply(node, folder, "A", 4, '[check.history]\nmin = "30d"\n' + anchors_since(began - 3600))
        wait_until(lambda: "specification A version 4" in str(report(node, "1h")["events"]), 30, "the event", interval=0.5)
        node.stop()
        node.start().wait_ready()
        contains(health(node, 0, "A"), "since the first start")

    with checks.case("an erased history is too short, and anchors begin nevertheless"):
        node.cli("history", "erase", "--everything", "--yes", check=True)
        health(node, 1, "A")
        node.cli("policy", "spec", "remove", "A", "--yes", check=True)
        apply(node, folder, "C", 1, "[check.history]\n" + anchors_since(began))
        health(node, 1, "C")

    with checks.case("a node without enough values forecasts nothing"):
        contains(node.cli("node", "forecast", check=True).stdout, "no change", "not scored yet: 0 of 7 days")


def forecasts(node, clock):
    def keys():
        return json.loads(node.redis("STARLING", "FORECAST"))["keys"]

    with checks.case("the values of ten days outlast a restart, and give a scored forecast"):
        first = int(time.time()) // 3600 + 2
        for hour in range(242):
            clock.set_ahead(int(((first + hour) * 3600 - 60 - time.time()) * 10**9))
            node.redis("MSET", *(word for i in range(10) for word in (f"{hour}:{i}", i)))
            wait_until(lambda: keys()["now"] == 10 * (hour + 1), 30, "a sample", interval=0.2)
        node.stop()
        node.start().wait_ready()
        wait_until(lambda: keys()["in_an_hour"] == 2430, 30, keys)
        print(node.cli("node", "forecast", check=True).stdout)
        equal(len(report(node)["hours"]) > 242, True)


def full_disk(cluster, folder, disk):
    a, b = checks.nodes = cluster.nodes
    with checks.case("a node with a full disk vouches for nothing, and a restart keeps its violations"):
        apply(a, folder, "A", 1, '[check.encryption]\n[check.disk]\nmin = "15%"')
        a.cli("audit", "anchors", "start", "--spec", "A", "--yes", check=True)
        wait_until(lambda: a.cli("audit", "anchors").returncode == 0, 60, "a confirmed hour", interval=0.5)
        wait_until(lambda: "2 of 2" in b.cli("policy", "spec", "list").stdout, 60, "both comply", interval=0.5)
        (disk / "filler").write_bytes(bytes(shutil.disk_usage(disk).free - (4 << 20)))
        wait_until(lambda: "disk" in [one["check"] for one in report(a)["violations"]], 30, "the violation", interval=0.5)
        wait_until(lambda: "its disk is full" in a.cli("audit", "anchors").stderr, 30, "the reason", interval=0.5)
        equal(a.cli("audit", "anchors").returncode, 1)
        wait_until(lambda: not re.search("edge-a .* complies", b.cli("policy", "spec", "show", "A").stdout), 30, "the peer knows", interval=0.5)
        a.stop()
        (disk / "filler").unlink()
        a.start().wait_ready()
        assert "disk" in [one["check"] for one in report(a)["violations"]]


def one_node(folder):
    clock = Clock(folder)
    with Cluster(folder / "c", 1, AMPLE_MEMORY, wrapper=clock.wrapper()) as cluster:
        node, = checks.nodes = cluster.nodes
        if "--large" in sys.argv:
            forecasts(node, clock)
        else:
            scores(node, folder, clock)


def with_small_disk(folder):
    disk = folder / "full/edge-a/data"
    disk.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=200m", "none", disk], check=True)
    try:
        with Cluster(folder / "full", 2, {"anchor_seconds": 4}) as cluster:
            full_disk(cluster, folder, disk)
    finally:
        subprocess.run(["umount", "-l", disk], check=True)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="starling-") as first, tempfile.TemporaryDirectory(prefix="starling-") as second:
        side_by_side(checks, lambda: one_node(pathlib.Path(first)), lambda: with_small_disk(pathlib.Path(second)))
    checks.end()
