"""What applications and operators see on a satellite: online, while it loads, offline and after its removal.

Packages: nodejs node-redis python3-django
"""
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import threading

import redis

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal, output  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from fast_time import FastTime  # noqa: E402
from resp import Connection  # noqa: E402
from support import run  # noqa: E402

TIMEOUT = 60
PRICES = 3000
PARTS = [f"cfg:part:{number}" for number in range(40)]
checks = Checks()

NODE_PROGRAM = """
const client = require("redis").createClient({socket: {port: Number(process.argv[1])}});
let reconnects = 0;
client.on("reconnecting", () => ++reconnects);
(async () => {
  await client.connect();
  const said = [await client.get("price:7")];
  for (const call of [() => client.get("cost:7"), () => client.set("price:7", "0")]) said.push(await call().catch(error => error.message));
  await client.select(1);
  said.push(await client.multi().set("node", "1").incr("node").exec(), reconnects);
  console.log(JSON.stringify(said));
  await client.quit();
})();
"""


def client(node, database=0, **options):
    return redis.Redis(port=node.redis_port, db=database, decode_responses=True, **options)


def error_of(node, *words):
    with node.connect() as connection:
        return str(connection.pipeline([words])[0])


def cannot(action):
    return f"this satellite cannot {action} (scope shops)"


def watcher(node, *words):
    return subprocess.Popen([node.cluster.binary("starling"), "--addr", node.socket_path, "watch", *words],
                            stdout=subprocess.PIPE, text=True)


def libraries(shop):
    for protocol in (2, 3):
        with checks.case(f"redis-py with RESP{protocol} reads its prefixes, and gets NoPermissionError for the rest"):
            here = client(shop, protocol=protocol)
            equal((here.ping(), here.get("price:7"), here.get("price:none"), here.hgetall("to:s17:hours")), (True, "7", None, {"mo": "9"}))
            for call, action in ((lambda: here.get("to:s18:hours"), "read 'to:s18:hours'"),
                                 (lambda: here.incr("price:7"), "write 'price:7'"),
                                 (lambda: here.pipeline().get("price:7").get("cost:7").execute(), "read 'cost:7'"),
                                 (lambda: here.eval("return redis.call('GET', 'cost:7')", 0), "read 'cost:7'")):
                try:
                    raise AssertionError(f"{action} returned {call()}")
                except redis.exceptions.NoPermissionError as error:
                    contains(str(error), cannot(action))
            equal((here.role()[0], here.info()["loading"], here.info()["satellite_scope"]), ("master", 0, "shops"))

    with checks.case("node-redis reads, is refused without reconnecting, and writes to a local database"):
        said = run("node", "-e", NODE_PROGRAM, shop.redis_port, env=os.environ | {"NODE_PATH": "/usr/share/nodejs"}).stdout
        equal(json.loads(said), ["7", "NOPERM " + cannot("read 'cost:7'"), "NOPERM " + cannot("write 'price:7'"), ["OK", 2], 0])

    with checks.case("redis-cli --scan and DBSIZE show exactly the keys of the scope"):
        expected = {f"price:{number}" for number in range(PRICES)} | {"to:s17:hours", "to:s17:log"}
        equal(set(run("redis-cli", "-p", shop.redis_port, "--scan").stdout.split()), expected)
        equal(shop.redis("DBSIZE"), len(expected))

    with checks.case("Django keeps its sessions in a local database, and can clear it"):
        import django.conf
        django.conf.settings.configure(SECRET_KEY="test", CACHES={"default": {
            "BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": f"redis://127.0.0.1:{shop.redis_port}/1"}})
        from django.contrib.sessions.backends.cache import SessionStore
        from django.core.cache import cache
        session = SessionStore()
        session["cart"] = [4711]
        session.save()
        session.cycle_key()
        equal(SessionStore(session.session_key)["cart"], [4711])
        cache.clear()
        assert not session.exists(session.session_key)


