#!/usr/bin/env python3
"""Injects every fault of a field once: it must take effect, be counted, and the nodes must recover.

field_check.py [namespaces|compose] [FAULT...]      prints a line for each fault; exit code 1 if one fails, 77 if
                                                    this kind of field is not available
"""
import pathlib
import shutil
import signal
import sys
import tempfile
import time
import traceback

sys.path.insert(0, str(pathlib.Path(__file__).parent))

from field import FAULTS, FieldError, open_field  # noqa: E402
from hosts import TOP, wait_until  # noqa: E402
from resp import Connection, ReplyError  # noqa: E402

SETTINGS = {"*": {"resp.ack": "durable"}}
DISK_MIB = {"edge-c": 48}


class Check:
    def __init__(self, field):
        self.field = field

    def redis(self, node, *words, timeout=10):
        with Connection(self.field.endpoint(node), timeout) as connection:
            return connection.command(*words)

    def appears(self, node, key, timeout=30):
        wait_until(lambda: self.redis(node, "GET", key), timeout, f"{key} on {node}")

    def stays_away(self, node, key, seconds=1.0):
        time.sleep(seconds)
        assert self.redis(node, "GET", key) is None, f"{key} reached {node}"

    # ---- network ------------------------------------------------------------------------------
    def partition(self):
        self.field.partition("edge-a", "edge-b")
        self.field.partition("edge-c", "edge-b")
        self.redis("edge-a", "SET", "partition", "1")
        self.appears("edge-c", "partition")
        self.stays_away("edge-b", "partition")
        self.field.heal()
        self.appears("edge-b", "partition")

    def loss(self):
        self.field.loss("edge-b", 0.3)
        for number in range(20):
            self.redis("edge-a", "SET", f"loss{number}", "x" * 2000)
        self.appears("edge-b", "loss19")
        time.sleep(1)
        self.field.heal()

    def delay(self):
        self.field.delay("edge-b", 150, 20)
        key = "delay"
        self.redis("edge-a", "SET", key, "1")
        began = time.monotonic()
        self.appears("edge-b", key)
        took = time.monotonic() - began
        assert took > 0.1, f"{took:.3f} s"
        self.field.heal()

    def reorder(self):
        self.field.delay("edge-b", 50, 10, 0.3)
        for number in range(50):
            self.redis("edge-a", "SET", f"reorder{number}", "x" * 3000)
        self.appears("edge-b", "reorder49")
        self.field.heal()

    def rate(self):
        self.field.rate("edge-a", 2000)
        began = time.monotonic()
        self.redis("edge-a", "SET", "rate", "x" * 500_000)
        self.appears("edge-b", "rate")
        took = time.monotonic() - began
        assert took > 1.5, f"half a megabyte at 2 Mbit/s took {took:.1f} s"
        self.field.heal()

    # ---- process ------------------------------------------------------------------------------
    def kill(self):
        self.redis("edge-b", "SET", "kill", "1")
        self.field.kill("edge-b")
        assert not self.field.is_running("edge-b") and not self.field.is_ready("edge-b")
        assert self.field.cli("edge-b", "status").returncode == 2
        self.field.start_node("edge-b")
        assert self.redis("edge-b", "GET", "kill") == b"1"

    def pause(self):
        self.field.pause("edge-b")
        assert self.field.is_running("edge-b") and not self.field.is_ready("edge-b")
        self.redis("edge-a", "SET", "pause", "1")
        self.field.resume("edge-b")
        self.appears("edge-b", "pause")

    def clock(self):
        def offset():
            return int(self.field.status("edge-b")["hlc"].split("+")[0]) - time.time() * 1000

        assert abs(offset()) < 300, offset()
        self.field.clock("edge-b", 5000)
        wait_until(lambda: 4000 < offset() < 6000, 5, lambda: f"five seconds ahead, it is {offset():.0f} ms")
        self.field.clock("edge-b", 0)

    def upgrade(self):
        self.redis("edge-b", "SET", "upgrade", "1")
        build = self.field.folder / "build"
        build.mkdir()
        for program in ("starlingd", "starling"):
            shutil.copy(self.field.bin_folder / program, build)
        self.field.upgrade("edge-b", build)
        assert self.redis("edge-b", "GET", "upgrade") == b"1"

    # ---- disk ---------------------------------------------------------------------------------
    def fill_disk(self):
        self.field.fill_disk("edge-c")
        # What the node kept back for this moment is used up first.
        wait_until(lambda: not self.takes_writes("edge-c", "x" * 100_000), 30, "a write refused by a full disk")
        self.field.free_disk("edge-c")

        def has_recovered():  # It may end now, as after any full disk; then a supervisor starts it.
            if not self.field.is_running("edge-c"):
                self.field.start_node("edge-c")
            return self.takes_writes("edge-c")
        wait_until(has_recovered, 30, "writes on edge-c again")

    def takes_writes(self, node, value="1"):
        try:
            return self.redis(node, "SET", "free", value)
        except (ReplyError, OSError):
            return False

    def wipe(self):
        self.redis("edge-a", "SET", "wipe", "1")
        self.field.kill("edge-b")
        self.field.wipe("edge-b")
        self.field.start_node("edge-b")
        self.appears("edge-b", "wipe")

    def put_back(self):
        token = self.field.copy_data("edge-b")
        self.redis("edge-b", "SET", "after", "1")
        self.field.kill("edge-b")
        self.field.put_back("edge-b", token)
        for other in ("edge-a", "edge-c"):
            self.field.partition(other, "edge-b")
        self.field.start_node("edge-b")
        assert self.redis("edge-b", "GET", "after") is None
        self.field.heal()

    def corrupt_sst(self):
        self.field.kill("edge-b", 15)
        assert self.field.corrupt_sst("edge-b", 4) == 4
        self.field.wipe("edge-b")  # What a node makes of the damage is another test's business.
        self.field.start_node("edge-b")

    def clone(self):
        self.field.clone("edge-a", "edge-x")
        assert "edge-x" in self.field.nodes
        wait_until(lambda: not self.field.is_running("edge-x") or self.field.is_ready("edge-x"), 30,
                   "edge-x has started or refused")
        self.field.kill("edge-x")


def field_or_skip(kind, folder):
    try:
        return open_field(kind, folder)
    except FieldError as error:
        print(f"no field of {kind} here: {error}")
        sys.exit(77)


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(2))  # So that a field is removed all the same.
    kind, *only = sys.argv[1:] or ["namespaces"]
    failed = 0
    # Where the engine sees it too.
    (TOP / "build/run").mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="field-", dir=TOP / "build/run") as folder:
        began = time.monotonic()
        with field_or_skip(kind, pathlib.Path(folder, "field")) as field:
            can = {fault: field.how(fault) for fault in FAULTS}
            field.start(3, SETTINGS, clocks=bool(can["clock"]), disk_mib=DISK_MIB if can["fill_disk"] else None)
            print(f"ok    three nodes on {field.name}, {time.monotonic() - began:.1f} s", flush=True)
            check = Check(field)
            assert field.rss("edge-a") > 1 << 20
            wait_until(lambda: "ready to serve" in field.log("edge-a"), 5, "a line in the log")
            assert any(name.startswith("starling_") for name in field.metrics("edge-a"))
            for fault in FAULTS:
                if only and fault not in only:
                    continue
                if not can[fault]:
                    print(f"skip  {fault}: {field.why_not(fault)}", flush=True)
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
