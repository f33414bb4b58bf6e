"""Valkey's own tests, against a node.

    valkey_suite.py SOURCE [UNIT...]     SOURCE: Valkey's unpacked source; tools/dev test valkey gets it

valkey_differences.toml names the tests that meet a documented difference. Every other test must pass. The named ones are
skipped, because a failed test leaves clients behind that disturb later tests.
"""
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time
import tomllib

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[2] / "tools/harness"))
from cluster import Cluster  # noqa: E402

DIFFERENCES = tomllib.loads((HERE / "valkey_differences.toml").read_text())
# The timeout only ends a hang. One test of `scan` makes 60,000 round trips, and two of `geo` write 580,000 members each.
OPTIONS = ("--singledb", "--durable", "--ignore-encoding", "--ignore-digest", "--no-latency", "--clients", "1",
           "--timeout", "600", "--tags", "-needs:debug -needs:repl -needs:save -slow")
SETTINGS = {"resp.allow_flush": True, "queues.allow_pops": [""], "resp.value_max": "4MiB"}
ENCODING = r"(?:(?:hash|z?set|list)-(?:max|compress)-[a-z-]+)"
# Changes to the tests' setup: a pattern, and its replacement.
ADAPTATIONS = (
    # Each test of scripts also runs as a FUNCTION, which is refused, and under a second name of the library.
    (r"is_eval \{0 1\}", "is_eval {1}"), (r"\{server redis\}", "{redis}"),
    (r'\[list save ""\]', "{}"),  # A node has no snapshots to switch off.
    (r"r config set tracking-table-max-keys 1000000", ""),  # It only restores a default.
    # Many tests run once for each encoding of a type. A node has only one, and refuses the settings that choose it.
    (rf"\b(r config set|config_get_set|config_set) (?={ENCODING})", "list "), (rf'^ +"{ENCODING}" -?\d+$', ""))


def output_of(source, unit, skipped):
    with tempfile.TemporaryDirectory(prefix="starling-") as name, Cluster(pathlib.Path(name, "c"), 1, settings=SETTINGS) as cluster:
        path = shutil.copytree(source / "tests", pathlib.Path(name, "tests")) / f"unit/{unit}.tcl"
        text = path.read_text("latin-1")
        for pattern, replacement in ADAPTATIONS:
            text = re.sub(pattern, replacement, text, flags=re.MULTILINE)
        path.write_text(text, "latin-1")
        return subprocess.run(
            ["tclsh", "tests/test_helper.tcl", "--host", "127.0.0.1", "--port", str(cluster.nodes[0].redis_port), *OPTIONS,
             "--single", f"unit/{unit}", *(word for test in skipped for word in ("--skiptest", test))],
            cwd=name, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace", env={"PATH": "/usr/bin"}).stdout


def passes(source, unit):
    began, listed = time.monotonic(), [test for tests in DIFFERENCES.get(unit, {}).values() for test in tests]
    text = output_of(source, unit, listed)
    passed = text.count("\n[ok]: ")
    failures = [f"{test}: {why}" for test, why in re.findall(r"^\[err\]: (.*) in tests/.*\n(.*)", text, re.MULTILINE)]
    failures += re.findall(r"^\[exception\].*|\(IN PROGRESS\) .*", text, re.MULTILINE)
    failures += [f"{test}: it is listed as a difference, but was not reached" for test in listed if f"[skip]: {test}\n" not in text]
    if not failures and not (passed and "All tests passed without errors" in text):
        failures.append(f"the unit did not run to its end: {text[-200:]}")
    print(f"{unit}: {passed} passed, {len(failures)} failed, {len(listed)} known differences ({time.monotonic() - began:.0f} s)",
          *(failure[:300] for failure in failures), sep="\n    ", flush=True)
    return not failures


if __name__ == "__main__":
    failed = [unit for unit in sys.argv[2:] or DIFFERENCES if not passes(pathlib.Path(sys.argv[1]), unit)]
    print("units with failures:", ", ".join(failed) or "none")
    sys.exit(bool(failed))
