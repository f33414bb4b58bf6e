"""A disk that hangs: syncs do not return, while reads are still answered from memory. /livez fails, so that a supervisor
restarts the node, and recovers with the disk.

A library that is loaded into the daemon stops its calls of fdatasync as long as a file exists.
"""
import pathlib
import select
import subprocess
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

LIBRARY = """
#include <unistd.h>
extern "C" int fdatasync(int file) {
  while (access(HUNG, F_OK) == 0) usleep(10'000);
  return fsync(file);
}
"""


def main():
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        hung, library = pathlib.Path(folder, "hung"), pathlib.Path(folder, "hang.so")
        subprocess.run(["g++", "-shared", "-fPIC", f'-DHUNG="{hung}"', "-x", "c++", "-", "-o", library],
                       input=LIBRARY, text=True, check=True)
        with Cluster(pathlib.Path(folder, "cluster"), 1, wrapper=["env", f"LD_PRELOAD={library}"]) as cluster:
            node = cluster["edge-a"]
            consumer = node.connect()
            consumer.pipeline([("STARLING", "ACK", "durable"), ("XADD", "s", 1, "f", "v"), ("XGROUP", "CREATE", "s", "g", 0)])
            hung.touch()
            consumer.send(["XREADGROUP GROUP g c STREAMS s >".split()])
            equal(node.redis("SET", "key", "value"), "OK")
            wait_until(lambda: node.http("/livez")[0] == 503, 60, "/livez to fail", interval=0.5)
            equal(node.redis("GET", "key"), b"value")
            assert not select.select([consumer.socket], [], [], 0)[0], "a durable delivery was answered without a sync"
            hung.unlink()
            assert consumer.receive()
            wait_until(lambda: node.http("/livez")[0] == 200, 60, "/livez to recover")
    print("syncs hung: /livez failed while reads were served, and recovered")


main()
