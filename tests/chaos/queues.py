"""The rules for lists and streams. Each element is a register (registers.py), and the order has rules of its own."""
import itertools

import exemptions
import registers
from history import workload_of


class Entry(registers.Register):
    """A node may hold an entry and still hide it, until it knows that no earlier one will come. In the end it shows all."""

    def _settled(self, read):
        return [write for write in super()._settled(read) if write.is_delete or read.is_final]


def check_list(report, order, writes, reads):
    registers.check_collection(report, order, writes, reads)
    check_writers(report, order, writes, reads)
    check_one_order(report, reads)


def check_stream(report, order, writes, reads):
    registers.check_collection(report, order, writes, reads, Entry)
    check_writers(report, order, writes, reads)


def pairs_of(read):
    return itertools.combinations(read.elements(), 2)


def check_writers(report, order, writes, reads):
    """The elements of one writer keep their order."""
    adds = [write for write in writes if not write.is_delete]
    wrong = {(first.element, then.element) if then.element.startswith("L") else (then.element, first.element)
             for first, then in itertools.combinations(adds, 2) if order.is_same_writer(first, then)}
    # If a delete goes on the rescue list, its node gets the entry again, with a new id.
    returned = {(write.node, write.element) for write in writes if write.is_delete and order.is_listed(write)}
    for read in reads:
        for left, right in wrong.intersection(pairs_of(read)):
            if workload_of(read.key) == "stream" and returned & {(read.node, right), (read.node, "")}:
                report.excuse(exemptions.RESCUED, read)
            else:
                report.add_read("order", read, f"{left} stands before {right}, against the order of their writer")


def check_one_order(report, reads):
    """Two items have the same order in all reads on all nodes."""
    seen = {}
    for read in reads:
        for left, right in pairs_of(read):
            if other := seen.get((right, left)):
                report.add_read("order", read, f"{left} stands before {right}, but stood behind it on {other.node}")
            seen[left, right] = read
