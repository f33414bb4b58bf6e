"""Clients that behave like applications: each one uses a single node, runs all workloads, and records its operations.

Each node has two clients: one with `fast` acknowledgements, and one with `durable` ones, which also calls WAIT.
"""
import contextlib
import itertools
import random
import threading
import time

from field import TIMEOUT
from history import NEVER, Operation
from resp import ReplyError

LEVELS = ("fast", "durable")
BURST = 6  # Calls in a row, as for one request to an application. They share syncs and packets.
WRITE_SHARE = 0.4
WAIT_SHARE = 0.2  # Of the durable writes.
READ_AT_ONCE = 100  # Keys in one pipeline.


class Client(threading.Thread):
    def __init__(self, group, node, level, rate):
        super().__init__(daemon=True, name=f"{node}-{level}")
        self.group, self.recorder = group, group.recorder
        self.node, self.level, self.rate = node, level, rate
        self.dice = random.Random(f"{self.recorder.history.seed} {self.name}")
        self.connection, self.used_at = None, 0.0
        self.calls = 0
        self.busy = threading.Lock()  # Held during a burst.
        self.failure = None  # An error of the test program, not of the node.

    def run(self):
        try:
            due = time.monotonic() + self.dice.random() / self.rate
            while not self.group.stopping.wait(max(0.0, due - time.monotonic())):
                due = max(due + self.dice.expovariate(self.rate / BURST), time.monotonic() - 1.0)  # No rush after a long silence.
                self.group.may_call.wait()
                with self.busy:
                    for _ in range(BURST):
                        self._act()
        except Exception as error:
            self.failure = error
        finally:
            self._hang_up()

    def _act(self):
        workload, = self.dice.choices(list(self.group.mix), self.group.mix.values())
        if self.group.may_write and self.dice.random() < WRITE_SHARE:
            workload.write(self)
            return
        read = self.new("get", workload.key_to_read(self))
        if replies := self.call([read], *workload.query(read.key)):
            workload.decode(read, replies)

    # ---- for workloads ------------------------------------------------------------------------
    def new(self, kind, key, **fields):
        return Operation(self.node, kind, key, self.recorder.now(), level=self.level, **fields)

    def next_index(self):
        """A positive number that is unique in the run."""
        return next(self.group.indexes)

    def call(self, operations, *commands, refusal="fail"):
        """Sends one command, or several as a transaction, and records the operations. Returns the replies of the
        commands if all succeeded, else None. `refusal`: the outcome after an error reply."""
        invoked, outcome, result = self.recorder.now(), "fail", None
        idle = invoked - self.used_at if self.connection else 0.0
        try:
            self._connect()
            invoked, outcome = self.recorder.now(), "unknown"
            outcome, result = self._exchange(commands, refusal)
        except (OSError, ReplyError) as error:
            self._hang_up()
            result = error
        # After a timeout the node may still run the request. After the end of the connection it cannot.
        completed = NEVER if isinstance(result, TimeoutError) else self.recorder.now()
        acks = self._wait() if outcome == "ok" and operations[-1].is_write else 0
        batch = self.next_index() if len(operations) > 1 else None
        for op in operations:
            op.invoked, op.completed, op.outcome, op.acks, op.batch = invoked, completed, outcome, acks, batch
            op.error = "" if outcome == "ok" else str(result)
            op.idle = idle if isinstance(result, ConnectionError) else 0.0
            self.recorder.operation(op)
        self.used_at = invoked
        self.calls += 1
        return result if outcome == "ok" else None

    # ---- the connection -----------------------------------------------------------------------
    def _connect(self):
        if self.connection is None:
            self.connection = self.group.field.connect(self.node, TIMEOUT)
            self.connection.command("STARLING", "ACK", self.level)

    def _exchange(self, commands, refusal):
        """The outcome, and the replies or the error."""
        if len(commands) == 1:
            reply, = self.connection.pipeline(commands)
            return (refusal, reply) if isinstance(reply, ReplyError) else ("ok", [reply])
        self.connection.command("MULTI")  # Awaited: if it is refused, the commands would run one by one.
        replies = self.connection.pipeline([*commands, ["EXEC"]])
        if isinstance(replies[-1], ReplyError):
            return refusal, first_error(replies)
        error = first_error(replies[-1])
        return ("unknown", error) if error else ("ok", replies[-1])

    def _wait(self):
        """Calls WAIT after some of the writes; returns the number of other nodes that hold the write."""
        if self.level != "durable" or self.dice.random() > WAIT_SHARE:
            return 0
        try:
            return self.connection.command("WAIT", self.dice.choice([1, 1, 2]), 300)
        except (OSError, ReplyError):
            self._hang_up()
            return 0

    def _hang_up(self):
        if self.connection:
            self.connection.close()
            self.connection = None


def first_error(replies):
    return next((reply for reply in replies if isinstance(reply, ReplyError)), None)


class Clients:
    """All clients of a run. The constructor starts them, and stop() ends them."""

    def __init__(self, recorder, field, mix, rate):
        """`mix`: {workload: weight}. `rate`: calls per second of all clients together."""
        self.recorder, self.field, self.mix = recorder, field, mix
        self.indexes, self.stopping, self.may_write = itertools.count(1), threading.Event(), True
        self.may_call = threading.Event()
        self.may_call.set()
        self.clients = [Client(self, node, level, rate / len(field.nodes) / len(LEVELS))
                        for node in field.nodes for level in LEVELS]
        for client in self.clients:
            client.start()

    def stop(self):
        """Waits for the operations under way. Raises the first error of a client."""
        self.stopping.set()
        for client in self.clients:
            client.join()
        for client in self.clients:
            if client.failure:
                raise client.failure

    @contextlib.contextmanager
    def held(self):
        """Waits for the operations under way, and lets no others begin."""
        self.may_call.clear()
        with contextlib.ExitStack() as stack:
            stack.callback(self.may_call.set)
            for client in self.clients:
                stack.enter_context(client.busy)
            yield

    def calls_to(self, node):
        return sum(client.calls for client in self.clients if client.node == node)

    def read_all(self, node):
        """{key: what a read finds} for all keys. OSError or ReplyError if the node does not serve."""
        state = {}
        with self.field.connect(node, TIMEOUT) as connection:
            for workload in self.mix:
                for first in range(0, len(workload.keys), READ_AT_ONCE):
                    queries = {key: workload.query(key) for key in workload.keys[first:first + READ_AT_ONCE]}
                    connection.send(itertools.chain(*queries.values()))
                    for key, commands in queries.items():
                        read = Operation(node, "get", key, self.recorder.now())
                        workload.decode(read, [connection.receive() for _ in commands])
                        state[key] = read.found
        return state
