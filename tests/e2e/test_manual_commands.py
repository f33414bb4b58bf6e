"""Types the commands of the README and the manual on real nodes. Each block of commands is run here, or by the test that ELSEWHERE names.

Blocks with a prompt are examples of output. They are marked as `console`, and need no test.
"""
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import AMPLE_MEMORY, Checks, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from procedures import BLOCKS, code_of  # noqa: E402
from timing import stretched  # noqa: E402

# These need packages, containers, a firewall or hosts to destroy. Each test names the headings of its blocks.
ELSEWHERE = {"e2e/test_procedures.py": ("backup.md", "members.md", "removing-hosts.md"), "e2e/test_head_office.py": ("head-office.md",),
             "e2e/test_clock_ahead.py": ("members.md", "clocks.md"), "e2e/test_firewall.py": ("network.md",), "e2e/test_import_redis.py": ("from-redis.md",),
             "e2e/test_tokens.py": ("tokens.md",), "e2e/test_migration.py": ("upgrade.md",), "e2e/test_configuration.py": ("configuration.md",), "e2e/test_leave.py": ("removing-hosts.md",),
             "e2e/test_rebuilt_office.py": ("head-office.md",), "e2e/test_read_only_root.py": ("members.md",),
             "e2e/test_backup_stream.py": ("backup.md",), "e2e/test_satellite_manual.py": ("satellites.md",),
             "e2e/test_satellite_conversion.py": ("satellites.md",), "e2e/test_uploads.py": ("uploads.md", "head-office.md"),
             "kubernetes/test_manual.py": ("kubernetes.md",),
             "release/try_release.py": ("start.md", "install.md", "upgrade.md", "users.md", "troubleshooting.md")}
checks, typed = Checks(), set()


def start(node, script):
    """The output goes to the file `said` in the cluster's folder."""
    environment = {"STARLING_ADDR": str(node.socket_path), "PATH": f"{node.cluster.bin_folder}:{os.environ['PATH']}"}
    with open(node.cluster.folder / "said", "w") as said:
        return subprocess.Popen(["stdbuf", "-oL", "sh", "-exc", script], cwd=node.cluster.folder, env=os.environ | environment,
                                stdin=subprocess.DEVNULL, stdout=said, stderr=said, start_new_session=True)


def said(node):
    return (node.cluster.folder / "said").read_text()


def script_of(page, heading, placeholders):
    typed.add((page, heading))
    return code_of(page, heading, placeholders=placeholders)


def type_in(node, page, heading, placeholders=None):
    def is_answered(line):
        start(node, line).wait(stretched(120))
        return re.search(r"staleness|in an hour|confirmed", said(node))

    for line in script_of(page, heading, placeholders).splitlines():
        if re.match(r"starling (health|audit anchors$)", line):  # Their exit code is a verdict on this machine, or on this moment.
            wait_until(lambda: is_answered(line), 60, lambda: said(node), 0.5)
        elif re.match(r"starling (why|policy spec|audit anchors)", line):  # A write may be on its way, and a busy machine may fail a trial.
            wait_until(lambda: start(node, line).wait() == 0, 60, lambda: said(node), 0.5)
        else:
            equal(start(node, line).wait(stretched(120)), 0, said(node))


