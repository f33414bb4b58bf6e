"""Clocks that are months ahead on hosts without NTP, and the manual's procedures for them. No member follows such a clock. The
writes that it stamped never win by themselves, and none is lost."""
import contextlib
import pathlib
import shutil
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from procedures import follow  # noqa: E402
from shifted_clock import DAY_NS, Clock  # noqa: E402

checks = Checks()


def wait_apart(*nodes):
    wait_until(lambda: all(node.metrics()["starling_members_apart"] for node in nodes), 60, "nodes that are apart", 0.2)


def wait_new_id(node, former):
    def has_new_id():
        with contextlib.suppress(OSError):  # The process restarts.
            return node.status()["id"] != former and node.is_ready()

    wait_until(has_new_id, 60, lambda: f"a new id:\n{node.log_tail()}", 0.1)


def forget(node, former):
    # After a crash, the advice waits until the other member has stopped reporting the old id as alive.
    wait_until(lambda: f"starling cluster forget {former}" in node.cli("status").stdout, 60, lambda: node.cli("status").stdout, 0.5)
    wait_until(lambda: node.cli("cluster", "forget", former, "--yes").returncode == 0, 60, "the old id is forgotten", 0.5)
    wait_until(lambda: all(one.status()["roster_members"] == 2 for one in node.cluster.nodes), 30, "the new roster")


def one_host(cluster, clock):
    a, b = cluster.nodes
    a.redis("SET", "configuration", "old")
    a.redis("SET", "session", 1, "EX", 3600)
    a.redis("INCRBY", "hits", 100)
    b.redis("XGROUP", "CREATE", "log", "g", 0, "MKSTREAM")
    read_log = ("XREADGROUP", "GROUP", "g", "w", "STREAMS", "log", ">")
    b.redis(*read_log)
    b.redis("RPUSH", "queue", "finished")
    cluster.wait_equal()
    former = b.status()["id"]
    with checks.case("one of two hosts is years ahead: both accept writes and report it, and nothing expires on the other"):
        b.stop()
        clock.set_ahead(1000 * DAY_NS)
        b.start().wait_ready()
        b.redis("SET", "configuration", "by the host ahead")
        b.redis("SET", "only here", "by the host ahead")
        for words in (("HSET", "user", "name", "Ada"), ("EXPIRE", "user", 1000), ("ZADD", "board", 1.5, "ada"),
                      ("INCRBY", "hits", 5), ("SADD", "retyped", "m"), ("RPUSH", "jobs", 1, 2), ("XADD", "log", "*", "n", 1), read_log,
                      ("XADD", "new log", "*", "n", 1), ("LREM", "queue", 1, "finished")):
            b.redis(*words)
        wait_apart(a, b)
        for node in a, b:
            done = node.cli("doctor")
            equal(done.returncode, 1, done.stdout)
            contains(done.stdout, "correct whichever date is wrong")
        equal(a.redis("MGET", "session", "configuration"), [b"1", b"old"])
        a.redis("SET", "meanwhile", 1)
    with checks.case("clock follow needs a confirmation, a member, and a corrected date"):
        contains(b.cli("node", "clock", "follow", a.name).stderr, f"starling --addr {b.socket_path} node clock follow edge-a --yes")
        equal(b.cli("node", "clock", "follow", "nobody", "--yes").returncode, 2)
        contains(b.cli("node", "clock", "follow", a.name, "--yes").stderr, "date")
    with checks.case("when its date is corrected, the node goes back under a new id"):
        clock.set_ahead(0)
        wait_new_id(b, former)
        cluster.wait_equal()
        equal(b.redis("MGET", "session", "meanwhile"), [b"1", b"1"])
    with checks.case("what it stamped ahead does not win, and waits on the rescue list"):
        for node in cluster.nodes:
            equal(node.redis("GET", "configuration"), b"old", node.name)
            equal(node.redis("GET", "only here"), None, node.name)
        listed = b.cli("conflicts", "rescue", "list", check=True).stdout
        contains(listed, "configuration", "only here")
        b.redis("SET", "configuration", "the real last word")
        applied = b.cli("conflicts", "rescue", "apply", "only here", "--yes")
        equal(applied.returncode, 0, applied.stdout + applied.stderr)
        cluster.wait_equal()
        equal(a.redis("GET", "configuration"), b"the real last word")
        equal(a.redis("GET", "only here"), b"by the host ahead")
    with checks.case("no job is delivered while the list has the removal of one"):
        with b.connect() as client:
            contains(str(client.pipeline([read_log])[0]), "starling conflicts rescue list")
        b.cli("conflicts", "rescue", "apply", "queue", "--yes", check=True)
        equal((b.redis("LLEN", "queue"), b.redis(*read_log)), (0, None))
    with checks.case("elements on the list are added to their keys, and increments to their counters"):
        contains(b.cli("conflicts", "rescue", "list", check=True).stdout, "user (field name)", "TTL", "hits (increments of ", "jobs (item right:")
        b.redis("HSET", "retyped", "f", "v")
        b.cli("conflicts", "rescue", "apply", "user", "hits", "jobs", "log", "new log", "--yes", check=True)
        contains(b.cli("conflicts", "rescue", "apply", "retyped", "--yes").stdout, "wrong type")
        contains(b.cli("conflicts", "rescue", "discard", "retyped", "--yes", check=True).stdout, "1 discarded")
        follow({"here": b}, "members.md", "The rescue list", **{"cart:8123": "board --yes"})
        cluster.wait_equal()
        equal((a.redis("HGET", "user", "name"), a.redis("ZSCORE", "board", "ada"), a.redis("GET", "hits")),
              (b"Ada", b"1.5", b"105"))
        equal((a.redis("LRANGE", "jobs", 0, -1), a.redis("XRANGE", "log", "-", "+")[0][1]), ([b"1", b"2"], [b"n", b"1"]))
        assert b.redis(*read_log), "the group has skipped the entry"
        assert a.redis("TTL", "user") > 0
        b.cli("node", "verify", check=True)
    with checks.case("once the old id is forgotten, doctor passes"):
        forget(b, former)
        wait_until(lambda: not any(node.cli("doctor").returncode for node in (a, b)), 30, lambda: a.cli("doctor").stdout, 0.5)


