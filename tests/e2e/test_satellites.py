"""Two offices and their satellites, as an operator runs them with `starling satellites`."""
import contextlib
import json
import pathlib
import shutil
import sys
import tempfile

import redis

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from fast_time import FastTime  # noqa: E402
from node import Node  # noqa: E402

checks = Checks()


def client(node, database=0):
    return redis.Redis(port=node.redis_port, db=database, decode_responses=True)


def refusal(call):
    try:
        call()
    except redis.ResponseError as error:
        return str(error)
    return "it was accepted"


def satellites(member, *words):
    return member.cli("satellites", *words, check=True).stdout


def refused(member, *words):
    done = member.cli("satellites", *words)
    equal(done.returncode, 2, f"the exit code after {done.stdout}{done.stderr}")
    return done.stderr


def listed(member):
    return {one["name"]: one for one in json.loads(satellites(member, "list", "--json"))["satellites"]}


def await_state(member, name, state):
    wait_until(lambda: listed(member).get(name, {}).get("state") == state, 60, lambda: f"{name} {state} in {listed(member)}")


def await_keys(node, *keys):
    def has_them():
        with contextlib.suppress(redis.ConnectionError):  # It is loading a prefix, or restarting.
            return sorted(client(node).keys()) == sorted(keys)

    wait_until(has_them, 60, f"exactly {keys} on {node.name}")


def await_invitation(member, name):
    wait_until(lambda: name in satellites(member, "invite", "--list"), 30, f"the invitation for {name} on {member.name}")


def finding(member):
    findings = json.loads(member.redis("STARLING", "MONITOR", "PASSIVE"))["findings"]
    return next((one for one in findings if one["topic"] == "satellites"), None)


def files_hold(node, text):
    for path in node.data_dir.rglob("*"):
        try:
            if path.suffix in (".log", ".sst", ".blob") and text.encode() in path.read_bytes():
                return True
        except FileNotFoundError:
            return True  # The file that has replaced it may be missing from this listing.
    return False


def first_day(office, shop):
    with checks.case("a cluster without satellites shows nothing about them"):
        assert "satellite" not in office.cli("status").stdout + office.cli("doctor").stdout
        contains(office.cli("satellites", "list", check=True).stderr, "there are no satellites")

    with checks.case("a scope that breaks a rule is refused, with the reason"):
        contains(refused(office, "scopes", "set", "shops", "--read", "to:{name}"), "separator")
        contains(refused(office, "scopes", "set", "shops", "--read", "to:all:", "--read", "to:{name}:"), "can match the same key")
        contains(refused(office, "scopes", "set", "shops", "--read", "p", "--local-db", 0), "cannot be local")
        contains(refused(office, "scopes", "set", "shops", "--read", "p", "--upstream", "office"), "HOST:PORT")
        contains(refused(office, "invite", "shops"), "there is no scope shops")

    with checks.case("a database cannot have both a scope and a maximum TTL"):
        office.cli("kv", "max-ttl", "1d", "--db", 5, "--yes", check=True)
        contains(refused(office, "scopes", "set", "cache", "--read", "p", "--db", 5), "starling kv max-ttl none --db 5")
        office.cli("kv", "max-ttl", "none", "--db", 5, "--yes", check=True)
        satellites(office, "scopes", "set", "cache", "--read", "p", "--db", 5)
        contains(office.cli("kv", "max-ttl", "1d", "--db", 5, "--yes").stderr, "the scope cache")

    with checks.case("a host joins a scope, reads its keys, and is refused all others"):
        client(office).mset({"price:1": "1.99", "to:s17:note": "hello", "to:s170:note": "not yours", "wages:1": "secret"})
        contains(satellites(office, "scopes", "set", "shops", "--read", "price:", "--read", "to:{name}:", "--local-db", 1), "created")
        shop.cli("join", office.satellite_invitation("shops", "--name", "s17"), check=True)
        equal(sorted(client(shop).keys()), ["price:1", "to:s17:note"])
        contains(refusal(lambda: client(shop).get("to:s170:note")), "cannot read")
        contains(refusal(lambda: client(shop).set("price:1", "0")), "satellite")
        client(shop, 1).set("session", "local")
        equal(office.status()["roster_members"], 2)

    with checks.case("after wait, the satellite has values of all types"):
        writes = client(office).pipeline(transaction=False)
        writes.set("price:s", "v", ex=1000).incrby("price:n", 5).hset("price:h", mapping={"f": "1", "g": "2"}).hdel("price:h", "g")
        writes.sadd("price:set", "m").zadd("price:z", {"m": 1.5}).rpush("price:l", "x", "y").xadd("price:x", {"item": "4711"}).execute()
        contains(satellites(office, "wait", "shops"), "1 of 1 satellite confirmed")
        reads = client(shop).pipeline(transaction=False)
        reads.get("price:s").get("price:n").hgetall("price:h").smembers("price:set").zscore("price:z", "m").lrange("price:l", 0, -1)
        equal(reads.execute(), ["v", "5", {"f": "1"}, {"m"}, 1.5, ["x", "y"]])
        equal(client(shop).xrange("price:x")[0][1], {"item": "4711"})
        assert 0 < client(shop).ttl("price:s") <= 1000
        client(office).delete(*(f"price:{name}" for name in ("s", "n", "h", "set", "z", "l", "x")))
        satellites(office, "wait", "shops")
        equal(sorted(client(shop).keys()), ["price:1", "to:s17:note"])

    with checks.case("list, status, doctor, the live views and the metrics count the satellite"):
        row = listed(office)["s17"]
        equal((row["scope"], row["state"], row["member"], row["release"]), ("shops", "in_sync", office.name, shop.status()["version"]))
        wait_until(lambda: "1 satellite: 1 in sync, 0 behind, 0 away" in office.cli("status").stdout, 10, "the count in status")
        contains(office.cli("doctor").stdout, "1 in sync")
        contains(office.cli("check", "--all", check=True).stderr, "1 satellite was not checked")
        contains(satellites(office, "wait", "shops"), "1 of 1")
        contains(office.redis("STARLING", "MONITOR", "PASSIVE").decode(), '"label":"Satellites"')
        metrics = office.metrics()
        equal(metrics['starling_satellites{state="in_sync"}'], 1)
        assert metrics['starling_satellite_bytes_total{direction="out"}'] > 0


