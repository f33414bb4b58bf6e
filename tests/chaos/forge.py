"""Builds forged histories for the tests of the checker, one operation in each line.

    h = Forge()
    first = h.set("a", "k")              # Acknowledged. Each operation takes 10 ms, and the next starts 10 ms later.
    h.get("b", "k", first)
    h.ends(k=first)                      # The final state of all nodes; or h.ends_on("b", k=None)
    report = checker.check(h.history())

By default the nodes are healthy: equal roots, no sessions, and a fault that had an effect.
"""
import unittest

import checker
from history import Event, History, NEVER, Operation, Sample

NODES = ("a", "b", "c")
BEGAN = 1_700_000_000.0


class Forge:
    def __init__(self, clock_bound=0.5):
        self.now = 0.0
        self.clock_bound = clock_bound
        self.operations, self.events = [], []
        self.finals = {node: {} for node in NODES}
        self.evidence = {"partition": 7}
        self.count = {}  # key -> writes so far
        self.healed_at, self.equal_at = None, None
        self.sessions = {}  # node -> sessions in each second of quiet
        self.rss = 30 << 20
        self.is_refusal_a_fault = True  # A write that fails comes with a fault of its node.
        self.edits = []  # What a test does to the finished history.

    # ---- operations ---------------------------------------------------------------------------
    def write(self, node, kind, key, outcome="ok", **fields):
        self.count[key] = self.count.get(key, 0) + 1
        index = fields.setdefault("index", self.count[key])
        fields.setdefault("completed", NEVER if outcome == "unknown" else self.now + 0.01)
        operation = Operation(node, kind, key, self.now, outcome=outcome, **fields)
        if outcome in ("fail", "unknown") and self.is_refusal_a_fault:
            self.event("begin", fault="kill", nodes=[node])
            self.event("end", fault="kill", nodes=[node])
        self.operations.append(operation)
        self.now += 0.02
        return index

    def set(self, node, key, outcome="ok", **fields):
        return self.write(node, "set", key, outcome, **fields)

    def setex(self, node, key, ttl, **fields):
        return self.write(node, "set", key, ttl=ttl, **fields)

    def delete(self, node, key, outcome="ok", **fields):
        return self.write(node, "del", key, outcome, **fields)

    def get(self, node, key, found, **fields):
        self.operations.append(Operation(node, "get", key, self.now, self.now + 0.01, "ok", found=found, **fields))
        self.now += 0.02

    def sleep(self, seconds):
        self.now += seconds

    def settle(self):
        """Waits until all nodes have shown one root for all writes so far."""
        self.sleep(4)

    # ---- events and states --------------------------------------------------------------------
    def event(self, what, **fields):
        self.events.append(Event(self.now, what, **fields))

    def heal(self, took=2.5, fault="kill", **fields):
        """All faults are over now; all nodes show one root `took` seconds later (None: never)."""
        self.event("healed", fault=fault, **fields)
        self.healed_at, self.equal_at = self.now, None if took is None else self.now + took

    def ends(self, **state):
        for node in NODES:
            self.finals[node].update(state)

    def ends_on(self, node, **state):
        self.finals[node].update(state)

    def history(self):
        quiet = self.now + 10
        for node in NODES:  # What else they served meanwhile.
            self.operations += [Operation(node, "get", "else", i / 200, i / 200, "ok") for i in range(200)]
        self.events += [Event(quiet, "final"), Event(quiet, "quiet")]
        history = History(1, "forged", list(NODES), self.clock_bound, self.operations, self.events,
                          finals=self.finals, evidence=self.evidence, began_unix=BEGAN)
        for number, node in enumerate(NODES):
            for second in range(int(quiet) + 6):
                diverges = self.healed_at is not None and second >= self.healed_at and (
                    self.equal_at is None or second < self.equal_at)
                history.samples.append(Sample(
                    float(second), node, True, cut=int(BEGAN) + second - 2, root=f"{second} {number if diverges else 0}",
                    rss=self.rss, sessions_total=self.sessions.get(node, 0) * max(0, second - int(quiet))))
        for edit in self.edits:
            edit(history)
        return history

    def report(self):
        return checker.check(self.history())


class Case(unittest.TestCase):
    def setUp(self):
        self.h = Forge()

    def finds(self, rule):
        report = self.h.report()
        self.assertEqual(list(report.counts), [rule], [finding.text for finding in report.findings])
        self.assertEqual(report.verdict, "violated")

    def passes(self, *excused):
        """The exemptions `excused` were needed, and no other known issue."""
        report = self.h.report()
        self.assertEqual((report.verdict, report.doubts), ("passed", []), [f.text for f in report.findings])
        self.assertEqual({one for one in report.excused if one.is_bug or one in excused}, set(excused))

    def is_unknown(self, words):
        report = self.h.report()
        self.assertEqual(report.verdict, "unknown", [finding.text for finding in report.findings])
        self.assertTrue(any(words in doubt for doubt in report.doubts), report.doubts)
