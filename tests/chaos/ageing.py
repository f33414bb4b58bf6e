"""The rules for a steady load: calls get no slower, and records do not pile up.

Such a run begins and ends with a calm phase, in which the nodes are metered. Then all keys expire or are deleted.
"""
import statistics

GROWTH_MAX = 1.5
STEADY_AFTER = 150.0  # Seconds. The number of records grows until purges have begun, and faults delay these.
# All processor time of the daemon; the wall time within commands. That grows on a busy machine, and is only reported.
COSTS = ("process", "commands")


def read_meter(connection):
    """The microseconds for each of COSTS since the start of the process."""
    lines = b"".join(connection.command("INFO", section) for section in ("cpu", "commandstats")).decode().splitlines()
    info = dict(line.split(":", 1) for line in lines if ":" in line)
    return [1e6 * (float(info["used_cpu_sys"]) + float(info["used_cpu_user"])),
            sum(int(text.split(",")[1].removeprefix("usec=")) for name, text in info.items()
                if name.startswith("cmdstat_") and name not in ("cmdstat_info", "cmdstat_starling", "cmdstat_wait"))]


def check(report):
    history = report.history
    for node in history.nodes if history.events_of("meter") else ():
        check_costs(report, node)
        check_records(report, node)
    for event in history.events_of("left over"):
        report.add("garbage", f"{event.nodes[0]} keeps {event.text} records after all keys have ended")


def check_costs(report, node):
    """The median of the intervals of a phase ignores moments in which the machine was busy."""
    phases = [[event.records for event in report.history.events_of("meter") if event.nodes == [node] and event.text == phase]
              for phase in ("first", "last")]
    for column, name in enumerate(COSTS, 1):
        costs = [[(b[column] - a[column]) / (b[0] - a[0]) for a, b in zip(rows, rows[1:]) if b[0] > a[0]] for rows in phases]
        if not all(costs):
            report.doubts.append(f"the calls of {node} were not metered twice")
            return
        first, last = map(statistics.median, costs)
        note(report, node, f"µs per call, {name}", first, last)
        if name == "process" and last > GROWTH_MAX * first and report.history.is_timed:
            report.add("slower", f"{node}, {name}: {first:.0f} µs per call at first, {last:.0f} µs in the end")


def check_records(report, node):
    """Compares the peaks in the first and the last third of the load. health.py bounds the memory."""
    third = report.history.events_of("meter")[-1].at / 3
    thirds = [[sample for sample in report.history.samples if sample.node == node and since <= sample.at <= since + third]
              for since in (0, 2 * third)]
    first, last = (max((sample.root_count for sample in samples), default=0) for samples in thirds)
    note(report, node, "records", first, last)
    note(report, node, "MiB", *(max((sample.rss >> 20 for sample in samples), default=0) for samples in thirds))
    if third >= STEADY_AFTER and last > GROWTH_MAX * first:
        report.add("garbage", f"{node} held up to {first} records at first, and {last} in the end")


def note(report, node, name, first, last):
    report.figures.setdefault("first and last", {}).setdefault(name, {})[node] = round(first), round(last)
