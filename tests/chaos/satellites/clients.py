"""A writer on each member and a reader on each satellite. A key is named PREFIX WRITER:KIND:NUMBER."""
import contextlib
import random
import threading

from field import TIMEOUT
from resp import ReplyError

HIDDEN = "wages:"  # In no scope.
MARK = "f3Qx9ZtK7mWb2Lp8"  # Only the values of hidden keys contain it, so it must never reach a satellite's disk.
LEASE_MS = 4000
LIVE_MAX = 6  # Of the keys and elements whose names are used only once, a writer keeps at most this many in each place.
READ_PAUSE = 0.1

# The command that reads each kind of key. The keys of a "shared" kind are written on all members, so only the audits judge them.
READS = {"string": ["GET"], "once": ["GET"], "lease": ["GET"], "hash": ["HGETALL"], "zset": ["ZRANGE", 0, -1, "WITHSCORES"],
         "set": ["SMEMBERS"], "list": ["LRANGE", 0, -1], "stream": ["XRANGE", "-", "+"],
         "shared-string": ["GET"], "shared-counter": ["GET"], "shared-hash": ["HGETALL"]}


def kind_of(key):
    return key.split(":")[-2]


def elements_of(key, reply):
    """{element: version}, in the order of a list or a stream. A string has the one element ""."""
    match kind_of(key):
        case "hash" | "shared-hash" | "zset":
            return {field.decode(): int(value) for field, value in zip(reply[::2], reply[1::2])}
        case "set":
            return {member.decode(): int(member) for member in sorted(reply)}
        case "list":
            return {item.decode(): int(item) for item in reply}
        case "stream":
            return {fields[1].decode(): int(fields[1]) for _, fields in reply}
    return {} if reply is None else {"": int(reply.split()[0])}


def call_all(connection, commands):
    replies = connection.pipeline(commands)
    if error := next((reply for reply in replies if isinstance(reply, ReplyError)), None):
        raise error
    return replies


def read_all(connection, also=()):
    """{key: its elements} for all keys that the node lists, and for the keys in `also`."""
    keys = sorted({key.decode() for key in connection.command("KEYS", "*")}.union(also))
    replies = call_all(connection, [(READS[kind_of(key)][0], key, *READS[kind_of(key)][1:]) for key in keys])
    return {key: elements_of(key, reply) for key, reply in zip(keys, replies)}


class Client(threading.Thread):
    """Calls step() until it is stopped, and reconnects after each error."""

    def __init__(self, field, node, recorder, pause):
        super().__init__(daemon=True)
        self.field, self.node, self.recorder, self.pause = field, node, recorder, pause
        self.dice = random.Random(f"{recorder.trace[0]['seed']} {node}")
        self.busy = threading.Lock()  # Whoever holds it keeps the client between two steps.
        self.stopping = threading.Event()

    def run(self):
        try:
            while not self.stopping.wait(self.pause):
                with contextlib.suppress(OSError, ReplyError), self.field.connect(self.node, TIMEOUT) as connection:
                    while not self.stopping.wait(self.pause):
                        with self.busy:
                            self.step(connection)
        except Exception as error:
            self.recorder.event("failure", text=f"the client on {self.node} has failed: {error!r}")


class Writer(Client):
    def __init__(self, field, node, recorder, pause, prefixes):
        super().__init__(field, node, recorder, pause)
        self.prefixes, self.acknowledged = prefixes, 0
        self.live = {}  # By collection, or by the stem of the keys of kind "once": the names that are in use.

    def step(self, connection):
        prefix, kind = self.dice.choice(self.prefixes), self.dice.choice(list(READS))
        writer = "" if kind.startswith("shared") else f"{self.node}:"
        key = f"{prefix}{writer}{kind}:{self.dice.randrange(2)}"
        with self.recorder.lock:  # So that the version is the position of the next entry.
            words = self.choose(kind, key, version=len(self.recorder.trace))
        connection.command(*words)
        self.acknowledged += 1

    def record(self, key, element, is_delete=False):
        self.recorder.event("write", key=key, element=element, is_delete=is_delete)

    def choose(self, kind, key, version):
        """Records a write, and returns its command."""
        value = f"{version} {MARK if key.startswith(HIDDEN) else ''}{self.dice.randbytes(self.dice.choice((4, 4, 2000))).hex()}"
        field, live = f"f{self.dice.randrange(4)}", self.live.setdefault(key, [])
        must_remove = self.dice.randrange(LIVE_MAX) < len(live)
        if kind == "once":  # Nothing overwrites these deletes, so they are purged.
            key = f"{key.rpartition(':')[0]}:{live.pop(0) if must_remove else version}"
            self.record(key, "", must_remove)
            live += [] if must_remove else [version]
            return ("DEL", key) if must_remove else ("SET", key, value)
        if self.dice.random() < 0.15:
            live.clear()
            self.record(key, None, is_delete=True)
            return "DEL", key
        match kind:
            case "shared-counter":
                self.record(key, "")
                return "INCRBY", key, self.dice.randint(-5, 9)
            case "string" | "shared-string":
                self.record(key, "")
                return "SET", key, value
            case "lease":
                self.record(key, "")
                self.record(key, "", is_delete=True)  # Its expiry.
                return "SET", key, value, "PX", LEASE_MS
            case "hash" | "shared-hash" | "zset" if self.dice.random() < 0.3:
                self.record(key, field, is_delete=True)
                return "ZREM" if kind == "zset" else "HDEL", key, field
            case "hash" | "shared-hash" | "zset":
                self.record(key, field)
                return ("ZADD", key, version, field) if kind == "zset" else ("HSET", key, field, version)
            case "set" | "list" if must_remove:
                element = live.pop(0)
                self.record(key, str(element), is_delete=True)
                return ("SREM", key, element) if kind == "set" else ("LREM", key, 0, element)
        self.record(key, str(version))
        live.append(version)
        return {"set": ("SADD", key, version), "list": ("RPUSH", key, version), "stream": ("XADD", key, "*", "version", version)}[kind]


class Reader(Client):
    def __init__(self, field, node, recorder, forbidden):
        """`forbidden`: keys outside the satellite's scope."""
        super().__init__(field, node, recorder, READ_PAUSE)
        self.forbidden, self.reads = forbidden, 0
        self.last, self.refusals = {}, set()

    def step(self, connection):
        key = self.dice.choice(self.forbidden)
        reply = connection.pipeline([("GET", key)])[0]
        text = str(reply) if isinstance(reply, ReplyError) else f"GET returned {reply!r:.60}"
        if (key, text) not in self.refusals:
            self.refusals.add((key, text))
            self.recorder.event("outside", node=self.node, key=key, reply=text)

        found = read_all(connection, self.last)
        for key, elements in found.items():
            if elements != self.last.get(key, {}) and not kind_of(key).startswith("shared"):
                self.recorder.event("read", node=self.node, key=key, elements=elements)
        self.last = {key: elements for key, elements in found.items() if elements}
        self.reads += len(found)
