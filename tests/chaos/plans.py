"""The plans: the faults of a run, as data. nemesis.py injects them.

A plan is a list of steps. The faults of a step last for `seconds` under load. Then all of them end, the nodes must
become equal, and the next step begins. `who` is the number of affected nodes, chosen by the seed; a fraction means a
share of all nodes, rounded up. `covers` lists the numbers of the scenarios in README.md.
"""
import dataclasses


@dataclasses.dataclass(frozen=True)
class Fault:
    kind: str  # A method of nemesis.Nemesis.
    who: float | str = 1  # Only the plan `satellites` has words: see satellites/faults.py.
    arguments: tuple = ()  # (name, value) pairs, so that a Fault can be compared.
    spared: int = 0  # This many of the first nodes are never chosen.

    def __str__(self):
        return " ".join([self.kind, *[self.who] * isinstance(self.who, str), *(f"{name}={value}" for name, value in self.arguments)])


def fault(kind, who=1, spared=0, **arguments):
    return Fault(kind, who, tuple(arguments.items()), spared)


@dataclasses.dataclass(frozen=True)
class Step:
    faults: tuple
    seconds: float = 8
    must_progress: bool = False  # The faults last until `check` has succeeded and deletes were purged.
    outlasts_window: bool = False  # Once the faults have had an effect, the tombstone window passes. Then `seconds` begin.
    recovery_hours: int = 0  # After the faults, this time is skipped. Only the plan `satellites` supports it.

    def __str__(self):
        return " + ".join(map(str, self.faults))


def step(*faults, seconds=8.0, must_progress=False, outlasts_window=False, recovery_hours=0):
    return Step(faults, seconds, must_progress, outlasts_window, recovery_hours)


@dataclasses.dataclass(frozen=True)
class Plan:
    """`clock_step`: largest clock offset that the plan sets, in seconds. `disk_mib`: size of each node's disk.
    `walk`: the steps come in random order. `is_timed`: the nodes must keep the time limits of health.py.
    `application_minutes`: the clients are those of applications.py, for this time unless --minutes is given."""
    name: str
    about: str
    steps: tuple
    covers: tuple = ()
    clock_step: float = 0.0
    disk_mib: int | None = None
    walk: bool = False
    warm: float = 3.0  # Seconds of load before the first fault; after 40 the horizon has moved.
    nodes: int = 5
    is_timed: bool = True
    large: float = 0.02  # Share of values of 4 KiB or more.
    settings: tuple = ()
    application_minutes: float | None = None

    @property
    def kinds(self):
        return sorted({fault.kind for step in self.steps for fault in step.faults})

    @property
    def expected_seconds(self):
        """An estimate for one round in containers, with the start, the heals and the end."""
        if self is MONTH:
            return 540
        if self.application_minutes:
            return round(60 * self.application_minutes + 150)
        return round(15 + 3 * self.nodes + self.warm + sum(step.seconds + 90 * step.must_progress + 3 + self.nodes for step in self.steps))


HALVES = fault("halves")
SHORT = (
    step(HALVES, fault("kill"), seconds=5),
    step(fault("pause"), fault("loss", 1.0, ratio=0.1), fault("delay", 0.4, ms=50, jitter_ms=20, reorder_ratio=0.2), seconds=3),
    step(fault("storm", 1.0), seconds=1),
    step(fault("wipe"), seconds=1),
)

# It has a calendar instead of steps: see month/README.md.
MONTH = Plan("month", "a shortened month of an office and its shops behind NAT: nightly power cuts, old dates, a small disk, no operator",
             (), (38, 45, 55), nodes=7)

