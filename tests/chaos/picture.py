"""The report as one self-contained HTML page: verdict, figures, and a timeline of the run.

The timeline shows the faults at the top. Below, for each node: whether it ran and served its clients (the bar), for how
many seconds its root has differed from that of most nodes (the filled curve), and by how many records (the line).
"""
import collections
import html

import health
import report as reports

WIDTH, LEFT, RIGHT = 1120, 90, 20
FAULT_ROW, NODE_ROW, BAR = 16, 64, 8
COLOURS = {"passed": "#2f7d4f", "violated": "#b3261e", "unknown": "#8a6d00"}

STYLE = """
body { font: 14px/1.45 system-ui, sans-serif; margin: 2em auto; max-width: 1160px; padding: 0 1em }
body { color: #1d2126; background: #fff } h1 { font-size: 1.3em } table { border-collapse: collapse; margin: 1em 0 }
td, th { padding: .2em .8em .2em 0; text-align: left; vertical-align: top }
code { background: #f1f3f5; padding: .1em .35em; border-radius: 3px } svg text { font: 11px system-ui, sans-serif; fill: #3b424a }
.bad { color: #b3261e } .legend span { display: inline-block; width: 1.2em; height: .7em; margin: 0 .4em 0 1.2em }
"""


def page(report):
    history = report.history
    rows = "".join(f"<tr><th>{html.escape(str(name))}</th><td>{html.escape(text_of(value))}</td></tr>"
                   for name, value in report.figures.items() if name != "again")
    bad = "".join(f"<li><b>{finding.rule}</b>: {html.escape(finding.text)}</li>" for finding in report.findings)
    doubts = "".join(f"<li>proves nothing: {html.escape(doubt)}</li>" for doubt in report.doubts)
    again = f"<p>Again: <code>{html.escape(report.figures['again'])}</code></p>" if "again" in report.figures else ""
    return f"""<!doctype html>
<html lang="en"><meta charset="utf-8"><title>{html.escape(history.plan)} {report.verdict}</title><style>{STYLE}</style>
<h1>{html.escape(history.plan)}, seed {history.seed}: <span style="color:{COLOURS[report.verdict]}">{report.verdict}</span></h1>
{again}<ul class="bad">{bad}</ul><ul>{doubts}</ul>
<pre>{html.escape(reports.tables(report))}</pre>
{timeline(history)}
<p class="legend">{legend()}</p>
<table><tr><th>faults that hit</th><td>{html.escape(text_of(history.evidence))}</td></tr>{rows}</table></html>
"""


def legend():
    meanings = (("#7fb08d", "serves"), ("#d9847d", "refuses or is silent"), ("#f0b46a", "seconds not equal to most"),
                ("#3565a8", "records more or less than most"), ("#2f7d4f", "all equal after a heal"))
    return "".join(f'<span style="background:{colour}"></span>{meaning}' for colour, meaning in meanings)


def text_of(value):
    if isinstance(value, dict):
        return ", ".join(f"{name} {item}" for name, item in value.items()) or "none"
    if isinstance(value, (list, tuple)):
        return ", ".join(" ".join(map(str, item)) if isinstance(item, (list, tuple)) else str(item) for item in value) or "none"
    return str(value)


def timeline(history):
    end = max([sample.at for sample in history.samples] + [event.at for event in history.events] + [1.0])
    across = (WIDTH - LEFT - RIGHT) / end

    def x(at):
        return round(LEFT + min(max(at, 0.0), end) * across, 1)

    bars = fault_bars(history, end)
    top = 24 + FAULT_ROW * (1 + max((row for row, *_ in bars), default=0))
    height = top + NODE_ROW * len(history.nodes) + 24
    parts = [f'<svg viewBox="0 0 {WIDTH} {height}" width="100%" role="img" aria-label="timeline of the run">']
    parts += axis(end, x, height)
    for row, since, until, label in bars:
        parts.append(f'<rect x="{x(since)}" y="{14 + row * FAULT_ROW}" width="{max(x(until) - x(since), 2):.1f}" '
                     f'height="12" rx="2" fill="#c9b6dd"/>'
                     f'<text x="{x(since) + 3}" y="{24 + row * FAULT_ROW}">{html.escape(label)}</text>')
    agreements, service = history.agreements(), health.service(history)
    for event in history.events:
        if event.what == "healed":
            at = health.converged_at(agreements, event.at)
            parts.append(f'<line x1="{x(event.at)}" x2="{x(event.at)}" y1="{top}" y2="{height - 20}" '
                         f'stroke="#999" stroke-dasharray="2 3"/>')
            if at <= end:
                parts.append(f'<line x1="{x(at)}" x2="{x(at)}" y1="{top}" y2="{height - 20}" stroke="#2f7d4f"/>')
    for place, node in enumerate(history.nodes):
        parts += node_row(history, node, service[node], top + place * NODE_ROW, x, across)
    return "".join(parts) + "</svg>"


