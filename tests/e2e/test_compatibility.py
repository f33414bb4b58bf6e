"""The current programs can use the data directories, backup and export file that release 0.4.0 wrote, and the files of 0.5.0.

See the READMEs of tests/golden/release-0.*. The daemons run at fixed dates, so the result does not depend on today's date.
"""
import contextlib
import datetime
import json
import pathlib
import shutil
import sys
import tarfile
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from checks import Checks, check_tree, contains, equal  # noqa: E402
from cluster import Cluster, copy_unnoticed  # noqa: E402
from contents import contents  # noqa: E402
from shifted_clock import SECOND_NS, Clock  # noqa: E402
from side_by_side import side_by_side  # noqa: E402
from support import wait_until  # noqa: E402
from voting import await_rules, followed, says  # noqa: E402

SAME_HOUR, YEARS_LATER = "2027-01-01 12:20Z", "2040-01-01 12:20Z"
END = 7_258_118_400_000  # The year 2200, in ms.
BINARY = bytes(range(256))
BLOB = BINARY * 20
DATABASE_0 = {
    b"string": (b"v", -1), b"empty": (b"", -1), BINARY: (BINARY, -1), b"blob": (BLOB, END), b"price:tea": (b"3", -1),
    b"overwritten": (b"new", -1), b"retyped": (b"new", -1), b"expiring": (b"v", END), b"persisted": (b"v", -1),
    b"bits": (b"\x00\x40", -1), b"counter": (b"12", END), b"float": (b"1.75", -1), b"reset": (b"1", -1),
    b"conflict": (b"winner", -1), b"max:level": (b"9", -1),
    b"hash": ({BINARY: (BLOB, -1), b"expiring": (b"v", END - 1), b"counter": (b"7", END - 1)}, END),
    b"set": ({BINARY, *(b"%d" % number for number in range(600))}, END),
    b"zset": ([(b"low", float("-inf")), (BINARY, 0.1), (b"sum", 8)], END),
    b"geo": ([(b"Palermo", 3479099956230698)], -1),
    b"list": ([b"a", b"b", BINARY, b"b", b"c"], END),
    b"stream": ([[b"n", b"%d" % number] for number in (2, 3, 4, 5)], END)}
DATABASE_15 = {b"string": (b"in 15", -1), b"hash": ({b"f": (b"v", -1)}, -1)}
UNSENT = {b"unsent": (BLOB, -1)}
NEW_WRITES = [("APPEND", "string", "2"), ("INCR", "counter"), ("SET", "max:level", 1), ("HDEL", "hash", BINARY),
              ("HINCRBY", "hash", "counter", 1), ("SREM", "set", *range(600)), ("ZINCRBY", "zset", -8, "sum"),
              ("LPUSH", "list", "new"), ("XTRIM", "stream", "MAXLEN", 0), ("XADD", "stream", "*", "n", 6)]
AFTER_NEW_WRITES = {
    b"string": (b"v2", -1), b"counter": (b"13", END), b"max:level": (b"1", -1), b"set": ({BINARY}, END),
    b"hash": ({b"expiring": (b"v", END - 1), b"counter": (b"8", END - 1)}, END),
    b"zset": ([(b"low", float("-inf")), (b"sum", 0), (BINARY, 0.1)], END),
    b"list": ([b"new", b"a", b"b", BINARY, b"b", b"c"], END), b"stream": ([[b"n", b"6"]], END)}

# Release 0.5.
SAME_DAY = "2027-02-01 18:00Z"
MIRRORED = {b"price:tea": (b"3", -1), b"price:blob": (BLOB, -1), b"price:counter": (b"5", -1),
            b"price:hash": ({b"f": (b"v", -1)}, END), b"to:s17:note": (b"hello", -1)}
NOT_MIRRORED = {b"wages": (b"private", -1), b"last seen": (b"2", END)}
OWNED = {b"stock:s17:shelf": ({b"tea": (b"9", -1), b"milk": (b"4", -1)}, -1), b"stock:s17:open": (b"yes", END)}
STUBS_BYTES_MAX = 200_000  # A quarter of the values that they replace.
checks = Checks()


@contextlib.contextmanager
def hosts(count, date, host_id="original"):
    """Yields nodes that have not been started yet."""
    clock.set_ahead(int(datetime.datetime.fromisoformat(date).timestamp() - time.time()) * SECOND_NS)
    with Cluster(scratch / "cluster", 0, {"host_id": host_id}, wrapper=clock.wrapper()) as cluster:
        checks.nodes = cluster.nodes
        yield [cluster.add() for _ in range(count)]


def check_data(node, changes=None):
    for database, expected in (0, DATABASE_0 | (changes or {})), (15, DATABASE_15):
        found = contents(node.redis_port, database)
        for key in found.keys() | expected.keys():
            equal(found.get(key), expected.get(key), f"{key} in database {database} of {node.name}")
    wait_until(lambda: node.status()["root"], 60, f"a root on {node.name}")
    says(node, "node verify")


