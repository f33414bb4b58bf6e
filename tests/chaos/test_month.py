"""The rules of the plan `month` find each kind of violation in forged traces, and excuse only the stated limits."""
import dataclasses
import os
import pathlib
import sys
import tempfile
import unittest

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
import exemptions  # noqa: E402
from month import report as reports, rules, till_rules  # noqa: E402
from month.till_rules import Accident, Arrival, Backup, Sale, Stocktaking  # noqa: E402
from month.trace import DAY, HOUR, Audit, Condition, End, Failure, Notice, Trace, Write  # noqa: E402

HOSTS = ("office", "shop1")


def audit(at, data, hosts=HOSTS, **more):
    return Audit(at, dict.fromkeys(hosts, data), **{"ids": {host: host for host in hosts}, **more})


def trace_of(*entries):
    trace = Trace(seed=1)
    trace.entries = list(entries)
    return trace


class Case(unittest.TestCase):
    def finds(self, rule, *entries, excused=None):
        """Expects only this rule to be violated (None: no rule), and only this exemption to be used."""
        report = rules.check(trace_of(*entries))
        self.assertEqual(list(report.findings), [rule] if rule else [], reports.as_text(report))
        self.assertEqual([limit for limit, cases in report.excused.items() if cases], [excused] if excused else [])


class Strings(Case):
    KEY = "voucher:1"
    FIRST = Write(0, "office", "set", KEY, "a")

    def test_the_last_write_wins(self):
        writes = self.FIRST, Write(10, "shop1", "set", self.KEY, "b")
        for rule, value in ((None, "b"), ("lost", "a"), ("lost", None), ("dirty", "c")):
            self.finds(rule, *writes, audit(20, {self.KEY: value}, journal=[self.KEY]))

    def test_an_old_date_does_not_excuse_losing_to_a_write_that_was_seen(self):
        delete = Write(10, "shop1", "set", self.KEY, None, replaced="a", behind=DAY)
        self.finds(None, self.FIRST, delete, audit(20, {}))
        self.finds("undone", self.FIRST, delete, audit(20, {self.KEY: "a"}, journal=[self.KEY]))

    def test_an_old_date_excuses_a_loser_within_its_lag_and_in_the_journal(self):
        def story(behind, journal):
            return self.FIRST, Write(100, "shop1", "set", self.KEY, "b", behind=behind), audit(200, {self.KEY: "a"}, journal=journal)

        self.finds(None, *story(100, [self.KEY]), excused=exemptions.OLD_DATE_WRITE)
        self.finds("lost", *story(90, [self.KEY]))
        self.finds("lost", *story(100, []))

    def test_a_fast_clock_wins_up_to_the_ceiling(self):
        fast, end = Write(0, "office", "set", self.KEY, "a", ahead=20), audit(30, {self.KEY: "a"}, journal=[self.KEY])
        losers = [Write(at, "shop1", "set", self.KEY, str(at)) for at in (10, 15)]
        self.finds(None, fast, losers[0], end, excused=exemptions.CLOSE_WRITES)
        self.finds("ceiling", fast, *losers, end, excused=exemptions.CLOSE_WRITES)

    def test_a_host_that_is_ahead_beats_later_writes_only_within_its_lead(self):
        def story(at, journal):
            return (Write(0, "shop1", "set", self.KEY, "a", ahead=HOUR), Write(at, "office", "set", self.KEY, "b"),
                    audit(2 * HOUR, {self.KEY: "a"}, journal=journal))

        self.finds(None, *story(HOUR - 10, [self.KEY]), excused=exemptions.AHEAD_WRITE)
        self.finds("lost", *story(HOUR + 10, [self.KEY]))
        self.finds("lost", *story(HOUR - 10, []))

    def test_the_writes_of_a_closed_shop_count_when_it_returns(self):
        closed = self.FIRST, Write(10, "shop1", "set", self.KEY, "b"), audit(DAY, {self.KEY: "a"}, hosts=["office"])
        self.finds(None, *closed)
        self.finds("lost", *closed, audit(14 * DAY, {self.KEY: "a"}))

    def test_only_an_unsent_write_of_a_removed_shop_may_outlive_a_later_delete(self):
        unsent, removal = Write(10, "shop1", "set", self.KEY, "b"), Condition(5, "shop1", "removed", until=90 * DAY)
        delete, end = Write(DAY, "office", "set", self.KEY, None), audit(99 * DAY, {self.KEY: "b"})
        self.finds(None, unsent, delete, removal, end, excused=exemptions.BEYOND_WINDOW)
        self.finds("undone", unsent, delete, end)
        self.finds("undone", unsent, delete, Condition(20, "shop1", "removed", until=90 * DAY), end)
        self.finds("undone", unsent, removal, Write(91 * DAY, "office", "set", self.KEY, None), end)
        self.finds("lost", unsent, Write(DAY, "office", "set", self.KEY, "c"), removal, end)

    def test_a_stored_default(self):
        self.finds("lost", Write(0, "shop1", "default", "setting:1", "default"))

    def test_hosts_that_read_differently(self):
        split = Audit(9, {"office": {self.KEY: "a"}, "shop1": {self.KEY: "b"}}, {}, journal=[self.KEY])
        self.finds("unequal", self.FIRST, Write(0.5, "shop1", "set", self.KEY, "b"), split, excused=exemptions.CLOSE_WRITES)


