"""Clients that behave like applications: each one uses a single node and records its operations.

Each node has three clients. Two of them write keys that no other client writes, one with `fast` and one with `durable`
acknowledgements (and WAIT, if the node supports it). For these keys the order of all writes is known. The third client
writes keys that it shares with clients of all nodes. All clients read their own keys and those of others.
"""
import dataclasses
import pathlib
import random
import sys
import threading
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from resp import Connection, ReplyError  # noqa: E402

from history import NEVER, Operation, index_of, value_of  # noqa: E402

TIMEOUT = 5.0  # Seconds to wait for a reply.
STYLES = ("fast", "durable", "shared")
READ_AT_ONCE = 200  # Keys of one MGET.


@dataclasses.dataclass(frozen=True)
class Load:
    """`rate`: operations per second of all clients together. `ttl`: longest life of an expiring value, in seconds."""
    rate: int = 400
    own_keys: int = 60
    shared_keys: int = 40
    ttl: float = 4.0
    large: float = 0.02  # Share of values of 4 KiB or more, which are stored in blob files.


class Client(threading.Thread):
    def __init__(self, recorder, endpoint, node, style, number, rate, load, all_keys):
        """`all_keys`: the keys to read, a list that other clients extend. `number`: unique, 0 to 63."""
        super().__init__(daemon=True, name=f"{node}-{style}")
        self.recorder, self.endpoint, self.node, self.style = recorder, endpoint, node, style
        self.number, self.rate, self.load, self.all_keys = number, rate, load, all_keys
        self.seed = recorder.history.seed
        self.dice = random.Random(f"{self.seed} {self.name}")
        self.keys = ([f"shared:{i}" for i in range(load.shared_keys)] if style == "shared"
                     else [f"own:{self.name}:{i}" for i in range(load.own_keys)])
        self.written = {}  # key -> writes so far
        self.deleted = []  # Keys to create again later.
        self.batches = 0
        self.connection = None
        self.has_wait = True
        self.trouble = None  # An error of the test program, not of the node.
        self.stopping = threading.Event()

    # ---- pace ---------------------------------------------------------------------------------
    def run(self):
        try:
            due = time.monotonic() + self.dice.random() / self.rate
            while not self.stopping.wait(max(0.0, due - time.monotonic())):
                due = max(due + 1 / self.rate, time.monotonic() - 1.0)  # No burst after a long silence.
                self.one()
        except Exception as error:
            self.trouble = error
        finally:
            self._hang_up()

    def one(self):
        lot = self.dice.random()
        key = self.dice.choice(self.keys)
        if lot < 0.20:
            self.get(key)
        elif lot < 0.40:
            self.get(self.dice.choice(self.all_keys))
        elif lot < 0.55:
            self.delete(key)
        elif lot < 0.65:
            self.set(key, ttl=self.dice.uniform(0.25, 1) * self.load.ttl)
        elif lot < 0.75 and self.style != "shared":
            self.set_two(key, self.dice.choice(self.keys))
        elif lot < 0.85 and self.deleted:
            self.set(self.deleted.pop(self.dice.randrange(len(self.deleted))))
        else:
            self.set(key)

    # ---- commands -----------------------------------------------------------------------------
    def get(self, key):
        operation = self._new("get", key)
        reply = self._ask([operation], ["GET", key])
        if operation.outcome == "ok" and reply is not None:
            found = index_of(self.seed, key, reply)
            operation.found = -1 if found is None else found
        self._record(operation)

    def set(self, key, ttl=None):
        operation = self._new_write("set" if ttl is None else "setex", key)
        expiry = []
        if ttl is not None:
            operation.ttl = round(ttl, 3)
            expiry = ["PX", int(ttl * 1000)]
        self._ask([operation], ["SET", key, self._value(operation), *expiry])
        self._wait(operation)
        self._record(operation)

    def delete(self, key):
        operation = self._new_write("del", key)
        reply = self._ask([operation], ["DEL", key])
        if operation.outcome == "ok":
            operation.wrote = reply == 1
            if operation.wrote:
                self.deleted.append(key)
        self._wait(operation)
        self._record(operation)

    def set_two(self, key, other):
        """Writes both in one transaction: either both happen or none."""
        if other == key:
            return self.set(key)
        self.batches += 1
        operations = [self._new_write("set", name) for name in (key, other)]
        for operation in operations:
            operation.batch = self.batches * 64 + self.number
        self._ask(operations, ["MULTI"], *(["SET", op.key, self._value(op)] for op in operations), ["EXEC"])
        for operation in operations:
            self._record(operation)
        return None

    # ---- beneath ------------------------------------------------------------------------------
    def _new(self, kind, key):
        return Operation(self.name, self.node, kind, key, self.recorder.now(),
                         level="durable" if self.style == "durable" else "fast")

    def _new_write(self, kind, key):
        count = self.written[key] = self.written.get(key, 0) + 1
        operation = self._new(kind, key)
        operation.index = count * 64 + self.number  # Unique for the key, and increasing for each client.
        return operation

    def _value(self, operation):
        large = self.dice.random() < self.load.large
        size = self.dice.randrange(4096, 16384) if large else self.dice.randrange(60, 400)
        return value_of(self.seed, operation.key, operation.index, size)

    def _ask(self, operations, *commands):
        """Sends the commands and returns the last reply, which completes all operations. Their outcome is ok, or fail
        after an error reply or if nothing was sent, or unknown without a reply."""
        try:
            if self.connection is None:
                self.connection = Connection(self.endpoint, TIMEOUT)
                if self.style == "durable":
                    self.connection.command("STARLING", "ACK", "durable")
        except (OSError, ReplyError) as error:
            self._hang_up()
            return self._complete(operations, "fail", f"not sent: {error}")
        try:
            replies = self.connection.pipeline(commands)
        except OSError as error:
            self._hang_up()
            for operation in operations:
                operation.error = str(error)
            return None
        if "OK" in replies[1:-1]:  # MULTI was refused, but the commands after it were executed.
            return None
        refusals = [reply for reply in replies if isinstance(reply, ReplyError)]
        if refusals or len(commands) > 1 and replies[-1] is None:
            return self._complete(operations, "fail", str(refusals[-1] if refusals else "EXEC refused"))
        return self._complete(operations, "ok", "", replies[-1])

    def _complete(self, operations, outcome, error, reply=None):
        for operation in operations:
            operation.completed, operation.outcome, operation.error = self.recorder.now(), outcome, error
        return reply

    def _wait(self, operation):
        """Calls WAIT after some of the writes."""
        if self.style != "durable" or not self.has_wait or operation.outcome != "ok" or self.dice.random() > 0.3:
            return
        try:
            operation.acks = self.connection.command("WAIT", self.dice.choice([1, 1, 2]), 300)
        except ReplyError as error:
            self.has_wait = "unknown command" not in str(error)
        except OSError:
            self._hang_up()

    def _record(self, operation):
        if operation.outcome == "unknown":
            operation.completed = NEVER
        self.recorder.operation(operation)

    def _hang_up(self):
        if self.connection:
            self.connection.close()
            self.connection = None


