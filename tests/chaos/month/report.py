"""The report of a month, as text and as one JSON object."""
from month.trace import Audit, End
from report import MEANING


def as_json(report):
    trace, audits = report.trace, report.trace.all(Audit)
    violations = {rule: len(texts) for rule, texts in report.findings.items()}
    return {"verdict": report.verdict, "plan": "month", "seed": trace.seed, "violations": violations,
            "findings": [{"rule": rule, "text": text} for rule, texts in report.findings.items() for text in texts.values()],
            "evidence": next((end.circumstances for end in trace.all(End)), {}), "warnings": report.explained,
            "exemptions": [{"name": one.name, "bug": one.is_bug, "count": len(cases), "ceiling": one.ceiling(report.totals),
                            "cites": one.cites} for one, cases in report.excused.items()],
            "figures": {"stock records": max((audit.stock_records for audit in audits), default=0)},
            "summary": f"month, seed {trace.seed}: {report.verdict.upper()}, {counted(violations) or '0 violations'} "
                       f"in {report.totals['writes']:,} writes and {len(audits)} audits"}


def as_text(report):
    facts = as_json(report)
    lines = [counted(facts["evidence"]) or "the run ended before its last day",
             f"most records of the stock counters: {facts['figures']['stock records']}",
             "", f"{'excused':18}{'count':>8}{'ceiling':>9}  in the manual",
             *("{name:18}{count:8,}{ceiling:9,}  {cites}".format(**one) for one in facts["exemptions"]),
             "", "warnings  cause", *(f"{count:8,}  {cause}" for cause, count in report.explained.most_common()), ""]
    for rule, texts in report.findings.items():
        lines += [f"{len(texts)} × {rule}: {MEANING[rule]}", *(f"    {text}" for text in list(texts.values())[:5])]
    if report.verdict != "passed":
        lines.append(f"repeat: tools/dev chaos month --seed {report.trace.seed} {report.trace.options}")
    return "\n".join([*lines, facts["summary"]])


def counted(counts):
    return ", ".join(f"{count:,} {name}" for name, count in sorted(counts.items()))
