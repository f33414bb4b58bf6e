"""Turns members into satellites, as deploy/manual/operations/satellites.md describes it."""
import contextlib
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from contents import contents  # noqa: E402
from procedures import follow  # noqa: E402

PRICES, PRICE_BYTES = 2000, 1000
checks = Checks()


def write_data():
    """Returns what no satellite may keep, by name. Random bytes stay searchable in compressed files."""
    foreign = {name: os.urandom(size) for name, size in
               (("value", 500), ("large value", 8000), ("deleted value", 500), ("old price", 500), ("session", 500), ("field", 500))}
    with office.connect() as connection:
        for first in range(0, PRICES, 100):
            connection.command("MSET", *(word for n in range(first, first + 100) for word in (f"price:{n}", os.urandom(PRICE_BYTES))))
        for command in (("SET", "wages:1", foreign["value"]), ("SET", "wages:2", foreign["large value"]),
                        ("SET", "wages:3", foreign["deleted value"]), ("SET", "price:1", foreign["old price"]),
                        ("HSET", "wages:4", "f", foreign["field"]), ("SET", "price:large", os.urandom(8000)),
                        ("HSET", "price:hash", "f", 1, "g", 2), ("ZADD", "price:zset", 2, "a", 1, "b"), ("RPUSH", "price:list", "x", "y"),
                        ("XADD", "price:stream", "*", "n", 1), ("SET", "price:expiring", "v", "EX", 100_000),
                        ("SELECT", 1), ("SET", "session", foreign["session"])):
            connection.command(*command)
    cluster.wait_equal(members)
    for command in ("DEL", "wages:3", "price:2"), ("SET", "price:1", "new"), ("INCR", "price:counter"), ("HDEL", "price:hash", "g"):
        shop.redis(*command)
    cluster.wait_equal(members)
    return foreign


def secrets_of(node):
    # A member stores a token's id and answer key in its roster, but not the token itself.
    token_id = re.search(r"\b[0-9a-f]{16}\b", office.cli("cluster", "token", "list", check=True).stdout)[0]
    return {"cluster secret": (node.data_dir / "cluster.secret").read_bytes(), "key": (node.data_dir / "node.key").read_bytes(),
            "token": bytes.fromhex(token_id)[::-1], "document": b"satellites/"}


def found_on(node, wanted):
    files = []
    for path in node.data_dir.rglob("*"):
        with contextlib.suppress(FileNotFoundError, IsADirectoryError):
            files.append(path.read_bytes())
    return {name for name, content in wanted.items() if any(content in file for file in files)}


def refusal_of(node, invitation):
    done = node.cli("join", invitation)
    equal(done.returncode, 2, f"the exit code after {done.stdout}{done.stderr}")
    return done.stderr


def check_converted(node, erased):
    equal(node.wait_satellite()["records_stored"], 0)
    equal(contents(node.redis_port, 0), {key: held for key, held in contents(office.redis_port, 0).items() if key.startswith(b"price:")})
    equal(contents(node.redis_port, 1), {})
    equal(found_on(node, erased), set())
    node.cli("node", "verify", check=True)


