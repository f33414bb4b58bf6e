"""Written rules for a fleet: applied on one node, kept by all. A node that would not comply goes on as before and says
why; a node that violates them corrects itself."""
import json
import pathlib
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import AMPLE_MEMORY, Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

ID = "EDGE_SYNC_SPEC_V2"
checks = Checks()


def rules(node):
    """{id: specification} as `starling policy spec list --json` shows it."""
    shown = json.loads(node.cli("policy", "spec", "list", "--json", check=True).stdout)
    return {one["id"]: one for one in shown["specifications"]}


def members(node):
    return {row["name"]: row for row in rules(node).get(ID, {"members": []})["members"]}


def follow(cluster, version):
    """Waits until every node sees every member follow this version."""
    wait_until(lambda: all([row["version"] for row in members(node).values()] == [version] * len(cluster.nodes)
                           for node in cluster.nodes), 40,
               lambda: f"version {version} everywhere: {[members(node) for node in cluster.nodes]}")


def main(folder):
    sample = (TOP / "deploy/specs/edge-sync.toml").read_text()
    document = folder / "edge.toml"
    with Cluster(folder / "c", 3, AMPLE_MEMORY) as cluster:
        a, b, c = checks.nodes = cluster.nodes
        cluster.wait_linked()
        a.redis("MSET", *(word for i in range(2000) for word in (f"k:{i}", i)))
        cluster.wait_equal()

        with checks.case("without rules nothing is written, and health --spec says what to type"):
            equal(a.cli("policy", "spec", "list").returncode, 0)
            done = a.cli("health", "--spec")
            equal(done.returncode, 2)
            contains(done.stderr, "there is no specification", "starling policy spec list")
            equal(a.redis("DBSIZE"), 2000)

        with checks.case("a second trial of the same document does not show the answers to the first"):
            document.write_text('id = "DISK"\n[check.disk]\nmin = "1%"\n')
            wait_until(lambda: a.cli("policy", "spec", "test", document).stdout.count("would comply") == 3, 30, "three answers")
            c.stop()
            assert a.cli("policy", "spec", "test", document).stdout.count("would comply") <= 2
            c.start().wait_ready()
            cluster.wait_linked()

        with checks.case("the sample is tried on every member, applied, and followed by all"):
            document.write_text(sample)
            wait_until(lambda: a.cli("policy", "spec", "test", document).returncode == 0, 30,
                       lambda: a.cli("policy", "spec", "test", document).stdout)
            done = a.cli("policy", "spec", "apply", document, "--yes")
            equal(done.returncode, 0, done.stderr)
            contains(done.stdout, "edge-c", "would comply", f"{ID} version 1 is being replicated")
            follow(cluster, 1)
            wait_until(lambda: c.cli("health", "--spec").returncode == 0, 30, lambda: c.cli("health", "--spec").stdout)
            contains(c.cli("health", "--spec").stdout, "staleness", "pass", "100.0 %")
            equal(a.redis("DBSIZE"), 2000, "keys that clients see")

        with checks.case("mistakes are named with line and remedy, and change nothing"):
            document.write_text(sample.replace("[check.clock]", "[check.clok]"))
            done = a.cli("policy", "spec", "apply", document, "--yes")
            equal(done.returncode, 2)
            contains(done.stderr, "no such check; did you mean clock?")
            document.write_text(sample)
            contains(a.cli("policy", "spec", "apply", document, "--yes", check=True).stdout, "nothing changed")
            document.write_text(sample.replace("threshold = 0.8", "threshold = 0.7"))
            contains(a.cli("policy", "spec", "apply", document, "--yes").stderr, "is already at version 1; set version = 2")

        with checks.case("a document that no node can meet is kept out everywhere; nobody stops serving"):
            document.write_text(sample.replace("version = 1", "version = 2").replace('min = "15%"', 'min = "100%"')
                                .replace("threshold = 0.8", "threshold = 0.99"))
            equal(b.cli("policy", "spec", "test", document).returncode, 1)
            contains(b.cli("policy", "spec", "apply", document).stderr, "pass --yes")
            contains(b.cli("policy", "spec", "apply", document, "--yes").stdout, "would reject it: disk: ")
            wait_until(lambda: [row["refuses"] for row in members(a).values()] == [2, 2, 2], 40,
                       lambda: f"three refusals: {members(a)}")
            follow(cluster, 1)
            contains(a.cli("policy", "spec", "show", ID).stdout, "keeps version 2 out: disk")
            contains(a.cli("policy", "spec", "list").stdout, "0 of 3")
            contains(a.cli("doctor").stdout, f"has rejected version 2 of {ID}")
            wait_until(lambda: a.cli("health", "--spec").returncode == 2, 30, "health names the newest version")
            for node in cluster.nodes:
                node.redis("SET", f"still:{node.name}", "serving")

        with checks.case("a node that violates the rules is seen everywhere; frozen data is exchanged after thaw"):
            document.write_text(sample.replace("version = 1", "version = 3").replace('max = "30s"', 'max = "5s"'))
            equal(a.cli("policy", "spec", "apply", document, "--yes").returncode, 0)
            follow(cluster, 3)
            c.cli("node", "freeze", check=True)
            a.redis("MSET", *(word for i in range(50) for word in (f"missed:{i}", i)))
            wait_until(lambda: "staleness" in members(b)["edge-c"]["seen_failing"], 60, lambda: f"edge-c: {members(b)}")
            wait_until(lambda: c.cli("health", "--spec").returncode == 1, 30, lambda: c.cli("health", "--spec").stdout)
            contains(c.cli("health", "--spec").stdout, "staleness: exchange; before: ")
            c.cli("node", "thaw", check=True)
            cluster.wait_equal()
            wait_until(lambda: c.cli("health", "--spec").returncode == 0, 40, lambda: c.cli("health", "--spec").stdout)

        with checks.case("a restarted node goes on under the version that it followed"):
            c.kill()
            wait_until(lambda: members(a)["edge-c"]["result"] != "pass", 40, "a silent member does not count", 0.3)
            c.start().wait_ready()
            wait_until(lambda: rules(c).get(ID, {}).get("here"), 40, lambda: f"a standing: {rules(c)}")
            equal(rules(c)[ID]["here"]["version"], 3)
            contains(a.cli("policy", "spec", "history", ID).stdout, "edge-a", "edge-b")

        with checks.case("spec diff compares a version with the one before it; diff and show refuse one that does not exist"):
            done = a.cli("policy", "spec", "diff", ID)
            equal(done.returncode, 1, done.stderr)
            contains(done.stdout, "- version = 2", "+ version = 3")
            contains(a.cli("policy", "spec", "diff", ID, "--version", "2").stdout, "- version = 1", "+ version = 2")
            contains(a.cli("policy", "spec", "show", ID, "--version", "2", check=True).stdout, "version = 2")
            for words in (["diff"], ["show"], ["show", "--json"]):
                for version in (0, 4, 2**64 - 1):
                    done = a.cli("policy", "spec", *words, ID, "--version", str(version))
                    equal((done.returncode, done.stdout), (2, ""), done.stderr)
                    contains(done.stderr, f"there is no version {version} of {ID}", f"starling policy spec history {ID}")

        with checks.case("spec diff compares a file with the newest version, or with the one that --version names"):
            draft = folder / "draft.toml"
            draft.write_text(sample.replace("version = 1", "version = 4"))
            contains(a.cli("policy", "spec", "diff", draft).stdout, "- version = 3", "+ version = 4")
            contains(a.cli("policy", "spec", "diff", draft, "--version", "1").stdout, "- version = 1", "+ version = 4")
            for name in (ID, "UNKNOWN"):
                draft.write_text(draft.read_text().replace(ID, name))
                done = a.cli("policy", "spec", "diff", draft, "--version", "4")
                equal((done.returncode, done.stdout), (2, ""), done.stderr)
                contains(done.stderr, f"there is no version 4 of {name}")

        with checks.case("a report can be verified without a node; one changed byte breaks it"):
            for form in ("text", "json", "html"):
                file = folder / f"report.{form}"
                file.write_text(c.cli("audit", "report", "--format", form, check=True).stdout)
                done = c.cli("audit", "report", "verify", file)
                equal(done.returncode, 0, done.stdout)
                whole = file.read_bytes()
                for at in range(0, len(whole), len(whole) // 15):
                    file.write_bytes(whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1:])
                    equal(c.cli("audit", "report", "verify", file).returncode, 1, f"{form} with another byte {at}")
            contains(b.cli("audit", "report").stdout, f"{ID}", "followed", "edge-c", "in sync", "X25519MLKEM768")

        with checks.case("rules that make nodes refuse writes can still be removed"):
            document.write_text(sample.replace("version = 1", "version = 4").replace("threshold = 0.8", "threshold = 0.99")
                                .replace("max = 100", 'max = 0\ncorrect = "refuse-writes"'))
            equal(a.cli("policy", "spec", "apply", document, "--yes").returncode, 0)
            follow(cluster, 4)
            c.cli("node", "freeze", check=True)
            a.redis("SET", "both", 1)
            c.redis("SET", "both", 2)
            c.cli("node", "thaw", check=True)

            def refusing():  # Those that have found the lost write.
                return [node for node in cluster.nodes if "violates the fleet's rules" in node.cli("set", "k", "v").stderr]

            wait_until(refusing, 60, "a node that refuses writes")
            equal(refusing()[0].cli("policy", "spec", "remove", ID, "--yes").returncode, 0)
            wait_until(lambda: all(node.cli("set", "k", "v").returncode == 0 for node in cluster.nodes), 40,
                       lambda: f"writes accepted: {[node.cli('set', 'k', 'v').stderr for node in cluster.nodes]}")

        with checks.case("rules that are removed are followed by nobody"):
            wait_until(lambda: not any(rules(node) for node in cluster.nodes), 30,
                       lambda: f"no rules: {[rules(node) for node in cluster.nodes]}")
            contains(b.cli("policy", "spec", "remove", ID, "--yes").stderr, f"there is no specification {ID}")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="starling-") as place:
        main(pathlib.Path(place))
    checks.end()
