"""The members' side of satellites: the advice of `starling satellites`, thefts, hosts without a disk, and voters."""
import json
import pathlib
import re
import shutil
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from fast_time import FastTime  # noqa: E402
from voting import advice, all_follow, approve, ask, begin, says  # noqa: E402

checks = Checks()


def listed(member):
    return {one["name"]: one for one in json.loads(says(member, "satellites list --json"))["satellites"]}


def admitted(member):
    return sorted(name for name, one in listed(member).items() if one["state"] != "removed")


def finding(member):
    return next((one for one in ask(member, "MONITOR", "PASSIVE")["findings"] if one["topic"] == "satellites"), {})


def follow(member, text, *options):
    """Runs the last command that `text` names."""
    return says(member, " ".join([re.findall(r"starling ([-a-z0-9 ]+)", text)[-1], *options]))


def refusals():
    with checks.case("a scope in which a name could reach unrelated keys is refused"):
        contains(says(office, "satellites scopes set shops --read '{name}:'", 2), "unrelated keys", "'to:{name}:'")
        office.set_scope("shops", ["price:", "to:{name}:"])

    with checks.case("an unknown scope, satellite or invitation is refused with the command that lists them"):
        contains(follow(office, says(office, "satellites invite none", 2).splitlines()[0]), "shops")
        contains(follow(office, says(office, "satellites move none shops", 2).splitlines()[0]), "no satellites")
        contains(follow(office, says(office, "satellites invite --revoke 0123456789abcdef", 2).splitlines()[0]), "no open")

    with checks.case("doctor reports a scope and a maximum TTL that two members have set concurrently, and its advice works"):
        cluster.wait_equal(members)
        cluster.partition([office.name], [second.name, third.name])
        says(second, "kv max-ttl 1d --db 5 --yes")
        says(office, "satellites scopes set cache --read p --db 5")
        cluster.heal()
        for member in (office, second):
            wait_until(lambda: finding(member).get("level") == "failure", 90, f"the finding on {member.name}")
        contains(office.cli("doctor").stdout, "database 5 has a maximum TTL, although the scope cache uses it")
        follow(office, finding(office)["fix"], "--yes")
        wait_until(lambda: not finding(office), 30, "the end of the finding")


def thefts():
    with checks.case("a shared invitation cannot claim the name of a member"):
        shared = office.satellite_invitation("shops", "--valid", "forever")
        till.start(name=second.name).wait_running()
        contains(says(till, f"join {shared}", 2), "name")
        till.stop()
        till.start(name="till").wait_running()

    with checks.case("list shows each host's invitation, and remove --expel names the other hosts that have used it"):
        for host in (shop, till):
            says(host, f"join {shared}")
        invitation = json.loads(says(office, "satellites invite --list --json"))["invitations"][0]["id"]
        equal(says(office, "satellites list").count(invitation), 2)
        contains(says(office, "satellites remove till --expel --yes"), f"{invitation} was revoked", "also admitted shop;")

    with checks.case("the advice for a name that was removed, or is in use, admits a host under it"):
        again = follow(office, says(office, "satellites move till shops", 2).splitlines()[0]).split()[0]
        says(till, f"join {again}")
        follow(office, says(office, "satellites invite shops --name till", 2).splitlines()[0], "--yes")
        says(office, "satellites invite shops --name till")

    with checks.case("after a removal without --expel, the advice revokes the shared invitation"):
        office.set_scope("tills", ["price:"])
        says(till, f"join {office.satellite_invitation('tills')}")
        name = next(name for name in admitted(office) if name != "shop")
        contains(follow(office, says(office, f"satellites remove {name} --yes").splitlines()[0]), "was revoked")
        assert "tills" not in says(office, "satellites invite --list")

    with checks.case("remove --expel revokes the invitation that has replaced the first one in a host's settings"):
        for _ in range(2):
            till.stop()
            enrolments = till.log().count("has enrolled")
            held = office.satellite_invitation("tills", "--valid", "forever")
            till.start(peers__join=held)
            wait_until(lambda: till.log().count("has enrolled") > enrolments, 60, "the enrolment")
            name = till.wait_satellite()["name"]
        says(office, f"satellites remove {name} --expel --yes")
        till.stop()
        shutil.rmtree(till.data_dir)
        till.start(peers__join="").wait_running()
        contains(says(till, f"join {held}", 2), "revoked")


