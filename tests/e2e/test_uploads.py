"""Follows deploy/manual/operations/uploads.md with an office and its shops. The commands and the consumer are read from the page."""
import contextlib
import json
import pathlib
import shutil
import subprocess
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal, output  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from procedures import code_of, follow  # noqa: E402
from resp import ReplyError  # noqa: E402

PAGE = "uploads.md"
MIB = 1 << 20
checks = Checks()


def order(shop, item="4711"):
    return shop.redis("XADD", "orders", "*", "item", item, "count", 1).decode()


def entries(node, stream="orders"):
    return [{name.decode(): value.decode() for name, value in zip(fields[::2], fields[1::2])}
            for _, fields in node.redis("XRANGE", stream, "-", "+")]


def ids_from(name):
    return [entry["_id"] for entry in entries(office) if entry["_satellite"] == name]


def refusal(node, *words):
    try:
        return f"accepted: {node.redis(*words)}"
    except ReplyError as error:
        return str(error)


def listed(name):
    return next(one for one in json.loads(output(office, 0, "satellites", "list", "--json"))["satellites"] if one["name"] == name)


@contextlib.contextmanager
def office_down():
    office.stop()
    yield
    office.start().wait_healthy()


@contextlib.contextmanager
def consumer():
    code = code_of(PAGE, "Consume the entries", "python", {"redis.Redis(": f"redis.Redis(unix_socket_path='{office.socket_path}', "})
    with subprocess.Popen([sys.executable, "-c", code]) as process:
        try:
            yield
        finally:
            process.kill()


def sending():
    with checks.case("an entry arrives at the office with its sender and its id"):
        follow({"office": office, "shop": shop}, PAGE, "Send entries to a stream")
        first = shop.redis("XRANGE", "orders", "-", "+")[0][0].decode()
        equal(entries(office), [{"item": "4711", "count": "2", "_satellite": "s17", "_id": first}])

    with checks.case("what could never be uploaded is refused, and nothing but XADD changes an outbox"):
        contains(refusal(shop, "XADD", "orders", "*", "_satellite", "s18"), "adds the fields")
        contains(refusal(shop, "XADD", "orders", "9-9", "item", 1), "use *")
        contains(refusal(shop, "XADD", "orders", "*", "item", "v" * MIB), "too large")
        for words in (("DEL", "orders"), ("XTRIM", "orders", "MAXLEN", 0), ("EXPIRE", "orders", 1), ("SET", "alarms", 1),
                      ("XGROUP", "CREATE", "orders", "g", 0), ("EVAL", "return redis.call('del', 'orders')", 0)):
            contains(refusal(shop, *words), "NOPERM", "only XADD")
        contains(refusal(shop, "XADD", "other", "*", "item", 1), "NOPERM")
        shop.redis("XADD", "orders", "MAXLEN", 0, "*", "item", "4711", "count", 1)
        equal(shop.redis("XLEN", "orders"), 2)

    with checks.case("WAIT returns once the office has the largest entry"):
        with shop.connect(60) as till:
            till.command("XADD", "alarms", "*", "photo", "v" * (MIB - 5))
            equal(till.command("WAIT", 1, 0), 1)
        equal(len(entries(office, "alarms")[0]["photo"]), MIB - 5)

    with checks.case("a backlog is visible, survives a crash, and arrives once and in order"):
        before = ids_from("s17")
        with office_down():
            added = [order(shop) for _ in range(601)]
            equal(shop.redis("WAIT", 1, 50), 0)
            contains(output(shop, 0, "status"), "601 entries waiting")
            equal(shop.metrics()["starling_upload_backlog_entries"], 601)
            shop.kill()
            shop.start().wait_ready()
        follow({"office": office, "shop": shop}, PAGE, "Watch the backlog")
        equal(ids_from("s17"), before + added)
        equal((listed("s17")["backlog_entries"], shop.metrics()["starling_upload_backlog_entries"]), (0, 0))

    with checks.case("doctor names a stream that the office cannot write, others continue, and the advice works"):
        office.redis("SET", "alarms", "a string")
        shop.redis("XADD", "alarms", "*", "kind", "fire")
        last = order(shop)
        wait_until(lambda: last in ids_from("s17") and shop.cli("doctor").returncode == 1, 60, "the order and the failure")
        contains(output(shop, 1, "doctor"), "rename or delete it on a member")
        contains(output(shop, 0, "status"), "another type there: 'alarms'")
        office.redis("DEL", "alarms")
        output(shop, 0, "check")
        equal(office.redis("XLEN", "alarms"), 1)

    with checks.case("the consumer books each order once, confirms it to its shop, and empties the stream"):
        orders = entries(office)
        office.redis("XADD", "orders", "*", *(word for field in orders[0].items() for word in field))
        shop.redis("XADD", "orders", "*", "item", "without a count")
        with consumer():
            confirmation = f"to:s17:order:{order(shop)}"
            wait_until(lambda: shop.redis("GET", confirmation) == b"booked", 60, "the confirmation")
        equal((int(office.redis("HGET", "sold", "4711")), office.redis("XLEN", "orders")),
              (sum(int(one["count"]) for one in orders) + 1, 0))

    with checks.case("an image that boots twice sends the entries of both boots"):
        take_image()
        for _ in range(2):
            boot_image()
            added = order(shop)
            output(shop, 0, "check")
            equal(ids_from("s17")[-1], added)