class Sessions(Case):
    KEY = "session:1"
    LOGIN = Write(0, "office", "login", KEY, HOUR)

    def test_a_session_lasts_for_its_ttl_after_the_last_renewal(self):
        writes = self.LOGIN, Write(100, "shop1", "renew", self.KEY, HOUR)
        self.finds(None, *writes, audit(HOUR + 90, {self.KEY: True}), audit(HOUR + 110, {}))
        self.finds("early", *writes, audit(HOUR + 90, {}))
        self.finds("expired", *writes, audit(HOUR + 110, {self.KEY: True}))

    def test_an_old_date_never_shortens_the_ttl_of_another_host(self):
        writes = self.LOGIN, Write(100, "shop1", "renew", self.KEY, HOUR, behind=DAY)
        self.finds("early", *writes, audit(200, {}))
        self.finds(None, *writes, audit(HOUR + 10, {}), excused=exemptions.OLD_DATE_TTL)

    def test_a_session_that_must_not_exist(self):
        self.finds("undone", self.LOGIN, Write(5, "shop1", "logout", self.KEY, behind=DAY), audit(9, {self.KEY: True}))
        self.finds("dirty", audit(9, {self.KEY: True}))


class CountersAndJobs(Case):
    ADDS = Write(0, "office", "add", "article:1", 100), Write(1, "shop1", "add", "article:1", -3, behind=DAY)

    def test_sums_are_exact(self):
        for rule, value in ((None, 97), ("lost", 100), ("lost", 94), ("lost", None)):
            self.finds(rule, *self.ADDS, audit(9, {"article:1": value}))

    def test_records_are_bounded(self):
        self.finds(None, *self.ADDS, audit(9, {"article:1": 97}, stock_records=5))
        self.finds("garbage", *self.ADDS, audit(9, {"article:1": 97}, stock_records=6))

    def test_each_job_runs_once(self):
        writes = Write(0, "office", "push", "jobs", "a"), Write(1, "office", "push", "jobs", "b"), Write(2, "shop1", "pop", "jobs", "a")
        for rule, waiting in ((None, ["b"]), ("lost", []), ("undone", ["a", "b"])):
            self.finds(rule, *writes, audit(9, {"jobs": waiting}))
        self.finds("undone", *writes, Write(3, "shop1", "pop", "jobs", "a"), audit(9, {"jobs": ["b"]}))


