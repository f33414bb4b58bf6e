"""A node's disk fills up. The node tells its clients, continues to serve reads, takes no records from its peers, and
starts again in this state. When there is room again it recovers by itself, and no acknowledged write is missing. If the
values of the cluster themselves have filled it, deletes on any node give the space back.

The disk is a tmpfs of a few MiB, or ext4 on a loop device. The test needs the right to mount.
"""
import contextlib
import functools
import itertools
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from loop_disk import LoopDisk  # noqa: E402
from removals import stop_until_removed, wait_for_return  # noqa: E402
from resp import ReplyError  # noqa: E402
from side_by_side import side_by_side  # noqa: E402
from timing import stretched  # noqa: E402

DISK_MIB = 64
NOBODY = 65534
CHUNK = b"\0" * (1 << 16)
IMAGES, IMAGE_BYTES = 400, 200_000  # More than the disk holds.
# Not every kernel has quotas. This library makes a full disk look like one: calls fail with EDQUOT, and half of it seems free.
QUOTA_LIBRARY = """
#define _GNU_SOURCE
#include <errno.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
long syscall(long, ...);
void* dlsym(void*, const char*);
#define RTLD_NEXT ((void*)-1)

static long with_quota(long result) {
  if (result < 0 && errno == ENOSPC) errno = EDQUOT;
  return result;
}
long write(int file, const void* data, long bytes) { return with_quota(syscall(SYS_write, file, data, bytes)); }

#define DEFINE(suffix) \\
  int fallocate##suffix(int file, int mode, long at, long bytes) { \\
    return with_quota(syscall(SYS_fallocate, file, mode, at, bytes)); \\
  } \\
  int posix_fallocate##suffix(int file, long at, long bytes) { return fallocate(file, 0, at, bytes) == 0 ? 0 : errno; } \\
  int statvfs##suffix(const char* path, struct statvfs##suffix* disk) { \\
    const int result = ((typeof(&statvfs##suffix))dlsym(RTLD_NEXT, "statvfs" #suffix))(path, disk); \\
    if (result == 0) disk->f_bavail = disk->f_bfree = disk->f_blocks / 2; \\
    return result; \\
  }
DEFINE()
DEFINE(64)
"""
checks = Checks()


class Disk:
    def __init__(self, folder):
        self.folder = folder
        self.filler = folder / ".filler"  # An unprivileged daemon refuses other files of root.

    def mount(self):
        self.folder.mkdir(parents=True, exist_ok=True)
        done = subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m", "none", self.folder],
                              capture_output=True, text=True)
        return done.returncode == 0

    def resize(self, mebibytes):
        subprocess.run(["mount", "-o", f"remount,size={mebibytes}m", self.folder], check=True)

    def unmount(self):
        subprocess.run(["umount", "-l", self.folder], capture_output=True)

    def fill(self):
        with open(self.filler, "ab", buffering=0) as file:
            for size in (1 << 16, 1 << 12, 1 << 8):
                with contextlib.suppress(OSError):
                    while file.write(CHUNK[:size]) == size:
                        pass

    def free(self):
        os.unlink(self.filler)


class Ext4Disk(Disk):
    """The test runs as root, so it also fills the reserve, which df does not show as available. As on a disk of a usual
    size, the reserve is larger than the ballast."""

    def mount(self):
        self.folder.parent.mkdir(parents=True, exist_ok=True)
        return LoopDisk(self.folder.with_name("image"), self.folder, DISK_MIB).make("-m", "20") is None


class DiskWithoutInodes(Disk):
    def fill(self):
        def is_limited():
            """Fails if the daemon creates a file meanwhile."""
            usage = os.statvfs(self.folder)
            return self.limit_inodes(usage.f_files - usage.f_ffree)
        wait_until(is_limited, 10, "a disk without free inodes")

    def free(self):
        self.limit_inodes(10_000)

    def limit_inodes(self, count):
        return subprocess.run(["mount", "-o", f"remount,nr_inodes={count}", self.folder], capture_output=True).returncode == 0


