"""Streams across hosts: a reader gets each entry once, in its writer's order, and a group belongs to one host.

    test_streams.py [--entries N]
"""
import argparse
import concurrent.futures
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, check_tree, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

MIB = 1 << 20
checks = Checks()


def refusal(node, *words):
    with node.connect() as client:
        return str(client.pipeline([words])[0])


class Writer:
    def __init__(self, node):
        self.node, self.count = node, 0

    def add(self, count, key="orders"):
        with self.node.connect(120) as client:
            for left in range(count, 0, -200):
                numbers = range(self.count, self.count + min(left, 200))
                ids = client.pipeline([("XADD", key, "*", self.node.name, number) for number in numbers])
                assert all(isinstance(one, bytes) for one in ids), ids[-1]
                self.count += len(ids)


def read_orders(node, total):
    """{writer: its numbers}, through restarts of the node."""
    cursor, read = 0, {}
    while sum(map(len, read.values())) < total:
        try:
            reply = node.redis("XREAD", "BLOCK", 240_000, "STREAMS", "orders", cursor, timeout=300)
        except ConnectionError:
            wait_until(node.is_ready, 120, "the restart of the reader's node")
            continue
        assert reply, {writer: len(numbers) for writer, numbers in read.items()}
        for cursor, (writer, number) in reply[0][1]:
            read.setdefault(writer.decode(), []).append(int(number))
    return read


def restart(node):
    node.kill()
    node.start().wait_ready()