def diskless():
    with checks.case("with --forget-after, a host stays while it is linked, and its name is free some time after its last link"):
        contains(says(office, "satellites scopes set kiosks --read price: --forget-after 30s", 2), "1 minute")
        says(office, "satellites scopes set kiosks --read 'kiosk:{name}:' --forget-after 1m")
        contains(says(office, "satellites scopes"), "1 min")
        till.stop()
        shutil.rmtree(till.data_dir)
        shared = office.satellite_invitation("kiosks", "--valid", "forever")
        till.start(name="kiosk", peers__join=shared).wait_satellite()
        fast_time.sleep(cluster, 125)
        equal((admitted(office), admitted(third)), (["kiosk", "shop"],) * 2)
        till.stop()
        shutil.rmtree(till.data_dir)
        fast_time.wait_until(cluster, lambda: admitted(office) == admitted(third) == ["shop"], 200, "the end of kiosk")
        till.start().wait_satellite(state="in_sync", name="kiosk")
        till.stop()

    with checks.case("a forgotten host that has kept its disk enrols again with the same invitation"):
        fast_time.wait_until(cluster, lambda: admitted(office) == ["shop"], 200, "the end of kiosk")
        office.redis("SET", "kiosk:kiosk:note", "new")
        till.start().wait_running()
        wait_until(lambda: "has forgotten this satellite" in till.cli("doctor").stdout, 30, "the advice")
        wait_until(lambda: "may have been forgotten" in finding(office)["text"], 30, "the member's warning")
        contains(str(finding(office)), "--keep-data")
        contains(says(till, f"join {shared}"), "kiosk is now a satellite")
        wait_until(lambda: "may have been forgotten" not in finding(office)["text"], 30, "the end of the warning")
        equal(till.redis("GET", "kiosk:kiosk:note"), b"new")
        till.stop()


def voters():
    def decide(member, line, code):
        proposed = says(member, line, code)
        approve(second, proposed)
        all_follow((office, second, third), advice(proposed).split()[-1])

    with checks.case("with voters, an order that grants access needs the permit for invite"):
        cluster.wait_equal(members)
        begin([office, second, third])
        decide(office, "voters propose --guard invite", 0)
        for order in ("invite shops", "move shop tills --yes", "scopes set more --read p"):
            refusal = says(office, f"satellites {order}", 2)
            contains(refusal, "--permit 'invite'")
        says(office, "satellites remove shop --yes")
        decide(office, advice(refusal), 0)
        says(shop, f"join {office.satellite_invitation('shops', '--name', 'shop')}")

    with checks.case("voters cannot give a scope's database a maximum TTL"):
        contains(says(office, "kv max-ttl 1d --db 5 --yes", 2), "the scope cache")

    with checks.case("an expulsion tells the operator what to do about the satellites, and that works"):
        contains(says(office, f"cluster forget {third.name} --expel --yes"), "starling satellites scopes", "starling satellites list")
        says(office, "satellites scopes")
        for name in admitted(office):
            says(office, f"satellites remove {name} --yes")
        says(shop, f"join {office.satellite_invitation('shops', '--name', 'shop')}")
        office.redis("SET", "to:shop:note", "hello")
        says(office, "satellites wait shops")
        equal(shop.redis("GET", "to:shop:note"), b"hello")


with tempfile.TemporaryDirectory(prefix="starling-") as temporary:
    fast_time = FastTime(pathlib.Path(temporary))
    with Cluster(pathlib.Path(temporary, "c"), 3, wrapper=fast_time.wrapper) as cluster:
        office, second, third = cluster.nodes
        members = [node.name for node in cluster.nodes]
        checks.nodes = cluster.nodes
        refusals()
        shop, till = cluster.add("shop"), cluster.add("till")
        shop.start().wait_running()
        thefts()
        diskless()
        voters()
checks.end()
