"""Ordinary clock faults: a host boots with an old date, or runs a little fast. No write is refused or lost, and no operator is
needed. test_clock_ahead.py covers clocks that are far ahead."""
import pathlib
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from shifted_clock import DAY_NS, SECOND_NS, Clock, Timeline  # noqa: E402

HOUR = 3600
checks = Checks()


def lead(node):
    return node.status()["clock_lead_ms"] / 1000


def about(seconds, expected):
    """The tolerance is far below the clock errors of this test."""
    assert abs(seconds - expected) < 300, f"{seconds} s instead of {expected} s"


def absolute_times(node):
    deadline = int(node.redis("TIME")[0]) + HOUR
    for command in (("EXPIREAT", "k", deadline), ("PEXPIREAT", "k", deadline * 1000), ("SET", "k", 1, "EXAT", deadline),
                    ("GETEX", "k", "PXAT", deadline * 1000)):
        node.redis("SET", "k", 1)
        node.redis(*command)
        about(node.redis("TTL", "k"), HOUR)
        about(node.redis("EXPIRETIME", "k"), deadline)
    field = ("FIELDS", 1, "f")
    for command in (("HEXPIREAT", "h", deadline, *field), ("HGETEX", "h", "EXAT", deadline, *field),
                    ("HSETEX", "h", "PXAT", deadline * 1000, *field, 1)):
        node.redis("HSET", "h", "f", 1)
        node.redis(*command)
        about(node.redis("HTTL", "h", *field)[0], HOUR)
        about(node.redis("HEXPIRETIME", "h", *field)[0], deadline)
    node.redis("XGROUP", "CREATE", "log", "g", 0, "MKSTREAM")
    entry = node.redis("XADD", "log", "*", "n", 1)
    node.redis("XREADGROUP", "GROUP", "g", "w", "STREAMS", "log", ">")
    node.redis("XCLAIM", "log", "g", "w", 0, entry, "TIME", (deadline - 2 * HOUR) * 1000)
    about(node.redis("XPENDING", "log", "g", "-", "+", 1)[0][2] / 1000, HOUR)


def ordinary_faults(cluster, timeline):
    office, shop = checks.nodes = cluster.nodes
    clock = Clock(shop.folder)
    cluster.wrapper = timeline.wrapper(clock)  # Only the shop starts again.
    ids = [node.status()["id"] for node in cluster.nodes]
    with checks.case("after an offline boot with an old date, a delete holds and a TTL keeps its length"):
        office.redis("SET", "voucher", 50)
        office.redis("HSET", "customers", "ann", 1)
        cluster.wait_equal()
        shop.kill()
        cluster.partition([office.name], [shop.name])
        clock.set_ahead(-90 * DAY_NS)
        shop.start().wait_ready()
        equal((shop.redis("DEL", "voucher"), shop.redis("EXPIRE", "customers", 48 * HOUR)), (1, 1))
        cluster.heal()
        cluster.wait_equal()
        equal(office.redis("GET", "voucher"), None)
        about(office.redis("TTL", "customers"), 48 * HOUR)
    with checks.case("a host that boots a night behind follows its only peer, and does not shorten a sliding TTL"):
        shop.kill()
        for _ in range(60):  # One long step would be a suspend, after which the office is not confirmed.
            timeline.skip(9 * 60)
            office.status()
        office.redis("SET", "session", 1, "EX", HOUR)
        deadline = office.redis("PEXPIRETIME", "session")
        clock.set_ahead(-9 * HOUR * SECOND_NS)
        shop.start().wait_ready().redis("SET", "till", "open")
        cluster.wait_equal()
        equal(shop.redis("EXPIRE", "session", HOUR), 1)
        wait_until(lambda: office.redis("PEXPIRETIME", "session") > deadline, 10, "a later deadline")
        equal(office.redis("GET", "till"), b"open")
        about(lead(shop), 9 * HOUR)
        contains(shop.cli("status").stdout, "ahead of the host's clock")
        contains(office.cli("doctor").stdout, "the clock on edge-b is", "h behind this host's")
    with checks.case("absolute times refer to the host's clock"):
        absolute_times(shop)
    with checks.case("members follow a clock that is 20 s fast, and doctor names it"):
        clock.set_ahead(20 * SECOND_NS)
        shop.redis("INCR", "sales")
        wait_until(lambda: office.redis("GET", "sales") == b"1", 15, "the increment")
        assert lead(office) > 10
        contains(office.cli("doctor").stdout, "the clock on edge-b is", "s ahead of this host's")
    with checks.case("after its correction, the lead wears off within six hours"):
        clock.set_ahead(0)
        equal(shop.redis("INCR", "sales"), 2)
        cluster.wait_equal()
        equal(office.redis("GET", "sales"), b"2")
        timeline.skip(6 * HOUR)
        wait_until(lambda: max(map(lead, cluster.nodes)) < 1, 10, "the end of the lead")
    with checks.case("no node took a new id, set a write aside or raised a clock alarm"):
        for node, former in zip(cluster.nodes, ids):
            equal((node.status()["id"], node.status()["rescued_records"]), (former, 0))
            equal([line for line in node.log().splitlines() if "level=error" in line and "topic=clock" in line], [])


def old_invitation(cluster, clock, timeline):
    inviter, joiner = checks.nodes = cluster.nodes
    with checks.case("an expired invitation stays expired after a boot with an old date, and a new one works"):
        line = inviter.invitation()
        timeline.skip(2 * HOUR)
        inviter.stop()
        clock.set_ahead(-90 * DAY_NS)
        inviter.start().wait_ready()
        contains(joiner.cli("join", line).stderr, "has expired")
        joiner.cli("join", inviter.invitation(), check=True)


def main():
    with tempfile.TemporaryDirectory(prefix="starling-") as name:
        folder = pathlib.Path(name)
        timeline = Timeline(folder)
        clock = Clock(folder)
        with Cluster(folder / "cluster", 2, wrapper=timeline.wrapper(clock)) as cluster:
            ordinary_faults(cluster, timeline)
        strangers = Cluster(folder / "strangers", 2, wrapper=timeline.wrapper(clock))
        try:
            old_invitation(strangers.start(wait=False).wait_ready(), clock, timeline)
        finally:
            strangers.destroy()
    checks.end()


if __name__ == "__main__":
    main()