def databases(office, shop):
    here, local = client(shop), client(shop, 1)
    with checks.case("a local database has pops and consumer groups without allow_pops, and never leaves the host"):
        with shop.connect() as worker:
            worker.command("SELECT", 1)
            worker.send([("BLPOP", "jobs", 0)])
            local.rpush("jobs", "print")
            equal(worker.receive(), [b"jobs", b"print"])
        entry = local.xadd("events", {"door": "open"})
        local.xgroup_create("events", "alarm", "0")
        equal(local.xreadgroup("alarm", "one", {"events": ">"}), [["events", [(entry, {"door": "open"})]]])
        equal((local.xack("events", "alarm", entry), local.wait(1, 0)), (1, 0))
        assert here.copy("to:s17:hours", "hours", destination_db=1)
        equal(local.hgetall("hours"), {"mo": "9"})
        output(shop, 0, "check")
        equal(client(office, 1).dbsize(), 0)

    with checks.case("a blocked XREAD gets an entry from the office, but consumer groups are refused there"):
        with shop.connect(TIMEOUT) as reader:
            reader.send([("XREAD", "BLOCK", 0, "STREAMS", "to:s17:log", "$")])
            wait_until(lambda: here.info()["blocked_clients"] == 1, TIMEOUT, "the blocked reader")
            office.redis("XADD", "to:s17:log", "*", "news", "sale")
            equal(reader.receive()[0][1][0][1], [b"news", b"sale"])
        contains(error_of(shop, "XREADGROUP", "GROUP", "g", "shop", "STREAMS", "to:s17:log", ">"), cannot("write 'to:s17:log'"))


def releases(second, shop, folder):
    # The version comes first in the order of keys, so a comparison fetches it before the parts.
    def publish(version):
        with second.connect() as writer:
            writer.pipeline([("SET", part, f"{version} ".ljust(20_000, "x")) for part in PARTS] + [("SET", "cfg:a-version", version)])

    with checks.case("AWAIT and watch never show a part of a release, even across a restart"):
        log, script = folder / "seen", folder / "apply"
        starling = shop.cluster.binary("starling")
        script.write_text(f"""version=$(head -1 "$STARLING_CHANGES" | grep -o '"value":"[0-9]*' | tr -dc 0-9)
                              oldest=$({starling} redis --plain mget {' '.join(PARTS)} | grep -o '[0-9]* x' | sort -n | head -1)
                              [ -n "$oldest" ] && echo "$version ${{oldest% x}}" >> {log}""")
        publish(1)
        output(second, 0, "check")
        output(shop, 0, "check")
        watching = watcher(shop, "cfg:a-version", "--initial", "--exec", f"sh {script}")
        try:
            for last, is_away in ((6, False), (7, True), (12, False)):
                if is_away:
                    shop.stop()
                first = int(second.redis("GET", "cfg:a-version")) + 1
                writing = threading.Thread(target=lambda: [publish(version) for version in range(first, last + 1)])
                writing.start()
                if is_away:
                    writing.join()
                    shop.start().wait_ready()

                def has_last():
                    version = int(shop.redis("GET", "cfg:a-version"))
                    shop.redis("STARLING", "AWAIT", "cfg:a-version", 0, timeout=TIMEOUT)
                    oldest = min(int(value.split()[0]) for value in shop.redis("MGET", *PARTS))
                    assert oldest >= version, f"version {version} has a part of {oldest}"
                    return version == last

                wait_until(has_last, TIMEOUT, f"release {last}", interval=0.002)
                writing.join()
            wait_until(lambda: log.exists() and "12 12" in log.read_text(), TIMEOUT, "the last run of watch")
        finally:
            watching.terminate()
            watching.wait()
        for version, oldest in map(str.split, log.read_text().splitlines()):
            assert int(oldest) >= int(version), log.read_text()

    with checks.case("watch, scan and AWAIT refuse a prefix under which nothing can arrive"):
        contains(output(shop, 2, "watch", "cost:"), "holds no keys with the prefix 'cost:'", "'price:'")
        contains(output(shop, 2, "kv", "scan", "--prefix", "cost:"), "holds no keys with the prefix 'cost:'")
        equal(error_of(shop, "STARLING", "AWAIT", "cost:", 0), "NOPERM " + cannot("read 'cost:'"))


