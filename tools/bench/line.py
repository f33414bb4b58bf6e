#!/usr/bin/env python3
"""Compares the traffic on a shop's line with Starling, NATS and Valkey. deploy/manual/operations/bandwidth.md describes the setup.

    line.py [--systems starling star5 satellite] [--parts idle set orders vpn] [--publish]

Without options, it runs everything in about 16 minutes, and writes the results into that page and its plot.
It needs a quiet machine: under load, writes bunch together and the kernel retransmits packets.

Packages: nats-server valkey-server openssl python3-matplotlib
"""
import argparse
import concurrent.futures
import functools
import pathlib
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tools/demo")]

import demo  # noqa: E402
import indexes  # noqa: E402
from cluster import Cluster  # noqa: E402
from line_parts import orders, report  # noqa: E402
from line_parts.networks import NETWORKS  # noqa: E402
from line_parts.systems import make_system, starling_title  # noqa: E402
from line_parts.workloads import PARTS, Workloads  # noqa: E402
from namespaces import Namespaces  # noqa: E402


def make_jobs(site, index, systems, parts):
    """Yields (title of a column, function that returns amounts for it). Each has hosts of its own, so all can run at the same time."""
    if any(part in PARTS for part in parts):
        for name in systems:
            system = make_system(site, name)
            yield system.title(), functools.partial(Workloads(system, index).run, parts)
    for name in systems if "orders" in parts else ():
        if name in orders.SENDERS:
            system = orders.SENDERS[name](site, f"{name}-orders")
            yield system.title(), orders.OrderTraffic(system, index).measure
    if "starling" in systems:
        for part, network in NETWORKS.items():
            if part in parts:
                yield starling_title(), network(site, index).measure


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--systems", nargs="+", default=["starling", "star12", "nats", "valkey"])
    parser.add_argument("--parts", nargs="+", choices=[*PARTS, "orders", *NETWORKS], default=[*PARTS, "orders", *NETWORKS])
    parser.add_argument("--publish", action="store_true", default=len(sys.argv) == 1, help="write a partial run into the manual")
    options = parser.parse_args()
    index = indexes.load(demo.CACHE)[-1]
    if index.is_generated:
        sys.exit("compression must be measured on real text; download it with: tools/dev run -- python3 tools/demo/demo.py fetch")
    commit = report.measured_commit()
    with Cluster(count=0, backend=Namespaces()) as site:
        jobs = list(make_jobs(site, index, options.systems, options.parts))
        with concurrent.futures.ThreadPoolExecutor(len(jobs) or 1) as pool:
            runs = [(title, pool.submit(job)) for title, job in jobs]
    results = {}
    for title, run in runs:
        results.setdefault(title, {}).update(run.result())
    print(report.table(results, report.rows_of(results)))
    if options.publish:
        report.publish(results, commit)
    if order_bytes := results.get(starling_title(), {}).get(orders.ROW):
        print(f"an order takes {order_bytes:.0f} bytes; target: at most {orders.BYTES_MAX}; aim: fewer than NATS")
        sys.exit(order_bytes > orders.BYTES_MAX)


if __name__ == "__main__":
    main()
