"""How a host becomes a satellite and stays linked: joins, restarts, failover, a proxy, removals and copies."""
import contextlib
import json
import pathlib
import select
import signal
import socket
import socketserver
import stat
import subprocess
import sys
import threading

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

checks = Checks()


class Tunnel(socketserver.BaseRequestHandler):
    """An HTTP proxy that takes every host name for that of the first office."""
    targets = []

    def handle(self):
        self.targets.append(self.request.recv(4096).split()[1].decode())
        with contextlib.suppress(OSError), socket.create_connection((office.address, 7381)) as far:
            self.request.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
            other = {self.request: far, far: self.request}
            while data := (source := select.select(other, [], [])[0][0]).recv(65536):
                other[source].sendall(data)


def receives(shop, member):
    price = str(member.time_ms()).encode()
    member.redis("SET", "price:1", price)
    wait_until(lambda: shop.redis("GET", "price:1") == price, 60, f"the price of {member.name} on {shop.name}")


def refusal_of(host, *words):
    done = host.cli("join", *words)
    equal(done.returncode, 2, f"the exit code after {done.stdout}{done.stderr}")
    return done.stderr


def joins():
    shop.start().wait_ready()
    invitation = office.satellite_invitation("shops")
    with checks.case("a member and a host with keys are refused, and so is a damaged invitation"):
        contains(refusal_of(second, invitation), "member of a cluster")
        shop.redis("SET", "price:1", "old")
        contains(refusal_of(shop, invitation), "holds data")
        contains(refusal_of(shop, invitation.replace("@", "x@")), "starling satellites invite")
        shop.stop()
        shop.start(peers__join=invitation)
        wait_until(lambda: not shop.is_running(), 30, "the exit")
        equal(shop.exit_code(), 78)
    with checks.case("a revoked invitation is refused with its reason, and changes nothing"):
        shop.start(peers__join="").wait_ready().redis("DEL", "price:1")
        revoked = office.satellite_invitation("shops")
        office.cli("satellites", "invite", "--revoke", revoked, check=True)
        cluster.wait_equal([office.name, second.name])
        contains(refusal_of(shop, revoked), "the invitation was revoked", "starling satellites invite")
        assert not shop.status().get("satellite")
    with checks.case("an emptied host joins by command, and its delete does not hide the office's older value"):
        joined = json.loads(shop.cli("join", invitation, "--json", check=True).stdout)
        equal((joined["satellite"], joined["scope"], joined["changed"]), (shop.name, "shops", True))
        equal(shop.redis("GET", "price:1"), b"first")
        receives(shop, second)
    with checks.case("a repeated join changes nothing, and an invitation for a member is refused"):
        contains(shop.cli("join", invitation, check=True).stdout, "already a satellite")
        contains(refusal_of(shop, office.satellite_invitation("shops")), "this satellite's name")
        receives(shop, office)
        contains(refusal_of(shop, office.invitation()), "is for a member")
    with checks.case("a satellite has no peer port, keeps its secret private, and is on no roster"):
        equal([line for line in shop.run("ss", "-Hlntu").stdout.splitlines() if shop.peer_address in line], [])
        equal(stat.S_IMODE((shop.data_dir / "satellite").stat().st_mode), 0o600)
        assert invitation not in shop.log() + office.log()
        equal(office.status()["roster_members"], 2)
    return invitation


def outages(invitation):
    with checks.case("a satellite applies the conflict rules of its scope"):
        office.cli("conflicts", "rules", "add", "max", "--prefix", "price:top", check=True)
        cluster.wait_equal([office.name, second.name])
        cluster.partition([office.name], [second.name])
        office.redis("SET", "price:top", 9)
        second.redis("SET", "price:top", 3)
        cluster.heal()
        cluster.wait_equal([office.name, second.name])
        shop.cli("check", "--within", "60s", check=True)
        equal(shop.redis("GET", "price:top"), b"9")
    with checks.case("a satellite fails over to the second office"):
        equal(shop.wait_satellite()["upstream"], office.name)
        office.kill()
        receives(shop, second)
        equal(shop.wait_satellite()["upstream"], second.name)
    with checks.case("without any office, a satellite restarts with its data and rules, and an unattended host boots"):
        price = shop.redis("GET", "price:1")
        second.stop()
        shop.kill()
        equal(shop.start().wait_ready().redis("GET", "price:1"), price)
        equal(shop.redis("GET", "price:top"), b"9")
        kiosk.start(peers__join=invitation, peers__await_join=True, host_id="first").wait_satellite(state="offline", scope=None)
    with checks.case("both link when the offices return"):
        for member in office, second:
            member.start()
        equal(kiosk.wait_satellite()["name"], kiosk.name)
        for satellite in shop, kiosk:
            receives(satellite, office.wait_ready())
    with checks.case("a satellite reaches an address of its own setting through a proxy"):
        with socketserver.ThreadingTCPServer(("127.0.0.1", 3128), Tunnel) as proxy:
            proxy.daemon_threads = True
            threading.Thread(target=proxy.serve_forever, daemon=True).start()
            shop.stop()
            shop.start(peers__upstream=["office.test:7381"], peers__proxy="http://127.0.0.1:3128", peers__use_proxy="always")
            equal(shop.wait_satellite()["upstream_address"], "office.test:7381")
            receives(shop, office)
            equal(set(Tunnel.targets), {"office.test:7381"})
            shop.stop()
            proxy.shutdown()
        shop.write_config()
        shop.start().wait_satellite()


