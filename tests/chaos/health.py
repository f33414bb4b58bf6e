"""The rules for the nodes themselves: their roots, sessions, memory and availability.

On a busy machine, delays are not the fault of the nodes. Three times the delay that the test program measured for its
own samples is therefore added to the time limits. A run that is not timed has no such limits: the nodes must only
reach each state before the test program gives up.
"""
import collections

import exemptions
from history import NEVER

# Seconds after a heal, without the time to transfer records. The manual promises 10. If the delayed rumours leave a difference, the
# timers add up to about 7: rumours 1, gossip::limits::catch_up_quiet 2, next heartbeat 1, repair 1, and 2 until a later cut has settled.
CONVERGED_WITHIN = 7.0
REPAIR_RATE = 2000  # Records per second: a low estimate, so that the time limit is never too short.
MEMORY_MAX = 256 * 1024 * 1024  # For a node with less than a million small records.
CHECKED_WITHIN = 120  # Seconds for `starling check --all` under writes. network.md: "`check` can need `--within 2m`".
PURGED_WITHIN = 150.0  # Seconds: five steps of the horizon.
ANSWERED_WITHIN = 5.0  # Seconds.
GRACE = 2.0  # Seconds after a node's own fault in which it may still refuse.
FOUND_OUT_WITHIN = 10.0  # Seconds in which nodes must notice a shared id, or an old copy of their disk.
QUIET_FOR = 3.0  # Seconds without a session after the clients have stopped and all is equal.

# Faults of a node itself: it may refuse its clients or not answer. All other faults are in the network or the
# clock, and a node must serve its own clients during them.
LOCAL_FAULTS = {"kill", "storm", "pause", "disk_full", "wipe", "put_back", "restore", "clone", "corrupt_sst",
                "upgrade", "roll_out", "slow", "forget"}
# Only these faults let their nodes put writes on a rescue list.
RESCUING_FAULTS = {"forget", "put_back", "restore", "clone", "wipe", "corrupt_sst"}


def check(report):
    history = report.history
    report.figures["tester late by at most, s"] = late_between(history, 0.0, float("inf"))
    agreements = history.agreements()
    check_convergence(report, agreements)
    check_sessions(report)
    check_availability(report, agreements)
    check_memory(report)
    check_nodes(report)
    check_identity(report)
    check_rescues(report)
    check_evidence(report)


def late_between(history, since, until):
    """The largest delay of the test program's own samples in that time, in seconds."""
    return round(max((sample.late for sample in history.samples if since <= sample.at <= until), default=0.0), 2)


# ---- convergence ------------------------------------------------------------------------------
def check_convergence(report, agreements):
    """Slow: after a heal, all nodes must have the same root at a cut after the heal, while the clients write."""
    history, took = report.history, []
    for heal in history.events_of("healed"):
        until = min((event.at for event in history.events_of("begin") if event.at > heal.at), default=NEVER)
        at, after = converged_at(agreements, heal.at), f"after {heal.fault} at {heal.at:.1f}"
        limit = time_limit(heal) + 3 * late_between(history, heal.at - 1, heal.at + 2 * CONVERGED_WITHIN)
        if at >= until:
            seen = max((sample.at for sample in history.samples if sample.at < until), default=heal.at) - heal.at
            if seen >= limit:
                report.add("slow", f"not equal within {seen:.1f} s {after}")
            else:
                report.doubts.append(f"observed for only {seen:.1f} s {after}")
            continue
        took.append((round(at - heal.at, 2), round(limit, 1), heal.fault))
        if at - heal.at <= limit or not history.is_timed:
            continue
        if any(heal.at < pause.at < at <= pause.at + limit for pause in history.events_of("paused")):
            report.add("slow", f"equal only when the clients had stopped writing, {after}")
        else:
            report.add("slow", f"equal {at - heal.at:.1f} s {after}, the limit is {limit:.1f} s")
    report.figures["convergence, s"] = took
    for event in history.events_of("stalled"):
        report.add("slow", f"no progress during {event.fault} at {event.at:.1f}: {event.text}")