class Writer:
    """Writes its own keys one after the other. A write without room waits, so each write has a timeout."""

    def __init__(self, node):
        self.node = node
        self.count = 0
        self.acknowledged = {}

    def write(self, timeout=2):
        """None if the write was acknowledged, the error text if it was refused, "" if there was no reply."""
        self.count += 1
        key, value = f"{self.node.name}:{self.count}", f"{self.count} " + "x" * 2000
        try:
            with self.node.connect() as connection:
                connection.socket.settimeout(timeout)
                connection.command("STARLING", "ACK", "durable")
                connection.command("SET", key, value)
        except ReplyError as refusal:
            return str(refusal)
        except OSError:
            return ""
        self.acknowledged[key] = value.encode()
        return None

    def write_expecting_reply(self):
        """For a write that is not retried. A busy machine can take seconds for its sync."""
        return self.write(stretched(2))


def missing(node, values):
    return [key for keys in itertools.batched(values, 500) for key, value in zip(keys, node.redis("MGET", *keys, timeout=30))
            if value != values[key]]


def play(cluster, disk):
    a, b = cluster.nodes
    cluster.wait_linked()
    writers = Writer(a), Writer(b)
    for _ in range(200):
        for writer in writers:
            equal(writer.write_expecting_reply(), None, "a write on a roomy disk")
    a.redis("SET", "deleted", "on the full disk")
    cluster.wait_equal()
    wait_until(lambda: (disk.folder / "ballast").exists(), 10, "the ballast")
    pid = b.pid()

    disk.fill()
    refusal = wait_until(writers[1].write, 30, "a refusal on edge-b")
    contains(refusal, "ERR disk is ", " % full, so writes are refused", "refused too if the reserved space runs out")
    before = dict(writers[1].acknowledged)
    equal(missing(b, before), [], "what edge-b serves on a full disk")
    equal(b.http("/readyz")[0], 200, "readiness on a full disk")
    equal(b.metrics()["starling_disk_full"], 1, "starling_disk_full")
    contains(b.log(), "writes are refused until space is freed; reads and deletes still work")

    def has_refused_peers():
        """They are accepted a little longer than clients. The process may restart meanwhile: see src/store/README.md."""
        for _ in range(50):
            equal(writers[0].write_expecting_reply(), None, "a write elsewhere")
        with contextlib.suppress(ConnectionError):
            return b.metrics()['starling_rumours_total{result="refused"}'] > 0
    wait_until(has_refused_peers, 60, "rumours refused on edge-b", interval=0)
    equal(a.members()["edge-b"]["state"], "alive", "edge-b as edge-a sees it")
    equal(b.pid(), pid, "the process of edge-b")

    b.kill()
    b.start()
    wait_until(lambda: not missing_or_down(b, before), 30, "edge-b serves again on a full disk")
    disk.fill()  # The start may have freed some space.
    wait_until(lambda: (writers[1].write() or "").startswith("ERR disk is"), 30, "it refuses writes again")

    disk.free()
    wait_until(lambda: writers[1].write() is None, 15, "a write on edge-b when there is room")
    b.wait_ready()
    cluster.wait_linked()
    cluster.wait_equal()
    for node in cluster.nodes:
        for writer in writers:
            equal(missing(node, writer.acknowledged), [], f"acknowledged on {writer.node.name}, missing on {node.name}")

    for number in range(IMAGES):
        a.redis("SET", f"image:{number}", os.urandom(IMAGE_BYTES))
    # Repair may stop just short of a full disk, so these writes must fill the rest.
    wait_until(lambda: (writers[1].write() or "").startswith("ERR disk is"), 30, "a disk full of values", interval=0)
    equal(a.redis("DEL", *(f"image:{number}" for number in range(IMAGES))), IMAGES, "deleted images")
    wait_until(lambda: writers[1].write() is None, 15, "a write on edge-b after the values were deleted")
    cluster.wait_equal()

    def is_refused_on_filled_disk():
        disk.fill()  # The store may still be giving back the space of the images.
        return (writers[1].write() or "").startswith("ERR disk is")

    wait_until(is_refused_on_filled_disk, 30, "a refusal, once more")
    b.stop()
    equal(b.exit_code(), 0, "exit code of who was stopped on a full disk")


