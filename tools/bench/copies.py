#!/usr/bin/env python3
"""Whether copies can be trusted, and how long it takes to find that out.

    copies.py [--hashes 100] [--keys 1000000] [--mixed]

--hashes: exports while this many hashes of 100 fields are replaced without pause, on their writer and on its peer.
--keys:   imports this many strings from Redis, plants 100 differences, and compares with Redis, a file and a backup.
--mixed:  every fourth of these keys is a hash.
0 skips a part.
"""
import argparse
import contextlib
import itertools
import json
import pathlib
import re
import subprocess
import sys
import tempfile
import threading
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from cluster import Cluster, wait_until  # noqa: E402
from redis_compare import redis_server  # noqa: E402
from resp import Connection  # noqa: E402


@contextlib.contextmanager
def replacing(node, hashes, fields=100, then=()):
    """Replaces the hashes without pause. Half of the fields of each version have new names. `then` follows each write."""
    is_over = threading.Event()

    def write():
        with node.connect(60) as client:
            for version in itertools.takewhile(lambda _: not is_over.is_set(), itertools.count()):
                key = f"busy:{version % hashes}"
                words = (word for field in range(fields) for word in (f"f{field}.{field % 2 * version % 7}", f"v{version}"))
                client.pipeline([("MULTI",), ("DEL", key), ("HSET", key, *words), ("EXEC",), *then])

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield
    finally:
        is_over.set()
        writer.join()


def export_busy(node, hashes, fields=100):
    """(exit code, hashes that are one version, other hashes) of an export."""
    wait_until(lambda: node.redis("EXISTS", *(f"busy:{i}" for i in range(hashes))) == hashes, 60, "the hashes")
    done = node.cli("kv", "export", "-", "--prefix", "busy:", "--db", 0, timeout=600)
    found = [re.findall(r"^v\d+$", text, re.M) for text in done.stdout.split("\nDEL\n")[1:]]
    whole = sum(values == values[:1] * fields for values in found)
    return done.returncode, whole, len(found) - whole


def exports(cluster, hashes):
    with replacing(cluster["a"], hashes):
        for node, role in 5 * ((cluster["a"], "writer"), (cluster["b"], "peer")):
            began = time.monotonic()
            code, whole, mixed = export_busy(node, hashes)
            print(f"export on the {role}: exit {code}, {whole} whole, {mixed} mixed, {time.monotonic() - began:.1f} s", flush=True)


def timed(node, *words):
    """Runs `starling`, prints its time and memory, and returns its output."""
    began, peak_kib = time.monotonic(), 0
    with tempfile.TemporaryFile() as output:
        process = subprocess.Popen([node.cluster.binary("starling"), "--addr", node.socket_path, "--json", *words], stdout=output)
        while process.poll() is None:
            if peak := re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{process.pid}/status").read_text()):
                peak_kib = int(peak[1])
            time.sleep(0.02)
        print(f"{' '.join(map(str, words))}: exit {process.returncode}, {time.monotonic() - began:.1f} s, {peak_kib // 1024} MiB", flush=True)
        output.seek(0)
        return list(map(json.loads, output))


def comparisons(node, keys, is_mixed, folder):
    with redis_server(folder / "redis") as (port, _), Connection(port, 60) as server:
        for numbers in itertools.batched(range(keys), 5000):
            server.pipeline([("HSET", f"key:{i}", "name", i, "visits", 1) if is_mixed and i % 4 == 1 else ("SET", f"key:{i}", f"{i:0100}")
                             for i in numbers])
        sides = {"kv import": f"redis://127.0.0.1:{port}", "kv export": folder / "file", "backup create": folder / "backup"}
        for command, side in sides.items():
            timed(node, *command.split(), side)
        planted = set()
        for i in range(100):
            key = f"key:{i * keys // 100}"
            words = [("DEL", key), ("SET", key, "other"), ("EXPIRE", key, 9000), ("SET", key + ":new", "v")][i % 4]
            node.redis(*words)
            planted.add(words[1])
        for side in sides.values():
            assert [row["key"] for row in timed(node, "diff", side)[:-1]] == sorted(planted)
        print("each diff has listed exactly the 100 planted differences")


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--hashes", type=int, default=100)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--mixed", action="store_true")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="starling-") as name:
        if given.hashes:
            with Cluster(pathlib.Path(name, "pair"), 2) as pair:
                exports(pair, given.hashes)
        if given.keys:
            with Cluster(pathlib.Path(name, "one"), 1) as one:
                comparisons(one["a"], given.keys, given.mixed, pathlib.Path(name))