def check_rules(node):
    await_rules(node, ["FLEET"], ["max:"], [1])
    assert followed(node), f"{node.name} has lost the voters' decision"


def check_history(node):
    contains(says(node, "conflicts show conflict"), "loser")
    contains(says(node, "history points"), "before", "exact")
    contains(says(node, "get deleted --at before"), "old")
    assert "erase me" not in node.cli("get", "secret", "--at", "before").stdout


def read_group(node, start):
    [[_, entries]] = node.redis("XREADGROUP", "GROUP", "group", "worker", "STREAMS", "stream", start)
    return [int(number) for _, (_, number) in entries]


def write_and_join(node, changes=None, **settings):
    """Writes on top of the old data and adds an empty node, which joins by invitation unless it has `settings`."""
    for command in NEW_WRITES:
        node.redis(*command)
    fresh = node.cluster.add("fresh").start(**settings).wait_ready()
    if not settings:
        fresh.join(node)
    node.cluster.wait_equal()
    for one in node.cluster.nodes:
        check_data(one, AFTER_NEW_WRITES | (changes or {}))


def upgrade_in_place(a, b, c):
    with checks.case("each store opens with all its data and rules, without a peer to repair it"):
        for node in c, b, a:
            a.cluster.stop()
            copy_unnoticed(kept / node.name, node.data_dir)
            check_data(node.start().wait_ready(), UNSENT if node is a else None)
            check_rules(node)
    with checks.case("the conflict journal, history, restore point and erasure are intact"):
        check_history(a)
    with checks.case("old evidence and reports verify, and the witness can still prove its anchor"):
        says(a, f"audit report verify {kept}/report.json")
        (scratch / "evidence").write_text(a.cli("audit", "evidence", "--prefix", "price:", check=True).stdout)
        for directory in kept, scratch:
            contains(says(a, f"audit evidence verify {directory}/evidence"), "2027-01-01T12:0", "has 1 value")
    with checks.case("the members reconnect under their old ids and receive the unsent write"):
        b.start()
        c.start()
        statuses = a.cluster.wait_ready().wait_linked().wait_equal()
        equal([status["roster_members"] for status in statuses], [3, 3, 3])
        check_data(c, UNSENT)
    with checks.case("the consumer group has its pending entry and its position"):
        equal((read_group(a, 0), read_group(a, ">")), ([3], [4, 5]))
    with checks.case("undo, rescue and new writes replicate, also to a node that joins with the old token"):
        for key in "overwritten", "deleted hash":
            says(a, f"history undo '{key}' --since before --yes")
        says(c, "conflicts rescue apply rescued --yes")
        recovered = {b"overwritten": (BLOB[::-1], -1), b"deleted hash": ({b"f": (b"old", -1)}, -1), b"rescued": (b"from edge-c", -1)}
        write_and_join(a, UNSENT | recovered, peers__token_file=kept / "token", peers__seeds=[a.peer_address])


def convert_to_satellite(a, b):
    with checks.case("an upgraded member hands over its unsent write, and becomes a satellite without a download"):
        for node in a, b:
            copy_unnoticed(kept / node.name, node.data_dir)
            node.start()
        a.cluster.wait_ready().wait_equal()
        says(b, "satellites scopes set old --read ''")
        says(a, "cluster leave --yes")
        a.cli("join", b.satellite_invitation("old"), check=True)
        equal(a.wait_satellite()["records_stored"], 0)
        equal(contents(a.redis_port, 0), DATABASE_0 | UNSENT)
        for command in NEW_WRITES:
            b.redis(*command)
        says(b, "satellites wait old")
        equal(contents(a.redis_port, 0), DATABASE_0 | UNSENT | AFTER_NEW_WRITES)


def move_to_another_host(node):
    with checks.case("years later and on another host, the store takes a new id and keeps its data"):
        shutil.copytree(kept / node.name, node.data_dir)
        check_data(node.start().wait_ready(), UNSENT)
        check_rules(node)
        equal(node.status()["roster_members"], 4)


def restore_backup(node):
    with checks.case("the backup is restored with its data and rules"):
        node.write_config()
        says(node, f"backup restore {kept}/backup --data-dir {node.data_dir}")
        check_data(node.start().wait_ready())
        check_rules(node)
        # The other members may still run 0.4, and must be able to rejoin.
        assert not (node.data_dir / "cluster.secret").read_bytes().startswith(b"HKDF")
    with checks.case("the restored node starts a new cluster, and still has its history"):
        says(node, "node adopt --yes")  # Until then it counts as behind, and reports its whole history as a gap.
        check_history(node.wait_ready())
        write_and_join(node)