def stock(node):
    return {key: node.redis("HGETALL", key) if node.redis("TYPE", key) == "hash" else node.redis("GET", key)
            for key in node.redis("KEYS", "stock:s17:*")}


def owning():
    with checks.case("a shop takes over what the office has put under its prefix, and the office mirrors its writes"):
        office.redis("HSET", "stock:s17:shelf", "4711", 30)
        follow({"office": office, "shop": shop}, PAGE, "Own a prefix")
        equal(office.redis("HGET", "stock:s17:shelf", "4711"), b"42")

    with checks.case("only the shop writes its prefix, and only what it can upload"):
        for words in (("SET", "stock:s17:a", 1), ("RENAME", "sold", "stock:s17:a"), ("DEL", "stock:s17:shelf"), ("FLUSHDB",),
                      ("EVAL", "return redis.call('incr', 'stock:s17:a')", 0)):
            contains(refusal(office, *words), "NOPERM only the satellite s17 can write")
        office.redis("SET", "stock:s170:a", 1)
        contains(refusal(shop, "SET", "stock:s170:a", 2), "NOPERM")
        contains(refusal(shop, "GET", "stock:s170:a"), "NOPERM")
        for words in (("LPUSH", "stock:s17:a", 1), ("XADD", "stock:s17:a", "*", "a", 1), ("SET", "stock:s17:" + "k" * 250, 1),
                      ("HEXPIRE", "stock:s17:shelf", 60, "FIELDS", 1, "4711")):
            contains(refusal(shop, *words), "could not upload")
        shop.redis("HSET", "stock:s17:photos", "shelf", "v" * MIB)
        equal((shop.redis("WAIT", 1, 0), office.redis("HSTRLEN", "stock:s17:photos", "shelf")), (1, MIB))

    with checks.case("changes survive an outage and a crash, and WAIT covers them"):
        shop.redis("MSET", "stock:s17:a", 1, "stock:s17:b", 2)
        equal(shop.redis("WAIT", 1, 0), 1)
        equal(stock(office), stock(shop))
        with office_down():
            shop.redis("DEL", "stock:s17:a")
            shop.redis("HINCRBY", "stock:s17:shelf", "4711", -1)
            contains(output(shop, 0, "status"), "2 keys waiting")
            shop.kill()
            contains(output(shop.start().wait_ready(), 0, "status"), "not compared yet")
        output(shop, 0, "check")
        equal(stock(office), stock(shop))
        equal(office.redis("HGET", "stock:s17:shelf", "4711"), b"41")


