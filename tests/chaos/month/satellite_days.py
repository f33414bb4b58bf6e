"""The days of a month whose shops are satellites, without and with accidents. See README.md."""
import contextlib
import shutil
import signal
import sys
import time

import support
from loop_disk import LoopDisk
from month import till_rules
from month.days import SMALL_DISK_MIB, Calendar, record
from month.till_rules import Accident, Backup, Stocktaking
from month.tills import ORDERS, SCOPE, STOCK, Tills
from month.trace import DAY, End, Trace
from resp import ReplyError

# The small shop's daily orders with a photo. Those of a week fit on its disk, but not those of the month.
PHOTOS_A_DAY, PHOTO_BYTES = 64, 64 * 1024
IMAGE_AGE = 90 * DAY


def run(seed, hosts, closed_for, folder, is_quiet, has_accidents):
    """As days.run()."""
    trace = Trace(seed, f"--satellites{' --accidents' * has_accidents} --closed {closed_for} --nodes {hosts}")
    kind = MonthWithAccidents if has_accidents else SatelliteMonth
    return record(trace, lambda fleet, dice: kind(fleet, dice, hosts, Calendar(closed_for)).play(is_quiet), folder / till_rules.FILE)


def has_caught_up(status):
    satellite = status.get("satellite") or {}
    uploads = satellite.get("uploads")
    if satellite.get("state") != "in_sync" or not uploads:
        return False
    return uploads["confirmed"] and not (uploads["entries"] or uploads["keys"] or uploads["comparing"])


