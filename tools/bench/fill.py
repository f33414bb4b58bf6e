#!/usr/bin/env python3
"""An empty node takes all records of its peer: time, processor time, bytes on the link, memory, and the response time of clients.

The values are random and have 100 bytes. Each run begins with a new node; the sender's store is loaded once.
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
        before = node.processor_seconds()
        time.sleep(1)
        return node.processor_seconds() - before < 0.05

    wait_until(is_idle, 600, f"the end of the compactions of {node.name}")


class AnyConnection:
    def __init__(self, node):
        self.connections = [node.connect() for _ in range(CLIENTS)]

    def command(self, *words):
        return random.choice(self.connections).command(*words)


def metric(node, part):
    return sum(value for name, value in node.metrics().items() if part in name)


def fill(cluster, records, has_clients):
    sender, receiver = cluster.nodes
    wait_idle(sender.start().wait_ready(300))
    spent_before = sender.processor_seconds()
    clients = has_clients and OtherClient(sender.redis_port, lambda _, is_over: use(AnyConnection(sender), is_over))
    began = time.monotonic()
    receiver.start().wait_ready().cli("redis", "STARLING", "JOIN", sender.invitation(), check=True)
    # The receiver restarts after it enters the roster, and serves no metrics meanwhile.
    wait_until(lambda: sender.members().get(receiver.name, {}).get("linked"), 60, "the link to the receiver")
    # A command would count as a client of the receiver, which then paces the repair.
    wait_until(lambda: metric(receiver, 'exchange_records_total{direction="in"') >= records, 3600, "all records", interval=0.25)
    took = time.monotonic() - began
    p99 = f"; p99 latency {clients.stop()[0]:.1f} ms ({CLIENTS} clients, {OPERATIONS_PER_SECOND:,} commands/s)" if clients else ""
    wait_idle(receiver)
    spent = [1e6 / records * seconds for seconds in (sender.processor_seconds() - spent_before, receiver.processor_seconds())]
    text = (f"{took:.1f} s; per record: {spent[0]:.1f} µs CPU on the sender, {spent[1]:.1f} µs on the receiver, "
            f"{metric(sender, 'peer_bytes_total') / records:.0f} bytes; "
            f"peak memory {sender.peak_bytes() >> 20} and {receiver.peak_bytes() >> 20} MiB{p99}")
    cluster.wait_equal()
    receiver.stop()
    wait_until(lambda: sender.cli("cluster", "forget", receiver.name, "--yes").returncode == 0, 60, "the receiver is forgotten", interval=0.5)
    sender.stop()
    shutil.rmtree(receiver.folder)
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
        kinds = [("no load", ours, False), ("under load", ours, True)]
        if options.against:
            kinds.append(("other build, no load", loaded("other", options.against.resolve()), False))
        for title, cluster, has_clients in kinds * options.runs:
            print(f"{title}: {options.records:,} records in {fill(cluster, options.records, has_clients)}", flush=True)


if __name__ == "__main__":
    main()
