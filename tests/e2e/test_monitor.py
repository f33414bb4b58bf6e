"""What an operator sees while a node is cut off and comes back: `starling top` in a terminal, the web page in a browser,
and `starling doctor`. What they show is compared with the nodes' own figures.

Packages: chromium-headless-shell
"""
import contextlib
import json
import os
import pathlib
import pty
import re
import select
import subprocess
import sys
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

import browser as browsers  # noqa: E402
from checks import AMPLE_MEMORY, Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

checks = Checks()


class Terminal:
    """`starling top` in a terminal of its own. `text()` is what is on the screen, without colours."""

    def __init__(self, node, *words):
        self.master, slave = pty.openpty()
        import fcntl
        import struct
        import termios
        fcntl.ioctl(slave, termios.TIOCSWINSZ, struct.pack("HHHH", 50, 110, 0, 0))
        self.process = subprocess.Popen(
            [node.cluster.binary("starling"), "--addr", str(node.socket_path), "top", "--every", "300ms", *words],
            stdin=slave, stdout=slave, stderr=slave, start_new_session=True,
            env={**os.environ, "TERM": "xterm-256color", "LC_ALL": "C.UTF-8"})
        os.close(slave)
        self.seen = b""

    def read(self):
        while select.select([self.master], [], [], 0.1)[0]:
            with contextlib.suppress(OSError):
                part = os.read(self.master, 65536)
                if part:
                    self.seen = (self.seen + part)[-200_000:]
                    continue
            break

    def text(self):
        """The last whole picture: each one begins at the upper left corner of the frame."""
        self.read()
        plain = re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", self.seen.decode(errors="replace"))
        pictures = plain.split("╭")
        whole = [picture for picture in pictures[1:] if "╯" in picture]
        return whole[-1] if whole else ""

    def wait(self, *parts):
        wait_until(lambda: all(part in self.text() for part in parts), 30,
                   lambda: f"{parts} on the screen:\n{self.text()}")

    def press(self, key):
        os.write(self.master, key.encode())

    def end(self):
        self.press("q")
        wait_until(lambda: (self.read(), self.process.poll())[1] is not None, 10, "the end of starling top")
        os.close(self.master)
        return self.process.returncode


def monitor(node):
    return node.json("/api/v1/monitor")


def doctor(node, *words):
    """{topic: [level, …]} and the exit code."""
    done = node.cli("doctor", "--config", node.config_path, "--json", *words)
    levels = {}
    for finding in json.loads(done.stdout)["findings"]:
        levels.setdefault(finding["topic"], []).append(finding["level"])
        equal(bool(finding["fix"]), finding["level"] != "ok", f"a fix in {finding}")
    return levels, done.returncode


def troubled(node):
    return {topic for topic, levels in doctor(node)[0].items() if set(levels) != {"ok"}}


def look_at_page(cluster, a, c):
    with browsers.Browser() as browser:
        page = browser.open(f"http://127.0.0.1:{a.http_port}/")
        with checks.case("the page names the member that was cut off, and its figures are those of the node"):
            page.wait("document.body.innerText.includes('edge-c is not responding')", timeout=40)
            figures = monitor(a)
            equal((figures["figures"]["keys"], figures["figures"]["members_equal"]), (a.status()["keys"], 1))
            page.wait("document.body.innerText.includes('2 alive, 1 dead')")
        with checks.case("the node returns frozen: the page says in how many keys it differs, and what to type"):
            cluster.heal()
            c.cli("node", "freeze", check=True)
            a.redis("MSET", *(word for i in range(40) for word in (f"later:{i}", i)))
            page.wait("/edge-c differs in \\d+ keys/.test(document.body.innerText)", timeout=60)
            shown = int(page.evaluate("/edge-c differs in (\\d+) keys/.exec(document.body.innerText)[1]"))
            equal(shown, len(a.diff("edge-c")[1]), "keys on the page")
            contains(page.text(), "starling diff edge-c")
        with checks.case("after thaw the page says that all members are equal; nothing was blocked or broke"):
            c.cli("node", "thaw", check=True)
            page.wait("/all 3 members hold the same data/i.test(document.body.innerText)", timeout=60)
            equal(page.errors, [])


def main(folder):
    with Cluster(folder, 3, AMPLE_MEMORY) as cluster:
        a, b, c = checks.nodes = cluster.nodes
        cluster.wait_linked()
        a.redis("MSET", *(word for i in range(3000) for word in (f"k:{i}", "v" * 50)))
        cluster.wait_equal()

        with checks.case("doctor finds nothing on a healthy cluster; top says the same, also without a terminal"):
            wait_until(lambda: not troubled(a), 30, lambda: f"no problem: {troubled(a)}")
            equal(doctor(a)[1], 0)
            picture = a.cli("top", "--once").stdout
            contains(picture, "in sync with 2 of 2 live members", "3,000 / 0")
            assert picture.isascii() or os.environ.get("LC_ALL", os.environ.get("LANG", "")).endswith("UTF-8"), picture
            equal(json.loads(a.cli("top", "--once", "--json").stdout)["type"], "monitor")

        terminal = Terminal(a)
        with checks.case("in a terminal: the partitioned member is named, keys open details, q ends it"):
            terminal.wait("edge-a", "3 / 3", "in sync with 2 of 2 live members")
            cluster.partition(["edge-c"], ["edge-a", "edge-b"])
            terminal.wait("edge-c at 127.0.0.103:7381 has not responded for", "start or reconnect the host")
            terminal.press("h")
            terminal.wait("largest offset")
            terminal.press("?")
            terminal.wait("starling node metrics explains")
            equal(terminal.end(), 0)

        look_at_page(cluster, a, c)
        cluster.heal()
        c.cli("node", "thaw")
        cluster.wait_equal()

        with checks.case("planted faults change exactly the expected lines of doctor"):
            c.cli("node", "freeze", check=True)
            wait_until(lambda: troubled(c) == {"replication"}, 30, lambda: f"one line: {troubled(c)}")
            wait_until(lambda: "member" in troubled(b), 30, "the report of the frozen member")
            b.redis("SET", "k:1", "new")
            wait_until(lambda: "data" in troubled(b), 30, "a difference")
            equal(troubled(b) - {"horizon"}, {"data", "member"})
            c.cli("node", "thaw", check=True)
            cluster.wait_equal()
            for node in (b, c):
                wait_until(lambda: not troubled(node), 30, lambda: f"no problem: {troubled(node)}")
            b.config_path.write_text(b.config_path.read_text() + "\n[resp]\nack = 3\n")
            equal(troubled(b), {"config"})
            b.write_config()

        with checks.case("doctor works while the node is down: the port, the data directory, the configuration"):
            b.stop()
            levels, code = doctor(b)
            equal((code, levels["node"], levels["port"]), (1, ["failure"], ["ok"]))
            b.write_config(resp__listen=[f"127.0.0.1:{a.redis_port}"])
            equal(troubled(b), {"node", "port"})
            b.write_config(data_dir=str(folder / "nowhere"))
            equal(troubled(b), {"node", "data"})
            b.write_config()
            future = time.time() + 3600
            os.utime(b.folder / "data", (future, future))
            equal(troubled(b), {"node", "clock"})


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="starling-") as place:
        main(pathlib.Path(place, "c"))
    checks.end()
