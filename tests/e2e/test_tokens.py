"""Join tokens on real nodes: the manual's procedures, and a thief who has the disk of an expelled host.

Replayed and relayed proofs are in tests/unit/app/tokens_test.cc.
"""
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from procedures import code_of  # noqa: E402

checks, secrets = Checks(), set()


def follow(node, heading, **placeholders):
    """Runs a section of the manual in the node's folder."""
    script = code_of("tokens.md", heading, placeholders={"/etc/starling": node.folder, "-g starling": "", **placeholders})
    environment = {"STARLING_ADDR": str(node.socket_path), "PATH": f"{node.cluster.bin_folder}:{os.environ['PATH']}"}
    done = subprocess.run(["sh", "-exc", script], cwd=node.folder, env=os.environ | environment, capture_output=True, text=True)
    equal(done.returncode, 0, done.stderr)
    secrets.add(token_of(node))


def token_of(node):
    return (node.folder / "token").read_text().strip()


def give(node, token):
    secrets.add(token)
    (node.folder / "token").touch(0o600)
    (node.folder / "token").write_text(token)


def new_token(node):
    return node.cli("cluster", "token", "create", check=True).stdout.strip()


def tokens(node, state):
    return [one for one in json.loads(node.cli("cluster", "token", "list", "--json", check=True).stdout)["tokens"] if one["state"] == state]


def start(node, seed):
    return node.start(peers__token_file=node.folder / "token", peers__seeds=[seed.peer_address])


def start_empty(node, seed, token):
    node.kill()
    shutil.rmtree(node.folder / "data")
    node.log_path.unlink(missing_ok=True)
    give(node, token)
    return start(node, seed)


def await_log(node, text):
    wait_until(lambda: text in node.log(), 30, f"'{text}' in the log of {node.name}", 0.1)


def expect_refused(node, reason):
    await_log(node, reason)
    equal((node.is_ready(), node.status()["roster_members"]), (False, 1))


def lifecycle(a, b, c, d):
    with checks.case("a token is made before any node runs; short and exposed ones are refused, and none is printed"):
        follow(a, "Create a token")
        first = token_of(a)

        def daemon(*words):
            done = subprocess.run([a.cluster.binary("starlingd"), *words, "--name=x"], capture_output=True, text=True)
            assert first[:31] not in done.stdout + done.stderr
            return done.stdout + done.stderr

        contains(daemon("check-config", f"--peers-token={first[:31]}"), "32 to 1024 characters", "starling cluster token create")
        contains(daemon("check-config", "--peers-token-file=/etc/passwd"), "chmod o=")
        contains(daemon("--print-config", f"--peers-token={first}"), 'token = "***"')
    with checks.case("a token in the wrong place is not printed, and a file that exposes one causes a warning"):
        for flag in ("token-file", "join", "seeds", "tokn"):
            assert "is valid" not in daemon("check-config", f"--peers-{flag}={first}")
        daemon("check-config", first)
        exposed = a.folder / "token.toml"
        exposed.write_text(f"[peers]\ntoken = {first}")
        daemon("check-config", f"--config={exposed}")
        exposed.write_text(f'[peers]\ntoken = "{first}"')
        exposed.chmod(0o644)
        advice = daemon("check-config", f"--config={exposed}").partition(", then run ")[2]
        subprocess.run(advice.split(), check=True)
        assert "warning" not in daemon("check-config", f"--config={exposed}")
    with checks.case("a host joins through a member that has no token in its settings"):
        a.start(peers__token_file=a.folder / "token", peers__founders=[a.name]).wait_ready()
        a.redis("SET", "price", "7")
        b.start().wait_ready()
        a.cluster.unite([a.name, b.name])
        wait_until(lambda: tokens(b, "valid"), 30, "the token on edge-b", 0.1)
        equal(start_empty(c, b, first).wait_ready().redis("GET", "price"), b"7")
        [old] = tokens(b, "valid")
        equal(old["hosts"], [c.name])
        await_log(b, f"joined through this node with the token {old['id']}")
    with checks.case("a wrong token is refused"):
        expect_refused(start_empty(d, a, new_token(a)), "does not know the token")
    with checks.case("a rotation ends no connection, and the old token stays revoked on a member whose settings have it"):
        with a.connect() as client:
            follow(a, "Rotate a token", **{"5d0c7e21a9b34f68": old["id"]})
            client.command("SET", "price", "8")
            equal(client.command("WAIT", 2, 9000), 2)
        await_log(c, f"the token {old['id']} was revoked")
        c.kill()
        c.start().wait_ready()
        expect_refused(start_empty(d, c, first), f"the token {old['id']} is revoked")
        contains(c.cli("cluster", "token", "add", c.folder / "token").stderr, "revoked permanently")
        wait_until(lambda: f"the token {old['id']} was revoked" in a.cli("audit", "report", "--full").stdout, 30, "the report", 0.2)
    with checks.case("a member adds new contents of its token file, and a waiting host joins with them, both without a restart"):
        third = new_token(a)
        for node in (c, d):
            give(node, third)
        equal(d.wait_ready().redis("GET", "price"), b"8")
        a.cluster.wait_linked()


