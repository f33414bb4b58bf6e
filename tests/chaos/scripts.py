"""The rules for scripts: a script runs on one state of its node, and takes effect as a whole.

The clients of one node run a script that reads a string, a field and a score, and writes one new number to all three. No
other node writes these keys. Each of the three is also a register, so registers.py finds a part that is lost, and a
write of a script that was stopped.
"""
import collections

import exemptions
from history import workload_of


def check(report, order):
    calls = collections.defaultdict(list)  # batch -> its reads
    for op in report.history.operations:
        if op.kind == "get" and op.outcome == "ok" and op.batch is not None and workload_of(op.key) == "script":
            calls[op.batch].append(op)
    replaced = {}  # value -> the last read of a script that has replaced it
    for reads in calls.values():
        first, place = reads[0], order.place(reads[0])
        numbers = [read.found for read in reads]
        if len(set(numbers)) == 1:
            earlier = replaced.get((place, first.key, first.found))
            if earlier and order.is_listed(earlier):
                report.excuse(exemptions.RESCUED, first)
            elif earlier:
                report.add_read("interleaved", first, f"two scripts have replaced the value {first.found}")
            replaced[place, first.key, first.found] = first
        elif order.settled(first) < place[1]:  # The node gets the writes of its former disk from peers.
            report.excuse(exemptions.IN_PARTS, first)
        else:
            report.add_read("torn", next(filter(order.is_listed, reads), first), f"a script has read {numbers}")