with Cluster(count=3) as cluster:
    office, shop, till = cluster.nodes
    members = [node.name for node in cluster.nodes]
    stranger = cluster.add("stranger").start()
    checks.nodes = cluster.nodes
    token = office.cli("cluster", "token", "create", check=True).stdout.split()[0]
    office.cli("redis", "STARLING", "TOKEN", "ADD", token, check=True)
    office.set_scope("shops", ["price:"])
    foreign = write_data()
    erased = {node.name: foreign | secrets_of(node) for node in (shop, till)}

    with checks.case("a member is refused until it has handed over its writes"):
        equal(found_on(shop, erased[shop.name]), set(erased[shop.name]))
        contains(refusal_of(shop, office.satellite_invitation("shops")), "starling cluster leave")

    with checks.case("a host that would refuse all writes as a satellite is refused"):
        shop.stop()
        shop.start(resp__ack="2").wait_ready()
        contains(refusal_of(shop, office.satellite_invitation("shops")), 'ack = "durable"')

    with checks.case("a host that has a join token is refused"):
        shop.stop()
        shop.start(peers__token=token).wait_ready()
        contains(refusal_of(shop, office.satellite_invitation("shops")), "has a join token")
        shop.stop()
        shop.write_config()
        shop.start().wait_ready()

    with checks.case("after the leave, a revoked invitation and one from another cluster erase nothing"):
        office.set_scope("outdated", ["price:"], [shop])
        to_itself = office.satellite_invitation("outdated")
        cluster.wait_equal(members)
        shop.redis("SET", "orders:last", "4711")
        left = shop.cli("cluster", "leave", "--yes", check=True)
        contains(left.stdout + left.stderr, "starling join INVITATION")
        revoked = office.satellite_invitation("shops")
        office.cli("satellites", "invite", "--revoke", revoked, check=True)
        contains(refusal_of(shop, revoked), "revoked")
        stranger.wait_ready().set_scope("shops", ["price:"])
        contains(refusal_of(shop, stranger.satellite_invitation("shops")), "not from the cluster that this node has left")
        stranger.stop()
        equal(shop.redis("GET", "wages:1"), foreign["value"])

    with checks.case("an invitation with only the address of the host that has left is not worth trying again"):
        contains(refusal_of(shop, to_itself), "--upstream")

    with checks.case("the member becomes a satellite, downloads nothing again, and has nothing else in its files"):
        cluster.wait_equal([office.name, till.name])
        entries = shop.redis("XRANGE", "price:stream", "-", "+")
        follow({"office": office, "shop": shop}, "satellites.md", "Turn a member into a satellite")
        check_converted(shop, erased[shop.name])
        received = shop.metrics()['starling_peer_bytes_total{direction="in"}']
        print(f"{received:,.0f} bytes received for a scope of {PRICES * PRICE_BYTES:,} bytes")
        assert 0 < received < PRICES * PRICE_BYTES / 20, received
        equal(shop.redis("XRANGE", "price:stream", "-", "+"), entries)
        equal((office.redis("GET", "orders:last"), office.status()["roster_members"]), (b"4711", 2))

    with checks.case("it then follows changes of the keys that it has kept"):
        for command in ("INCR", "price:counter"), ("DEL", "price:3"), ("XADD", "price:stream", "*", "n", 2), ("ZADD", "price:zset", 0, "a"):
            office.redis(*command)
        office.cli("satellites", "wait", "shops", check=True)
        equal([shop.redis(*command) for command in (("GET", "price:counter"), ("GET", "price:3"), ("XLEN", "price:stream"),
                                                    ("ZRANGE", "price:zset", 0, -1))], [b"2", None, 2, [b"a", b"b"]])

    with checks.case("leave warns on the only upstream of a scope, until the scope has another"):
        def is_warned(node):
            return "only upstream of scope shops" in node.cli("cluster", "leave").stderr  # Without --yes, it stays.

        wait_until(lambda: is_warned(office), 30, "the warning", 0.2)
        assert not is_warned(till)
        office.set_scope("shops", ["price:"], [office, till])
        office.cli("satellites", "wait", "shops", check=True)
        assert not is_warned(office)
        office.set_scope("shops", ["price:"])

    with checks.case("leave warns if it cannot tell which member is the upstream of satellites that are away"):
        office.set_scope("kiosks", ["price:"])
        kiosk = cluster.add("kiosk").start().wait_ready()
        kiosk.cli("join", office.satellite_invitation("kiosks"), check=True)
        kiosk.stop()
        office.cli("satellites", "scopes", "set", "kiosks", "--read", "price:", "--local-db", 1, "--upstream", "office.test:7381",
                   "--yes", check=True)
        wait_until(lambda: "may be the only upstream of scope kiosks" in office.cli("cluster", "leave").stderr, 30, "the warning", 0.2)

    with checks.case("leave warns about a satellite that has been away since its scope got another upstream"):
        office.set_scope("kiosks", ["price:"], [till])
        wait_until(lambda: "1 satellite as away" in office.cli("cluster", "leave").stderr, 60, "the warning", 0.2)

    with checks.case("a member that has left converts by its setting, despite crashes, and then serves without an upstream"):
        cluster.wait_equal([office.name, till.name])
        till.cli("cluster", "leave", "--yes", check=True)
        till.stop()
        till.write_config(peers__join=office.satellite_invitation("shops"))
        for sign in "mended", "mended/WHOLE", "moving":
            logged = till.log().count("ready to serve")
            till.start()
            wait_until(lambda: (till.data_dir / sign).exists() or till.log().count("ready to serve") > logged, 60, sign, 0.001)
            till.kill()
            print(f"killed with {sorted(path.name for path in till.data_dir.iterdir() if path.is_dir())}")
        office.set_paused(True)
        equal(till.start().wait_ready().redis("GET", "price:1"), b"new")
        office.set_paused(False)
        check_converted(till, erased[till.name])

    with checks.case("a member that has no space for a copy of its scope downloads it again"), contextlib.ExitStack() as stack:
        shop.stop()
        till.stop()
        small = cluster.add("small")
        subprocess.run(["mount", "--mkdir", "-t", "tmpfs", "-o", "size=200m,mode=700", "none", small.data_dir], check=True)
        stack.callback(subprocess.run, ["umount", "-l", small.data_dir])
        small.start().wait_running().join(office)
        for n in range(100):
            office.redis("SET", f"price:image:{n}", os.urandom(100_000))
        cluster.wait_equal([office.name, small.name])
        small.cli("cluster", "leave", "--yes", check=True)
        small.stop()
        small.start().wait_running()  # The start moves the log of writes into tables, so no space is freed later.
        small.cli("cluster", "leave", "--yes", check=True)  # Waits until a member has confirmed the removal again.
        used_mib = shutil.disk_usage(small.data_dir).used >> 20
        subprocess.run(["mount", "-o", f"remount,size={used_mib + 7}m", small.data_dir], check=True)
        small.cli("join", office.satellite_invitation("shops"), check=True)
        assert small.wait_satellite()["records_stored"] > PRICES
        equal(small.redis("GET", "price:image:99"), office.redis("GET", "price:image:99"))
        equal(found_on(small, foreign), set())