def purge_on_full_disk(cluster, disk):
    """Tombstones wait for a lost member, and the full node has missed writes of another one. The reserve is 16 MiB."""
    a, b, lost = cluster.nodes
    lost.kill()
    with a.connect(60) as client:
        client.pipeline([command for key in range(3000) for command in (("SET", key, 1), ("DEL", key))])
    cluster.wait_equal([a.name, b.name])
    wait_until(lambda: (disk.folder / "ballast").exists(), 10, "the ballast")
    b.stop()
    disk.filler.write_bytes(bytes(shutil.disk_usage(disk.folder).free - (13 << 20)))
    with a.connect(60) as client:
        client.pipeline([("SET", f"order:{number}", 1) for number in range(900)])
    a.stop()  # Now only repair can bring them.
    a.start().wait_ready()
    b.start()
    wait_until(lambda: a.cli("cluster", "forget", lost.name, "--yes").returncode == 0, 120, "the lost member is forgotten", interval=1)
    wait_until(lambda: a.status()["tombstones"] == 0 and b.status()["tombstones"] == 0, 180, "the purge", interval=0.5)
    equal((b.redis("DBSIZE"), b.metrics()["starling_disk_full"]), (900, 1))


def write_apart(cluster, images=50):
    """Each node writes and deletes while the other is off. Only edge-b runs afterwards. Returns what both should hold."""
    a, b = cluster.nodes
    values = {"deleted on a": None, "deleted on b": None, "unsent": b"1"}
    a.redis("MSET", "deleted on a", 1, "deleted on b", 1)
    cluster.wait_equal()
    b.stop()
    a.redis("DEL", "deleted on a")
    for number in range(images):
        values[f"image:{number}"] = os.urandom(IMAGE_BYTES)
        a.redis("SET", f"image:{number}", values[f"image:{number}"])
    a.stop()
    b.start().wait_ready()
    b.redis("DEL", "deleted on b")
    b.redis("SET", "unsent", 1)
    return values


def check_recovery(cluster, values):
    cluster.wait_equal(timeout=120)
    for node in cluster.nodes:
        equal([key for key, value in values.items() if node.redis("GET", key) != value], [], f"wrong keys on {node.name}")
        equal(node.status()["rescued_records"], 0, f"rescued on {node.name}")
        wait_until(lambda: Writer(node).write() is None, 30, f"a write on {node.name}")


def drop_expired_values(cluster, disk):
    """Nothing can be purged while edge-a is off. edge-b frees the values anyway, and so has space for what it has missed."""
    a, b = cluster.nodes
    values = write_apart(cluster)

    def write_session():
        with contextlib.suppress(ReplyError):
            return b.redis("SET", os.urandom(8).hex(), os.urandom(IMAGE_BYTES), "EX", 1)
    for _ in range(IMAGES):
        wait_until(write_session, 60, "space for another session")
    a.start().wait_running()
    check_recovery(cluster, values)


def enlarge_for_live_data(cluster, disk):
    """No purge can help here, so the test follows the advice of doctor."""
    a, b = cluster.nodes
    values = write_apart(cluster, IMAGES)
    a.start().wait_running()
    wait_until(lambda: "cannot catch up" in b.cli("doctor").stdout, 150, "doctor names the cause", interval=2)
    contains(b.cli("doctor").stdout, "too full for its records", "or enlarge it")
    disk.resize(4 * DISK_MIB)
    check_recovery(cluster, values)