def import_export_file(node):
    with checks.case("the export file is imported, and matches the backup"):
        says(node.start().wait_ready(), f"kv import {kept}/export.resp")
        check_data(node)
        says(node, f"diff {kept}/backup")
        equal(read_group(node, ">"), [3, 4, 5])
    with checks.case("imported data can be changed and replicated"):
        write_and_join(node)


def start_from_0_5(node):
    copy_unnoticed(kept / node.name, node.data_dir)
    return node.start(host_id=node.name).wait_ready()


def check_office(node, orders, others):
    """`others` are the keys that differ between the stages of the test."""
    found = contents(node.redis_port)
    equal([(int(fields[1]), fields[3]) for fields in found.pop(b"orders")[0]], [(number, b"s17") for number in orders], "the orders")
    equal(found, MIRRORED | NOT_MIRRORED | others, node.name)


def open_stores_of_0_5(a, b, c):
    shop, fresh = a.cluster.add("shop"), a.cluster.add("fresh")
    with checks.case("0.5: a satellite serves its scope, its outbox and its local database without an upstream"):
        start_from_0_5(shop)
        equal(contents(shop.redis_port), MIRRORED | OWNED | {b"orders": ([[b"n", b"%d" % number] for number in (1, 2, 3)], -1)})
        equal(contents(shop.redis_port, 1), {b"jobs": ([b"a", b"b"], -1)})
        equal(shop.metrics()["starling_upload_backlog_entries"], 1)
        says(shop, "node verify")
        shop.stop()
    with checks.case("0.5: a member has its data, stubs, history, satellites and absent host, without a peer to repair it"):
        start_from_0_5(a)
        check_office(a, (1, 2), OWNED | {b"stock:s17:shelf": ({b"tea": (b"10", -1), b"milk": (b"4", -1)}, -1),
                                         b"stock:s17:deleted": (b"old", -1)})
        check_tree(a)
        assert 0 < a.status()["dead_bytes"] < STUBS_BYTES_MAX, a.status()["dead_bytes"]
        contains(says(a, "get price:deleted --at before"), "old")
        listed = json.loads(says(a, "satellites list --json"))["satellites"]
        equal({one["name"]: one["state"] for one in listed}, {"s17": "away", "s18": "removed"})
        equal([one["name"] for one in a.status()["absent"]], [c.name])
    with checks.case("0.5: the satellite uploads only its backlog, and the old invitation admits another"):
        start_from_0_5(b)
        says(shop.start().wait_ready(), "check")
        check_office(a, (1, 2, 3), OWNED)
        says(fresh.start().wait_ready(), f"join {(kept / 'invitation').read_text()}")
        says(fresh, "check")
        equal(fresh.redis("GET", "price:blob"), BLOB)
    with checks.case("0.5: the absent host returns on its old key with its unsent write, and all members are in sync"):
        start_from_0_5(c)
        wait_until(lambda: a.redis("GET", "unsent"), 120, c.log_tail)
        a.cluster.wait_equal([node.name for node in (a, b, c.wait_healthy())])
        for node in a, b, c:
            check_office(node, (1, 2, 3), OWNED | {b"unsent": (b"from edge-c", -1)})


def restore_backup_of_0_5(node):
    with checks.case("0.5: the backup is restored, and the satellite uploads its backlog there"):
        node.write_config()
        says(node, f"backup restore {kept}/backup --data-dir {node.data_dir}")
        says(node.start().wait_ready(), "node adopt --yes")
        shop = start_from_0_5(node.cluster.add("shop"))
        wait_until(lambda: shop.cli("check").returncode == 0, 120, shop.log_tail)  # It restarts once.
        check_office(node, (1, 2, 3), OWNED)


def use_release_0_4():
    with hosts(3, SAME_HOUR) as nodes:
        upgrade_in_place(*nodes)
    with hosts(2, SAME_HOUR) as nodes:
        convert_to_satellite(*nodes)
    with hosts(1, YEARS_LATER, host_id="another") as nodes:
        move_to_another_host(*nodes)
    with hosts(1, SAME_HOUR) as nodes:
        restore_backup(*nodes)
    with hosts(1, YEARS_LATER) as nodes:
        import_export_file(*nodes)


def use_release_0_5():
    with hosts(3, SAME_DAY) as nodes:
        open_stores_of_0_5(*nodes)
    with hosts(1, SAME_DAY) as nodes:
        restore_backup_of_0_5(*nodes)


def unpack_and_use(release, use):
    """Runs in a process of its own, so each release has its own globals."""
    global scratch, clock, kept
    with tempfile.TemporaryDirectory(prefix="starling-") as temporary:
        scratch = pathlib.Path(temporary)
        clock, kept = Clock(scratch), scratch / "kept"
        with tarfile.open(TOP / f"tests/golden/release-{release}/files.tar.xz") as archive:
            archive.extractall(kept, filter="data")
        use()


side_by_side(checks, lambda: unpack_and_use("0.4", use_release_0_4), lambda: unpack_and_use("0.5", use_release_0_5))
checks.end()
