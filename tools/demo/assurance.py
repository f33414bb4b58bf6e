"""The steps of `tools/dev up --assurance`. As in story.py, a false claim ends the demonstration."""
import json
import re
import shlex
import subprocess
import time

from cluster import wait_until
from story import demand

KEY = "figures:monday:total"


class AssuranceStory:
    def __init__(self, cluster, teller):
        self.cluster, self.teller = cluster, teller
        self.a, self.b, self.c, self.d, self.e = cluster.nodes

    def tell(self):
        self.a.redis("MSET", KEY, 1250, "figures:monday:orders", 31, "figures:tuesday:total", 980)
        self.cluster.wait_equal()
        self.choose_voters()
        self.vote()
        hour, noted = self.anchor()
        self.reveal(hour, noted)
        self.undo(hour)

    def run(self, node, line, code=0, tail=12):
        """Shows a command and the last lines of its output, and returns all of that."""
        done = node.cli(*shlex.split(line))
        said = done.stderr + done.stdout
        demand(done.returncode == code, f"starling {line} exits with {code}: {said}")
        self.teller.quote(f"starling {line}   # on {node.name}", "\n".join(said.splitlines()[-tail:]))
        return said

    def approve(self, node, proposal):
        digits = re.search(r"starling policy approve (\w+)", proposal)[1]
        wait_until(lambda: digits in node.cli("policy", "voters", "--json").stdout, 30, "the proposal arrives", 0.2)
        wait_until(lambda: node.cli("check").returncode == 0, 60, f"{node.name} is in sync with the others", 0.2)
        return self.run(node, f"policy approve {digits} --yes", tail=1)

    def choose_voters(self):
        self.teller.chapter("Make four of the five nodes voters")
        proposal = self.run(self.a, "policy voters propose edge-a edge-b edge-c edge-d", tail=1)
        self.approve(self.b, proposal)
        digits = re.search(r"voters trust (\w+)", self.approve(self.c, proposal))[1]
        for node in self.cluster.nodes:
            wait_until(lambda: node.cli("policy", "voters", "trust", digits).returncode == 0, 30, f"{node.name} trusts the decision", 0.2)
        self.teller.fact("All five nodes trust this decision. From now on, no node can change the rules alone.")

    def vote(self):
        self.teller.chapter("Vote to anchor the sales figures while one voter, edge-d, is down")
        self.d.stop()
        witnesses = "--witness edge-a --witness edge-b --witness edge-c"
        self.approve(self.b, self.run(self.a, f"audit anchors start --prefix figures: {witnesses} --yes", code=1, tail=1))
        self.d.start().wait_ready()
        wait_until(lambda: "TIME_CRYSTAL" in self.d.cli("policy", "spec", "list").stdout, 60, "edge-d follows the decision", 0.2)
        self.teller.fact("edge-d is back and has applied the decision.")

    def anchor(self):
        self.teller.chapter("Wait for the witnesses to sign the figures")

        def confirmed():
            self.teller.progress("waiting for the first anchor")
            hours = json.loads(self.a.cli("audit", "anchors", "--json").stdout or "{}").get("hours", [])
            return next((hour for hour in hours if hour.get("root") and len(hour["anchors"]) == 3), None)
        hour = wait_until(confirmed, 120, lambda: f"a confirmed hour: {self.a.cli('audit', 'anchors')}", 0.5)
        noted = re.search(r"^edge-a\n.*\n +anchor +(\w+)", self.run(self.a, "audit anchors"), re.M)[1]
        return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(hour["hour_ms"] // 1000)), noted

    def evidence(self, hour):
        line = f"audit evidence --prefix figures:monday --at {hour}"
        done = self.a.cli(*line.split(), check=True)
        self.teller.quote(f"starling {line} > FILE", done.stderr)
        return done

    def reveal(self, hour, noted):
        self.teller.chapter("Tamper with Monday's total, then detect the change")
        self.run(self.e, f"set {KEY} 12")
        self.cluster.wait_equal()
        done = self.evidence(hour)
        demand(KEY in done.stderr and '"1250"' in done.stdout, "the evidence names the change, and has the signed value")
        checked = subprocess.run([self.cluster.binary("starling"), "audit", "evidence", "verify", "-", "--anchor", noted],
                                 input=done.stdout, capture_output=True, text=True)
        demand(checked.returncode == 0, f"the evidence is valid: {checked.stdout}")
        self.teller.quote(f"starling audit evidence verify FILE --anchor {noted}", checked.stdout)

    def undo(self, hour):
        self.teller.chapter("Undo the change")
        self.run(self.a, f"history undo {KEY} --since {hour} --by edge-e --yes")
        self.cluster.wait_equal()
        demand(all(node.redis("GET", KEY) == b"1250" for node in self.cluster.nodes), "all nodes hold the signed value")
        self.teller.fact(f"{KEY} is 1250 again on all five nodes.")
