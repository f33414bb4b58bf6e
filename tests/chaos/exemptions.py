"""Everything that the checkers excuse. Each exemption quotes deploy/manual/guarantees.md, and has a ceiling.

A limit follows from the design. A defect is a violation that the manual admits. When a defect is mended and its sentence
leaves the manual, test_checker.py fails until the exemption is removed too.
"""
import dataclasses
import math


@dataclasses.dataclass(frozen=True)
class Exemption:
    name: str
    share: float  # The ceiling, as a share of all `unit` of the run.
    unit: str  # writes, reads, operations or heals
    sentence: str
    is_defect: bool = False
    grows_with_load: bool = False  # A busy machine causes it, so only timed runs apply the ceiling.

    def ceiling(self, totals):
        return math.ceil(self.share * totals[self.unit])


NO_REPLY = Exemption(
    "no reply", 0.1, "writes", "If the connection ends before the reply, the write may or may not have taken effect.")
EMPTY_DELETE = Exemption(
    "empty delete", 0.2, "writes", "`DEL`, `HDEL`, `SREM` and `ZREM` write nothing for what their host lacks.")
LOST_DISK = Exemption(
    "lost disk", 0.1, "writes",
    "A write that has reached no other node is lost with its disk, or when an older copy replaces that disk.")
RESCUED = Exemption(
    "rescue list", 0.1, "operations",
    "This affects writes made before a host joined, after it was forgotten, with a clock far ahead, or on one of two copies of a disk.")
CLOCK_ORDER = Exemption(
    "clock order", 0.01, "reads", "Of two writes to a key, the one with the later clock reading wins on every node.")
IN_PARTS = Exemption("in parts", 0.01, "reads", "Other nodes may receive a transaction in parts.")
OWN_FAULT = Exemption(  # The plan "storm" keeps all nodes down for most of its time.
    "own fault", 0.9, "operations", "A node also refuses writes while it opens its store or takes a new id.",
    grows_with_load=True)
LATE_REPAIR = Exemption(
    "late repair", 0.2, "heals", "If a link drops pushed writes, their writer may wait 25 s before it reconnects and repairs.")

ALL = [value for value in list(globals().values()) if isinstance(value, Exemption)]
