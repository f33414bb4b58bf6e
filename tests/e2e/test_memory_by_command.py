"""No command of an ordinary client drives a node above its memory budget.

Walks the command table of the node itself, so that a new command is covered from its first day. Each
command is sent in a pipeline, in transactions of 100, and in one of 10,000, with the largest keys and values, until
requests and replies together reach a multiple of the budget. The peak of resident memory is read after
each of them. How long another client had to wait meanwhile, without and with transactions, is printed and not judged:
it depends on the machine.

    test_memory_by_command.py [--all] [--clients 1] [--times N] [COMMAND ...]

Without --all and COMMAND, a selection runs: commands that hold much for their size.
"""
import argparse
import contextlib
import pathlib
import re
import socket
import sys
import tempfile
import threading
import time

import redis

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from cluster import Cluster  # noqa: E402
from other_client import OtherClient  # noqa: E402

MIB = 1 << 20
BUDGET = 96 * MIB
ALLOWED = 1.2
VALUE = b"x" * (MIB - 16)
KEYS = [b"k%03d" % number + b"-" * 1000 for number in range(400)]  # Loaded with VALUE.
REQUESTS_MAX = 800  # Of commands that are small and answer little.
SMALL_TRANSACTION, LARGE_TRANSACTION = 100, 10_000
WAIT_AIM_MS = 20
# How many values they answer. Those of seven are nearly the largest reply that is allowed.
VALUES_ANSWERED = {"get": 1, "getrange": 1, "substr": 1, "getset": 1, "getdel": 1, "getex": 1, "mget": 7, "eval": 7, "eval_ro": 7}
SELECTION = ("append", "command", "del", "exists", "get", "getset", "mget", "mset", "set", "setrange", "watch", "config|get",
             "getdel", "eval")
# They end the node or the connection, change the cluster, or wait: once each is enough, elsewhere.
LEFT_OUT = {"quit", "reset", "wait", "multi", "exec", "discard", "client|reply", "flushall", "flushdb", "hello", "auth",
            "starling|freeze", "starling|thaw", "starling|forget", "starling|join", "starling|adopt", "starling|backup",
            "starling|rescue", "starling|verify", "starling|diff", "starling|diffnext", "starling|stream"}
# Arguments after the name where keys and values alone make no sense.
SEVEN_VALUES = [b"local all = {} for i, key in ipairs(KEYS) do all[i] = redis.call('get', key) end return all", b"7", *KEYS[:7]]
ARGUMENTS = {
    "append": [b"grows", b"y"], "setrange": [KEYS[0], b"5", b"y"], "getrange": [KEYS[0], b"0", b"-1"],
    "substr": [KEYS[0], b"0", b"-1"], "mget": KEYS[:7], "eval": SEVEN_VALUES, "eval_ro": SEVEN_VALUES,
    "starling|past": [b"0", b"SINCE", b"0"], "starling|undo": [b"0", b"SINCE", b"0", b"UNTIL", b"0", b"PREFIX", b"", b"PARTIAL", b"DRYRUN"],
    "publish": [b"channel", VALUE], "spublish": [b"channel", VALUE], "starling|conflicts": [b"LIST"], "set": [KEYS[1], VALUE], "getset": [KEYS[1], VALUE], "setnx": [KEYS[1], VALUE],
    "setex": [KEYS[1], b"1000", VALUE], "psetex": [KEYS[1], b"1000000", VALUE], "expire": [KEYS[2], b"1000"],
    "pexpire": [KEYS[2], b"1000000"], "expireat": [KEYS[2], b"3000000000"], "pexpireat": [KEYS[2], b"3000000000000"],
    "scan": [b"0", b"COUNT", b"4000"], "keys": [b"*"], "config|get": [b"*" * 1000], "command|list": [], "info": [],
    "ping": [VALUE], "echo": [VALUE], "starling|ack": [b"fast"], "client|no-evict": [b"on"], "client|no-touch": [b"on"],
    "command|getkeys": [b"mget", *KEYS[:100]], "mset": [word for key in KEYS[:1] for word in (key, VALUE)],
}
# Commands on elements get large keys of their type, more than the caches hold. Each request names the next one.
HASHES, SETS, SORTED, LISTS = ([b"%s%d" % (name, number) for number in range(8)] for name in (b"hash", b"set", b"sorted", b"list"))
ELEMENTS = 15_000  # A stored set of so many is nearly the largest that is allowed; a sorted one is refused.
NAMES = [b"%0100d" % number for number in range(ELEMENTS)]
ON_ELEMENTS = {
    **{name: [HASHES[0]] for name in ("hgetall", "hkeys", "hvals")}, "hmget": [HASHES[0], *NAMES[:5000]],
    "hset": [HASHES[0], *(word for name in NAMES[:5000] for word in (name, b"1"))], "hincrby": [HASHES[0], NAMES[0], b"1"],
    "hscan": [HASHES[0], b"0", b"COUNT", b"4000"], "hrandfield": [HASHES[0], b"-10000", b"WITHVALUES"],
    "smembers": [SETS[0]], "sadd": [SETS[0], *NAMES[:5000]], "srandmember": [SETS[0], b"5000"],
    **{name: SETS[:2] for name in ("sinter", "sunion", "sdiff")}, "sunionstore": [b"stored", *SETS[:2]],
    "zrange": [SORTED[0], b"0", b"-1", b"WITHSCORES"], "zrank": [SORTED[0], NAMES[-1]], "zunion": [b"2", *SORTED[:2]],
    "zadd": [SORTED[0], *(word for name in NAMES[:5000] for word in (b"1", name))],
    "lrange": [LISTS[0], b"0", b"-1"], "rpush": [LISTS[0], *NAMES[:5000]], "lrem": [LISTS[0], b"0", NAMES[-1]],
    "lpos": [LISTS[0], NAMES[-1]], "rpop": [LISTS[0], b"1000"],
    "zunionstore": [b"stored", b"1", SORTED[0]], "copy": [HASHES[0], b"copied", b"REPLACE"],
}
ARGUMENTS |= ON_ELEMENTS
ELEMENT_REQUESTS_MAX = 24  # Each takes some 100 ms.