def greedy_neighbour(cluster, disk):
    """Another program takes every byte that becomes free."""
    b = cluster["b"]
    b.redis("SET", "kept", 1)
    ballast = disk.folder / "ballast"
    wait_until(ballast.exists, 10, "the ballast")
    size = ballast.stat().st_size
    for _ in range(3):
        b.kill()
        disk.fill()
        b.start()
        wait_until(lambda: not missing_or_down(b, {"kept": b"1"}), 10, "a start on a full disk")
        disk.fill()
        equal(b.redis("KEYS", "*"), [b"kept"])
    equal(ballast.stat().st_size > size * 3 // 4, True, "most of the ballast is left")


def regrow_ballast(cluster, disk):
    """Borrowed space also comes back when no file is deleted, for example when a deleted one is closed."""
    b = cluster["b"]
    ballast = disk.folder / "ballast"
    wait_until(ballast.exists, 10, "the ballast")
    for _ in range(3):
        disk.fill()
        wait_until(lambda: b.metrics()["starling_disk_full"], 10, "a full disk")
        size = ballast.stat().st_size
        os.truncate(ballast, 0)
        # A new log may take 1 MiB first, and keeps it.
        wait_until(lambda: ballast.stat().st_size > size // 2, 10, "the ballast has regrown")


def restart_as_nobody(node):
    """The daemon runs as the owner of its data directory."""
    node.stop()
    node.cluster.folder.parent.chmod(0o755)
    subprocess.run(["chown", "-R", f"{NOBODY}:{NOBODY}", node.folder], check=True)
    node.start().wait_ready()
    contains(pathlib.Path(f"/proc/{node.pid()}/status").read_text(), f"Uid:\t{NOBODY}", "CapEff:\t0000000000000000")


def run_without_new_files(cluster, disk, cause):
    """The ballast is of no use on this disk. A delete makes the store want to flush."""
    a, b = cluster.nodes
    restart_as_nobody(b)
    writers = Writer(a), Writer(b)
    b.redis("HSET", "hash", "field", "value")
    b.redis("MSET", *(word for number in range(100) for word in (f"old:{number}", 1)))
    equal(writers[1].write_expecting_reply(), None)
    cluster.wait_linked().wait_equal()
    # A node that sees its disk filling begins a flush. If the last block goes before that ends, listings wait (KI-557).
    b.set_paused(True)
    disk.fill()
    b.set_paused(False)
    writers[1].write()  # The node may not have noticed yet. Many such writes would use up its log.
    wait_until(lambda: b.metrics()["starling_disk_full"], 30, "a full disk")
    contains(writers[1].write_expecting_reply() or "no refusal", cause)
    old_keys = (f"old:{number}" for number in itertools.count())

    def is_delete_refused():
        try:
            b.redis("DEL", next(old_keys))
        except ReplyError as refusal:
            return cause in str(refusal)
        return False
    wait_until(is_delete_refused, 30, "a refused delete", interval=0.3)
    contains(b.cli("doctor").stdout, "writes are refused", "inodes" if "inodes" in cause else "% of the disk is free")

    # The node's own state still fits into the log, so no listing waits behind a batch.
    until = b.time_ms() + 3000
    while b.time_ms() < until:
        equal(writers[0].write_expecting_reply(), None, "a write elsewhere")
        equal(b.redis("KEYS", "hash*"), [b"hash"])
        equal(b.redis("HVALS", "hash"), [b"value"])
        equal(missing(b, writers[1].acknowledged), [])

    disk.free()
    wait_until(lambda: writers[1].write() is None, 30, "a write when there is space")
    cluster.wait_equal()
    for writer in writers:
        equal(missing(b, writer.acknowledged), [], f"acknowledged on {writer.node.name}")


def start_without_new_files(cluster, disk, cause):
    """The last write is only in the log, which a start must copy into a table."""
    b = cluster["b"]
    restart_as_nobody(b)
    b.redis("SET", "kept", 1)
    b.kill()
    shutil.rmtree(disk.folder / "ballast.inodes", ignore_errors=True)  # Release 0.4 leaves none.
    disk.fill()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(str(b.folder / "notify"))
        (b.folder / "notify").chmod(0o666)
        systemd.settimeout(stretched(30))
        b.wrapper = ["env", f"NOTIFY_SOCKET={b.folder / 'notify'}"]
        b.start()
        for _ in range(2):
            contains(systemd.recv(4096).decode(), "READY=1", "WATCHDOG=1", "STATUS=waiting", cause)
    contains(b.log(), cause, "starts by itself")
    b.kill(signal.SIGTERM, wait=5)
    equal(b.exit_code(), 0, "exit code of who was stopped while waiting")

    b.wrapper = []
    b.start()
    wait_until(lambda: b.log().count("starts by itself") == 2, 30, "another wait")
    disk.free()
    b.wait_ready()
    equal(b.redis("GET", "kept"), b"1")
    wait_until(lambda: Writer(b).write() is None, 30, "a write when there is space")
    cluster.wait_linked().wait_equal()


def start_without_inodes(cluster, disk):
    """Another program takes every inode that becomes free."""
    b = cluster["b"]
    b.redis("HSET", "hash", "field", "value")
    for _ in range(3):
        b.kill()
        disk.fill()
        b.start().wait_ready()
        equal((b.redis("KEYS", "*"), b.redis("HVALS", "hash")), ([b"hash"], [b"value"]))
        contains(Writer(b).write_expecting_reply() or "no refusal", "ERR disk has no free inodes")
    disk.free()
    wait_until(lambda: Writer(b).write() is None, 30, "a write when there are inodes")
    wait_until(lambda: len(os.listdir(disk.folder / "ballast.inodes")) == 32, 10, "the ballast has its inodes back")
    cluster.wait_linked().wait_equal()


def return_without_inodes(cluster, disk):
    """A member that was removed as absent saves a new key when it returns."""
    a, b, _ = cluster.nodes
    b.redis("SET", "kept", 1)
    cluster.wait_equal()
    old_id, = stop_until_removed(a, b)
    disk.fill()
    b.start()
    wait_for_return(b, old_id)
    equal(b.redis("GET", "kept"), b"1")


def exceed_quota(cluster, disk):
    """Only a failed allocation tells the node that it has no space."""
    b = cluster["b"]
    library = b.folder / "quota.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-x", "c", "-", "-o", library], input=QUOTA_LIBRARY, text=True, check=True)
    b.stop()
    b.wrapper = ["env", f"LD_PRELOAD={library}"]
    b.start().wait_ready()
    b.redis("MSET", "kept", 1, "deleted", 1)
    wait_until((disk.folder / "ballast").exists, 10, "the ballast")
    disk.fill()
    writer = Writer(b)

    def find_refusal():
        assert b.is_running(), b.log_tail()
        return writer.write()
    contains(wait_until(find_refusal, 60, "a refusal", interval=0), "ERR disk is 100 % full")
    equal(b.redis("DEL", "deleted"), 1)
    equal(b.redis("KEYS", "kept*"), [b"kept"])

    b.kill()
    disk.fill()
    b.start()
    wait_until(lambda: not missing_or_down(b, writer.acknowledged), 30, "reads after a restart")

    ballast = disk.folder / "ballast"
    os.kill(b.pid(), signal.SIGSTOP)
    os.truncate(ballast, 0)
    disk.fill()
    os.truncate(disk.filler, disk.filler.stat().st_size - (2 << 20))
    os.kill(b.pid(), signal.SIGCONT)
    wait_until(lambda: ballast.stat().st_size, 10, "the ballast takes back a part of its space")
    disk.free()
    wait_until(lambda: writer.write() is None, 30, "a write within the quota")
    cluster.wait_linked().wait_equal()