def online(office, shop):
    with checks.case("check returns only when an earlier write has arrived"):
        for price in range(3):
            office.redis("SET", "price:0", price)
            contains(output(shop, 0, "check"), "in sync", office.name)
            equal(int(shop.redis("GET", "price:0")), price)

    with checks.case("status, doctor, top, the metrics and the probes describe the upstream, and no members"):
        status = output(shop, 0, "status")
        contains(status, "OK: ", "s17", "shops: reads", "'to:s17:'", "local database 1", f"{office.name} at {office.peer_address}")
        shown = status + output(shop, 0, "doctor") + output(shop, 0, "top", "--once") + output(shop, 0, "status", "--verbose")
        contains(shown, f"in sync with {office.name}", "no problems found")
        assert "member" not in shown, shown
        equal((shop.metrics()["starling_upstream_in_sync"], shop.http("/readyz")[0], output(shop, 0, "health")), (1, 200, ""))
        assert not re.search(r'upstream_|"upload_|starling_upload_', office.http("/metrics")[1] + json.dumps(office.status()))
        contains(shop.log(), "ready to serve clients")

    with checks.case("the commands of members say what to run instead, and that advice works"):
        for words, advice in ((["invite"], "on a member"), (["members"], "starling status"), (["check", "--all"], "starling check"),
                              (["why", "price:7"], "on a member"), (["history"], "on a member"),
                              (["node", "adopt"], "is not waiting for a member's data"),
                              (["satellites", "list"], "on a member"), (["backup", "create", shop.folder / "b"], "kv export --db N")):
            contains(output(shop, 2, *words), "satellite", advice)
        export = shop.folder / "local.resp"
        output(shop, 0, "kv", "export", "--db", 1, export)
        assert "starling check" not in output(shop, 0, "kv", "import", export, "--overwrite")
        contains(output(shop, 0, "kv", "export", "--prefix", "to:", shop.folder / "to.resp"), "2 keys", "only its scope")
        contains(output(shop, 2, "kv", "import", shop.folder / "to.resp", "--rewrite"), "this satellite cannot", "on a member")
        output(office, 0, "kv", "import", shop.folder / "to.resp")
        output(shop, 0, "conflicts", "rescue", "list")
        contains(output(shop, 0, "node", "verify"), "intact")
        output(shop, 0, "diff", f"redis://127.0.0.1:{office.redis_port}", "--db", 0, "--prefix", "price:")


def new_scope(office, shop):
    with checks.case("a prefix that leaves the scope is a delete for watch, keyspace events and client-side caches"):
        watching = watcher(shop, "to:", "--json")
        try:
            with shop.connect(TIMEOUT) as events, Connection(shop.redis_port, TIMEOUT) as cached:
                wait_until(lambda: shop.redis("PUBSUB", "NUMPAT") == 1, TIMEOUT, "the watcher")
                office.redis("SET", "to:s17:mark", "1")
                contains(watching.stdout.readline(), "to:s17:mark")
                events.command("SUBSCRIBE", "__keyspace@0__:to:s17:hours")
                cached.pipeline([("HELLO", 3), ("CLIENT", "TRACKING", "ON"), ("HGETALL", "to:s17:hours")])
                office.set_scope("shops", ["price:", "cfg:"])
                equal(cached.receive(), [b"invalidate", [b"to:s17:hours"]])
                while events.receive()[2] != b"del":
                    pass
            changes = [json.loads(watching.stdout.readline()) for _ in range(3)]
            equal({(change["key"], change["deleted"]) for change in changes}, {(f"to:s17:{name}", True) for name in ("hours", "log", "mark")})
        finally:
            watching.terminate()
            watching.wait()

    with checks.case("a new prefix answers LOADING until it is downloaded, and the satellite stays ready"):
        office.cli("node", "freeze", check=True)
        office.set_scope("shops", ["price:", "cfg:", "cost:"])
        shop.wait_satellite(loading=["cost:"])
        for words in (["GET", "cost:7"], ["SCAN", 0], ["DBSIZE"]):
            equal(error_of(shop, *words), "LOADING Redis is loading the dataset in memory")
        equal((shop.redis("GET", "price:7"), shop.http("/readyz")[0]), (b"7", 200))
        contains(error_of(shop, "STARLING", "AWAIT", "cost:", 50), "INCOMPLETE")
        contains(output(shop, 2, "get", "cost:7"), "'cost:'")
        wait_until(lambda: "starling doctor on that member" in shop.cli("doctor").stdout, TIMEOUT, "the advice")
        contains(office.cli("doctor").stdout, "node thaw")
        # Each attempt to reconnect hides the reason until the member has declined again.
        status = wait_until(lambda: "it is frozen" in (said := output(shop, 0, "status")) and said, TIMEOUT, "the reason")
        contains(status, "WARNING", "'cost:' (loading)")
        office.cli("node", "thaw", check=True)
        output(shop, 0, "check", "--within", "3m")
        equal(shop.redis("GET", "cost:7"), b"3")