def old_disk():
    with checks.case("an old disk erases nothing, and doctor's advice brings back the office's copy"):
        take_image()
        shop.redis("SET", "stock:s17:newer", 1)
        output(shop, 0, "check")
        expected = stock(office)
        boot_image()
        contains(output(shop, 1, "check"), "older than the members' copy")
        contains(output(shop, 1, "doctor"), "except the file named satellite")
        shop.stop()
        subprocess.run(f"find {shop.data_dir} -mindepth 1 ! -name satellite -delete", shell=True, check=True)
        output(shop.start().wait_ready(), 0, "check")
        equal((stock(office), stock(shop)), (expected, expected))

    with checks.case("with --keep-data, an old disk wins"):
        boot_image()
        output(office, 0, "satellites", "remove", "s17", "--yes")
        output(shop, 0, "join", "--keep-data", office.satellite_invitation("shops", "--name", "s17"))
        output(shop, 0, "check")
        equal((stock(office), office.redis("EXISTS", "stock:s17:newer")), (stock(shop), 0))


def take_image():
    shop.stop()
    shutil.rmtree(shop.folder / "image", ignore_errors=True)
    shutil.copytree(shop.data_dir, shop.folder / "image")
    shop.start().wait_ready()


def boot_image():
    shop.stop()
    subprocess.run(f"find {shop.data_dir} -mindepth 1 -delete && cp -a {shop.folder}/image/. {shop.data_dir}", shell=True, check=True)
    shop.start().wait_ready()


def accidents():
    with checks.case("after a restore, the office gets what the backup lacks, also from a newer satellite"):
        office.cli("backup", "create", office.folder / "backup", check=True)
        output(newer.start().wait_ready(), 0, "join", office.satellite_invitation("shops", "--name", "s18"))
        in_backup = ids_from("s17")
        shop.redis("DEL", "stock:s17:b")
        newer.redis("SET", "stock:s18:a", 1)
        delivered = {host: order(host) for host in (shop, newer)}
        for host in delivered:
            output(host, 0, "check")
        office.stop()
        waiting = order(newer)
        shutil.rmtree(office.data_dir)
        restored = office.run(cluster.binary("starlingd"), "restore", office.folder / "backup", "--config", office.config_path)
        contains(restored.stderr, "removed after this backup is admitted again")
        contains(output(newer, 2, "join", office.start().wait_ready().satellite_invitation("shops")), "--keep-data")
        follow({"office": office, "shop": newer}, PAGE, "Restore the office")
        equal(ids_from("s18"), [delivered[newer], waiting])
        output(shop, 0, "check", "--within", "2m")
        equal(ids_from("s17"), [*in_backup, delivered[shop]])
        equal((stock(office), office.redis("GET", "stock:s18:a")), (stock(shop), b"1"))

    with checks.case("remove shows the last known backlog and asks, and a new host takes over the name"):
        expected = stock(shop)
        shop.stop()
        contains(output(office, 2, "satellites", "remove", "s17"), "last uploaded", "backlog of 0 entries", "--yes")
        follow({"office": office, "new-shop": spare}, PAGE, "Replace a shop's host")
        added = order(spare)
        output(spare, 0, "check")
        equal((ids_from("s17")[-1], stock(spare), stock(office)), (added, expected, expected))

    with checks.case("a satellite leaves only after it has uploaded its backlog"):
        with office_down():
            last = order(spare)
            spare.redis("SET", "stock:s17:last", 1)
            contains(output(spare, 1, "cluster", "leave", "--yes", "--timeout", "1s"), "has not left", "1 entry and 1 key")
        follow({"shop": spare}, PAGE, "Retire a shop")
        equal((ids_from("s17")[-1], listed("s17")["state"]), (last, "removed"))
        equal(office.redis("DEL", "stock:s17:last"), 1)
        contains(refusal(spare, "XADD", "orders", "*", "item", 1), "has left")


with Cluster(count=1) as cluster:
    office, shop, newer, spare = cluster.nodes[0], cluster.add("shop"), cluster.add("newer"), cluster.add("spare")
    checks.nodes = [office, shop]
    sending()
    owning()
    old_disk()
    accidents()