def encoded(*words):
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


def words_of(row):
    """A command, made of its row in COMMAND."""
    name, arity, first, last = row["name"], row["arity"], row["first"], row["last"]
    words = name.encode().split(b"|")
    if name in ARGUMENTS:
        return words + ARGUMENTS[name]
    wanted = abs(arity) - len(words)
    if first and last < 0:  # Any number of keys.
        return words + KEYS[:max(wanted, 400)]
    return words + [KEYS[3]] * (1 if first else 0) + [b"1"] * max(0, wanted - (1 if first else 0))


def requests_of(row):
    """What is sent in turn. Commands that name one key name another one each time: so each reads from the disk, and
    GETDEL finds something."""
    words = words_of(row)
    if row["name"] in ON_ELEMENTS:
        def moved(word, by):
            keys = next((keys for keys in (HASHES, SETS, SORTED, LISTS) if word in keys), None)
            return keys[(keys.index(word) + by) % len(keys)] if keys else word

        return [encoded(*(moved(word, by) for word in words)) for by in range(len(HASHES))]
    change = next((at for at, word in enumerate(words) if word in KEYS), None)
    if change is None or row["first"] != row["last"] or len(encoded(*words)) > MIB // len(KEYS):
        return [encoded(*words)]
    return [encoded(*words[:change], key, *words[change + 1:]) for key in KEYS]


