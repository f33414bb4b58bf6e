"""All operations of the clients and all events of a run, ordered by time, in memory and in a file.

A history consists of a header (the run), operations, events (faults and their effect on the promises), samples (what
each node reported about itself) and final states (each key, read on every node at the end). The file has one JSON
object in each line, with a "type"; `load` reads it again. Times are seconds of the test program's monotonic clock since
the start of the run.

The value of a string identifies its write: it contains the seed, the key, the index of the write, and a hash of the three.
"""
import collections
import dataclasses
import hashlib
import json
import threading
import time

NEVER = float("inf")
UNNAMED = 0  # The index of a write that a read cannot tell from others: SADD, PERSIST.
ALIEN = -1  # The index of a value that no client wrote.


def workload_of(key):
    return key.partition(":")[0] if ":" in key else "string"


def value_of(seed, key, index, size=0):
    """The value that write `index` of `key` writes, at least `size` bytes long."""
    head = f"{seed}|{key}|{index}|"
    proof = hashlib.blake2b(head.encode(), digest_size=12).hexdigest()
    name = (head + proof).encode()
    # Most filler is random, so that it loads a slow link. The rest exercises compression.
    filler = hashlib.shake_128(name).digest(size).replace(b"|", b".") if index % 4 else b"." * size
    return name + filler[:max(0, size - len(name))]


def index_of(seed, key, value):
    """The number of the write that wrote this value of `key`; None if no client wrote it."""
    head = value.rpartition(b"|")[0]
    number = head.rpartition(b"|")[2]
    if not number.isdigit() or value != value_of(seed, key, int(number), len(value)):
        return None
    return int(number)


@dataclasses.dataclass(slots=True)
class Operation:
    """What one call of a client did to one key or element. The operations of one call have the same `batch`.

    `kind`: get, set, del; add and reset of a counter; touch of a session. The last three also read. A final state
    becomes a read of the kind final.
    `outcome`: ok; fail (an error reply, or never sent); stopped (a script that was meant to be refused); unknown.
    `completed`: the time of the reply, or of the end of the connection; NEVER after a timeout.
    `index` identifies a write among those of its key. `wrote`: False if the command found nothing to change.
    `found`: None for an absent key, else the index read, {element: index} of a collection, or the value of a counter.
    `ttl`: the seconds that a write gave. `expiry`: the time that a read found.
    `level`: fast or durable. `acks`: how many other nodes hold the write, as WAIT said.
    `idle`: if the connection was found closed, the seconds since its last use. It may have ended that much earlier.
    """
    node: str
    kind: str
    key: str
    invoked: float
    completed: float = NEVER
    outcome: str = "unknown"
    element: str = ""
    index: int | None = None
    found: int | dict | None = None
    level: str = "fast"
    acks: int = 0
    wrote: bool = True
    ttl: float | None = None
    expiry: float = NEVER
    batch: int | None = None
    error: str = ""
    idle: float = 0.0

    @property
    def is_write(self):
        return self.kind not in ("get", "final")

    @property
    def is_delete(self):
        return self.kind == "del"

    @property
    def is_final(self):
        return self.kind == "final"

    @property
    def is_possible(self):
        return self.wrote and self.outcome in ("ok", "unknown")

    @property
    def has_ttl(self):
        return self.expiry != NEVER

    def elements(self):
        """{element: index} of what was found. A key that is no collection has one element without a name."""
        return self.found if isinstance(self.found, dict) else {} if self.found is None else {"": self.found}

    def __str__(self):
        name = self.element if self.index is None else self.index
        facts = [f"{self.node} at {self.invoked:.3f}", self.level if self.outcome == "ok" else "no reply",
                 self.acks and f"WAIT {self.acks}", self.ttl and f"TTL {self.ttl:g} s"]
        return f"{self.kind} {name}".strip() + f" ({', '.join(filter(None, facts))})"


@dataclasses.dataclass
class Event:
    """A fault, its end, or another event of the run.

    Values of `what`:
    "begin", "end"  of a fault
    "healed"        all faults of a step have ended: the nodes must become equal from now on
    "destroyed"     the disk of `nodes` has lost the writes since `since`
    "rescued"       the step that began at `since` has put `records`, pairs of key and element, on a node's rescue list
    "alone"         a node knows no other member after the salvage of its store
    "joining"       a forgotten node is told to join again
    "ignored"       a forgotten node has answered `join` as if it were a member
    "paused"        the clients stop writing until the nodes are equal
    "final"         the final states are read
    "quiet"         the clients have stopped and all nodes are equal
    "meter"         in the calm phase `text`, `records` are the calls of a node's clients so far, and its ageing.COSTS
    "left over"     a node keeps `text` records although no key is left
    "died"          a process ended although nobody stopped it
    "sanitizer"     the log of a node has a report of a sanitizer
    "failure"       the test program failed: its data so far is judged, but the run proves nothing
    "note"          text only
    `backlog`: the number of keys written during the fault, which must be transferred.
    """
    at: float
    what: str
    fault: str = ""
    nodes: list = dataclasses.field(default_factory=list)
    since: float = 0.0
    backlog: int = 0
    extra: float = 0.0  # Seconds added to the time limit of convergence because of the fault.
    text: str = ""
    records: list = dataclasses.field(default_factory=list)


@dataclasses.dataclass
class Sample:
    """What one node reported at one moment. `up` is False if it did not answer.

    `late`: seconds between the planned time of the request and the answer; it measures how busy the machine is.
    """
    at: float
    node: str
    up: bool
    cut: int = 0
    root: str = ""
    root_count: int = 0
    keys: int = 0
    rss: int = 0
    sessions_open: int = 0
    sessions_total: int = 0  # Repaired and failed.
    conflicts: int = 0  # Two values with one stamp.
    rollbacks: int = 0  # Warnings that a counter has met an old copy of a store.
    corrupt: int = 0
    refuses: str = ""
    late: float = 0.0
    id: str = ""
    purged: int = 0  # Since the start of the process.
    horizon: float = 0.0  # Seconds since 1970.
    lead: float = 0.0  # Seconds by which node time, and so each cut, is ahead of the true time.


