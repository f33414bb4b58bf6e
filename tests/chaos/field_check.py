#!/usr/bin/env python3
"""Injects every fault of a field once: it must take effect, be counted, and the nodes must recover.

field_check.py [namespaces|compose] [FAULT...]      prints a line for each fault; exit code 1 if one fails
"""
import contextlib
import os
import pathlib
import select
import shutil
import signal
import sys
import tempfile
import time
import traceback

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))

from field import FAULTS, TIMEOUT, Field  # noqa: E402
from resp import ReplyError  # noqa: E402
from support import TOP, wait_until  # noqa: E402

SETTINGS = {"resp.ack": "durable"}
DISK_MIB = [None, None, 48]


class Check:
    def __init__(self, field):
        self.field = field

    def redis(self, node, *words):
        return self.field.cluster[node].redis(*words, timeout=TIMEOUT)

    def write(self, node, key, value):
        """The node may still refuse because of the fault before."""
        wait_until(lambda: self.takes_writes(node, value, key), TIMEOUT, f"a write on {node}")

    def write_until_hit(self, fault):
        before = self.field.fault_counters()[fault]

        def has_hit():
            self.write("edge-a", "traffic", os.urandom(3000))
            return self.field.fault_counters()[fault] > before
        wait_until(has_hit, TIMEOUT, f"an effect of {fault}")
        self.write("edge-a", fault, "1")
        self.field.heal()
        self.appears("edge-b", fault)

    def appears(self, node, key):
        def is_there():
            with contextlib.suppress(ReplyError, OSError):  # The node may be taking a new id.
                return self.redis(node, "GET", key)
        wait_until(is_there, TIMEOUT, f"{key} on {node}")

    def stays_away(self, node, key, seconds=1.0):
        time.sleep(seconds)
        assert self.redis(node, "GET", key) is None, f"{key} reached {node}"

    # ---- network ------------------------------------------------------------------------------
    def partition(self):
        self.field.partition(["edge-a", "edge-c"], "edge-b")
        self.write("edge-a", "partition", "1")
        self.appears("edge-c", "partition")
        self.stays_away("edge-b", "partition")
        self.write_until_hit("partition")

    def loss(self):
        self.field.loss("edge-b", 0.3)
        self.write_until_hit("loss")

    def delay(self):
        self.field.delay("edge-b", 150, 20)
        key = "delayed"
        began = time.monotonic()
        self.write("edge-a", key, "1")
        self.appears("edge-b", key)
        took = time.monotonic() - began
        assert took > 0.1, f"{took:.3f} s"
        self.write_until_hit("delay")

    def reorder(self):
        self.field.delay("edge-b", 50, 10, 0.3)
        self.write_until_hit("reorder")

    def rate(self):
        self.field.rate("edge-a", 2000)
        began = time.monotonic()
        self.write("edge-a", "rate", os.urandom(500_000))
        self.appears("edge-b", "rate")
        took = time.monotonic() - began
        assert took > 1.5, f"half a megabyte at 2 Mbit/s took {took:.1f} s"
        self.field.heal()

    # ---- process ------------------------------------------------------------------------------
    def kill(self):
        self.write("edge-b", "kill", "1")
        self.field.kill("edge-b")
        assert not self.field.is_running("edge-b") and not self.field.cluster["edge-b"].is_ready()
        assert self.field.cli("edge-b", "status").returncode == 2
        self.field.start_node("edge-b")
        assert self.redis("edge-b", "GET", "kill") == b"1"
        assert not self.field.crashes(), self.field.crashes()
        self.field.kill("edge-b")
        self.field.start_node("edge-b", wait=False, memory="none")
        wait_until(self.field.crashes, 60, "the report of a process that has ended by itself")
        self.field.start_node("edge-b")

    def pause(self):
        self.field.pause("edge-b")
        assert self.field.is_running("edge-b")
        with self.field.connect("edge-b", TIMEOUT) as client:  # The kernel still accepts connections.
            client.send([("PING",)])
            assert not select.select([client.socket], [], [], 1)[0], "a paused node has answered"
            self.write("edge-a", "pause", "1")
            self.field.resume("edge-b")
            assert client.receive() == "PONG"
        self.appears("edge-b", "pause")

    def clock(self):
        def is_ahead_by(seconds):
            before = time.time()
            reading = int(self.field.status("edge-b")["hlc"].split("+")[0]) / 1000
            return before - 0.5 < reading - seconds < time.time() + 0.5

        wait_until(lambda: is_ahead_by(0), TIMEOUT, "the right time")
        self.field.clock("edge-b", 5000)
        wait_until(lambda: is_ahead_by(5), TIMEOUT, "five seconds ahead")
        self.field.clock("edge-b", 0)

    def upgrade(self):
        self.write("edge-b", "upgrade", "1")
        build = self.field.cluster.folder / "build"
        build.mkdir()
        for program in ("starlingd", "starling"):
            shutil.copy(self.field.cluster.bin_folder / program, build)
        self.field.upgrade("edge-b", build)
        assert self.redis("edge-b", "GET", "upgrade") == b"1"

    # ---- disk ---------------------------------------------------------------------------------
    def fill_disk(self):
        self.field.fill_disk("edge-c")
        # What the node kept back for this moment is used up first.
        wait_until(lambda: not self.takes_writes("edge-c", "x" * 100_000), TIMEOUT, "a write refused by a full disk", 0.02)
        self.field.free_disk("edge-c")

        def has_recovered():  # It may end now, as after any full disk; then a supervisor starts it.
            if not self.field.is_running("edge-c"):
                self.field.start_node("edge-c")
            return self.takes_writes("edge-c")
        wait_until(has_recovered, TIMEOUT, "writes on edge-c again")

    def takes_writes(self, node, value="1", key="free"):
        try:
            return self.redis(node, "SET", key, value)
        except (ReplyError, OSError):
            return False

    def wipe(self):
        self.write("edge-a", "wipe", "1")
        self.field.kill("edge-b")
        self.field.wipe("edge-b")
        self.field.start_node("edge-b")
        self.appears("edge-b", "wipe")

    def put_back(self):
        token = self.field.copy_data("edge-b")
        self.write("edge-b", "after", "1")
        self.field.kill("edge-b")
        self.field.put_back("edge-b", token)
        self.field.partition(["edge-a", "edge-c"], "edge-b")
        self.field.start_node("edge-b")
        assert self.redis("edge-b", "GET", "after") is None
        self.field.heal()

    def corrupt_sst(self):
        self.field.kill("edge-b", 15)
        assert self.field.corrupt_sst("edge-b", 4) == 4
        self.field.wipe("edge-b")  # What a node makes of the damage is another test's business.
        self.field.start_node("edge-b")


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(2))  # So that a field is removed all the same.
    kind, *only = sys.argv[1:] or ["namespaces"]
    failed = 0
    # Where the engine sees it too.
    (TOP / "build/run").mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="field-", dir=TOP / "build/run") as folder:
        began = time.monotonic()
        with Field(kind, pathlib.Path(folder, "field")) as field:
            can = {fault: field.how(fault) for fault in FAULTS}
            field.start(3, SETTINGS, clocks=True, disk_mib=DISK_MIB)
            print(f"ok    three nodes on {kind}, {time.monotonic() - began:.1f} s", flush=True)
            check = Check(field)
            assert field.cluster["edge-a"].json("/api/v1/status")["resident_bytes"] > 1 << 20
            wait_until(lambda: "ready to serve" in field.log("edge-a"), TIMEOUT, "a line in the log")
            assert any(name.startswith("starling_") for name in field.cluster["edge-a"].metrics())
            for fault in FAULTS:
                if only and fault not in only:
                    continue
                began = time.monotonic()
                before = field.fault_counters()[fault]
                try:
                    getattr(check, fault)()
                    counted = field.fault_counters()[fault] - before
                    assert counted > 0, "its counter has not moved"
                    print(f"ok    {fault}, by {can[fault]}: {counted:,}, {time.monotonic() - began:.1f} s", flush=True)
                except Exception:
                    failed += 1
                    print(f"FAIL  {fault}, by {can[fault]}\n{traceback.format_exc()}", flush=True)
                    field.heal()
        print(f"in all {field.fault_counters()}")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
