#!/usr/bin/env python3
"""The cost of checking rights: SET and GET of a user with rules, against the default user of a node without a file of users.

The node has 256 users. The keys match the last of the user's three patterns. The load is that of redis_compare.py, and one
node serves both kinds of run in turn, with a reload between them.

    users.py [--requests N] [--repetitions N]
"""
import argparse
import pathlib
import signal
import statistics
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "harness"))
from cluster import Cluster, wait_until  # noqa: E402
from redis_compare import row_of_benchmark  # noqa: E402

RULES = "on >secret ~cart:* ~jobs ~key:* db=0 +@read +@write +@connection -@dangerous +config|get"


def measure(node, command, requests, users_file):
    """(requests a second, microseconds of processor per request)."""
    reloads = node.log().count("configuration reloaded")
    node.write_config(resp__acl_file=users_file)
    node.kill(signal.SIGHUP)
    wait_until(lambda: node.log().count("configuration reloaded") > reloads, 10, "the reload")
    login = ("--user", "till-200", "-a", "secret") if users_file else ()
    before = node.processor_seconds()
    row = row_of_benchmark(node.redis_port, requests, "-P", "16", "-t", command, *login)
    return float(row["rps"]), (node.processor_seconds() - before) / requests * 1e6


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--requests", type=int, default=1_000_000)
    parser.add_argument("--repetitions", type=int, default=7)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(pathlib.Path(folder, "cluster"), 1) as cluster:
        path = pathlib.Path(folder, "users.acl")
        path.write_text("".join(f"user till-{number} {RULES}\n" for number in range(255)))
        for command in "SET", "GET":
            runs = [[figure for users_file in ("", str(path)) for figure in measure(cluster.nodes[0], command, options.requests, users_file)]
                    for _ in range(options.repetitions)]
            plain_rate, plain_time, rate, time = map(statistics.median, zip(*runs))
            print(f"{command}  without users {plain_rate:,.0f}/s, {plain_time:.2f} µs CPU; with users {rate:,.0f}/s, {time:.2f} µs; "
                  f"ratio {rate / plain_rate:.2f}", flush=True)


if __name__ == "__main__":
    main()
