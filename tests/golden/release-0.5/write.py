"""Writes the fixtures in this directory with the programs of release 0.5.0. Read README.md before you run it."""
import datetime
import pathlib
import sys
import tarfile
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path += [str(HERE.parents[2] / "tools/harness"), str(HERE.parents[1] / "e2e")]
from checks import equal  # noqa: E402
from cluster import Cluster  # noqa: E402
from fast_time import FastTime  # noqa: E402
from removals import stop_until_removed  # noqa: E402
from shifted_clock import SECOND_NS, Clock  # noqa: E402
from voting import says  # noqa: E402

DATE = datetime.datetime.fromisoformat("2027-02-01 12:05Z")
END = 7_258_118_400_000  # The year 2200, in ms.
BLOB = bytes(range(256)) * 20  # Large enough for a blob file.
SESSIONS, SESSION = 20, BLOB * 4

OFFICE_WRITES = [
    ("MSET", "price:tea", 3, "price:blob", BLOB, "price:deleted", "old", "to:s17:note", "hello", "wages", "private"),
    ("HSET", "price:hash", "f", "v"), ("PEXPIREAT", "price:hash", END), ("INCRBY", "price:counter", 5)]
DELIVERED_WRITES = [
    ("XADD", "orders", "*", "n", 1), ("XADD", "orders", "*", "n", 2),
    ("HSET", "stock:s17:shelf", "tea", 10, "milk", 4), ("SET", "stock:s17:deleted", "old"), ("SET", "stock:s17:open", "yes", "PXAT", END),
    ("SELECT", 1), ("RPUSH", "jobs", "a", "b")]
BACKLOG = [("XADD", "orders", "*", "n", 3), ("HINCRBY", "stock:s17:shelf", "tea", -1), ("DEL", "stock:s17:deleted")]


def write(node, commands):
    with node.connect() as client:
        for command in commands:
            client.command(*command)


def remove_absent_host(cluster):
    """edge-c is removed, and then takes a write that no other member has. The roster keeps its key."""
    a, b, c = cluster.nodes
    stop_until_removed(a, c)
    cluster.wait_equal(["a", "b"])
    cluster.stop()
    cluster.settings.clear()
    c.start().wait_ready().redis("SET", "unsent", "from edge-c")
    c.stop()
    for node in a, b:
        node.write_config()
        node.start().wait_ready()


def add_satellites(cluster, kept):
    a, shop, removed = cluster["a"], cluster.add("shop"), cluster.add("removed")
    write(a, OFFICE_WRITES)
    cluster.wait_equal(["a", "b"])
    says(a, "history points add before")
    a.redis("DEL", "price:deleted")
    a.set_scope("shops", ["price:", "to:{name}:"], more=["--send", "orders", "--write", "stock:{name}:"])
    (kept / "invitation").write_text(a.satellite_invitation("shops", "--valid", "forever"))
    for node, name in (shop, "s17"), (removed, "s18"):
        says(node.start(host_id=node.name).wait_ready(), f"join {a.satellite_invitation('shops', '--name', name)}")
        says(node, "check")
    removed.stop()
    says(a, "satellites remove s18 --yes")
    write(shop, DELIVERED_WRITES)
    says(shop, "check")
    cluster.wait_equal(["a", "b"])


def write_dead_records(cluster, fast):
    """edge-b is off, so edge-a can purge neither the retired TTL records nor the heads of the expired values."""
    a = cluster["a"]
    cluster.stop()
    a.start(keep_deletes_bytes="64KiB").wait_ready()
    for number in range(3):
        a.redis("SET", "last seen", number)
        fast.sleep(cluster, 1)
        a.redis("PEXPIREAT", "last seen", END)
    for number in range(SESSIONS):
        write(a, [("SET", f"session:{number}", SESSION, "EX", 60), ("HSET", f"cart:{number}", "f", SESSION), ("EXPIRE", f"cart:{number}", 60)])
    fast.timeline.skip(3 * 3600)
    fast.wait_until(cluster, lambda: 0 < a.status()["dead_bytes"] < SESSIONS * len(SESSION) / 2, 900,
                    lambda: f"stubs, but {a.status()['dead_bytes']} dead bytes")


def save(cluster, kept):
    a, shop = cluster["a"], cluster["shop"]
    says(shop.start().wait_ready(), "check")
    says(a, f"backup create {kept}/backup")
    a.stop()
    write(shop, BACKLOG)  # Exists only in the write-ahead log of the shop.
    shop.kill()
    for name in "edge-a", "edge-b", "edge-c", "shop":
        cluster[name].data_dir.rename(kept / name)
    with tarfile.open(HERE / "files.tar.xz", "w:xz", preset=9) as archive:
        for path in sorted(kept.iterdir()):
            archive.add(path, path.name, filter=lambda entry: None if "ballast" in entry.name or "LOG" in entry.name else entry)


def main(scratch):
    fast, clock, kept = FastTime(scratch), Clock(scratch), scratch / "kept"
    kept.mkdir()
    clock.set_ahead(int(DATE.timestamp() - time.time()) * SECOND_NS)
    cluster = Cluster(scratch / "cluster", 3, {"peers.forget_after": "5s"}, wrapper=fast.timeline.wrapper(clock))
    for node in cluster.nodes:
        node.settings["host_id"] = node.name
    with cluster:
        equal(cluster["a"].status()["version"], "0.5.0")
        remove_absent_host(cluster)
        add_satellites(cluster, kept)
        write_dead_records(cluster, fast)
        save(cluster, kept)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="starling-") as directory:
        main(pathlib.Path(directory))
