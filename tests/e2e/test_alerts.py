"""The files in deploy/monitoring: the alert rules pass their tests. A real Prometheus scrapes two real nodes: the queries
of the dashboard find data there, no alert fires while both nodes are healthy, and the rules notice faults.

Packages: prometheus
"""
import datetime
import json
import pathlib
import re
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from fast_time import FastTime  # noqa: E402

MONITORING = TOP / "deploy/monitoring"
ADDRESS = "127.0.0.1:9090"
checks = Checks()


def promtool(*words):
    done = subprocess.run(["promtool", *words], cwd=MONITORING, capture_output=True, text=True)
    equal(done.returncode, 0, f"promtool {' '.join(words)}: {done.stdout}{done.stderr}")


def files():
    with checks.case("promtool accepts the configuration and the rules, and their tests pass"):
        promtool("check", "config", "prometheus.yaml")
        promtool("check", "rules", "alerts.yaml")
        promtool("test", "rules", "alerts_test.yaml")
    with checks.case("the manual explains each alert"):
        explained = re.findall(r"^\| (\w+) \|", (TOP / "deploy/manual/operations/monitoring.md").read_text(), re.M)
        for alert in re.findall(r"- alert: (\w+)", (MONITORING / "alerts.yaml").read_text()):
            assert alert in explained, alert


def dashboard_queries():
    """The queries of all panels. The variables of Grafana are replaced."""
    for panel in json.loads((MONITORING / "dashboard.json").read_text())["panels"]:
        for target in panel.get("targets", []):
            yield target["expr"].replace("$instance", ".*").replace("$__rate_interval", "10s")


class Prometheus:
    """Scrapes the nodes and evaluates the rules every second."""

    def __init__(self, folder, nodes):
        config = {"global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
                  "rule_files": [str(MONITORING / "alerts.yaml")],
                  "scrape_configs": [{"job_name": "starling", "static_configs": [
                      {"targets": [f"127.0.0.1:{node.http_port}" for node in nodes]}]}]}
        folder.mkdir()
        (folder / "prometheus.yaml").write_text(json.dumps(config))  # JSON is YAML, too.
        self.folder = folder

    def __enter__(self):
        self.log = open(self.folder / "log", "w+")
        self.process = subprocess.Popen(
            ["prometheus", f"--config.file={self.folder}/prometheus.yaml", f"--storage.tsdb.path={self.folder}/data",
             f"--web.listen-address={ADDRESS}"], stdout=self.log, stderr=self.log)
        return self

    def __exit__(self, kind, *_):
        self.process.kill()
        self.process.wait()
        self.log.seek(0)
        if kind:
            print(f"--- end of the log of Prometheus\n{self.log.read()[-2000:]}", file=sys.stderr)
        self.log.close()

    def get(self, path, **arguments):
        try:
            with urllib.request.urlopen(f"http://{ADDRESS}/api/v1/{path}?{urllib.parse.urlencode(arguments)}",
                                        timeout=10) as page:
                return json.load(page)["data"]
        except urllib.error.HTTPError as error:
            raise AssertionError(f"{path} {arguments}: {error.read().decode()}") from error

    def query(self, text):
        return self.get("query", query=text)["result"]

    def is_ready(self):
        try:
            with urllib.request.urlopen(f"http://{ADDRESS}/-/ready", timeout=10):
                return True
        except OSError:
            return False

    def rules(self):
        return [rule for group in self.get("rules")["groups"] for rule in group["rules"]]


def is_silent(rule, since):
    """The rule was evaluated after `since`, and its condition did not hold."""
    evaluated = datetime.datetime.fromisoformat(rule["lastEvaluation"]).timestamp()
    return evaluated > since and rule["health"] == "ok" and rule["state"] == "inactive"


def metric_names(node):
    return {name.partition("{")[0] for name in node.metrics()}


def live(folder):
    fast_time = FastTime(folder)
    with Cluster(folder / "c", 2, {"keep_deletes": "0s"}, wrapper=fast_time.wrapper) as cluster, \
            Prometheus(folder / "prometheus", cluster.nodes) as prometheus:
        a, b = checks.nodes = cluster.nodes
        cluster.wait_linked()
        wait_until(prometheus.is_ready, 60, "Prometheus")
        wait_until(lambda: len(prometheus.query('up{job="starling"} == 1')) == 2, 30, "a scrape of both nodes")
        for node in (a, b):
            for number in range(100):
                node.redis("SET", f"{node.name}:{number}", "v")
        cluster.wait_equal()

        with checks.case("each query of the dashboard finds data"):
            for query in dashboard_queries():
                wait_until(lambda: prometheus.query(query), 20, query, interval=0.2)

        with checks.case("no alert fires on two healthy nodes"):
            start = time.time()
            wait_until(lambda: all(is_silent(rule, start) for rule in prometheus.rules()), 60,
                       lambda: f"silence of {[rule for rule in prometheus.rules() if not is_silent(rule, start)]}")
            equal(prometheus.query('count_over_time(ALERTS{alertstate="firing"}[1h])'), [], "alerts that have fired")

        with checks.case("each metric in the rules exists"):
            used = {name for rule in prometheus.rules() for name in re.findall(r"\bstarling_\w+", rule["query"])}
            # Some exist only once a member has held back the purge of a delete for a minute.
            b.cli("node", "freeze", check=True)
            a.redis("DEL", "edge-a:0")
            fast_time.wait_until(cluster, lambda: used <= metric_names(a), 90, lambda: f"metrics {used - metric_names(a)}")

        with checks.case("the rules notice that the frozen node differs, and then that it stops"):
            def wait_noticed(*alerts):
                """Their conditions hold. They would fire some minutes later."""
                def are_pending():
                    return {*alerts} <= {rule["name"] for rule in prometheus.rules() if rule["state"] == "pending"}

                wait_until(are_pending, 60, lambda: f"{alerts}; there are {prometheus.query('ALERTS')}", interval=0.2)

            wait_noticed("NotConverging", "NodeFrozen")
            b.stop()
            wait_noticed("NodeDown", "PeerUnreachable")


files()
with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
    live(pathlib.Path(scratch))
checks.end()
