#!/usr/bin/env python3
"""A cluster of real nodes on one machine. README.md shows how tests use it.

As a program, it controls a running cluster, by default the one that `tools/dev up` started:
    cluster.py [--dir FOLDER] up [--nodes N] | down | status | heal
    cluster.py [--dir FOLDER] partition edge-a,edge-b edge-c,edge-d
    cluster.py [--dir FOLDER] kill edge-a [--signal KILL] | start edge-a
"""
import argparse
import concurrent.futures
import contextlib
import json
import pathlib
import shutil
import signal
import sys
import tempfile

from containers import Compose
from loopback import Loopback
from node import are_in_sync
from support import BIN, TOP, HarnessError, wait_until


def copy_unnoticed(data_dir, target):
    """Copies a data directory so that the host check misses it, as with a block-level snapshot."""
    shutil.copytree(data_dir, target, ignore=shutil.ignore_patterns("host"))


class Cluster:
    """A `with` block starts the nodes and joins them, and destroys the cluster at its end."""

    def __init__(self, folder=None, count=5, settings=None, bin_folder=None, wrapper=(), backend=None):
        """`folder` defaults to a temporary directory, and `backend` to Loopback(). `settings` ({"section.key": value}) apply to
        every node. `wrapper` is a command prefix for the daemon."""
        self.folder = pathlib.Path(folder or tempfile.mkdtemp(prefix="starling-")).resolve()
        self.settings, self.wrapper = dict(settings or {}), list(wrapper)
        self.bin_folder = pathlib.Path(bin_folder or BIN)
        self.backend = backend or Loopback()
        self.nodes = []
        for _ in range(count):
            self.add()

    def __enter__(self):
        try:
            return self.start()
        except BaseException:
            self.destroy()
            raise

    def __exit__(self, kind, *_):
        if kind and issubclass(kind, Exception):
            for node in self.nodes:
                print(f"--- end of the log of {node.name}\n{node.log_tail()}", file=sys.stderr)
        self.destroy()

    def __getitem__(self, name):
        for node in self.nodes:
            if name in (node.name, node.name.removeprefix("edge-")):
                return node
        raise HarnessError(f"no node {name}, there are {', '.join(node.name for node in self.nodes)}")

    def _named(self, names):
        return [self[name] for name in names] if names else self.nodes

    def add(self, name=None, number=None, *, index=None, **options):
        """Adds a node without starting it. `number` is the last byte of its address. Both `name` and `number` have defaults that
        follow from `index`, which is normally the node's position. `options` go to the back end's node class."""
        index = len(self.nodes) if index is None else index
        name = name or f"edge-{chr(ord('a') + index % 26)}{index // 26 or ''}"
        self.nodes.append(self.backend.node_class(self, index, name, number or 101 + index, **options))
        return self.nodes[-1]

    def binary(self, name, bin_folder=None):
        path = (bin_folder or self.bin_folder) / name
        if not path.exists():
            raise HarnessError(f"{path} is not built: tools/dev build {name}")
        return str(path)

    # ---- starting and stopping ----------------------------------------------------------------
    def start(self, wait=True):
        """Starts all nodes with fresh configuration files. With `wait`, also joins them into one cluster."""
        self.save()
        if isinstance(self.backend, Compose):  # Compose has started the nodes, and they join with a token.
            self.wait_ready(90).wait_linked().wait_equal()
            return self
        for node in self.nodes:
            node.write_config()
            node.start()
        return self.wait_ready().unite() if wait and self.nodes else self

    def unite(self, names=None):
        """Joins these nodes (default: all) to the cluster of the first one, and waits until they are linked."""
        first, *rest = self._named(names)
        others = [node for node in rest if node.name not in first.members()]
        if others:
            line = first.invitation(len(others))
            with concurrent.futures.ThreadPoolExecutor() as pool:
                list(pool.map(lambda node: node.cli("join", line, check=True), others))
        return self.wait_linked(names) if rest else self

    def save(self):
        """Describes the cluster for attach(). start() does this; repeat it after add()."""
        project = self.backend.project if isinstance(self.backend, Compose) else None
        self.folder.mkdir(parents=True, exist_ok=True)
        names = [node.name for node in self.nodes]
        (self.folder / "cluster.json").write_text(json.dumps(
            {"names": names, "settings": self.settings, "bin_folder": str(self.bin_folder), "project": project}))

    @staticmethod
    def attach(folder):
        """Returns the loopback or Compose cluster that another process started in `folder`."""
        path = pathlib.Path(folder) / "cluster.json"
        if not path.exists():
            raise HarnessError(f"no cluster in {folder}")
        written = json.loads(path.read_text())
        project, names = written.pop("project"), written.pop("names")
        cluster = Cluster(folder, 0, **written, backend=project and Compose(project))
        for name in names:
            cluster.add(name)
        return cluster

    def wait_ready(self, timeout=30):
        for node in self.nodes:
            node.wait_ready(timeout)
        return self

    def wait_equal(self, names=None, timeout=60):
        """Waits until these nodes (default: all) are in sync, including every write so far. Returns their statuses."""
        nodes = self._named(names)
        newest_write = max(node.time_ms() for node in nodes) // 1000
        states = []

        def equal():
            states[:] = [node.status() for node in nodes]
            return are_in_sync(states, newest_write)

        wait_until(equal, timeout, lambda: "one root on " + ", ".join(
            f"{state['name']} ({state['root']} at {state['cut']})" for state in states), interval=0.1)
        return states

    def wait_linked(self, names=None, timeout=60):
        """Waits until each of these nodes (default: all) is alive for the others and has a link to them."""
        nodes = self._named(names)

        def linked():
            views = [(node, node.members()) for node in nodes]
            return all(other.name in members and members[other.name]["linked"]
                       and members[other.name]["state"] == "alive"
                       for node, members in views for other in nodes if other is not node)

        wait_until(linked, timeout, f"links between {', '.join(node.name for node in nodes)}", interval=0.1)
        return self

    def stop(self):
        for node in self.nodes:  # Signal all nodes first, so that they stop at the same time.
            node.kill(signal.SIGTERM, wait=0)
        for node in self.nodes:
            with contextlib.suppress(HarnessError):
                node.kill(signal.SIGTERM, wait=15)
            node.kill(signal.SIGKILL)

    def destroy(self):
        """Kills all nodes, and removes their data and everything that the back end created."""
        try:
            for node in self.nodes:
                node.kill(signal.SIGKILL)
        finally:
            self.backend.remove()
            shutil.rmtree(self.folder, ignore_errors=True)

    # ---- network ------------------------------------------------------------------------------
    def partition(self, group, others, one_way=False):
        """Drops packets from `group` to `others`, and back unless `one_way`. Earlier partitions remain."""
        for name in others if group else ():
            self[name].block([self[source].address for source in group])
        if not one_way:
            self.partition(others, group, one_way=True)

    def heal(self):
        for node in self.nodes:
            node.unblock()


