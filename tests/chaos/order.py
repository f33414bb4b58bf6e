"""What is certain about writes: whether they happened, which nodes hold them, and their order.

**Happened.** A write is *possible* unless it was refused. It is *definite* if it was acknowledged or read, and no
exemption covers it.

**Held.** A node holds its own definite writes. When all nodes have shown the same root for a cut, the writes before that
cut are *settled*: every node holds them, or their successors. Both are true within one *life* of a node. A new disk, or
an old copy of a disk, begins a new life.

**Order.** The larger stamp wins, but clients do not see stamps. `before(a, b)` means: if both writes exist, b has the
larger stamp. It is claimed only if a was accepted before b was sent, and one of these holds:

same node  The stamps of a node always increase within one life, also over restarts.
far apart  The clock of a node is at most `clock_bound` off the true time. The bound covers the lead that restarts cause,
           and the clock steps of the plan. Writes that are more than twice the bound apart have their
           stamps in the order of time.
seen       A read on b's node returned a, and b was written there later in the same life. The stamp of a local write
           always exceeds that of the stored record.
"""
import bisect
import collections

import exemptions
from history import NEVER


class Order:
    def __init__(self, history):
        self.margin = 2 * history.clock_bound  # The most that two clocks differ.
        self._destroyed = history.events_of("destroyed")
        self._lives = collections.defaultdict(lambda: [-NEVER])  # node -> the times at which its lives began
        for event in self._destroyed:
            for node in event.nodes:
                self._lives[node].append(event.at)
        self._listed = collections.defaultdict(list)  # (node, key) -> (element, event) of its rescue list
        for event in history.events_of("rescued"):
            for key, element in event.records:
                self._listed[event.nodes[0], key].append((element, event))
        self._ids = collections.defaultdict(list)  # node -> (time, its id)
        for sample in sorted(history.samples, key=lambda sample: sample.at):
            if sample.up:
                self._ids[sample.node].append((sample.at, sample.id))
        self._agreements = history.agreements()
        self._agreed_at = [agreement.at for agreement in self._agreements]
        self._clock_bound = history.clock_bound
        self._known_at = {}  # id of a write -> when it had surely been accepted
        self._served_by = collections.defaultdict(set)  # id of a write -> nodes
        self._seen = {}  # (place, id of a write) -> first completion of a read that returned it
        self._observed_batches = set()
        writes = [op for op in history.operations if op.is_write and op.is_possible]
        self._observe(writes, history.reads())
        self._exemptions = {id(write): self._find_exemption(write) for write in writes}

    def _observe(self, writes, reads):
        named = collections.defaultdict(list)
        for write in writes:
            if write.index and write.kind == "set":
                named[write.key, write.element, write.index].append(write)
        for read in reads:
            for element, index in read.elements().items():
                if len(found := named.get((read.key, element, index), ())) != 1:
                    continue
                write, = found
                self._known_at[id(write)] = min(self.known_at(write), read.completed)
                self._served_by[id(write)].add(read.node)
                seen = self.place(read), id(write)
                self._seen[seen] = min(self._seen.get(seen, NEVER), read.completed)
                if write.batch is not None:
                    self._observed_batches.add(write.batch)

    # ---- happened -----------------------------------------------------------------------------
    def is_definite(self, write):
        return self._exemptions.get(id(write), True) is None

    def exemption(self, write):
        """Why a write that was not refused may have no effect, or None."""
        if write.is_delete and not write.wrote:
            return exemptions.EMPTY_DELETE
        return self._exemptions.get(id(write))

    def _find_exemption(self, write):
        if self.is_listed(write):
            return exemptions.RESCUED
        if any(self._may_destroy(event, write) for event in self._destroyed if write.node in event.nodes):
            return exemptions.LOST_DISK
        if write.outcome != "ok" and id(write) not in self._served_by and write.batch not in self._observed_batches:
            return exemptions.NO_REPLY
        return None

    def is_listed(self, op):
        """Whether the record of the operation went on the rescue list of its node, by a fault at that time."""
        return any((element == op.element or "" in (element, op.element))
                   and self._settled_at(event.since) <= op.completed and op.invoked <= event.at
                   for element, event in self._listed.get((op.node, op.key), ()))

    def _may_destroy(self, event, write):
        """Whether all disks that certainly held the write were lost before it was settled."""
        if write.invoked > event.at or write.completed < max(event.since, self._settled_at(event.at)):
            return False
        lost = {node for other in self._destroyed for node in other.nodes
                if write.invoked <= other.at and self._settled_at(other.at) <= write.completed}
        return write.acks < len(lost) and self._served_by.get(id(write), set()) <= lost

    # ---- held ---------------------------------------------------------------------------------
    def place(self, op):
        """The node of the operation, and the time at which that life of it began."""
        lives = self._lives[op.node]
        return op.node, lives[bisect.bisect(lives, op.invoked) - 1]

    def _settled_at(self, at, life=-NEVER):
        count = bisect.bisect(self._agreed_at, at)
        if not count or self._agreements[count - 1].cut < life:
            return -NEVER
        return self._agreements[count - 1].cut - self._clock_bound

    def settled(self, op):
        """When `op` was sent, its node held all definite writes that were accepted before this time."""
        return NEVER if op.is_final else self._settled_at(op.invoked, self.place(op)[1])

    def holds(self, op, write):
        """Whether the node of `op` certainly held the write, or a successor, when `op` was sent."""
        at = self.known_at(write)
        if at >= op.invoked or not self.is_definite(write):
            return False
        return at < self.settled(op) or self.place(op) == self.place(write)

    # ---- order --------------------------------------------------------------------------------
    def known_at(self, write):
        return self._known_at.get(id(write), write.completed)

    def is_same_writer(self, first, then):
        """Whether one node has certainly accepted both writes in this order, under one id and on one disk."""
        if first.completed >= then.invoked or self.place(first) != self.place(then):
            return False
        ids = self._ids[first.node]
        begin, end = (bisect.bisect(ids, at, key=lambda one: one[0]) for at in (first.invoked - self.margin, then.completed + self.margin))
        return end < len(ids) and ids[max(0, begin - 1)][1] == ids[end][1]

    def before(self, a, b):
        """b's stamp is certainly the larger one, if both happened. False: not certain."""
        apart = b.invoked - self.known_at(a)
        if a is b or apart <= 0:
            return False
        if apart > self.margin:
            return True
        place = self.place(b)
        return place == self.place(a) or self._seen.get((place, id(a)), NEVER) < b.invoked

    def earliest_expiry(self, write):
        return NEVER if write.ttl is None else write.invoked + write.ttl - self.margin

    def latest_expiry(self, write):
        return NEVER if write.ttl is None else self.known_at(write) + write.ttl + self.margin

    def gave_expiry(self, write, read):
        """Whether the expiry time that the read found can be that of the write."""
        return self.earliest_expiry(write) <= read.expiry <= self.latest_expiry(write)
