"""The rules for counters: every increment counts once, until a reset that has seen it.

Increment number i of a counter adds 4^i. So digit i of the value, in base 4, says how often that increment counts. A reset
returns the value that it has replaced, and so names the increments that it has removed.
"""
from history import NEVER

INCREMENTS_MAX = 26  # A score is a double, and exact up to 2^53.


def amount_of(index):
    return 4 ** index


def times_counted(value, index):
    return (value or 0) >> 2 * index & 3


def check(report, order, writes, reads):
    increments = [write for write in writes if write.kind == "add" and write.is_possible]
    resets = [write for write in writes if write.kind == "reset" and write.is_possible]
    sound = []
    for read in reads:
        sent = sum(3 * amount_of(write.index) for write in increments if write.invoked <= read.completed)
        if (read.found or 0) & ~sent:
            report.add_read("dirty", read, f"{read.found} is no sum of increments that were sent and not refused")
        else:
            sound.append(read)
    for increment in increments:
        removers = [reset for reset in resets if increment.invoked <= reset.completed
                    and (reset.outcome != "ok" or times_counted(reset.found, increment.index))]
        check_increment(report, order, increment, removers, sound)


def check_increment(report, order, increment, removers, reads):
    shown_at = {}  # place -> when it first returned the increment
    for read in reads:
        times, place = times_counted(read.found, increment.index), order.place(read)
        if times > 1:
            report.add_read("doubled", read, f"{increment} counts {times} times")
        elif times:
            shown_at.setdefault(place, read.completed)
            if reset := next((reset for reset in removers if order.holds(read, reset)), None):
                report.add_read("undone", read, f"{increment} counts, although {reset} had removed it")
        elif not any(reset is not read and reset.invoked <= read.completed for reset in removers):
            if read is increment or order.holds(read, increment):
                report.add_read("lost", read, f"{increment} does not count, and no reset had seen it")
            elif shown_at.get(place, NEVER) < read.invoked and order.is_definite(increment):
                report.add_read("backwards", read, f"{increment} no longer counts")
