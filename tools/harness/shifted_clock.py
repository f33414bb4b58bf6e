"""Clocks that a test can set, for real daemons: see tests/chaos/clock_shift.c."""
import functools
import mmap
import os
import pathlib
import subprocess
import tempfile
import time

from support import TOP

SECOND_NS = 1_000_000_000
DAY_NS = 86_400 * SECOND_NS
WALL_ERROR, SUSPENDED, IS_SYNCHRONISED = range(3)


def shared_numbers(path, count):
    """Creates a file of 64-bit zeros and maps it, so that daemons see each change immediately."""
    path.write_bytes(bytes(8 * count))
    with path.open("r+b") as file:
        return memoryview(mmap.mmap(file.fileno(), 0)).cast("q")


@functools.cache
def compiled_library():
    with tempfile.TemporaryDirectory() as folder:
        library = pathlib.Path(folder, "clock.so")
        subprocess.run(["cc", "-shared", "-fPIC", "-O2", "-o", library, TOP / "tests/chaos/clock_shift.c"], check=True)
        return library.read_bytes()


class Clock:
    """The clocks of the nodes that start under wrapper(). At first they are right, but not reported as synchronised."""

    def __init__(self, folder):
        self.library, self.offset = folder / "clock.so", folder / "offset"
        self.library.unlink(missing_ok=True)  # A running daemon may have mapped it.
        self.library.write_bytes(compiled_library())
        self.numbers = shared_numbers(self.offset, 3)

    def set_ahead(self, nanoseconds):
        self.numbers[WALL_ERROR] = nanoseconds

    def set_synchronised(self, is_synchronised):
        """Sets what adjtimex() reports."""
        self.numbers[IS_SYNCHRONISED] = int(is_synchronised)

    def add_suspend(self, nanoseconds):
        """Takes this time off the monotonic clock. The daemon must have been stopped for at least as long."""
        self.numbers[SUSPENDED] += nanoseconds

    def wrapper(self):
        return ["env", f"LD_PRELOAD={self.library}", f"CLOCK_SHIFT={self.offset}"]


class Timeline:
    """The true time of several hosts. It runs in real time, and a test can skip ahead."""

    def __init__(self, folder):
        self.path = folder / "skipped"
        self.skipped = shared_numbers(self.path, 1)
        self.began = time.monotonic()

    def now(self):
        """Seconds since this object was created, including the skipped ones."""
        return time.monotonic() - self.began + self.skipped[0] / SECOND_NS

    def skip(self, seconds):
        """Advances all clocks of all hosts at once. An idle daemon notices that when it next wakes up."""
        self.skipped[0] += round(seconds * SECOND_NS)

    def wrapper(self, clock):
        path = clock.offset.with_name(self.path.name)  # A container sees only the folder of its host.
        if not path.exists():
            os.link(self.path, path)
        return [*clock.wrapper(), f"CLOCK_SKIP={path}"]