# By the time `at`, all nodes had shown the same root for `cut`. Both are times of the run.
Agreement = collections.namedtuple("Agreement", "at cut")


@dataclasses.dataclass
class History:
    """The data of one run. `finals`: {node: {key: `found` of a read}}; a node that
    could not be read is missing. `evidence`: {fault: how often it hit}, of the faults in the plan."""
    seed: int
    plan: str
    nodes: list
    clock_bound: float = 0.5  # Seconds: how far the HLC of a node may be off the true time.
    operations: list = dataclasses.field(default_factory=list)
    events: list = dataclasses.field(default_factory=list)
    samples: list = dataclasses.field(default_factory=list)
    finals: dict = dataclasses.field(default_factory=dict)
    evidence: dict = dataclasses.field(default_factory=dict)
    began_unix: float = 0.0  # Wall clock at time 0: roots name their cuts in seconds of it.
    is_timed: bool = True  # The nodes must keep time limits.
    is_sanitized: bool = False  # The nodes need more memory than their budget.
    gaps: list = dataclasses.field(default_factory=list)  # (unix time, seconds) that the nodes have skipped, but the run omits.

    def header(self):
        return {name: getattr(self, name)
                for name in ("seed", "plan", "nodes", "clock_bound", "began_unix", "is_timed", "is_sanitized")}

    def without_gaps(self, unix):
        """Converts a node's time, in seconds since 1970, to `began_unix` plus the time of the run."""
        for start, seconds in self.gaps:
            unix = min(unix, max(start, unix - seconds))
        return unix

    def events_of(self, what):
        return [event for event in self.events if event.what == what]

    def reads(self):
        """All operations that have read something, and one read for each different final state of a key."""
        reads = [op for op in self.operations if op.outcome == "ok" and op.kind not in ("set", "del")]
        at = max((event.at for event in self.events_of("final")), default=NEVER)
        states = collections.defaultdict(list)
        for node, state in self.finals.items():
            for key, found in state.items():
                if found not in states[key]:
                    states[key].append(found)
                    reads.append(Operation(node, "final", key, at, at, "ok", found=found))
        return reads

    def agreements(self):
        """In the order of time."""
        shown, agreements = collections.defaultdict(set), []
        for sample in sorted(self.samples, key=lambda sample: sample.at):
            nodes = shown[sample.cut, sample.root]
            if sample.root and sample.node not in nodes:
                nodes.add(sample.node)
                if len(nodes) == len(self.nodes):
                    agreements.append(Agreement(sample.at, sample.cut - sample.lead - self.began_unix))
        return agreements


KINDS = {"operation": Operation, "event": Event, "sample": Sample}


class Recorder:
    """Collects a history while it happens, from any thread. Ours until `history` is taken."""

    def __init__(self, history):
        self._zero = time.monotonic()
        self.history = dataclasses.replace(history, began_unix=time.time())
        self._lock = threading.Lock()

    def now(self):
        return round(time.monotonic() - self._zero, 6)

    def unix_now(self):
        return self.history.began_unix + self.now()

    def skip(self, seconds, omitted=0):
        """Call this just before the nodes skip `seconds`. The time of the run advances by all but `omitted` of them."""
        if omitted:
            self.history.gaps.append((self.unix_now(), omitted))
        self._zero -= seconds - omitted

    def operation(self, operation):
        with self._lock:
            self.history.operations.append(operation)

    def event(self, what, **fields):
        event = Event(self.now(), what, **fields)
        with self._lock:
            self.history.events.append(event)
        return event

    def sample(self, sample):
        with self._lock:
            self.history.samples.append(sample)

    def keys_written(self, since):
        """How many keys were written since then: what at most has to travel."""
        with self._lock:
            return len({op.key for op in self.history.operations if op.completed >= since and op.is_write and op.is_possible})


def save(history, path):
    """Writes the whole history, one JSON object a line; absent fields are at their defaults."""
    def line(kind, record):
        fields = {f.name: getattr(record, f.name) for f in dataclasses.fields(record)
                  if getattr(record, f.name) not in (f.default, [], NEVER)}
        return json.dumps({"type": kind, **fields})

    with open(path, "w") as file:
        print(json.dumps({"type": "run", **history.header()}), file=file)
        for kind, records in (("operation", history.operations), ("event", history.events), ("sample", history.samples)):
            for record in records:
                print(line(kind, record), file=file)
        for node, state in history.finals.items():
            print(json.dumps({"type": "final", "node": node, "state": state}), file=file)
        print(json.dumps({"type": "evidence", "counts": history.evidence}), file=file)


def load(path):
    """The history of a file that `save` wrote. ValueError for anything else."""
    history = None
    with open(path) as file:
        for number, text in enumerate(file, 1):
            fields = json.loads(text)
            kind = fields.pop("type", None)
            if kind == "run":
                history = History(**fields)
            elif history is None:
                raise ValueError(f"{path}:{number}: the run is not named before its records")
            elif kind == "final":
                history.finals[fields["node"]] = fields["state"]
            elif kind == "evidence":
                history.evidence = fields["counts"]
            elif kind in KINDS:
                getattr(history, kind + "s").append(KINDS[kind](**fields))
            else:
                raise ValueError(f"{path}:{number}: no such record: {kind}")
    if history is None:
        raise ValueError(f"{path} is empty")
    return history
