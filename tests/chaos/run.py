"""One run of one plan: nodes, clients, faults, a quiet phase, final states, verdict. Writes to build/chaos/."""
import concurrent.futures
import contextlib
import math
import pathlib
import random
import re
import signal
import sys
import time

import ageing
import applications
import checker
import health
import history as histories
import picture
import report as reports
import workloads
from clients import Clients
from field import TIMEOUT, Field
from nemesis import Nemesis
from resp import ReplyError
from support import HarnessError
from watch import Watcher

CALM = 1.0  # Seconds of load between convergence and the next fault.
SANITIZER_REPORT = re.compile(r"^.*(?:(?:ERROR|WARNING|FATAL): \w+Sanitizer|: runtime error: ).*$", re.M)
METER_EVERY = 2.0
WINDOW = 30 * 86_400  # The default of keep_deletes, in seconds.
SKIP_EVERY = 60.0  # Seconds between skips of the window, at least. Purging takes about that long.
FAST_TICK, FAST_PAUSE = 0.1, 0.004  # Seconds skipped and seconds waited, as in month/fleet.py.
TICK = 0.2
TELL_EVERY = 10.0  # Seconds between progress lines when stderr is not a terminal.


class NotAvailable(Exception):
    """A fault of the plan is not available here; the text says why."""


def steps_of(plan, dice, seconds):
    """The steps of the plan, once or repeated for the requested time. A walk shuffles them for each round."""
    until = time.monotonic() + seconds if seconds else None
    while True:
        for step in dice.sample(plan.steps, len(plan.steps)) if plan.walk else plan.steps:
            yield step
            if until and time.monotonic() >= until:
                return
        if not until:
            return


