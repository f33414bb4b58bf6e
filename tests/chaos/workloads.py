"""What the clients do: one class for each kind of data. The first word of a key names its workload.

A workload has `write(client)`, which makes one random change, and `key_to_read(client)`. `query(key)` returns the commands
that read a key, and `decode(read, replies)` puts their result into an operation. All clients share the workloads.
"""
import dataclasses
import itertools
import json
import threading

import counters
from history import ALIEN, UNNAMED, index_of, value_of

TTL_MAX = 6.0  # Seconds.
COLLECTIONS = ("hash", "set", "zset")
QUEUES = ("list", "stream")


def number_of(reply):
    try:
        return None if reply is None else int(float(reply)) if float(reply).is_integer() else ALIEN
    except ValueError:
        return ALIEN


def type_of(key):
    """The Redis type of a key whose workload uses several: its second word."""
    return key.split(":")[1]


def put(kind, key, element, number):
    return {"hash": ["HSET", key, element, number], "set": ["SADD", key, element], "zset": ["ZADD", key, number, element],
            "string": ["SET", key, number]}[kind]


def get(kind, key, element):
    return {"hash": ["HGET", key, element], "set": ["SISMEMBER", key, element], "zset": ["ZSCORE", key, element],
            "string": ["GET", key]}[kind]


def remove(kind, key, element):
    return [{"hash": "HDEL", "set": "SREM", "zset": "ZREM"}[kind], key, element]


def get_all(kind, key):
    return {"hash": ["HGETALL", key], "set": ["SMEMBERS", key], "zset": ["ZRANGE", key, 0, -1, "WITHSCORES"]}[kind]


def elements_of(kind, reply):
    """{element: index} of the reply to get_all(). An element that is listed twice is ALIEN."""
    names, indexes = (reply, itertools.repeat(UNNAMED)) if kind == "set" else (reply[::2], map(number_of, reply[1::2]))
    return {name.decode(errors="replace"): index if names.count(name) == 1 else ALIEN
            for name, index in zip(names, indexes)} or None


class Workload:
    def __init__(self, name, history):
        self.name, self.history = name, history
        self.keys = []  # All that clients may have written.

    def key_to_read(self, client):
        return client.dice.choice(self.keys)

    def note_expiry(self, read, unix_ms):
        if unix_ms > 0:
            read.expiry = round(self.history.without_gaps(unix_ms / 1000) - self.history.began_unix, 3)


# ---- keys that are written again and again ----------------------------------------------------
class FixedKeys(Workload):
    """Each node has `count` keys that only its clients write, and all nodes share as many more."""

    def __init__(self, name, history, count):
        super().__init__(name, history)
        self.count = count
        self.keys = [f"{name}:{owner}:{number}" for owner in ("shared", *history.nodes) for number in range(count)]

    def key_to_write(self, client):
        """Some keys are busy. Others rest for so long that their tombstones are purged."""
        owner = "shared" if client.dice.random() < 0.3 else client.node
        return f"{self.name}:{owner}:{int(self.count * client.dice.random() ** 2)}"

    def key_to_read(self, client):
        return self.key_to_write(client) if client.dice.random() < 0.5 else super().key_to_read(client)

    @staticmethod
    def delete(client, delete, command):
        if replies := client.call([delete], command):
            delete.wrote = replies[0] == 1


class Strings(FixedKeys):
    def __init__(self, history, large):
        """`large`: the share of values of 4 KiB or more, which are stored in blob files."""
        super().__init__("string", history, 80)
        self.large = large

    def write(self, client):
        key, lot = self.key_to_write(client), client.dice.random()
        if lot < 0.25:
            self.delete(client, client.new("del", key), ["DEL", key])
            return
        keys = sorted({key, self.key_to_write(client)}) if lot < 0.4 else [key]
        ttl = round(client.dice.uniform(1, TTL_MAX), 3) if lot > 0.8 else None
        writes = [client.new("set", key, index=client.next_index(), ttl=ttl) for key in keys]
        client.call(writes, *(self._set(client.dice, write) for write in writes))

    def _set(self, dice, write):
        size = dice.randrange(4096, 16384) if dice.random() < self.large else dice.randrange(60, 400)
        expiry = ["PX", round(write.ttl * 1000)] if write.ttl else []
        return ["SET", write.key, value_of(self.history.seed, write.key, write.index, size), *expiry]

    def query(self, key):
        return [["GET", key], ["PEXPIRETIME", key]]

    def decode(self, read, replies):
        if replies[0] is not None:
            read.found = index_of(self.history.seed, read.key, replies[0]) or ALIEN
        self.note_expiry(read, replies[1])


