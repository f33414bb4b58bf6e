"""What operators and their tools see: members by the names that are shown, nodes that cannot be linked and why, and a
healthy node in the eyes of the Redis exporter for Prometheus.

Packages: prometheus-redis-exporter
"""
import pathlib
import re
import subprocess
import sys
import tempfile
import urllib.request

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import AMPLE_MEMORY, Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

EXPORTER = "prometheus-redis-exporter"  # Debian's package and program.
EXPORTER_ADDRESS = "127.0.0.1:9121"
checks = Checks()


def sees_refusal(node, other, reason):
    """The node shows the address of the other one in its log, its status and its list of members. The name is not proven."""
    wait_until(lambda: f"no link to {other.address}" in node.log(), 60, f"{other.address} in the log of {node.name}")
    contains(node.log(), reason)
    contains(node.cli("status").stdout, other.address, reason)
    contains(node.cli("members").stderr, other.address, reason)
    assert other.name not in node.cli("status").stdout + node.cli("members").stderr


def refusals(folder):
    reason = "it belongs to another cluster, or to none; if this host should be in a cluster, run starling invite"
    cluster = Cluster(folder, 2)
    a, b = checks.nodes = cluster.nodes
    try:
        with checks.case("a node that is told to link with one of another cluster says at once why it cannot, and shows the reason"):
            a.start()
            b.start()
            cluster.wait_ready()
            done = b.cli("cluster", "meet", a.peer_address, "--yes")
            equal(done.returncode, 2, done.stdout + done.stderr)
            contains(done.stdout + done.stderr, a.peer_address, reason)
            sees_refusal(b, a, reason)
    finally:
        cluster.destroy()


def names(folder):
    with Cluster(folder, 3) as cluster:
        a, b, c = checks.nodes = cluster.nodes
        with checks.case("two nodes swap their names: forget removes the one that members shows under the name"):
            b.stop()
            c.stop()
            b.start(name="edge-c")
            c.start(name="edge-b")
            wait_until(lambda: a.members().get("edge-c", {}).get("address") == b.peer_address and
                       a.members().get("edge-b", {}).get("address") == c.peer_address, 60, "the new names")
            shown = a.members()["edge-b"]["id"]
            c.stop()
            wait_until(lambda: a.members()["edge-b"]["state"] in ("left", "dead"), 60, "the stop is noticed")
            contains(a.cli("cluster", "forget", "edge-b", "--yes").stdout, shown, "is forgotten")


def scrape():
    with urllib.request.urlopen(f"http://{EXPORTER_ADDRESS}/metrics", timeout=30) as page:
        return dict(re.findall(r"^(\w+(?:{[^}]*})?) (\S+)$", page.read().decode(), re.M))


def exporter(folder):
    with Cluster(folder, 1, AMPLE_MEMORY) as cluster:
        node, = checks.nodes = cluster.nodes
        for number in range(100):
            node.redis("SET", f"key:{number}", "v", *(("EX", "1000") if number < 30 else ()))
        process = subprocess.Popen([EXPORTER, "-redis.addr", f"redis://127.0.0.1:{node.redis_port}",
                                    "-web.listen-address", EXPORTER_ADDRESS], stderr=subprocess.PIPE, text=True)
        try:
            with checks.case("the exporter scrapes without an error, and an alert at 90 % of maxmemory stays silent"):
                def is_up():
                    try:
                        return scrape()
                    except OSError:
                        return None

                wait_until(is_up, 30, "the exporter")
                found = scrape()
                equal(found["redis_up"], "1")
                equal(found['redis_exporter_last_scrape_error{err=""}'], "0")
                equal(found['redis_db_keys{db="db0"}'], "100")
                equal(found['redis_db_keys_expiring{db="db0"}'], "30")
                used = float(found["redis_memory_used_bytes"]) / float(found["redis_memory_max_bytes"])
                assert used < 0.9, f"{used:.0%} of maxmemory"
                assert "errorstat_" not in node.redis("INFO", "errorstats").decode(), node.redis("INFO", "errorstats")
        finally:
            process.kill()
            said = process.communicate()[1]
        with checks.case("the exporter logs no error"):
            assert "level=error" not in said, said


with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
    refusals(pathlib.Path(scratch, "refusals"))
    names(pathlib.Path(scratch, "names"))
    exporter(pathlib.Path(scratch, "exporter"))
checks.end()
