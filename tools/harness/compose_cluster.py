"""The running cluster of deploy/compose, with the interface of cluster.py.

Its nodes are containers. Requests go to the ports that they publish on the host's loopback. They are killed, started and
partition through the socket of the container engine (engine.py). A container loses its firewall when it ends, so this module
remembers the partitions and restores them when the node starts.
"""
import concurrent.futures
import contextlib
import json
import os
import signal

from cluster import CHAIN, Cluster, HarnessError, Node, wait_until
from engine import Engine, EngineError


class ComposeNode(Node):
    """`host` is the container's address; `container` its id."""

    def __init__(self, cluster, index, container):
        super().__init__(cluster, index)
        self.container = container["Id"]
        [network] = container["NetworkSettings"]["Networks"].values()
        self.host = network["IPAMConfig"]["IPv4Address"]  # The configured address; also known while the container is stopped.
        self.peer_address = self.host + self.peer_address[self.peer_address.rindex(":"):]

    def write_config(self, **changes):
        if changes:
            raise HarnessError(f"{self.name} is configured by deploy/compose/compose.yaml")

    def start(self, **changes):
        if self.is_running():
            raise HarnessError(f"{self.name} is running already")
        self.write_config(**changes)
        self.cluster.engine.start(self.container)
        self.cluster.renew_partitions(self)
        return self

    def pid(self):
        return self._state()["Pid"] or None

    def exit_code(self):
        return None if self.is_running() else self._state()["ExitCode"]

    def is_running(self):
        return self._state()["Running"]

    def kill(self, how=signal.SIGKILL, wait=30):
        if not self.is_running():
            return
        self.cluster.engine.signal(self.container, signal.Signals(how).name)
        if how in (signal.SIGKILL, signal.SIGTERM, signal.SIGINT, signal.SIGABRT):
            wait_until(lambda: not self.is_running(), wait, f"the end of {self.name} after signal {how}")

    def cli(self, *words, check=False, timeout=120):
        done = self.cluster.engine.execute(self.container, ["starling", *map(str, words)], timeout)
        if check:
            done.check_returncode()
        return done

    def log(self):
        return self.cluster.engine.log(self.container)[1]

    def resident_bytes(self):
        return self.cluster.engine.resident_bytes(self.container)

    def _state(self):
        return self.cluster.engine.state(self.container)


class ComposeCluster(Cluster):
    def __init__(self, folder, project, helper):
        """`project`: its name for compose; `helper`: an image with iptables."""
        super().__init__(folder, 0)
        self.engine, self.project, self.helper = Engine(), project, helper
        try:
            found = {container["Labels"]["com.docker.compose.service"]: container
                     for container in self.engine.labelled(com__docker__compose__project=project)}
        except EngineError as error:
            raise HarnessError(str(error)) from error
        self.nodes = [ComposeNode(self, index, found[name]) for index, name in enumerate(sorted(found))]
        if not self.nodes:
            raise HarnessError(f"no container of {project}")
        self.partitions_path = self.folder / "partitions.json"

    def start(self, wait=True):
        self.folder.mkdir(parents=True, exist_ok=True)
        (self.folder / "cluster.json").write_text(json.dumps({"project": self.project, "helper": self.helper}))
        for node in self.nodes:
            if not node.is_running():
                node.start()
        if wait:
            self.wait_ready(90).wait_linked().wait_equal()  # They join by themselves, with a token.
        return self

    def destroy(self):
        raise HarnessError("tools/dev down removes it")

    # ---- network ------------------------------------------------------------------------------
    def partitions(self):
        """The partitions: [[source address, destination address], …]"""
        with contextlib.suppress(FileNotFoundError):
            return json.loads(self.partitions_path.read_text())
        return []

    def partition(self, group, others, one_way=False):
        pairs = [[self[a].host, self[b].host] for a in group for b in others]
        if not one_way:
            pairs += [[b, a] for a, b in pairs]
        self.partitions_path.write_text(json.dumps(self.partitions() + pairs))
        self._on_each(self.renew_partitions)

    def heal(self):
        self.partitions_path.unlink(missing_ok=True)
        self._on_each(self.renew_partitions)

    def renew_partitions(self, node):
        """Replaces the rules of the node's firewall by those for partitions()."""
        from_whom = [source for source, destination in self.partitions() if destination == node.host]
        rules = [f"-A {CHAIN} -s {source} -j DROP" for source in from_whom]
        script = (f"{{ iptables -w -D INPUT -j {CHAIN}; iptables -w -F {CHAIN}; iptables -w -X {CHAIN}; }} 2> /dev/null; "
                  + " && ".join(f"iptables -w {words}" for words in (
                      [f"-N {CHAIN}", *rules, f"-I INPUT -j {CHAIN}"] if rules else ["-S INPUT"])))
        done = self.engine.beside(node.container, self.helper, ["sh", "-c", script])
        if done.returncode:
            raise HarnessError(f"cutting {node.name}: {done.stderr or done.stdout}")

    def _on_each(self, act):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(act, (node for node in self.nodes if node.is_running())))


def running_here(folder):
    """The containers that tools/dev has just started, or None if the cluster must consist of processes."""
    project = os.environ.get("STARLING_PROJECT")
    return ComposeCluster(folder, project, os.environ["STARLING_HELPER"]) if project else None