class Collections(FixedKeys):
    """Hashes, sets or sorted sets. Clients add and remove elements, and delete and replace whole keys."""
    ELEMENTS = "uvwxyz"

    def __init__(self, name, history):
        super().__init__(name, history, 8)

    def write(self, client):
        key, lot = self.key_to_write(client), client.dice.random()
        names = client.dice.sample(self.ELEMENTS, 3)
        writes = [client.new("set", key, element=name, index=UNNAMED if self.name == "set" else client.next_index())
                  for name in names]
        puts = [put(self.name, key, write.element, write.index) for write in writes]
        if lot < 0.03:
            self.delete(client, client.new("del", key), ["DEL", key])
        elif lot < 0.06:
            # A replacement ends the older elements of other hosts even if DEL finds nothing.
            client.call([client.new("del", key), *writes], ["DEL", key], *puts)
        elif lot < 0.35:
            self.delete(client, client.new("del", key, element=names[0]), remove(self.name, key, names[0]))
        else:
            client.call(writes[:1], puts[0])

    def query(self, key):
        return [get_all(self.name, key), [{"hash": "HLEN", "set": "SCARD", "zset": "ZCARD"}[self.name], key]]

    def decode(self, read, replies):
        """The node keeps the size and the order apart from the elements. If either is wrong, it reads as an element."""
        read.found = elements_of(self.name, replies[0])
        indexes = list(read.elements().values())
        if replies[1] != len(indexes):
            read.found = {**read.elements(), "(size)": ALIEN}
        if self.name == "zset" and indexes != sorted(indexes):
            read.found["(order)"] = ALIEN


class Scripts(Workload):
    """See scripts.py. Now and then a script never ends, so that the node must stop it and discard its writes."""
    TYPES = ("string", "hash", "zset")
    SWAP = """
        local old = {redis.call('GET', KEYS[1]), redis.call('HGET', KEYS[2], 'n'), redis.call('ZSCORE', KEYS[3], 'n')}
        redis.call('SET', KEYS[1], ARGV[1])
        redis.call('HSET', KEYS[2], 'n', ARGV[1])
        while ARGV[2] == 'endless' do end
        redis.call('ZADD', KEYS[3], ARGV[1], 'n')
        return old"""

    def __init__(self, history):
        super().__init__("script", history)
        self.keys = [key for node in history.nodes for key in self._keys_of(node)]

    def _keys_of(self, node):
        return [f"script:{kind}:{node}" for kind in self.TYPES]

    def write(self, client):
        keys, index, is_endless = self._keys_of(client.node), client.next_index(), client.dice.random() < 0.02
        reads = [client.new("get", key) for key in keys]
        writes = [client.new("set", key, index=index) for key in keys]
        command = ["EVAL", self.SWAP, len(keys), *keys, index, "endless" if is_endless else ""]
        if is_endless:
            client.call(writes, command, refusal="stopped")
        elif replies := client.call(reads + writes, command):
            for read, reply in zip(reads, replies[0]):
                self.decode(read, [reply])

    def query(self, key):
        return [get(type_of(key), key, "n")]

    def decode(self, read, replies):
        read.found = number_of(replies[0])


# ---- keys that take a limited number of writes ------------------------------------------------
@dataclasses.dataclass
class Slot:
    key: str
    writes: int = 0


