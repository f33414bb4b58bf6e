"""The live page in a real browser, with answers made here instead of a daemon: what people read in each state of a
cluster, and that nothing breaks the page.

Packages: chromium-headless-shell
"""
import argparse
import base64
import gzip
import http.server
import json
import math
import pathlib
import random
import re
import subprocess
import sys
import threading

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

import browser as browsers  # noqa: E402
from checks import Checks, contains, equal  # noqa: E402
from timing import IS_UNTIMED, timed  # noqa: E402

PAGE = TOP / "src/http/page"
LIBRARY = pathlib.Path("/usr/share/javascript/dygraphs")  # Of Debian's package libjs-dygraphs.
POLICY = ("default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' data:")
FILES = {"/": PAGE / "index.html", "/monitor.css": PAGE / "monitor.css", "/monitor.js": PAGE / "monitor.js",
         "/dygraph.min.js": LIBRARY / "dygraph.min.js", "/dygraph.min.css": LIBRARY / "dygraph.min.css"}
TYPES = {".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8",
         ".js": "text/javascript; charset=utf-8"}
BYTES_MAX = 150 * 1024  # Of all files, compressed.
NOON = 1766318400000
checks = Checks()


class Server(http.server.ThreadingHTTPServer):
    """Serves the page, and `answers`: {"monitor": …, "history": …, "members": …}. While it is silent, it closes the
    connections that ask for them."""
    daemon_threads = True

    def __init__(self, answers, port=0):
        self.answers, self.is_silent, self.asked = answers, False, []
        super().__init__(("127.0.0.1", port), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/"
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        path = self.path.partition("?")[0]
        self.server.asked.append(path)
        if path.startswith("/api/v1/"):
            if self.server.is_silent:
                self.close_connection = True
                return
            answer = self.server.answers.get(path[8:])
            self.reply(404 if answer is None else 200, "application/json",
                       answer if isinstance(answer, bytes) else json.dumps(answer).encode())
        elif path in FILES:
            self.reply(200, TYPES[FILES[path].suffix], FILES[path].read_bytes())
        else:
            self.reply(404, "text/plain", b"no such page\n")

    def reply(self, status, kind, body):
        self.send_response(status)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Content-Security-Policy", POLICY)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


# ---- Answers ----

def identity(index):
    return f"{0x3f0000000000a000 + index:016x}"


def cells(**keys):
    return [keys.get(f"p{part}", 0) for part in range(1, 65)]


def member(index, name, **fields):
    return {"id": identity(index), "name": name, "address": f"10.0.{index // 250}.{index % 250 + 1}:7381",
            "state": "alive", "linked": True, "frozen": False, "in_roster": True, "verdict": "equal", "unequal_ms": 0,
            "heard_ago_ms": 100 + 37 * index % 900, "offset_ms": index % 20 - 6, "rtt_ms": 12 + 19 * index % 90,
            "key_exchange": "X25519MLKEM768", "signature": "ML-DSA-65", "invited_by": "edge-a",
            "metered": index == 3, "traffic": {"bytes_in": 900 << 20, "bytes_out": 300 << 10, "observed_ms": 3600000,
                                               "monthly_bytes": 120 << 20 if index > 1 else None},
            "difference": {"keys": 0, "oldest_ms": None, "compared_ago_ms": 2000, "cells": cells(),
                           "sample": []}, **fields}


def monitor(others, total=None, **fields):
    total = total or len(others) + 1
    states = {state: sum(other["state"] == state for other in others) for state in ("suspect", "dead", "left")}
    unequal = sum(other["verdict"] != "equal" for other in others)
    sums = [sum(parts) for parts in zip(*(other["difference"]["cells"] for other in others if other["difference"]))]
    return {"type": "monitor", "time_ms": NOON,
            "node": {"id": identity(0), "name": "edge-a", "version": "0.1.0", "uptime_ms": 273840000, "ready": True,
                     "frozen": False, "current": True, "refuses_writes": ""},
            "figures": {"keys": 128402, "tombstones": 311, "leaves": 2006, "sessions_open": 0,
                        "oldest_unacknowledged_write_ms": 0, "clock_offset_max_ms": 14, "record_lag_p50_ms": 38,
                        "record_lag_p99_ms": 212, "horizon_age_ms": 45000, "disk_free_ratio": 0.61,
                        "resident_bytes": 73400320, "rescued_records": 0, "conflicts_last_hour": 0},
            "members": {"total": total, "alive": total - sum(states.values()), **states, "equal": total - 1 - unequal,
                        "worst": others[:32]},
            "difference": {"cells": sums or cells(), "keys": sum(sums)}, "horizon_held_by": None, "refused_peers": [],
            "conflicts": [], "rules": None, **fields}


def healthy():
    return monitor([member(index, f"edge-{letter}") for index, letter in enumerate("bcde", 1)])


def differing():
    """The worst member first, as the daemon sends them."""
    parts = cells(p17=3, p18=31, p41=7)
    worst = member(3, "edge-d", verdict="differs", unequal_ms=12000, rtt_ms=188, difference={
        "keys": 41, "oldest_ms": 11000, "compared_ago_ms": 2000, "cells": parts,
        "sample": [{"key": "cart:8123", "what": "TTL differs; edge-a wins"}, {"key": "cfg:rate-limit"}, {"key_b64": "AP8="}]})
    return monitor([worst, *(member(index, f"edge-{letter}") for index, letter in ((1, "b"), (2, "c"), (4, "e")))])


def partitioned():
    away = member(4, "edge-e", state="dead", linked=False, verdict="unknown", unequal_ms=7980000, heard_ago_ms=7980000,
                  rtt_ms=None, offset_ms=None, difference=None)
    return monitor([away, *(member(index, f"edge-{letter}") for index, letter in enumerate("bcd", 1))],
                   horizon_held_by={"id": away["id"], "name": "edge-e", "held_ms": 7980000})


def large():
    dice = random.Random(1)
    others = []
    for index in range(1, 41):
        parts = [dice.choice((0, 0, 0, 0, 2, 30, 450)) for _ in range(64)]
        others.append(member(index * 31, f"shop-{index * 31:04}", verdict="differs", unequal_ms=400000 - 9000 * index,
                             difference={"keys": sum(parts), "oldest_ms": 300000, "compared_ago_ms": 900,
                                         "cells": parts, "sample": [{"key": f"cart:{index}"}]}))
    report = monitor(others, total=1250)
    report["members"].update(suspect=3, alive=1247)
    return report


def report_of_members(total):
    """The answer of /api/v1/members to go with large()."""
    unequal = {31 * index for index in range(1, 41)}
    return {"type": "members", "cut": 1, "refused_peers": [], "members": [
        {"id": identity(index), "name": f"shop-{index:04}" if index else "edge-a", "state": "alive", "self": index == 0,
         "address": f"10.0.{index // 250}.{index % 250 + 1}:7381", "in_roster": True, "linked": True, "frozen": False,
         "key_exchange": "X25519MLKEM768", "differs": index in unequal, "invited_by": None, "heard_ago_ms": 300,
         "equal_at": 1766318390, "offset_ms": 3} for index in range(total)]}


def history(minutes=1440, end=NOON // 1000):
    """A day with a gap of half an hour, and a partition of edge-d and edge-e from 02:50 to 03:25."""
    dice = random.Random(2)
    rows = []
    for minute in range(end // 60 - minutes + 1, end // 60 + 1):
        minute %= 1440
        is_cut, heals = 170 <= minute < 205, 205 <= minute < 208
        load = (1 + 0.6 * math.sin(minute / 1440 * math.tau - 2)) * (0.5 if is_cut else 1)
        rows.append({} if 1085 <= minute < 1118 else {
            "record_lag_p50_ms": 34 + 12 * load + 6 * dice.random(),
            "record_lag_p99_ms": 150 + 60 * load + 40 * dice.random() + 900 * heals,
            "members_alive": 3 if is_cut else 5, "members_equal": 2 if is_cut or heals else 4,
            "peer_bytes_in": 21000 * load + 4000 * dice.random() + 600000 * heals,
            "peer_bytes_out": 19000 * load + 4000 * dice.random() + 420000 * heals,
            "commands": 300 * load, "sessions": (dice.random() < 0.04) / 60 + 0.1 * heals, "conflicts": 0.4 * heals,
            "clock_offset_max_ms": 14, "resident_bytes": 73400320, "score": 0.99})
    series = {name: [row.get(name) for row in rows] for name in max(rows, key=len)}
    return {"type": "history", "step_s": 60, "end_s": end, "series": series}


def busy():
    """Everything that the page can show, for its pictures."""
    report = differing()
    report["members"].update(alive=4, suspect=1, equal=2)
    report["members"]["worst"][3].update(state="suspect", verdict="unknown", unequal_ms=9000, heard_ago_ms=9000,
                                         difference=None, linked=False, rtt_ms=None)
    report["members"]["worst"].insert(1, report["members"]["worst"].pop(3))
    report["figures"].update(conflicts_last_hour=2, sessions_open=1, oldest_unacknowledged_write_ms=1800)
    report["horizon_held_by"] = {"id": identity(4), "name": "edge-e", "held_ms": 9000}
    report["conflicts"] = [
        {"key": "cart:7", "found_ms": NOON - 67000, "lost_origin": "edge-b", "won_origin": "edge-a"},
        {"key": "cfg:rate-limit", "found_ms": NOON - 1900000, "lost_origin": "edge-d", "won_origin": "edge-a"}]
    report["rules"] = {
        "id": "EDGE_SYNC_SPEC_V2", "version": 3, "threshold": 0.95, "score": 0.97, "hour": 0.99, "checks": [
            {"name": "clock", "result": "pass", "since_ms": 3600000,
             "evidence": "largest offset 14 ms (edge-d), allowed 250 ms"},
            {"name": "staleness", "result": "pass", "since_ms": 610000,
             "evidence": "oldest difference 11 s (edge-d), allowed 60 s"}],
        "corrections": [
            {"at_ms": NOON - 620000, "check": "staleness", "action": "exchange", "before": "64 s", "after": "2 s"}]}
    return report


# ---- Checks ----

HOSTILE = ("<img src=x onerror=alert(1)>", "$(touch /tmp/x); `id` \\ '\"", "--yes", "\u202egnp.exe\x1b[31m\nnext",
           "é 鍵 🔑", "%s", "k" * 4096)
CHARTS = "document.querySelectorAll('.chart canvas').length > 0"


def heading(words):
    return f"document.querySelector('main:not([hidden]) h1').textContent.includes({json.dumps(words)})"


def fits(page):
    """Nothing makes the page scroll sideways."""
    equal(page.evaluate("document.documentElement.scrollWidth - innerWidth"), 0, "pixels beyond the window")


def clean(page):
    equal(page.errors, [], "complaints of the browser")


def commands(page):
    return page.evaluate("[...document.querySelectorAll('main:not([hidden]) .command')].map(code => code.textContent)")


def sizes():
    with checks.case("all files together are at most 150 KiB, compressed"):
        total = sum(len(gzip.compress(path.read_bytes())) for path in FILES.values())
        assert total <= BYTES_MAX, total
        print(f"      {total:,} bytes")


def states(browser, server):
    with checks.case("a healthy cluster of 5: one sentence, no command, charts without a violation of the policy"):
        server.answers["monitor"] = healthy()
        page = browser.open(server.url)
        page.wait(heading("All 5 members hold the same data"))
        page.wait(CHARTS)
        equal(commands(page), [])
        contains(page.text(), "5 of 5", "Times in Europe/Berlin, UTC+01:00", "900 MiB / 300 KiB", "120 MiB metered")
        clean(page)
        page.close()

    with checks.case("an idle cluster is called equal, and the page says why it knows no lag"):
        server.answers["monitor"] = idle = healthy()
        idle["figures"] |= {"record_lag_p50_ms": None, "record_lag_p99_ms": None}
        page = browser.open(server.url)
        page.wait(heading("All 5 members hold the same data"))
        contains(page.evaluate("document.querySelector('.members .all').innerText"), "= in sync")
        contains(page.text(), "no recent writes received")
        page.close()

    with checks.case("the first metrics appear within 300 ms, in one of 30 attempts, because others use this host"):
        best = math.inf
        attempts = 1 if IS_UNTIMED else 30
        while best >= 300 and attempts > 0:
            attempts -= 1
            page = browser.open(server.url)
            page.wait("performance.getEntriesByName('first metrics').length")
            best = min(best, page.evaluate("performance.getEntriesByName('first metrics')[0].startTime"))
            page.close()
        print(f"      {best:.0f} ms")
        timed(best < 300, f"{best} ms")

    with checks.case("one member differs: which, since when, in which keys, and what to type"):
        server.answers["monitor"] = differing()
        page = browser.open(server.url)
        page.wait(heading("edge-d differs in 41 keys, for 12 s"))
        contains(page.text(), "cart:8123", "base64:AP8=", "and 38 more")
        equal(commands(page), ["starling diff edge-d", "starling why cart:8123"])
        equal(page.evaluate("[...document.querySelectorAll('.members .strip')].map(strip => strip.ariaLabel)"),
              ["keys differ in parts 17 to 18 and 41 of 64"] * 2 + ["no part of the key space differs"] * 3)
        equal(page.evaluate("document.getElementById('spoken').textContent"), "edge-d differs in 41 keys, for 12 s")
        clean(page)

    with checks.case("with the keyboard: to the member, its page, and back to the same link"):
        for _ in range(10):
            page.press("Tab")
            if page.evaluate("document.activeElement.textContent") == "edge-d":
                break
        page.press("Enter")
        page.wait("document.querySelector('#member h1') === document.activeElement")
        contains(page.text(), "X25519MLKEM768", "ML-DSA-65", "10.0.0.4:7381", "TTL differs; edge-a wins",
                 "Keys differ in parts 17 to 18 and 41 of 64.", "estimated from 1 h")
        page.press("Tab")
        page.evaluate("document.querySelector('.back').focus()")
        page.press("Enter")
        page.wait("!document.getElementById('overview').hidden && document.activeElement.textContent === 'edge-d'")

    with checks.case("a refresh keeps the focus and the selected text"):
        page.evaluate("document.querySelector('.members a').focus(), getSelection().selectAllChildren("
                      "document.querySelector('.command')), 1")
        report = differing()
        report["members"]["worst"][0]["unequal_ms"] = 14000
        report["members"]["worst"].insert(0, report["members"]["worst"].pop())  # Another order of the rows.
        server.answers["monitor"] = report
        page.wait(heading("for 14 s"))
        equal(page.evaluate("[document.activeElement.textContent, getSelection().toString()]"),
              ["edge-d", "starling diff edge-d"])
        page.close()

    with checks.case("a member was cut off: since when, and nobody is told to forget it after two hours"):
        server.answers["monitor"] = partitioned()
        page = browser.open(server.url)
        page.wait(heading("edge-e is not responding: last seen 2 h 13 min ago"))
        equal(commands(page), ["starling members"])
        contains(page.text(), "4 of 5")
        clean(page)
        page.close()

    with checks.case("a satellite shows its upstream and its scope instead of members, and says when it has no link"):
        satellite = {"state": "in_sync", "name": "s17", "scope": "shops", "read": ["price:"], "loading": [], "local_databases": [1],
                     "upstream": "office", "upstream_address": "10.0.0.1:7381", "data_age_ms": 3000}
        server.answers["monitor"] = monitor([], satellite=satellite)
        page = browser.open(server.url)
        page.wait(heading("edge-a is in sync with office"))
        contains(page.text(), "scope shops", "price:", "10.0.0.1:7381")
        assert "ember" not in page.text(), page.text()
        server.answers["monitor"] = monitor([], satellite=satellite | {"state": "offline", "upstream": None}, findings=[
            {"topic": "upstream", "level": "failure", "text": "no link to 10.0.0.1:7381", "fix": "check this host's network"}])
        page.wait(heading("no link to 10.0.0.1:7381"))
        contains(page.text(), "not connected", "check this host's network")
        clean(page)
        page.close()


def many(browser, server):
    server.answers.update(monitor=large(), members=report_of_members(1250))
    with checks.case("1,250 members: the summary, the 32 worst, and a list with a filter"):
        page = browser.open(server.url, width=375, touch=True)
        page.wait(heading("At least 32 members differ from edge-a"))
        contains(page.text(), "The worst is shop-0031", "1,210 of 1,250", "1,247 alive, 3 suspect")
        equal(page.evaluate("document.querySelectorAll('#members tbody tr').length"), 33)
        assert "/api/v1/members" not in server.asked, "the list was read although nobody has asked for it"
        page.evaluate("document.querySelector('[data-act=members]').click()")
        page.wait("document.querySelectorAll('#all-table tbody tr').length === 300")
        page.call("Input.insertText", {"text": "shop-1234"})  # The filter has the focus.
        page.wait("document.querySelectorAll('#all-table tbody tr').length === 1")
        fits(page)
        page.evaluate("document.querySelector('#all-table a').click()")
        page.wait(heading("shop-1234 holds the same data as edge-a"))
        clean(page)
        page.close()


def read_by_bash(line):
    """The words that the shell makes of a line."""
    done = subprocess.run(["bash", "-c", f"printf '%s\\0' {line}"], capture_output=True, check=True, timeout=10)
    return done.stdout.split(b"\0")[:-1]


def hostile(browser, server):
    report = differing()
    worst = report["members"]["worst"]
    for member_, name in zip(worst, HOSTILE):
        member_.update(name=name, address=HOSTILE[0], state="alive")
    rotten = bytes(range(1, 256))
    worst[0]["difference"]["sample"] = [{"key": key} for key in HOSTILE] + [
        {"key_b64": base64.b64encode(rotten).decode()}, {"key_b64": "AP8="}, {"key_b64": "no base64!"},
        {"key": "k", "space": "db3"}]
    report["refused_peers"] = [{"name": name, "address": name, "reason": name, "heard_ago_ms": 1} for name in HOSTILE]
    report["conflicts"] = [{"key": key, "found_ms": NOON, "lost_origin": key, "won_origin": key} for key in HOSTILE]
    report["rules"] = {"id": HOSTILE[0], "score": 0.5, "threshold": 0.95, "checks": [
        {"name": name, "result": name, "evidence": name, "since_ms": 1} for name in HOSTILE], "corrections": [
        {"at_ms": NOON, "check": name, "action": name, "before": name, "after": name} for name in HOSTILE]}
    report["node"].update(name=HOSTILE[0], version=HOSTILE[0])
    server.answers.update(monitor=report, members={"members": worst})
    for width in (320, 375, 768, 1440):
        with checks.case(f"hostile names and keys are text, and fit into {width} pixels"):
            page = browser.open(server.url, width=width)
            page.wait(CHARTS)
            contains(page.evaluate("document.querySelector('h1').textContent"), HOSTILE[0])
            equal(page.evaluate("document.querySelectorAll('img, main script').length"), 0, "elements made from names")
            assert not re.search("[\u202a-\u202e\x1b]", page.evaluate("document.body.textContent"))
            fits(page)
            page.evaluate(f"location.hash = 'member={identity(3)}', 1")
            page.wait("!document.getElementById('member').hidden")
            fits(page)
            if width < 1440:
                clean(page)
                page.close()
    with checks.case("bash reads each command as the one name or key that it is about"):
        found = [read_by_bash(line) for line in commands(page)]
        expected = [key.encode() for key in HOSTILE] + [rotten]
        equal([words[-1] for words in found if b"why" in words], [*expected, b"k"])
        contains(found, [b"starling", b"diff", HOSTILE[0].encode()], [b"starling", b"why", b"--", b"--yes"],
                 [b"starling", b"--db", b"3", b"why", b"k"])
        contains(page.text(), "base64:AP8=", "this key cannot be passed as a shell argument")
        clean(page)
        page.close()


def paths(value, before=()):
    """Where each field of a JSON value is."""
    items = value.items() if isinstance(value, dict) else enumerate(value[:2]) if isinstance(value, list) else ()
    for key, inner in items:
        yield (*before, key)
        yield from paths(inner, (*before, key))


def incomplete(browser, server):
    server.answers["monitor"] = {"type": "monitor"}
    with checks.case("an answer without any metric: unknown values are ?, never 0"):
        page = browser.open(server.url)
        page.wait(heading("It is not known whether the members hold the same data"))
        metrics = page.evaluate("[...document.querySelectorAll('#metrics dd, #this dd')].map(each => each.textContent)")
        assert len(metrics) > 10 and all("?" in value for value in metrics), metrics
        assert not re.search(r"\b(0|NaN|null|undefined)\b", "".join(metrics)), metrics
        clean(page)
    with checks.case("each field in turn is null, absent, or of another type"):
        broken = 0
        for path in paths(busy()):
            for value in (None, "absent", {} if len(path) % 2 else "text"):
                report = busy()
                place = report
                for step in path[:-1]:
                    place = place[step]
                if value == "absent" and isinstance(place, dict):
                    del place[path[-1]]
                else:
                    place[path[-1]] = value
                said = page.evaluate(f"seen.monitor = {json.dumps(report)}, render(), "
                                     "document.getElementById('overview').textContent")
                assert not re.search(r"\b(NaN|null|undefined|Infinity)\b|\[object", said), f"{path} = {value!r}: {said}"
                broken += 1
        print(f"      {broken} answers")
        clean(page)
        page.close()


def silence(browser, server):
    server.answers["monitor"] = differing()
    with checks.case("the daemon stops answering: the page says so and keeps the old metrics; then it comes back"):
        page = browser.open(server.url)
        page.wait(heading("edge-d differs"))
        server.is_silent = True
        try:
            page.wait("!document.getElementById('failure').hidden")
            contains(page.text(), "edge-a is not responding: no connection. The last response was at ", "13:00:00, and the",
                     "edge-d differs in 41 keys")
            page.wait("getComputedStyle(document.querySelector('main')).opacity < 1")
        finally:
            server.is_silent = False
        server.answers["monitor"] = healthy()
        page.wait(heading("All 5 members hold the same data"))
        page.wait("document.getElementById('failure').hidden && !document.body.classList.contains('stale')")
    with checks.case("nothing is asked while the page is hidden"):
        page.evaluate("Object.defineProperty(document, 'hidden', {value: true, configurable: true}), 1")
        before = len(server.asked)
        page.evaluate("refresh()")
        equal(len(server.asked), before)
        page.close()
    with checks.case("errors and broken answers are named"):
        for answer, words in ((None, "returned HTTP status 404"), (b"<html>", "the response is not valid JSON")):
            server.answers["monitor"] = answer
            page = browser.open(server.url)
            page.wait(f"document.getElementById('failure').textContent.includes({json.dumps(words)})")
            page.close()


def day(browser, server):
    server.answers.update(monitor=busy(), history=history())
    with checks.case("what happened at three: the table by hour names the partition, and a gap is unknown"):
        page = browser.open(server.url, width=375, scheme="dark")
        page.wait(CHARTS)
        rows = page.evaluate("Object.fromEntries([...document.querySelectorAll('#hours-table tbody tr')].map("
                             "row => [row.cells[0].textContent, [...row.cells].slice(1, 4).map(cell => cell.textContent)"
                             "]))")
        equal(rows["04:00"][1:], ["3", "3"])  # 03:00 in UTC, where the answers are made.
        equal(rows["06:00"][1:], ["5", "5"])
        page.evaluate("document.getElementById('hours').open = true, "
                      "document.querySelector('[data-span=\"1\"]').click()")
        page.wait("document.querySelector('[data-span=\"1\"]').ariaPressed === 'true'")
        equal(page.evaluate("graphs.map(graph => graph.xAxisRange()[1] - graph.xAxisRange()[0])"), [3600000] * 4)
        fits(page)
        clean(page)
        page.close()
    with checks.case("a node without samples has no charts; one that has just started has an hour"):
        server.answers["history"] = {"type": "history", "step_s": 60, "end_s": NOON // 1000, "series": {}}
        page = browser.open(server.url)
        page.wait("seen.history")
        equal(page.evaluate("document.getElementById('history').hidden"), True)
        page.close()
        server.answers["history"] = history(minutes=5)
        page = browser.open(server.url)
        page.wait("document.querySelector('[data-span=\"1\"]').ariaPressed === 'true'")
        clean(page)
        page.close()
    with checks.case("tables are tables for a screen reader, also where a phone shows blocks"):
        server.answers["history"] = {}
        page = browser.open(server.url, width=375)
        page.wait(heading("edge-d differs"))
        nodes = page.call("Accessibility.getFullAXTree")["nodes"]
        roles = [node["role"]["value"] for node in nodes if not node["ignored"]]
        # Members, lost writes, checks and corrections: 6 + 3 + 3 + 2 rows, 7 + 5 + 4 + 5 columns.
        equal([roles.count(role) for role in ("table", "row", "columnheader")], [4, 14, 23], "tables, rows, headings")
        page.close()


def main():
    options = argparse.ArgumentParser(description=__doc__)
    options.add_argument("--serve", type=int, metavar="PORT", help="only serve the page, until interrupted")
    chosen = options.parse_args()
    server = Server({"monitor": busy(), "history": history(), "members": report_of_members(5)}, chosen.serve or 0)
    if chosen.serve:
        print(server.url, flush=True)
        threading.Event().wait()
    with browsers.Browser(zone="Europe/Berlin") as browser:
        sizes()
        for part in (states, many, hostile, incomplete, silence, day):
            part(browser, server)
    checks.end()


if __name__ == "__main__":
    main()