class Clients:
    """All clients of a run. The constructor starts them, and stop() ends them."""

    def __init__(self, recorder, field, nodes, load):
        self.recorder = recorder
        self.all_keys = []
        rate = load.rate / (len(nodes) * len(STYLES))
        self.clients = [Client(recorder, field.endpoint(node), node, style, number * len(STYLES) + place, rate, load,
                               self.all_keys)
                        for number, node in enumerate(nodes) for place, style in enumerate(STYLES)]
        self.all_keys += sorted({key for client in self.clients for key in client.keys})
        for client in self.clients:
            client.start()

    def stop(self):
        """Waits for the operations under way. Raises the first error of a client."""
        for client in self.clients:
            client.stopping.set()
        for client in self.clients:
            client.join()
        for client in self.clients:
            if client.trouble:
                raise client.trouble

    @property
    def has_wait(self):
        return any(client.style == "durable" and client.has_wait for client in self.clients)


def read_all(seed, endpoint, keys):
    """Reads keys on a node: {key: index found, None or -1}. OSError or ReplyError if the node does not serve."""
    state = {}
    with Connection(endpoint, timeout=30) as connection:
        for first in range(0, len(keys), READ_AT_ONCE):
            part = keys[first:first + READ_AT_ONCE]
            for key, value in zip(part, connection.command("MGET", *part)):
                found = None if value is None else index_of(seed, key, value)
                state[key] = -1 if value is not None and found is None else found
    return state
