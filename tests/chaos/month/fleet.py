"""The hosts of the month, with their power, routers and clocks, and the passing of time."""
import collections
import contextlib
import ctypes
import json
import math
import re
import signal
import time
from datetime import datetime

from field import TIMEOUT
from month.trace import Condition, Failure, Notice
from node import are_in_sync
from resp import ReplyError
from shifted_clock import SECOND_NS, Clock

# Time advances by one tick whenever all daemons have answered, so a busy machine slows it down instead of causing timeouts.
TICK = 0.1  # Seconds; well below the daemon's shortest timeout.
TICK_PAUSE = 0.004  # Real seconds, for the kernel and the daemons' worker threads.
BUSY_SHARE = 0.25  # A daemon that uses this much of a pause has work left, such as a large purge.
WAIT_MAX = 600
LEAD_DECAY = 3 / 4  # Seconds of a lead that wear off in each second.
FOLLOWS_BY = 2  # Seconds by which a node follows a member that has a lead.
CORRECTION_TAKES = 20  # Seconds until a daemon has acted on a date from NTP or from a member.
GUESSED_ERROR_MAX = 70 * 60  # A daemon expects a larger error again only after two boots in a row.
SAVES_TIME_EVERY = 602  # An idle daemon saves its time in its first turn after each full ten minutes.
LIBC = ctypes.CDLL(None)
LOG_FIELD = re.compile(r'(\w+)=(?:"((?:[^"\\]|\\.)*)"|(\S*))')


class Aborted(Exception):
    """The run cannot continue. Its trace has the reason."""