def time_limit(heal):
    return CONVERGED_WITHIN + heal.backlog / REPAIR_RATE + heal.extra


def converged_at(agreements, since):
    """When all nodes had first shown the same root for a cut that covers all writes up to `since`, or NEVER."""
    return next((at for at, cut in agreements if min(at, cut) >= since), NEVER)


def check_sessions(report):
    """Restless: without writes, equal nodes must exchange only heartbeats."""
    quiet = [event for event in report.history.events if event.what == "quiet"]
    if not quiet:
        report.doubts.append("the run never reached its quiet phase")
        return
    since = quiet[-1].at
    for node in report.history.nodes:
        seen = [sample for sample in report.history.samples if sample.node == node and sample.up and sample.at >= since]
        if not seen or seen[-1].at - seen[0].at < QUIET_FOR:
            report.doubts.append(f"{node} was not observed for {QUIET_FOR:g} s of the quiet phase")
        elif (more := seen[-1].sessions_total - seen[0].sessions_total) or seen[-1].sessions_open:
            report.add("restless", f"{node}: {more} sessions in {seen[-1].at - seen[0].at:.1f} s of quiet, "
                       f"{seen[-1].sessions_open} open")


# ---- service ----------------------------------------------------------------------------------
def injured_windows(history, agreements):
    """{node: [(fault, from, to)]}: the times of a node's own faults, at least until GRACE after their ends."""
    windows, open_since = collections.defaultdict(list), {}
    for event in sorted(history.events, key=lambda event: event.at):
        for node in event.nodes if event.fault in LOCAL_FAULTS else ():
            # A forgotten node is only isolated, until it is told to join.
            if event.what == ("joining" if event.fault == "forget" else "begin"):
                open_since.setdefault((node, event.fault), event.at)
            elif event.what == "end" and (node, event.fault) in open_since:
                until = max(event.at + GRACE + event.extra, converged_at(agreements, event.at))
                windows[node].append((event.fault, open_since.pop((node, event.fault)), until))
    for (node, fault), since in open_since.items():
        windows[node].append((fault, since, NEVER))
    return windows


def explains(fault, op, is_in_write):
    """Whether this fault of its node lets the operation fail, or be late."""
    if not op.error.partition(" ")[0].isupper():  # Not an error reply.
        return True
    if fault == "disk_full":
        return is_in_write
    return fault != "slow"  # The clients of the test share the slow link.


def service(history):
    """{node: {second: [answered, asked]}}, by the second in which an operation was sent."""
    seconds = collections.defaultdict(lambda: collections.defaultdict(lambda: [0, 0]))
    for op in history.operations:
        cell = seconds[op.node][int(op.invoked)]
        cell[0] += op.outcome in ("ok", "stopped")
        cell[1] += 1
    return seconds


def check_availability(report, agreements):
    """Refused: a node without a fault must serve every call, whatever happens to other nodes."""
    history, windows = report.history, injured_windows(report.history, agreements)
    limit = ANSWERED_WITHIN + 3 * late_between(history, 0.0, NEVER) if history.is_timed else NEVER
    writing = {op.batch for op in history.operations if op.is_write} - {None}
    for op in history.operations:
        if op.outcome in ("ok", "stopped") and op.completed - op.invoked <= limit:
            continue
        ended = op.invoked if op.completed == NEVER else op.completed
        if any(since <= ended and op.invoked - op.idle <= until and explains(fault, op, op.is_write or op.batch in writing)
               for fault, since, until in windows[op.node]):
            report.excuse(exemptions.OWN_FAULT, op)
        else:
            report.add("refused", f"{op.kind} {op.key} on {op.node} at {op.invoked:.3f}: "
                       + (op.error or f"the reply took {op.completed - op.invoked:.1f} s"))


