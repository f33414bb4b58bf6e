"""Everything that the checkers excuse. Each exemption has a ceiling, and cites a limit or a known issue of the manual.

When a bug is fixed and its row leaves known-issues.md, test_checker.py fails until the exemption is removed too.
"""
import dataclasses
import math


@dataclasses.dataclass(frozen=True)
class Exemption:
    name: str
    share: float  # The ceiling, as a share of all `unit` of the run.
    unit: str  # writes, reads, operations, heals or outages
    cites: str  # The name of a limit in guarantees.md, or a number in known-issues.md, such as "KI-7".
    grows_with_load: bool = False  # A busy machine causes it, so only timed runs apply the ceiling.

    @property
    def is_bug(self):
        return self.cites.startswith("KI-")

    def ceiling(self, totals):
        return math.ceil(self.share * totals[self.unit])


NO_REPLY = Exemption("no reply", 0.1, "writes", "Unknown outcome")
EMPTY_DELETE = Exemption("empty delete", 0.2, "writes", "Delete of a missing key")
LOST_DISK = Exemption("lost disk", 0.1, "writes", "Lost disk")
RESCUED = Exemption("rescue list", 0.1, "operations", "Rescued writes")
CLOCK_ORDER = Exemption("clock order", 0.01, "reads", "Clock order")
IN_PARTS = Exemption("in parts", 0.01, "reads", "No order across keys")
# The plan "storm" keeps all nodes down for most of its time.
OWN_FAULT = Exemption("own fault", 0.9, "operations", "Refused writes", grows_with_load=True)

ALL = [value for value in list(globals().values()) if isinstance(value, Exemption)]

# The plan "month" has rules of its own, which excuse only these.
CLOSE_WRITES = Exemption("clock order", 0.002, "writes", "Clock order")
OLD_DATE_WRITE = Exemption("old date: write", 0.01, "writes", "Clock order")
OLD_DATE_TTL = Exemption("old date: TTL", 0.02, "writes", "Old date")
AHEAD_WRITE = Exemption("clock ahead", 0.002, "writes", "Clock order")
BEYOND_WINDOW = Exemption("beyond the window", 0.001, "writes", "Restored, rejoining or copied hosts")
OF_MONTH = [CLOSE_WRITES, OLD_DATE_WRITE, OLD_DATE_TTL, AHEAD_WRITE, BEYOND_WINDOW]
