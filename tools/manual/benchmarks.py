#!/usr/bin/env python3
"""Runs the benchmarks of the manual, and writes its benchmarks.md and the plots: tools/dev bench

It needs a quiet machine. The output of each command is kept in build/bench, so an interrupted run of the same sources goes on where it was.

Packages: python3-matplotlib
"""
import datetime
import math
import os
import pathlib
import re
import subprocess
import sys

from matplotlib import pyplot, ticker

TOP = pathlib.Path(__file__).resolve().parents[2]
FOLDER = TOP / "deploy/manual/reference"
SOURCES = "CMakeLists.txt src schema tools/starling tools/bench tools/cmake deploy/toolchain tests/sim ':!*.md'"

KEYS = 100_000
RECONCILE = f"starling_bench_reconcile {KEYS}"
POWER = "tests/e2e/test_power_loss.py --cuts 10"
IDLE = "tools/bench/idle_traffic.py"
MEMORY = "tests/e2e/test_memory.py --records 10000000"
COMMANDS = ("GET", "SET", "HSET", "INCR")
THROUGHPUT = "tools/bench/redis_compare.py --only SET GET HSET INCR INCR-cached HGET SADD ZADD EVALSHA"


def shell(command):
    return subprocess.check_output(command, shell=True, cwd=TOP, text=True).strip()


COMMIT = shell(f"git log -1 --format=%h -- {SOURCES}")


def output(command):
    kept = TOP / "build/bench" / COMMIT / re.sub(r"\W+", "-", command)
    if not kept.exists():
        print(f"measuring: {command}", file=sys.stderr, flush=True)
        text = shell(f"PYTHONPATH=tools/harness python3 tools/harness/isolate.py -- python3 {command}" if ".py" in command
                     else f"build/release/bin/{command}")
        kept.parent.mkdir(parents=True, exist_ok=True)
        kept.write_text(text)
    return kept.read_text()


def figure(command, pattern):
    """The number that stands for # in the pattern."""
    found = re.search(pattern.replace("#", r"(\d[\d,.]*)"), output(command), re.M)
    if not found:
        sys.exit(f"'{pattern}' is not in the output of {command}:\n{output(command)}")
    return float(found[1].replace(",", ""))


def shown(command):
    return f"```console\n$ {command}\n{output(command)}\n```"


def plot(name, x_label, y_label, xs, lines, y_scale="log"):
    """Writes the plot of {label: function of x}. Returns its link, and the same numbers as a table."""
    pyplot.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": name, "axes.spines.top": False, "axes.spines.right": False})
    drawing, axes = pyplot.subplots(figsize=(7, 3.5), layout="constrained")
    rows = [[x_label, *(f"{x:,}" for x in xs)], ["---"] * (len(xs) + 1)]
    for (label, function), marker in zip(lines.items(), "os^"):
        ys = list(map(function, xs))
        axes.plot(xs, ys, marker=marker, label=label)
        rows.append([label, *(f"{y:,.0f}" if y >= 100 else f"{y:.3g}" for y in ys)])
    axes.set(xscale="log", yscale=y_scale, xlabel=x_label, ylabel=y_label)
    if y_scale == "linear":
        axes.set_ylim(0, 1.2 * axes.get_ylim()[1])
    for axis in axes.xaxis, axes.yaxis:
        axis.set_major_formatter(ticker.StrMethodFormatter("{x:,.10g}"))
    axes.grid(alpha=0.3)
    axes.legend(frameon=False)
    drawing.savefig(FOLDER / f"{name}.svg", metadata={"Date": None})
    return f"![{y_label} by number of {x_label.lower()}]({name}.svg)\n\n" + "\n".join(f"| {' | '.join(row)} |" for row in rows)


def differences_plot():
    return plot("differences", "Differing keys", "Bytes exchanged", (1, 3, 10, 30, 100, 1000, KEYS // 25), {
        "Tree only": lambda count: count * figure(RECONCILE, rf"^scattered +{count} +\|.*\| +#"),
        "Tree and sketch": lambda count: count * figure(RECONCILE, rf"^scattered +{count} +\| +#"),
        "Lower bound": lambda count: math.log2(math.comb(KEYS, count)) / 8})


def fill_plot():
    def seconds(kind):
        return lambda records: figure(f"tools/bench/fill.py --records {records}", rf"^{kind}: .* records in # s")

    return plot("fill", "Records", "First sync time (s)", (100_000, 300_000, 1_000_000, 3_000_000),
                {"Under load": seconds("under load"), "No load": seconds("no load")})


def members_plot():
    def traffic(scene):
        # Exit code 1: the scene has missed a threshold. Those are for 1,250 nodes.
        return lambda members: figure(f"starling_sim --scene {scene} --nodes {members} || [ $? = 1 ]", r"a node sends, with all headers\W+#")

    return plot("members", "Members", "Traffic sent per node (bytes/s)", (10, 30, 100, 300, 1250),
                {"10 writes/s across the cluster": traffic("writes"), "Idle": traffic("idle")}, "linear")


