"""Ordinary clock faults: a host boots with an old date or an hour ahead, or runs a little fast. No write is refused or lost, and no
operator is needed. test_clock_ahead.py covers clocks that are over a day ahead."""
import contextlib
import pathlib
import re
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from resp import ReplyError  # noqa: E402
from shifted_clock import DAY_NS, SECOND_NS, Clock, Timeline  # noqa: E402

HOUR = 3600
checks = Checks()


def lead(node):
    return node.status()["clock_lead_ms"] / 1000


def about(seconds, expected):
    """The tolerance is far below the clock errors of this test."""
    assert abs(seconds - expected) < 300, f"{seconds} s instead of {expected} s"


def pass_time(timeline, nodes, seconds):
    """Skips in steps, because a node takes over ten minutes at once for a suspend."""
    for left in range(seconds, 0, -9 * 60):
        timeline.skip(min(left, 9 * 60))
        for node in nodes:
            node.status()


def reboot(node, clock, seconds_ahead):
    node.stop()
    clock.set_synchronised(False)
    clock.set_ahead(seconds_ahead * SECOND_NS)
    return node.start().wait_ready()


def restarts(node):
    return node.log().count("restarting to continue at the correct time")


def can_await(node):
    with contextlib.suppress(ReplyError):
        return bool(node.redis("STARLING", "AWAIT", "price", 2000))
    return False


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


def old_dates(cluster, timeline, clock):
    office, shop = cluster.nodes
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
        pass_time(timeline, [office], 9 * HOUR)
        office.redis("SET", "session", 1, "EX", HOUR)
        deadline = office.redis("PEXPIRETIME", "session")
        clock.set_ahead(-9 * HOUR * SECOND_NS)
        shop.start().wait_ready().redis("SET", "till", "open")
        cluster.wait_equal()
        equal(shop.redis("EXPIRE", "session", HOUR), 1)
        wait_until(lambda: office.redis("PEXPIRETIME", "session") > deadline, 10, "a later deadline")
        equal(office.redis("GET", "till"), b"open")
        about(lead(shop), 9 * HOUR)
        contains(shop.cli("status").stdout, "the clock on this host is", " behind the time that NTP gives")
        contains(office.cli("doctor").stdout, "the clock on edge-b is", " behind the time that NTP gives")
    with checks.case("absolute times refer to the host's clock"):
        absolute_times(shop)