def offline(cluster, office, shop, fast_time):
    with checks.case("a satellite that boots offline is ready, never says in sync, and doctor fails within two minutes"):
        invitation = office.satellite_invitation("shops", "--name", "s18")
        office.stop()
        began = fast_time.now()
        shop.stop()
        shop.start().wait_healthy()
        equal((shop.redis("GET", "price:7"), client(shop, 1).set("offline", 1)), (b"7", True))
        contains(output(shop, 1, "check", "--within", "1s"), "not in sync")
        fast_time.wait_until(cluster, lambda: shop.cli("doctor").returncode == 1, 120 - (fast_time.now() - began), "a failure")
        contains(output(shop, 1, "doctor"), "no link", office.peer_address, "last in sync")
        contains(output(shop, 0, "status"), "PROBLEM", "not connected", "not in sync")
        contains(output(shop, 0, "health"), "no link")
        equal((shop.metrics()["starling_upstream_in_sync"], shop.http("/readyz")[0]), (0, 200))

    with checks.case("a new satellite is not ready, and answers LOADING, until its first download has ended"):
        till = cluster.add("till").start(peers__join=invitation).wait_running()
        equal(error_of(till, "GET", "price:7"), "LOADING Redis is loading the dataset in memory")
        equal((till.http("/readyz"), client(till).info()["loading"]), ((503, "it has not reached an upstream yet\n"), 1))
        contains(output(till, 1, "health") + output(till, 0, "status"), "NOT READY", office.peer_address)
        wait_until(lambda: "no link" in output(till, 0, "status"), TIMEOUT, "the first failed attempt")
        assert "ready to serve clients" not in till.log()
        office.start().wait_healthy()
        till.wait_satellite()  # In real time, because it restarts when it has enrolled.
        output(till, 0, "health")
        equal(till.redis("DBSIZE"), office.redis("DBSIZE") - len(office.redis("KEYS", "to:*")))
        fast_time.wait_until(cluster, lambda: shop.cli("doctor").returncode == 0, 600, "the new link")

    with checks.case("a removed satellite keeps serving, doctor and check fail at once, and the advice admits it again"):
        office.cli("satellites", "remove", "s17", "--yes", check=True)
        shop.wait_satellite(refusal="removed")
        contains(output(shop, 1, "doctor"), "this satellite was removed", "starling join INVITATION")
        contains(output(shop, 1, "check", "--within", "1h"), "this satellite was removed")
        equal(shop.redis("GET", "price:7"), b"7")
        output(shop, 0, "join", office.satellite_invitation("shops", "--name", "s17"))
        output(shop, 0, "check")
        output(shop, 0, "doctor")


def main(folder):
    fast_time = FastTime(folder)
    with Cluster(folder / "c", 2, wrapper=fast_time.wrapper) as cluster:
        office, second = cluster.nodes
        with office.connect() as writer:
            writer.pipeline([("SET", f"price:{number}", number) for number in range(PRICES)] + [
                ("SET", "cost:7", 3), ("HSET", "to:s17:hours", "mo", 9), ("HSET", "to:s18:hours", "mo", 8),
                ("XADD", "to:s17:log", "*", "news", "open"), ("XGROUP", "CREATE", "to:s17:log", "g", 0),
                ("XREADGROUP", "GROUP", "g", "office", "STREAMS", "to:s17:log", ">")])
        office.set_scope("shops", ["price:", "cfg:", "to:{name}:"])
        shop = cluster.add("shop")
        checks.nodes = [office, shop]
        shop.start().wait_ready()
        shop.cli("join", office.satellite_invitation("shops", "--name", "s17"), check=True)
        shop.wait_healthy()
        libraries(shop)
        databases(office, shop)
        releases(second, shop, folder)
        online(office, shop)
        new_scope(office, shop)
        offline(cluster, office, shop, fast_time)


with tempfile.TemporaryDirectory(prefix="starling-") as temporary:
    main(pathlib.Path(temporary))
checks.end()
