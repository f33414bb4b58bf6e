"""One run of the plan `satellites`. After the faults of each step, every satellite must catch up under load and pass an audit."""
import collections
import concurrent.futures
import contextlib
import random
import sys
import threading
import time
import types

from field import TIMEOUT, Field
from resp import ReplyError
from run import TICK, WINDOW, NotAvailable, steps_of
from satellites import rules
from satellites.clients import HIDDEN, MARK, Reader, Writer, kind_of, read_all
from satellites.faults import SatelliteNemesis
from support import HarnessError, wait_until

SCOPE, PREFIXES = "shops", ("price:", "to:{name}:")
MEMBERS = 2


class Recorder:
    """Collects the trace of rules.py. It has the parts of history.Recorder that a Nemesis uses."""

    def __init__(self):
        self.trace, self.lock = [], threading.RLock()
        self.history = types.SimpleNamespace(evidence={})

    def event(self, kind, **fields):
        with self.lock:
            self.trace.append({"type": kind, **fields})


class SatelliteRun:
    def __init__(self, plan, options):
        """`options`: as for run.Run. Of their `nodes`, two are members."""
        self.plan, self.options, self.dice = plan, options, random.Random(options.seed)
        self.recorder = Recorder()
        self.counts = collections.Counter()  # Evidence. A count that stays at 0 makes the verdict "unknown".
        self.field = self.nemesis = self.visitor = None
        self.members, self.satellites, self.writers, self.readers = [], [], [], {}

    def go(self):
        """Returns the trace."""
        if self.options.sanitized:
            raise NotAvailable("a sanitizer does not work with a preloaded clock")
        with Field(self.options.field, self.options.folder / "field", self.options.bin_folder) as self.field:
            self.nemesis = SatelliteNemesis(self)
            if reasons := [f"{kind}: {why}" for kind in self.plan.kinds if (why := self.nemesis.why_not(kind))]:
                raise NotAvailable("; ".join(reasons))
            try:
                self._start()
                self._play()
            finally:
                for node in self.field.nodes:
                    with contextlib.suppress(HarnessError, OSError):
                        (self.options.folder / f"{node}.log").write_text(self.field.log(node))
        rules.save(self.recorder.trace, self.options.folder / rules.FILE)
        return self.recorder.trace

    def _start(self):
        field, options = self.field, self.options
        field.start(MEMBERS, dict(self.plan.settings), clocks=True, disk_mib=self.plan.disk_mib)
        self.members = list(field.nodes)
        self.satellites = [field.add_host(f"shop-{number + 1}", self.plan.disk_mib) for number in range(options.nodes - MEMBERS)]
        self.visitor = field.add_host("visitor", self.plan.disk_mib)
        field.cluster[self.members[0]].set_scope(SCOPE, PREFIXES, [field.cluster[member] for member in self.members])
        for satellite in self.satellites:
            self.invite(satellite)
            field.start_node(satellite)

        scopes = {satellite: [prefix.format(name=satellite) for prefix in PREFIXES] for satellite in self.satellites}
        again = f"tools/dev chaos satellites --seed {options.seed} --nodes {options.nodes} --rate {options.rate} --field {options.field}"
        self.recorder.event("start", seed=options.seed, scopes=scopes, again=again + (f" --minutes {options.minutes:g}" if options.minutes else ""))
        prefixes = sorted({HIDDEN, *sum(scopes.values(), [])})
        self.writers = [Writer(field, member, self.recorder, MEMBERS / options.rate, prefixes) for member in self.members]
        for satellite, own in scopes.items():
            forbidden = [f"{prefix}{self.members[0]}:string:0" for prefix in prefixes if prefix not in own]
            self.readers[satellite] = Reader(field, satellite, self.recorder, forbidden)

    def invite(self, satellite):
        member = self.field.cluster[self.members[0]]
        self.field.invitations[satellite] = member.satellite_invitation(SCOPE, "--name", satellite)

    def upstream_of(self, satellite):
        return self.field.cluster[satellite].wait_satellite(TIMEOUT)["upstream"]

    def _play(self):
        clients = [*self.writers, *self.readers.values()]
        for client in clients:
            client.start()
        try:
            self._for(self.plan.warm)
            for step in steps_of(self.plan, self.dice, 60 * (self.options.minutes or 0)):
                self._step(step)
            with self._writers_held():
                self.field.timeline.skip(WINDOW)  # All leases end, whatever a wrong clock has made of them.
                self._audit("the last step", with_leases=True)
        except (HarnessError, OSError, ReplyError) as error:
            self.recorder.event("failure", text=str(error))
        finally:
            for client in clients:
                client.stopping.set()
        for node, text in self.field.crashes():
            self.recorder.event("died", nodes=[node], text=text)
        self.recorder.event("totals", evidence={
            "acknowledged writes": sum(writer.acknowledged for writer in self.writers),
            "reads on satellites": sum(reader.reads for reader in self.readers.values()),
            **self.counts, **{f"effects of {kind}": count for kind, count in self.nemesis.evidence.items()}})

    def _step(self, step):
        began, upstreams = time.monotonic(), [self.upstream_of(satellite) for satellite in self.satellites]
        removed = self._removed_records()
        self.nemesis.begin(step)
        self._until(self.nemesis.may_end, f"{step} has an effect")
        self._for(step.seconds)
        if step.outlasts_window:
            deleted_at = self.field.cluster[self.members[0]].time_ms() if step.must_progress else None
            self.field.timeline.skip(WINDOW + 60)
            self._for(step.seconds)
        if step.must_progress:
            self._until(lambda: self._has_horizon_passed(deleted_at), "the members have purged the deletes")
        self.nemesis.end()
        if step.recovery_hours:
            self._for(step.seconds)
            self.field.timeline.skip(3600 * step.recovery_hours)
        healed = time.monotonic()

        self._check(self.satellites, f"under load after {step}")
        with self._writers_held():
            self._audit(str(step))
        if failovers := sum(self.upstream_of(satellite) != old for satellite, old in zip(self.satellites, upstreams)):
            self.counts["failovers"] += failovers
        if step.must_progress:
            self.counts["purged deletes that satellites found"] += self._removed_records() - removed
        if not self.options.quiet:
            print(f"{healed - began:3.0f} s of {step}; audited {time.monotonic() - healed:.0f} s later", file=sys.stderr, flush=True)

    def _removed_records(self):
        return sum(self.field.status(satellite)["counters"]["upstream_records_removed"] for satellite in self.satellites)

    def _has_horizon_passed(self, ms):
        return all(int(self.field.status(member)["horizon"].partition("+")[0]) >= ms for member in self.members)

    def _check(self, nodes, when):
        """Runs `starling check`. A node that does not get in sync ends the run."""
        def check(node):
            words = ["check", "--within", f"{TIMEOUT}s", *["--all"] * (node in self.members)]
            if (done := self.field.cli(node, *words, timeout=2 * TIMEOUT)).returncode < 2:
                return done
            self.field.wait_ready(node)  # A node restarts itself after its clock was ahead.
            return self.field.cli(node, *words, timeout=2 * TIMEOUT)

        with concurrent.futures.ThreadPoolExecutor() as pool:
            failed = {node: done for node, done in zip(nodes, pool.map(check, nodes)) if done.returncode}
        for node, done in failed.items():
            self.recorder.event("slow", nodes=[node], text=f"{when}: {done.stdout}{done.stderr}".strip())
        if failed:
            raise HarnessError("the run has ended early")

    def _audit(self, after, with_leases=False):
        """Reads each node once, so whatever `check` has confirmed must be there. Leases may end between these reads."""
        self._check(self.members, f"after {after}")
        self._check(self.satellites, f"after {after}")
        nodes = {}
        for node in self.members + self.satellites:
            with self.field.connect(node, TIMEOUT) as connection:
                nodes[node] = {key: list(elements.items()) for key, elements in read_all(connection).items()
                               if with_leases or kind_of(key) != "lease"}
            host = self.field.cluster[node]
            files = host.run("grep", "-rlsF", MARK, host.data_dir, check=False).stdout.split()
            if node in self.members:
                self.counts["hidden values on members"] += bool(files)  # So the search can find them.
            elif files:
                self.recorder.event("outside", node=node, key=HIDDEN, reply=f"a value is in {files[0]}")
        self.recorder.event("audit", after=after, nodes=nodes)

    @contextlib.contextmanager
    def _writers_held(self):
        with contextlib.ExitStack() as stack:
            for writer in self.writers:
                stack.enter_context(writer.busy)
            yield

    def _for(self, seconds):
        until = time.monotonic() + seconds
        self._until(lambda: time.monotonic() >= until, "the end of a step")

    def _until(self, condition, what):
        wait_until(lambda: self.nemesis.tick() or condition(), TIMEOUT, what, TICK)
