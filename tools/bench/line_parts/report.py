"""The table and the plot of the comparison. `results` is {system: {(workload, unit): amount}}."""
import datetime
import math
import re

from cluster import TOP
from support import run

PAGE = TOP / "deploy/manual/operations/bandwidth.md"
NOT_PLOTTED = ("HSET", "XADD")  # They are close to SET.


def rows_of(results):
    return list(dict.fromkeys(row for amounts in results.values() for row in amounts))


def is_compared(results, row):
    return sum(row in amounts for amounts in results.values()) > 1


def amount_text(amount):
    return f"{amount:,.0f}" if amount >= 100 else f"{amount:.1f}"


def table(results, rows):
    """If a row has several amounts, the least is bold."""
    lines = [["Workload", "Unit", *results], ["---", "---", *["---:"] * len(results)]]
    for row in rows:
        least = amount_text(min(amounts.get(row, math.inf) for amounts in results.values()))
        cells = [amount_text(amounts[row]) if row in amounts else "" for amounts in results.values()]
        lines.append([*row, *(f"**{cell}**" if cell == least and is_compared(results, row) else cell for cell in cells)])
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def plot(results, path):
    """One panel for each workload, because their units differ."""
    from matplotlib import pyplot  # Only a published run needs it.

    rows = [row for row in rows_of(results) if is_compared(results, row) and not row[0].startswith(NOT_PLOTTED)]
    height = math.ceil(len(rows) / 2)
    pyplot.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "line", "font.size": 9})
    figure, panels = pyplot.subplots(height, 2, figsize=(8, 1.3 * height), sharey=True, layout="constrained")
    colours = ["tab:blue" if system.startswith("Starling") else "darkgrey" for system in results]
    for panel, row in zip(panels.flat, rows):
        widths = [amounts.get(row, 0) for amounts in results.values()]
        bars = panel.barh(list(results), widths, color=colours)
        panel.bar_label(bars, [amount_text(amounts[row]) if row in amounts else "not measured" for amounts in results.values()], padding=3)
        panel.set(xticks=[], xlim=(0, 1.2 * max(widths) or 1))
        panel.set_title("{} ({})".format(*row), loc="left", fontsize=9, fontweight="bold")
        panel.spines[["top", "right", "bottom"]].set_visible(False)
    for panel in panels.flat[len(rows):]:
        panel.set_visible(False)
    panels.flat[0].invert_yaxis()
    figure.savefig(path, metadata={"Date": None})


def replace_section(path, heading, text):
    path.write_text(re.sub(rf"(?<=# {heading}\n).*?(?=\n#|\Z)", lambda _: f"\n{text}\n", path.read_text(), count=1, flags=re.S))


def measured_commit():
    return run("git", "-C", TOP, "log", "-1", "--format=%h", "--", "src", "schema", ":!*.md").stdout.strip()


def publish(results, commit):
    rows = rows_of(results)
    plot(results, PAGE.with_suffix(".svg"))
    replace_section(PAGE, "Results", f"Measured on {datetime.date.today()}, at commit {commit}. The lowest value in each row is in bold.\n\n"
                    f"{table(results, rows)}\n\n![The same results as bar charts]({PAGE.stem}.svg)")
    print(f"written: {PAGE.relative_to(TOP)} and its plot")