class Machine:
    """One host. `node` is its NamespaceNode."""

    def __init__(self, node, timeline, trace):
        self.node, self.name, self.timeline, self.trace = node, node.name, timeline, trace
        self.clock = Clock(node.folder)
        node.wrapper = timeline.wrapper(self.clock)
        node.log_path.touch()
        self.log = open(node.log_path, errors="replace")
        self.connection = None  # Only while the daemon answers.
        self.is_online = True
        self.site = [self]  # The hosts behind its router.
        self.conditions = {}
        self.audited_at = None  # The daemon was linked until at least this time.
        self.stopped_at = 0.0
        self.behind = 0.0  # How far the daemon's time can be behind the true time.
        self.lead = 0.0  # How far it was ahead at the boot.
        self.corrected_at = math.inf  # From then on, the lead wears off.
        self.fast_by = 0.0  # The error that the daemon expects of the wall clock at the next boot.
        self.boot_error = 0.0  # The error at the last boot.

    def note(self, kind, holds):
        """Begins or ends a Condition."""
        if holds and kind not in self.conditions:
            self.conditions[kind] = self.trace.add(Condition(self.timeline.now(), self.name, kind))
        elif not holds and kind in self.conditions:
            self.conditions.pop(kind).until = self.timeline.now()

    def boot(self, clock_error=0.0):
        """Starts the daemon without waiting for it. The wall clock is `clock_error` seconds ahead."""
        self.clock.set_synchronised(False)
        self.clock.set_ahead(round(clock_error * SECOND_NS))
        if self.audited_at is not None:  # A new host gets the time from its inviter.
            self._expect_time(clock_error)
        self.node.start()

    def _expect_time(self, clock_error):
        """The daemon subtracts the error of an earlier boot, unless that gives a date before its shutdown."""
        now = self.timeline.now()
        subtracts = clock_error - self.fast_by >= self.stopped_at - now
        error = clock_error - self.fast_by if subtracts else clock_error
        if subtracts or clock_error != 0:
            is_expected_again = clock_error <= GUESSED_ERROR_MAX or clock_error == self.boot_error
            self.fast_by, self.boot_error = max(clock_error, 0) if is_expected_again else 0, clock_error
        self.behind = min(max(-error, 0), now - self.audited_at + SAVES_TIME_EVERY)
        self.lead, self.corrected_at = max(error, 0), math.inf

    def ahead(self):
        """How far the daemon's own clock can have put its time ahead of the true time."""
        return max(0, self.lead - LEAD_DECAY * max(0, self.timeline.now() - self.corrected_at))

    def measure_lead(self):
        return milliseconds(self.ask("STATUS")["hlc"]) / 1000 - time.time() - self.timeline.skipped[0] / SECOND_NS

    def connect(self):
        """Whether the daemon accepts clients."""
        if not self.connection:
            with contextlib.suppress(FileNotFoundError, ConnectionRefusedError):
                self.connection = self.node.connect(TIMEOUT)
                self.note("away", not self.is_online)
        return self.connection is not None

    def get_time_from_ntp(self):
        self.clock.set_ahead(0)
        self.clock.set_synchronised(True)
        self.behind = 0.0
        self.corrected_at = min(self.corrected_at, self.timeline.now() + CORRECTION_TAKES)

    def set_online(self, is_online):
        """Switches a shop's router on or off. Packets are dropped silently."""
        if is_online != self.is_online:
            self.node.router.iptables(f"{'-D' if is_online else '-I'} FORWARD -j DROP")
        for machine in self.site:
            machine.is_online = is_online
            machine.note("away", not (is_online and machine.connection))

    def power_off(self, how):
        self.disconnect()
        self.node.kill(how)
        self.read_log()

    def suspend(self):
        self.disconnect()
        self.node.kill(signal.SIGSTOP)

    def resume(self):
        stopping = 5  # Seconds for which the daemon may have run after the signal. Its monotonic clock must not go back.
        self.clock.add_suspend(round((self.timeline.now() - self.stopped_at - stopping) * SECOND_NS))
        self.node.kill(signal.SIGCONT)
        self.connect()

    def has_new_id(self, old_id):
        """Whether the daemon is ready under another id. It closes its connections while it changes the id."""
        with contextlib.suppress(OSError, ReplyError), self.node.connect(TIMEOUT) as connection:
            status = json.loads(connection.command("STARLING", "STATUS"))
            return status["id"] != old_id and status["ready"] and not status["refuses_writes"]
        time.sleep(0.05)  # A start needs the processor, so little time may be skipped meanwhile.
        return False

    def wait_for_answer(self):
        """Waits in real time, because the daemon may be restarting."""
        until = time.monotonic() + TIMEOUT
        while time.monotonic() < until:
            with contextlib.suppress(OSError), self.node.connect(TIMEOUT) as connection:
                connection.pipeline([("PING",)])
                return
            time.sleep(0.01)

    def disconnect(self):
        self.connection.close()
        self.connection, self.stopped_at = None, self.timeline.now()
        self.note("away", True)

    def cpu_seconds(self):
        """The processor time that all threads of the daemon have used."""
        clock = ctypes.c_int()
        if LIBC.clock_getcpuclockid(self.node.pid(), ctypes.byref(clock)) != 0:
            return 0.0  # It has just ended, which the next tick reports.
        return time.clock_gettime(clock.value)

    def ask(self, *words):
        """The reply to a subcommand of STARLING."""
        return json.loads(self.connection.command("STARLING", *words))

    def cli(self, *words):
        """The objects that `starling --json` prints."""
        return [json.loads(line) for line in self.node.cli(*words, "--json").stdout.splitlines()]

    def read_log(self):
        for line in self.log.readlines():
            fields = {name: quoted or plain for name, quoted, plain in LOG_FIELD.findall(line)}
            if fields.get("level") == "info":
                continue
            at = self.timeline.now()
            if "repeated" in fields:  # A summary is written some time after the last repetition.
                at -= (datetime.fromisoformat(fields["ts"]) - datetime.fromisoformat(fields["last"])).total_seconds()
            self.trace.add(Notice(at, self.name, "log", fields.get("topic", ""), fields.get("msg", line)))

    def run_doctor(self):
        for finding in self.cli("doctor", "--config", self.node.config_path)[0]["findings"]:
            if finding["level"] != "ok":
                self.trace.add(Notice(self.timeline.now(), self.name, "doctor", finding["topic"], finding["text"]))