with Cluster(count=3) as cluster:
    checks.nodes = office, shop, till = cluster.nodes
    with checks.case("a former member waits until its upstream has the keys that it has handed over to another member"):
        office.set_scope("shops", ["price:"], more=("--write", "stock:{name}:"))
        invitation = office.satellite_invitation("shops", "--name", "s18")
        cluster.wait_equal()
        cluster.partition([office.name], [shop.name, till.name])
        shop.redis("SET", "stock:s18:tea", 7)
        shop.cli("cluster", "leave", "--yes", check=True)
        shop.stop()
        till.stop()
        cluster.heal()
        shop.start(peers__join=invitation)
        wait_until(lambda: "another member may have newer keys" in shop.cli("doctor").stdout,
                   120, lambda: shop.cli("doctor").stdout, 1)
        till.start().wait_ready()
        wait_until(lambda: shop.cli("check").returncode == 0, 120, lambda: shop.cli("check").stdout, 1)
        cluster.wait_equal([office.name, till.name])
        equal([node.redis("GET", "stock:s18:tea") for node in cluster.nodes], [b"7"] * 3)

    with checks.case("an invitation needs confirmation if its write prefix has keys that a satellite cannot hold"):
        for command in (("HSET", "stock:s19:plain", "f", 1), ("EXPIRE", "stock:s19:plain", 100_000), ("RPUSH", "stock:s190:list", "x")):
            office.redis(*command)
        office.satellite_invitation("shops", "--name", "s19")
        for command in (("RPUSH", "stock:s19:list", "x"), ("XADD", "stock:s19:stream", "*", "n", 1), ("HSET", "stock:s19:hash", "f", 1),
                        ("HEXPIRE", "stock:s19:hash", 100_000, "FIELDS", 1, "f")):
            office.redis(*command)
        done = office.cli("satellites", "invite", "shops", "--name", "s19")
        equal((done.returncode, done.stdout), (2, ""))
        contains(done.stderr, "stock:s19:list", "stock:s19:stream", "stock:s19:hash", "--yes")
        office.satellite_invitation("shops", "--name", "s19", "--yes")

    with checks.case("a scope gains no write prefix with keys that an admitted satellite cannot hold"):
        for key in ("log:s18:list", "log:s180:list", "log:s18.list"):
            office.redis("RPUSH", key, "x")
        office.redis("SET", "log:s18:last", 1)
        change = ("satellites", "scopes", "set", "shops", "--read", "price:", "--local-db", 1, "--upstream", office.peer_address,
                  "--write", "stock:{name}:", "--write", "log:{name}:", "--yes")
        done = office.cli(*change)
        equal((done.returncode, done.stdout), (2, ""))
        assert "log:" not in office.cli("satellites", "scopes", check=True).stdout
        advice = re.search(r"--db 0 redis rename \S+ NEW-KEY", done.stderr)[0]
        office.cli(*shlex.split(advice.replace("NEW-KEY", "old:list")), check=True)
        warning = office.cli(*change, check=True).stderr
        equal(re.findall(r"log:s[\w:.]+", warning), ["log:s180:list"])
        wait_until(lambda: shop.cli("get", "log:s18:last").stdout.strip() == "1", 60, "the download")

    with checks.case("a shared invitation warns about such keys"):
        contains(office.cli("satellites", "invite", "shops", check=True).stderr, "stock:s19:hash", "log:s180:list")

with Cluster(count=2) as cluster:
    checks.nodes = office, shop = cluster.nodes
    with checks.case("a shared invitation accepts the name of a member as soon as that has left"):
        office.set_scope("shops", ["to:{name}:"])
        invitation = office.satellite_invitation("shops")
        cluster.wait_equal()
        shop.cli("cluster", "leave", "--yes", check=True)
        shop.cli("join", invitation, check=True)
        shop.wait_satellite(state="in_sync", name=shop.name)

    with checks.case("both hosts log that an invitation in the settings does not move a satellite"):
        office.set_scope("tills", ["price:"])
        shop.stop()
        shop.start(peers__join=office.satellite_invitation("tills"))
        wait_until(lambda: f"{shop.name} keeps its name and the scope shops" in office.log(), 60, "the warning")
        wait_until(lambda: "[peers] join changes neither" in shop.log(), 60, "the enrolment")

    with checks.case("doctor reports such a satellite until it is moved"):
        advice = f" satellites move {shop.name} tills"  # Doctor puts --addr before it.
        wait_until(lambda: advice in " ".join(office.cli("doctor").stdout.split()), 30, "the finding")
        office.cli("satellites", "move", shop.name, "tills", "--yes", check=True)
        wait_until(lambda: "for another name or scope" not in " ".join(office.cli("doctor").stdout.split()), 30, "its end")
checks.end()