def five_figures():
    throughput = ", ".join(f"{name} {figure(THROUGHPUT, f'^{name} +ratio +#'):.2f} ×" for name in COMMANDS)
    return f"""| Measurement | Result |
| --- | --- |
| Durable writes lost in {figure(POWER, "# power failures"):.0f} power failures under load | 0 of {figure(POWER, "lost 0 of # durable writes"):,.0f} |
| Traffic to find 1,000 scattered differences among {KEYS:,} keys | {figure(RECONCILE, r"^scattered +1000 +. +#"):.0f} bytes each, plus the records |
| Traffic sent by an idle node in a three-node cluster on a LAN | {figure(IDLE, "3 nodes: each sends #"):.0f} bytes/s |
| Memory usage with ten million 100-byte records | {figure(MEMORY, "settled # MiB"):.0f} MiB; {figure(MEMORY, "loading # MiB"):.0f} MiB while loading |
| Pipelined throughput relative to Redis with `appendfsync everysec` | {throughput} |
"""


def machine():
    processor = re.search(r"Model name: +(.*)", shell("lscpu"))[1]
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGESIZE") / 2**30
    return f"{os.process_cpu_count()} cores of {processor}, {memory:.0f} GiB, Linux {os.uname().release}"


def page():
    return f"""# Benchmarks

This page shows measurements of Starling's durability, repair cost, traffic, speed and resource usage. For traffic on
metered links, see [Bandwidth](../operations/bandwidth.md). For other systems, see the [comparison](comparison.md).

The results were generated by `tools/dev bench` on {datetime.date.today()}, at commit {COMMIT}, on {machine()}.
Nodes and clients share the same cores. Timings vary between runs, while counts and ratios are more stable.

{five_figures()}
To repeat a single measurement, run `tools/dev bench NAME` for a program in `tools/bench/`, or `tools/dev test e2e NAME`
for one in `tests/e2e/`. The comment at the top of each program describes its method.

## Durability

The first test counts the acknowledged writes that are lost in simulated power failures. The second destroys a node and
its disk after `WAIT` has returned, and checks that its peers have the writes.

{shown(POWER)}

{shown("tests/e2e/test_wait.py --times 10")}

## Repair

The first plot shows how many bytes two nodes exchange to find scattered differences among {KEYS:,} keys, using the
[Merkle tree](../glossary.md#merkle-tree) with and without a sketch (a compact summary of the keys). It counts both
directions, but excludes the records themselves and TLS and TCP overhead. The lower bound is the space needed just to
identify the keys: log₂ of the number of ways to choose them, in bits.

{differences_plot()}

The next plot shows how many seconds an empty node needs to copy all records from a peer, with and without client load
on that peer. Each value is 100 bytes.

{fill_plot()}

{shown("tools/bench/fill.py --records 3000000")}

{shown("tools/bench/slow_link.py")}

## Traffic

This test measures the traffic sent by idle nodes on a LAN, including Ethernet headers:

{shown(IDLE)}

Larger clusters are [simulated](../operations/large-clusters.md#measurements). The plot shows how many bytes each node
sends per second, including IP headers.

{members_plot()}

## Speed

The first benchmark compares Starling with `redis-server` configured to sync its append-only file once per second. It
uses 50 clients with 16 commands per pipeline. `SET`, `GET` and `INCR` are spread over 100,000 keys, and `EVALSHA` runs
a script that releases a lock. `INCR-cached` has 10,000 counters, which fit into the cache.

{shown(THROUGHPUT)}

In that benchmark, nearly every `SET` also saves the old value for [undo](../operations/undo.md). Without the history:

{shown("tools/bench/redis_compare.py --only SET --without-history")}

The next two benchmarks measure job queues and synchronous replication.

{shown("tools/bench/queues.py --only throughput waiter long")}

{shown("tools/bench/wait.py")}

## Memory and disk

{shown(MEMORY)}

The next benchmark measures how many bytes reach the disk for each small write. The figures in parentheses come from the
process's `write_bytes` counter, which counts dirtied pages in the page cache and can exceed the amount actually written.

{shown("tools/bench/disk_writes.py")}
"""


def main():
    if changed := shell(f"git status --porcelain -- {SOURCES}"):
        sys.exit(f"the page names the commit that it measures; commit these changes first:\n{changed}")
    (FOLDER / "benchmarks.md").write_text(page())
    print(f"written: {FOLDER.relative_to(TOP)}/benchmarks.md and its plots")


try:
    main()
except subprocess.CalledProcessError as error:
    sys.exit(f"{error.output}\nthe page is not written, because this has failed: {error.cmd}")
