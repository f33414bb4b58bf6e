"""What happens on each day. The seed chooses how each host boots and shuts down, and what its application writes."""
import contextlib
import random
import shutil
import signal
import sys

import support
from cluster import Cluster
from month.fleet import Aborted, Fleet
from month.trace import DAY, HOUR, STOCK, Audit, End, Notice, Trace
from month.workload import Workload
from namespaces import Namespaces
from resp import ReplyError
from shifted_clock import Timeline

DAYS = 30
CLOSED_DAYS = range(9, 23)  # Of one shop.
NEW_SHOP_DAY = 16
SUSPEND_DAYS = (4, 19)
LONG_DAYS = (12, 26)  # They outlast the ten minutes after which a node warns about purges.
PURGE_DAYS = (1, 3, 6, 8, 23, 28, DAYS)  # The hosts stay on until they have purged that day's deletes.
TRACE_FILE = "trace.jsonl"


def run(seed, folder, is_quiet):
    """Plays the month, and returns its Trace. Saves it in `folder`, with the logs."""
    trace = Trace(seed)
    with Cluster(count=0, backend=Namespaces()) as site, in_memory(site.folder) as scratch:
        fleet = Fleet(site, Timeline(scratch), trace)
        try:
            Month(fleet, random.Random(seed)).play(is_quiet)
        except Aborted:
            pass
        except ReplyError as error:
            fleet.fail("refused", str(error))
        except ConnectionError as error:
            fleet.fail("died", str(error))
        finally:
            for machine in fleet.machines:
                machine.read_log()
                shutil.copy(machine.log.name, folder / f"{machine.name}.log")
            trace.save(folder / TRACE_FILE)
    return trace


@contextlib.contextmanager
def in_memory(folder):
    """Mounts a tmpfs. While time is skipped, a real disk would seem to need seconds for each sync."""
    support.run("mount", "-t", "tmpfs", "-o", "size=8g,mode=700", "tmpfs", folder)
    try:
        yield folder
    finally:
        support.run("umount", "--lazy", folder)


