"""The rules for a collection with a sliding TTL, which is used again after it has expired.

A *touch* reads the key, adds an element of its own, and renews the TTL, in one transaction. All touches of a key give the
same TTL. So an element lives as long as each touch follows the one before within that time, and the key always has a TTL.
"""
import exemptions


def check(report, order, writes, reads):
    session = Session(report, order, [write for write in writes if write.is_possible])
    for read in reads:
        session.check(read)


class Session:
    def __init__(self, report, order, touches):
        self.report, self.order, self.touches = report, order, touches
        # The exemptions for TTLs need a host that creates the key anew, concurrently with a touch on another host.
        self.races = [(creator, other) for creator in touches if not creator.found for other in touches
                      if order.place(other) != order.place(creator)
                      and not self._has_seen(creator, other) and not self._has_seen(other, creator)]

    def _has_seen(self, touch, other):
        return other.element in touch.elements() or other.completed < self.order.settled(touch)

    def check(self, read):
        sent = [touch for touch in self.touches if touch is not read and touch.invoked <= read.completed]
        found = [touch for touch in sent if touch.element in read.elements()]
        held = [touch for touch in sent if self.order.holds(read, touch)]
        if len(found) < len(read.elements()):
            self.report.add_read("dirty", read, "an element was refused, or no client had sent it")
        elif found:
            self._check_ends(read, sent, found)
        self._check_lives(read, held)

    def _check_ends(self, read, sent, found):
        order, oldest = self.order, found[0]
        end = order.latest_expiry(oldest)
        for touch in sent:
            if touch.invoked <= end:
                end = max(end, order.latest_expiry(touch))
        if not read.has_ttl:
            self._add("immortal", exemptions.TTL_LOST, read, oldest, "is there without a TTL")
        elif not any(order.gave_expiry(touch, read) for touch in sent):
            self.report.add_read("ttl", read, f"no touch gave the expiry time {read.expiry:.3f}")
        elif read.invoked > read.expiry + order.margin:
            self.report.add_read("expired", read, f"still there after its expiry at {read.expiry:.3f}")
        elif read.invoked > end:
            self._add("expired", exemptions.EXPIRY_CANCELLED, read, oldest, f"is there, although the key expired by {end:.3f}")

    def _check_lives(self, read, held):
        alive_from = read.completed  # From this time until the read, the key has not expired.
        for touch in reversed(held):
            if self.order.earliest_expiry(touch) <= alive_from:
                return
            if touch.element not in read.elements():
                self._add("early", exemptions.TTL_WIPES, read, touch, "is gone, although the TTL was renewed in time")
                return
            alive_from = min(alive_from, touch.completed)

    def _add(self, rule, exemption, read, touch, text):
        """A race explains a violation if it happened before the read, and not wholly before the touch."""
        if any(touch.invoked <= max(a.completed, b.completed) and max(a.invoked, b.invoked) <= read.completed
               for a, b in self.races):
            self.report.excuse(exemption, read)
        elif rule != "early" and not self.order.holds(read, touch):
            self.report.excuse(exemptions.IN_PARTS, read)
        else:
            self.report.add_read(rule, read, f"{touch} {text}")
