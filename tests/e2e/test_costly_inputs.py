"""Inputs that are made to cost a node much memory or processor time. They are too long, or too many, for a fuzzer."""
import contextlib
import json
import os
import pathlib
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, equal  # noqa: E402
from cluster import Cluster  # noqa: E402
from resp import ReplyError  # noqa: E402

FAILS_AFTER_7_MB = """
    cjson.encode_max_depth(100)
    local s = ('\\1'):rep(1000)
    local t = {s, s, s, s, s, s, s, s, s, s}
    t = {t, t, t, t, t, t, t, t, t, t}
    return (pcall(cjson.encode, {t, t, t, t, t, t, t, t, t, t, t, t, type}))"""
checks = Checks()


def processor_seconds(node):
    fields = pathlib.Path(f"/proc/{node.pid()}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def cost_of_precedent(node, value):
    before = processor_seconds(node)
    with contextlib.suppress(ReplyError):
        node.redis("STARLING", "CONFLICTS", "TEST", json.dumps(value), timeout=120)
    return processor_seconds(node) - before


with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
        Cluster(pathlib.Path(folder, "cluster"), 1, settings={"memory": "128MiB"}) as cluster:
    only, = checks.nodes = cluster.nodes
    with checks.case("scripts that change a setting of cjson leave no buffers behind"):
        only.redis("SCRIPT", "LOAD", f"return '{'x' * 900_000}'")  # Lua collects less often in a large heap.
        for _ in range(60):
            equal(only.redis("EVAL", FAILS_AFTER_7_MB, 0), None)
        assert only.peak_bytes() < 128 << 20, f"{only.peak_bytes() >> 20} MiB"
    with checks.case("JSON with many names costs about as much as a list of that length"):
        names = [f"{number:05}" for number in range(70_000)]
        of_list, of_object = cost_of_precedent(only, names), cost_of_precedent(only, dict.fromkeys(names, 1))
        assert of_object < 20 * of_list + 0.5, f"{of_object:.2f} s, against {of_list:.2f} s"
checks.end()
