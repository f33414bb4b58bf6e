"""Lets the time of a cluster pass faster while a test waits for slow timers, such as the steps of the horizon."""
import contextlib
import time

from checks import IS_SANITIZED
from cluster import wait_until
from shifted_clock import Clock, Timeline
from support import HarnessError
from timing import stretched, timed

TICK = 0.1  # Seconds; well below the daemon's shortest timeout.
TICK_PAUSE = 0.01  # Real seconds, for the kernel and the daemons' worker threads.


class FastTime:
    """The time of the nodes that start under `wrapper`. It runs up to ten times as fast during the calls below, and is ahead of
    the test's own clock afterwards. A tick waits for every running node, so a busy machine slows it down."""

    def __init__(self, folder, is_real=False):
        """With `is_real`, nothing is skipped."""
        self.is_real = is_real or IS_SANITIZED  # A sanitizer does not work with a preloaded clock.
        self.timeline = Timeline(folder)
        self.wrapper = [] if self.is_real else self.timeline.wrapper(Clock(folder))

    def now(self):
        return self.timeline.now()

    def sleep(self, cluster, seconds):
        if self.is_real:
            time.sleep(seconds)
            return
        until = self.now() + seconds
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(node.connect(60)) for node in cluster.nodes if node.is_running()]
            while self.now() < until:
                self.timeline.skip(TICK)
                for client in clients:
                    client.pipeline([("PING",)])  # Any reply shows that the node has seen the new time.
                time.sleep(TICK_PAUSE)

    def wait_until(self, cluster, condition, timeout, what):
        """Polls once a second. The timeout is in the time of the nodes, too."""
        def holds():
            self.sleep(cluster, 1)
            value = condition()
            if not value and self.now() - began > stretched(timeout):
                raise HarnessError(f"not within {stretched(timeout)} s of the nodes' time: {what() if callable(what) else what}")
            return value

        began = self.now()
        wait_until(holds, timeout, what, interval=0)
        timed(self.now() - began <= timeout, f"a wait took more than {timeout} s")