class FreshKeys(Workload):
    """Each slot has a key that one node or three nodes write. After `writes_max` writes the slot gets a new key."""

    def __init__(self, name, history, types, writes_max, depth):
        """`depth`: the slots that begin at each node. The first ones are the busiest."""
        super().__init__(name, history)
        self.types, self.writes_max, self.depth = itertools.cycle(types), writes_max, depth
        self.lock = threading.Lock()
        self.slots = [[self._new_slot() for _ in range(depth)] for _ in history.nodes]

    def _new_slot(self):
        self.keys.append(f"{self.name}:{next(self.types)}:{len(self.keys)}")
        return Slot(self.keys[-1])

    def next_write(self, client):
        """A key, and the number of this write among those of the key."""
        rank = int(self.depth * client.dice.random() ** 2)
        shift = 0 if rank % 2 else client.dice.randrange(3)
        slots = self.slots[self.history.nodes.index(client.node) - shift]
        with self.lock:
            if slots[rank].writes == self.writes_max:
                slots[rank] = self._new_slot()
            slots[rank].writes += 1
            return slots[rank].key, slots[rank].writes - 1

    def key_to_read(self, client):
        dice, lot = client.dice, client.dice.random()
        if lot < 0.6:
            return dice.choice(dice.choice(self.slots)).key
        return dice.choice(self.keys[-4 * self.depth * len(self.slots):] if lot < 0.9 else self.keys)


class Counters(FreshKeys):
    """See counters.py. The number is a string, a field or a score."""

    def __init__(self, history):
        super().__init__("counter", history, ("string", "hash", "zset"), counters.INCREMENTS_MAX, depth=6)

    def write(self, client):
        key, index = self.next_write(client)
        kind, amount = type_of(key), counters.amount_of(index)
        if client.dice.random() < 0.08:
            write = client.new("reset", key)
            ways = [["DEL", key], put(kind, key, "n", 0), *([] if kind == "string" else [remove(kind, key, "n")])]
            replies = client.call([write], *self.query(key), client.dice.choice(ways))
        else:
            write = client.new("add", key, index=index)
            replies = client.call([write], {"string": ["INCRBY", key, amount], "hash": ["HINCRBY", key, "n", amount],
                                            "zset": ["ZINCRBY", key, amount, "n"]}[kind])
        if replies:
            self.decode(write, replies)

    query, decode = Scripts.query, Scripts.decode


class Leases(FreshKeys):
    """A key of any type, or a field, is created once, with a TTL. Then nodes extend, shorten or remove that TTL."""
    STORED_AS = {"counter": "string", "field": "hash"}
    ESTIMATE_ERROR_MS = 100

    def __init__(self, history):
        super().__init__("lease", history, ("string", *COLLECTIONS, *self.STORED_AS), writes_max=4, depth=2)
        self.deadlines = {}  # {key: {(deadline, is_exact): index}}

    @staticmethod
    def _on_ttl(verb, key, *words):
        return ["H" + verb, key, *words, "FIELDS", 1, "n"] if type_of(key) == "field" else [verb, key, *words]

    @staticmethod
    def _only(reply):
        return reply[0] if isinstance(reply, list) else reply

    def _ask_deadline(self, key):
        """A deadline identifies the write that set it."""
        return [self._on_ttl("PEXPIRETIME", key), self._on_ttl("PTTL", key), ["STARLING", "STATUS"]]

    def _deadline(self, key, time_reply, ttl_reply, status_reply):
        """The deadline in milliseconds of node time, and the index of its write. Both are -1 without a TTL, -2 without the key.

        PEXPIRETIME is exact, unless the node subtracts a lead of over a second. The deadline is then estimated from the TTL and
        the time in the status, which the node reads at slightly different moments."""
        ttl, status = self._only(ttl_reply), json.loads(status_reply)
        is_exact = status["clock_lead_ms"] < 900
        deadline = self._only(time_reply) if is_exact else ttl if ttl < 0 else ttl + int(status["hlc"].partition("+")[0])
        return deadline, deadline if deadline < 0 else self._index(key, deadline, is_exact)

    def _index(self, key, deadline, is_exact):
        """A deadline shares the index of the nearest one seen before, if the error of an estimate explains their distance."""
        with self.lock:
            seen = self.deadlines.setdefault(key, {})
            near = [(abs(deadline - other), index) for (other, was_exact), index in seen.items()
                    if not (is_exact and was_exact) and abs(deadline - other) <= self.ESTIMATE_ERROR_MS]
            return seen.setdefault((deadline, is_exact), min(near)[1] if near else deadline)

    def write(self, client):
        key, number = self.next_write(client)
        kind, ms = type_of(key), client.dice.randrange(2000, int(TTL_MAX * 1000))
        write = client.new("set", key, ttl=ms / 1000)
        if number == 0:
            create = ["INCR", key] if kind == "counter" else put(self.STORED_AS.get(kind, kind), key, "n", 1)
            commands = [create, self._on_ttl("PEXPIRE", key, ms)]
        elif client.dice.random() < 0.1:
            write.ttl, write.index = None, UNNAMED
            commands = [self._on_ttl("PERSIST", key)]
        else:
            commands = [self._on_ttl("PEXPIRE", key, ms, "XX")]
        if replies := client.call([write], *commands, *self._ask_deadline(key)):
            deadline, index = self._deadline(key, *replies[-3:])
            # If the key has a TTL, the command had to change it, whatever it has answered.
            write.wrote = number == 0 or self._only(replies[-4]) == 1 or deadline > 0
            if write.ttl:
                write.index = index

    def query(self, key):
        return [get(self.STORED_AS.get(type_of(key), type_of(key)), key, "n"), *self._ask_deadline(key)]

    def decode(self, read, replies):
        value = number_of(replies[0])
        unix_ms, index = self._deadline(read.key, *replies[1:])
        if value or unix_ms != -2:
            read.found = ALIEN if value != 1 or unix_ms == -2 else UNNAMED if unix_ms == -1 else index
        self.note_expiry(read, unix_ms)