def main():
    parser = argparse.ArgumentParser(description="Real nodes on one host.")
    parser.add_argument("--dir", type=pathlib.Path, default=TOP / "build/run/up/cluster")
    acts = parser.add_subparsers(dest="act", required=True)
    acts.add_parser("up").add_argument("--nodes", type=int, default=5)
    for name in ("down", "status", "heal"):
        acts.add_parser(name)
    partition = acts.add_parser("partition")
    partition.add_argument("group", type=lambda text: text.split(","))
    partition.add_argument("others", type=lambda text: text.split(","))
    partition.add_argument("--one-way", action="store_true")
    kill = acts.add_parser("kill")
    kill.add_argument("node")
    kill.add_argument("--signal", default="KILL")
    acts.add_parser("start").add_argument("node")
    options = parser.parse_args()

    if options.act == "up":
        Cluster(options.dir, options.nodes).start()
        return 0
    cluster = Cluster.attach(options.dir)
    if options.act == "down":
        cluster.stop()
        cluster.destroy()
    elif options.act == "status":
        for node in cluster.nodes:
            state = "ready" if node.is_ready() else "running" if node.is_running() else "stopped"
            print(f"{node.name:6}  {state:8} redis 127.0.0.1:{node.redis_port}  "
                  f"http 127.0.0.1:{node.http_port}  peers {node.peer_address}")
    elif options.act == "partition":
        cluster.partition(options.group, options.others, options.one_way)
    elif options.act == "heal":
        cluster.heal()
    elif options.act == "kill":
        cluster[options.node].kill(signal.Signals["SIG" + options.signal.removeprefix("SIG")])
    elif options.act == "start":
        cluster[options.node].start().wait_ready()
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except HarnessError as error:
        sys.exit(f"cluster.py: {error}")