# ---- the nodes --------------------------------------------------------------------------------
def check_memory(report):
    """Memory: the resident bytes of each node must stay within the budget."""
    most = collections.Counter()
    for sample in report.history.samples:
        most[sample.node] = max(most[sample.node], sample.rss)
    for node, rss in sorted(most.items()):
        if rss > MEMORY_MAX and not report.history.is_sanitized:
            report.add("memory", f"{node} held {rss >> 20} MiB, the budget is {MEMORY_MAX >> 20}")
    report.figures["resident, MiB"] = {node: rss >> 20 for node, rss in sorted(most.items())}


def check_nodes(report):
    """Died: a process ended by itself. Conflict: two values with one stamp. Rotten: stored bytes changed without a
    fault."""
    history = report.history
    for event in history.events:
        if event.what in ("died", "sanitizer", "alone", "ignored"):
            report.add(event.what, f"{', '.join(event.nodes)} at {event.at:.1f}: {event.text}")
    report.figures["purged"] = 0
    for node in history.nodes:
        seen = [sample for sample in history.samples if sample.node == node and sample.up]
        report.figures["purged"] += sum(max(0, b.purged - a.purged) for a, b in zip(seen, seen[1:]))
        if any(sample.conflicts for sample in seen):
            report.add("conflict", f"{node} counted {max(s.conflicts for s in seen)} pairs of values under one stamp")
        if any(sample.rollbacks for sample in seen) and not any(event.fault in RESCUING_FAULTS for event in history.events_of("begin")):
            report.add("rollback", f"{node} warned of {max(s.rollbacks for s in seen)} counter updates")
        if any(sample.corrupt for sample in seen) and not history.evidence.get("corrupt_sst"):
            report.add("rotten", f"{node} counted {max(s.corrupt for s in seen)} corrupt records")


def check_identity(report):
    """Identity: two running nodes may share an id only until they notice. A node that was set back to an old copy of
    its disk must get a new id, because the copy does not know what was written under the old one since."""
    history, shared_since = report.history, {}
    within = FOUND_OUT_WITHIN if history.is_timed else 10 * FOUND_OUT_WITHIN
    ids = {}  # node -> the id that it said last
    for sample in sorted(history.samples, key=lambda sample: sample.at):
        ids[sample.node] = sample.id if sample.up else ""
        others = [node for node, id in ids.items() if id and id == sample.id and node != sample.node]
        if not others or not sample.up:
            shared_since.pop(sample.node, None)
        elif sample.at - shared_since.setdefault(sample.node, sample.at) > within:
            report.add("identity", f"{sample.node} and {', '.join(others)} both use the id {sample.id} at {sample.at:.1f}")
            shared_since[sample.node] = float("inf")  # Reported once.
    for event in history.events:
        if event.what != "end" or event.fault not in ("put_back", "restore"):
            continue
        # When the fault ends, the node may have had its new id for a while.
        began = max((other.at for other in history.events if other.what == "begin" and other.fault == event.fault
                     and other.at < event.at), default=event.at - GRACE)
        for node in event.nodes:
            before = [s.id for s in history.samples if s.node == node and s.up and s.at < began][-1:]
            after = [s.id for s in history.samples if s.node == node and s.up and s.at > event.at + within][:1]
            if before and after and before == after:
                report.add("identity", f"{node} was put back to an old copy by {event.at:.1f} and still uses the id {after[0]}")


def check_rescues(report):
    """Set aside: a node may put writes on its rescue list only after a fault of its own id or disk."""
    causes = [event for event in report.history.events_of("begin") if event.fault in RESCUING_FAULTS]
    for event in report.history.events_of("rescued"):
        node, = event.nodes
        if not any(node in cause.nodes and event.since <= cause.at <= event.at for cause in causes):
            report.add("set aside", f"{node} has {len(event.records)} records on its rescue list at {event.at:.1f}")


def check_evidence(report):
    """A run proves nothing about a fault that had no effect."""
    if not report.history.evidence:
        report.doubts.append("no fault was injected")
    for fault, count in report.history.evidence.items():
        if not count:
            report.doubts.append(f"the fault '{fault}' had no effect")
