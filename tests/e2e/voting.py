"""What persons type to decide by vote, and what a lying member does."""
import json
import re
import shlex
import struct
import subprocess

from checks import equal
from cluster import wait_until


def says(node, line, code=0):
    done = node.cli(*shlex.split(line))
    equal(done.returncode, code, line + ": " + done.stdout + done.stderr)
    return done.stdout + done.stderr


def advice(text):
    return re.search(r": starling (.*)", text)[1].partition("   #")[0]


def ask(node, *words):
    return json.loads(node.redis("STARLING", *words))


def followed(node):
    return (json.loads(node.cli("policy", "voters", "--json").stdout)["decision"] or {}).get("hash")


def approve(node, proposed, code=0):
    line = advice(proposed)
    wait_until(lambda: line.split()[-1] in node.cli("policy", "voters", "--json").stdout, 30, "the proposal arrives", 0.1)

    def attempt():
        done = node.cli(*line.split(), "--yes")
        return None if "not in sync with any member" in done.stderr else done
    done = wait_until(attempt, 30, "the voter is equal with a member", 0.2)
    equal(done.returncode, code, done.stdout + done.stderr)
    return done.stdout + done.stderr


def all_follow(nodes, digits):
    wait_until(lambda: all(followed(node).startswith(digits) for node in nodes if node.is_running()), 30, "all follow", 0.1)


def trust(node, line):
    wait_until(lambda: node.cli(*line.split()).returncode == 0, 30, "the decision arrives", 0.2)


def rules(node):
    return ([one["id"] for one in ask(node, "SPEC", "LIST")["specifications"]],
            [one["prefix"] for one in ask(node, "PRECEDENTS")["rules"] if one["in_force"]],
            [one["database"] for one in node.status().get("max_ttl", [])])


def await_rules(node, *wanted):
    wait_until(lambda: rules(node) == wanted, 30, f"{node.name} has the rules {wanted}", 0.1)


def begin(voters, others=()):
    """All trust a first decision with these voters."""
    proposed = says(voters[0], "voters propose " + " ".join(f"{node.name}=1" for node in voters))
    for node in voters[1:]:
        approve(node, proposed)
    for node in (*voters, *others):
        trust(node, "voters trust " + proposed.split()[-1])


def pack(parts):
    parts = [part.encode() if isinstance(part, str) else part for part in parts]
    return b"".join(struct.pack("<I", len(part)) + part for part in parts)


def forge(liar, documents):
    """The value "-" deletes a document."""
    liar.stop()
    subprocess.run([liar.cluster.binary("forge_documents"), liar.folder / "data"], check=True,
                   input=pack(part for one in documents.items() for part in one))
    liar.start().wait_ready()
