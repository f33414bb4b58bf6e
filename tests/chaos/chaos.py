"""Injects faults into a cluster by a plan, heals it, and judges the replies that its clients got.

    chaos.py [PLAN] [--minutes N] [--seed S] [--nodes N] [--rate OPS] [--field KIND] [--sanitized] [--json]
    chaos.py month [--satellites [--accidents]] [--closed DAYS] [--nodes N] [--seed S]
    chaos.py --list
    chaos.py --check FILE          judges the recorded history of an earlier run again

Exit code: 0 passed, 1 violated, 2 an error, or a run that proves nothing. The last line is a summary.
"""
import argparse
import contextlib
import itertools
import json
import os
import pathlib
import random
import signal
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent))
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
import checker  # noqa: E402
import history as histories  # noqa: E402
import month.days  # noqa: E402
import month.report  # noqa: E402
import month.rules  # noqa: E402
import month.satellite_days  # noqa: E402
import month.till_rules  # noqa: E402
import month.trace  # noqa: E402
import plans  # noqa: E402
import report as reports  # noqa: E402
import satellites.faults  # noqa: E402
import satellites.rules  # noqa: E402
import satellites.run  # noqa: E402
from field import BACKENDS, NODES_MAX  # noqa: E402
from run import NotAvailable, Run  # noqa: E402
from support import BIN, TOP, HarnessError  # noqa: E402


def parse():
    parser = argparse.ArgumentParser(prog="tools/dev chaos", description=__doc__.splitlines()[0])
    parser.add_argument("plan", nargs="?", default="short", metavar="PLAN", help="name of a plan; default: short")
    parser.add_argument("--list", action="store_true", help="list the plans")
    parser.add_argument("--minutes", type=float, metavar="N", help="repeat the steps of the plan for this time; default: once, and 10 for apps")
    parser.add_argument("--closed", type=int, metavar="DAYS",
                        help=f"the length of month: one shop is closed for this many days; default: {month.days.CLOSED_DEFAULT}")
    parser.add_argument("--satellites", action="store_true", help="the shops of month are satellites, which upload orders and stock")
    parser.add_argument("--accidents", action="store_true", help="with --satellites: also failovers, a restored office and a replaced disk")
    parser.add_argument("--seed", type=int, metavar="S", help="default: a random one, which is printed")
    parser.add_argument("--nodes", type=int, metavar="N",
                        help=f"number of nodes, 3 to {NODES_MAX}; default: 5, 3 for apps, 7 for month, 12 for a walk")
    parser.add_argument("--rate", type=int, metavar="OPS", help="calls per second of all clients together; default: 1000 / nodes")
    parser.add_argument("--field", choices=BACKENDS, default=os.environ.get("STARLING_FIELD", "namespaces"),
                        help="run the nodes in network namespaces or in containers")
    parser.add_argument("--sanitized", action="store_true", default="STARLING_SANITIZED" in os.environ,
                        help="the programs in STARLING_BIN have a sanitizer: its reports are violations, time and memory are not judged")
    parser.add_argument("--json", action="store_true", help="print the report as one JSON object")
    parser.add_argument("--quiet", action="store_true", help="print no progress")
    parser.add_argument("--check", type=pathlib.Path, metavar="FILE", help="judge the recorded history of an earlier run again")
    options = parser.parse_args()
    if options.nodes is not None and not 3 <= options.nodes <= NODES_MAX:
        parser.error(f"--nodes must be 3 to {NODES_MAX}")
    if options.plan == plans.MONTH.name and (options.minutes or options.rate or options.sanitized or options.field == "compose"):
        parser.error("the plan month has its own calendar and clients, and runs in namespaces without sanitizers: "
                     "tools/dev chaos month [--closed DAYS] [--nodes N] [--seed S]")
    if options.plan == plans.MONTH.name and options.nodes is not None and options.nodes < month.days.HOSTS_MIN:
        parser.error(f"the plan month needs at least {month.days.HOSTS_MIN} nodes")
    if options.plan == plans.SATELLITES.name and (options.nodes or 0) > satellites.faults.NODES_MAX:
        parser.error(f"the plan satellites has at most {satellites.faults.NODES_MAX} nodes")
    if options.closed is not None and (options.plan != plans.MONTH.name or options.closed < month.days.CLOSED_MIN):
        parser.error(f"--closed is for the plan month, and must be at least {month.days.CLOSED_MIN}")
    if options.satellites and options.plan != plans.MONTH.name:
        parser.error("--satellites is for the plan month")
    if options.accidents and not options.satellites:
        parser.error("--accidents needs --satellites: tools/dev chaos month --satellites --accidents")
    return options