HOUR_MS = 3_600_000
# The ordinary faults. Here, `must_progress` lets the members purge their deletes before the faults end.
SATELLITES = Plan("satellites", "two members and three satellites under ordinary faults; each must equal its scope, and never go back", (
    step(fault("kill", "upstream")), step(fault("kill", "satellites"), seconds=3), step(fault("storm", 1.0)),
    step(fault("pause", "upstream")), step(fault("suspend", "satellite")),
    step(HALVES), step(fault("isolate", "upstream"), seconds=60), step(fault("one_way", "satellite")),
    step(fault("flap", "satellites"), seconds=12), step(fault("renumber", "satellites")),
    step(fault("split"), fault("hop", "members"), seconds=25),
    step(fault("slow", "upstream", kbit=256)), step(fault("loss", 1.0, ratio=0.3)),
    step(fault("delay", 1.0, ms=100, jitter_ms=50, reorder_ratio=0.2), fault("kill", "upstream")),
    step(fault("isolate", "satellite"), outlasts_window=True, must_progress=True),
    step(fault("kill", "upstream"), outlasts_window=True),
    step(fault("disk_full", "satellite")), step(fault("disk_full", "upstream")),
    step(fault("clock", "satellites", ms=-9000 * HOUR_MS), fault("storm", "satellite")), step(fault("clock", "satellite", ms=23 * HOUR_MS)),
    step(fault("clock", "upstream", ms=-48 * HOUR_MS)),
    # The member has written with that date, so it keeps its lead for 31 hours.
    step(fault("clock", "upstream", ms=23 * HOUR_MS), recovery_hours=32),
    step(fault("visit", "visitor"), fault("kill", "satellite")), step(fault("replace", "satellite")),
), walk=True, disk_mib=96)

