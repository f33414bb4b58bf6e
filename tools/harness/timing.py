"""Keeps the speed of the machine out of the verdict of a test.

Beside other tests and under sanitizers, speed says nothing about the product. Such runs set STARLING_UNTIMED.
`tools/dev soak timed` runs the same tests one at a time, with all their bars and timeouts as they are written.
"""
import os

IS_UNTIMED = bool(os.environ.get("STARLING_UNTIMED"))
HANG_SECONDS = 120


def stretched(timeout):
    """This timeout, in seconds. In an untimed run it is so long that only a hang reaches it."""
    return timeout + HANG_SECONDS if IS_UNTIMED else timeout


def timed(is_met, figure):
    """Asserts a bar that load on the machine can break. An untimed run only prints a miss."""
    assert is_met or IS_UNTIMED, figure
    if not is_met:
        print(f"      not judged in an untimed run: {figure}", flush=True)