def axis(end, x, height):
    step = next((s for s in (5, 10, 20, 30, 60, 120, 300, 600, 1800, 3600) if end / s <= 16), 7200)
    for second in range(0, int(end) + 1, step):
        yield f'<line x1="{x(second)}" x2="{x(second)}" y1="12" y2="{height - 18}" stroke="#eceff2"/>'
        yield f'<text x="{x(second)}" y="{height - 6}" text-anchor="middle">{second} s</text>'


def fault_bars(history, end):
    """(row, since, until, label) of each fault; those at the same time in rows of their own."""
    bars, busy_until = [], []
    for event in history.events:
        if event.what != "begin":
            continue
        until = min((other.at for other in history.events
                     if other.what == "end" and other.fault == event.fault and other.at >= event.at), default=end)
        row = next((i for i, busy in enumerate(busy_until) if busy <= event.at), len(busy_until))
        busy_until[row:row + 1] = [until]
        bars.append((row, event.at, until, event.text or event.fault))
    return bars


def node_row(history, node, served, top, x, across):
    base = top + NODE_ROW - 10
    yield f'<text x="4" y="{top + 20}">{html.escape(node)}</text>'
    for second, (answered, asked) in sorted(served.items()):
        share = answered / asked
        colour = "#7fb08d" if share > 0.99 else "#e8d28a" if share > 0.5 else "#d9847d"
        yield f'<rect x="{x(second)}" y="{top + 4}" width="{max(across, 0.6):.2f}" height="{BAR}" fill="{colour}"/>'
    curve = list(divergence(history, node))
    room = NODE_ROW - BAR - 18
    lag_most = max([lag for _, lag, _ in curve] + [10])
    more_most = max([abs(more) for _, _, more in curve] + [10])
    if curve:
        points = " ".join(f"{x(at)},{base - room * lag / lag_most:.1f}" for at, lag, _ in curve)
        yield f'<polygon points="{x(curve[0][0])},{base} {points} {x(curve[-1][0])},{base}" fill="#f0b46a" opacity=".8"/>'
        line = " ".join(f"{x(at)},{base - room * abs(more) / more_most:.1f}" for at, _, more in curve)
        yield f'<polyline points="{line}" fill="none" stroke="#3565a8" stroke-width="1"/>'
        yield f'<text x="4" y="{top + 36}">≤ {lag_most} s</text><text x="4" y="{top + 50}">≤ {more_most} keys</text>'
    yield f'<line x1="{LEFT}" x2="{WIDTH - RIGHT}" y1="{base}" y2="{base}" stroke="#d5dade"/>'


def divergence(history, node):
    """(time, seconds since its last root that was that of most, records more or less than most) of each sample."""
    shown = collections.defaultdict(dict)  # cut -> node -> (root, count), the last one it showed
    for sample in history.samples:
        if sample.up and sample.root:
            shown[sample.cut][sample.node] = (sample.root, sample.root_count)
    usual = {cut: collections.Counter(roots.values()).most_common(1)[0][0] for cut, roots in shown.items()}
    equal_at = None
    for sample in history.samples:
        if sample.node != node or not sample.up or not sample.root:
            continue
        if sample.root == usual[sample.cut][0]:
            equal_at = sample.at
        lag = 0 if equal_at is None else round(sample.at - equal_at)
        yield sample.at, lag, sample.root_count - usual[sample.cut][1]
