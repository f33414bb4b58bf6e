"""The figures of all runs, their table, and the page of the manual."""
import collections
import datetime
import os
import statistics
import typing

from line_parts import report
from support import TOP

PAGE = TOP / "deploy/manual/reference/comparison.md"
MORE_IS_BETTER = ("per second", "%")
SECTIONS = ("Fill", "Full store", "50 clients", "One client", "First answer", "Large store", "Empty node", "Idle pair", "Satellite",
            "Device")


class Row(typing.NamedTuple):
    section: str  # One of SECTIONS.
    what: str
    unit: str
    is_plotted: bool = False

    def label(self):
        return f"{self.section}: {self.what}"


class Results:
    def __init__(self, titles):
        """`titles`: {word of --systems: heading of its column}."""
        self.titles = titles
        self.runs = collections.defaultdict(lambda: collections.defaultdict(list))

    def add(self, server, row, amount):
        self.runs[row][server.name].append(amount)

    def rows(self):
        return sorted(self.runs, key=lambda row: SECTIONS.index(row.section))

    def medians(self, row):
        return {name: statistics.median(amounts) for name, amounts in self.runs[row].items()}

    def ratio_text(self, row, name):
        medians = self.medians(row)
        if name not in medians or "nats" not in medians:
            return ""
        ours, theirs = medians[name], medians["nats"]
        is_behind = ours < theirs if row.unit in MORE_IS_BETTER else ours > theirs
        ratio = f"{ours / theirs:.2f}" if theirs else ""
        return f"**behind** {ratio}".strip() if is_behind else ratio

    def table(self):
        """Markdown, with aligned columns for a terminal."""
        builds = [name for name in self.titles if name.startswith("starling") and "nats" in self.titles]
        ratios = [f"{self.titles[name] if len(builds) > 1 else 'Starling'} ÷ NATS" for name in builds]
        lines = [["Measurement", "Unit", *self.titles.values(), *ratios]]
        for row in self.rows():
            medians = self.medians(row)
            lines.append([row.label(), row.unit, *(report.amount_text(medians[name]) if name in medians else "" for name in self.titles),
                          *(self.ratio_text(row, name) for name in builds)])
        lines.insert(1, ["---", "---", *["---:"] * (len(lines[0]) - 2)])
        widths = [max(map(len, column)) for column in zip(*lines)]
        aligners = [str.ljust, str.ljust, *[str.rjust] * len(widths)]
        return "\n".join(f"| {' | '.join(align(cell, width) for align, cell, width in zip(aligners, line, widths))} |" for line in lines)

    def as_json(self):
        return [{"measurement": row.label(), "unit": row.unit, "medians": self.medians(row), "runs": self.runs[row]} for row in self.rows()]

    def publish(self, commit, options):
        plotted = {title: {} for title in self.titles.values()}
        for row in self.rows():
            for name, median in self.medians(row).items() if row.is_plotted else ():
                plotted[self.titles[name]][row.label(), row.unit] = median
        report.plot(plotted, PAGE.with_suffix(".svg"))
        report.replace_section(PAGE, "Results", (
            f"Measured on {datetime.date.today()}, at commit {commit}, on {os.process_cpu_count()} cores, with {options.records:,} records "
            f"and {options.runs} runs.\nThe last column marks each row in which Starling is behind NATS.\n\n"
            f"![The main results as bar charts]({PAGE.stem}.svg)\n\n{self.table()}"))
