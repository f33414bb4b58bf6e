"""Judges a history: compares the promises to the clients with their reads and the final states.

`check(history)` returns a Report with one of these verdicts:
  violated  a rule found a violation
  unknown   no violation, but the run proves nothing: no write was certain, a fault of the plan had no effect, or
            the final state of a node could not be read
  passed    otherwise

Each rule reports only what is certain (see order.py). All that the rules excuse is listed in exemptions.py.
"""
import collections
import dataclasses

import ageing
import applications
import counters
import exemptions
import health
import queues
import registers
import scripts
import sessions
from history import workload_of
from order import Order

# workload -> the rules for one of its keys. They get its writes and reads in the order in which these were sent.
RULES = {"string": registers.check_string, **dict.fromkeys(("hash", "set", "zset"), registers.check_collection),
         "counter": counters.check, "lease": registers.check_lease, "session": sessions.check, "script": registers.check_string,
         "list": queues.check_list, "stream": queues.check_stream,
         "limiter": applications.check_limiter, "window": applications.check_window, "board": applications.check_board,
         **dict.fromkeys(("presence", "allowed"), registers.check_collection)}
EXAMPLES_MAX = 20  # Findings kept for each rule, one for each key; all are counted.


@dataclasses.dataclass
class Finding:
    rule: str
    text: str
    key: str = ""


class Report:
    def __init__(self, history):
        self.history, self.order = history, Order(history)
        self.findings = []  # The first EXAMPLES_MAX of each rule.
        self.counts = collections.Counter()  # rule -> all of them
        self.doubts = []  # Why the run proves nothing, in words.
        self.figures = {}  # name -> number or text, for people
        self.workloads = collections.defaultdict(collections.Counter)  # workload -> column of the table -> number
        self.excused = collections.defaultdict(dict)  # exemption -> the operations or events that it covers, by id
        self.totals = collections.Counter()  # unit of a ceiling -> number

    def add(self, rule, text, key=""):
        self.counts[rule] += 1
        if key:
            self.workloads[workload_of(key)]["violations"] += 1
        keys = [finding.key for finding in self.findings if finding.rule == rule]
        if len(keys) < EXAMPLES_MAX and not (key and key in keys):
            self.findings.append(Finding(rule, text, key))

    def add_read(self, rule, read, text):
        """A node that sets a record aside has no version of it, until repair brings that of the members."""
        if rule not in ("dirty", "doubled") and self.order.is_listed(read):
            self.excuse(exemptions.RESCUED, read)
        else:
            when = "in the end" if read.is_final else f"at {read.invoked:.3f}"
            self.add(rule, f"{read.key} on {read.node} {when}: {text}", read.key)

    def excuse(self, exemption, case):
        self.excused[exemption][id(case)] = case

    @property
    def verdict(self):
        return "violated" if self.counts else "unknown" if self.doubts else "passed"


def check(history):
    report = Report(history)
    check_keys(report)
    scripts.check(report, report.order)
    check_equal_finals(report)
    health.check(report)
    ageing.check(report)
    count_writes(report)
    check_ceilings(report)
    if not any(row["definite"] for row in report.workloads.values()):
        report.doubts.append("no write of the run is certain to have happened")
    for event in history.events:
        if event.what == "failure":
            report.doubts.append(f"the test program failed: {event.text}")
    if unread := [node for node in history.nodes if node not in history.finals]:
        report.doubts.append(f"the final state of {', '.join(unread)} was not read")
    return report


def check_keys(report):
    writes, reads = collections.defaultdict(list), collections.defaultdict(list)
    for op in report.history.operations:
        if op.is_write:
            writes[op.key].append(op)
    for op in report.history.reads():
        reads[op.key].append(op)
    for key in sorted(writes.keys() | reads.keys()):
        RULES[workload_of(key)](report, report.order, *(sorted(ops[key], key=lambda op: op.invoked) for ops in (writes, reads)))
        report.workloads[workload_of(key)].update(keys=1, reads=len(reads[key]))
        report.totals.update(writes=len(writes[key]), reads=len(reads[key]))
    report.totals.update(operations=len(report.history.operations), heals=len(report.history.events_of("healed")))


def check_equal_finals(report):
    """Equal: after heal and quiet each key is the same on every node. Expiring keys are read after their time."""
    states = report.history.finals
    for key in sorted(set().union(*states.values())):
        found = {node: state.get(key) for node, state in states.items()}
        first, *others = found.values()
        if any(other != first for other in others):
            report.add("unequal", f"{key} ends as " + ", ".join(
                f"{'absent' if index is None else index} on {node}" for node, index in sorted(found.items())), key)


def count_writes(report):
    levels = collections.Counter()
    for write in (op for op in report.history.operations if op.is_write):
        if exemption := report.order.exemption(write):
            report.excuse(exemption, write)
        row = report.workloads[workload_of(write.key)]
        row["definite"] += report.order.is_definite(write)
        if write.outcome == "ok" and write.wrote:
            row["acknowledged"] += 1
            levels["wait" if write.acks else write.level] += 1
    report.figures["acknowledged"] = dict(levels)
    report.figures["operations"] = len(report.history.operations)


def check_ceilings(report):
    for exemption, cases in report.excused.items():
        ceiling = exemption.ceiling(report.totals)
        if len(cases) > ceiling and (report.history.is_timed or not exemption.grows_with_load):
            report.add("ceiling", f"'{exemption.name}' covers {len(cases)} {exemption.unit}, its ceiling is {ceiling}")
