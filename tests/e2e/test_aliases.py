"""The six commands of the founding document, word for word from the manual, on five new nodes. Then the demonstration of assurance.

    test_aliases.py FOLDER      also saves pictures of the page and of the report there
"""
import json
import pathlib
import re
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tools/demo")]

from assurance import AssuranceStory  # noqa: E402
from browser import Browser  # noqa: E402
from checks import AMPLE_MEMORY, Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from side_by_side import side_by_side  # noqa: E402
from teller import Teller  # noqa: E402

MANUAL = (TOP / "deploy/manual/founding.md").read_text()
INIT, DEPLOY, ACTIVATE, HEALTH, REPORT, MONITOR = re.findall(r"^\| `starling (.*?)`", MANUAL, re.M)
checks = Checks()


def run(node, line, code=0):
    """A trial can fail for a moment on a busy machine, because the clocks seem to differ. Nothing is applied then."""
    done = wait_until(lambda: (tried := node.cli(*line.split())) and "pass --yes" not in tried.stderr and tried, 90,
                      lambda: f"all members would comply: {node.cli(*line.split())}", 1)
    equal(done.returncode, code, done.stdout + done.stderr)
    return done


def signed_data(report):
    return json.loads(re.search(r'^{"type":"report".*', report, re.M)[0])


def aliases(cluster):
    a = cluster.nodes[0]
    a.redis("SET", "order:1", "paid")
    cluster.wait_equal()
    with checks.case("bad input runs nothing"):
        contains(run(a, INIT.replace("1000", "0"), 2).stderr, "a number from 1 to")
        contains(run(a, INIT + " --node=3", 2).stderr, "unexpected argument")
        contains(run(a, INIT.replace("V2", "V9"), 2).stderr, "one of the samples", "EDGE_SYNC_SPEC_V2")
        contains(run(a, HEALTH, 2).stderr, "there is no specification")
        contains(run(a, "--help").stdout, "Aliases: init_edge_sync")
        contains(run(a, "health_check --help").stdout, "starling health --spec")
    with checks.case("init_edge_sync applies its sample, and invites the other hosts"):
        contains(run(a, INIT).stderr, "$ starling policy spec apply EDGE_SYNC_SPEC_V2", "$ starling invite --uses 999")
        contains(run(a, "invite --list").stdout, "999")
    with checks.case("five nodes are enough for 2 pairs, and not for 500"):
        contains(run(a, DEPLOY, 1).stderr, "no names", 'ack = "2"')
        run(a, DEPLOY.replace("500", "2"))
    with checks.case("anchors begin, and the node complies with all three specifications"):
        run(a, ACTIVATE)
        wait_until(lambda: "confirmed by" in a.cli("anchors").stdout, 120, lambda: a.cli("anchors"), 1)
        shown = wait_until(lambda: (done := a.cli(*HEALTH.split())).returncode == 0 and done, 60, lambda: a.cli(*HEALTH.split()), 1)
        contains(shown.stdout, "EDGE_SYNC_SPEC_V2", "QUANTUM_ENTANGLEMENT_SYNC_V1", "TIME_CRYSTAL_SYNC_V3")
    with checks.case("each line of the monitor has a counterpart"):
        labels = set(re.findall(r"`(.*?)`", MANUAL.split("| In `top` |")[1])) - {"Voters alive"}
        wait_until(lambda: all(label in run(a, MONITOR).stdout for label in labels), 30, lambda: run(a, MONITOR).stdout, 1)
        contains(run(a, "tuning").stdout, "repair rate", "anchor pace", "partner", "edge-")
    with checks.case("the report has the signatures of the anchors"):
        file = cluster.folder / "report.html"
        file.write_text(run(a, REPORT).stdout)
        run(a, f"report verify {file}")
        contains(json.dumps(signed_data(file.read_text())["anchors"]), "signature")
    for folder in sys.argv[1:]:
        print(*(run(a, line).stdout for line in (MONITOR, "tuning", HEALTH, "health --spec --in 1h", "pairs")), sep="\n")
        with Browser() as browser:
            browser.open(file.as_uri()).picture(f"{folder}/report.png", whole=True)
            for width in (1200, 375):
                page = browser.open(f"http://127.0.0.1:{a.http_port}/", width=width)
                page.wait("document.body.innerText.includes('Hours confirmed')")
                page.picture(f"{folder}/page-{width}.png", whole=True)
    with checks.case("without a node, init_edge_sync says how to start one"):
        a.stop()
        contains(run(a, INIT, 2).stderr, "systemctl start starlingd")


def demonstration(cluster):
    with checks.case("a vote with one voter off, an anchor, evidence of a change, and its undo"):
        AssuranceStory(cluster, Teller()).tell()
        contains(run(cluster.nodes[0], MONITOR).stdout, "Voters alive")
        contains(json.dumps(signed_data(run(cluster.nodes[0], REPORT).stdout)["decisions"]), "signed_text_b64")


def on_five_nodes(scene):
    with tempfile.TemporaryDirectory(prefix="starling-") as place, Cluster(pathlib.Path(place, "c"), 5, AMPLE_MEMORY) as five:
        checks.nodes = five.nodes
        scene(five)


side_by_side(checks, lambda: on_five_nodes(aliases), lambda: on_five_nodes(demonstration))
checks.end()