def two_offices(cluster, office, second, shop, till, fast_time):
    with checks.case("an invitation works through the other office, and each office lists the other's satellites"):
        office.set_scope("tills", ["price:", "menu:"], [second])
        shared = office.satellite_invitation("tills", "--valid", "forever")
        await_invitation(second, "tills")
        till.cli("join", shared, check=True)
        await_state(office, "till", "in_sync")
        await_state(second, "s17", "in_sync")
        equal((listed(office)["till"]["member"], listed(second)["s17"]["member"]), (second.name, office.name))

    with checks.case("wait does not vouch for the satellites of another office, and its advice works"):
        client(office).set("menu:1", "soup")
        done = office.cli("satellites", "wait", "tills")
        equal(done.returncode, 1)
        contains(done.stdout + done.stderr, f"connected to {second.name}: till", "starling check", "wait tills --here")
        office.cli("check", check=True)
        satellites(second, "wait", "tills", "--here")
        equal(client(till).get("menu:1"), "soup")

    with checks.case("a satellite reads concurrent writes by the cluster's conflict rules"):
        office.cli("conflicts", "rules", "add", "max", "--prefix", "price:top", check=True)
        wait_until(lambda: "price:top" in second.cli("conflicts", "rules", "list").stdout, 30, "the rule on both offices")
        office.cli("node", "freeze", check=True)
        client(office).set("price:top", 9)
        client(second).set("price:top", 3)
        office.cli("node", "thaw", check=True)
        cluster.wait_equal([office.name, second.name])
        wait_until(lambda: client(till).get("price:top") == client(shop).get("price:top") == "9", 60, "the larger value")
        client(office).delete("price:top")

    with checks.case("wait fails for a satellite that does not answer, and names one that is away"):
        client(office).mset({f"price:old:{number}": number for number in range(300)})
        satellites(office, "wait", "shops")
        shop.set_paused(True)
        client(office).set("price:1", "2.49")
        done = office.cli("satellites", "wait", "shops", "--timeout", "1s")
        equal((done.returncode, done.stdout.splitlines()[1]), (1, "still behind: s17"))
        shop.kill()
        fast_time.wait_until(cluster, lambda: listed(second)["s17"]["state"] == "away", 120, "the absence on the other office")
        done = office.cli("satellites", "wait", "shops")
        equal(done.returncode, 1)
        contains(done.stdout, "0 of 1", "away: s17")
        assert listed(second)["s17"]["last_contact_ms"] >= 45_000

    with checks.case("a satellite that returns follows purged deletes, gets a new prefix and deletes one that it has lost"):
        client(office).delete(*(f"price:old:{number}" for number in range(300)))
        fast_time.wait_until(cluster, lambda: office.status()["counters"]["purged"] >= 300, 300, "the purge")
        change = ("scopes", "set", "shops", "--read", "price:", "--read", "menu:")
        contains(refused(office, *change, "--local-db", 1), "1 satellite will delete all keys under 'to:{name}:'", "--yes")
        contains(refused(office, *change, "--yes"), "--local-db 1")
        satellites(office, *change, "--local-db", 1, "--yes")
        shop.start()
        await_keys(shop.wait_running(), "price:1", "menu:1")
        equal((client(shop).get("price:1"), client(shop, 1).get("session")), ("2.49", "local"))

    with checks.case("a satellite that is moved on another office changes its keys"):
        wait_until(lambda: "'price:' 'menu:'" in satellites(second, "scopes").partition("tills")[0], 30, "the change on both offices")
        secret = "Zq7Xw2Kv9Jm4Ty6B"  # Compression finds no repeats in it.
        client(office).set("menu:secret", secret)
        await_keys(shop, "price:1", "menu:1", "menu:secret")
        wait_until(lambda: files_hold(shop, secret), 30, "the value in the store's files")
        second.set_scope("notes", ["to:{name}:"], [office])
        contains(refused(second, "move", "s17", "notes"), "s17 will delete all keys under 'price:', 'menu:'")
        satellites(second, "move", "s17", "notes", "--yes")
        await_keys(shop, "to:s17:note")
        equal(listed(office)["s17"]["scope"], "notes")
        wait_until(lambda: not files_hold(shop, secret), 120, "the end of the old scope in the store's files")
        client(office).delete("menu:secret")

    with checks.case("a removal reaches the satellite's own office, and --expel revokes the shared invitation"):
        contains(refused(office, "remove", "till"), "--yes")
        contains(satellites(office, "remove", "till", "--yes"), "still admits hosts")
        counts = office.status()
        equal(sum(counts[f"satellites_{state}"] for state in ("in_sync", "behind", "away")), 1)
        till.wait_satellite(refusal="removed")
        equal((listed(second)["till"]["state"], second.status()["satellite_links"]), ("removed", 0))
        equal(client(till).get("menu:1"), "soup")
        contains(satellites(second, "remove", "till", "--expel", "--yes"), "was revoked")
        contains(till.cli("join", shared).stderr, "revoked")


