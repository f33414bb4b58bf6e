#!/usr/bin/env python3
"""How long a client waits until another node holds its write durably: SET, then WAIT 1, one after the other. Beside it, a
SET that is answered when this node itself holds the write durably. Then a SET with STARLING ACK 2, alone and in pipelines.

    wait.py [--writes 1000] [--sync-ms 0.5] [--pause-ms 0]

Two nodes, on disks that need so long for each sync: a library that is loaded into the daemons takes the place of the
system's calls.
"""
import argparse
import concurrent.futures
import pathlib
import subprocess
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from cluster import Cluster, wait_until  # noqa: E402

LIBRARY = """
#include <sys/prctl.h>
#include <unistd.h>
static int wait() {
  thread_local const int is_exact = prctl(PR_SET_TIMERSLACK, 1);  // Otherwise each sleep takes 50 us more.
  return is_exact + usleep(SYNC_US);
}
extern "C" int fdatasync(int) { return wait(); }
extern "C" int fsync(int) { return wait(); }
"""


def measure(client, writes, pause, *more):
    """Milliseconds for each write, sorted."""
    times = []
    for number in range(writes):
        time.sleep(pause)
        began = time.perf_counter()
        client.command("SET", f"key:{number % 100}", number)
        if more:
            client.command(*more)
        times.append((time.perf_counter() - began) * 1000)
    return sorted(times)


def pipelined(node, ack, clients=8, depth=1000, rounds=50):
    """Writes a second. Each client sends its next pipeline when it has all replies to the last one."""
    def write(number):
        request = b"".join(b"*3\r\n$3\r\nSET\r\n$8\r\n%02d%06d\r\n$1\r\nv\r\n" % (number, key) for key in range(depth))
        with node.connect() as client:
            client.command("STARLING", "ACK", ack)
            for _ in range(rounds):
                client.socket.sendall(request)
                assert client.reader.read(5 * depth) == b"+OK\r\n" * depth
            took = time.perf_counter() - began
            client.command("WAIT", 1, 0)  # The next measurement begins without a backlog.
            return took

    began = time.perf_counter()
    with concurrent.futures.ThreadPoolExecutor(clients) as pool:
        return clients * depth * rounds / max(pool.map(write, range(clients)))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--writes", type=int, default=1000)
    parser.add_argument("--sync-ms", type=float, default=0.5)
    parser.add_argument("--pause-ms", type=float, default=0, help="between two writes")
    parser.add_argument("--depth", type=int, default=1000, help="commands in one pipeline")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        library = pathlib.Path(folder, "slow.so")
        subprocess.run(["g++", "-shared", "-fPIC", f"-DSYNC_US={options.sync_ms * 1000:.0f}", "-x", "c++", "-", "-o", library],
                       input=LIBRARY, text=True, check=True)
        with Cluster(pathlib.Path(folder, "c"), 2, wrapper=["env", f"LD_PRELOAD={library}"]) as cluster, \
                cluster.nodes[0].connect() as client:
            cluster.wait_linked()
            client.command("SET", "first", 1)
            wait_until(lambda: client.command("WAIT", 1, 100) == 1, 10, "the peer to hold a write")
            found = {"SET and WAIT 1": measure(client, options.writes, options.pause_ms / 1000, "WAIT", 1, 0)}
            client.command("STARLING", "ACK", "durable")
            found["durable SET"] = measure(client, options.writes, options.pause_ms / 1000)
            client.command("STARLING", "ACK", 2)
            found["SET with ACK 2"] = measure(client, options.writes, options.pause_ms / 1000)
            durable, paired = (pipelined(cluster.nodes[0], ack, depth=options.depth) for ack in ("durable", 2))
    for what, times in found.items():
        print(f"{what}: p50 {times[len(times) // 2]:.2f} ms, p99 {times[len(times) * 99 // 100]:.2f} ms", flush=True)
    print(f"pipelined: {durable:,.0f} durable writes/s, {paired:,.0f} writes/s with ACK 2: {paired / durable:.2f} x")


if __name__ == "__main__":
    main()
