"""Valkey's own tests, against a node and against a redis-server that refuses the same commands.

    valkey_suite.py SOURCE [UNIT...]     SOURCE: Valkey's unpacked source; tools/dev test valkey gets it

Fails if the node passes less than 95 % of the tests of a unit that redis-server passes. Names all that it does not pass.
"""
import contextlib
import pathlib
import re
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[3]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tools/bench")]
from cluster import Cluster  # noqa: E402
from redis_compare import redis_server  # noqa: E402
from resp import Connection  # noqa: E402

UNITS = ("type/string", "type/incr", "type/hash", "type/set", "type/zset", "geo", "expire", "keyspace", "scan", "multi", "pubsub",
         "scripting", "tracking", "bitops", "bitfield", "type/list", "type/list-3", "type/stream", "type/stream-cgroups")
SHARE_LEAST = 0.95
# By redis-server; by a node, which also refuses CONFIG SET of most settings.
REFUSAL = re.compile(r"^\[err\]: (.*) in tests/.*\n.*(?:has no permissions to run|' is not supported: |"
                     r"cannot be set: settings)", re.MULTILINE)
OPTIONS = ("--singledb", "--durable", "--ignore-encoding", "--ignore-digest", "--no-latency", "--clients", "1",
           "--timeout", "30", "--tags", "-needs:debug -needs:repl -needs:save -slow")
ENCODING = r"(?:hash|z?set|list)-(?:max|compress)-[a-z-]+"


@contextlib.contextmanager
def starling():
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "c"), 1, settings={"resp.allow_flush": True, "resp.allow_pops": [""]}) as cluster:
        yield cluster.nodes[0].redis_port


@contextlib.contextmanager
def redis_with_only(commands):
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, redis_server(pathlib.Path(folder, "r")) as (port, _):
        with Connection(port) as client:
            refused = set(client.command("COMMAND", "LIST")) - commands
            client.command("ACL", "SETUSER", "default", *(b"-" + name for name in refused))
        yield port


def passed(source, unit, server, refused):
    """(the names of the tests that pass, the output)

    A test that meets a refused command is added to `refused`. A test that waits for ever has failed. Both leave clients
    behind that disturb later tests, so the unit begins again without them."""
    stuck = set()
    while True:
        skipped = [word for name in refused | stuck for word in ("--skiptest", name)]
        with server() as port:
            text = subprocess.run(["tclsh", "tests/test_helper.tcl", "--host", "127.0.0.1", "--port", str(port), *OPTIONS,
                                   "--single", f"unit/{unit}", *skipped], cwd=source, capture_output=True, text=True,
                                  errors="replace", env={"PATH": "/usr/bin"}).stdout
        if more := set(REFUSAL.findall(text)) - refused:
            refused |= more
        elif more := set(re.findall(r"\(IN PROGRESS\) (.*)", text)) - stuck:
            stuck |= more
        else:
            return set(re.findall(r"^\[ok\]: (.*) \(\d+ ms\)$", text, re.MULTILINE)), text


def main():
    source = pathlib.Path(sys.argv[1])
    # Each test of scripts also runs as a FUNCTION, which is refused, and under names that only Valkey has.
    scripting = source / "tests/unit/scripting.tcl"
    scripting.write_text(scripting.read_text().replace("is_eval {0 1}", "is_eval {1}").replace("{server redis}", "{redis}"))
    lists = source / "tests/unit/type/list.tcl"
    lists.write_text(lists.read_text().replace('[list save ""]', "{}"))  # A node has no snapshots to switch off.
    # Many tests run once for each encoding of a type. A node has only one, and refuses the settings that choose it.
    for path in (source / "tests/unit").rglob("*.tcl"):
        path.write_bytes(re.sub(rf'\b(r config set|config_get_set|config_set) (?={ENCODING})|^ +"{ENCODING}" -?\d+$'.encode(),
                                lambda found: b"list " if found[1] else b"", path.read_bytes(),
                                flags=re.MULTILINE))
    with starling() as port, Connection(port) as client:
        commands = {row[0] for command in client.command("COMMAND") for row in (command, *command[9])}
    missed = []
    for unit in sys.argv[2:] or UNITS:
        refused = set()
        theirs, _ = passed(source, unit, lambda: redis_with_only(commands), refused)
        ours, text = passed(source, unit, starling, refused)
        theirs -= refused
        print(f"{unit}: {len(ours & theirs)} of the {len(theirs)} tests that redis-server passes; {len(refused)} more need "
              "refused commands", flush=True)
        for name in sorted(theirs - ours):
            why = re.search(rf"^\[err\]: {re.escape(name)} in .*\n(.*)", text, re.MULTILINE)
            print(f"    {name}: {why[1][:200] if why else 'not finished'}")
        for line in re.findall(r"^\[exception\].*", text, re.MULTILINE):
            print(f"    {line}")
        print("    left out:", "; ".join(sorted(refused)) or "none", flush=True)
        if not len(ours & theirs) >= SHARE_LEAST * len(theirs) > 0:
            missed.append(f"{unit} ({len(ours & theirs)} of {len(theirs)})")
    print(f"units below {SHARE_LEAST:.0%}:", ", ".join(missed) or "none")
    sys.exit(bool(missed))


main()
