"""Within the tombstone window, a forgotten host returns as from a partition. Beyond it, each missing write is listed."""
import json
import pathlib
import shutil
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from contents import contents  # noqa: E402
from fast_time import FastTime  # noqa: E402

JOBS = 17_000  # More than one page of `rescue list` can skip.
POPS = {"queues.allow_pops": ["queue"]}
checks = Checks()


def play(node, commands):
    for command in commands.split(";"):
        node.redis(*command.split())


def listed(node, *options):
    *entries, _ = map(json.loads, node.cli("conflicts", "rescue", "list", "--json", *options, check=True).stdout.splitlines())
    return sorted(entry["key"] for entry in entries)


def share(cluster):
    play(cluster.nodes[0], "MSET price 1 offer 1 coupon 1; HSET cart apples 1 pears 1; INCRBY visits 10; RPUSH queue done open")
    cluster.wait_equal()


def part(cluster):
    """The office forgets the shop, and both go on writing."""
    office, shop = cluster.nodes
    cluster.partition([office.name], [shop.name])
    office.cli("cluster", "forget", shop.name, "--expel", "--yes", check=True)
    play(shop, "SET sale 1; DEL coupon; HSET cart plums 1; INCR visits; RPUSH queue new")
    play(office, "SET price 2; DEL offer; HDEL cart pears; INCRBY visits 100; LPOP queue")


def rejoin(cluster):
    office, shop = cluster.nodes
    cluster.heal()
    joined = shop.cli("join", "--keep-data", "--yes", office.invitation(), check=True)
    cluster.wait_equal()
    return joined.stdout


def check_merged(cluster):
    for node in cluster.nodes:
        equal(node.redis("MGET", "price", "sale", "visits", "offer", "coupon"), [b"2", b"1", b"111", None, None], node.name)
        equal(node.redis("HKEYS", "cart"), [b"apples", b"plums"], node.name)
        equal(node.redis("LRANGE", "queue", 0, -1), [b"open", b"new"], node.name)


def within_window(cluster):
    office, shop = cluster.nodes
    with checks.case("a host that was off gets expired strings without their values, and they replace its older ones"):
        office.redis("SET", "session", "old")
        cluster.wait_equal()
        shop.stop()
        office.redis("SET", "session", "x" * 100_000, "PX", 1)
        office.stop()  # Only a repair is left to send it.
        cluster.start(wait=False).wait_ready().wait_equal()
        equal(shop.redis("GET", "session"), None)
        assert wait_until(lambda: shop.status()["expired_bytes"], 10, "the count of expired records") < 1000
        shop.cli("node", "verify", check=True)
        shop.cli("diff", office.name, check=True)
    with checks.case("within the window, the writes and deletes of both sides merge, and nothing is listed"):
        share(cluster)
        part(cluster)
        rejoin(cluster)
        check_merged(cluster)
        equal(listed(shop, "--all") + listed(office, "--all"), [])
    with checks.case("a flushed host that still holds rules is told to start empty, and not to bring its deletes"):
        contains(flush_and_join(cluster).stderr, "empty its data directory")
        shop.stop()
        shutil.rmtree(shop.folder / "data")
        shop.start().wait_ready().cli("join", office.invitation(), check=True)
        check_merged(cluster)


def flush_and_join(cluster):
    """The second host becomes a spare with the office's backup."""
    office, spare = cluster.nodes
    office.cli("backup", "create", cluster.folder / "backup", check=True)
    spare.stop()
    office.cli("cluster", "forget", spare.name, "--expel", "--yes", check=True)
    shutil.rmtree(spare.folder / "data")
    spare.cli("backup", "restore", cluster.folder / "backup", "--config", spare.config_path, check=True)
    spare.start(**{"resp.allow_flush": True}).wait_ready().redis("FLUSHALL")
    return spare.cli("join", office.invitation())


def flushed_spare(cluster):
    with checks.case("a restored spare is flushed, and joins without --keep-data: the fleet loses nothing"):
        share(cluster)
        before = contents(cluster.nodes[0].redis_port)
        joined = flush_and_join(cluster)
        equal(joined.returncode, 0, joined.stderr)
        cluster.wait_equal()
        for node in cluster.nodes:
            equal(contents(node.redis_port), before, node.name)


def beyond_window(cluster, fast):
    office, shop = cluster.nodes
    jobs = [f"job:{number}" for number in range(JOBS)]
    batches = [jobs[first:first + 1000] for first in range(0, JOBS, 1000)]
    unsent = ["cart", "coupon", "queue", "sale", "visits"]
    with checks.case("beyond the window, every record that the office lacks is listed, and the shop's writes are marked"):
        for batch in batches:
            office.redis("MSET", *(word for job in batch for word in (job, "open")))
        share(cluster)
        part(cluster)
        for batch in batches:
            office.redis("DEL", *batch)
        fast.wait_until(cluster, lambda: office.status()["tombstones"] == 0, 150, "the purge")
        joined = rejoin(cluster)
        contains(joined, f"{JOBS + 3:,} old records", "starling conflicts rescue list --all", "discard the keys that were deleted")
        assert "apply --all" not in joined, joined
        equal(shop.redis("EXISTS", "sale", "offer", jobs[0]), 0)
        equal(listed(shop), unsent)
        equal(listed(shop, "--all"), sorted(unsent + jobs + ["cart", "offer", "queue"]))
        contains(shop.cli("doctor").stdout, "5 records are waiting")
    with checks.case("after a restart, apply --all writes only the marked records"):
        shop.stop()
        shop.start().wait_ready().cli("conflicts", "rescue", "apply", "--all", "--yes", check=True)
        cluster.wait_equal()
        check_merged(cluster)
        assert "starling conflicts rescue" not in shop.cli("doctor").stdout
        contains(shop.cli("conflicts", "rescue", "list").stdout, f"{JOBS + 3:,} unmarked records", "starling conflicts rescue list --all")
    with checks.case("an unmarked record can be applied by name, and discard --all removes the rest"):
        shop.cli("conflicts", "rescue", "apply", "offer", "--yes", check=True)
        shop.cli("conflicts", "rescue", "discard", "--all", "--yes", check=True)
        cluster.wait_equal()
        equal(office.redis("MGET", "offer", jobs[0]), [b"1", None])
        contains(shop.cli("conflicts", "rescue", "list").stdout, "the rescue list is empty")


def main():
    for story, settings in (within_window, POPS), (flushed_spare, {}):
        with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(pathlib.Path(folder, "c"), 2, settings) as cluster:
            checks.nodes = cluster.nodes
            story(cluster)
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        fast = FastTime(pathlib.Path(folder))
        with Cluster(pathlib.Path(folder, "c"), 2, POPS | {"keep_deletes": "0s"}, wrapper=fast.wrapper) as cluster:
            checks.nodes = cluster.nodes
            beyond_window(cluster, fast)
    checks.end()


main()
