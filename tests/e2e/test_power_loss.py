"""The power of a node is cut under load, several times: its file system is shut down at one moment, and unsynced
data is lost. After each start, all durable writes must be present, the fast writes up to some point without holes,
and the Merkle tree must match the records.

    test_power_loss.py [--cuts N]

Needs the right to mount, and loop devices. The process is stopped before the cut, because the kernel would report a
sync that is under way as successful and still lose its data.
"""
import argparse
import contextlib
import pathlib
import signal
import sys
import tempfile
import threading

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import check_tree  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from loop_disk import LoopDisk  # noqa: E402

DISK_MIB = 512
WRITES_BETWEEN_CUTS = 2000  # Durable writes.
READ_AT_ONCE = 10_000  # Keys in one command: there are more than a command may have.
BURST = 8


class Writer(threading.Thread):
    """Writes its own keys in order until the connection breaks. Key N must exist if `acknowledged` has reached N."""

    def __init__(self, node, level, first):
        super().__init__(daemon=True)
        self.node, self.level, self.first = node, level, first
        self.acknowledged = first
        self.refusal = None

    def run(self):
        with contextlib.suppress(OSError), self.node.connect(timeout=60) as connection:
            connection.command("STARLING", "ACK", self.level)
            while True:
                numbers = range(self.acknowledged + 1, self.acknowledged + 1 + BURST)
                for reply in connection.pipeline([["SET", f"{self.level}:{n}", f"{n} " + "x" * (n % 300)] for n in numbers]):
                    if reply != "OK":
                        self.refusal = reply
                        return
                    self.acknowledged += 1


def count_kept(node, writer):
    """The number of the writer's keys that exist. They must be the first ones, without holes."""
    last = writer.acknowledged + BURST
    keys = [f"{writer.level}:{n}" for n in range(writer.first + 1, last + 1)]
    found = [value is not None for start in range(0, len(keys), READ_AT_ONCE)
             for value in node.redis("MGET", *keys[start:start + READ_AT_ONCE], timeout=60)]
    kept = sum(found)
    assert all(found[:kept]), f"{writer.level} writes have a hole: {kept} of {len(found)} are there"
    return writer.first + kept


def cut_once(node, disk, firsts):
    writers = [Writer(node, level, first) for level, first in firsts.items()]
    for writer in writers:
        writer.start()
    enough = writers[0].acknowledged + WRITES_BETWEEN_CUTS
    wait_until(lambda: writers[0].acknowledged >= enough, 120, f"{WRITES_BETWEEN_CUTS} durable writes")
    node.kill(signal.SIGSTOP)
    wait_until(lambda: node.process_state() == "T", 30, f"{node.name} to stand still")
    disk.cut()
    node.kill()
    for writer in writers:
        writer.join()
        assert not writer.refusal, (writer.level, writer.refusal)
    disk.unmount()
    disk.mount()
    node.start().wait_ready(60)
    kept = {writer.level: count_kept(node, writer) for writer in writers}
    durable, fast = writers
    assert kept["durable"] >= durable.acknowledged, f"{durable.acknowledged - kept['durable']} durable writes are lost"
    check_tree(node)
    return kept, max(0, fast.acknowledged - kept["fast"])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cuts", type=int, default=3)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        cluster = Cluster(pathlib.Path(folder, "cluster"), 1)
        node = cluster.nodes[0]
        disk = LoopDisk(pathlib.Path(folder, "disk"), node.folder / "data", DISK_MIB)
        if trouble := disk.make():
            sys.exit(f"this test needs a loop device, and root to mount it: {trouble}")
        try:
            with cluster:
                firsts, lost = {"durable": 0, "fast": 0}, 0
                for _ in range(options.cuts):
                    firsts, more = cut_once(node, disk, firsts)
                    lost += more
        finally:
            disk.unmount(check=False)
    print(f"{options.cuts} power failures: lost 0 of {firsts['durable']:,} durable writes, "
          f"and {lost:,} of {firsts['fast'] + lost:,} fast writes (on average, the last {lost / options.cuts:.0f} before each failure)")


main()