class Month:
    def __init__(self, fleet, dice):
        self.fleet, self.dice, self.now = fleet, dice, fleet.timeline.now
        self.workload = Workload(fleet, dice)
        self.office = fleet.add("office", is_behind_nat=False)
        self.shops = [fleet.add(f"shop{number}", is_behind_nat=True) for number in range(1, 6)]
        self.worker, self.laptop, self.seasonal = self.shops[:3]
        self.worker.node.settings["queues.allow_pops"] = [""]

    def play(self, is_quiet):
        for day in range(1, DAYS + 1):
            if not is_quiet:
                print(f"day {day} of {DAYS}", file=sys.stderr, flush=True)
            if day == 1:
                self._found()
            else:
                self._close()
                self.fleet.timeline.skip((day - 1) * DAY - self.now())
                self._open([shop for shop in self.shops if shop is not self.seasonal or day not in CLOSED_DAYS])
            self._audit()
            self._trade(day)
            self._audit()
            for machine in self.fleet.running():
                machine.run_doctor()
        self.fleet.trace.add(End(self.now(), self.fleet.circumstances))

    # ---- joining ------------------------------------------------------------------------------
    def _found(self):
        self._boot_office()
        self.workload.install(self.office)
        for shop in self.shops:
            self._join(shop)

    def _join(self, shop, clock_error=0):
        """The application starts together with the daemon, and retries while it gets -LOADING."""
        shop.node.settings["peers.join"] = self.office.node.invitation()
        shop.note("new", True)
        shop.boot(clock_error)
        self.fleet.wait_for_start(shop, is_first=True)
        self.fleet.wait_for(lambda: not self.workload.is_loading(shop), "refused", f"the first sync of {shop.name}", interval=0.1)
        self.workload.store_defaults(shop)
        self.workload.serve_customer(shop)
        shop.get_time_from_ntp()
        self._count("joins")

    # ---- mornings and evenings ----------------------------------------------------------------
    def _boot_office(self):
        self.office.boot()
        self.office.get_time_from_ntp()
        self.fleet.wait_for_start(self.office)

    def _open(self, shops):
        """The shops boot, and sell. Their routers come up, and only later does NTP answer."""
        self.fleet.ahead = 0  # A night is long enough to use up any lead.
        for shop in shops:
            shop.set_online(self.dice.random() < 0.5)
            shop.boot(self._choose_clock_error(shop))
            self._count("boots before the router", not shop.is_online)
        if not self.office.connection:
            self._boot_office()
        for shop in shops:
            self.fleet.wait_for_start(shop)
            self.workload.store_defaults(shop)
        self._sell(rounds=2, pause=3)
        for shop in shops:
            shop.set_online(True)
            if self.dice.random() < 0.25:
                shop.get_time_from_ntp()
        self.fleet.wait_until_equal([machine for machine in self.fleet.running() if "apart" not in machine.conditions])
        self._sell(rounds=2, pause=3)
        for shop in shops:
            shop.get_time_from_ntp()

    def _choose_clock_error(self, shop):
        errors = {"the right time": 0, "the time of the shutdown": shop.stopped_at - self.now(),
                  "the date of the image": -90 * DAY - self.now(), "a fast clock": 20}
        name, = self.dice.choices(list(errors), weights=(5, 8, 6, 1))
        if self.now() - shop.stopped_at > 2 * DAY:  # Only once a month, so it is not left to chance.
            name = "the time of the shutdown"
        self._count(f"boots with {name}")
        self.fleet.ahead = max(self.fleet.ahead, errors[name])
        return errors[name]

    def _close(self):
        """Some hosts shut down. The other shops lose their routers and then their power, so their last writes stay unsent."""
        for machine in self.fleet.running():
            if machine is not self.seasonal and self.dice.random() < 0.3:
                machine.power_off(signal.SIGTERM)
                self._count("shutdowns")
        shops = [shop for shop in self.shops if shop.connection]
        for shop in shops:
            shop.set_online(False)
            if shop is self.seasonal or self.dice.random() < 0.5:
                self.workload.serve_customer(shop)
        self.fleet.pass_time(1)
        for machine in shops if self.dice.random() < 0.3 else self.fleet.running():
            machine.power_off(signal.SIGKILL)
            self._count("power cuts")
        if self.office.connection:
            self._count("nights with the office on")
            self.fleet.pass_time(30)

    # ---- business hours -----------------------------------------------------------------------
    def _trade(self, day):
        if day == NEW_SHOP_DAY:
            self.shops.append(self.fleet.add("shop6", is_behind_nat=True))
            self._join(self.shops[-1], self.dice.choice((0, -90 * DAY)))
        if day in SUSPEND_DAYS:
            self._suspend(self.laptop)
        self._sell(rounds=3, pause=10)
        if day in LONG_DAYS:
            self._sell(rounds=21, pause=30)
            if day in CLOSED_DAYS:
                self._expect_purge_warnings()
        if day in PURGE_DAYS:
            self._wait_for_purge()

    def _sell(self, rounds, pause):
        for _ in range(rounds):
            for machine in self.fleet.running():
                self.workload.serve_customer(machine)
            self.workload.run_jobs(self.worker, 6)
            self.fleet.pass_time(pause)

    def _suspend(self, shop):
        """The shop sleeps for two hours, and wakes before its network does."""
        shop.set_online(False)
        shop.suspend()
        self._sell(rounds=2, pause=15)
        self.fleet.timeline.skip(2 * HOUR)
        self._sell(rounds=1, pause=5)
        shop.resume()
        self._sell(rounds=3, pause=2)
        shop.set_online(True)
        self._audit()
        self._count("suspends")

    def _expect_purge_warnings(self):
        warned = {notice.host for notice in self.fleet.trace.all(Notice) if notice.topic == "horizon" and self.seasonal.name in notice.text}
        for machine in self.fleet.running():
            if machine.name not in warned:
                self.fleet.fail("silent", f"{machine.name} does not warn that {self.seasonal.name} holds back purges")

    def _wait_for_purge(self):
        self.fleet.wait_for(lambda: all(machine.ask("STATUS")["tombstones"] == 0 for machine in self.fleet.running()),
                            "garbage", "all tombstones are purged", interval=5)
        for machine in self.fleet.machines:
            machine.note("new", False)
        self._count("complete purges")

    def _audit(self):
        machines, began = self.fleet.running(), self.now()
        self.fleet.wait_until_equal(machines)
        audit = Audit(self.now(), {machine.name: self.workload.read_all(machine) for machine in machines}, ids={})
        audit.ahead = self.fleet.ahead + self.now() - audit.at
        for machine in machines:
            machine.audited_at = began
            status = machine.ask("STATUS")
            audit.ids[machine.name] = status["id"]
            audit.rescued += status["rescued_records"]
            audit.journal += {entry["key"] for entry in machine.cli("conflicts", "list") if entry["type"] == "conflict"}
        audit.stock_records = next(row["elements"] for row in self.office.ask("WHY", STOCK)["members"] if row["self"])
        self.fleet.trace.add(audit)

    def _count(self, circumstance, times=1):
        self.fleet.circumstances[circumstance] += times
