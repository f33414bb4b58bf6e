"""Injects the faults of a plan, ends them, and counts their effects.

Each fault is a generator. The code before its first `yield` begins the fault. Each `yield` returns True when some time
has passed, and False when the fault must end; the code after that ends it. Partitions, loss, delay and rate need no code to
end them: field.heal() does.
"""
import contextlib
import json
import math
import signal
import time

from support import HarnessError

# The faults of the field that each fault needs.
NEEDS = {
    "halves": ("partition",), "one_way": ("partition",), "isolate": ("partition",), "bridge": ("partition",), "ring": ("partition",), "flap": ("partition",),
    "slow": ("rate",), "loss": ("loss",), "delay": ("delay",),
    "kill": ("kill",), "storm": ("kill",), "pause": ("pause",), "clock": ("clock",), "disk_full": ("fill_disk",),
    "wipe": ("wipe",), "put_back": ("put_back",), "clone": ("put_back",), "corrupt_sst": ("corrupt_sst",),
    "upgrade": ("upgrade",), "roll_out": ("upgrade",), "forget": ("partition",), "restore": ("wipe",),
    # These are in satellites/faults.py.
    "split": ("partition",), "hop": ("kill",), "suspend": ("pause",), "renumber": ("partition",), "visit": ("wipe",), "replace": ("wipe",),
}
ON_PACKETS = {"partition", "rate", "loss", "delay"}  # These have no effect until a packet comes.
# Seconds for a node to notice that it must give up its id, and to restart.
ANEW = dict.fromkeys(("put_back", "restore", "clone", "forget"), 5.0)
STORM_PERIOD = 2.5
FLAP_UP, FLAP_DOWN = 1.0, 2.0


def until_over():
    while (yield):
        pass


