"""Paths, the harness's error type, and helpers that run commands, observe processes and wait for conditions."""
import os
import pathlib
import shlex
import subprocess
import time

from timing import stretched

TOP = pathlib.Path(__file__).resolve().parents[2]
BIN = pathlib.Path(os.environ.get("STARLING_BIN") or TOP / "build/release/bin").resolve()

# tools/dev passes the host's proxy on for downloads. Nodes must not inherit it: their traffic stays on the test's own networks.
HOST_PROXY = {name: os.environ.pop(name) for name in ("https_proxy", "HTTPS_PROXY") if name in os.environ}

POLL_PAUSE_MIN, POLL_PAUSE_MAX = 0.02, 0.25  # Seconds.


class HarnessError(Exception):
    """A command failed, a wait timed out, or a node is in the wrong state for the call."""


def wait_until(condition, timeout, what, interval=None):
    """Polls condition() and returns its first true value. `what`, a string or a function, describes it if the wait times out.
    `interval` fixes the seconds between two polls."""
    timeout = stretched(timeout)
    began = asked = time.monotonic()
    while not (value := condition()):
        now = time.monotonic()
        if now > began + timeout:
            raise HarnessError(f"not within {timeout} s: {what() if callable(what) else what}")
        time.sleep(poll_pause(now - asked, now - began) if interval is None else interval)
        asked = time.monotonic()
    return value


def poll_pause(poll_seconds, waited_seconds):
    """A costly poll, such as one that starts a program, is repeated less often, so that waiting tests leave the processors to
    the others. That prolongs a wait by a tenth at most."""
    pause = min(20 * poll_seconds, waited_seconds / 10, POLL_PAUSE_MAX)
    return max(pause, POLL_PAUSE_MIN)


def processor_seconds(pid):
    """The processor time of all threads of a process, including those that have ended."""
    return time.clock_gettime(~pid << 3 | 2)  # The clock of clock_getcpuclockid(3).


def status_field(pid, name):
    """A number from /proc/PID/status. Sizes are in KiB. `pid` may also be the id of a thread."""
    return int(pathlib.Path(f"/proc/{pid}/status").read_text().split(f"\n{name}:")[1].split()[0])


def run(*words, check=True, timeout=180, input=None, errors="replace", **options):
    """Runs a command and returns its CompletedProcess, with the output as text. A timeout is an error even without `check`."""
    try:
        done = subprocess.run([str(word) for word in words], capture_output=True, encoding="utf-8", errors=errors, timeout=timeout,
                              input=input, stdin=subprocess.DEVNULL if input is None else None, **options)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise HarnessError(str(error)) from error
    return checked(done, check)


def checked(done, check=True):
    if check and done.returncode:
        raise HarnessError(f"{shlex.join(done.args)}: exit code {done.returncode}\n{done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done