class Stream(threading.Thread):
    """Sends `count` requests, and reads all replies until the node closes. `first`: the place of its first one in
    `requests`. `transaction`: how many go between MULTI and EXEC; 0: they are sent without."""

    def __init__(self, port, requests, first, count, transaction):
        super().__init__(daemon=True)
        self.port, self.requests, self.at, self.count, self.transaction = port, requests, first, count, transaction

    def run(self):
        # The transactions of all clients can take minutes. A stream that gave up would leave its own on the node.
        with socket.create_connection(("127.0.0.1", self.port), 900) as connection:
            sender = threading.Thread(target=self.send, args=[connection], daemon=True)
            sender.start()
            with contextlib.suppress(OSError):
                while connection.recv(1 << 18):
                    pass
            sender.join()

    def send(self, connection):
        with contextlib.suppress(OSError):  # The node may close a connection that holds too much.
            step = self.transaction or SMALL_TRANSACTION
            for sent in range(0, self.count, step):
                if self.transaction:
                    connection.sendall(encoded(b"MULTI"))
                left = min(step, self.count - sent)
                at_once = max(1, MIB // len(self.requests[0]))
                for at in range(0, left, at_once):
                    connection.sendall(self.next(min(at_once, left - at)))
                if self.transaction:
                    connection.sendall(encoded(b"EXEC"))
            connection.shutdown(socket.SHUT_WR)

    def next(self, count):
        self.at += count
        return b"".join(self.requests[at % len(self.requests)] for at in range(self.at - count, self.at))


def table(node):
    """The rows of COMMAND, those of subcommands included."""
    def rows_of(rows):
        for name, arity, _, first, last, *rest in rows:
            yield {"name": name if isinstance(name, str) else name.decode(), "arity": arity, "first": first, "last": last}
            yield from rows_of(rest[-1] if rest and isinstance(rest[-1], list) else [])

    return [row for row in rows_of(node.redis("COMMAND")) if row["name"] not in LEFT_OUT]


def closed_for_memory(node):
    found = re.search(r'^starling_resp_rejected_total{.*"memory".*} (\d+)', node.http("/metrics")[1], re.MULTILINE)
    return int(found[1]) if found else 0


def load(client):
    for key in KEYS:
        if not client.exists(key):
            client.set(key, VALUE)
    client.set("grows", VALUE[:-100_000])


def load_elements(client):
    for hash_key, set_key, sorted_key, list_key in zip(HASHES, SETS, SORTED, LISTS):
        for first in range(0, ELEMENTS, 5000):
            names = NAMES[first:first + 5000]
            client.hset(hash_key, mapping=dict.fromkeys(names, 1))
            client.sadd(set_key, *names)
            client.rpush(list_key, *names)
            client.zadd(sorted_key, dict.fromkeys(names, 1))


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--all", action="store_true", help="every command of the table")
    parser.add_argument("--shard", type=int, nargs=2, default=(1, 1), metavar=("K", "N"), help="only the K-th of every N commands")
    parser.add_argument("--clients", type=int, default=1, help="connections at a time")
    parser.add_argument("--times", type=float, help="requests and replies together, in budgets; by default 2, and 4 with --all")
    parser.add_argument("commands", nargs="*", metavar="COMMAND")
    options = parser.parse_args()
    volume = (options.times or (4 if options.all else 2)) * BUDGET
    chosen = options.commands or ([] if options.all else SELECTION)
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "cluster"), 1, settings={"memory": "96MiB", "queues.allow_pops": ["list"]}) as cluster:
        cluster.wait_ready()
        node = cluster.nodes[0]
        client = redis.Redis(port=node.redis_port)
        load(client)
        rows = [row for row in table(node) if not chosen or row["name"] in chosen]
        missing = set(chosen) - {row["name"] for row in rows}
        assert not missing, f"not in the command table: {sorted(missing)}"
        rows = rows[options.shard[0] - 1::options.shard[1]]
        if any(row["name"] in ON_ELEMENTS for row in rows):
            load_elements(client)
        other = OtherClient(node.redis_port)
        time.sleep(0.5)  # The duration of the measurement on an idle node.
        aim = max(5 * other.stop()[0], WAIT_AIM_MS)
        worst = []
        waits = []
        closed = 0
        for row in rows:
            requests = requests_of(row)
            node.peak_bytes(reset=True)
            size = len(requests[0]) + MIB * VALUES_ANSWERED.get(row["name"], 0)
            count = max(1, min(REQUESTS_MAX, int(volume / size)) // options.clients)
            waited = []
            large = max(1, min(LARGE_TRANSACTION, int(volume / len(requests[0]) / options.clients)))
            if row["name"] in ON_ELEMENTS:
                count = large = max(1, ELEMENT_REQUESTS_MAX // options.clients)
            for sent, transaction in ((count, 0), (count, SMALL_TRANSACTION), (large, LARGE_TRANSACTION)):
                other = OtherClient(node.redis_port)
                streams = [Stream(node.redis_port, requests, number * sent, sent, transaction) for number in range(options.clients)]
                for stream in streams:
                    stream.start()
                for stream in streams:
                    stream.join()
                waited.append(other.stop()[0])
            worst.append((node.peak_bytes(), row["name"]))
            waits.append((*waited, row["name"]))
            before, closed = closed, closed_for_memory(node)
            print(f"{worst[-1][0] / MIB:6.0f} MiB", *(f"{wait:7.1f} ms" for wait in waited),
                  f" {row['name']}, {count} times; {closed - before} connections closed", flush=True)
            assert node.is_running(), f"{row['name']} ended the node:\n{node.log_tail()}"
            client = redis.Redis(port=node.redis_port)
            load(client)
        worst.sort(reverse=True)
        waits.sort(reverse=True)
        print("the most memory:", ", ".join(f"{name} {peak / MIB:.0f} MiB" for peak, name in worst[:20]))
        print(f"the longest waits of another client (99th percentile; the aim is {aim:.0f} ms):",
              ", ".join(f"{name} {wait:.1f} ms" for wait, *_, name in waits[:20]))
        for place, transaction in ((1, SMALL_TRANSACTION), (2, LARGE_TRANSACTION)):
            waits.sort(key=lambda one: one[place], reverse=True)
            print(f"… while transactions of {transaction} commands run, each in one piece:",
                  ", ".join(f"{one[-1]} {one[place]:.1f} ms" for one in waits[:20]))
        above = [name for peak, name in worst if peak > ALLOWED * BUDGET]
        print(f"{len(worst)} commands, {len(above)} above {ALLOWED:.0%} of the budget of {BUDGET // MIB} MiB")
        assert worst and not above, above


main()
