"""Runs the manual's tutorial word for word in one shell, and compares the output with what the page shows."""
import contextlib
import itertools
import os
import pathlib
import re
import select
import signal
import subprocess
import sys
import tempfile
import termios
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import AMPLE_MEMORY, Checks, equal  # noqa: E402
from procedures import BLOCKS  # noqa: E402
from timing import IS_UNTIMED, stretched  # noqa: E402

# Times of day, durations, sizes, node ids, the version, and the number of further issues, which depends on the machine.
VARYING = re.compile(r"\d\d:\d\d:[\d.]+|(?:[\d.,]+ (?:ms|s|min|B|[KMGT]iB)\b ?)+|\b[0-9a-f]{16}\b|version [\d.]+|\d+ more issues")
# These only report a state, which a busy machine may be slow to reach.
REPEATABLE = re.compile(r"\w+ (status|check .*)\n")
# A join prints this if it takes more than a few seconds, as it may on a busy machine.
SLOW_JOIN = re.compile(r"^the inviting member has not responded yet; .*\n", re.M)
# A satellite's join reports its progress if the download takes more than a moment.
PROGRESS = re.compile(r"^first download: .*\n", re.M)


class Shell:
    """A bash that writes to a terminal, because the client formats its output differently for a pipe."""

    def __init__(self, folder):
        self.screen, terminal = os.openpty()
        termios.tcsetwinsize(terminal, (50, 120))
        programs = os.environ.get("STARLING_BIN") or TOP / "build/release/bin"
        environment = {"PATH": f"{programs}:{os.environ['PATH']}", "TMPDIR": folder, "NO_COLOR": "1", "TERM": "xterm"}
        environment |= {f"STARLING_{name.upper()}": value for name, value in AMPLE_MEMORY.items()}
        self.process = subprocess.Popen(["bash"], cwd=folder, env=os.environ | environment, bufsize=0,
                                        stdin=subprocess.PIPE, stdout=terminal, stderr=terminal, start_new_session=True)
        os.close(terminal)

    def run(self, code):
        """Returns the output that remains on the screen, without progress lines that were overwritten."""
        self.process.stdin.write(code.encode() + b"printf '\\0'\n")
        output, deadline = b"", time.monotonic() + stretched(180)
        while not output.endswith(b"\0"):
            assert select.select([self.screen], [], [], max(0, deadline - time.monotonic()))[0], f"timed out: {output[-2000:]}"
            output += os.read(self.screen, 1 << 16)
        return re.sub(r".*\r\x1b\[K", "", output[:-1].decode().replace("\r\n", "\n"))

    def close(self):
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


def steps():
    """Yields each block of commands with the output shown below it. A block without one must print nothing."""
    blocks = [block for block in BLOCKS if block.page == "tutorial.md"]
    for block, following in itertools.zip_longest(blocks, blocks[1:]):
        if block.language == "sh":
            yield block, following.code if following and following.language == "text" else ""


def stable_words(output):
    output = PROGRESS.sub("", output)
    if IS_UNTIMED:
        output = SLOW_JOIN.sub("", output)
    return VARYING.sub(" _ ", re.sub(r"\S*/tmp\.\w+", "DIR", output)).split()


def follow(shell, code, shown):
    deadline = time.monotonic() + stretched(30)
    while stable_words(output := shell.run(code)) != stable_words(shown):
        assert REPEATABLE.fullmatch(code) and time.monotonic() < deadline, f"{code}printed:\n{output}but the page shows:\n{shown}"
        time.sleep(1)


checks = Checks()
with tempfile.TemporaryDirectory(prefix="starling-") as scratch, contextlib.closing(Shell(scratch)) as bash:
    for step, expected in steps():
        with checks.case(f"{step.heading}: {step.code.splitlines()[0]}"):
            follow(bash, step.code, expected)
    with checks.case("no files or daemons are left behind"):
        equal(os.listdir(scratch), [])
        equal(bash.run("pgrep --session 0 starlingd\n"), "")
checks.end()