def outages(cluster, entries):
    office, *shops = cluster.nodes
    writers, each = [Writer(shop) for shop in shops], -(-entries // 12)
    with checks.case(f"{12 * each:,} entries come once and in order through a partition, kills and a replaced disk"), \
            concurrent.futures.ThreadPoolExecutor() as pool:
        def add():
            return pool.map(lambda writer: writer.add(each), writers)

        reader = pool.submit(read_orders, office, 12 * each)
        list(add())
        cluster.partition([shop.name for shop in shops[:2]], [office.name, shops[2].name])
        list(add())
        for shop in shops[:2]:
            restart(shop)  # Its backlog now comes by repair, after newer entries.
        cluster.heal()
        adding = add()
        restart(office)
        list(adding)
        cluster.wait_equal(timeout=300)
        shops[0].stop()
        wait_until(lambda: office.cli("cluster", "forget", shops[0].name, "--yes").returncode == 0, 60, "the shop is forgotten", 0.5)
        shutil.rmtree(shops[0].folder)
        shops[0].start().wait_ready().cli("join", office.invitation(), check=True, timeout=600)
        list(add())
        assert reader.result() == {shop.name: list(range(4 * each)) for shop in shops}
    with checks.case("the new disk shows them all, too"):
        read = read_orders(shops[0], 12 * each)
        read[shops[0].name].sort()  # With its new id the shop is another writer.
        assert read == {shop.name: list(range(4 * each)) for shop in shops}
    with checks.case("an exact trim of any size reaches all hosts"):
        equal(office.redis("XTRIM", "orders", "MAXLEN", 1, timeout=300), 12 * each - 1)
        wait_until(lambda: all(shop.redis("XLEN", "orders") == 1 for shop in shops), 300, "the trim")


def two_hosts(cluster):
    office, shop = cluster.nodes[0], cluster.nodes[2]
    read = ("XREADGROUP", "GROUP", "mail", "w", "BLOCK", 60_000, "STREAMS", "s", ">")
    with checks.case("ids cannot be chosen, and a group answers only on the host of its first consumer"):
        contains(refusal(shop, "XADD", "s", "5-1", "f", "v"), "each host assigns its own stream IDs")
        shop.redis("XGROUP", "CREATE", "s", "mail", "$", "MKSTREAM")
        wait_until(lambda: office.redis("EXISTS", "s") and office.redis("XINFO", "GROUPS", "s"), 60, "the group on the office")
        contains(refusal(office, "XGROUP", "CREATE", "s", "mail", "$"), "BUSYGROUP")
        equal(office.redis("XREADGROUP", "GROUP", "mail", "w", "STREAMS", "s", ">"), None)
        wait_until(lambda: not shop.redis("XINFO", "GROUPS", "s"), 60, "the owner on the shop")
        contains(refusal(shop, *read), f"belongs to {office.name}")
    with checks.case("ids and pending entries outlive a kill, a producer's XGROUP CREATE, and a delete that ends only older entries"):
        office.redis("XADD", "t", "*", "n", "old")
        wait_until(lambda: shop.redis("XLEN", "t"), 60, "the entry on the shop")
        cluster.partition([shop.name], [node.name for node in cluster.nodes if node is not shop])
        shop.redis("DEL", "t")
        shop.redis("XADD", "s", "*", "n", "dropped")
        shop.redis("XADD", "s", "MAXLEN", 1, "*", "n", "kept")
        restart(office)
        new = office.redis("XADD", "t", "*", "n", "new")
        office.redis("XGROUP", "CREATE", "t", "g", 0)
        office.redis("XREADGROUP", "GROUP", "g", "w", "STREAMS", "t", ">")
        restart(office)
        shop.redis("XGROUP", "CREATE", "t", "g", "$", "MKSTREAM")
        cluster.heal()
        cluster.wait_equal()
        wait_until(lambda: office.redis("XLEN", "t") == 1, 60, "the delete")
        [(_, (old, kept))] = office.redis("XREADGROUP", "GROUP", "g", "w", "STREAMS", "t", 0)
        equal((old[1], kept), (None, [new, [b"n", b"new"]]))
    with checks.case("an entry whose predecessor was trimmed is delivered, and the trim is counted"):
        while office.redis(*read, timeout=90)[0][1][-1][1] != [b"n", b"kept"]:
            pass
        equal(shop.metrics()["starling_stream_entries_dropped_total"], 1)
    with checks.case("a group moves as its error says"):
        shop.redis("XGROUP", "DESTROY", "s", "mail")
        shop.redis("XGROUP", "CREATE", "s", "mail", 0)
        [(_, [(entry, _)])] = shop.redis(*read)
        wait_until(lambda: f"belongs to {shop.name}" in refusal(office, "XPENDING", "s", "mail"), 60, "the new owner")
        equal(office.redis("XDELEX", "s", "ACKED", "IDS", 1, office.redis("XRANGE", "s", "-", "+")[-1][0]), [2])
        equal(shop.redis("XACKDEL", "s", "mail", "ACKED", "IDS", 2, entry, entry), [1, -1])
    with checks.case("a host with a new disk gets its groups back if it follows the advice, although a member is off"):
        office.redis("XADD", "s", "*", "n", "new")
        cluster.wait_equal()
        cluster.nodes[3].stop()
        shop.stop()
        shutil.rmtree(shop.folder)
        shop.start().wait_ready().cli("join", office.invitation(), check=True)
        advice = wait_until(lambda: refusal(shop, *read).partition("run starling ")[2], 60, "the advice")
        wait_until(lambda: shop.cli(*advice.split(), "--yes").returncode == 0, 60, advice, 0.5)
        wait_until(lambda: "ERR" not in refusal(shop, *read), 60, "a delivery")


def low_disk(cluster):
    office, shop = checks.nodes = cluster.nodes
    with checks.case("entries behind a gap do not fill a disk that is low on space, and all come once there is space"):
        office.stop()
        for _ in range(16):  # More than a repair can fetch, so they leave a gap.
            shop.redis("XADD", "orders", "*", "video", os.urandom(1_000_000))
        restart(shop)
        filler = office.folder / "filler"
        filler.write_bytes(bytes(shutil.disk_usage(office.folder).free - 9 * MIB))
        office.start().wait_ready()
        cluster.wait_linked()
        for number in range(40):
            shop.redis("XADD", "orders", "*", "photo", os.urandom(200_000))
            shop.redis("SET", "sent", number)
            wait_until(lambda: office.redis("GET", "sent") == b"%d" % number, 60, "the rumour")
            equal(office.redis("SET", "received", number), "OK")
        assert office.redis("XLEN", "orders") < 16
        filler.unlink()
        wait_until(lambda: office.redis("XLEN", "orders") == 56, 120, "all entries")


def limits(node):
    with checks.case("a consumer without COUNT gets through a backlog, and is removed with all its pending entries"):
        Writer(node).add(5_000, "long")
        node.redis("XGROUP", "CREATE", "long", "g", 0)
        restart(node)
        equal([len(node.redis("XREADGROUP", "GROUP", "g", "w", "STREAMS", "long", ">", timeout=60)[0][1]) for _ in range(3)], [2000, 2000, 1000])
        equal(node.redis("XGROUP", "DELCONSUMER", "long", "g", "w", timeout=60), 5_000)
    with checks.case("large pending entries are claimed after a restart, a few at a time"):
        node.redis("XGROUP", "CREATE", "large", "g", 0, "MKSTREAM")
        for _ in range(60):
            node.redis("XADD", "large", "*", "f", "x" * 200_000)
            node.redis("XREADGROUP", "GROUP", "g", "w", "STREAMS", "large", ">")
        restart(node)
        equal(len(node.redis("XAUTOCLAIM", "large", "g", "v", 0, 0, timeout=60)[1]), 11)
    with checks.case("a transaction may add 10,000 entries, or items"), node.connect(120) as client:
        for words in ("XADD", "entries", "*", "f", "v"), ("RPUSH", "items", "x" * 100):
            equal(len(set(client.pipeline([("MULTI",), *[words] * 10_000, ("EXEC",)])[-1])), 10_000)
    with checks.case("a new consumer takes the place of the one that has been idle longest"), node.connect(120) as client:
        equal(set(client.pipeline([("XGROUP", "CREATECONSUMER", "long", "g", f"{number:04}") for number in range(1025)])), {1})
        equal([row[1] for row in client.command("XINFO", "CONSUMERS", "long", "g")], [b"%04d" % number for number in range(1, 1025)])
    with checks.case("the tree is what the records say"):
        check_tree(node)


parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("--entries", type=int, default=6_000)
options = parser.parse_args()
with tempfile.TemporaryDirectory(prefix="starling-") as scratch, Cluster(pathlib.Path(scratch, "c"), 4) as four:
    checks.nodes = four.nodes
    outages(four, options.entries)
    two_hosts(four)
    for member in four.nodes[1:]:
        member.stop()
    limits(four.nodes[0])
with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
    two = Cluster(scratch, 2)
    subprocess.run(["mount", "--mkdir", "-t", "tmpfs", "-o", "size=64m,mode=700", "none", two.nodes[0].folder], check=True)
    try:
        with two:
            low_disk(two)
    finally:
        subprocess.run(["umount", "-l", two.nodes[0].folder])
checks.end()
