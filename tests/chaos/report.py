"""The report of a run, as text and as one JSON object."""
import collections
import shlex
import statistics

import exemptions
from nemesis import NEEDS

MEANING = {
    "lost": "an acknowledged write is gone", "undone": "a deleted value is back", "vanished": "a re-created value is gone",
    "dirty": "a value that no client wrote, or whose write was refused", "backwards": "a node returned an older version than before",
    "expired": "a value was returned after its expiry", "unequal": "the nodes hold different data at the end", "slow": "the nodes were not equal within the time limit",
    "restless": "repair sessions although all nodes are equal", "refused": "a node without a fault refused its clients",
    "alone": "a salvaged node has left its cluster", "ignored": "a forgotten node has ignored join",
    "memory": "a node used more memory than allowed", "died": "a process ended although nobody stopped it", "conflict": "two values with one stamp",
    "identity": "two nodes used one id, or a node kept an id that it must give up", "rotten": "stored bytes changed without a fault",
    "doubled": "an increment counts more than once", "early": "data is gone before its expiry", "immortal": "a key has lost its TTL",
    "ttl": "an expiry time that no client gave", "torn": "a script saw a part of another script's writes",
    "interleaved": "two scripts ran on the same state", "sanitizer": "a sanitizer has reported an error",
    "set aside": "a node has put writes on its rescue list without a reason", "ceiling": "an exemption covers more than it may",
    "slower": "calls cost more in the end than at first", "garbage": "records pile up, or outlive their keys",
    "new id": "a node has changed its id without an accident", "false alarm": "a warning without a cause",
    "silent": "a warning that was due did not come",
    "order": "items of a list or entries of a stream are in a wrong order",
    "rollback": "a node reported the rollback of a counter without an accident",
}
COLUMNS = ("keys", "acknowledged", "definite", "reads", "violations")
EXIT_CODES = {"passed": 0, "violated": 1, "unknown": 2}


def note_run(report, run):
    """Adds figures of the run itself to the report."""
    options = run.options
    used = sorted({need for kind in report.history.evidence for need in NEEDS[kind]})
    report.figures["field"] = f"{options.field}: " + ", ".join(f"{need} by {run.field.how(need)}" for need in used)
    words = ["tools/dev", "chaos", run.plan.name, "--seed", options.seed, "--nodes", options.nodes, "--rate", options.rate,
             "--field", options.field]
    if options.minutes:
        words += ["--minutes", f"{options.minutes:g}"]
    if options.sanitized:
        words += ["--sanitized"]
    report.figures["again"] = shlex.join(map(str, words))
    report.figures["folder"] = str(run.folder)


def as_json(report):
    history = report.history
    return {"verdict": report.verdict, "plan": history.plan, "seed": history.seed, "nodes": history.nodes,
            "violations": dict(report.counts), "doubts": report.doubts, "evidence": history.evidence,
            "findings": [{"rule": finding.rule, "text": finding.text} for finding in report.findings],
            "workloads": report.workloads, "summary": summary(report),
            "exemptions": [{"name": one.name, "bug": one.is_bug, "count": len(report.excused[one]),
                            "ceiling": one.ceiling(report.totals), "cites": one.cites} for one in exemptions.ALL],
            "figures": report.figures}


def as_text(report):
    figures = report.figures
    acknowledged = ", ".join(f"{count:,} {level}" for level, count in sorted(figures["acknowledged"].items()))
    lines = [tables(report), "", f"acknowledged writes: {acknowledged or 'none'}",
             f"records purged on all nodes: {figures['purged']:,}; most resident memory: "
             f"{max(figures['resident, MiB'].values(), default=0)} MiB",
             "effects of faults: " + ", ".join(f"{fault} {count:,}" for fault, count in report.history.evidence.items())]
    for name, nodes in figures.get("first and last", {}).items():
        lines.append(f"{name}, first and last: " + ", ".join(f"{node} {first:,} and {last:,}" for node, (first, last) in nodes.items()))
    for rule, count in report.counts.items():
        lines.append(f"{count} × {rule}: {MEANING[rule]}")
        lines += [f"    {finding.text}" for finding in report.findings if finding.rule == rule][:5]
    lines += [f"proves nothing: {doubt}" for doubt in report.doubts]
    if report.verdict != "passed" and "again" in figures:
        lines.append(f"repeat: {figures['again']}")
    if "folder" in figures:
        lines.append(f"{figures['folder']}/report.html, history.jsonl and a log of each node")
    return "\n".join([*lines, summary(report)])


def summary(report):
    history = report.history
    violations = ", ".join(f"{count:,} {rule}" for rule, count in report.counts.items()) or "0 violations"
    known = sum(len(cases) for exemption, cases in report.excused.items() if exemption.is_bug)
    return (f"{history.plan}, seed {history.seed}, {len(history.nodes)} nodes: {report.verdict.upper()}, {violations} "
            f"in {len(history.operations):,} operations, {known:,} cases of known issues")


def tables(report):
    lines = [f"{'workload':18}" + "".join(f"{column:>14}" for column in COLUMNS)]
    for name, row in [*report.workloads.items(), ("all", sum(report.workloads.values(), collections.Counter()))]:
        lines.append(f"{name:18}" + "".join(f"{row[column]:14,}" for column in COLUMNS))
    for title, is_bug in (("excused: limit", False), ("known issue", True)):
        lines += ["", f"{title:18}{'count':>8}{'ceiling':>9}{'':13}in the manual"]
        lines += [f'{one.name:18}{len(report.excused[one]):8,}{one.ceiling(report.totals):9,} {one.unit:12}{one.cites}'
                  for one in exemptions.ALL if one.is_bug == is_bug]
    took = collections.defaultdict(list)
    for seconds, _, fault in report.figures["convergence, s"]:
        took[fault].append(seconds)
    lines += ["", "heals  median  longest  seconds until all nodes were equal, after"]
    for fault, times in [*sorted(took.items()), ("all", sum(took.values(), []))] if took else []:
        lines.append(f"{len(times):5}{statistics.median(times):8.1f}{max(times):9.1f}  {fault}")
    return "\n".join(lines)
