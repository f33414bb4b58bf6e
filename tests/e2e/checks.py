"""Runs the cases of a test. A failed case does not stop the others, and the last line is the verdict."""
import contextlib
import json
import os
import sys
import time
import traceback

from cluster import wait_until

# The programs have a sanitizer (tools/dev --preset). So they take far more memory, and link the RocksDB of Debian.
IS_SANITIZED = bool(os.environ.get("STARLING_SANITIZED"))
# Settings for tests in which a node judges its own memory.
AMPLE_MEMORY = {"memory": "2GiB"} if IS_SANITIZED else {}


class Checks:
    def __init__(self):
        self.nodes = []  # Nodes whose logs are printed on failure.
        self.passed, self.failed = 0, []

    @contextlib.contextmanager
    def case(self, sentence):
        start = time.monotonic()
        try:
            yield
        except Exception:
            self.failed.append(sentence)
            print(f"FAIL  {sentence}\n{traceback.format_exc()}", flush=True)
            for node in self.nodes:
                print(f"--- end of the log of {node.name}\n{node.log_tail()}", flush=True)
        else:
            self.passed += 1
            print(f"ok    {sentence}  ({time.monotonic() - start:.1f} s)", flush=True)

    def end(self):
        print(f"{self.passed} passed, {len(self.failed)} failed")
        sys.exit(1 if self.failed or not self.passed else 0)


def equal(found, expected, what=""):
    assert found == expected, f"{what or 'found'}: {found!r}, expected {expected!r}"


def contains(text, *parts):
    for part in parts:
        assert part in text, f"{part!r} is not in {text!r}"


def output(node, code, *words):
    """Runs the CLI, requires this exit code, and returns all that it has printed. --show prints that, too."""
    done = node.cli(*words)
    equal(done.returncode, code, f"the exit code after {done.stdout}{done.stderr}")
    if "--show" in sys.argv:
        print(f"$ starling {' '.join(map(str, words))}\n{done.stdout}{done.stderr}")
    return done.stdout + done.stderr


def check_tree(node):
    """Each leaf, and with that the root, is what the stored records say; how many there are. Nobody writes."""
    wait_until(lambda: node.status()["root"], 60, f"a root of {node.name}")
    cursor, leaves = "0", 0
    while not leaves or cursor != "0":
        found = json.loads(node.redis("STARLING", "VERIFY", cursor, timeout=60))
        equal((found["leaves_wrong"], found["corrupt"]), (0, 0), f"wrong leaves and corrupt records of {node.name}")
        cursor, leaves = found["cursor"], leaves + found["leaves"]
    return leaves