def write_ahead_and_reboot(cluster, clock, key, days_behind):
    """Leaves edge-b 100 days ahead, in a process that has not seen its date go back. Returns its id."""
    b = cluster["b"]
    former = b.status()["id"]
    clock.set_ahead(100 * DAY_NS)
    b.redis("SET", key, 1)
    b.kill()
    clock.set_ahead(-days_behind * DAY_NS)
    b.start()
    return former


def unseen_correction(cluster, clock):
    a, b = cluster.nodes
    with checks.case("a node that has not seen the correction goes back when a member agrees with its host's date"):
        former = write_ahead_and_reboot(cluster, clock, "first", days_behind=0)
        wait_new_id(b, former)
        cluster.wait_equal()
        forget(b, former)
    with checks.case("if its host has an old date, it goes back when NTP sets the clock"):
        former = write_ahead_and_reboot(cluster, clock, "second", days_behind=90)
        wait_apart(b.wait_running())
        clock.set_ahead(0)
        clock.set_synchronised(True)
        wait_new_id(b, former)
        cluster.wait_equal()
        forget(b, former)
    cluster.stop()  # Otherwise both would keep the date from NTP for an hour.
    clock.set_synchronised(False)
    cluster.start()
    with checks.case("without NTP, it goes back when the operator says so"):
        former = write_ahead_and_reboot(cluster, clock, "third", days_behind=90)
        wait_apart(b.wait_running())
        follow({"here": b}, "clocks.md", "Choose which clock to trust")
        wait_new_id(b, former)
        cluster.wait_equal()
        contains(b.cli("conflicts", "rescue", "list").stdout, "first", "second", "third")
        forget(b, former)
    with checks.case("the operator can also choose the side that is ahead"):
        clock.set_ahead(1000 * DAY_NS)
        b.redis("SET", "configuration", "early")
        wait_apart(a)
        a.cli("node", "clock", "follow", b.name, "--yes", check=True)
        cluster.wait_equal()
        equal(a.redis("GET", "configuration"), b"early")


def all_hosts(cluster, clock):
    a, b = cluster.nodes
    with checks.case("if all nodes were ahead, they carry on, and new TTLs keep their length"):
        ids = [node.status()["id"] for node in cluster.nodes]
        clock.set_ahead(0)
        b.redis("SET", "configuration", "late", "EX", 3600)
        cluster.wait_equal()
        assert 3300 < a.redis("TTL", "configuration") <= 3601
        equal([node.status()["id"] for node in cluster.nodes], ids)
    with checks.case("an export and an import into a new cluster remove the lead"):
        b.stop()
        shutil.rmtree(b.data_dir)
        b.start().wait_ready()
        for name, options in ("present", ()), ("past", ("--at", "1s")):
            file = cluster.folder / name
            contains(a.cli("kv", "export", file, "--prefix", "configuration", *options, check=True).stderr, "based on the host's clock")
            b.cli("kv", "import", file, check=True)
            assert 3300 < b.redis("TTL", "configuration") <= 3601, name
            b.redis("DEL", "configuration")
        assert b.status()["clock_lead_ms"] < 1000


def main():
    with tempfile.TemporaryDirectory(prefix="starling-") as name:
        folder = pathlib.Path(name)
        with Cluster(folder / "cluster", 2, wrapper=Clock(folder).wrapper()) as cluster:
            checks.nodes = cluster.nodes
            clock = Clock(cluster["b"].folder)
            cluster["b"].wrapper = clock.wrapper()  # From its next start.
            for story in one_host, unseen_correction, all_hosts:
                story(cluster, clock)
    checks.end()


if __name__ == "__main__":
    main()