class Fleet:
    def __init__(self, site, timeline, trace):
        self.site, self.timeline, self.trace = site, timeline, trace
        self.machines = []
        self.circumstances = collections.Counter()

    def add(self, name, is_behind_nat, disk_mib=None):
        node = self.site.add(name, 11 + len(self.machines), is_behind_nat=is_behind_nat, disk_mib=disk_mib)
        self.machines.append(Machine(node, self.timeline, self.trace))
        return self.machines[-1]

    def add_beside(self, first):
        """Adds a second host to the site of `first`."""
        node = self.site.add(f"{first.name}b", 11 + len(self.machines), beside=first.node)
        second = Machine(node, self.timeline, self.trace)
        first.site = second.site = [first, second]
        self.machines.append(second)
        return second

    def running(self):
        return [machine for machine in self.machines if machine.connection]

    def ahead(self, machine):
        """How far this daemon's time can be ahead of the true time. Leads do not spread."""
        return max(machine.ahead(), min(FOLLOWS_BY, max(other.ahead() for other in self.running())))

    def fail(self, rule, text):
        self.trace.add(Failure(self.timeline.now(), rule, text))

    def abort(self, rule, text):
        self.fail(rule, text)
        raise Aborted

    def pass_time(self, seconds):
        until = self.timeline.now() + seconds
        while self.timeline.now() < until:
            self._tick()
        for machine in self.machines:
            machine.read_log()

    def skip(self, seconds):
        """Skips hours or days while the hosts stay on."""
        for machine in self.running():
            machine.read_log()
        self.timeline.skip(seconds)

    def _tick(self):
        self.timeline.skip(TICK)
        try:
            for machine in self.running():
                machine.connection.send([("SELECT", 0)])  # Unlike PING, it works during a first sync.
            for machine in self.running():
                machine.connection.receive()
        except OSError as error:
            self.abort("died", f"{machine.name} does not answer ({error}): {machine.node.log_tail(3)}")
        self._let_daemons_work()

    def _let_daemons_work(self):
        """Gives background work up to a whole tick of real time. Otherwise it would seem to take 25 times as long."""
        until = time.monotonic() + TICK
        while time.monotonic() < until:
            before = [machine.cpu_seconds() for machine in self.running()]
            time.sleep(TICK_PAUSE)
            if all(machine.cpu_seconds() - used < BUSY_SHARE * TICK_PAUSE for machine, used in zip(self.running(), before)):
                return

    def wait_for(self, condition, rule, what, interval=1.0, timeout=WAIT_MAX):
        """Passes time until the condition holds. A timeout violates `rule`, and ends the run."""
        until = self.timeline.now() + timeout
        while not condition():
            if self.timeline.now() > until:
                self._note_refusals()
                self.abort(rule, f"not within {timeout} s: {what}")
            self.pass_time(interval)

    def _note_refusals(self):
        """A node that refuses writes, as on a full disk, is the likely cause of a timeout."""
        for machine in self.running():
            if reason := machine.ask("STATUS")["refuses_writes"]:
                self.fail("refused", f"{machine.name} refuses writes: {reason}")

    def wait_for_start(self, machine):
        """Waits until the socket is open. That happens in real time, because a start needs the processor."""
        until = time.monotonic() + TIMEOUT
        while not machine.connect():
            if not machine.node.is_running() or time.monotonic() > until:
                self.abort("refused", f"{machine.name} does not start: {machine.node.log_tail(3)}")
            time.sleep(0.01)

    def wait_for_correction(self, machines):
        """The daemons learn that their dates are ahead. Each may restart once, which would close its connections."""
        for machine in machines:
            machine.disconnect()
        until = self.timeline.now() + CORRECTION_TAKES
        while self.timeline.now() < until:
            self.pass_time(0.5)
            for machine in machines:
                machine.wait_for_answer()
        for machine in machines:
            self.wait_for_start(machine)
            machine.corrected_at = self.timeline.now()

    def wait_until_ready(self, machines):
        for machine in machines:
            self.wait_for_start(machine)
        for machine in machines:
            self.wait_for(lambda: machine.ask("STATUS")["ready"], "refused", f"{machine.name} is ready", interval=0.5, timeout=TIMEOUT)

    def wait_until_equal(self, machines):
        """Waits for one root, at cuts that include every write so far."""
        newest = max(milliseconds(machine.ask("STATUS")["hlc"]) for machine in machines) // 1000
        self.wait_for(lambda: are_in_sync([machine.ask("STATUS") for machine in machines], newest),
                      "unequal", f"equal roots on {', '.join(machine.name for machine in machines)}")
        if any(machine.behind == 0 for machine in machines):
            for machine in machines:
                machine.behind = 0.0


def milliseconds(stamp):
    return int(stamp.partition("+")[0])
