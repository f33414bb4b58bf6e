"""The rules for all data of which the later write wins: a string, one element of a collection, the TTL of a lease.

Each of these is a last-writer-wins register. The *floors* of a read are the writes that its node certainly held: its own,
those that it has returned before, and the settled ones. A read is right if some write explains its result, and that
write is not certainly older than a floor.
"""
import bisect
import collections
import heapq
import itertools

import exemptions
from history import UNNAMED, Operation


def check_string(report, order, writes, reads):
    Register(report, order, "", writes).check(reads)


def check_collection(report, order, writes, reads, register=None):
    """DEL of the key is a delete in the register of each element, unless its transaction writes the element again."""
    deletes = [write for write in writes if not write.element]
    names = {write.element for write in writes if write.element}.union(*(read.elements() for read in reads))
    for name in sorted(names):
        own = [write for write in writes if write.element == name]
        batches = {write.batch for write in own} - {None}
        (register or Register)(report, order, name, own + [delete for delete in deletes if delete.batch not in batches]).check(reads)


def check_lease(report, order, writes, reads):
    """The first write creates the key with a TTL, and the others change that TTL. The value read is the expiry time."""
    whole = []
    for read in reads:
        is_without_ttl = read.found == UNNAMED and not any(
            write.index == UNNAMED and write.is_possible and write.invoked < read.completed for write in writes)
        if not is_without_ttl or not writes:
            whole.append(read)
        elif any(order.holds(read, write) for write in writes):
            report.add_read("immortal", read, "no TTL, and no client removed it")
        else:
            report.excuse(exemptions.IN_PARTS, read)
    check_string(report, order, writes, whole)


class Register:
    def __init__(self, report, order, element, writes):
        self.report, self.order, self.element = report, order, element
        # A delete that answers 0 has read that the register is absent.
        self.empty_deletes = [Operation(write.node, "get", write.key, write.invoked, write.completed, "ok")
                              for write in writes if write.is_delete and not write.wrote]
        possible = sorted((write for write in writes if write.is_possible), key=lambda write: write.invoked)
        self.definite = sorted(filter(order.is_definite, possible), key=order.known_at)
        self.definite_at = [order.known_at(write) for write in self.definite]
        self.removers = [write for write in possible if write.is_delete or write.ttl is not None]
        self.by_index = collections.defaultdict(list)
        for write in possible:
            if not write.is_delete:
                self.by_index[write.index].append(write)

    def check(self, reads):
        places = collections.defaultdict(lambda: ([], []))
        for read in sorted(reads + self.empty_deletes, key=lambda read: read.invoked):
            places[self.order.place(read)][0].append(read)
        for write in self.definite:
            places[self.order.place(write)][1].append(write)
        for reads_there, writes_there in places.values():
            self._check_floors(reads_there, writes_there)
            self._check_no_return(reads_there)

    def _add(self, rule, read, text):
        self.report.add_read(rule, read, f"{self.element}: {text}" if self.element else text)

    def _writers_of(self, index):
        """A change of a TTL that got no reply has no index, and may have written any."""
        return self.by_index.get(index) or self.by_index.get(None, ())

    # ---- floors -------------------------------------------------------------------------------
    def _check_floors(self, reads, writes):
        order, floors = self.order, []
        coming = sorted((order.known_at(write), id(write), write) for write in writes)
        for read in reads:
            while coming and coming[0][0] < read.invoked:
                new = heapq.heappop(coming)[2]
                floors = [floor for floor in floors if floor is not new and not order.before(floor, new)] + [new]
            index = read.elements().get(self.element)
            if index is None:
                self._check_absent(read, floors + self._settled(read))
                continue
            self._check_present(read, index, floors + self._settled(read))
            if len(found := self.by_index.get(index, ())) == 1 and order.is_definite(found[0]):
                heapq.heappush(coming, (read.completed, id(found[0]), found[0]))

    def _settled(self, read):
        """The settled writes that may be the newest one."""
        end = bisect.bisect(self.definite_at, self.order.settled(read))
        if not end:
            return []
        return self.definite[bisect.bisect_left(self.definite_at, self.definite[end - 1].invoked - self.order.margin):end]

    def _explanation(self, read, writes, floors):
        """One of the writes that is not certainly older than a floor, or None."""
        close = None
        for write in writes:
            later = [floor for floor in floors if write.completed < floor.invoked]
            if not any(self.order.before(write, floor) for floor in floors):
                if not later:
                    return write
                close = close or write
        if close:
            self.report.excuse(exemptions.CLOCK_ORDER, read)
        return close

    def _check_present(self, read, index, floors):
        order, writers = self.order, self._writers_of(index)
        newest = next(sent_before(read, writers), None)
        if newest is None:
            self._add("dirty", read, f"value {index} was refused, or no client had sent it")
            return
        timed = (write for write in sent_before(read, writers) if read.is_final or order.gave_expiry(write, read))
        if (first := next(timed, None)) is None:
            self._add("ttl" if read.has_ttl else "immortal", read, f"expires at {read.expiry:.3f}, after {newest}")
        elif (found := self._explanation(read, itertools.chain([first], timed), floors)) is None:
            floor = max((floor for floor in floors if order.before(first, floor)), key=order.known_at)
            self._add("undone" if floor.is_delete else self._loss(read, floor), read, f"{first}, although {floor} came later")
        elif read.invoked > order.latest_expiry(found):
            self._add("expired", read, f"{found} is still there")

    def _check_absent(self, read, floors):
        order, values = self.order, [floor for floor in floors if not floor.is_delete]
        removers = (write for write in sent_before(read, self.removers)
                    if write.is_delete or order.earliest_expiry(write) < read.completed)
        if not values or self._explanation(read, removers, floors):
            return
        floor = max(values, key=order.known_at)
        rule = "early" if floor.ttl is not None else self._loss(read, floor)
        if rule == "lost" and any(write.is_delete for write in self.removers):
            rule = "vanished"
        self._add(rule, read, f"absent, although nothing removed {floor}")

    def _loss(self, read, floor):
        return "lost" if self.order.known_at(floor) <= self.order.settled(read) else "backwards"

    # ---- without a known order ----------------------------------------------------------------
    def _check_no_return(self, reads):
        """A value that a node has replaced or deleted never returns there. An expiry is no delete: a clock may go back."""
        gone, last, shown = set(), None, None
        for read in reads:
            if last and read.invoked <= last.completed or self.order.is_listed(read):
                continue
            index = read.elements().get(self.element)
            if index in gone:
                self._add("undone" if shown is None else "backwards", read, f"value {index} is back after {last.invoked:.3f}")
                gone.clear()
            elif index != shown and len(writers := self.by_index.get(shown, ())) == 1 and writers[0].ttl is None:
                gone.add(shown)
            last, shown = read, index


def sent_before(read, writes):
    """The writes that the read may have seen, newest first. `writes` are sorted by the time at which they were sent."""
    end = bisect.bisect(writes, read.completed, key=lambda write: write.invoked)
    return (writes[at] for at in reversed(range(end)))