class SatelliteMonth:
    OFFICES = ("office",)

    def __init__(self, fleet, dice, hosts, calendar):
        self.fleet, self.dice, self.calendar, self.now = fleet, dice, calendar, fleet.timeline.now
        self.tills = Tills(fleet, dice)
        fleet.site.settings["resp.ack"] = "durable"
        self.offices = [fleet.add(name, is_behind_nat=False) for name in self.OFFICES]
        self.office = self.offices[0]
        self.shops = [fleet.add(f"shop{number}", is_behind_nat=True) for number in range(1, hosts - 1)]
        self.small, self.seasonal = self.shops[1:3]
        self.disk = self._mount_small_disk(self.small.node)
        self.restored_at = 0.0

    def _mount_small_disk(self, node):
        """Returns a disk that can lose its power, or None on a machine without loop devices."""
        disk = LoopDisk(node.folder / "image", node.folder / "disk", SMALL_DISK_MIB)
        if why := disk.make():
            print(f"the small disk is a tmpfs, which keeps unsynced writes: {why}", file=sys.stderr)
            support.run("mount", "--mkdir", "-t", "tmpfs", "-o", f"size={SMALL_DISK_MIB}m", "none", disk.folder)
        node.data_dir = disk.folder / "data"
        node.data_dir.mkdir(mode=0o700)
        return None if why else disk

    def play(self, is_quiet):
        self._found()
        for day in range(1, self.calendar.last + 1):
            self._trade(day)
            self._audit()
            self._run_doctor()
            if not is_quiet:
                used = shutil.disk_usage(self.small.node.data_dir).used
                print(f"day {day} of {self.calendar.last}: {used >> 20} of {SMALL_DISK_MIB} MiB used on {self.small.name}",
                      file=sys.stderr, flush=True)
            self._close()
            self.fleet.timeline.skip(DAY - self.now() % DAY)
            self._open(day + 1)
        self._audit()
        self.fleet.trace.add(End(self.now(), self.fleet.circumstances))

    def _open_shops(self):
        return [shop for shop in self.shops if shop.connection]

    def _count(self, circumstance, times=1):
        self.fleet.circumstances[circumstance] += times

    # ---- joining ------------------------------------------------------------------------------
    def _found(self):
        self._boot_offices()
        self._unite_offices()
        self.office.node.set_scope(SCOPE, ["price:"], [office.node for office in self.offices], more=("--send", ORDERS, "--write", STOCK))
        self.fleet.wait_until_equal(self.offices)
        for shop in self.shops:
            self._install(shop)

    def _unite_offices(self):
        for office in self.offices[1:]:
            office.disconnect()
            office.node.join(self.office.node)
            office.node.wait_healthy()
            office.connect()

    def _install(self, shop, clock_error=0):
        shop.set_online(True)
        shop.boot(clock_error)
        self.fleet.wait_until_ready([shop])
        self._admit(shop)

    def _admit(self, shop, *options):
        invitation = self.office.node.satellite_invitation(SCOPE, "--name", shop.name)
        with self._restarting([shop]):
            shop.node.cli("join", *options, invitation, check=True)

    @contextlib.contextmanager
    def _restarting(self, shops):
        """These shops may restart by themselves, which closes their connections. Waits until they have caught up."""
        def is_back(shop):
            with contextlib.suppress(OSError, ReplyError):
                return has_caught_up(shop.node.status())
            time.sleep(0.05)  # A start needs the processor, so little time may be skipped meanwhile.
            return False

        for shop in shops:
            shop.disconnect()
        yield
        for shop in shops:
            self.fleet.wait_for(lambda: is_back(shop), "operator", f"{shop.name} catches up", interval=0.2)
            shop.connect()

    # ---- mornings and evenings ----------------------------------------------------------------
    def _boot_offices(self):
        for office in self.offices:
            if not office.connection:
                office.boot()
                office.get_time_from_ntp()
        self.fleet.wait_until_ready(self.offices)

    def _open(self, day):
        """The shops sell before their routers are up, and link to the office before NTP answers."""
        self._boot_offices()
        shops = [shop for shop in self.shops if shop is not self.seasonal or day not in self.calendar.closed]
        for shop in shops:
            errors = {"the right time": 0, "the time of the shutdown": shop.stopped_at - self.now(),
                      "the date of the image": -IMAGE_AGE - self.now()}
            name = self.dice.choice(list(errors))
            self._count(f"boots with {name}")
            shop.set_online(False)
            shop.boot(errors[name])
        self.fleet.wait_until_ready(shops)
        self._sell(rounds=3)
        # A restored cluster has a new digest key, for which a satellite restarts.
        with self._restarting([shop for shop in shops if shop.stopped_at < self.restored_at]):
            for shop in shops:
                shop.set_online(True)
        self._sell(rounds=3)
        for shop in shops:
            if self.dice.random() < 0.7:
                shop.get_time_from_ntp()

    def _close(self):
        """Hosts lose their power one after the other, during uploads or with orders that they could not send."""
        self.seasonal.set_online(False)
        machines = self.fleet.running()
        self.dice.shuffle(machines)
        for machine in machines:
            self._sell(rounds=1, pause=self.dice.choice((0, 0.1, 1)))
            if machine in self.offices and self.dice.random() < 0.3:
                self._count("nights with an office on")
            else:
                self._cut_power(machine)

    def _cut_power(self, machine):
        self._count("power cuts")
        if machine is not self.small or not self.disk:
            return machine.power_off(signal.SIGKILL)
        machine.node.set_paused(True)  # A sync that is in flight during the cut would report success.
        self.disk.cut()
        machine.power_off(signal.SIGKILL)
        self.disk.unmount()
        self.disk.mount()
        self._count("power cuts that drop unsynced writes")

    # ---- business hours -----------------------------------------------------------------------
    def _trade(self, day):
        if day == self.calendar.new_shop:
            self.shops.append(self.fleet.add(f"shop{len(self.shops) + 1}", is_behind_nat=True))
            self._install(self.shops[-1], -IMAGE_AGE)
        for _ in range(PHOTOS_A_DAY):
            self.tills.sell(self.small, PHOTO_BYTES)
        self._sell(rounds=5)

    def _sell(self, rounds, pause=0.5):
        for _ in range(rounds):
            for shop in self._open_shops():
                self.tills.sell(shop)
            self.fleet.pass_time(pause)

    def _wait_for_uploads(self):
        for shop in self._open_shops():
            self.fleet.wait_for(lambda: has_caught_up(shop.ask("STATUS")), "operator", f"{shop.name} catches up", interval=0.5)

    def _audit(self):
        self._wait_for_uploads()
        if len(self.offices) > 1:
            self.fleet.wait_until_equal(self.offices)
        self.tills.consume(self.office)
        stock = {shop.name: {host.name: self.tills.read_stock(shop, host) for host in (shop, *self.offices)} for shop in self._open_shops()}
        self.fleet.trace.add(Stocktaking(self.now(), stock))

    def _run_doctor(self):
        for machine in self.fleet.running():
            for finding in machine.cli("doctor", "--config", machine.node.config_path)[0]["findings"]:
                if finding["level"] == "warning":
                    self._count(f"warnings of doctor about {finding['topic']}")
                elif finding["level"] != "ok":
                    self.fleet.fail("operator", f"{machine.name}: {finding['text']}")


