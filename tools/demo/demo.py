#!/usr/bin/env python3
"""What `tools/dev up` shows: five nodes receive different data while a partition separates them, then get back in sync.
A satellite then mirrors one prefix, is cut off, and catches up.

    demo.py fetch    downloads the package indexes that are used as data, if there is a network
    demo.py up       runs the demonstration, and leaves the nodes running
    demo.py assurance    demonstrates voting, anchors, audit evidence and undo instead
"""
import argparse
import gc
import os
import pathlib
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tools/demo")]

import indexes  # noqa: E402
from assurance import AssuranceStory  # noqa: E402
from cluster import Cluster  # noqa: E402
from containers import Compose  # noqa: E402
from satellite import SatelliteStory  # noqa: E402
from story import Mismatch, Story  # noqa: E402
from support import HOST_PROXY, HarnessError  # noqa: E402
from teller import Teller  # noqa: E402

CACHE = TOP / "build/demo"
FOLDER = TOP / "build/run/up/cluster"


def fetch():
    """Does not fail without a network: the demonstration then uses generated data."""
    try:
        os.environ.update(HOST_PROXY)  # For apt. This command starts no nodes.
        indexes.fetch(CACHE)
        print(f"the {' and '.join(indexes.RELEASES)} package indexes are cached in {CACHE.relative_to(TOP)}/")
    except indexes.NotInReach as reason:
        print(f"could not download the package indexes ({reason}); the demo will use generated data", file=sys.stderr)


def five_nodes():
    project = os.environ.get("STARLING_PROJECT")  # Set if tools/dev has started containers.
    cluster = Cluster(FOLDER, 5, backend=project and Compose(project))
    if not project and any(node.is_running() for node in cluster.nodes):
        sys.exit("these nodes are already running; stop them with tools/dev down")
    print("Starling demo: five members, no leader")
    return cluster


def assurance():
    cluster = five_nodes()
    cluster.start()
    AssuranceStory(cluster, Teller()).tell()
    leave(cluster, "figures:monday:total")


def up():
    gc.disable()  # The demonstration keeps a million objects until it ends, and scanning them takes seconds.
    cluster = five_nodes()
    data = indexes.load(CACHE)
    cluster.start()
    story = Story(cluster, data, Teller())
    story.tell()
    epilogue = SatelliteStory(story)
    epilogue.tell()
    leave(cluster, "pkg/bash", epilogue.satellite)


def leave(cluster, key, satellite=None):
    print("\nThe cluster is still running. You can connect to it from this host:")
    for node in cluster.nodes:
        kind = "satellite" if node is satellite else "member"
        print(f"   {node.name:6}   {kind:9}   Redis 127.0.0.1:{node.redis_port}   HTTP 127.0.0.1:{node.http_port}")
    first, last = cluster["edge-a"], cluster["edge-e"]
    print(f"""Try:
   tools/dev shell -- redis-cli -p {last.redis_port} GET {key}
   tools/dev shell -- starling --addr 127.0.0.1:{first.redis_port} diff {last.name}
   curl http://127.0.0.1:{first.http_port}/api/v1/status
To stop the cluster and delete its data:
   tools/dev down""")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    acts = {"fetch": fetch, "up": up, "assurance": assurance}
    parser.add_argument("act", choices=acts)
    try:
        acts[parser.parse_args().act]()
    except (Mismatch, HarnessError, OSError) as error:
        sys.exit(f"\nthe demonstration failed. Expected: {error}")


if __name__ == "__main__":
    main()