@contextlib.contextmanager
def listening(node, heading, placeholders=None):
    process = start(node, script_of("notifications.md", heading, placeholders))
    try:
        yield
    finally:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def applications(a, b):
    with checks.case("the lost write of a conflict is restored, and a rule is added"):
        b.cli("node", "freeze", check=True)
        a.redis("SET", "cart:8123", "tea")
        b.redis("SET", "cart:8123", "salt")
        b.cli("node", "thaw", check=True)
        a.cluster.wait_equal()
        winner = a.redis("GET", "cart:8123")
        type_in(a, "conflicts.md", "Find and restore a write that lost")
        equal({winner, a.redis("GET", "cart:8123")}, {b"tea", b"salt"})
        type_in(a, "conflicts.md", "Choose another rule")
    with checks.case("a maximum TTL is set, raised and lifted"):
        type_in(a, "expiry.md", "Databases with a maximum TTL")
        type_in(a, "expiry.md", "Change the limit")
    with checks.case("a command and a subscriber hear of a change on another host"):
        with listening(a, "Run a command after each change", {"render-config": "starling get cfg:mode", "systemctl": "echo"}):
            b.redis("SET", "cfg:mode", "night")
            wait_until(lambda: re.search(r"night\s*reload nginx", said(a)), 30, lambda: said(a))
        with listening(a, "Keyspace events"):
            wait_until(lambda: b.redis("SET", "cfg:mode", "day") and "cfg:mode" in said(a), 30, lambda: said(a), 0.2)
    with checks.case("the programs in Python run"):
        # test_uploads.py runs the consumer of uploads.md, which never returns.
        exec("".join(block.code for block in BLOCKS if block.language == "python" and block.page != "uploads.md"), {})
        equal(a.redis("MGET", "greeting", "order:17"), [b"hello", b"paid"])
    with checks.case("the daemon accepts each block of settings"):
        users, config = a.folder / "users.acl", a.folder / "example.toml"
        users.write_text(code_of("users.md", "Add users", "text"))
        users.chmod(0o640)
        (a.folder / "token").write_text(a.cli("cluster", "token", "create", check=True).stdout)
        (a.folder / "token").chmod(0o640)
        for block in BLOCKS:
            if block.language == "toml" and block.page != "rules.md":
                code = block.code.replace("/etc/starling", str(a.folder))
                code = code.replace('"INVITATION"', f'"{a.invitation()}"') if '"INVITATION"' in code else code
                config.write_text(f'name = "example"\ndata_dir = "{a.folder}/data"\n' + code)
                equal(start(a, f"starlingd check-config --config {config}").wait(), 0, said(a))


def operations(a, b):
    with checks.case("differences are looked for"):
        a.cluster.wait_equal()
        type_in(a, "troubleshooting.md", "Nodes stay different", {"edge-d": b.name})
        type_in(a, "network.md", "Addresses", {"10.0.0.4": b.address})
    with checks.case("an invitation is revoked"):
        type_in(a, "members.md", "Invitations", {"5d0c7e21a9b34f68": a.invitation()})
    with checks.case("a specification is applied, and a report is verified"):
        shutil.copy(TOP / "deploy/specs/edge-sync.toml", a.cluster.folder)
        type_in(a, "rules.md", "Apply a specification")
        type_in(a, "rules.md", "Signed reports")
    with checks.case("forecasts and tuning are shown"):
        type_in(a, "monitoring.md", "Forecasts")
        type_in(a, "monitoring.md", "What a node adjusts by itself")
    with checks.case("evidence is made and verified"):
        def anchors():
            return json.loads(a.cli("audit", "anchors", "--json").stdout)

        def confirmed():
            return [hour for hour in anchors().get("hours", []) if len(hour["anchors"]) == 3]

        a.redis("SET", "figures:2026-12-21", 4711)
        type_in(a, "evidence.md", "Enable anchors")
        hour = wait_until(confirmed, 120, "a confirmed hour", 0.5)[0]
        moment = time.strftime("%FT%TZ", time.gmtime(hour["hour_ms"] // 1000))
        hashes = {one["key"]: one["hash"] for one in hour["anchors"]}
        keys = {one["name"]: one["key"] for one in anchors()["witnesses"]}
        type_in(a, "evidence.md", "Create and verify evidence",
                {"yesterday 18:00": moment, "HASH": hashes[keys[a.name]], "OTHER_KEY": keys[b.name], "KEY": keys[a.name]})


def completeness():
    with checks.case("each block of commands is run by a test, or marked as an example"):
        def is_run(block):
            tests = [TOP / "tests" / name for name, pages in ELSEWHERE.items() if block.page in pages]
            return ((block.page, block.heading) in typed or any(f'"{block.heading}"' in test.read_text() for test in tests)
                    or block.page == "tutorial.md"  # test_tutorial.py runs the whole page.
                    or re.fullmatch(r"(tools/dev (up|test)\b.*\n)+", block.code))  # The demonstration and this gate.

        equal([block for block in BLOCKS if block.language == "sh" and not is_run(block)], [], "run by no test")
        command = re.compile(r"^(\S*\$|starlingd?|redis-cli|systemctl|apt|docker|tools/dev) ", re.M)
        equal([block for block in BLOCKS if block.language not in ("sh", "console") and command.search(block.code)], [], "not marked")


with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(folder, 3, AMPLE_MEMORY) as cluster:
    applications(*cluster.nodes[:2])
    operations(*cluster.nodes[:2])
completeness()
checks.end()
