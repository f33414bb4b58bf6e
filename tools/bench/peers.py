#!/usr/bin/env python3
"""Compares Starling with NATS JetStream, Valkey and etcd. deploy/manual/reference/comparison.md describes the method.

    peers.py [--parts throughput latency] [--systems starling starling=DIR nats] [--runs 3] [--json FILE]

Without options, it runs everything in about 15 minutes, and writes the results into that page and its plot.
It needs a quiet machine. The parts "wear" and "idle-device" also need loop devices.

Packages: nats-server valkey-server etcd-server python3-matplotlib
"""
import argparse
import json
import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from cluster import Cluster  # noqa: E402
from line_parts.report import measured_commit  # noqa: E402
from peers_parts.parts import PARTS, Comparison  # noqa: E402
from peers_parts.results import PAGE  # noqa: E402
from peers_parts.servers import KINDS  # noqa: E402
from support import BIN, TOP  # noqa: E402


def system_name(word):
    if word not in KINDS and not word.startswith("starling="):
        raise argparse.ArgumentTypeError(f"'{word}' is not one of: {', '.join(KINDS)}, starling=DIR")
    return word


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS, metavar="PART", help=f"some of: {' '.join(PARTS)}")
    parser.add_argument("--systems", nargs="+", type=system_name, default=list(KINDS), metavar="SYSTEM",
                        help=f"some of: {' '.join(KINDS)}; starling=DIR adds the build whose programs are in DIR")
    parser.add_argument("--runs", type=int, default=5, help="each figure is the median of so many")
    parser.add_argument("--records", type=int, default=1_000_000, help='the part "large" has ten times as many')
    parser.add_argument("--seconds", type=float, default=2, help="of one load with 50 clients; all other durations are multiples of it")
    parser.add_argument("--generator", type=pathlib.Path, default=BIN / "starling_bench_load", metavar="PROGRAM")
    parser.add_argument("--json", type=pathlib.Path, metavar="FILE", help="also write the figures of each run")
    parser.add_argument("--publish", action="store_true", default=len(sys.argv) == 1, help="write a run with options into the manual")
    options = parser.parse_args()
    if not options.generator.exists():
        sys.exit(f"{options.generator} is not built: tools/dev build starling_bench_load")
    commit = measured_commit()
    with Cluster(count=0) as site:
        results = Comparison(site, options).run()
    print(results.table())
    if options.json:
        options.json.write_text(json.dumps(results.as_json(), indent=1, ensure_ascii=False) + "\n")
    if options.publish:
        results.publish(commit, options)
        print(f"written: {PAGE.relative_to(TOP)} and its plot")


if __name__ == "__main__":
    main()
