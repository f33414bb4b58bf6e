"""What happens on each day. The seed chooses how each host boots and shuts down, and what its application writes."""
import contextlib
import random
import shutil
import signal
import sys

import support
from cluster import Cluster
from month.fleet import FOLLOWS_BY, LEAD_DECAY, Aborted, Fleet
from month.trace import DAY, HOUR, IN_STEP, STOCK, Audit, Condition, End, Notice, Trace
from month.visitors import Visitors
from month.workload import Workload
from namespaces import Namespaces
from resp import ReplyError
from shifted_clock import Timeline

HOSTS_MIN = 5  # The office, three shops with a part to play, and the new shop. The second host of a shop does not count.
SMALL_DISK_MIB = 128
QUIET_DAYS = 31  # The hosts stay on without customers for longer than the default tombstone window.
CLOSED_MIN, CLOSED_DEFAULT = 14, 21  # By then the heads of dead records exceed their budget, but not twice.
VISITORS_A_DAY, VISITORS_OFF_SEASON = 5000, 50
# During the closure, one day stands for several: in season, as many as the small disk has ample space for.
SPAN_IN_SEASON, SPAN_OFF_SEASON = 3, 15
REMOVAL_WAITS_MAX, REMOVAL_WAIT = 2, 720  # A node removes a member only after it has missed it for some minutes.
RETURN_WITHIN = 1800
TRACE_FILE = "trace.jsonl"


class Calendar:
    """The numbers of the business days on which something happens. They do not count the quiet months in between."""

    def __init__(self, closed_for):
        self.closed = range(9, 9 + closed_for)
        self.last = self.closed.stop + 7
        self.new_shop = self.closed.stop - 6
        self.suspends = (4, self.closed.stop - 3)
        self.ahead = {3: True, 5: False, self.last - 1: True}  # A shop boots hours ahead. Whether it sells before the correction.
        self.long_offline = self.last - 1  # Long enough for the two hosts of that shop to confirm each other's date.
        self.long = self.last - 4
        self.purges = (1, 3, 6, 8, self.closed.stop, self.last - 2, self.last)  # A quiet month follows, and then a purge.

    def span(self, day, is_in_season):
        """The number of days that this one stands for."""
        if day not in self.closed:
            return 1
        events = (self.new_shop, *self.suspends, self.closed.stop)
        return min(SPAN_IN_SEASON if is_in_season else SPAN_OFF_SEASON, *(event - day for event in events if event > day))


def run(seed, hosts, closed_for, folder, is_quiet):
    """Plays the month, and returns its Trace. Saves it in `folder`, with the logs."""
    trace = Trace(seed, f"--closed {closed_for} --nodes {hosts}")
    return record(trace, lambda fleet, dice: Month(fleet, dice, hosts, Calendar(closed_for)).play(is_quiet), folder / TRACE_FILE)


