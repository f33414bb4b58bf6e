"""Injects the faults of a plan, ends them, and counts their effects.

Each fault is a generator. The code before its first `yield` begins the fault. Each `yield` returns True when some time
has passed, and False when the fault must end; the code after that ends it. Partitions, loss, delay and rate need no code to
end them: field.heal() does.
"""
import contextlib
import json
import math
import pathlib
import re
import shutil
import signal
import time

from field import FieldError

# The faults of the field, and the commands of `starling`, that each fault needs.
NEEDS = {
    "halves": ("partition",), "one_way": ("partition",), "isolate": ("partition",), "bridge": ("partition",), "ring": ("partition",), "flap": ("partition",),
    "slow": ("rate",), "loss": ("loss",), "delay": ("delay",),
    "kill": ("kill",), "storm": ("kill",), "pause": ("pause",), "clock": ("clock",), "disk_full": ("fill_disk",),
    "wipe": ("wipe",), "put_back": ("put_back",), "clone": ("clone",), "corrupt_sst": ("corrupt_sst",),
    "upgrade": ("upgrade",), "forget": ("partition",), "restore": ("wipe",),
}
COMMANDS = {"forget": ("forget",), "restore": ("backup", "restore")}
# Seconds for a node to notice that it must give up its id, and to restart.
ANEW = dict.fromkeys(("put_back", "restore", "clone", "forget"), 5.0)
READY_WITHIN = 60  # Seconds after a start.
ASIDE_WITHIN = 6  # Seconds after its return until its unknown records are on the rescue list.
REJOINED_WITHIN = 20  # Seconds after the heal, for a node that was forgotten.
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
        self.clones = []
        self.evidence = recorder.history.evidence
        self.joined_late = lambda node: None  # Called for each node that a fault adds.
        self._active = []  # [fault, victims, generator]
        self._counters = {}
        self._commands = None  # The commands of `starling`; read on first use.

    # ---- what can be done ---------------------------------------------------------------------
    def why_not(self, kind):
        """None if the fault is available here, else the reason in a few words."""
        for need in NEEDS[kind]:
            if self.field.how(need) is None:
                return f"{need}: {self.field.why_not(need)}"
        for command in COMMANDS.get(kind, ()):
            if reason := self.why_not_command(command):
                return reason
        if kind == "upgrade" and not self.second_build:
            return "no second build: tools/dev build starlingd_next"
        return None

    def why_not_command(self, command):
        return None if self._has_command(command) else f"starling {command} is not available"

    def _has_command(self, command):
        if self._commands is None:
            self._commands = re.findall(r"^  (\w+)", self.field.cli(self.field.nodes[0], "--help").stdout, re.M)
        return command in self._commands

    # ---- a step -------------------------------------------------------------------------------
    def begin(self, step):
        """Begins the available faults of a step; returns their kinds."""
        self._counters = self.field.fault_counters()
        for fault in step.faults:
            if self.why_not(fault.kind):
                continue
            victims = self._choose(fault.who)
            self.recorder.event("begin", fault=fault.kind, nodes=victims, text=str(fault))
            self.evidence.setdefault(fault.kind, 0)
            generator = getattr(self, "_" + fault.kind)(victims, **dict(fault.arguments))
            self._active.append((fault, victims, generator))
            next(generator)
        return [fault.kind for fault, _, _ in self._active]

    def _choose(self, who):
        nodes = [node for node in self.field.nodes if node not in self.clones]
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
            more = abs(dict(fault.arguments).get("ms", 0)) / 1000 + 1 if fault.kind == "clock" else ANEW.get(fault.kind, 0)
            self.recorder.event("end", fault=fault.kind, nodes=victims, extra=more)
            extra = max(extra, more)
        self._count()
        self._active = []
        return extra

    def _count(self):
        now = self.field.fault_counters()
        for fault, _, _ in self._active:
            needs = NEEDS[fault.kind][-1:] + (("reorder",) if dict(fault.arguments).get("reorder_ratio") else ())
            if fault.kind not in COMMANDS:
                self.evidence[fault.kind] += int(min(now.get(need, 0) - self._counters.get(need, 0) for need in needs))

    @property
    def faults_on(self):
        return [fault.kind for fault, _, _ in self._active]

    # ---- network ------------------------------------------------------------------------------
    def _others(self, victims):
        return [node for node in self.field.nodes if node not in victims]

    def _apart(self, group, others):
        for a in group:
            for b in others:
                self.field.partition(a, b)
                self.field.partition(b, a)

    def _halves(self, _):
        group = self._choose(0.4)
        self._apart(group, self._others(group))
        yield from until_over()

    def _one_way(self, victims, back=False):
        """No node receives from the victim; with `back`, the victim receives from no node."""
        for victim in victims:
            for other in self._others(victims):
                self.field.partition(*((other, victim) if back else (victim, other)))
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
        for i, a in enumerate(nodes):
            for j, b in enumerate(nodes):
                if (i - j) % len(nodes) not in (0, 1, len(nodes) - 1):
                    self.field.partition(a, b)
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
                self.field.wait_ready(node, READY_WITHIN)
                self.down.discard(node)
            except FieldError as error:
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
        for build in (self.second_build, self.first_build):
            for victim in victims:
                self.down.add(victim)
                self.field.upgrade(victim, build)
                self.down.discard(victim)
                yield
        yield from until_over()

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
        for victim in victims:
            name = f"edge-{chr(ord('x') + len(self.clones))}"
            self.field.clone(victim, name)
            self.clones.append(name)
            self._bring_up([name])
            self.joined_late(name)
        yield from until_over()

    def _corrupt_sst(self, victims):
        self._take_down(victims, signal.SIGTERM)
        for victim in victims:
            try:
                self.field.corrupt_sst(victim)
            except FieldError:  # No table file yet: a start writes the log into one.
                self.field.start_node(victim)
                self.field.kill(victim)
                self.field.corrupt_sst(victim)
            self.recorder.event("destroyed", nodes=[victim])
        yield from until_over()
        self._bring_up(victims)

    # ---- with commands ------------------------------------------------------------------------
    def _starling(self, kind, node, *words):
        """Runs a command of `starling` as part of a fault, and counts it if it succeeds."""
        done = self.field.cli(node, *words)
        self.recorder.event("note", fault=kind, nodes=[node],
                            text=f"starling {' '.join(map(str, words))}: {done.returncode} {(done.stdout + done.stderr)[:400]}")
        if done.returncode == 0:
            self.evidence[kind] += 1
        return done

    def _forget(self, victims):
        """Stops a node, lets another node forget it, and starts it again."""
        since = self.recorder.now()
        others = self._others(victims)
        self._apart(victims, others)
        began, is_forgotten = time.monotonic(), False
        while (yield):
            if not is_forgotten and time.monotonic() > began + 10:
                is_forgotten = True
                for victim in victims:
                    self._starling("forget", others[0], "forget", victim, "--expel", "--yes")
        for victim in victims:
            self._let_rejoin(victim)
            self.field.wait_ready(victim, READY_WITHIN)
            if self._has_command("rescue"):
                time.sleep(ASIDE_WITHIN)
                self._starling("forget", victim, "rescue", "list")
                self._starling("forget", victim, "rescue", "apply", "--all", "--yes")
            self.recorder.event("floating", nodes=[victim], since=since)

    def forget_former(self):
        """What the operator types whom each node that comes back under a new id tells so: else the dead ids
        hold the horizon back, and when each node has come back once, none is left that is current."""
        asked = next((node for node in self.field.nodes if node not in self.down), None)
        if asked is None or not self._has_command("forget"):
            return
        done = self.field.cli(asked, "members", "--json")
        members = json.loads(done.stdout)["members"] if done.returncode == 0 else []
        alive = {member["name"] for member in members if member["in_roster"] and member["state"] == "alive"}
        for member in members:
            if member["in_roster"] and member["state"] == "dead" and member["name"] in alive:
                done = self.field.cli(asked, "forget", member["id"], "--yes")
                self.recorder.event("note", nodes=[asked], text=f"forget {member['name']} {member['id']}: {done.returncode}")

    def _let_rejoin(self, node):
        """Invites the node that was forgotten, and waits until it goes on under a new id."""
        before, until = self.field.status(node)["id"], time.monotonic() + REJOINED_WITHIN
        self.field.cli(node, "join", self.field.invitation(node), "--keep-data")
        while time.monotonic() < until:
            with contextlib.suppress(FieldError):
                if self.field.status(node)["id"] != before:
                    self.recorder.event("note", fault="forget", nodes=[node], text="goes on under a new id")
                    return
            time.sleep(0.2)
        self.recorder.event("note", fault="forget", nodes=[node], text=f"still {before} {REJOINED_WITHIN} s after the heal")

    def _restore(self, victims):
        """A backup, later the loss of the disk, and the backup put where it was."""
        since = self.recorder.now()
        folders = {}
        for victim in victims:
            folders[victim] = f"{self.field.data_dir(victim).rstrip('/')}-backup-{int(since)}"
            self._starling("restore", victim, "backup", folders[victim])
        yield from until_over()
        self._take_down(victims, signal.SIGTERM)
        for victim, folder in folders.items():
            self.field.wipe(victim)
            self._restore_offline(victim, folder)
            self.recorder.event("destroyed", nodes=[victim], since=since)
        self._bring_up(victims)
        for victim in victims:  # A backup does not contain the node's key.
            self.field.cli(victim, "join", self.field.invitation(victim), "--keep-data")

    def _restore_offline(self, node, folder):
        """On the node's host, which sees the field's folder; who owned the data directory owns what is in it."""
        data, programs = self.field.data_dir(node), pathlib.Path(self.field.folder) / "programs"
        if not programs.exists():
            programs.mkdir()
            for name in ("starling", "starlingd"):  # The one asks the other.
                shutil.copy(self.first_build / name, programs)
        self.field.run(node, "env", f"PATH={programs}:/usr/sbin:/usr/bin:/sbin:/bin", "starling", "restore", folder,
                       "--data-dir", data)
        self.field.run(node, "chown", "-R", f"--reference={data}", data)
        self.evidence["restore"] += 1