def theft(a, b, c, d):
    stolen = token_of(d)
    with checks.case("an expulsion revokes all tokens, and says so"):
        valid = [one["id"] for one in tokens(a, "valid")]
        equal(len(valid), 2)
        b.kill()
        contains(a.cli("cluster", "forget", d.name, "--expel", "--yes", check=True).stdout, "All join tokens are revoked", *valid)
        wait_until(lambda: not tokens(c, "valid"), 30, "the revocation on edge-c", 0.1)
        a.redis("SET", "after:expulsion", "1")
    with checks.case("after the next rotation, the thief gets in neither with the disk nor with its token"):
        follow(a, "After an expulsion")
        d.kill()
        d.log_path.unlink()
        start(d, a)
        await_log(d, "this host was expelled")
        equal(d.redis("GET", "after:expulsion"), None)
        expect_refused(start_empty(d, a, stolen), "is revoked")
    with checks.case("a token that has reached the thief before the members is not added by itself"):
        give(c, new_token(c))
        await_log(c, "a former member may know the token")
        expect_refused(start_empty(d, c, token_of(c)), "has not been added")
    with checks.case("a host that joins through a member which has not heard is forgotten when the members meet"):
        for node in (a, c):
            node.kill()
        b.start().wait_ready()
        start_empty(d, b, stolen)
        wait_until(lambda: b.status()["roster_members"] == 5, 30, "the thief in the roster of edge-b", 0.1)
        d.wait_ready()
        for node in (a, c):
            node.start().wait_ready()
        wait_until(lambda: b.status()["roster_members"] == 3 and b.redis("GET", "after:expulsion"), 60, "edge-b catches up", 0.1)
        wait_until(lambda: not d.is_in_service(), 30, "the thief learns of its removal", 0.1)
        equal(d.redis("GET", "after:expulsion"), None)
    with checks.case("that leaves the next token valid, which the host has never seen"):
        equal([one["id"] for one in tokens(b, "valid")], [one["id"] for one in tokens(a, "valid")])
        equal(len(tokens(a, "valid")), 1)
        follow(a, "After an expulsion")
        equal(start_empty(d, a, token_of(a)).wait_ready().redis("GET", "after:expulsion"), b"1")


def afterwards(a, b, c, d):
    with checks.case("only an operator manages tokens"):
        for action in (["list"], ["add", a.folder / "token"]):
            done = subprocess.run([a.cluster.binary("starling"), "--addr", f"127.0.0.1:{a.redis_port}", "token", *action],
                                  capture_output=True, text=True)
            contains(done.stderr, "socket")
    with checks.case("a cluster that begins from a backup accepts none of its tokens"):
        a.cli("backup", "create", a.folder / "backup", check=True)
        for node in (a, b, c, d):
            node.kill()
        shutil.rmtree(a.folder / "data")
        a.cli("backup", "restore", a.folder / "backup", "--data-dir", a.folder / "data", check=True)
        a.start().wait_running().cli("node", "adopt", "--yes", check=True)
        equal(tokens(a, "valid"), [])
    with checks.case("nor does a restored cluster of one, which needs no adopt"):
        follow(a, "After an expulsion")
        a.cli("backup", "create", a.folder / "backup-of-one", check=True)
        a.kill()
        shutil.rmtree(a.folder / "data")
        a.cli("backup", "restore", a.folder / "backup-of-one", "--data-dir", a.folder / "data", check=True)
        equal(tokens(a.start().wait_ready(), "valid"), [])
        a.kill()
    with checks.case("no log, store or backup contains a token"):
        for path in a.cluster.folder.rglob("*"):
            if path.is_file() and "token" not in path.name:
                content = path.read_bytes()
                assert not any(secret.encode() in content for secret in secrets), path


with tempfile.TemporaryDirectory(prefix="starling-") as folder:
    cluster = Cluster(pathlib.Path(folder, "c"), 4)
    checks.nodes = cluster.nodes
    try:
        for one in cluster.nodes:
            one.write_config()
        for part in (lifecycle, theft, afterwards):
            part(*cluster.nodes)
    finally:
        cluster.destroy()
checks.end()
