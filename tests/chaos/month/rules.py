"""Judges the Trace of a month: the data of each audit against the writes before it, and each warning against its cause."""
import collections
import math
import re

import exemptions
from month.trace import DAY, IN_STEP, QUEUE, Audit, Condition, End, Failure, Notice, Write, when

TOLERANCE = 1.0  # Seconds by which right clocks may differ.
NOTICE_DELAY = 30  # Seconds for which a node may report a condition that has ended.
JOURNAL_KEEPS = 7 * DAY  # The next audit may come after a whole tombstone window.
PURGE_WARNING_AFTER = 540  # The daemon's ten minutes count from the last acknowledgement.
REMOVED_AFTER = 2 * DAY  # No night is that long.
SHARES_MAX = 2  # Records of one host for one counter.
HOST = re.compile(r"\b(?:office|shop\d+b?)\b")


class Report:
    def __init__(self, trace):
        self.trace = trace
        self.findings = collections.defaultdict(dict)  # rule -> key or other subject -> its first violation, in words
        self.excused = {limit: set() for limit in exemptions.OF_MONTH}  # The ids of the writes or conditions that each covers.
        self.explained = collections.Counter()  # cause -> warnings
        self.removals = [one for one in trace.all(Condition) if one.kind == "removed"]
        self.totals = {"writes": len(trace.all(Write)), "outages": sum(one.kind == "away" for one in trace.all(Condition))}

    def add(self, rule, at, subject, text):
        self.findings[rule].setdefault(subject, f"{when(at)}: {text}")

    def excuse(self, limit, case):
        self.excused[limit].add(id(case))

    @property
    def verdict(self):
        return "violated" if self.findings else "passed" if all(map(self.trace.all, (Write, Audit, End))) else "unknown"


def check(trace):
    report = Report(trace)
    for failure in trace.all(Failure):
        report.add(failure.rule, failure.at, failure.text, failure.text)
    check_data(report)
    check_nodes(report)
    check_notices(report)
    for limit, cases in report.excused.items():
        if len(cases) > (ceiling := limit.ceiling(report.totals)):
            report.add("ceiling", trace.entries[-1].at, limit, f"'{limit.name}' covers {len(cases)} {limit.unit}, its ceiling is {ceiling}")
    return report


# ---- data ---------------------------------------------------------------------------------------
def check_data(report):
    rules = {"setting": check_string, "voucher": check_string, "session": check_session,
             "article": check_counter, "sales": check_counter, QUEUE: check_queue}
    unsent, delivered = [], collections.defaultdict(list)
    for entry in report.trace.entries:
        if isinstance(entry, Write):
            unsent.append(entry)
            if entry.kind == "default":
                report.add("lost", entry.at, entry.key, f"{entry.host} did not find {entry.key}, and stored a default")
        elif isinstance(entry, Audit):
            for write in unsent:
                if write.host in entry.data:
                    delivered[write.key].append(write)
                    delivered[write.key].sort(key=lambda one: one.at)
            unsent = [write for write in unsent if write.host not in entry.data]
            for key in sorted(set(delivered).union(*entry.data.values())):
                check_key(report, entry, key, delivered[key], rules[key.partition(":")[0]])


def check_key(report, audit, key, writes, rule):
    """`rule` returns None, or the name of the violated rule and the reason."""
    values = []
    for host, data in audit.data.items():
        if (value := data.get(key)) not in values:
            values.append(value)
            if violation := rule(report, audit, writes, value):
                report.add(violation[0], audit.at, key, f"{key} on {host} {violation[1]}")
    if len(values) > 1 and rule is not check_session:  # A session can expire between two reads.
        report.add("unequal", audit.at, key, f"{key} differs between hosts with equal roots")


def describe(write):
    return f"{write.kind} {write.value} by {write.host} on {when(write.at)}"


def check_string(report, audit, writes, value):
    """The last write wins, unless a clock explains why it lost. Then a conflict journal must have the key."""
    matching = [write for write in writes if write.value == value]
    if value is not None and not matching:
        return "dirty", f"is {value}, which no host wrote"
    for winner in reversed(matching):
        losers = [write for write in writes if write.at > winner.at]
        if all(can_lose(loser, winner) for loser in losers):
            return excuse_losers(report, audit, losers, winner)
        if value is not None and outlives_purged_delete(report, winner, losers):
            report.excuse(exemptions.BEYOND_WINDOW, winner)
            return None
    return "lost" if writes[-1].value else "undone", f"is {value} after {describe(writes[-1])}"


def outlives_purged_delete(report, write, later):
    """Whether a removed host has brought an unsent write, and the members had purged the delete that would have beaten it."""
    for removal in report.removals:
        if removal.host == write.host and removal.at <= write.at:
            others = [one for one in later if one.host != write.host]
            return len(others) == len(later) and others[-1].value is None and others[-1].at < (removal.until or math.inf)
    return False


def can_lose(later, earlier):
    has_seen = later.host == earlier.host or (earlier.value is not None and later.replaced == earlier.value)
    return not has_seen and later.at - later.behind <= earlier.at + earlier.ahead + TOLERANCE


