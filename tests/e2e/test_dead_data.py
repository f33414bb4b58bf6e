"""A closed shop holds back purges, and dead data fills the disk of another shop, which then misses writes of the office.

Once the closed shop returns or is forgotten, the full shop must accept writes and be in sync within 30 minutes, unaided.
All settings are the defaults. The test skips time, and needs the right to mount. Arguments select cases, as in `heads` or
`values forget`. Without them, one case of each filling runs.
"""
import contextlib
import functools
import itertools
import os
import pathlib
import shutil
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, equal  # noqa: E402
from cluster import Cluster  # noqa: E402
from fast_time import FastTime  # noqa: E402
from namespaces import Namespaces  # noqa: E402
from node import are_in_sync  # noqa: E402
from resp import ReplyError  # noqa: E402
from side_by_side import side_by_side  # noqa: E402
from timing import stretched, timed  # noqa: E402

MIB = 1 << 20
DISK_MIB = 64
RECOVERS_WITHIN = 30 * 60
# The sessions outlive the filling of the disk. The absence stays under the hour after which the cluster would end it by itself.
SESSION_TTL = 20 * 60
SESSION_BYTES, LONG_KEY_BYTES = 20_000, 4000  # Large, so that few records fill the disk.
checks = Checks()


def sessions():
    """A MiB of values that will expire."""
    return [("SET", os.urandom(8).hex(), os.urandom(SESSION_BYTES), "EX", SESSION_TTL) for _ in range(MIB // SESSION_BYTES)]


def tombstones():
    """A MiB of deleted keys. They have no value that a node could drop, so only a purge frees their space."""
    keys = [os.urandom(LONG_KEY_BYTES) for _ in range(MIB // LONG_KEY_BYTES)]
    return [command for key in keys for command in (("SET", key, 1), ("DEL", key))]


class Story:
    def __init__(self, site, fast):
        self.site, self.fast = site, fast
        self.office = site.add("office", 11)
        self.small = site.add("small", 12, is_behind_nat=True, disk_mib=DISK_MIB)
        self.closed = site.add("closed", 13, is_behind_nat=True)
        self.expected = {}  # key -> value, or None after a delete
        self.sales = 0
        self.small_id = None

    def close_a_shop(self):
        for node in self.site.nodes:
            node.start()
        for node in self.site.nodes:
            node.wait_healthy()
        for shop in (self.small, self.closed):
            shop.join(self.office)
        self.office.redis("MSET", "price", "old", "voucher", "valid")
        self.wait(self.are_all_in_sync(), 120, "a new cluster in sync")
        self.closed.stop()

    def fill(self, dead_data, backlog_mib):
        """The office writes until the small shop is full, and then what that shop has no space for."""
        def is_full():
            return "disk is" in (self.sell() or "")

        for _ in range(4 * DISK_MIB):
            self.write(dead_data())
            # A compaction may free some space.
            if is_full() and (self.fast.sleep(self.site, 10) or is_full()):
                break
        else:
            raise AssertionError("the disk does not fill up")
        for _ in range(backlog_mib):
            self.write(dead_data())
        images = {f"image:{number}": os.urandom(MIB // 8) for number in range(48)}
        self.write([*(("SET", *image) for image in images.items()), ("SET", "price", "new"), ("DEL", "voucher")])
        self.expected |= images | {"price": b"new", "voucher": None}
        self.wait(is_full, 120, "the small shop is still full")
        assert None in self.small.redis("MGET", *images), "the small shop has missed no write"
        self.fast.timeline.skip(SESSION_TTL)

    def end_absence(self, ending):
        if ending == "return":
            self.closed.start().wait_running()
        else:
            self.wait(lambda: self.office.cli("cluster", "forget", self.closed.name, "--yes").returncode == 0, 120, "the forget")

    def recover(self):
        began, old_id = self.fast.now(), self.small.status()["id"]
        self.wait(lambda: self.sell() is None and self.small.redis("GET", "price") == b"new", RECOVERS_WITHIN, self.describe)
        self.wait(self.are_all_in_sync(), began + RECOVERS_WITHIN - self.fast.now(), self.describe)
        minutes = (self.fast.now() - began) / 60
        # The members may have decided to remove the shop just before it caught up. It then restarts under a new id.
        self.wait(self.is_verified, 300, self.describe)
        print(f"      recovered in {minutes:.1f} minutes,", "under its old id" if self.small_id == old_id else "under a new id", flush=True)

    def is_verified(self):
        if not self.small.is_ready() or not are_in_sync([node.status() for node in self.running()], 0):
            return False
        for node in self.running():
            equal([key for key, value in self.expected.items() if node.redis("GET", key) != value], [], f"wrong keys on {node.name}")
            equal(node.redis("DBSIZE"), sum(map(bool, self.expected.values())), f"keys on {node.name}")
            equal(node.status()["rescued_records"], 0, f"unsent records on the rescue list of {node.name}")
        self.small_id = self.small.status()["id"]
        return self.sell() is None

    def describe(self):
        status = self.small.status()
        return (f"the recovery of the small shop: price {self.small.redis('GET', 'price')}, a sale: {self.sell() or 'OK'}, "
                f"{status['dead_bytes'] // MIB} MiB dead, {shutil.disk_usage(self.small.data_dir).free // MIB} MiB free")

    def write(self, commands):
        with self.office.connect(60) as client:
            equal([reply for reply in client.pipeline(commands) if isinstance(reply, ReplyError)], [], "refusals of the office")
        self.fast.sleep(self.site, 1)

    def sell(self):
        """Writes on the small shop. Returns None, or the error."""
        key = f"sale:{self.sales}"  # After a lost connection, the next attempt repeats the write.
        try:
            self.small.redis("SET", key, 1)
        except ReplyError as refusal:
            return str(refusal)
        self.sales += 1
        self.expected[key] = b"1"
        return None

    def running(self):
        return [node for node in self.site.nodes if node.is_running()]

    def are_all_in_sync(self):
        """A condition that covers every write so far."""
        newest_write = self.office.time_ms() // 1000 + 1
        return lambda: are_in_sync([node.status() for node in self.running()], newest_write)

    def wait(self, condition, seconds, what):
        """The limit is in the time of the nodes. A node closes its connections when it changes its id."""
        began = self.fast.now()
        while self.fast.now() < began + stretched(seconds):
            assert self.small.is_running(), f"the small shop has exited:\n{self.small.log_tail()}"
            with contextlib.suppress(OSError, ReplyError):
                self.fast.sleep(self.site, 5)
                if condition():
                    return timed(self.fast.now() - began <= seconds, f"a wait took more than {seconds:.0f} s")
            time.sleep(0.05)
        raise AssertionError(f"not within {seconds:.0f} s of the nodes' time: {what() if callable(what) else what}")


def play(filling, ending):
    sentence, dead_data, backlog_mib = FILLINGS[filling]
    with checks.case(f"{sentence} recovers after the closed shop {ENDINGS[ending]}"), tempfile.TemporaryDirectory(prefix="starling-") as folder:
        fast = FastTime(pathlib.Path(folder))
        with Cluster(pathlib.Path(folder, "cluster"), 0, wrapper=fast.wrapper, backend=Namespaces()) as site:
            story = Story(site, fast)
            story.close_a_shop()
            story.fill(dead_data, backlog_mib)
            story.end_absence(ending)
            story.recover()


FILLINGS = {"values": ("a shop that is full of expired values", sessions, 8),
            # The backlog is several times the disk's reserve, so the members must purge it without this shop.
            "heads": ("a shop that is full of tombstones, and has no space for those it missed,", tombstones, 16)}
ENDINGS = {"return": "returns", "forget": "is forgotten"}

cases = [("values", "forget"), ("heads", "return")]
if sys.argv[1:]:
    cases = [case for case in itertools.product(FILLINGS, ENDINGS) if set(sys.argv[1:]) <= set(case)]
side_by_side(checks, *(functools.partial(play, *case) for case in cases))
checks.end()