class Nodes(Case):
    def test_ids_rescue_lists_and_refusals(self):
        self.finds("new id", audit(1, {}), audit(2, {}, ids={"shop1": "other"}))
        self.finds("set aside", audit(1, {}, rescued=1))
        self.finds("refused", Failure(1, "refused", "SET on shop1: TRYAGAIN"))

    def test_a_removed_shop_returns_under_one_new_id(self):
        story = audit(1, {}), Condition(1, "shop1", "removed", until=5), audit(6, {}, ids={"shop1": "second"})
        self.finds(None, *story)
        self.finds("new id", *story, audit(7, {}, ids={"shop1": "third"}))
        self.finds("new id", *story, audit(7, {}, ids={"office": "second"}))
        self.finds("set aside", *story, audit(7, {}, ids={"shop1": "second"}, rescued=1))

    def test_a_cause_must_match_in_host_time_and_topic(self):
        away = Condition(100, "shop1", "away", until=200)
        self.finds(None, away, Notice(150, "office", "log", "membership", "shop1: suspect -> dead"))
        for at, topic, member in ((90, "membership", "shop1"), (300, "membership", "shop1"), (150, "membership", "shop2"), (150, "loss", "shop1")):
            self.finds("false alarm", away, Notice(at, "office", "log", topic, f"{member}: suspect -> dead"))

    def test_a_purge_warning_must_name_a_member_that_has_long_been_away(self):
        away = Condition(0, "shop1", "away")
        self.finds(None, away, Notice(600, "office", "log", "horizon", "held back by shop1"))
        self.finds("false alarm", away, Notice(60, "office", "log", "horizon", "held back by shop1"))
        self.finds("false alarm", away, Notice(600, "office", "log", "horizon", "held back by shop2"))

    def test_only_the_small_disk_may_be_low_and_only_during_the_closure(self):
        closure = Condition(0, "shop2", "filling", until=100)
        for rule, at, host in ((None, 50, "shop2"), ("false alarm", 50, "shop1"), ("false alarm", 200, "shop2")):
            self.finds(rule, closure, Notice(at, host, "log", "disk", "the disk is 87 % full"))

    def test_a_night_is_no_cause_for_a_removal(self):
        for rule, at in ((None, 8 * DAY), ("false alarm", DAY)):
            self.finds(rule, Condition(0, "shop1", "away"), Notice(at, "office", "log", "roster", "shop1 was removed automatically"))

    def test_only_a_returning_host_may_report_expired_writes(self):
        returning, text = Condition(0, "shop1", "returning", until=100), "2 writes expired while this host was removed"
        for rule, at, host in ((None, 50, "shop1"), ("false alarm", 50, "shop2"), ("false alarm", 200, "shop1")):
            self.finds(rule, returning, Notice(at, host, "log", "expiry", text))

    def test_a_night_without_power_is_no_cause_for_a_purge_warning(self):
        night = [Condition(0, host, "away", until=DAY) for host in HOSTS]
        self.finds("false alarm", *night, Notice(DAY + 5, "office", "log", "horizon", "held back by shop1"))

    def test_a_clock_alarm_must_concern_a_host_that_is_ahead(self):
        ahead, alarm = Condition(5, "shop1", "ahead", until=100), Notice(20, "office", "log", "clock", "the clock on shop1 was ahead")
        self.finds(None, ahead, alarm)
        self.finds("false alarm", Condition(0, "shop1", "away"), alarm)
        self.finds("false alarm", ahead, Notice(20, "office", "log", "clock", "the clock on shop2 was ahead"))
        self.finds("false alarm", ahead, Notice(200, "office", "log", "clock", alarm.text))

    def test_a_clock_is_no_cause_for_a_new_id_or_a_rescue_list(self):
        story = audit(1, {}), Condition(2, "shop1", "ahead", until=5)
        self.finds("new id", *story, audit(6, {}, ids={"shop1": "second"}))
        self.finds("set aside", *story, audit(6, {}, rescued=1))


class Traces(unittest.TestCase):
    ENTRIES = Write(0, "office", "add", "sales", 1), audit(1, {"sales": 1}), End(2, {"power cuts": 1})

    def test_only_a_complete_run_passes(self):
        self.assertEqual(rules.check(trace_of(*self.ENTRIES)).verdict, "passed")
        self.assertEqual(rules.check(trace_of(*self.ENTRIES[:-1])).verdict, "unknown")

    def test_a_saved_trace_is_loaded_without_loss(self):
        with tempfile.TemporaryDirectory() as folder:
            path = pathlib.Path(folder, "trace")
            trace_of(*self.ENTRIES).save(path)
            self.assertEqual(Trace.load(path).entries, list(self.ENTRIES))


