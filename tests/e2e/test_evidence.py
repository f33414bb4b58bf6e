"""Anchors and evidence on four real nodes, with short hours.

    test_evidence.py --large        100 hours under load, a host away for ten of them; then 3,000,000 items
"""
import base64
import hashlib
import json
import pathlib
import random
import shutil
import subprocess
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from shifted_clock import DAY_NS, Clock  # noqa: E402
from side_by_side import side_by_side  # noqa: E402
from timing import timed  # noqa: E402

checks = Checks()
IS_LARGE = "--large" in sys.argv
HOUR, LOADED_HOURS, AWAY_HOURS = (5, 100, 10) if IS_LARGE else (3, 3, 2)
# The sample also judges the clocks, which seem to differ on a busy machine.
RULES = 'id = "RULES"\n[check.encryption]\n[check.anchors]\nmax = 0\n'


def anchors(node):
    return json.loads(node.cli("audit", "anchors", "--json").stdout)


def next_hour(node, signers=3, timeout=60):
    """Waits for an hour that is yet to come, and for which so many witnesses sign the same root."""
    now, found = time.time() * 1000, []

    def is_signed():
        time.sleep(0.3)
        found[:] = [hour for hour in anchors(node).get("hours", [])
                    if hour["hour_ms"] > now and sum(one["root"] == hour.get("root") for one in hour["anchors"]) >= signers]
        return found
    wait_until(is_signed, timeout, f"{signers} witnesses agree")
    return found[0]