def record(trace, play, path):
    """Calls play(fleet, dice) on an empty network. Saves the trace at `path`, and the logs beside it."""
    with Cluster(count=0, backend=Namespaces()) as site, in_memory(site.folder) as scratch:
        fleet = Fleet(site, Timeline(scratch), trace)
        try:
            play(fleet, random.Random(trace.seed))
        except Aborted:
            pass
        except ReplyError as error:
            fleet.fail("refused", str(error))
        except ConnectionError as error:
            fleet.fail("died", str(error))
        finally:
            for machine in fleet.machines:
                machine.read_log()
                shutil.copy(machine.log.name, path.with_name(f"{machine.name}.log"))
            trace.save(path)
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
    def __init__(self, fleet, dice, hosts, calendar):
        self.fleet, self.dice, self.calendar, self.now = fleet, dice, calendar, fleet.timeline.now
        self.workload = Workload(fleet, dice)
        self.visitors = Visitors(fleet, dice)
        self.office = fleet.add("office", is_behind_nat=False)
        self.shops = [fleet.add(f"shop{number}", is_behind_nat=True, disk_mib=SMALL_DISK_MIB if number == 2 else None)
                      for number in range(1, hosts - 1)]
        self.removal_waits = 0
        self.worker, self.laptop, self.seasonal = self.shops[:3]
        self.shops.append(fleet.add_beside(self.worker))
        self.worker.node.settings["queues.allow_pops"] = [""]

    def play(self, is_quiet):
        day = 1
        while day <= self.calendar.last:
            if day == 1:
                self._found()
            else:
                self._close()
                self.fleet.timeline.skip(DAY - self.now() % DAY)
                self._open(day, [shop for shop in self.shops if shop is not self.seasonal or day not in self.calendar.closed])
            self._audit()
            is_in_season = day in self.calendar.closed and self._is_member(self.seasonal)
            self.laptop.note("filling", self.calendar.closed.start <= day <= self.calendar.closed.stop)
            span = self.calendar.span(day, is_in_season)
            self._receive_visitors(span, VISITORS_A_DAY if is_in_season else VISITORS_OFF_SEASON)
            self._trade(day)
            self._audit()
            for machine in self.fleet.running():
                machine.run_doctor()
            if not is_quiet:
                self._tell(day)
            day += span
        self.fleet.trace.add(End(self.now(), self.fleet.circumstances))

    def _tell(self, day):
        status, used = self.office.ask("STATUS"), shutil.disk_usage(self.laptop.node.data_dir).used
        print(f"business day {day} of {self.calendar.last}, day {int(self.now() // DAY) + 1}: {status['roster_members']} members, "
              f"{status['dead_bytes'] >> 20} MiB of dead data, {used >> 20} of {SMALL_DISK_MIB} MiB used on {self.laptop.name}",
              file=sys.stderr, flush=True)

    def _is_member(self, shop):
        return any(member["name"] == shop.name and member["in_roster"] for member in self.office.ask("MEMBERS")["members"])

    # ---- joining ------------------------------------------------------------------------------
    def _found(self):
        self._boot_office()
        self.fleet.wait_until_ready([self.office])
        self.workload.install(self.office)
        for shop in self.shops:
            self._join(shop)

    def _join(self, shop, clock_error=0):
        """The application starts together with the daemon, and retries while it gets -LOADING."""
        shop.node.settings["peers.join"] = self.office.node.invitation()
        shop.note("new", True)
        shop.boot(clock_error)
        self.fleet.wait_for_start(shop)
        self.fleet.wait_for(lambda: not self.workload.is_loading(shop), "refused", f"the first sync of {shop.name}", interval=0.1)
        self.workload.store_defaults(shop)
        self.workload.serve_customer(shop)
        shop.get_time_from_ntp()
        self._count("joins")

    def _wait_for_return(self, shop):
        """A shop that was removed as absent must become a member again by itself, under a new id."""
        old_id = shop.ask("STATUS")["id"]
        removal = self.fleet.trace.add(Condition(shop.audited_at, shop.name, "removed"))
        shop.note("returning", True)
        shop.disconnect()
        shop.set_online(True)
        shop.get_time_from_ntp()
        self.fleet.wait_for(lambda: shop.has_new_id(old_id) and self._is_member(shop), "unequal", f"the return of {shop.name}",
                            interval=0.1, timeout=RETURN_WITHIN)
        shop.connect()
        self.fleet.wait_until_equal(self.fleet.running())
        removal.until = self.now()
        shop.note("returning", False)
        shop.note("new", True)
        self._count("returns after a removal")

    # ---- mornings and evenings ----------------------------------------------------------------
    def _boot_office(self):
        self.office.boot()
        self.office.get_time_from_ntp()

    def _open(self, day, shops):
        """The shops boot, and sell. Their routers come up, and only later does NTP answer."""
        sites = [shop.site for shop in shops if shop is shop.site[0]]
        for site in sites:
            self._boot_site(day, site)
        if not self.office.connection:
            self._boot_office()
        for shop in shops:
            self.fleet.wait_for_start(shop)
        # Two hosts of one site serve clients, but without NTP they need a minute to catch up with each other.
        self.fleet.wait_until_ready([self.office, *(site[0] for site in sites if len(site) == 1)])
        ahead = [shop for shop in shops if "ahead" in shop.conditions]
        for shop in shops:
            self.workload.store_defaults(shop)
        idle = [shop for site in sites if site[0] in ahead and not self._sells_while_ahead(day, site) for shop in site]
        self._correct(idle)
        for shop in idle:
            self._expect_no_lead(shop)
        self._sell(rounds=2, pause=3)
        if day == self.calendar.long_offline:
            self._confirm_wrong_date(self.worker.site)
        ahead = [shop for shop in ahead if shop not in idle]
        self._correct(ahead)
        removed = [shop for shop in shops if not self._is_member(shop)]
        for shop in shops:
            if shop not in removed:
                shop.set_online(True)
                if self.dice.random() < 0.25:
                    shop.get_time_from_ntp()
        if self.seasonal in removed:
            self._wait_for_return(self.seasonal)
        self.fleet.wait_until_equal([machine for machine in self.fleet.running() if machine not in ahead])
        self._sell(rounds=2, pause=3)
        for shop in shops:
            shop.get_time_from_ntp()
        if ahead:
            self._wait_out_leads(ahead)

    def _boot_site(self, day, site):
        """The hosts of a site have the same hardware, and therefore the same clock error."""
        first = site[0]
        # After its closure, the shop first sells offline. If it was removed, it restarts as soon as it hears that.
        first.set_online(self.dice.random() < 0.5 and self.now() - first.stopped_at < 2 * DAY)
        clock_error = self._choose_clock_error(day, first)
        for shop in site:
            shop.boot(clock_error)
            if shop.lead > IN_STEP:
                shop.note("ahead", True)
                shop.set_online(False)  # It would otherwise restart while its application is connected.
        self._count("boots before the router", not first.is_online)

    def _sells_while_ahead(self, day, site):
        return self.calendar.ahead.get(day, self.laptop in site or self.dice.random() < 0.5)

    def _confirm_wrong_date(self, site):
        """These hosts are ahead and offline. After waiting a minute for NTP, they replicate with each other."""
        self._sell(rounds=3, pause=IN_STEP / 2)
        self.fleet.wait_until_equal(site)
        self._count("wrong dates that two hosts have confirmed")

    def _correct(self, shops):
        """These shops are ahead. Their routers come up, and they learn the date from NTP or from the office."""
        for shop in shops:
            shop.set_online(True)
            if self.dice.random() < 0.5:
                shop.get_time_from_ntp()
        if shops:
            self.fleet.wait_for_correction(shops)

    def _expect_no_lead(self, shop):
        if (lead := shop.measure_lead()) > FOLLOWS_BY:
            self.fleet.abort("unequal", f"{shop.name} is still {lead:.0f} s ahead")
        shop.lead = 0.0
        shop.note("ahead", False)

    def _wait_out_leads(self, shops):
        """These shops have sold while they were ahead. Only they are not ready, for 4/3 of their leads."""
        self.fleet.wait_for(lambda: all(machine.ask("STATUS")["ready"] != (machine in shops) for machine in self.fleet.running()),
                            "silent", "only the shops that are ahead are not ready")
        self.fleet.skip(max(shop.ahead() for shop in shops) / LEAD_DECAY)
        self.fleet.wait_until_equal(self.fleet.running())
        for shop in shops:
            self._expect_no_lead(shop)
            self._count("leads waited out")

    def _choose_clock_error(self, day, shop):
        errors = {"the right time": 0, "the time of the shutdown": shop.stopped_at - self.now(),
                  "the date of the image": -90 * DAY - self.now(), "a fast clock": 20,
                  "a date hours ahead": self.dice.choice((2, 9, 23)) * HOUR, "local time": HOUR}
        name, = self.dice.choices(list(errors), weights=(5, 8, 6, 1, 0.5, 0))
        if shop is self.laptop:
            name = "local time"
        if shop is self.worker and day in self.calendar.ahead:
            name = "a date hours ahead"
        if self.now() - shop.stopped_at > 2 * DAY:  # Only once a month, so it is not left to chance.
            name = "the time of the shutdown"
        self._count(f"boots with {name}")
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
        if day == self.calendar.new_shop:
            self.shops.append(self.fleet.add(f"shop{len(self.shops)}", is_behind_nat=True))
            self._join(self.shops[-1], self.dice.choice((0, -90 * DAY)))
        if day in self.calendar.suspends:
            self._suspend(self.laptop)
        self._sell(rounds=3, pause=10)
        if day == self.calendar.long:
            self._sell_long()
        if day in self.calendar.closed:
            self._expect_purge_warnings()
            self._bound_dead_data()
        if day in self.calendar.purges:
            self._stay_quiet(QUIET_DAYS * DAY)
            self._wait_for_purge()

    def _receive_visitors(self, days, a_day):
        """The office writes the sessions of these days at once, which then pass."""
        self.visitors.arrive(self.office, days * a_day)
        self._stay_quiet((days - 1) * DAY + Visitors.GONE_AFTER)
        self.visitors.expect_none()
        self._count("visitors", days * a_day)

    def _stay_quiet(self, seconds):
        self.fleet.wait_until_equal(self.fleet.running())
        self.fleet.skip(seconds)
        self.fleet.wait_until_equal(self.fleet.running())

    def _budgets_used(self):
        status = self.office.ask("STATUS")
        return status["dead_bytes"] / status["keep_deletes_bytes"]

    def _bound_dead_data(self):
        """The cluster must stop waiting for the closed shop at twice the budget. The third one is slack for a day's work."""
        until = self.now() + REMOVAL_WAIT
        while self._budgets_used() > 2.1 and self.removal_waits < REMOVAL_WAITS_MAX:
            self.fleet.pass_time(10)
            if self.now() > until:
                self.removal_waits += 1
                break
        if self._budgets_used() > 3:
            self.fleet.fail("garbage", "the dead data of the office exceeds three times its budget")

    def _sell(self, rounds, pause):
        for _ in range(rounds):
            for machine in self.fleet.running():
                self.workload.serve_customer(machine)
            self.workload.run_jobs(self.worker, 6)
            self.fleet.pass_time(pause)

    def _sell_long(self):
        """Outlasts the ten minutes after which a node warns about purges."""
        self._sell(rounds=21, pause=30)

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
        """Once in a run, when the closed shop keeps the dead data above its budget."""
        def is_overdue():
            return self._budgets_used() > 1.2 and self._is_member(self.seasonal)

        if self.fleet.circumstances["overdue purges"] or not is_overdue():
            return
        self._sell_long()
        if not is_overdue():
            return
        self._count("overdue purges")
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
        audit.ahead = max(map(self.fleet.ahead, machines)) + self.now() - audit.at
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
