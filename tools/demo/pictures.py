#!/usr/bin/env python3
"""Takes the screenshots for the manual: the live page of five real nodes, one of which is frozen and misses writes.

Needs built programs, and Debian's packages chromium-headless-shell, fonts-dejavu-core and optipng:

    python3 tools/harness/isolate.py -- python3 tools/demo/pictures.py
"""
import pathlib, subprocess, sys, tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "harness"))
from browser import Browser  # noqa: E402
from cluster import TOP, Cluster  # noqa: E402

PICTURES = {"page.png": {"width": 1340, "height": 605},
            "page-phone.png": {"width": 375, "height": 812, "scheme": "dark", "touch": True}}


def write(node, prefix, numbers, value):
    node.redis("MSET", *(word for number in numbers for word in (f"{prefix}:{number}", value)))


with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(folder, 5) as cluster, Browser() as browser:
    for node, prefix in zip(cluster.nodes, ("cart", "device", "price", "session", "stock")):
        write(node, prefix, range(8000, 9000), "old")
    cluster.wait_equal()
    cluster["edge-d"].cli("node", "freeze", check=True)
    write(cluster["edge-d"], "cart", range(8123, 8126), "new")
    write(cluster["edge-b"], "price", range(8200, 8390, 5), "new")
    for name, screen in PICTURES.items():
        page = browser.open(f"http://127.0.0.1:{cluster['edge-a'].http_port}/", **screen)
        page.wait("document.querySelector('h1').textContent.includes('edge-d differs in 41 keys')", timeout=60)
        path = TOP / "deploy/manual/operations" / name
        page.picture(path)
        subprocess.run(["optipng", "-quiet", path], check=True)