def word_of(hour):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(hour["hour_ms"] // 1000))


def evidence(node, prefix, hour, *options):
    return node.cli("audit", "evidence", "--prefix", prefix, "--at", word_of(hour), *options, check=True)


def lines_of(text):
    return [json.loads(line) for line in text.splitlines()]


def values_in(text):
    return {(one["key"], one.get("long_name", one.get("element"))): one["value"] for one in lines_of(text) if "value" in one}


def forged(lines):
    """A forger would correct the checksum."""
    text = "".join(json.dumps(one, separators=(",", ":")) + "\n" for one in lines if one["type"] != "end")
    return text + '{"type":"end","sha256":"%s"}\n' % hashlib.sha256(text.encode()).hexdigest()


def verify(text, code, said, *options):
    done = subprocess.run([checks.nodes[0].cluster.binary("starling"), "--addr", "/nowhere", "evidence", "verify", "-", *options],
                          input=text, capture_output=True, text=True)
    equal((done.returncode, done.stdout), (code, done.stdout))
    contains(done.stdout + done.stderr, said)


def refused(node, words, *texts):
    done = node.cli(*words.split())
    equal(done.returncode, 2)
    contains(done.stderr, *texts)


def start(node, *options):
    path = node.cluster.folder / "rules.toml"
    path.write_text(RULES)
    node.cli("policy", "spec", "apply", path, "--yes", check=True)
    node.cli("audit", "anchors", "start", "--spec", "RULES", "--yes", *options, check=True)


def mixed_load(nodes, seconds):
    dice, end = random.Random(1), time.time() + seconds
    while time.time() < end:
        with dice.choice(nodes).connect() as client:
            string, number, table, scores = keys = [f"load:{kind}{dice.randrange(20)}" for kind in "snhz"]
            name, ms = dice.randrange(5), dice.randrange(100, 4000)
            client.pipeline(dice.sample([
                ("SET", string, ms), ("SET", string, ms, "PX", ms), ("INCR", number), ("SET", number, 1, "PX", ms), ("HSET", table, name, ms),
                ("HINCRBY", table, name, 1), ("HPEXPIRE", table, ms, "FIELDS", 1, name), ("HDEL", table, name), ("ZINCRBY", scores, 0.1, name),
                ("PEXPIRE", dice.choice(keys), ms), ("PERSIST", dice.choice(keys)), ("DEL", dice.choice(keys))], 4))
        time.sleep(0.03)


def check_forgeries(text, later):
    lines = lines_of(text)
    head, first = lines[:2]
    at = next(at for at, one in enumerate(lines) if "value" in one)
    verify(forged(lines), 0, "valid")
    verify(forged(lines[:at] + [lines[at] | {"value": "9"}] + lines[at + 1:]), 1, "do not match the signed root")
    verify(forged(lines[:at] + lines[at + 1:]), 1, "an item")
    verify(forged(lines[:at] + [lines[at] | {"key": "figures:21:0"}] + lines[at:]), 1, "added")
    verify(forged([head | {"prefix": "figures:2"}] + lines[1:]), 1, "items may be missing")
    verify(forged([head | {"prefix": "fig"}] + lines[1:]), 1, "does not cover")
    verify(forged([head, first | {"text": first["text"].replace("hour 1", "hour 2")}] + lines[2:]), 1, "signature")
    other = next(one for one in lines_of(later) if one["type"] == "confirmation")
    verify(forged([other if one["type"] == "confirmation" else one for one in lines]), 1, "another hour")
    verify(forged([head, first, first] + lines[2:]), 1, "does not follow")
    verify(forged([head, first, first | {"type": "confirmation"}] + lines[at - 1:]), 1, "twice")
    empty = next(one for one in lines if one.get("value") == "")
    for line, fields in ((empty, {"value": 1000}), (empty, {"long_name": ""}), (lines[at], {"element": 7}), (head, {"database": "3"}), (first, {"value": "9"})):
        verify(forged([one | fields if one is line else one for one in lines]), 1, "invalid fields")
    verify(text[:-1], 1, "checksum")
    for place in random.Random(1).sample([*range(300), *range(len(text) - 1500, len(text))], 20) + [5000]:
        verify(text[:place] + chr(ord(text[place]) ^ 1) + text[place + 1:], 1, "NOT VALID: ")


def four_nodes(cluster):
    a, b, c, d = checks.nodes = cluster.nodes
    long_name = "n" * 2000
    wanted = {("figures:21:count", None): "3", ("figures:21:h", "f"): "v", ("figures:21:h", long_name): "w", ("figures:21:s", "m"): "",
              ("figures:21:total", None): "100", ("figures:21:z", "m"): "0.1"}
    with checks.case("bad input starts nothing"):
        equal(a.cli("audit", "anchors").returncode, 1)
        refused(a, "evidence --prefix figures:", "anchors are off", f"starling --addr {a.socket_path} audit anchors start")
        refused(a, "anchors start --witness edge-a --witness edge-a", "2 to 5 witnesses")
        refused(a, "anchors start --witness edge-x", "no such member")
        refused(a, "anchors start --spec NONE", "no specification")
        refused(a, "anchors start --prefix " + "p" * 65, "at most 64 bytes")
        for entry, why in (('witnesses = ["edge-a", "edge-b"]', "the keys of 2 to 5"), ('prefixes = [""]', "needs prefixes, witnesses and since")):
            (cluster.folder / "bad.toml").write_text(f"{RULES}[anchors]\n{entry}\n")
            refused(a, f"spec apply {cluster.folder}/bad.toml", why, "--dry-run")
        contains(a.cli("audit", "anchors", "start", "--dry-run").stdout, "TIME_CRYSTAL_SYNC_V3")
        # On a busy machine a member can be suspect or report a problem for a moment, and is then not chosen.
        wait_until(lambda: "# edge-c" in a.cli("audit", "anchors", "start", "--dry-run").stdout, 30, "edge-c among the default witnesses")
    with checks.case("three witnesses sign what has no TTL, and the fourth member verifies it"):
        with a.connect() as client:
            client.pipeline([("SET", f"figures:{day}:total", 100) for day in range(10, 31)] + [
                ("INCR", "figures:21:count"), ("HSET", "figures:21:h", "f", "v", long_name, "w"), ("SADD", "figures:21:s", "m"),
                ("ZADD", "figures:21:z", 0.1, "m"), ("SET", "figures:21:brief", 1, "EX", 9999), ("SET", "other", 1),
                ("SELECT", 2), ("SET", b"figures:\0\xff", b"\xfe")])
        b.redis("INCRBY", "figures:21:count", 2)
        start(a, "--prefix", "figures:", "--prefix", "load:", "--verification", "maximum",
              "--witness", a.name, "--witness", b.name, "--witness", c.name)
        first = next_hour(d)
        equal(first["items"], 27)
        wait_until(lambda: d.cli("health", "--spec").returncode == 0, 30, "the check passes")
        contains(d.cli("audit", "anchors").stdout, "confirmed by edge-a, edge-b, edge-c")
        contains(a.cli("audit", "anchors", "start").stdout, "nothing was changed")
    with checks.case("evidence is for witnesses, their hours and their prefixes"):
        refused(d, "evidence --prefix figures:", "not signed any anchors", "edge-a")
        refused(a, "evidence --prefix figures: --at yesterday", "no anchor for that hour", "hours: ")
        refused(a, "evidence --prefix other", "outside the prefixes", "figures:")
        for prefix, items in (("0", 0), ("10", 1), ("1", 10), ("17", 1), ("17x", 0), ("3", 1), ("9", 0), ("", 26)):
            verify(evidence(b, "figures:" + prefix, first).stdout, 0, f"had {items} item")
        equal(base64.b64decode(lines_of(evidence(a, "figures:", first, "--db", 2).stdout)[-2]["value_b64"]), b"\xfe")
        verify(evidence(a, "figures:", first, "--db", 3).stdout, 0, "had 0 items")
        equal(values_in(evidence(a, "figures:", first, "--no-values").stdout), {})
    with checks.case("evidence has the old values, names what was changed, and leads to a later anchor"):
        d.redis("MSET", "figures:21:total", 999, "figures:21:new", 1)
        second = next_hour(a)
        a.redis("DEL", "figures:21:s")
        made = evidence(a, "figures:21:", first)
        equal(values_in(made.stdout), wanted)
        contains(made.stderr, "6 items", "4 unchanged since", "total was changed between", "new was added", "s m was removed")
        keys = {one["name"]: one["key"] for one in anchors(a)["witnesses"]}
        noted = next(one["hash"] for one in second["anchors"] if one["key"] == keys[a.name])
        verify(made.stdout, 0, keys[c.name] + " (unverified", "--anchor", noted, "--key", keys[b.name])
        verify(made.stdout, 1, "does not lead", "--anchor", "0" * 64)
        verify(made.stdout, 1, "did not sign", "--key", "0" * 64)
        verify(made.stdout, 2, "64 digits", "--anchor", "")
    with checks.case("forged evidence is refused, with the reason"):
        check_forgeries(made.stdout, evidence(a, "figures:21:", second).stdout)
    with checks.case(f"{LOADED_HOURS} hours of a mixed load with expiry are all confirmed"):
        began = time.time() * 1000
        mixed_load(cluster.nodes, LOADED_HOURS * HOUR)
        last = next_hour(d)
        hours = [one for one in anchors(d)["hours"] if began < one["hour_ms"] < last["hour_ms"]]
        bad = [one for one in hours if not one["confirmed"] or {each["root"] for each in one["anchors"]} != {one["root"]}]
        timed(len(hours) >= LOADED_HOURS and not bad, f"{len(hours)} hours; not confirmed, or disputed: {bad}")
    with checks.case("a root is found again after late records, a crash, and the loss of the history"):
        cluster.partition([d.name], [a.name, b.name, c.name])
        d.redis("SET", "figures:22:total", "late")
        away = [next_hour(a) for _ in range(AWAY_HOURS)][0]
        wait_until(lambda: d.cli("health", "--spec").returncode == 1, 30, "the check fails without witnesses")
        cluster.heal()
        cluster.wait_equal()
        a.kill()
        a.start(history="0").wait_ready()
        made = evidence(a, "figures:22:", away)
        contains(made.stderr, "1 only as a hash", "total was changed")
        verify(made.stdout, 0, "had 1 item")
        wait_until(lambda: "keeps no history" in a.cli("doctor").stdout, 30, "doctor says why it signs no more")
        a.stop()
        a.start(history="256MiB").wait_ready()
    with checks.case("a witness with a new key signs again after anchors start"):
        cluster.wait_linked()
        b.cli("node", "rotate-key", check=True)
        wait_until(lambda: "changed its key" in b.cli("doctor").stdout, 30, "doctor notices")
        b.cli("audit", "anchors", "start", "--yes", check=True)
        next_hour(d)
        verify(evidence(b, "figures:21:", first).stdout, 0, keys[b.name])
        assert next(one for one in anchors(d)["hours"] if one["hour_ms"] == away["hour_ms"])["confirmed"]
    with checks.case("the hours in which anchors were off are not hidden"):
        a.cli("policy", "spec", "remove", "RULES", "--yes", check=True)
        wait_until(lambda: "RULES stopped" in a.cli("audit", "report").stdout, 30, "the event", 0.3)
        time.sleep(HOUR)
        start(a)
        next_hour(a)
        times = [one["hour_ms"] for one in anchors(a)["hours"]]
        equal(max(later - earlier for later, earlier in zip(times, times[1:])), HOUR * 1000)
    with checks.case("a restored cluster has evidence without values, and says why"):
        b.cli("backup", "create", cluster.folder / "backup", check=True)
        cluster.stop()
        shutil.rmtree(b.folder / "data")
        b.cli("backup", "restore", cluster.folder / "backup", "--config", b.config_path, check=True)
        b.start().wait_ready().cli("node", "adopt", "--yes", check=True)
        made = evidence(b.wait_ready(), "figures:21:", first)
        contains(made.stderr, "6 only as a hash", "former cluster's secret")
        verify(made.stdout, 0, "the file has 0 values")


def wrong_clock(cluster):
    a, b = checks.nodes = cluster.nodes
    clock = Clock(cluster.folder)
    cluster.wrapper = clock.wrapper()  # For the nodes that start again.
    a.redis("SET", "k", 1)
    start(a)
    first = next_hour(a, 2)
    with checks.case("a witness that has run alone with its clock ahead keeps its hours, and signs again"):
        former = a.status()["id"]
        a.stop()
        cluster.partition([a.name], [b.name])
        clock.set_ahead(2 * DAY_NS)  # It would wait out a lead of up to a day.
        a.start().wait_ready()
        wait_until(lambda: any(one["anchors"] and one["hour_ms"] > first["hour_ms"] + DAY_NS // 10**6 for one in anchors(a).get("hours", [])),
                   60, "an anchor of tomorrow", 0.5)
        a.redis("SET", "ahead", 1)
        clock.set_ahead(0)
        cluster.heal()
        wait_until(lambda: (one := b.members()[a.name])["linked"] and one["id"] != former, 90, "a new id", 0.5)
        wait_until(lambda: f"starling cluster forget {former}" in b.cli("audit", "anchors", "start").stderr, 60, "the advice", 0.5)
        wait_until(lambda: b.cli("cluster", "forget", former, "--yes").returncode == 0, 60, "the old id is forgotten", 0.5)
        b.cli("audit", "anchors", "start", "--yes", check=True)
        next_hour(a, 2)
        assert next(one for one in anchors(a)["hours"] if one["hour_ms"] == first["hour_ms"])["confirmed"]
        verify(evidence(a, "k", first).stdout, 0, "had 1 item")
    with checks.case("a former witness gives evidence for 1,000 hours, and no longer"):
        a.cli("policy", "spec", "remove", "RULES", "--yes", check=True)
        wait_until(lambda: not anchors(a)["on"], 30, "the end", 0.3)
        cluster.stop()
        a.start().wait_ready()
        evidence(a, "k", first)
        clock.set_ahead(DAY_NS)
        wait_until(lambda: "not signed any anchors" in a.cli("audit", "evidence", "--prefix", "k").stderr, 60, "the removal", 0.5)


def p99_ms(node, seconds):
    times, end = [], time.time() + seconds
    with node.connect() as client:
        while (began := time.time()) < end:
            client.pipeline([("SET", "probe", 1)])
            times.append(time.time() - began)
            time.sleep(0.001)
    return 1000 * sorted(times)[len(times) * 99 // 100]


def many_items(cluster, items=3_000_000):
    """The second witness is off, so that one pass has the machine. A pass begins at half past each minute."""
    a, b = checks.nodes = cluster.nodes

    def write(numbers, value):
        with a.connect(120) as client:
            for at in range(0, len(numbers), 500):
                client.pipeline([("MSET", *(word for number in numbers[at:at + 500] for word in (f"item:{number:08}", value * 100)))])

    def pass_after(moment):
        def is_done():
            time.sleep(1)
            return any(one["hour_ms"] > moment * 1000 and one["anchors"] for one in anchors(a).get("hours", []))
        wait_until(is_done, 300, "the pass")
        return anchors(a)["pass_ms"] / 1000

    with checks.case(f"an anchor over {items:,} items"):
        b.stop()
        write(range(items), "a")
        start(a, "--prefix", "item:", "--witness", a.name, "--witness", b.name)
        first = pass_after(0)
        write(range(0, items, 100), "b")
        second = pass_after(time.time())
        time.sleep((20 - time.time()) % 60)
        before = p99_ms(a, 9)
        time.sleep(2)
        during = p99_ms(a, second)
        print(f"      first pass {first} s; 1 % changed {second} s; p99 of SET {before:.2f} ms, in a pass {during:.2f} ms", flush=True)
        verify(a.cli("audit", "evidence", "--prefix", "item:00012", "--timeout", "100s", check=True).stdout, 0, "had 1,000 items")
        timed(second <= 15, f"{second} s")
        timed(during <= before + 0.5, f"p99 {during} ms")


def on_cluster(story, count, hour=HOUR):
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "c"), count, {"anchor_seconds": hour}) as cluster:
        story(cluster)


side_by_side(checks, lambda: on_cluster(four_nodes, 4), lambda: on_cluster(wrong_clock, 2))
if IS_LARGE:
    on_cluster(many_items, 2, hour=60)
checks.end()
