#!/usr/bin/env python3
"""An empty node takes all records of its peer: time, processor time, bytes on the link, memory, and the response time of clients.

The values are random and have 100 bytes. Each run begins with a new node; the store of the giver is loaded once.
"""
import argparse
import contextlib
import os
import pathlib
import random
import shutil
import subprocess
import sys
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
sys.path.append(str(TOP / "tools/bench"))
from cluster import Cluster, wait_until  # noqa: E402
from expiry import encode, name_of  # noqa: E402
from other_client import OtherClient  # noqa: E402
from redis_compare import processor_seconds  # noqa: E402
from repair import OPERATIONS_PER_SECOND, use  # noqa: E402

CLIENTS = 50


def load(node, records):
    names = sorted(map(name_of, range(records)))  # In this order, loading takes a third of the time.
    with subprocess.Popen(["redis-cli", "-p", str(node.redis_port), "--pipe"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as client:
        for at in range(0, records, 100):
            client.stdin.write(encode(b"MSET", *(word for name in names[at:at + 100] for word in (name, os.urandom(100)))))
    assert node.redis("DBSIZE") == records


def wait_idle(node):
    def is_idle():
        before = processor_seconds(node.pid())
        time.sleep(1)
        return processor_seconds(node.pid()) - before < 0.05

    wait_until(is_idle, 600, f"the end of the compactions of {node.name}")


class AnyConnection:
    def __init__(self, node):
        self.connections = [node.connect() for _ in range(CLIENTS)]

    def command(self, *words):
        return random.choice(self.connections).command(*words)


def metric(node, part):
    return sum(value for name, value in node.metrics().items() if part in name)


def fill(cluster, records, has_clients):
    giver, taker = cluster.nodes
    wait_idle(giver.start().wait_ready(300))
    spent_before = processor_seconds(giver.pid())
    clients = has_clients and OtherClient(giver.redis_port, lambda _, is_over: use(AnyConnection(giver), is_over))
    began = time.monotonic()
    taker.start().wait_ready().cli("redis", "STARLING", "JOIN", giver.invitation(), check=True)
    wait_until(lambda: taker.name in giver.members(), 60, "the join")
    # A command would count as a client of the taker, which then paces the repair.
    wait_until(lambda: metric(taker, 'exchange_records_total{direction="in"') >= records, 3600, "all records", interval=0.25)
    took = time.monotonic() - began
    p99 = f"; p99 of {CLIENTS} clients with {OPERATIONS_PER_SECOND:,} commands a second {clients.stop()[0]:.1f} ms" if clients else ""
    wait_idle(taker)
    spent = [1e6 / records * seconds for seconds in (processor_seconds(giver.pid()) - spent_before, processor_seconds(taker.pid()))]
    text = (f"{took:.1f} s; for each record {spent[0]:.1f} µs on the giver, {spent[1]:.1f} on the taker, "
            f"{metric(giver, 'peer_bytes_total') / records:.0f} bytes; peaks {giver.peak_bytes() >> 20} and {taker.peak_bytes() >> 20} MiB{p99}")
    cluster.wait_equal()
    taker.stop()
    wait_until(lambda: giver.cli("cluster", "forget", taker.name, "--yes").returncode == 0, 60, "the taker is forgotten", interval=0.5)
    giver.stop()
    shutil.rmtree(taker.folder)
    return text


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--records", type=int, default=3_000_000)
    parser.add_argument("--runs", type=int, default=1)
    parser.add_argument("--against", type=pathlib.Path, metavar="FOLDER", help="the programs of another build, which runs in turn")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, contextlib.ExitStack() as stack:
        def loaded(name, build=None):
            """An older build may not open the store of this one."""
            cluster = Cluster(pathlib.Path(folder, name), 2, bin_folder=build)
            stack.callback(cluster.destroy)
            load(cluster.nodes[0].start().wait_ready(), options.records)
            cluster.stop()
            return cluster

        ours = loaded("ours")
        kinds = [("this build", ours, False), ("beside clients", ours, True)]
        if options.against:
            kinds.append(("the other build", loaded("other", options.against.resolve()), False))
        for title, cluster, has_clients in kinds * options.runs:
            print(f"{title}: {options.records:,} records in {fill(cluster, options.records, has_clients)}", flush=True)


if __name__ == "__main__":
    main()