class Nemesis:
    """`down`: nodes that a fault has stopped or paused. Use from one thread only."""

    def __init__(self, field, recorder, dice, builds):
        """`builds`: the folder of the current build, and of a second one or None."""
        self.field, self.recorder, self.dice = field, recorder, dice
        self.first_build, self.second_build = builds
        self.down = set()
        self.evidence = recorder.history.evidence
        self._active = []  # [fault, victims, generator]
        self._counters = {}
        self._to_forget = []

    # ---- what can be done ---------------------------------------------------------------------
    def why_not(self, kind):
        """None if the fault is available here, else the reason in a few words."""
        for need in NEEDS[kind]:
            if self.field.how(need) is None:
                return f"{need}: {self.field.why_not(need)}"
        if kind in ("upgrade", "roll_out") and not self.second_build:
            return "no second build: tools/dev build starlingd_next"
        return None

    # ---- a step -------------------------------------------------------------------------------
    def begin(self, step):
        self._counters = self.field.fault_counters()
        for fault in step.faults:
            victims = self._choose(fault.who, fault.spared)
            self.recorder.event("begin", fault=fault.kind, nodes=victims, text=str(fault))
            self.evidence.setdefault(fault.kind, 0)
            generator = getattr(self, "_" + fault.kind)(victims, **dict(fault.arguments))
            self._active.append((fault, victims, generator))
            next(generator)

    def _choose(self, who, spared=0):
        nodes = self.field.nodes[spared:]
        count = math.ceil(who * len(nodes)) if isinstance(who, float) else who
        return sorted(self.dice.sample(nodes, min(count, len(nodes))))

    def tick(self):
        for _, _, generator in self._active:
            generator.send(True)

    def end(self):
        """Ends all faults and waits until the nodes are ready. Returns the seconds to add to the convergence limit."""
        extra = 0.0
        self.field.heal()
        for fault, victims, generator in self._active:
            with contextlib.suppress(StopIteration):
                while True:  # Some have more to do before they can end.
                    generator.send(False)
            more = ANEW.get(fault.kind, 0)
            self.recorder.event("end", fault=fault.kind, nodes=victims, extra=more)
            extra = max(extra, more)
        for kind, count in self._effects().items():
            self.evidence[kind] += count
        self._active = []
        return extra

    def _effects(self):
        """{kind: how often it has hit} for the faults of this step."""
        now, effects = self.field.fault_counters(), {}
        for fault, _, _ in self._active:
            needs = NEEDS[fault.kind] + (("reorder",) if dict(fault.arguments).get("reorder_ratio") else ())
            effects[fault.kind] = int(min(now[need] - self._counters[need] for need in needs))
        return effects

    def may_end(self):
        """Whether the faults that have to wait for something have had an effect."""
        return not self._to_forget and all(count for kind, count in self._effects().items() if NEEDS[kind][0] in ON_PACKETS)

    @property
    def faults_on(self):
        return [fault.kind for fault, _, _ in self._active]

    # ---- network ------------------------------------------------------------------------------
    def _others(self, victims):
        return [node for node in self.field.nodes if node not in victims]

    def _apart(self, group, others):
        self._drop(group, others)
        self._drop(others, group)

    def _drop(self, sources, destinations):
        for destination in destinations:
            self.field.partition(sources, destination)

    def _halves(self, _):
        group = self._choose(0.4)
        self._apart(group, self._others(group))
        yield from until_over()

    def _one_way(self, victims, back=False):
        """No node receives from the victim; with `back`, the victim receives from no node."""
        others = self._others(victims)
        self._drop(*((others, victims) if back else (victims, others)))
        yield from until_over()

    def _isolate(self, victims):
        self._apart(victims, self._others(victims))
        yield from until_over()

    def _bridge(self, victims):
        """Only the victims connect the two halves."""
        nodes = self._others(victims)
        self._apart(nodes[:len(nodes) // 2], nodes[len(nodes) // 2:])
        yield from until_over()

    def _ring(self, _):
        nodes = self.dice.sample(self.field.nodes, len(self.field.nodes))
        for at, node in enumerate(nodes):
            self.field.partition(self._others([nodes[at - 1], node, nodes[(at + 1) % len(nodes)]]), node)
        yield from until_over()

    def _flap(self, victims):
        is_partitioned, until = False, 0.0
        while (yield):
            if time.monotonic() < until:
                continue
            if is_partitioned:
                self.field.heal()
            else:
                self._apart(victims, self._others(victims))
            is_partitioned = not is_partitioned
            until = time.monotonic() + (FLAP_DOWN if is_partitioned else FLAP_UP)

    def _slow(self, victims, kbit):
        for victim in victims:
            self.field.rate(victim, kbit)
        yield from until_over()

    def _loss(self, victims, ratio):
        for victim in victims:
            self.field.loss(victim, ratio)
        yield from until_over()

    def _delay(self, victims, ms, jitter_ms=0, reorder_ratio=0.0):
        for victim in victims:
            self.field.delay(victim, ms, jitter_ms, reorder_ratio)
        yield from until_over()

    # ---- processes ----------------------------------------------------------------------------
    def _take_down(self, nodes, how=signal.SIGKILL):
        self.down |= set(nodes)
        for node in nodes:
            self.field.kill(node, how)

    def _bring_up(self, nodes):
        """Starts stopped nodes and waits until all are ready. A node that does not become ready counts as died."""
        for node in nodes:
            if not self.field.is_running(node):
                self.field.start_node(node, wait=False)
        for node in nodes:
            try:
                self.field.wait_ready(node)
                self.down.discard(node)
            except HarnessError as error:
                self.recorder.event("died", nodes=[node], text=f"not ready after its start: …{str(error)[-600:]}")

    def _kill(self, victims):
        self._take_down(victims)
        yield from until_over()
        self._bring_up(victims)

    def _storm(self, victims):
        due = 0.0
        self.down |= set(victims)
        while (yield):
            if time.monotonic() < due:
                continue
            for victim in self.dice.sample(victims, len(victims)):
                self.field.kill(victim)
            for victim in victims:
                self.field.start_node(victim, wait=False)
            due = time.monotonic() + STORM_PERIOD
        self._bring_up(victims)

    def _pause(self, victims):
        self.down |= set(victims)
        for victim in victims:
            self.field.pause(victim)
        yield from until_over()
        for victim in victims:
            self.field.resume(victim)
        self.down -= set(victims)

    def _upgrade(self, victims):
        """Changes one node after the other to the second build, and at the end back to the first."""
        yield from self._install(victims, self.second_build)
        yield from self._install(victims, self.first_build)
        yield from until_over()

    def _roll_out(self, victims):
        """Changes one node after the other to the second build, permanently."""
        yield from self._install(victims, self.second_build)
        yield from until_over()

    def _install(self, victims, build):
        for victim in victims:
            self.down.add(victim)
            self.field.upgrade(victim, build)
            self.down.discard(victim)
            yield

    def _clock(self, victims, ms):
        for victim in victims:
            self.field.clock(victim, ms)
        yield from until_over()
        for victim in victims:
            self.field.clock(victim, 0)

    # ---- disks and identities -----------------------------------------------------------------
    def _disk_full(self, victims):
        for victim in victims:
            self.field.fill_disk(victim)
        yield from until_over()
        for victim in victims:
            self.field.free_disk(victim)
        self._bring_up(victims)  # As a supervisor would, if it has ended.

    def _wipe(self, victims):
        self._take_down(victims)
        for victim in victims:
            self.field.wipe(victim)
            self.recorder.event("destroyed", nodes=[victim])
        yield from until_over()
        self._bring_up(victims)

    def _put_back(self, victims):
        since = self.recorder.now()
        tokens = {victim: self.field.copy_data(victim) for victim in victims}
        yield from until_over()
        self._take_down(victims)
        for victim, token in tokens.items():
            self.field.put_back(victim, token)
            self.recorder.event("destroyed", nodes=[victim], since=since)
        self._bring_up(victims)

    def _clone(self, victims):
        """One host gets a copy of the other's disk. Both run, and both have clients."""
        original, copy = self.dice.sample(victims, 2)
        self._take_down([copy])
        self.field.put_back(copy, self.field.copy_data(original))
        self.recorder.event("destroyed", nodes=[copy], text=f"now a copy of {original}")
        self._bring_up([copy])
        yield from until_over()

    def _corrupt_sst(self, victims):
        self._take_down(victims, signal.SIGTERM)
        for victim in victims:
            try:
                self.field.corrupt_sst(victim)
            except HarnessError:  # No table file yet: a start writes the log into one.
                self.field.start_node(victim)
                self.field.kill(victim)
                self.field.corrupt_sst(victim)
            self.recorder.event("destroyed", nodes=[victim])
        yield from until_over()
        self._bring_up(victims)
        for victim in victims:
            status = json.loads(self.field.ask(victim, "STATUS"))
            if status["roster_members"] == 1:
                self.recorder.event("alone", nodes=[victim], text="it has left its cluster after the salvage")

    # ---- with commands ------------------------------------------------------------------------
    def _starling(self, node, command, *words):
        """Runs a command of `starling`, and records its output."""
        done = self.field.cli(node, *command.split(), *words)
        self.recorder.event("note", nodes=[node], text=f"starling {command}: {done.returncode} {(done.stdout + done.stderr)[:400]}")
        return done

    def _members(self, node):
        return [member for member in json.loads(self.field.ask(node, "MEMBERS"))["members"] if member["in_roster"]]

    def _forget(self, victims, expel=False):
        """Isolates a node, whose clients go on writing. A member forgets it. After the heal it joins with its data."""
        others = self._others(victims)
        asked = self.dice.choice(others)
        self._to_forget = [self.field.status(victim)["id"] for victim in victims]
        self._apart(victims, others)
        while (yield):
            for member in self._members(asked) if self._to_forget else []:
                if member["id"] in self._to_forget and member["state"] == "dead":
                    if self._starling(asked, "cluster forget", member["id"], "--yes", *(["--expel"] if expel else [])).returncode == 0:
                        self._to_forget.remove(member["id"])
        self.recorder.event("joining", fault="forget", nodes=victims)
        self._join(victims, asked)

    def _restore(self, victims):
        """A backup, later the loss of the disk, and the backup put where it was."""
        since = self.recorder.now()
        folders = {victim: f"{self.field.cluster[victim].data_dir}-backup-{int(since)}" for victim in victims}
        for victim, folder in folders.items():
            self._starling(victim, "backup create", folder)
        yield from until_over()
        self._take_down(victims, signal.SIGTERM)
        for victim, folder in folders.items():
            self.field.restore(victim, folder)
            self.recorder.event("destroyed", nodes=[victim], since=since)
        self._bring_up(victims)
        self._join(victims)  # A backup does not contain the node's key.

    def _join(self, nodes, inviter=None):
        for node in nodes:
            line = self.field.ask(inviter, "INVITE").decode() if inviter else self.field.invitation(node)
            if "of that cluster already" in self._starling(node, "join", line, "--keep-data", "--yes").stdout:
                self.recorder.event("ignored", nodes=[node], text="join has changed nothing")
            self.field.wait_ready(node)

    # ---- what an operator does after a fault --------------------------------------------------
    def tidy_up(self, since):
        """Empties the rescue lists, and forgets the ids that no node uses any more: they would hold back all purges."""
        statuses = {node: json.loads(self.field.ask(node, "STATUS")) for node in self.field.nodes}
        for node, status in statuses.items():
            if status["rescued_records"]:
                self.recorder.event("rescued", nodes=[node], since=since, records=list(self._rescued(node)))
                self._starling(node, "conflicts rescue discard", "--all", "--yes")
        self.forget_unused_ids()

    def forget_unused_ids(self):
        asked, in_use = self.field.nodes[0], {json.loads(self.field.ask(node, "STATUS"))["id"] for node in self.field.nodes}
        for member in self._members(asked):
            if member["id"] not in in_use and member["state"] in ("dead", "left"):
                self._starling(asked, "cluster forget", member["id"], "--yes")

    def _rescued(self, node):
        *entries, summary = map(json.loads, self.field.ask(node, "RESCUE", "LIST", "COUNT", 10_000))
        if summary["shown"] < summary["left"]:
            raise HarnessError(f"the rescue list of {node} is too long: {summary}")
        # Clients cannot tell which item or entry a label names, so it stands for its key.
        return ([entry["key"], "" if entry.get("key_type") in ("list", "stream") else entry.get("element", "")] for entry in entries)
