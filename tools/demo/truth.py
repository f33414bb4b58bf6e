"""The expected data of each side of the partition, in dictionaries, and their differences by comparing every key.

The demonstration checks Starling against this. Nothing here depends on how Starling finds differences.
"""
import collections
import dataclasses


@dataclasses.dataclass(frozen=True)
class Version:
    written: int  # The number of the step that wrote it. Steps run one after the other.
    value: bytes | None  # None: deleted.


class Side:
    """The records that the nodes on one side must hold, according to the replies to the clients."""

    def __init__(self):
        self.versions = {}
        self.former = collections.defaultdict(set)  # key -> values that this side has replaced itself

    def set(self, step, records):
        for key, value in records.items():
            self._write(key, Version(step, value))

    def delete(self, step, keys):
        """Deletes only live keys: a delete of a missing key writes no record."""
        for key in keys:
            if self.is_live(key):
                self._write(key, Version(step, None))

    def _write(self, key, version):
        if key in self.versions:
            self.former[key].add(self.versions[key].value)
        self.versions[key] = version

    def is_live(self, key):
        return key in self.versions and self.versions[key].value is not None

    def live_count(self):
        return sum(version.value is not None for version in self.versions.values())


class Difference:
    """Two sides, compared key by key.

    A key written on both sides differs even where the values are equal: it has two stamps, and the
    replicas are equal only when they agree on one.
    """

    def __init__(self, a, b):
        self.kinds = collections.Counter()
        self.keys = set()
        self.winners = {}  # key -> the version that both sides must have in the end
        self.bytes = 0  # Size of the keys and values that one side lacks.
        self.to_a, self.to_b = 0, 0  # The same, for each side.
        self.records_to_a, self.records_to_b = 0, 0
        for key in a.versions.keys() | b.versions.keys():
            ours, theirs = a.versions.get(key), b.versions.get(key)
            self.winners[key] = max((v for v in (ours, theirs) if v), key=lambda v: v.written)
            if ours != theirs:
                self._add(key, ours, theirs)

    def _add(self, key, ours, theirs):
        self.keys.add(key)
        self.kinds[kind_of(ours, theirs)] += 1
        winner = self.winners[key]
        size = len(key) + len(winner.value or b"")
        self.bytes += size
        if winner == ours:
            self.to_b += size
            self.records_to_b += 1
        else:
            self.to_a += size
            self.records_to_a += 1

    def live_count(self):
        return sum(version.value is not None for version in self.winners.values())


def conflicts_of(a, b):
    """The keys that lost a value which the winning side had never had. The second set also has the keys where only a
    value differed that its own side has replaced since: whether two such values met depends on the order of messages."""
    lost, may_be_listed = set(), set()
    for key in a.versions.keys() & b.versions.keys():
        loser, winner = sorted((a, b), key=lambda side: side.versions[key].written)
        value = loser.versions[key].value
        if value != winner.versions[key].value:
            may_be_listed.add(key)
            if value not in winner.former[key]:
                lost.add(key)
        if a.former[key] or b.former[key]:
            may_be_listed.add(key)
    return lost, may_be_listed


def kind_of(ours, theirs):
    a, b = (version and version.value for version in (ours, theirs))
    if a == b:
        return "invisible"
    if None not in (a, b):
        return "value"
    if max(filter(None, (ours, theirs)), key=lambda version: version.written).value is None:
        return "deleted"
    return "only_a" if b is None else "only_b"