def rejoin_without_space(cluster, disk):
    """A join saves a key and a secret in files of their own."""
    a, b = cluster.nodes
    b.redis("SET", "kept", 1)
    cluster.wait_equal()
    wait_until((disk.folder / "ballast").exists, 10, "the ballast")
    old_id = b.status()["id"]
    a.cli("cluster", "forget", b.name, "--expel", "--yes", check=True)
    disk.fill()
    wait_until(lambda: b.metrics()["starling_disk_full"], 10, "a full disk")

    def has_joined():
        disk.fill()
        return b.cli("join", "--keep-data", a.invitation()).returncode == 0
    wait_until(has_joined, 60, "the join", interval=1)
    wait_until(lambda: not missing_or_down(b, {"kept": b"1"}), 60, "reads after the join")
    equal(b.status()["id"] != old_id, True, "a new id")


def popped_job(cluster, disk):
    """The disk fills between a pop and the transaction in which Celery records the job, while a producer goes on."""
    b = cluster["b"]
    b.redis("LPUSH", "celery", "job")
    wait_until((disk.folder / "ballast").exists, 10, "the ballast")
    equal(b.redis("BRPOP", "celery", 1), [b"celery", b"job"])
    disk.fill()
    wait_until(lambda: b.metrics()["starling_disk_full"], 5, "a full disk")
    with b.connect() as producer, contextlib.suppress(ReplyError):
        for _ in range(100):
            producer.command("LPUSH", "celery", bytes(4000))
    equal(b.redis("LLEN", "celery") < 10, True, "the producer is refused soon")
    with b.connect() as worker:
        replies = worker.pipeline([("MULTI",), ("ZADD", "unacked_index", 1, "tag"), ("HSET", "unacked", "tag", "job"), ("EXEC",)])
    equal(replies[-1], [1, 1], "the record of the running job")


