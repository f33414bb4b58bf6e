"""Decisions by vote on five real nodes: four voters, and a member that tries to change the rules alone."""
import base64
import hashlib
import json
import pathlib
import re
import shutil
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from voting import advice, all_follow, approve, await_rules, followed, rules, says, trust  # noqa: E402

checks = Checks()


def decide(line, code=1):
    proposed = says(a, line, code)
    shown = approve(b, proposed)
    all_follow((a, b, c, d), advice(proposed).split()[-1])
    return shown


def specification(name, check="[check.encryption]"):
    path = pathlib.Path(folder, name)
    path.write_text(f'id = "{name}"\n{check}\n')
    return path


with tempfile.TemporaryDirectory(prefix="starling-") as folder:
    cluster = Cluster(pathlib.Path(folder, "c"), 5)
    a, b, c, d, e = checks.nodes = cluster.nodes
    try:
        cluster.start(wait=False).wait_ready().unite([node.name for node in (a, b, c, d)])
        with checks.case("bad input is refused by name"):
            contains(says(a, "voters", 1), "does not trust any decision")
            contains(says(a, "voters propose edge-a edge-b", 2), "3 to 15")
            contains(says(a, "voters propose edge-a edge-b edge-b", 2), "edge-b is listed twice")
            contains(says(a, "voters propose edge-a=4 edge-b edge-c", 2), "1 to 3")
            contains(says(a, "voters trust 12345678", 2), "32")
            lonely = e.cli("redis", "STARLING", "APPROVE", "0" * 32)
            contains(lonely.stdout + lonely.stderr, "not in sync with any member")
            refusal = says(a, f"spec apply {TOP}/deploy/specs/approval.toml --yes", 2)
            contains(refusal, "not known to trust a decision", "requires a vote", "starling policy voters plan")
            contains(says(a, "voters plan"), "approval by people needs a weight of 4, and a decision needs a weight of 8",
                     "any 1 of the 4 voters may be offline", "any 1 of the 4 voters may be dishonest")
        with checks.case("persons sign the first decision, and it takes over the present rules"):
            says(a, f"spec apply {specification('OLD')} --yes")
            proposed = says(a, "voters propose")
            contains(approve(b, proposed), '+ id = "OLD"', "weight 3: edge-d")
            says(b, "check --within 30s")
            first = advice(approve(c, proposed))
            for node in (a, b, c, d):
                trust(node, first)
            equal(rules(d), (["OLD"], [], []))
        with checks.case("a guarded command needs a permit, and a new host takes the decision of its inviter"):
            decide("voters propose --guard invite,forget,adopt,meet", 0)
            contains(says(a, "forget edge-d --expel --yes", 2), "--permit 'forget edge-d'")
            contains(says(a, "meet 127.0.0.1:1 --yes", 2), "no permit")
            (a.folder / "token").write_text(says(a, "token create"))
            contains(says(a, f"token add {a.folder}/token", 2), "--permit 'invite'")
            contains(decide(advice(says(c, "invite", 2)), 0), "+ invite on edge-c")
            says(b, "invite", 2)
            for line in "voters trust none --force", "invite", f"voters trust {followed(b)}":  # As the manual says if no permit can come.
                says(b, line)
            says(b, "invite", 2)
            invitation = c.invitation()
            contains(says(e, f"join {invitation} --voters {'0' * 32}", 2), "did not join")
            contains(says(e, f"join {invitation} --voters {followed(a)}"), followed(a))
            contains(says(e, "spec remove OLD --yes", 2), "not a voter")
        with checks.case("with one voter off, each governed act takes two persons"):
            d.stop()
            decide("spec apply --yes " + str(specification("NEW", 'approval = "vote"\n[check.encryption]')))
            proposed = says(a, "precedents add max --prefix n:", 1)
            contains(approve(e, proposed, 2), "not a voter")
            equal(rules(a)[1], [])
            contains(approve(b, proposed), "the keys under n:", "is in force: 9 of 12")
            says(a, "check --within 30s")
            contains(decide("max-ttl 1h --db 1 --yes"), "maximum TTL of database 1: 3600 s")
            contains(decide("history erase --everything --yes"), "erase the history of all keys")
            wait_until(lambda: "erased the history" in e.log(), 30, "e erases")
            await_rules(e, ["NEW", "OLD"], ["n:"], [1])
        with checks.case("a voter does not sign by itself what it would not follow, and says why"):
            proposed = says(a, "spec apply --yes " + str(specification("BAD", '[check.disk]\nmin = "100%"')), 1)
            contains(approve(b, proposed, 1), "edge-c has not signed: disk")
            d.start().wait_ready()
            await_rules(d, ["NEW", "OLD"], ["n:"], [1])
        with checks.case("the documents that one member writes change no rule of the others, also after a restart"):
            says(e, "voters trust none --force")
            says(e, "check --within 30s")
            for line in "max-ttl 1h --db 2 --yes", "spec remove OLD --yes", "precedents add min --prefix evil:":
                says(e, line)
            says(e, "max-ttl none --db 1 --yes --within 1s", 1)
            cluster.wait_equal()
            equal(e.log().count("erased the history"), 1)  # The decided erasure is not repeated.
            d.kill()
            says(d.start().wait_ready(), first)
            for node in (a, d):
                equal(rules(node), (["NEW", "OLD"], ["n:"], [1]))
            wait_until(lambda: "trust these voters: edge-e)" in a.cli("doctor").stdout, 40, "doctor names e", 1)
            trust(e, first + " --force")
            await_rules(e, ["NEW", "OLD"], ["n:"], [1])
        with checks.case("a database that was filled since the proposal gets no limit"):
            says(a, "check --within 30s")
            proposed = says(a, "max-ttl 1h --db 3 --yes", 1)
            says(b, "--db 3 redis SET k v")
            contains(approve(b, proposed, 2), "database 3 contains keys")
        with checks.case("voters lift a limit, and a proposal from before that does not bring it back"):
            lift = says(a, "max-ttl none --db 1 --yes", 1)
            cluster.wait_equal()
            outdated = says(d, "spec remove OLD --yes", 1)
            approve(b, approve(b, lift, 2))  # It must give up the proposal of BAD.
            contains(says(b, advice(outdated) + " --yes", 2), "propose the change again")
            await_rules(e, ["NEW", "OLD"], ["n:"], [])
        with checks.case("a node neither advises nor trusts a decision that bypasses its living voters"):
            coup = advice(approve(d, says(e, "voters propose --start-over edge-e=3 edge-d=3 edge-a=1")))
            cluster.wait_equal()
            equal(coup in says(b, "voters"), False)
            contains(says(b, coup, 2), "have not approved")
            decide("voters propose --guard invite", 0)  # Frees d and e from the list that they have signed.
        with checks.case("voters hand over to other voters"):
            says(d, "rotate-key")
            wait_until(lambda: "lost the vote" in a.cli("doctor").stdout, 30, "doctor names the new key", 0.5)
            decide("voters propose edge-a edge-d edge-e", 0)
            contains(says(b, "spec remove OLD --yes", 2), "not a voter")
        with checks.case("a full report has the decisions with their signatures"):
            last = json.loads(a.redis("STARLING", "REPORT", 60, "FULL").splitlines()[0])["decisions"][-1]
            equal(hashlib.sha256(base64.b64decode(last["encoded_b64"])).hexdigest(), followed(a))
            equal(len(last["signatures"]) >= 4, True)
        with checks.case("after a lost quorum, persons begin anew"):
            d.stop()
            e.stop()
            wait_until(lambda: "voters propose --start-over" in a.cli("doctor").stdout, 30, "doctor misses the quorum", 0.5)
            anew = advice(approve(b, says(a, "voters propose --start-over")))
            for node in (a, b, c):
                trust(node, anew)
            decide("spec remove OLD --yes")
            await_rules(c, ["NEW"], ["n:"], [])
        with checks.case("a member that has missed the new beginning is named"):
            d.start().wait_ready()
            wait_until(lambda: re.search("trust these voters: .*edge-d", a.cli("doctor").stdout), 30, "doctor names d", 0.5)
            wait_until(lambda: "pass --force" in d.cli(*anew.split()).stderr, 30, "with d, the old voters have a quorum again", 0.2)
            trust(d, anew + " --force")
            wait_until(lambda: "trust these voters: edge-e)" in a.cli("doctor").stdout, 30, "doctor names only e", 0.5)
        with checks.case("a limit that voters have not approved does not wake when votes end"):
            says(a, "--db 2 redis SET k v")
            says(a, f"backup {folder}/backup")
            says(a, "voters trust none --force")
            cluster.wait_equal([a.name, b.name])
            equal(rules(a)[2], [])
            cluster.stop()
            shutil.rmtree(a.folder / "data")
            says(a, f"restore {folder}/backup --config {a.config_path}")
            contains(says(a.start().wait_ready(), "adopt --yes"), "no voters")
            says(a, "invite")
            await_rules(a, [], ["n:"], [])
            contains(says(a, "--db 2 redis TTL k"), "-1")
    finally:
        cluster.destroy()
checks.end()