def sale(number, host="shop1", entry=None):
    return Sale(0, host, number, entry or f"{number}-0", "tea", 2)


def arrival(number, host="shop1", entry=None):
    return Arrival(0, number, host, entry or f"{number}-0")


def stocktaking(sold, last, **at_office):
    stock = {"tea": -2 * sold, "sold": sold, f"receipt:{sold}": last}
    return Stocktaking(0, {"shop1": {"shop1": stock, "office": stock | at_office}})


class Satellites(unittest.TestCase):
    FIRST_DAY = (sale(1), arrival(1), stocktaking(1, last=1))

    def trace(self, *entries):
        """Each entry happens a second after the one before."""
        trace = Trace(1)
        trace.entries = [dataclasses.replace(entry, at=at) for at, entry in enumerate((*self.FIRST_DAY, *entries))]
        return trace

    def finds(self, rule, *entries):
        report = till_rules.check(self.trace(*entries, End(0, {})))
        self.assertEqual((list(report.findings), report.verdict), ([rule], "violated") if rule else ([], "passed"), till_rules.as_text(report))

    def test_an_order_must_have_arrived_unless_its_shop_is_closed(self):
        self.finds("lost", sale(2), stocktaking(2, last=2))
        self.finds(None, sale(2, "shop2"), stocktaking(1, last=1))

    def test_two_orders_of_a_shop_must_not_share_an_id(self):
        self.finds("lost", sale(2, entry="1-0"))
        self.finds(None, sale(2, "shop2", entry="1-0"))

    def test_only_an_accident_after_its_sale_may_double_an_order(self):
        self.finds("doubled", arrival(1))
        self.finds("doubled", Accident(0, "failover"), sale(2), arrival(2), arrival(2))
        self.finds(None, Accident(0, "failover"), arrival(1))

    def test_even_a_duplicate_must_have_the_sender_and_id_of_its_order(self):
        for forged in arrival(1, "shop2"), arrival(1, entry="1-1"), arrival(2):
            self.finds("dirty", Accident(0, "failover"), forged)

    def test_the_orders_of_one_shop_must_keep_their_order(self):
        self.finds("order", sale(2), sale(3), arrival(3), arrival(2))
        self.finds(None, sale(2), sale(3, "shop2"), arrival(3, "shop2"), arrival(2))

    def test_stock_must_be_exact(self):
        self.finds("stock", stocktaking(1, last=1, tea=-4))
        self.finds("stock", sale(2), arrival(2), stocktaking(2, last=2, **{"receipt:1": 1}))
        self.finds("stock", sale(2), arrival(2), stocktaking(1, last=1))

    def test_what_a_backup_lacks_must_arrive_again(self):
        restored = Backup(0), sale(2), arrival(2), Accident(0, "restore")
        self.finds("lost", *restored, stocktaking(2, last=2))
        self.finds(None, *restored, arrival(2), stocktaking(2, last=2))

    def test_a_lost_disk_excuses_only_its_own_unsent_sales(self):
        self.finds(None, sale(2), Accident(0, "disk", "shop1"), sale(3), arrival(3), stocktaking(2, last=3))
        self.finds("stock", Accident(0, "disk", "shop1"), sale(2), arrival(2), stocktaking(1, last=2))
        self.finds("lost", Stocktaking(0, {"shop2": {}}), sale(2), Accident(0, "disk", "shop2"), stocktaking(2, last=2))

    def test_a_month_must_need_no_operator_and_reach_its_end(self):
        self.finds("operator", Failure(0, "operator", "shop1: uploads are stuck"))
        self.assertEqual(till_rules.check(self.trace()).verdict, "unknown")

    def test_a_trace_survives_its_file(self):
        trace = self.trace(Backup(0), Accident(0, "restore"))
        with tempfile.TemporaryDirectory() as folder:
            trace.save(path := pathlib.Path(folder, till_rules.FILE))
            self.assertEqual(till_rules.load(path).entries, trace.entries)


if __name__ == "__main__":
    unittest.main(verbosity=2 if os.environ.get("VERBOSE") else 1)