with Cluster(count=1) as cluster, checks.case("on the head-office page, prices flow down, and orders and stock flow up"):
    office, shop, other = cluster.nodes[0], cluster.add("shop"), cluster.add("other")
    checks.nodes = [office, shop]
    follow({"office": office, "shop-1": shop}, "head-office.md", "Add a shop as a satellite")
    equal((len(ids_from("s17")), office.redis("HGET", "stock:s17:shelf", "4711")), (1, b"10"))
    output(other.start().wait_ready(), 0, "join", office.satellite_invitation("shops", "--name", "s18"))
    equal(other.redis("KEYS", "*"), [b"price:4711"])


def moved_disk(shop, write):
    """The shop writes while it is offline, and its disk goes into another host. Returns what it has written."""
    office.set_scope("shops", ["price:"], more=("--send", "orders", "--write", "stock:{name}:"))
    shared = office.satellite_invitation("shops")
    shop.start(peers__join=shared, host_id="old").wait_satellite()
    output(shop, 0, "check")
    with office_down():
        waiting = write()
        shop.stop()
    shop.write_config(peers__join=shared, host_id="new", name="spare")
    for _ in range(2):  # Only the first start sees the move.
        shop.stop()
        shop.start().wait_ready()
        contains(output(shop, 1, "doctor"), "not enrolled", "satellites remove shop", "--name shop", "--keep-data")
    output(office, 0, "satellites", "remove", "shop", "--yes")
    output(shop, 0, "join", "--keep-data", office.satellite_invitation("shops", "--name", "shop"))
    output(shop, 0, "check")
    return waiting


with Cluster(count=1) as cluster, checks.case("a disk that is moved to another host does not upload its backlog under that host's name"):
    checks.nodes = office, shop = cluster.nodes[0], cluster.add("shop")
    waiting = moved_disk(shop, lambda: order(shop))
    equal((ids_from("shop"), ids_from("spare")), ([waiting], []))

with Cluster(count=1) as cluster:
    checks.nodes = office, shop = cluster.nodes[0], cluster.add("shop")
    with checks.case("nor does it give up the unsent changes of its write prefix"):
        moved_disk(shop, lambda: shop.redis("SET", "stock:shop:a", 1))
        equal(office.redis("GET", "stock:shop:a"), b"1")
    with checks.case("an import at the office leaves out the keys of satellites, and goes on"):
        office.redis("MSET", *(word for number in range(3000) for word in (f"user:{number}", 1)))
        output(office, 0, "kv", "export", office.folder / "export")
        office.redis("DEL", *office.redis("KEYS", "user:*"))
        contains(output(office, 1, "kv", "import", office.folder / "export"), "stock:shop:a", "only the satellite shop")
        equal(len(office.redis("KEYS", "user:*")), 3000)

with Cluster(count=1, settings={"resp.value_max": "2MiB"}) as cluster:
    checks.nodes = office, shop = cluster.nodes[0], cluster.add("shop")
    with checks.case("a value that is too large stops the download of a write prefix, and doctor's advice completes it"):
        office.set_scope("shops", ["price:"], more=("--write", "stock:{name}:"))
        office.redis("SET", "stock:s17:count", 7)
        office.redis("SET", "stock:s17:photo", "v" * (MIB + 1))
        invitation = office.satellite_invitation("shops", "--name", "s17")
        contains(output(shop.start().wait_ready(), 2, "join", invitation), "a value above 1 MiB", "starling doctor")
        contains(refusal(shop, "GET", "stock:s17:count"), "LOADING")
        contains(output(shop, 1, "doctor"), "starling status names the key", "starling satellites remove NAME", "rename",
                 "starling satellites invite SCOPE --name NAME", "starling join --keep-data INVITATION here")
        contains(shop.cli("status").stdout, "'stock:s17:photo'")
        output(office, 0, "satellites", "remove", "s17", "--yes")
        wait_until(lambda: "accepted" in refusal(office, "RENAME", "stock:s17:photo", "photo"), 30, "the release of the prefix")
        output(shop, 0, "join", "--keep-data", office.satellite_invitation("shops", "--name", "s17"))
        output(shop, 0, "check")
        equal([stock(shop), stock(office)], [{b"stock:s17:count": b"7"}] * 2)
        equal(office.redis("STRLEN", "photo"), MIB + 1)
checks.end()