def missing_or_down(node, values):
    try:
        return missing(node, values)
    except (OSError, ReplyError):
        return ["edge-b does not answer"]


def on_small_disk(sentence, story, *arguments, kind=Disk):
    with checks.case(sentence), tempfile.TemporaryDirectory(prefix="starling-") as folder:
        cluster = Cluster(pathlib.Path(folder, "cluster"), *arguments)
        disk = kind(cluster["b"].folder / "data")
        if not disk.mount():
            sys.exit("this test needs the right to mount a small disk: run it as root")
        try:
            with cluster:
                story(cluster, disk)
        finally:
            disk.unmount()


def main():
    cases = [
        ("a node reports its full disk, serves reads, restarts, recovers, and loses no write", play, 2),
        ("it starts although another program takes every free byte", greedy_neighbour, 2),
        ("the ballast takes back the space that it has lent", regrow_ballast, 2),
        ("a node treats an exceeded quota as a full disk", exceed_quota, 2),
        ("a removed node rejoins although its disk has no free byte", rejoin_without_space, 2),
        ("a worker can record the job that it has popped", popped_job, 2, {"queues.allow_pops": [""]}),
        ("a full node purges once a lost member is forgotten", purge_on_full_disk, 3, {"disk_full": "16MiB", "disk_tight": "20MiB"}),
        ("a node that is full of expired values frees them, and catches up by itself", drop_expired_values, 2),
        ("if the live data does not fit, doctor says so, and a larger disk helps", enlarge_for_live_data, 2),
    ]
    on_other_disks = [
        (Ext4Disk, "the ballast regrows within root's reserve", regrow_ballast),
        (Ext4Disk, "a node serves reads on a disk that root has filled, and recovers",
         functools.partial(run_without_new_files, cause="ERR disk is 100 % full")),
        (DiskWithoutInodes, "a node serves reads without free inodes, and recovers",
         functools.partial(run_without_new_files, cause="ERR disk has no free inodes")),
        (Ext4Disk, "a start waits on a disk that root has filled", functools.partial(start_without_new_files, cause="disk is full")),
        (DiskWithoutInodes, "a node starts and serves reads without free inodes", start_without_inodes),
        (DiskWithoutInodes, "a start waits for free inodes if the ballast has none",
         functools.partial(start_without_new_files, cause="no free inodes")),
    ]
    side_by_side(checks, *(functools.partial(on_small_disk, *case, 2, kind=kind) for kind, *case in on_other_disks),
                 functools.partial(on_small_disk, "a removed node returns and serves reads without free inodes",
                                   return_without_inodes, 3, {"peers.forget_after": "5s"}, kind=DiskWithoutInodes),
                 *(functools.partial(on_small_disk, *case) for case in cases))
    checks.end()


if __name__ == "__main__":
    main()