class Run:
    def __init__(self, plan, options, nemesis_class=Nemesis):
        """`options`: seed, nodes, rate, minutes or None, field, bin_folder, second_build, folder, sanitized, quiet."""
        self.plan, self.options, self.nemesis_class = plan, options, nemesis_class
        self.dice = random.Random(options.seed)
        self.folder = pathlib.Path(options.folder)
        self.clients = self.watcher = self.nemesis = self.recorder = self.field = None
        self.next_told, self.next_look, self.operations_told = 0.0, 0.0, (0.0, 0)
        self.dead = set()
        self.next_skip = 0.0

    def go(self, field=None):
        """The report. NotAvailable, or HarnessError where the nodes cannot even be started.
        `field` replaces the one that the options name."""
        can_skip = not self.options.sanitized
        if "clock" in self.plan.kinds and not can_skip:
            raise NotAvailable("a sanitizer does not work with a preloaded clock")
        window = {} if can_skip else {"keep_deletes": "5s"}
        with field or Field(self.options.field, self.folder / "field", self.options.bin_folder) as self.field:
            try:
                self.field.start(self.options.nodes, window | dict(self.plan.settings), clocks=can_skip, disk_mib=self.plan.disk_mib)
                try:
                    self._play()
                except HarnessError as error:
                    if self.recorder is None:
                        raise
                    self.recorder.event("failure", text=str(error))  # What was seen until now is kept, and judged.
                if self.options.sanitized:
                    self._ask_sanitizers()
                for node, text in self.field.crashes():
                    self.recorder.event("died", nodes=[node], text=text)
                histories.save(self.recorder.history, self.folder / "history.jsonl")
                report = checker.check(self.recorder.history)
                reports.note_run(report, self)
                self._ask_why(report)
            finally:
                self._keep_logs()
        (self.folder / "report.html").write_text(picture.page(report))
        return report

    def _ask_sanitizers(self):
        for node in self.field.nodes:
            self.field.kill(node, signal.SIGTERM)  # Leaks are reported at the exit.
            for line in SANITIZER_REPORT.findall(self.field.log(node)):
                self.recorder.event("sanitizer", nodes=[node], text=line)

    def _keep_logs(self):
        for node in self.field.nodes:
            with contextlib.suppress(HarnessError, OSError):
                (self.folder / f"{node}.log").write_text(self.field.log(node))

    def _ask_why(self, report):
        """Asks the running nodes what each holds for the first keys with a violation."""
        keys = list(dict.fromkeys(finding.key for finding in report.findings if finding.key))[:5]
        for key in keys:
            for node in self.field.nodes:
                done = self.field.cli(node, "why", key)
                with open(self.folder / "why.txt", "a") as file:
                    print(f"--- {key} on {node}\n{done.stdout}{done.stderr}", file=file)

    # ---- the play -----------------------------------------------------------------------------
    def _play(self):
        options, nodes = self.options, list(self.field.nodes)
        self.recorder = histories.Recorder(histories.History(
            options.seed, self.plan.name, nodes, 0.5 + self.plan.clock_step,
            is_timed=self.plan.is_timed and not options.sanitized, is_sanitized=options.sanitized))
        self.nemesis = self.nemesis_class(self.field, self.recorder, self.dice, (options.bin_folder, options.second_build))
        if reasons := [f"{kind}: {why}" for kind in self.plan.kinds if (why := self.nemesis.why_not(kind))]:
            raise NotAvailable("; ".join(reasons))
        self.watcher = Watcher(self.recorder, self.field, nodes)
        try:
            self._require(self._is_equal_from_now(), "the new nodes are equal")
            if self.plan.application_minutes:
                self._play_applications(60 * (options.minutes or self.plan.application_minutes))
            else:
                self._play_workloads()
            self._watch_quiet()
        finally:
            if self.clients:
                self.clients.stopping.set()
            self.watcher.stop()
            self._tell_end()

    def _play_workloads(self):
        mix = workloads.mix(self.recorder.history, self.plan.large)
        self.clients = Clients(self.recorder, self.field, mix, self.options.rate)
        self._warm_up()
        for step in steps_of(self.plan, self.dice, 60 * (self.options.minutes or 0)):
            self._step(step)
        self.clients.stop()
        self._read_finals()

    def _play_applications(self, seconds):
        calm, records = min(60, seconds / 5), max(sample.root_count for sample in self.watcher.last())
        self.clients = Clients(self.recorder, self.field, applications.mix(self.recorder.history), self.options.rate)
        self._warm_up()
        self._meter("first", calm)
        for step in steps_of(self.plan, self.dice, seconds - 2 * calm):
            self._step(step)
        self._meter("last", calm)
        self.clients.stop()
        self._read_finals()
        self._drain(records)

    def _warm_up(self):
        """Ages the first deletes, so that they are purged during the rest of the warm-up, or else during the first faults."""
        self._for(CALM)
        self._skip_window_if_due()
        self._for(self.plan.warm - CALM)

    def _meter(self, phase, seconds):
        for _ in range(1 + math.ceil(seconds / METER_EVERY)):
            for node in self.field.nodes:
                with contextlib.suppress(OSError, ReplyError), self.field.connect(node, TIMEOUT) as connection:
                    costs = ageing.read_meter(connection)
                    self.recorder.event("meter", nodes=[node], text=phase, records=[self.clients.calls_to(node), *costs])
            self._for(METER_EVERY)

    def _drain(self, records):
        """Deletes the keys that have no TTL. Then the nodes must return to the number of records with which they began."""
        with contextlib.suppress(OSError, ReplyError), self.field.connect(self.field.nodes[0], TIMEOUT) as connection:
            connection.command("DEL", *applications.lasting_keys(self.clients.mix))
        self._purge_everything()

        def not_empty():
            return [sample for sample in self.watcher.last() if not sample.root or sample.root_count > records]

        if not self._until(lambda: not not_empty(), TIMEOUT):
            for sample in not_empty():
                self.recorder.event("left over", nodes=[sample.node], text=str(sample.root_count - records))

    def _step(self, step):
        began = self.recorder.now()
        self.nemesis.begin(step)
        if step.outlasts_window:
            self._require(self.nemesis.may_end, f"{step} has an effect")
            self._skip_window()
        self._for(step.seconds)
        if step.must_progress:
            self._await_progress(step)
        self._require(self.nemesis.may_end, f"{step} has an effect")
        extra = self.nemesis.end()
        all_over = any(fault.kind in ("wipe", "corrupt_sst") for fault in step.faults)
        healed = self.recorder.event("healed", fault=str(step), extra=extra,
                                     backlog=self.recorder.keys_written(0.0 if all_over else began))
        has_equal_roots = self._is_equal_from_now()

        def is_equal():
            # The checker has the last word: the lead of a restarted node's time may not have been sampled yet.
            return has_equal_roots() and health.converged_at(self.recorder.history.agreements(), healed.at) != histories.NEVER

        if not self._until(is_equal, health.time_limit(healed)):
            self.recorder.event("paused")  # Shows whether it is the writes that keep the nodes apart.
            self.clients.may_write = False
            self._require(is_equal, f"the nodes are equal after {step}")
            self.clients.may_write = True
        self._require(lambda: self._try_tidy_up(began), "all nodes answer the operator")
        self._skip_window_if_due()
        self._for(CALM)

    def _await_progress(self, step):
        """While the faults last, each node must find all others equal, and the horizon must pass this moment."""
        began = self.recorder.unix_now()
        self._skip_window()
        until = time.monotonic() + health.PURGED_WITHIN
        words = ("check", "--all", "--within", f"{health.CHECKED_WITHIN}s")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            checks = {node: pool.submit(self.field.cli, node, *words, timeout=2 * health.CHECKED_WITHIN) for node in self.field.nodes}
        for node, check in checks.items():
            if (done := check.result()).returncode:
                self.recorder.event("stalled", fault=str(step), text=f"check on {node}: {done.stdout.strip()}")
        if not self._until(lambda: self._has_horizon_passed(began), until - time.monotonic()):
            self.recorder.event("stalled", fault=str(step), text=f"no delete was purged within {health.PURGED_WITHIN:g} s")

    def _has_horizon_passed(self, unix):
        return all(sample.horizon >= unix for sample in self.watcher.last())

    def _purge_everything(self):
        """Lets all TTLs and then the window run out. The horizon must pass every write so far."""
        if not self.field.timeline:
            self._for(workloads.TTL_MAX + 1)
            return
        began = self.recorder.unix_now()
        self._skip_window()
        until = self.recorder.now() + 2 * health.PURGED_WITHIN
        while not self._has_horizon_passed(began):
            if self.recorder.now() > until:
                self.recorder.event("stalled", fault="the last purge", text="the horizon has not passed the last writes")
                return
            with contextlib.suppress(HarnessError):
                self.nemesis.forget_unused_ids()  # One that was still suspect after the last fault.
            self._fast_forward(5)

    def _try_tidy_up(self, since):
        try:
            self.nemesis.tidy_up(since)
        except HarnessError as error:  # A node may be taking a new id.
            self.recorder.event("note", text=str(error))
            return False
        return True

    def _release_entries(self):
        """Whether no entry of a stream waits. Entries of a lost disk's id may do so until that id is forgotten."""
        keys = [key for workload in self.clients.mix for key in workload.keys if key.startswith("stream:")]
        with contextlib.suppress(HarnessError):
            backlogs = (self.field.ask(node, "BACKLOG", key) for node in self.field.nodes for key in keys)
            if not any(one[one.index(b"waiting") + 1] for one in backlogs if one):
                return True
            self.nemesis.forget_unused_ids()
        return False

    def _read_finals(self):
        """Waits until all TTLs have ended, the deletes are purged and all nodes are equal. Then reads every key on every node."""
        self._purge_everything()
        self._until(self._is_equal_from_now(after=1), TIMEOUT)
        self._until(self._release_entries, TIMEOUT)
        self.recorder.event("final")
        for node in self.field.nodes:
            try:
                self.recorder.history.finals[node] = self.clients.read_all(node)
            except (OSError, ReplyError) as error:
                self.recorder.event("note", nodes=[node], text=f"not read in the end: {error}")

    def _watch_quiet(self):
        """Samples the idle nodes. A run that is not timed goes on until it has seen them quiet."""
        until = time.monotonic() + (0 if self.recorder.history.is_timed else TIMEOUT)
        while True:
            self._until(lambda: not any(sample.sessions_open for sample in self.watcher.last()), TIMEOUT)
            before = [sample.sessions_total for sample in self.watcher.last()]
            self._await_samples(self.recorder.event("quiet").at)
            self._await_samples(self.recorder.now() + health.QUIET_FOR)
            after = [sample.sessions_total + sample.sessions_open for sample in self.watcher.last()]
            if before == after or time.monotonic() >= until:
                return

    def _await_samples(self, since):
        self._require(lambda: all(sample.up and sample.at >= since for sample in self.watcher.last()), "all nodes answer")

    def _is_equal_from_now(self, after=0):
        lead = max(sample.lead for sample in self.watcher.last())
        cut = math.ceil(self.recorder.unix_now() + lead + after)
        return lambda: self.watcher.equal_cut(self.field.nodes) >= cut

    # ---- time ---------------------------------------------------------------------------------
    def _skip_window(self):
        """Skips the tombstone window on all nodes. The history omits most of it, because nothing happens once all TTLs have ended."""
        if not self.field.timeline:
            return
        recorded, omitted = math.ceil(workloads.TTL_MAX + 2), WINDOW + 60
        with self.clients.held():
            self.recorder.skip(recorded + omitted, omitted)
            self.field.timeline.skip(recorded + omitted)
        self.next_skip = time.monotonic() + SKIP_EVERY

    def _skip_window_if_due(self):
        """Only while there is no fault. The nodes may take the skip for a suspend, so they must become equal again."""
        if self.field.timeline and time.monotonic() >= self.next_skip:
            self._skip_window()
            self._require(self._is_equal_from_now(), "the nodes are equal after a skip of time")

    def _fast_forward(self, seconds):
        """Only while no client runs. Each tick waits for all nodes, so a busy machine causes no timeouts."""
        until = self.recorder.now() + seconds
        with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            connections = [stack.enter_context(self.field.connect(node, TIMEOUT)) for node in self.field.nodes]
            while self.recorder.now() < until:
                self.recorder.skip(FAST_TICK)
                self.field.timeline.skip(FAST_TICK)
                for connection in connections:
                    connection.pipeline([("PING",)])
                time.sleep(FAST_PAUSE)
        self._for(until - self.recorder.now())  # If a node is down.

    def _for(self, seconds):
        self.nemesis.tick()
        self._until(lambda: False, seconds)

    def _require(self, condition, what):
        if not self._until(condition, TIMEOUT):
            raise HarnessError(f"not within {TIMEOUT} s: {what}")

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
        """Restarts nodes that died by themselves, so that the run can continue."""
        if time.monotonic() < self.next_look:
            return
        self.next_look = time.monotonic() + 1.0
        for node in (sample.node for sample in self.watcher.last() if not sample.up):
            if node in self.nemesis.down or node in self.dead or self.field.is_running(node):
                continue
            self.dead.add(node)  # Only once for each node.
            with contextlib.suppress(HarnessError):
                self.field.start_node(node, wait=False)

    # ---- telling ------------------------------------------------------------------------------
    def _tell(self):
        is_live = sys.stderr.isatty()
        if self.options.quiet or time.monotonic() < self.next_told:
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
        if not self.options.quiet and sys.stderr.isatty():
            print("\r\033[K", end="", file=sys.stderr, flush=True)
