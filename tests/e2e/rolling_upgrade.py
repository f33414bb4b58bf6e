"""Upgrades a cluster to `starlingd_next` host by host, while clients write on all hosts. Halfway, one host goes back.

No write may be lost or refused.
"""
import threading

from checks import check_tree, contains, equal
from cluster import Cluster, wait_until
from contents import contents
from procedures import follow

END = 7_258_118_400  # The year 2200.
HOSTS = 9
ROUNDS_PER_STEP = 30


class Writer(threading.Thread):
    """Writes and deletes all types on one node. It pauses while `lock` is held, so every command has a reply."""

    def __init__(self, node, pause=0.2):
        super().__init__(daemon=True)
        self.node, self.pause, self.rounds, self.lock, self.ends = node, pause, 0, threading.Lock(), threading.Event()
        self.start()

    def run(self):
        while not self.ends.wait(self.pause):
            with self.lock, self.node.connect(60) as client:
                for command in self.next_round():
                    client.command(*command)
            self.rounds += 1

    def next_round(self):
        name, last = f"{self.node.name}:{self.rounds}", f"{self.node.name}:{self.rounds - 1}"
        commands = [("SET", name, name, "EXAT", END), ("HSET", "hash", name, name), ("SADD", "set", name), ("ZADD", "zset", 1, name),
                    ("INCR", "counter"), ("HINCRBY", "sums", "f", 2)]
        if self.rounds % 2:
            commands += [("DEL", last), ("HDEL", "hash", last), ("SREM", "set", last), ("ZREM", "zset", last)]
        return commands

    def stop(self):
        assert self.is_alive() or self.ends.is_set(), f"a write on {self.node.name} has failed"
        self.ends.set()
        self.join()

    def names_left(self):
        return [f"{self.node.name}:{number}".encode() for number in range(self.rounds) if number % 2 or number == self.rounds - 1]


def let_write(writers):
    for writer, goal in [(writer, writer.rounds + ROUNDS_PER_STEP) for writer in writers]:
        wait_until(lambda: writer.rounds >= goal, 60, f"writes on {writer.node.name}")


def expected_of(writers):
    names, rounds = sorted(name for writer in writers for name in writer.names_left()), sum(writer.rounds for writer in writers)
    return {**{name: (name, END * 1000) for name in names}, b"hash": ({name: (name, -1) for name in names}, -1),
            b"set": (set(names), -1), b"zset": ([(name, 1) for name in names], -1),
            b"counter": (b"%d" % rounds, END * 1000), b"sums": ({b"f": (b"%d" % (2 * rounds), -1)}, -1)}


def go_back(writer, member, old_programs):
    """Follows the manual. Returns the new id."""
    node = writer.node
    with writer.lock:
        node.cli("check", "--all", "--within", "90s", check=True)
        node.cluster.bin_folder = old_programs
        follow({"edge-a": member, "edge-b": node}, "backup.md", "Restore a host", monday=node.name)
        node.cli("conflicts", "rescue", "discard", "--all", "--yes")
    return node.status()["id"]


def upgrade(writer, programs):
    node = writer.node
    node.cluster.bin_folder = programs
    with writer.lock:
        node.stop()
        node.start().wait_ready(120)


def check_keys(node, expected, expiry_error_ms=0):
    found = {key: (value, END * 1000 if abs(end - END * 1000) <= expiry_error_ms else end)
             for key, (value, end) in contents(node.redis_port).items()}
    equal([key for key in found.keys() | expected.keys() if found.get(key) != expected.get(key)], [], f"wrong on {node.name}")


def check_writes(cluster, writers, ids, expiry_error_ms=0, members=None):
    """Stops the writers. Every member (default: all hosts) must have its id, and exactly what they have left."""
    members = members or cluster.nodes
    for writer in writers:
        writer.stop()
    states = cluster.wait_equal([node.name for node in members])
    equal([(state["id"], state["rescued_records"]) for state in states], [(one, 0) for one in ids])
    for node in members:
        check_keys(node, expected_of(writers), expiry_error_ms)
        check_tree(node)


def roll(checks, folder):
    with Cluster(folder, HOSTS) as cluster:
        old_programs, new_programs = cluster.bin_folder, cluster.bin_folder / "next"
        first, second, *_, last = checks.nodes = cluster.nodes
        ids = [node.status()["id"] for node in cluster.nodes]
        first.redis("SET", "counter", 0, "EXAT", END)
        for key in ("deleted by the new", "deleted by the old"):
            first.redis("HSET", key, "f", "v")
        first.cli("cluster", "upgrade", "--check", "--within", "60s", check=True)
        writers = [Writer(node) for node in cluster.nodes]
        let_write(writers)
        second.cli("backup", "create", folder / f"starling-{second.name}", check=True)
        for node, writer in zip(cluster.nodes, writers):
            if node.index == HOSTS // 2:
                with checks.case(f"{second.name} goes back, takes writes, and is upgraded again"):
                    ids[1] = go_back(writers[1], first, old_programs)
                    equal(second.status()["version"], last.status()["version"])
                    let_write(writers)
                    upgrade(writers[1], new_programs)
            with checks.case(f"{node.name} is upgraded, and all hosts take writes"):
                upgrade(writer, new_programs)
                if node is first:
                    equal((first.redis("DEL", "deleted by the new"), last.redis("DEL", "deleted by the old")), (1, 1))
                let_write(writers)
                node.cli("check", "--all", "--within", "90s", check=True)
        with checks.case("every host has its id, and every write and delete"):
            check_writes(cluster, writers, ids)
