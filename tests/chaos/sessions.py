"""The rules for a collection with a sliding TTL, which is used again after it has expired.

A *touch* reads the key, adds an element of its own, and renews the TTL, in one transaction. All touches of a key give the
same TTL. So the key always has a TTL, and an element lives until the end that its last renewal gave. A touch renews the
elements that it has read, and those that go back to the same creation of the key.
"""
import exemptions


def check(report, order, writes, reads):
    session = Session(report, order, [write for write in writes if write.is_possible])
    for read in reads:
        session.check(read)


class Session:
    def __init__(self, report, order, touches):
        self.report, self.order, self.touches = report, order, touches
        self.by_element = {touch.element: touch for touch in touches}
        self.origins = {}

    def _origins_of(self, element):
        """The elements with which the key was created, as far as the touch of this element has read it."""
        if element not in self.origins:
            self.origins[element] = {element}
            if (touch := self.by_element.get(element)) and touch.found:
                self.origins[element] = set().union(*map(self._origins_of, touch.elements()))
        return self.origins[element]

    def _renews(self, touch, element):
        origins = self._origins_of(element)
        return any(read == element or len(origins) == 1 and self._origins_of(read) == origins
                   for read in (touch.element, *touch.elements()))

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
            if touch.invoked <= end or touch.found and not touch.has_ttl:  # Its node still lacked the TTL.
                end = max(end, order.latest_expiry(touch))
        if not read.has_ttl:
            self._add("immortal", read, found, "is there without a TTL")
        elif not any(order.gave_expiry(touch, read) for touch in sent):
            self.report.add_read("ttl", read, f"no touch gave the expiry time {read.expiry:.3f}")
        elif read.invoked > read.expiry + order.margin:
            self.report.add_read("expired", read, f"still there after its expiry at {read.expiry:.3f}")
        elif read.invoked > end:
            self._add("expired", read, [oldest], f"is there, although the key expired by {end:.3f}")

    def _check_lives(self, read, held):
        running = [touch for touch in held if self.order.earliest_expiry(touch) > read.completed]
        for touch in held:
            if touch.element not in read.elements() and any(self._renews(other, touch.element) for other in running):
                self.report.add_read("early", read, f"{touch} is gone, although the TTL was renewed in time")
                return

    def _add(self, rule, read, touches, text):
        """The element of a touch may arrive before its TTL."""
        if all(self.order.holds(read, touch) for touch in touches):
            self.report.add_read(rule, read, f"{touches[0]} {text}")
        else:
            self.report.excuse(exemptions.IN_PARTS, read)
