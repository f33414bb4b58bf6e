"""An operator looks for trouble on a satellite with diff, check, doctor and the live page, and follows their advice.

Packages: chromium-headless-shell
"""
import json
import pathlib
import shutil
import subprocess
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
import browser as browsers  # noqa: E402
from checks import Checks, contains, equal, output  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from resp import ReplyError  # noqa: E402

TIMEOUT = 60
checks = Checks()


def await_advice(node, *texts):
    wait_until(lambda: all(text in node.cli("doctor").stdout for text in texts), TIMEOUT, lambda: node.cli("doctor").stdout)


def pages():
    with checks.case("the live pages show the office its satellite, and the satellite its upstream"), browsers.Browser() as browser:
        for node, texts in ((office, ["Satellites", "1 in sync"]), (shop, ["is in sync with " + office.name, "scope shops", "to:s17:"])):
            page = browser.open(f"http://127.0.0.1:{node.http_port}/")
            for text in texts:
                page.wait(f"document.body.innerText.includes({json.dumps(text)})", timeout=TIMEOUT)
            equal(page.errors, [])
            page.close()
        assert "price:" not in shop.http("/api/v1/status")[1]


def diffs():
    with checks.case("diff finds no difference in the scope, however the upstream is named"):
        shop.cli("set", "mine", "1", "--db", 1, check=True)
        for words in ([], ["upstream"], [office.name], [office.peer_address], ["--all"], ["--prefix", "to:", "--db", 0]):
            contains(output(shop, 0, "diff", *words), f"shop … {office.name}", "0 keys differ")

    with checks.case("diff refuses keys outside the scope and other members, and on a member it needs a name"):
        contains(output(shop, 2, "diff", "--prefix", "cost:"), "no keys under 'cost:'", "starling status")
        contains(output(shop, 2, "diff", "--db", 1), "no keys of database 1")
        contains(output(shop, 2, "diff", second.name), "only with its present upstream")
        contains(output(office, 2, "diff"), "name a member")

    with checks.case("after a failover, diff shows the writes that only the first office had"):
        cluster.wait_equal([office.name, second.name])
        second.cli("node", "freeze", check=True)
        office.redis("MSET", "price:1", "2" * 5000, "price:new", "3")
        office.redis("HSET", "to:s17:hours", "tu", "10")
        output(shop, 0, "check")
        office.kill()
        shop.wait_satellite(state="offline")
        contains(output(shop, 2, "diff"), "no link to an upstream", "starling status")
        second.cli("node", "thaw", check=True)
        shop.wait_satellite(state="in_sync", upstream=second.name)
        summary, entries = shop.diff("upstream", "--values")
        equal({key: entry["kind"] for key, entry in entries.items()}, {b"price:1": "value", b"price:new": "only_a", b"to:s17:hours": "value"})
        equal((summary["b"], entries[b"price:1"]["b"]["bytes"]), (second.name, 4000))
        contains(output(shop, 1, "diff", "--prefix", "to:"), "1 key differs", "to:s17:hours", "tu")
        equal((shop.redis("GET", "price:new"), second.redis("GET", "price:new")), (b"3", None))
        office.start().wait_ready()
        wait_until(lambda: shop.cli("diff").returncode == 0, TIMEOUT, "the repair")


def scopes():
    with checks.case("a blocked XREAD on a missing key fails when its prefix leaves the scope"), shop.connect(TIMEOUT) as reader:
        reader.send([("XREAD", "BLOCK", 0, "STREAMS", "to:s17:missing", "$")])
        wait_until(lambda: b"blocked_clients:1" in shop.redis("INFO", "clients"), TIMEOUT, "the blocked reader")
        office.set_scope("shops", ["price:"])
        try:
            raise AssertionError(f"XREAD returned {reader.receive()}")
        except ReplyError as error:
            contains(str(error), "NOPERM this satellite cannot read 'to:s17:missing'")


def accidents():
    cluster.wait_equal([office.name, second.name])
    office.wait_ready()
    second.stop()
    shop.wait_satellite(state="in_sync", upstream=office.name)
    office.cli("backup", "create", office.folder / "backup", check=True)
    with checks.case("a host with a revoked invitation gets advice that works"):
        revoked = office.satellite_invitation("shops", "--name", "s18")
        invitation_id = json.loads(output(office, 0, "satellites", "invite", "--list", "--json"))["invitations"][0]["id"]
        office.cli("satellites", "invite", "--revoke", invitation_id, check=True)
        till.start(peers__join=revoked).wait_running()
        await_advice(till, "revoked", "starling join INVITATION")
        output(till, 0, "join", office.satellite_invitation("shops", "--name", "s18"))
        output(till, 0, "check")

    with checks.case("check outlasts the restart of a satellite whose upstream was restored"):
        office.stop()
        shop.wait_satellite(state="offline")
        waiting = subprocess.Popen([cluster.binary("starling"), "--addr", shop.socket_path, "check", "--within", "2m"], stdout=subprocess.DEVNULL)
        wait_until(lambda: b"starling|" in shop.redis("CLIENT", "LIST"), TIMEOUT, "the check")
        shutil.rmtree(office.data_dir)
        office.run(cluster.binary("starlingd"), "restore", office.folder / "backup", "--config", office.config_path)
        office.start().wait_running().cli("node", "adopt", "--yes", check=True)
        equal(waiting.wait(), 0)
        contains(shop.log(), "new digest key")

    with checks.case("a satellite whose admission the restore has undone is told to enrol again"):
        await_advice(till, "restored", "starling join INVITATION")
        output(till, 0, "join", office.satellite_invitation("shops", "--name", "s18"))
        output(till, 0, "check")

    with checks.case("a satellite that is enrolled in a scope that mirrors its local database waits for another --db"):
        office.cli("satellites", "scopes", "set", "tills", "--read", "price:", "--db", 1, check=True)
        output(till, 2, "join", office.satellite_invitation("tills", "--name", "t1"), "--timeout", "5s")
        await_advice(till, "keys that this satellite has written itself", "another --db")
        office.cli("satellites", "scopes", "set", "tills", "--read", "price:", "--yes", check=True)
        till.wait_satellite(state="in_sync", scope="tills")

    with checks.case("a satellite whose settings ask for a second copy of its writes is told which ack works"):
        shop.stop()
        shop.start(resp__ack="2").wait_ready()
        await_advice(shop, 'ack = "durable"')
        shop.stop()
        shop.start(resp__ack="durable").wait_satellite()
        output(shop, 0, "set", "mine", "2", "--db", 1)
        output(shop, 0, "doctor")


with Cluster(count=2) as cluster:
    office, second = cluster.nodes
    shop, till = cluster.add("shop"), cluster.add("till")
    checks.nodes = [office, second, shop]
    office.redis("MSET", "price:1", "1" * 4000, "cost:1", "1", "to:s18:x", "1")
    office.redis("HSET", "to:s17:hours", "mo", "9")
    office.set_scope("shops", ["price:", "to:{name}:"], [office, second])
    second.stop()
    shop.start().wait_ready()
    shop.cli("join", office.satellite_invitation("shops", "--name", "s17"), check=True)
    shop.wait_satellite()
    second.start().wait_ready()
    pages()
    diffs()
    scopes()
    accidents()
checks.end()