class MonthWithAccidents(SatelliteMonth):
    """The operator does what deploy/manual/operations/uploads.md and backup.md say."""
    OFFICES = ("office", "annex")

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.backup = self.fleet.site.folder / "backup"
        last, new_shop = self.calendar.last, self.calendar.new_shop
        self.events = {2: self._fail_over, new_shop - 1: self._back_up, new_shop + 1: self._restore,
                       last - 4: self._replace_disk, last - 2: self._fail_over}

    def _trade(self, day):
        super()._trade(day)
        if event := self.events.get(day):
            self._audit()
            event()

    def _upstream_of(self, shop):
        return shop.ask("STATUS")["satellite"]["upstream"]

    def _fail_over(self):
        """An office fails with orders that the other one lacks. It returns after its shops have sent them again."""
        failing = next(office for office in self.offices if office.name == self._upstream_of(self.shops[0]))
        self.fleet.site.partition(self.OFFICES[:1], self.OFFICES[1:])
        self._sell(rounds=3)
        self._wait_for_uploads()
        self._sell(rounds=1, pause=0.1)
        self._count("failovers", sum(self._upstream_of(shop) == failing.name for shop in self._open_shops()))
        self._cut_power(failing)
        self.fleet.trace.add(Accident(self.now(), "failover"))
        self._sell(rounds=3)
        self._wait_for_uploads()
        self.fleet.site.heal()
        self._boot_offices()

    def _back_up(self):
        self.office.node.cli("backup", "create", self.backup, check=True)
        self.fleet.trace.add(Backup(self.now()))

    def _destroy(self, machine):
        machine.power_off(signal.SIGKILL)
        shutil.rmtree(machine.node.data_dir)
        machine.node.data_dir.mkdir(mode=0o700)

    def _restore(self):
        """Both offices are lost. The backup lacks two days of orders, and the newest shop."""
        for office in self.offices:
            self._destroy(office)
        self.restored_at = self.fleet.trace.add(Accident(self.now(), "restore")).at
        self._sell(rounds=3)
        node, (*known, newest) = self.office.node, self._open_shops()
        with self._restarting(known):
            node.run(self.fleet.site.binary("starlingd"), "restore", self.backup, "--config", node.config_path)
            self.office.boot()
            self.office.get_time_from_ntp()
            node.wait_running()
            node.cli("node", "adopt", "--yes", check=True)
            node.wait_healthy()
            self.office.connect()
            self._boot_offices()
            self._unite_offices()
        self._admit(newest, "--keep-data")
        self._sell(rounds=3)

    def _replace_disk(self):
        """A shop's disk fails while the shop is offline. The new one has an old date."""
        shop = self.shops[0]
        shop.set_online(False)
        self._sell(rounds=3)
        self._destroy(shop)
        self.fleet.trace.add(Accident(self.now(), "disk", shop.name))
        self.office.node.cli("satellites", "remove", shop.name, "--yes", check=True)
        self._install(shop, -IMAGE_AGE - self.now())
        self._sell(rounds=3)
