#!/usr/bin/env python3
"""Bytes that reach the disk for small writes that come one by one, beside Redis with its log synced each second.

    disk_writes.py [--seconds 60] [--rates 1,20] [--sync 10ms,1s]

Each program has an ext4 file system on a loop device of its own. The first number is what reached the device, with the
journal of the file system; the second is what the program itself wrote to files. Needs the right to mount, and loop
devices.
"""
import argparse
import contextlib
import pathlib
import socket
import subprocess
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from cluster import Cluster, wait_until  # noqa: E402
from loop_disk import LoopDisk  # noqa: E402
from resp import Connection  # noqa: E402

DISK_MIB = 512
KEYS = 1000
VALUE = "x" * 100
SETTLE = 5  # Seconds until a fresh node has written its own facts.


@contextlib.contextmanager
def a_disk(folder, name):
    disk = LoopDisk(folder / f"{name}.image", folder / name, DISK_MIB)
    if why := disk.make():
        sys.exit(f"no disk: {why}")
    try:
        yield disk
    finally:
        disk.unmount(check=False)


def written_by(pid):
    return int(pathlib.Path(f"/proc/{pid}/io").read_text().split("\nwrite_bytes: ")[1].split()[0])


def measure(disk, client, pid, rate, seconds):
    """Bytes for each write: on the device, and of the program."""
    time.sleep(SETTLE)
    subprocess.run(["sync", "-f", disk.folder], check=True)
    before, own_before, began, count = disk.written_bytes(), written_by(pid), time.monotonic(), 0
    while (now := time.monotonic()) < began + seconds:
        client.command("SET", f"key:{count % KEYS}", f"{count} {VALUE}")
        count += 1
        time.sleep(max(0.0, began + count / rate - now))
    time.sleep(1.5)  # For the last sync.
    return (disk.written_bytes() - before) / count, (written_by(pid) - own_before) / count


def starling(folder, rate, sync, seconds):
    with a_disk(folder, f"starling-{rate}-{sync}") as disk, \
            Cluster(disk.folder / "c", 1, settings={"sync": sync}) as cluster, cluster.nodes[0].connect() as client:
        return measure(disk, client, cluster.nodes[0].pid(), rate, seconds)


def is_open(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def redis(folder, rate, seconds):
    with a_disk(folder, f"redis-{rate}") as disk:
        with socket.create_server(("127.0.0.1", 0)) as probe:
            port = probe.getsockname()[1]
        server = subprocess.Popen(["redis-server", "--port", str(port), "--dir", disk.folder, "--appendonly", "yes",
                                   "--appendfsync", "everysec", "--save", ""], stdout=subprocess.DEVNULL)
        try:
            wait_until(lambda: is_open(port), 10, "redis-server")
            with Connection(port) as client:
                return measure(disk, client, server.pid, rate, seconds)
        finally:
            server.terminate()
            server.wait()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=int, default=60)
    parser.add_argument("--rates", default="1,20", help="writes a second")
    parser.add_argument("--sync", default="10ms,1s", help="values of the setting")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="starling-") as name:
        folder = pathlib.Path(name)
        for rate in map(int, options.rates.split(",")):
            found = {f"sync = {sync}": starling(folder, rate, sync, options.seconds) for sync in options.sync.split(",")}
            found["Redis"] = redis(folder, rate, options.seconds)
            print(f"bytes per write at {rate}/s: " + ", ".join(f"{size:,.0f} ({own:,.0f}) with {who}" for who, (size, own) in found.items()),
                  flush=True)


if __name__ == "__main__":
    main()
