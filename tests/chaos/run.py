"""One run of one plan: nodes, clients, faults, a quiet phase, final states, verdict. Writes to build/chaos/."""
import contextlib
import math
import pathlib
import random
import shutil
import sys
import time

import checker
import history as histories
import picture
import report as reports
from clients import Clients, Load, read_all
from field import FieldError, open_field
from nemesis import Nemesis
from resp import ReplyError
from watch import Watcher

CALM = 2.0  # Seconds of load between convergence and the next fault.
CONVERGED_MAX = 45.0  # Longest wait for convergence, in seconds; far above any limit.
REST = 5.0  # Seconds of observation after the last write, when all nodes are equal.
TICK = 0.1
TELL_EVERY = 10.0  # Seconds between progress lines when stderr is not a terminal.


class NotAvailable(Exception):
    """No fault of the plan is available here; the text says why."""


class Run:
    def __init__(self, plan, options):
        """`options`: seed, nodes, rate, minutes or None, field, bin_folder, second_build, folder, is_quiet."""
        self.plan, self.options = plan, options
        self.dice = random.Random(options.seed)
        self.folder = pathlib.Path(options.folder)
        self.skipped = {}  # Fault of the plan -> why it is not available.
        self.clients = self.watcher = self.nemesis = self.recorder = self.field = None
        self.next_told, self.next_rss, self.operations_told = 0.0, 0.0, (0.0, 0)
        self.dead = set()

    def go(self):
        """The report. NotAvailable, or FieldError where the nodes cannot even be started."""
        shutil.rmtree(self.folder, ignore_errors=True)
        self.folder.mkdir(parents=True)
        clocks = any(fault.kind == "clock" for step in self.plan.steps for fault in step.faults)
        with open_field(self.options.field, self.folder / "field", self.options.bin_folder) as self.field:
            try:
                self.field.start(self.options.nodes, {"*": dict(self.plan.settings)}, clocks=clocks,
                                 disk_mib=self.plan.disk_mib)
                try:
                    self._play()
                except FieldError as error:
                    if self.recorder is None:
                        raise
                    self.recorder.event("trouble", text=str(error))  # What was seen until now is kept, and judged.
                report = checker.check(self.recorder.history)
                reports.note_run(report, self)
                self._ask_why(report)
            finally:
                self._keep_logs()
        histories.save(self.recorder.history, self.folder / "history.jsonl")
        (self.folder / "report.html").write_text(picture.page(report))
        return report

    def _keep_logs(self):
        for node in self.field.nodes:
            with contextlib.suppress(FieldError, OSError):
                (self.folder / f"{node}.log").write_text(self.field.log(node))

    def _ask_why(self, report):
        """Asks the running nodes what each holds for the first keys with a violation."""
        keys = list(dict.fromkeys(finding.key for finding in report.findings if finding.key))[:5]
        for key in keys if self.nemesis.why_not_command("why") is None else []:
            for node in self.field.nodes:
                done = self.field.cli(node, "why", key)
                with open(self.folder / "why.txt", "a") as file:
                    print(f"--- {key} on {node}\n{done.stdout}{done.stderr}", file=file)

    # ---- the play -----------------------------------------------------------------------------
    def _play(self):
        nodes = list(self.field.nodes)
        self.recorder = histories.Recorder(self.options.seed, self.plan.name, nodes, 0.5 + self.plan.clock_step)
        self.nemesis = Nemesis(self.field, self.recorder, self.dice, (self.options.bin_folder, self.options.second_build))
        steps = self._possible_steps()
        self.watcher = Watcher(self.recorder, self.field, nodes)
        self.nemesis.joined_late = self._add_node
        load = Load(rate=self.options.rate, large=self.plan.large)
        try:
            self._until(lambda: self.watcher.equal_cut(nodes), CONVERGED_MAX)
            self.clients = Clients(self.recorder, self.field, nodes, load)
            self._for(self.plan.warm)
            for step in self._in_order(steps):
                self._step(step)
            self.clients.stop()
            self._rest(load)
        finally:
            if self.clients:
                with contextlib.suppress(Exception):  # Told already by the stop above, or of no interest any more.
                    self.clients.stop()
            self.watcher.stop()
            self._tell_end()

    def _add_node(self, node):
        self.recorder.history.nodes.append(node)
        self.watcher.add(node)

    def _possible_steps(self):
        possible = []
        for step in self.plan.steps:
            reasons = {fault.kind: self.nemesis.why_not(fault.kind) for fault in step.faults}
            self.skipped.update({kind: reason for kind, reason in reasons.items() if reason})
            if not all(reasons.values()):
                possible.append(step)
        if not possible:
            raise NotAvailable("; ".join(f"{kind}: {why}" for kind, why in self.skipped.items()))
        return possible

    def _in_order(self, steps):
        """The steps of the plan, once or repeated for the requested time; for a walk, random steps."""
        minutes = self.options.minutes or (5 if self.plan.walk else None)
        until = self.recorder.now() + minutes * 60 if minutes else None
        while True:
            for step in ([self.dice.choice(steps)] if self.plan.walk else steps):
                yield step
                if until and self.recorder.now() >= until:
                    return
            if not until:
                return

    def _step(self, step):
        began = self.recorder.now()
        self.nemesis.begin(step)
        self._for(step.seconds)
        extra = self.nemesis.end()
        all_over = any(fault.kind in ("wipe", "corrupt_sst") for fault in step.faults)
        healed = self.recorder.event("healed", fault=str(step), extra=extra + self.plan.extra_time,
                                     backlog=self.recorder.keys_written(0.0 if all_over else began))
        covered = math.ceil(self.recorder.history.began_unix + healed.at)
        if self._until(lambda: self.watcher.equal_cut(self.recorder.history.nodes) >= covered, CONVERGED_MAX + extra):
            self.nemesis.forget_former()
        self._for(CALM)

    def _rest(self, load):
        """After the last write: waits until all nodes are equal and all expiring keys expired, reads every key on every
        node, then watches for activity."""
        stopped = math.ceil(time.time()) + 1
        self._until(lambda: self.watcher.equal_cut(self.recorder.history.nodes) >= stopped, CONVERGED_MAX)
        self._for(load.ttl + min(self.recorder.history.clock_bound, 1.0))
        for node in self.recorder.history.nodes:
            try:
                self.recorder.history.finals[node] = read_all(
                    self.options.seed, self.field.endpoint(node), self.clients.all_keys)
            except (OSError, ReplyError) as error:
                self.recorder.event("note", nodes=[node], text=f"not read in the end: {error}")
        self._until(lambda: not self.watcher.sessions_open(), 10)
        self.recorder.event("quiet")
        self._for(REST)

    # ---- time ---------------------------------------------------------------------------------
    def _for(self, seconds):
        self._until(lambda: False, seconds)

    def _until(self, condition, seconds):
        """Whether the condition became true in time. Meanwhile advances the faults, checks the nodes, prints progress."""
        until = time.monotonic() + seconds
        while not (reached := condition()) and time.monotonic() < until:
            time.sleep(TICK)
            self.nemesis.tick()
            self._look_after()
            self._tell()
        return bool(reached)

    def _look_after(self):
        """Records and restarts nodes that died by themselves, so that the run can continue; reads their memory use."""
        if time.monotonic() < self.next_rss:
            return
        self.next_rss = time.monotonic() + 1.0
        for node in self.field.nodes:
            if node in self.nemesis.down or node in self.dead:
                continue
            if self.field.is_running(node):
                with contextlib.suppress(FieldError):
                    self.watcher.rss_of[node] = self.field.rss(node)
                continue
            tail = "\n".join(self.field.log(node).splitlines()[-8:])
            self.recorder.event("died", nodes=[node], text=f"it was not killed by a fault; its log ends with\n{tail}")
            self.dead.add(node)  # Reported once for each node.
            with contextlib.suppress(FieldError):
                self.field.start_node(node, wait=False)

    # ---- telling ------------------------------------------------------------------------------
    def _tell(self):
        is_live = sys.stderr.isatty()
        if self.options.is_quiet or time.monotonic() < self.next_told:
            return
        self.next_told = time.monotonic() + (0.25 if is_live else TELL_EVERY)
        line = self._line()
        print(f"\r\033[K{line[:150]}" if is_live else line, end="" if is_live else "\n", file=sys.stderr, flush=True)

    def _line(self):
        now, count = self.recorder.now(), len(self.recorder.history.operations)
        then, before = self.operations_told
        self.operations_told = now, count
        nodes = " ".join(f"{node.removeprefix('edge-')}:{f'{lag}s{more:+d}' if up else 'down'}"
                         for node, (up, lag, more) in self.watcher.picture().items())
        return (f"{int(now) // 60}:{int(now) % 60:02d}  {'+'.join(self.nemesis.faults_on) or 'well':<14} "
                f"{(count - before) / max(now - then, 0.01):5.0f} ops/s  behind, keys: {nodes}")

    def _tell_end(self):
        if not self.options.is_quiet and sys.stderr.isatty():
            print("\r\033[K", end="", file=sys.stderr, flush=True)