PLANS = (
    Plan("short", "seven kinds of faults in a minute; part of tools/dev test", SHORT, (1, 15, 21, 22, 25, 39, 55), is_timed=False),
    # ---- network
    Plan("halves", "two halves without contact; both write and delete", (step(HALVES, seconds=30),), (25,)),
    Plan("one-way", "one node can receive but not send, then send but not receive",
         (step(fault("one_way"), seconds=25), step(fault("one_way", back=True), seconds=25)), (28,)),
    Plan("isolate", "one node without contact, until it is declared dead", (step(fault("isolate"), seconds=40),), (26,)),
    Plan("bridge", "two halves, connected by one node only", (step(fault("bridge"), seconds=30),), (27,)),
    Plan("ring", "each node reaches only its two neighbours", (step(fault("ring"), seconds=30),), (27,)),
    Plan("flap", "the links of one node go up and down every 1 to 2 s", (step(fault("flap"), seconds=45),), (30,)),
    Plan("slow", "one node has a bandwidth of 128 kbit/s", (step(fault("slow", kbit=128), seconds=30),), (32,)),
    Plan("loss", "1, 5, 10 and 30 % of all packets lost",
         tuple(step(fault("loss", 1.0, ratio=ratio), seconds=15) for ratio in (0.01, 0.05, 0.1, 0.3)), (21,)),
    Plan("delay", "50 ± 20 ms and 300 ± 100 ms, a fifth of the packets out of order",
         (step(fault("delay", 1.0, ms=50, jitter_ms=20, reorder_ratio=0.2), seconds=20),
          step(fault("delay", 0.4, ms=300, jitter_ms=100), seconds=20)), (22, 23)),
    Plan("steady", "a star, then also 300 ms of delay: `check` must succeed and deletes be purged while the clients write",
         (step(fault("bridge"), seconds=20, must_progress=True),
          step(fault("bridge"), fault("delay", 1.0, ms=300, jitter_ms=60), seconds=20, must_progress=True)), (27,), nodes=3),
    # ---- processes
    Plan("kill", "nodes are killed under load, repeatedly", tuple(step(fault("kill", 0.4), seconds=2) for _ in range(6)), (1,)),
    Plan("pause", "processes are paused for 1, 5 and 30 s", tuple(step(fault("pause", 0.4), seconds=s) for s in (1, 5, 30)), (39,)),
    Plan("storm", "all nodes are killed and start together, three times", tuple(step(fault("storm", 1.0), seconds=8) for _ in range(3)), (55,)),
    Plan("upgrade", "one node after the other changes to another build, and back",
         (step(fault("upgrade", 1.0), seconds=2),), (59,)),
    Plan("release", "nine nodes go from this build to the next release; halfway, a partition and kills",
         (step(fault("roll_out", 4), seconds=5), step(HALVES, seconds=12), step(fault("kill", 0.4), seconds=3),
          step(fault("roll_out", 1.0), seconds=5)), (59,), nodes=9, warm=40, is_timed=False),
    # ---- time
    Plan("clock", "clocks 200 ms off, then 10 s ahead, then 10 s behind",
         (step(fault("clock", 0.4, ms=200), seconds=10), step(fault("clock", ms=10_000), seconds=15),
          step(fault("clock", ms=-10_000), seconds=15)), (44, 45, 94), clock_step=10.5),
    # ---- disks and identities
    Plan("disk-full", "a disk fills up under load and is freed again", (step(fault("disk_full"), seconds=15),), (9,), disk_mib=96,
         large=0.5),
    Plan("wipe", "a node loses its disk, then another node", (step(fault("wipe"), seconds=3), step(fault("wipe"), seconds=3)), (15, 51, 85), warm=40),
    Plan("storm-wipe", "all nodes crash and restart, then one loses its disk",
         (step(fault("storm", 1.0), seconds=6), step(fault("wipe"), seconds=3)), (15, 55), warm=40),
    Plan("put-back", "a node is started with an old copy of its directory", (step(fault("put_back"), seconds=10),), (19,),
         warm=40),
    Plan("restore", "a node continues from a backup that is seconds old", (step(fault("restore"), seconds=10),), (19,),
         warm=40),
    Plan("clone", "two nodes run with one id", (step(fault("clone", 2), seconds=20),), (50,), warm=40),
    Plan("corrupt", "bits of a table file flip while the node is down, four times", (step(fault("corrupt_sst"), seconds=3),) * 4, (12,)),
    # ---- membership
    Plan("forget", "a member is forgotten while it is away, then returns",
         (step(fault("forget", expel=True), seconds=55, outlasts_window=True),), (38, 86), warm=40),
    # ---- all together
    # One node is never killed: a restart would hide that its calls get slower.
    Plan("apps", "six applications on 3 nodes, with kills and partitions that outlast their TTLs; costs must not grow",
         (step(fault("isolate"), seconds=12), step(fault("kill", spared=1), seconds=6),
          step(HALVES, fault("kill", spared=1), seconds=10), step(fault("one_way"), seconds=10)),
         nodes=3, application_minutes=10),
    MONTH,
    SATELLITES,
    Plan("walk", "faults of networks, processes and members in random order, on 12 nodes; set the duration with --minutes",
         (step(HALVES, seconds=12), step(fault("isolate"), seconds=12), step(fault("one_way"), seconds=12),
          step(fault("bridge"), seconds=12), step(fault("ring"), seconds=12), step(fault("flap"), seconds=20),
          step(fault("kill", 0.4), seconds=3), step(fault("pause", 0.4), seconds=6), step(fault("storm", 1.0), seconds=8),
          step(fault("slow", kbit=256), seconds=12), step(fault("loss", 1.0, ratio=0.3), seconds=12),
          step(fault("delay", 1.0, ms=100, jitter_ms=50, reorder_ratio=0.2), seconds=12),
          step(fault("kill"), HALVES, seconds=12), step(fault("pause"), fault("loss", 1.0, ratio=0.1), seconds=8),
          step(fault("wipe"), seconds=3), step(fault("put_back"), seconds=8), step(fault("restore"), seconds=8),
          step(fault("clone", 2), seconds=12), step(fault("forget"), seconds=20),
          step(fault("forget", expel=True), seconds=75, outlasts_window=True)),
         (74,), walk=True, nodes=12),
)


def find(name):
    """The plan with this name, or None."""
    return next((plan for plan in PLANS if plan.name == name), None)