def excuse_losers(report, audit, losers, winner):
    for loser in losers:
        limit = (exemptions.OLD_DATE_WRITE if loser.behind else
                 exemptions.AHEAD_WRITE if winner.ahead > IN_STEP else exemptions.CLOSE_WRITES)
        has_aged = not loser.behind and audit.at - loser.at > JOURNAL_KEEPS
        if id(loser) not in report.excused[limit] and loser.key not in audit.journal and not has_aged:
            return "lost", f"is {winner.value}, and no conflict journal has {describe(loser)}"
        report.excuse(limit, loser)
    return None


def check_session(report, audit, writes, exists):
    """A session lasts until its logout, or for its TTL after the last renewal."""
    if not writes:
        return "dirty", "was never created"
    if logout := next((write for write in writes if write.kind == "logout"), None):
        return ("undone", f"exists after {describe(logout)}") if exists else None
    last = writes[-1]
    if exists:
        ends_by = max(write.at + write.ahead + write.value for write in writes)
        return ("expired", f"outlives {describe(last)}") if audit.at > ends_by + TOLERANCE else None
    read_by = audit.at + audit.ahead + TOLERANCE
    if read_by < max(write.at - write.behind + write.value for write in writes):
        return "early", f"is gone after {describe(last)}"
    if read_by < last.at + last.value:
        report.excuse(exemptions.OLD_DATE_TTL, last)
    return None


def check_counter(_report, _audit, writes, value):
    total = sum(write.value for write in writes)
    return None if value == total else ("lost", f"is {value}, but its increments add up to {total}")


def check_queue(_report, _audit, writes, waiting):
    """Each job is either waiting or was popped, exactly once."""
    pushed = collections.Counter(write.value for write in writes if write.kind == "push")
    found = collections.Counter([write.value for write in writes if write.kind == "pop"] + waiting)
    if missing := pushed - found:
        return "lost", f"lacks the jobs {list(missing)[:5]}"
    if surplus := found - pushed:
        return "undone", f"repeats the jobs {list(surplus)[:5]}"
    return None


# ---- nodes --------------------------------------------------------------------------------------
def check_nodes(report):
    ids, may_renew = {}, {removal.host: removal for removal in report.removals}
    articles = len({write.key for write in report.trace.all(Write) if write.key.startswith("article:")})
    for audit in report.trace.all(Audit):
        for host, present in audit.ids.items():
            if host in may_renew and may_renew[host].until and may_renew[host].until <= audit.at:
                ids[host] = present
                del may_renew[host]
            if ids.setdefault(host, present) != present:
                report.add("new id", audit.at, host, f"{host} was {ids[host]}, and is now {present}")
        if audit.rescued:
            report.add("set aside", audit.at, "", f"{audit.rescued} records are on rescue lists")
        if audit.stock_records > articles * (1 + SHARES_MAX * (len(ids) + len(report.removals))):
            report.add("garbage", audit.at, "", f"{articles} counters on {len(ids)} hosts have {audit.stock_records} records")


# ---- warnings -----------------------------------------------------------------------------------
def check_notices(report):
    conditions = report.trace.all(Condition)
    for notice in report.trace.all(Notice):
        present = [one for one in conditions if one.at <= notice.at <= (one.until or math.inf) + NOTICE_DELAY]
        if cause := cause_of(notice, present):
            report.explained[cause] += 1
        else:
            report.add("false alarm", notice.at, (notice.host, re.sub(r"\d+", "", notice.text)),
                       f"{notice.source} of {notice.host}, {notice.topic}: {notice.text}")


def cause_of(notice, conditions):
    """The cause of a warning in words, or None. `conditions` are those of its time."""
    named = set(HOST.findall(notice.text))

    def holds(kind, hosts, for_seconds=0):
        return any(one.kind == kind and one.host in hosts and one.at + for_seconds <= notice.at for one in conditions)

    match notice.source, notice.topic:
        case ("log", "membership") | ("doctor", "member") if holds("away", {*named, notice.host, "office"}):
            return "a member is unreachable"
        case _, "horizon" if holds("away", named, PURGE_WARNING_AFTER) and not holds("away", {notice.host}):
            return "an absent member holds back purges"
        case "log", "clock" if holds("ahead", {*named, notice.host}):
            return "a clock was ahead"
        case "log", "clock" if "assumes that the clock" in notice.text:
            return "a clock was ahead at an earlier boot"
        case "log", _ if "restarting to continue" in notice.text and holds("ahead", {notice.host}):
            return "a clock was ahead"
        case _, "identity" | "membership" | "member" | "roster" | "sync" | "catch-up" if holds("returning", {*named, notice.host}):
            return "a removed host returns"
        # A member knows the removed host only by its address.
        case "log", "link" if "removed automatically" in notice.text and any(one.kind == "returning" for one in conditions):
            return "a removed host returns"
        case "log", "expiry" if "expired while this host was removed" in notice.text and holds("returning", {notice.host}):
            return "the unsent sessions of a removed host have expired"
        case "log", "roster" if "removed automatically" in notice.text and holds("away", named, REMOVED_AFTER):
            return "an absent member is removed"
        case _, "disk" if holds("filling", {notice.host}):
            return "a small disk is low on space"
        case "doctor", "member" if holds("filling", named) and "disk space" in notice.text:
            return "a small disk is low on space"
        case "doctor", "sync" if holds("new", {notice.host}):
            return "a new host has not met all members"
        case _ if notice.text.startswith("RocksDB is a debug build"):
            return "RocksDB is a debug build"
    return None
