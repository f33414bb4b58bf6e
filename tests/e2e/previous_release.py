"""Upgrades a cluster from the real release 0.4.0, host by host, while it has expired data and one member is off.

    previous_release.py FOLDER_OF_ITS_PROGRAMS [upgraded | forgotten | fast-first | fast-last | satellites | conversion]

Nothing may be lost. What release 0.4 can live with starts immediately. The rest starts once the member that was off has been
upgraded or forgotten, and `doctor` names it until then. The test skips time, and needs the right to mount.

In the next two stories, one host's clock is five minutes fast instead, and that host is upgraded first or last. In `satellites`,
two upgraded members serve a satellite while the third still runs release 0.4. In `conversion`, clients write all the time, one
member is off, and a shop becomes a satellite after its upgrade.
"""
import contextlib
import functools
import json
import os
import pathlib
import shutil
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, check_tree, contains, equal  # noqa: E402
from cluster import Cluster  # noqa: E402
from contents import contents  # noqa: E402
from fast_time import FastTime  # noqa: E402
from namespaces import Namespaces  # noqa: E402
from node import are_in_sync  # noqa: E402
from procedures import follow  # noqa: E402
from resp import ReplyError  # noqa: E402
from rolling_upgrade import Writer, check_keys, check_writes, expected_of, let_write, upgrade  # noqa: E402
from shifted_clock import SECOND_NS, Clock  # noqa: E402
from side_by_side import side_by_side  # noqa: E402
from support import BIN  # noqa: E402

MIB, HOUR, DAY = 1 << 20, 3600, 86_400
BUDGET = MIB // 4
SESSIONS, SESSION_BYTES = 200, 10_000
VALUES = SESSIONS * SESSION_BYTES  # Of the strings, and again of the hashes.
END = 7_258_118_400  # The year 2200.
CLOCK_ERROR = 300
WAITING = "the upgrade to release 0.5 is waiting for "
checks = Checks()


