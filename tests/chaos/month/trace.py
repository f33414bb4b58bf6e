"""Everything that a run records for the rules. Times are true seconds since its start, including skipped ones."""
import dataclasses
import json

HOUR, DAY = 3600, 86_400
IN_STEP = 60  # Nodes whose times differ by more seconds are apart.
STOCK, QUEUE = "stock", "jobs"


def when(at):
    day, seconds = divmod(int(at), DAY)
    return f"day {day + 1} +{seconds} s"


@dataclasses.dataclass
class Write:
    """An acknowledged command that changed something."""
    at: float
    host: str
    kind: str  # set, default, login, renew, logout, add, push or pop
    key: str
    value: object = None  # The value (None deletes), the TTL in seconds, the increment or the job.
    replaced: str | None = None  # The value that a `set` found.
    behind: float = 0.0  # How far the host's time can be behind the true time, and ahead of it.
    ahead: float = 0.0


@dataclasses.dataclass
class Audit:
    """The data of all running hosts, read once they were equal. Hosts are offline when they write after their last audit."""
    at: float
    data: dict  # host -> key -> value. A session is True, the queue is a list, and missing keys are left out.
    ids: dict  # host -> id
    rescued: int = 0  # Records on all rescue lists.
    stock_records: int = 0
    journal: list = dataclasses.field(default_factory=list)  # The keys in all conflict journals.
    ahead: float = 0.0  # How far a host's time can have been ahead of `at` during the reads.


@dataclasses.dataclass
class Notice:
    """A warning or alarm in a log, or a finding of `doctor` that is not ok."""
    at: float
    host: str
    source: str  # log or doctor
    topic: str
    text: str


@dataclasses.dataclass
class Condition:
    """A state of a host that can justify a warning."""
    at: float
    host: str
    # away (off, suspended or offline), ahead (by over a minute), new (has not met all members), returning (takes a new id),
    # filling (has a small disk, during the closure and on the day after) or removed (as absent; lasts from its last audit until its return)
    kind: str
    until: float | None = None


@dataclasses.dataclass
class Failure:
    """A violation that needs no rule to find it, such as a refused command."""
    at: float
    rule: str
    text: str


@dataclasses.dataclass
class End:
    """The run has completed its last day."""
    at: float
    circumstances: dict  # name -> how often it occurred


class Trace:
    def __init__(self, seed, options=""):
        """`options`: what a repetition needs on its command line, apart from the seed."""
        self.seed, self.options, self.entries = seed, options, []

    def add(self, entry):
        self.entries.append(entry)
        return entry

    def all(self, kind):
        return [entry for entry in self.entries if isinstance(entry, kind)]

    def save(self, path):
        lines = [[self.seed, self.options], *([type(entry).__name__, vars(entry)] for entry in self.entries)]
        path.write_text("".join(json.dumps(line) + "\n" for line in lines))

    @staticmethod
    def load(path, more_kinds=()):
        kinds = {kind.__name__: kind for kind in (Write, Audit, Notice, Condition, Failure, End, *more_kinds)}
        header, *lines = map(json.loads, path.read_text().splitlines())
        trace = Trace(*header)
        trace.entries = [kinds[name](**fields) for name, fields in lines]
        return trace