class Sessions(FreshKeys):
    """See sessions.py."""
    TTL = 4

    def __init__(self, history, depth=2, writes_max=16):
        super().__init__("session", history, COLLECTIONS, writes_max, depth)

    def write(self, client):
        key, number = self.next_write(client)
        touch = client.new("touch", key, element=str(number), ttl=self.TTL)
        if replies := client.call([touch], *self.query(key), put(type_of(key), key, number, UNNAMED), ["EXPIRE", key, self.TTL]):
            self.decode(touch, replies)

    def query(self, key):
        return [get_all(type_of(key), key), ["PEXPIRETIME", key]]

    def decode(self, read, replies):
        read.found = elements_of(type_of(read.key), replies[0])
        self.note_expiry(read, replies[1])


class Queues(FreshKeys):
    """Lists or streams: see queues.py. Each element is its own name. The name of an item says at which end it was pushed."""
    XDEL = """
        for _, entry in ipairs(redis.call('XRANGE', KEYS[1], '-', '+')) do
          if entry[2][2] == ARGV[1] then return redis.call('XDEL', KEYS[1], entry[1]) end
        end
        return 0"""

    def __init__(self, name, history):
        super().__init__(name, history, (name,), writes_max=16, depth=2)

    def _element(self, number):
        return f"{'L' if self.name == 'list' and number % 3 == 0 else 'R'}{number + 1}"

    def write(self, client):
        (key, number), lot, is_list = self.next_write(client), client.dice.random(), self.name == "list"
        if lot < 0.03:
            FixedKeys.delete(client, client.new("del", key), ["DEL", key])
        elif lot < 0.25 and number > 0:
            name = self._element(client.dice.randrange(number))
            FixedKeys.delete(client, client.new("del", key, element=name), ["LREM", key, 1, name] if is_list else ["EVAL", self.XDEL, 1, key, name])
        else:
            name = self._element(number)
            client.call([client.new("set", key, element=name, index=number + 1)],
                        [name[0] + "PUSH", key, name] if is_list else ["XADD", key, "*", "n", name])

    def query(self, key):
        return [["LRANGE", key, 0, -1], ["LLEN", key]] if self.name == "list" else [["XRANGE", key, "-", "+"], ["XLEN", key]]

    def decode(self, read, replies):
        """`found` keeps the order. An element that is listed twice is ALIEN, and so is a wrong size."""
        names = [(one if self.name == "list" else one[1][1]).decode(errors="replace") for one in replies[0]]
        read.found = {name: number_of(name[1:]) if names.count(name) == 1 else ALIEN for name in names} or None
        if replies[1] != len(names):
            read.found = {**read.elements(), "(size)": ALIEN}


def mix(history, large):
    """{workload: its weight among the calls of a client}."""
    return {Strings(history, large): 5, **{Collections(name, history): 2 for name in COLLECTIONS}, Counters(history): 3,
            Leases(history): 3, Sessions(history): 2, Scripts(history): 1, **{Queues(name, history): 1.5 for name in QUEUES}}