def show_list(is_json):
    if is_json:
        print(json.dumps([{"plan": plan.name, "seconds": plan.expected_seconds, "nodes": plan.nodes, "about": plan.about,
                           "covers": plan.covers} for plan in plans.PLANS]))
        return 0
    for plan in plans.PLANS:
        print(f"{plan.name:10} {plan.expected_seconds:4} s  {plan.about}")
    return 0


def show(report, is_json, formats=reports):
    print(json.dumps(formats.as_json(report)) if is_json else formats.as_text(report), flush=True)
    return reports.EXIT_CODES[report.verdict]


def judge_month(trace, is_json):
    return show(month.rules.check(trace), is_json, month.report)


def judge_tills(trace, is_json):
    return show(month.till_rules.check(trace), is_json, month.till_rules)


def judge_satellites(trace, is_json):
    return show(satellites.rules.check(trace), is_json, satellites.rules)


def make_folder(name):
    """A new folder. Another run with the same seed keeps its own."""
    for number in itertools.count(1):
        folder = TOP / "build/chaos" / (name if number == 1 else f"{name}.{number}")
        with contextlib.suppress(FileExistsError):
            folder.mkdir(parents=True)
            return folder


def main():
    options = parse()
    if options.list:
        return show_list(options.json)
    if options.check and options.check.name == month.days.TRACE_FILE:
        return judge_month(month.trace.Trace.load(options.check), options.json)
    if options.check and options.check.name == month.till_rules.FILE:
        return judge_tills(month.till_rules.load(options.check), options.json)
    if options.check and options.check.name == satellites.rules.FILE:
        return judge_satellites(satellites.rules.load(options.check), options.json)
    if options.check:
        return show(checker.check(histories.load(options.check)), options.json)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(2))  # So that the nodes are stopped too.
    plan = plans.find(options.plan)
    if plan is None:
        print(f"chaos: there is no plan '{options.plan}'; list the plans with tools/dev chaos --list", file=sys.stderr)
        return 2
    options.seed = random.SystemRandom().randrange(1_000_000) if options.seed is None else options.seed
    options.bin_folder = BIN
    second = options.bin_folder / "next"
    options.second_build = second if (second / "starlingd").exists() else None
    options.nodes = options.nodes or plan.nodes
    options.rate = options.rate or 1000 // options.nodes  # Every node pays for every write.
    options.folder = make_folder(f"{plan.name}-{options.seed}")
    if not options.quiet:
        print(f"chaos: {plan.name} ({plan.about}), seed {options.seed}, {options.nodes} nodes, {options.field}", file=sys.stderr)
    try:
        if plan is plans.MONTH:
            arguments = options.seed, options.nodes, options.closed or month.days.CLOSED_DEFAULT, options.folder, options.quiet
            if options.satellites:
                return judge_tills(month.satellite_days.run(*arguments, options.accidents), options.json)
            return judge_month(month.days.run(*arguments), options.json)
        if plan is plans.SATELLITES:
            return judge_satellites(satellites.run.SatelliteRun(plan, options).go(), options.json)
        return show(Run(plan, options).go(), options.json)
    except NotAvailable as reason:
        print(json.dumps({"verdict": "not available", "plan": plan.name, "why": str(reason)}) if options.json
              else f"{plan.name}: not available: {reason}")
        return 2
    except HarnessError as error:
        print(f"chaos: {error}\n{plan.name}, seed {options.seed}: UNKNOWN, the nodes could not be run", file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main())