def fast_clocks(cluster, timeline, clock):
    office, shop = cluster.nodes
    with checks.case("no node follows a clock that is 20 s fast, and doctor names it"):
        clock.set_ahead(20 * SECOND_NS)
        shop.redis("INCR", "sales")
        cluster.wait_equal()
        assert lead(office) < 2 and lead(shop) < -15
        contains(office.cli("doctor").stdout, "the clock on edge-b is", "s ahead of the time that NTP gives")
    with checks.case("a host that boots an hour ahead restarts at the right time, and nothing expires"):
        reboot(shop, clock, 0)  # It would otherwise remember the 20 s.
        office.redis("SET", "lock", 1, "EX", 600)
        cluster.wait_equal()
        shop.stop()
        clock.set_ahead(HOUR * SECOND_NS)
        shop.start()
        wait_until(lambda: restarts(shop), 30, "a restart")
        shop.wait_healthy().redis("SET", "price", 1)
        cluster.wait_equal()
        for node in cluster.nodes:
            equal(node.redis("MGET", "lock", "price"), [b"1", b"1"], node.name)
        about(lead(shop), -HOUR)
    with checks.case("at its next boot, it expects the same error"):
        about(lead(reboot(shop, clock, HOUR)), -HOUR)
        cluster.wait_equal()
        equal(restarts(shop), 1)
    with checks.case("only the host that has written while ahead is not ready"):
        cluster.partition([office.name], [shop.name])
        reboot(shop, clock, 2 * HOUR).redis("SET", "price", 2)  # An hour more than it expects.
        clock.set_ahead(0)
        clock.set_synchronised(True)
        cluster.heal()
        wait_until(lambda: all(node.status()["members_apart"] for node in cluster.nodes), 60, "nodes that are apart", 0.2)
        wait_until(lambda: "was ahead" in shop.status()["why_not_ready"], 10, "the reason")
        equal([(node.cli("health").returncode, can_await(node)) for node in cluster.nodes], [(0, True), (1, False)])
        equal((office.redis("MGET", "lock", "price"), shop.redis("GET", "price")), ([b"1", b"1"], b"2"))
    with checks.case("status and doctor name that host, its lead, and when the lead ends"):
        for node, host, code in (shop, "this host", 1), (office, shop.name, 0):
            doctor = node.cli("doctor")
            equal(doctor.returncode, code, doctor.stdout)
            for text in node.cli("status").stdout, doctor.stdout:
                sentence = rf"the clock on {host} was ahead, .* (59|60) min ahead of .* in sync again in (78|79|80) min"
                assert re.search(sentence, " ".join(text.split())), text
    with checks.case("meanwhile, a TTL keeps its length"):
        shop.redis("SET", "code", 1, "EX", 1200)
        pass_time(timeline, cluster.nodes, 1080)
        assert 60 < shop.redis("TTL", "code") <= 120
        pass_time(timeline, cluster.nodes, 125)
        equal(shop.redis("GET", "code"), None)
    with checks.case("after 4/3 of the lead, it is in sync and its write arrives"):
        pass_time(timeline, cluster.nodes, 4 * HOUR // 3 - 1205)
        shop.wait_healthy()
        cluster.wait_equal()
        equal((office.redis("GET", "price"), can_await(shop)), (b"2", True))
        assert max(map(lead, cluster.nodes)) < 2


def without_ntp(cluster, timeline, clock):
    office, shop = cluster.nodes
    with checks.case("without NTP, members follow a clock that is 20 s fast, and doctor names it"):
        pass_time(timeline, cluster.nodes, 2 * HOUR)
        clock.set_ahead(20 * SECOND_NS)
        shop.redis("INCR", "sales")
        wait_until(lambda: office.redis("GET", "sales") == b"2", 30, "the increment")
        assert lead(office) > 10
        contains(office.cli("doctor").stdout, "the clock on edge-b is", "s ahead of this host's")
    with checks.case("after its correction, the lead wears off within six hours"):
        clock.set_ahead(0)
        equal(shop.redis("INCR", "sales"), 3)
        cluster.wait_equal()
        equal(office.redis("GET", "sales"), b"3")
        timeline.skip(6 * HOUR)
        wait_until(lambda: max(map(lead, cluster.nodes)) < 1, 10, "the end of the lead")


def clock_alarms(node):
    return [line for line in node.log().splitlines() if "level=error" in line and "topic=clock" in line]


def ordinary_faults(cluster, timeline, office_clock):
    office, shop = checks.nodes = cluster.nodes
    clock = Clock(shop.folder)
    shop.wrapper = timeline.wrapper(clock)  # From its next start.
    ids = [node.status()["id"] for node in cluster.nodes]
    office_clock.set_synchronised(True)
    old_dates(cluster, timeline, clock)
    early_alarms = clock_alarms(shop)
    fast_clocks(cluster, timeline, clock)
    for one in clock, office_clock:
        one.set_synchronised(False)
    without_ntp(cluster, timeline, clock)
    with checks.case("no node took a new id or set a write aside, and only the host that was ahead raised a clock alarm"):
        for node, former in zip(cluster.nodes, ids):
            equal((node.status()["id"], node.status()["rescued_records"]), (former, 0))
        equal(clock_alarms(office) + early_alarms, [])
        equal([line for line in clock_alarms(shop) if "was ahead" not in line], [])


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
            ordinary_faults(cluster, timeline, clock)
        strangers = Cluster(folder / "strangers", 2, wrapper=timeline.wrapper(clock))
        try:
            old_invitation(strangers.start(wait=False).wait_ready(), clock, timeline)
        finally:
            strangers.destroy()
    checks.end()


if __name__ == "__main__":
    main()