def accidents(cluster, office, second, shop, till, spare):
    with checks.case("doctor reports a name that two hosts have claimed, and its advice works"):
        office.set_scope("kiosks", ["price:"])
        first = office.satellite_invitation("kiosks", "--name", "twin")
        office.set_scope("kiosks", ["price:"], [second])
        other = office.satellite_invitation("kiosks", "--name", "twin")
        wait_until(lambda: satellites(second, "invite", "--list").count("twin") == 2, 30, "both invitations")
        # cluster.partition() refuses, because it could not cut the satellites' links. These must stay.
        Node.block(office, [second.address])
        Node.block(second, [office.address])
        spare.cli("join", first, check=True)
        till.cli("join", other, check=True)
        cluster.heal()
        wait_until(lambda: finding(second)["level"] == "warning" and "twin" in finding(second)["text"], 90, "the finding")
        contains(second.cli("doctor").stdout, "the later one is refused", "satellites remove twin")
        till.wait_satellite(refusal="name_taken")
        satellites(second, "remove", "twin", "--yes")
        for host in (spare, till):
            host.wait_satellite(upstream=None)
            host.cli("join", second.satellite_invitation("kiosks", "--name", f"{host.name}-2"), check=True)
        wait_until(lambda: finding(second)["text"].startswith("3 in sync"), 60, lambda: finding(second))

    with checks.case("neither diff nor a log shows an invitation or the values of the documents"):
        second.cli("node", "freeze", check=True)
        invitation = satellites(office, "invite", "shops", "--name", "later")
        _, entries = office.diff(second.name, "--values")
        second.cli("node", "thaw", check=True)
        assert any(key.startswith(b"satellites/invitation/") for key in entries), entries
        assert '"value' not in json.dumps(list(entries.values())), entries
        assert invitation.partition("@")[0] not in office.log()

    with checks.case("expelling a member revokes all invitations, and its satellites are away"):
        office.cli("cluster", "forget", second.name, "--expel", "--yes", check=True)
        wait_until(lambda: not satellites(office, "invite", "--list"), 30, "the end of the invitations")
        await_state(office, "spare-2", "away")
        satellites(office, "invite", "shops", "--name", "later")
        contains(satellites(office, "invite", "--list"), "later")

    with checks.case("a restore revokes all invitations, and a satellite follows the older scope once that is set again"):
        office.cli("backup", "create", office.folder / "backup", check=True)
        office.set_scope("notes", ["menu:"])
        await_keys(shop, "menu:1")
        office.stop()
        shutil.rmtree(office.data_dir)
        office.run(cluster.binary("starlingd"), "restore", office.folder / "backup", "--config", office.config_path)
        office.start().wait_running().cli("node", "adopt", "--yes", check=True)
        equal(satellites(office.wait_ready(), "invite", "--list"), "")
        wait_until(lambda: "starling satellites scopes set" in shop.cli("doctor").stdout, 60, "the satellite's advice")
        office.set_scope("notes", ["to:{name}:"])
        await_keys(shop, "to:s17:note")


def main(folder):
    fast_time = FastTime(folder)
    with Cluster(folder / "c", 2, {"keep_deletes": "0s"}, wrapper=fast_time.wrapper) as cluster:
        office, second = cluster.nodes
        shop, till, spare = hosts = [cluster.add(name) for name in ("shop", "till", "spare")]
        checks.nodes = cluster.nodes
        for host in hosts:
            host.start()
        cluster.wait_ready()
        first_day(office, shop)
        two_offices(cluster, office, second, shop, till, fast_time)
        accidents(cluster, office, second, shop, till, spare)


with tempfile.TemporaryDirectory(prefix="starling-") as temporary:
    main(pathlib.Path(temporary))
checks.end()
