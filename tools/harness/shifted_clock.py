"""A wall clock that a test can set, for real daemons."""
import struct
import subprocess

from cluster import TOP

DAY_NS = 86_400_000_000_000


class Clock:
    """Of the nodes that start while it is in use: see tests/chaos/clock_shift.c."""

    def __init__(self, folder):
        self.library, self.offset = folder / "clock.so", folder / "offset"
        source = TOP / "tests/chaos/clock_shift.c"
        subprocess.run(["cc", "-shared", "-fPIC", "-O2", "-o", self.library, source], check=True)
        self.offset.write_bytes(bytes(8))

    def set_ahead(self, nanoseconds):
        with self.offset.open("r+b") as file:  # In place: the node has this file mapped.
            file.write(struct.pack("<q", nanoseconds))

    def wrapper(self):
        return ["env", f"LD_PRELOAD={self.library}", f"CLOCK_SHIFT={self.offset}"]