class Story:
    def __init__(self, site, fast, old_programs):
        self.site, self.fast = site, fast
        self.office, self.shop, self.closed = site.add("office", 11), site.add("shop", 12), site.add("closed", 13)
        self.small = site.add("small", 14, disk_mib=512)
        for node in site.nodes:
            node.bin_folder = old_programs
        self.expected = {}  # As contents() returns it.

    # ---- chapters -----------------------------------------------------------------------------
    def run_old_release(self):
        for node in self.site.nodes:
            node.start()
        for node in self.site.nodes:
            node.wait_healthy()
        self.site.unite()
        equal({node.status()["version"] for node in self.site.nodes}, {"0.4.0"})
        self.write(self.office, [("HSET", "tariff", "milk", 1, "tea", 2), ("EXPIREAT", "tariff", END), ("RPUSH", "log", "a", "b"),
                                 ("SADD", "staff", "ann", "bob"), ("INCRBY", "sales", 5), ("SET", "voucher", "valid")])
        self.wait_for_sync()
        self.closed.set_address(None)
        self.write(self.closed, [("SET", "offline sale", "made"), ("INCRBY", "sales", 2)])
        self.closed.stop()
        self.closed.set_address(self.closed.address, self.closed.gateway)
        self.write(self.office, [("DEL", "voucher"), ("HDEL", "tariff", "tea"), ("SREM", "staff", "bob")])
        self.expected = {b"tariff": ({b"milk": (b"1", -1)}, END * 1000), b"log": ([b"a", b"b"], -1), b"staff": ({b"ann"}, -1),
                         b"sales": (b"5", -1)}
        self.write_strings("early")
        self.write(self.office, [command for number in range(SESSIONS) for command in (
            ("HSET", f"cart:{number}", "items", os.urandom(SESSION_BYTES)), ("EXPIRE", f"cart:{number}", HOUR))])
        self.wait_for_sync()
        self.skip(3 * HOUR)
        self.wait_for_values(self.running(), 2)

    def upgrade_first_host(self):
        self.upgrade(self.office)
        self.wait_for_values([self.office], 1)
        self.wait_for_values([self.shop, self.small], 2)
        self.wait_for_awaited({"shop", "small", "closed"})

    def send_stubs_to_old_release(self):
        self.shop.stop()
        self.write_strings("late")
        self.wait_for_sync()
        self.small.stop()  # It would send the values.
        self.skip(3 * HOUR)
        self.restart(self.office)  # Now only a repair can bring the writes.
        self.start(self.shop)
        self.wait_for_sync()
        self.wait_for_values([self.shop], 2)
        self.start(self.small)

    def upgrade_other_hosts(self):
        for node in (self.shop, self.small):
            self.upgrade(node)
        self.wait_for_values(self.running(), 1)
        self.wait_for_awaited({"closed"})

    def fetch_backlog_on_low_disk(self):
        filler = self.small.data_dir.with_name("filler")
        self.small.stop()
        self.small.run("fallocate", "-l", shutil.disk_usage(filler.parent).free - 60 * MIB, filler)
        self.set(self.office, {f"article:{number}": "new" for number in range(1000)})
        self.wait_for_sync()
        for node in (self.office, self.shop):
            self.restart(node)
        self.start(self.small)
        self.wait_for_sync()
        assert self.small.status()["disk_low"]
        filler.unlink()

    def renew_number(self):
        before = self.office.status()["elements"]
        for number in range(100):
            self.write(self.office, [("SET", "last seen", number), ("EXPIREAT", "last seen", END)])
        self.expected[b"last seen"] = (b"99", END * 1000)
        self.wait_for_sync()
        gained = self.shop.status()["elements"] - before
        assert gained < 10, f"{gained} more TTL records"

    def outlast_a_week(self):
        self.pile_up_heads()
        self.skip(8 * DAY)
        self.fast.sleep(self.site, 120)
        equal([node.status()["roster_members"] for node in self.running()], [4, 4, 4])
        self.wait_for_values(self.running(), 1, heads=4 * BUDGET)
        self.wait_for_awaited({"closed"})

    def end_upgrade(self, ending):
        if ending == "upgraded":
            self.closed.bin_folder = None
            self.start(self.closed)
            self.expect_offline_writes()
        else:
            self.wait(lambda: self.office.cli("cluster", "forget", "closed", "--yes").returncode == 0, "the forget")
        self.wait_for_awaited(set())
        self.wait_for_values(self.running(), 0, heads=4 * BUDGET)
        self.wait_for_sync()

    def rejoin_forgotten_host(self):
        self.start(self.closed)
        refusal = self.closed.cli("join", "--keep-data", "--yes", self.office.invitation())
        contains(refusal.stderr, "requires release 0.5")
        self.closed.stop()
        self.closed.bin_folder = None
        self.start(self.closed)
        self.closed.cli("join", "--keep-data", "--yes", self.office.invitation(), check=True)
        self.wait(lambda: self.closed.status()["current"], "the end of the join")
        self.closed.cli("conflicts", "rescue", "apply", "--all", "--yes", check=True)
        self.expect_offline_writes()
        self.wait_for_sync()

    def remove_absent_host(self):
        self.wait(lambda: all(one["counts_for_majority"] for one in self.office.others() if one["linked"]), "voters")
        old_id = self.shop.status()["id"]
        self.shop.set_address(None)
        self.set(self.shop, {"unsent sale": "made"})
        self.shop.stop()
        self.shop.set_address(self.shop.address, self.shop.gateway)
        self.write(self.office, [("DEL", "log")])
        del self.expected[b"log"]
        self.fast.sleep(self.site, 60)
        self.pile_up_heads()
        self.skip(8 * DAY)
        self.wait(lambda: self.office.status().get("absent") == [{"id": old_id, "name": "shop"}], "the removal of the shop")
        self.wait(lambda: all(node.status()["dead_bytes"] <= BUDGET for node in self.running()), "a purge")
        self.start(self.shop)
        self.wait(lambda: self.shop.status()["id"] != old_id and self.shop.status()["current"], "the return of the shop")
        self.wait_for_sync()
        for node in self.running():
            equal(node.status()["rescued_records"], 0, node.cli("conflicts", "rescue", "list").stdout)
            check_tree(node)

    # ---- actions ------------------------------------------------------------------------------
    def write(self, node, commands):
        with node.connect(60) as client:
            equal([reply for reply in client.pipeline(commands) if isinstance(reply, ReplyError)], [], f"refusals of {node.name}")

    def set(self, node, strings):
        self.write(node, [("SET", *string) for string in strings.items()])
        self.expected |= {key.encode(): (value.encode(), -1) for key, value in strings.items()}

    def write_strings(self, prefix):
        """Sessions that are renewed once. Release 0.4 sends these whole."""
        self.write(self.office, [command for number in range(SESSIONS) for command in (
            ("SET", f"{prefix}:{number}", os.urandom(SESSION_BYTES), "EX", HOUR // 2), ("EXPIRE", f"{prefix}:{number}", HOUR))])

    def pile_up_heads(self):
        """Tombstones of three times the budget. Only a purge frees their space."""
        keys = [os.urandom(2000) for _ in range(3 * BUDGET // 2000)]
        self.write(self.office, [command for key in keys for command in (("SET", key, 1), ("DEL", key))])
        self.fast.sleep(self.site, 10)

    def expect_offline_writes(self):
        self.expected |= {b"offline sale": (b"made", -1), b"sales": (b"7", -1)}

    def start(self, node):
        node.start().wait_running()

    def restart(self, node):
        node.stop()
        self.start(node)

    def upgrade(self, node):
        """Every host writes while this one is down, and again when it is back. The checks are those of the manual and the role."""
        self.check(node, "check")
        node.bin_folder = None  # The new command, with the old daemon.
        self.check(node, "cluster", "upgrade", "--check", "--to", "0.5.0", "--skip-offline")
        node.stop()
        for other in self.running():
            self.set(other, {f"{other.name} without {node.name}": "v"})
        self.start(node)
        for other in self.running():
            self.set(other, {f"{other.name} with {node.name}": "v"})
        self.wait_for_sync()
        self.check(node, "check", "--all", "--skip-offline")

    def check(self, node, *words):
        """The command must succeed, and name the member that is off."""
        done = node.cli(*words, "--within", "90s", "--json", check=True)
        equal([member["name"] for member in json.loads(done.stdout)["ignored"]], ["closed"])

    def skip(self, seconds):
        self.fast.timeline.skip(seconds)
        self.fast.sleep(self.site, 5)

    # ---- waiting ------------------------------------------------------------------------------
    def running(self):
        return [node for node in self.site.nodes if node.is_running()]

    def wait(self, condition, what):
        """Waits for up to 15 minutes of the nodes' time. A node closes its connections when it changes its id."""
        until = self.fast.now() + 15 * 60
        while self.fast.now() < until:
            with contextlib.suppress(OSError, ReplyError):
                self.fast.sleep(self.site, 2)
                if condition():
                    return
            time.sleep(0.05)
        raise AssertionError(f"not in time: {what() if callable(what) else what}")

    def wait_for_sync(self):
        """Also checks that the hosts have exactly the expected keys, apart from sessions."""
        newest_write = max(node.time_ms() for node in self.running()) // 1000 + 1
        self.wait(lambda: are_in_sync([node.status() for node in self.running()], newest_write), "equal roots")
        for node in self.running() if self.expected else ():
            found = {key: held for key, held in contents(node.socket_path).items() if not 0 < held[1] < END * 1000}
            wrong = [key for key in found.keys() | self.expected.keys() if found.get(key) != self.expected.get(key)]
            equal({key: found.get(key) for key in wrong}, {}, f"wrong keys on {node.name}")

    def wait_for_values(self, nodes, sets, heads=BUDGET):
        """Waits until these nodes store the values of so many sets of expired sessions. They may keep more within the budget."""
        def dead():
            return [node.status()["dead_bytes"] for node in nodes]

        self.wait(lambda: all(0 <= one - sets * VALUES < BUDGET + heads for one in dead()),
                  lambda: f"{sets} sets of values, but the dead bytes are {dead()}")

    def wait_for_awaited(self, names):
        """Waits until `doctor` names exactly these hosts on every upgraded one."""
        def named(node):
            sentence = node.cli("doctor").stdout.partition(WAITING)[2].partition(";")[0]
            return {one.name for one in self.site.nodes if one.name in sentence}

        for node in self.running():
            if not node.bin_folder:
                self.wait(lambda: named(node) == names, lambda: f"doctor on {node.name} names {named(node)}, not {names}")


def play(old_programs, ending):
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        fast = FastTime(pathlib.Path(folder))
        with Cluster(pathlib.Path(folder, "cluster"), 0, {"keep_deletes_bytes": f"{BUDGET >> 10}KiB"}, wrapper=fast.wrapper,
                     backend=Namespaces()) as site:
            story = Story(site, fast, old_programs)
            checks.nodes = site.nodes
            chapters = {
                "release 0.4 keeps expired values while a member is off": story.run_old_release,
                "the first upgraded host drops expired strings": story.upgrade_first_host,
                "release 0.4 accepts their stubs": story.send_stubs_to_old_release,
                "the other hosts follow, and doctor names the member that is off": story.upgrade_other_hosts,
                "a host that is low on space fetches a backlog that fits": story.fetch_backlog_on_low_disk,
                "a number that is set and given a TTL gains no records": story.renew_number,
                "a week later, hashes still have their values, and nobody is removed": story.outlast_a_week,
                f"hashes lose their values once that member is {ending}": functools.partial(story.end_upgrade, ending)}
            if ending == "forgotten":
                chapters["it rejoins with its offline writes, but only after its upgrade"] = story.rejoin_forgotten_host
            chapters["the next absent host is removed, and returns with its unsent write"] = story.remove_absent_host
            for sentence, chapter in chapters.items():
                with checks.case(f"{ending}: {sentence}"):
                    chapter()
                if checks.failed:  # Each chapter depends on the earlier ones.
                    return


def roll_with_fast_clock(old_programs, story):
    """Only the fast host lacks NTP. Release 0.4 follows it, so every host is ahead when it is upgraded."""
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        fast = FastTime(pathlib.Path(folder))
        cluster = Cluster(pathlib.Path(folder, "cluster"), 3, bin_folder=old_programs)
        nodes = checks.nodes = cluster.nodes
        wrong = nodes[0 if story == "fast-first" else -1]
        for node in nodes:
            node.folder.mkdir(parents=True)
            clock = Clock(node.folder)
            clock.set_ahead(CLOCK_ERROR * SECOND_NS if node is wrong else 0)
            clock.set_synchronised(node is not wrong)
            node.wrapper = fast.timeline.wrapper(clock)

        def leads():
            true_time = time.time() + fast.timeline.skipped[0] / SECOND_NS
            return [node.time_ms() / 1000 - true_time for node in nodes]

        with cluster:
            ids = [node.status()["id"] for node in nodes]
            equal({node.status()["version"] for node in nodes}, {"0.4.0"})
            fast.wait_until(cluster, lambda: min(leads()) > CLOCK_ERROR - 2, 120, "release 0.4 follows the fast clock")
            wrong.redis("SET", "counter", 0, "EXAT", END)
            doomed = [f"deleted by {node.name}" for node in nodes]
            wrong.redis("MSET", *(word for key in doomed for word in (key, "v")))
            cluster.wait_equal()
            writers = [Writer(node) for node in nodes]
            let_write(writers)
            for node, writer, key in zip(nodes, writers, doomed):
                with checks.case(f"{story}: {node.name} is upgraded, and all hosts take writes"):
                    upgrade(writer, BIN)
                    equal(node.redis("DEL", key), 1)
                    let_write(writers)
                    node.cli("check", "--all", "--within", "90s", check=True)
            with checks.case(f"{story}: all hosts return to the right time once NTP prevails, an hour later"):
                for _ in range(7):  # A skip of over ten minutes would count as a suspend.
                    fast.timeline.skip(500)
                    fast.sleep(cluster, 5)
                fast.wait_until(cluster, lambda: max(map(abs, leads())) < 2, 120 + CLOCK_ERROR * 4 / 3, lambda: f"leads of {leads()} s")
                let_write(writers)
            with checks.case(f"{story}: every host has its id, and every write and delete"):
                # An absolute expiry is converted when it is set and when it is read, each time by up to the clock's error.
                check_writes(cluster, writers, ids, expiry_error_ms=(2 * CLOCK_ERROR + 2) * 1000)


def serve_satellite(old_programs, story):
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(folder, 3, bin_folder=old_programs) as cluster:
        office, second, old = checks.nodes = list(cluster.nodes)
        shop = cluster.add("shop")
        for node in (office, second):
            node.stop()
        for node in (office, second, shop):
            node.bin_folder = BIN
        for node in (office, shop):
            node.start().wait_ready(120)
        with checks.case(f"{story}: a satellite follows the writes and deletes of a member on release 0.4"):
            old.redis("MSET", "price:1", "1.99", "price:2", "2.49")
            office.set_scope("shops", ["price:"], [office, second])
            shop.cli("join", office.satellite_invitation("shops", "--name", "s17"), check=True)
            old.redis("DEL", "price:2")
            cluster.wait_equal([office.name, old.name])
            office.cli("satellites", "wait", "shops", check=True)
            equal(shop.redis("KEYS", "*"), [b"price:1"])
        with checks.case(f"{story}: that member passes the documents on, and the satellite fails over"):
            office.stop()
            second.start().wait_ready(120)
            shop.wait_satellite(120, state="in_sync", upstream=second.name)
            second.cli("satellites", "remove", "s17", "--yes", check=True)
            shop.wait_satellite(120, refusal="removed")


def convert_shop(old_programs, story):
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(folder, 4, bin_folder=old_programs) as cluster:
        office, second, shop, closed = checks.nodes = cluster.nodes
        members = [office, second, closed]
        ids = [node.status()["id"] for node in members]
        prefixes = (f"{office.name}:", f"{shop.name}:", f"{closed.name}:", "hash", "counter")
        equal({node.status()["version"] for node in cluster.nodes}, {"0.4.0"})
        office.redis("SET", "counter", 0, "EXAT", END)
        cluster.wait_equal()
        writers = {node: Writer(node) for node in cluster.nodes}

        def let_hosts_write(*nodes):
            let_write([writers[node] for node in nodes])

        def check(node, *words):
            done = node.cli(*words, "--skip-offline", "--within", "90s", "--json", check=True)
            equal([member["name"] for member in json.loads(done.stdout)["ignored"]], [closed.name])

        let_hosts_write(*cluster.nodes)
        with writers[closed].lock:
            closed.stop()
            cluster.bin_folder = BIN  # For the command. Each daemon follows when it restarts.
            for node in (office, second, shop):
                with checks.case(f"{story}: {node.name} is upgraded under writes, while {closed.name} is off"):
                    check(node, "cluster", "upgrade", "--check", "--to", "0.5.0")
                    upgrade(writers[node], BIN)
                    let_hosts_write(office, second, shop)
                    check(node, "check", "--all")
            with checks.case(f"{story}: {shop.name} becomes a satellite as the manual says, while the others write"):
                office.set_scope("shops", prefixes)
                writers[shop].stop()
                follow({"office": office, "shop": shop}, "satellites.md", "Turn a member into a satellite")
                shop.wait_satellite(120)
            closed.bin_folder = old_programs
            closed.start().wait_ready(120)
        with checks.case(f"{story}: {closed.name} returns with release 0.4, hears of the leave, and is upgraded"):
            let_hosts_write(*members)
            closed.cli("check", "--all", "--within", "90s", check=True)
            equal((closed.status()["version"], closed.status()["roster_members"]), ("0.4.0", 3))
            closed.bin_folder = None
            upgrade(writers[closed], BIN)
            let_hosts_write(*members)
        with checks.case(f"{story}: the members have every write and delete, and the satellite has those of its scope"):
            check_writes(cluster, writers.values(), ids, members=members)
            office.cli("satellites", "wait", "shops", check=True)
            check_keys(shop, {key: held for key, held in expected_of(writers.values()).items() if key.decode().startswith(prefixes)})


STORIES = {"upgraded": play, "forgotten": play, "fast-first": roll_with_fast_clock, "fast-last": roll_with_fast_clock,
           "satellites": serve_satellite, "conversion": convert_shop}
if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(STORIES):
    sys.exit(__doc__)
side_by_side(checks, *(functools.partial(STORIES[name], pathlib.Path(sys.argv[1]).resolve(), name) for name in sys.argv[2:] or STORIES))
checks.end()