def removals_and_copies(invitation):
    with checks.case("a removed satellite says so and keeps serving, and a new invitation brings it back"):
        office.cli("satellites", "remove", shop.name, "--yes", check=True)
        shop.wait_satellite(refusal="removed")
        assert shop.redis("GET", "price:1")
        shop.cli("join", office.satellite_invitation("shops", "--name", shop.name), check=True)
        receives(shop, office)
        receives(kiosk, office)  # Its image must lack nothing.
    image = kiosk.folder / "image"
    kiosk.stop()
    subprocess.run(["cp", "-a", kiosk.data_dir, image], check=True)
    with checks.case("the same old disk on the same host keeps its name"):
        subprocess.run(["cp", "-a", image, kiosk.folder / "today"], check=True)
        kiosk.start(peers__join=invitation, host_id="first", data_dir=kiosk.folder / "today")
        equal(kiosk.wait_satellite()["name"], kiosk.name)
    with checks.case("a copy on another host enrols under its own name, and downloads nothing again"):
        clone.folder.mkdir(exist_ok=True)
        subprocess.run(["cp", "-a", image, clone.data_dir], check=True)
        clone.start(peers__join=invitation, host_id="second")
        equal(clone.wait_satellite(state="in_sync", name=clone.name)["records_stored"], 0)
        kiosk.wait_satellite(state="in_sync", name=kiosk.name)
    with checks.case("of two copies that run under one name, the older process is refused"):
        clone.stop()
        subprocess.run(["cp", "-a", image, clone.folder / "twin"], check=True)
        second.stop()
        kiosk.wait_satellite(upstream=office.name)
        clone.start(data_dir=clone.folder / "twin")
        kiosk.wait_satellite(refusal="copied")
        # A later case follows this advice.
        wait_until(lambda: f"starling satellites remove {kiosk.name}" in office.log(), 30, office.log_tail)
        clone.stop()
        kiosk.kill(signal.SIGHUP)
        kiosk.wait_satellite()


def new_invitations():
    def restart_with(invitation):
        enrolments = kiosk.log().count("has enrolled")
        kiosk.stop()
        kiosk.start(peers__join=invitation, host_id="first", data_dir=kiosk.folder / "today")
        return enrolments

    def enrols_with(invitation, name):
        enrolments = restart_with(invitation)
        wait_until(lambda: kiosk.log().count("has enrolled") > enrolments, 60, "the enrolment")
        kiosk.wait_satellite(state="in_sync", name=name)

    with checks.case("a satellite that is still admitted keeps its name when its setting gets a new invitation"):
        enrols_with(office.satellite_invitation("shops"), kiosk.name)
    with checks.case("a removed satellite enrols again with a new invitation in its setting"):
        office.cli("satellites", "remove", kiosk.name, "--yes", check=True)
        enrols_with(office.satellite_invitation("shops", "--name", "kiosk-2"), "kiosk-2")
        office.cli("satellites", "remove", "kiosk-2", "--yes", check=True)
        office.set_scope("kiosks", ["price:"])
        configured = office.satellite_invitation("kiosks")
        enrolments = restart_with(configured)
        wait_until(lambda: kiosk.log().count("has enrolled") > enrolments, 60, "the enrolment")
        kiosk.wait_satellite(state="in_sync", scope="kiosks")
    with checks.case("a linked satellite enrols again by command, and does not go back to the invitation in its setting"):
        kiosk.cli("join", office.satellite_invitation("shops", "--name", "kiosk-3"), check=True)
        enrolments = restart_with(configured)
        kiosk.wait_satellite(state="in_sync", name="kiosk-3")
        receives(kiosk, office)
        equal(kiosk.log().count("has enrolled"), enrolments)


def accidents():
    with checks.case("a satellite that keeps connecting does not fill the member's log"):
        for _ in range(3):
            shop.kill()
            shop.start().wait_satellite()
        # The log folds lines with the same text.
        texts = {line.partition("msg=")[2] for line in office.log().splitlines() if f"has connected from {shop.address}" in line}
        equal(len(texts), 1, texts)
    with checks.case("a satellite whose store cannot be repaired gets advice that keeps its name"):
        shop.stop()
        for manifest in shop.data_dir.glob("MANIFEST-*"):
            manifest.write_bytes(b"x" * manifest.stat().st_size)
        shop.start()
        wait_until(lambda: not shop.is_running(), 30, "the exit")
        contains(shop.log_tail(), "Move everything except the file named satellite")
        (shop.folder / "aside").mkdir()
        for path in set(shop.data_dir.iterdir()) - {shop.data_dir / "satellite"}:
            path.rename(shop.folder / "aside" / path.name)
        shop.start().wait_satellite(state="in_sync", name=shop.name)
        receives(shop, office)


with Cluster(count=2) as cluster:
    office, second = cluster.nodes
    shop, kiosk, clone = (cluster.add(name) for name in ("shop", "kiosk", "clone"))
    checks.nodes = cluster.nodes
    office.redis("SET", "price:1", "first")
    office.set_scope("shops", ["price:", "to:{name}:"], [office, second])
    shared = joins()
    outages(shared)
    removals_and_copies(shared)
    new_invitations()
    accidents()
checks.end()
