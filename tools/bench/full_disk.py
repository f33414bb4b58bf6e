#!/usr/bin/env python3
"""How soon a node accepts writes again after most records on its full disk were deleted, or have expired.

    full_disk.py [--sizes 100,1000,10000,1000000] [--ways deleted,expired] [--disk 320] [--history 256MiB,0] [--log]

Fills a disk of its own with values of one size until the node refuses writes, then deletes 95 % of them. The time runs
from the last delete, or from the moment at which 95 % have expired. Needs the right to mount, and loop devices.
"""
import argparse
import os
import pathlib
import shutil
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from cluster import Cluster, wait_until  # noqa: E402
from loop_disk import LoopDisk  # noqa: E402
from resp import ReplyError  # noqa: E402

KEPT = 20  # One key of so many stays.
TIMEOUT = 120


def in_parts(count, part):
    return (range(first, min(count, first + part)) for first in range(0, count, part))


def fill(client, size, expires_at):
    """The number of values that were accepted."""
    count, part = 0, max(1, min(500, 1_000_000 // size))
    while True:
        numbers = range(count, count + part)
        replies = client.pipeline([
            ["SET", f"key:{n}", os.urandom(size), *(["PXAT", expires_at] if expires_at and n % KEPT else [])] for n in numbers])
        count += replies.count("OK")
        if any(isinstance(reply, ReplyError) for reply in replies):
            return count


def delete(client, count):
    for numbers in in_parts(count, 500):
        client.pipeline([["DEL", f"key:{n}"] for n in numbers if n % KEPT])


def measure(folder, options, size, way, history):
    """Seconds until a write is accepted, as text."""
    disk = LoopDisk(folder / f"{way}-{size}.image", folder / f"{way}-{size}-{history}", options.disk)
    if why := disk.make():
        sys.exit(f"no disk: {why}")
    try:
        with Cluster(disk.folder / "c", 1, settings={"history": history}) as cluster, \
                cluster.nodes[0].connect(timeout=TIMEOUT) as client:
            expires_at = int((time.time() + options.filling) * 1000) if way == "expired" else 0
            began = time.monotonic()
            count = fill(client, size, expires_at)
            filled = time.monotonic()
            if expires_at:
                time.sleep(max(0.0, expires_at / 1000 - time.time()))
            else:
                delete(client, count)
            since = time.monotonic()
            wait_until(lambda: client.pipeline([["SET", "new", "1"]]) == ["OK"], TIMEOUT, "an accepted write", interval=0.05)
            took = time.monotonic() - since
            free = shutil.disk_usage(disk.folder).free >> 20
            if options.log:
                print(cluster.nodes[0].log_tail(40), file=sys.stderr)
        return (f"{took:.1f} s (filled in {filled - began:.0f} s with {count:,} values, "
                f"{'expired' if expires_at else 'deleted'} {since - filled:.1f} s later; now {free} MiB are free)")
    finally:
        disk.unmount(check=False)
        disk.image.unlink()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--sizes", default="100,1000,10000,1000000", help="of the values, in bytes")
    parser.add_argument("--ways", default="deleted,expired")
    parser.add_argument("--disk", type=int, default=320, help="its size in MiB")
    parser.add_argument("--history", default="256MiB", help="values of the setting to compare")
    parser.add_argument("--filling", type=float, default=30, help="seconds until the values expire")
    parser.add_argument("--log", action="store_true", help="print the end of the node's log")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="starling-") as name:
        for way in options.ways.split(","):
            for size in map(int, options.sizes.split(",")):
                for history in options.history.split(","):
                    took = measure(pathlib.Path(name), options, size, way, history)
                    print(f"values of {size:,} bytes, {way}, history {history}: {took}", flush=True)


if __name__ == "__main__":
    main()
