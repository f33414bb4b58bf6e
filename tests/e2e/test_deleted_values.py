"""Only a client that may read the history sees a deleted, overwritten or expired value. A marker is planted wherever a node keeps
such values. Clients without that permission then run the node's whole table of commands, and read its HTTP pages."""
import contextlib
import json
import pathlib
import re
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from contents import contents  # noqa: E402
from resp import Connection  # noqa: E402
from shifted_clock import DAY_NS, Clock  # noqa: E402

MARKER = "734009175321"  # A number, so that it can be a score or an increment, too.
USERS = {"default": "nopass ~* &* +@all",
         "auditor": ">pw %R~* &* +@all",
         "support": ">pw ~* &* +@all -@admin +starling|conflicts +starling|diff +starling|diffnext +starling|why",
         "operator": ">pw ~* &* +@all"}
# The commands that put the marker into a key, by the type of the key.
WRITES = {"string": "SET {key} {marker}", "counter": "INCRBY {key} {marker}", "hash": "HSET {key} 1 {marker} {marker} 1",
          "set": "SADD {key} {marker}", "sorted-set": "ZADD {key} {marker} 1 1 {marker}", "list": "RPUSH {key} {marker}",
          "stream": "XADD {key} * 1 {marker}; XGROUP CREATE {key} 1 0; XREADGROUP GROUP 1 1 STREAMS {key} >"}
PLACES = ("history", "journal", "sibling", "peer", "rescue")
KEYS = [f"{place}:{kind}" for place in PLACES for kind in WRITES]
RULE = '{"rule":"union"}'
# How to call each subcommand of STARLING that clients may run. A new one must be added here, or get flag_operator.
FORMS = {
    "conflicts": ["LIST", "LIST COUNT 1", "SHOW {key}", "RESTORE {key}", "RESTORE {key} VALUE 1", f"TEST {RULE}"],
    "diff": ["edge-a", "edge-a WITHVALUES", "FROM edge-a edge-b", "FROM edge-a edge-b WITHVALUES", "edge-a PAGED"],
    "why": ["{key}", "{key} hash 1", "{key} zset 1"],
    "arriving": ["{key}"], "backlog": ["{key}"], "await": ["history: 1"], "anchors": ["HOURS", "KEYS"], "report": ["", "60 FULL"],
    "spec": ["LIST", "CHECKS"], "verify": ["0"], "ack": ["FAST"], "stream": ["OFF"],
    **dict.fromkeys("check diffnext forecast help history members metrics monitor precedents status survey tuning".split(), [""])}
# Requests that reveal the marker to an operator, which shows that it is where it should be.
REVEALING = ["CONFLICTS SHOW journal:string", "CONFLICTS SHOW journal:set", "CONFLICTS SHOW sibling:string", f"CONFLICTS TEST {RULE}",
             "DIFF edge-a WITHVALUES", "WHY peer:hash hash " + MARKER]
REDACTED = ["CONFLICTS LIST", "DIFF edge-a", "WHY peer:counter"]
checks = Checks()


def login(name):
    client = node.connect(60)
    if name != "default":
        client.command("AUTH", name, "pw")
    return client


def ask(client, text):
    return client.pipeline([text.split()])[0]


def writes(key, kind):
    return [text.format(key=key, marker=MARKER).split() for text in WRITES[kind].split(";")]


def write_all(place):
    with node.connect(60) as client:
        for kind in WRITES:
            # Only the first command: a node delivers no entries while its rescue list has a delivery.
            client.command(*writes(f"{place}:{kind}", kind)[0])


def delete_all(*places):
    node.redis("DEL", *(key for key in KEYS if key.startswith(places)))


def plant_on_rescue_list(cluster, clock):
    former = node.status()["id"]
    node.stop()
    clock.set_ahead(1000 * DAY_NS)
    node.start().wait_ready()
    write_all("rescue")
    wait_until(lambda: node.metrics()["starling_members_apart"], 60, "nodes that are apart", 0.1)
    clock.set_ahead(0)

    def has_new_id():
        with contextlib.suppress(OSError):  # The process restarts.
            return node.status()["id"] != former and node.is_ready()

    wait_until(has_new_id, 60, "a new id", 0.1)
    wait_until(lambda: peer.status()["roster_members"] == 3, 60, "the new id is a member", 0.1)  # The old one vouches for it.
    wait_until(lambda: peer.cli("cluster", "forget", former, "--yes").returncode == 0, 60, "the old id is forgotten", 0.2)
    cluster.wait_equal()


def plant_in_other_places(cluster):
    node.cli("conflicts", "rules", "add", "max", "--prefix", "sibling:", check=True)
    for place in "history", "peer":
        write_all(place)
    cluster.wait_equal()
    node.cli("node", "freeze", check=True)
    for place in "journal", "sibling":
        write_all(place)
    written_ms = node.time_ms()
    wait_until(lambda: peer.time_ms() > written_ms, 10, "a later time")
    peer.redis("MSET", *(word for key in KEYS if key.startswith(("journal", "sibling")) for word in (key, 5)))
    node.cli("node", "thaw", check=True)
    cluster.wait_equal()
    equal(node.redis("GET", "sibling:string").decode(), MARKER)
    delete_all("history", "journal", "sibling")
    cluster.wait_equal()
    peer.cli("node", "freeze", check=True)
    delete_all("peer")
    node.redis("SADD", "peer:set", "another member")


def expect_no_marker(reply, what):
    for secret in secrets:
        assert secret not in str(reply), f"{what} reveals {secret}: {str(reply)[:2000]}"


def try_starling(client, name, row):
    """Runs a subcommand of STARLING in all its forms."""
    if name not in FORMS:
        reply = client.pipeline([["STARLING", name, *["0"] * (abs(row[1]) - 2)]])[0]
        assert str(reply).startswith("NOPERM "), f"STARLING {name} is open to clients, but is not in FORMS: {reply}"
        return
    for text in sorted({f"STARLING {name} {form}".replace("{key}", key) for form in FORMS[name] for key in KEYS}):
        reply = ask(client, text)
        assert not re.match("ERR (syntax|usage|wrong)", str(reply)), (text, reply)
        expect_no_marker(reply, text)


def try_other(user, name, row, group):
    """Runs a command of Redis. One that names keys gets deleted and expired keys of its own, because it may write them."""
    words = name.split("|")
    fillers = abs(row[1]) - len(words)
    if not row[3] and "movablekeys" not in str(row[2]):
        with login(user) as client:
            return expect_no_marker(client.pipeline([words + ["1"] * fillers]), name)
    kinds = [group] if group in WRITES and group != "string" else WRITES
    for kind in kinds:
        keys = [f"{user}:{name}:{kind}:{end}" for end in ("deleted", "expired")]
        operator.pipeline([*writes(keys[0], kind), *writes(keys[1], kind), ["DEL", keys[0]], ["PEXPIRE", keys[1], 1]])
        wait_until(lambda: not operator.command("EXISTS", keys[1]), 10, "the key expires", 0.001)
        # The key takes each position in turn. The other arguments serve as a count, a name or a range.
        calls = [words + [*["1"] * at, key, *rest[:fillers - at - 1]]
                 for key in keys for at in range(fillers) for rest in (["1"] * 9, ["0", *["-1"] * 8], ["-", *["+"] * 8])]
        with login(user) as client:
            # Nothing blocks in a transaction or a script.
            expect_no_marker(client.pipeline([one for call in calls for one in (
                ["MULTI"], call, ["EXEC"], ["EVAL", "return redis.pcall(unpack(ARGV))", 0, *call])]), name)


def walk_table(user):
    table = {row[0].decode(): row for command in operator.command("COMMAND") for row in command[9] or [command]}
    docs = operator.command("COMMAND", "DOCS")
    groups = {name.decode(): doc[doc.index(b"group") + 1].decode() for name, doc in zip(docs[::2], docs[1::2])}
    equal({f"starling|{name}" for name in FORMS} - table.keys(), set(), "forms of unknown commands")
    for name, row in table.items():
        if name.startswith("starling|"):
            with login(user) as client:
                try_starling(client, name.removeprefix("starling|"), row)
        else:
            try_other(user, name, row, groups[name.partition("|")[0]])
    expect_no_marker(contents(node.socket_path), "the live data")


def pages_of_journal(client):
    cursor = []
    while cursor != ["AFTER", b""]:
        *entries, _, position = client.command("STARLING", "CONFLICTS", "LIST", "COUNT", 1, *cursor)
        yield [json.loads(entry)["key"] for entry in entries], position
        cursor = ["AFTER", position]


def run():
    with checks.case("an operator finds the marker in each place, on the unix socket or with a password"):
        for client in operator, login("operator"):
            for text in *REVEALING, *REDACTED, "RESCUE LIST ALL":
                contains(str(ask(client, f"STARLING {text}")), MARKER)
        contains(node.cli("history", "history:string", check=True).stdout, MARKER)
    for user in "default", "auditor", "support":
        with checks.case(f"no command shows the marker to the user {user}, or makes it live again"):
            walk_table(user)
    with checks.case("a refusal says who may ask"), login("default") as client:
        for text in REVEALING:
            contains(str(ask(client, f"STARLING {text}")), "NOPERM", "unix socket", "may run STARLING PAST")
    with checks.case("a client pages through the whole journal, but can neither see nor choose a position in it"), login("default") as client:
        seen, whole = list(pages_of_journal(client)), list(pages_of_journal(operator))
        equal([keys for keys, _ in seen], [keys for keys, _ in whole])
        expect_no_marker(seen, "a cursor")
        position = next(position for _, position in whole if MARKER in str(position))
        contains(str(client.pipeline([["STARLING", "CONFLICTS", "LIST", "AFTER", position]])), "invalid cursor")
    with checks.case("the CLI still tells a client which keys differ or had a conflict"):
        for text, *parts in (("conflicts list", "journal:string", "journal:set (an element)"), ("diff edge-a --prefix peer:", "peer:string", "peer:set"),
                             ("why peer:string", "loses (older)"), ("why peer:counter", "a counter")):
            said = node.run(node.cluster.binary("starling"), "--addr", f"127.0.0.1:{node.redis_port}", *text.split(), check=False).stdout
            contains(said, *parts)
            expect_no_marker(said, text)
    with checks.case("no HTTP page shows the marker"):
        def has_looked():
            shown = str(ask(operator, "STARLING MONITOR"))
            return "journal:set" in shown and '"sample":[{' in shown

        wait_until(has_looked, 60, "the monitor has listed the conflicts and compared the members", 0.2)
        expect_no_marker(ask(login("default"), "STARLING MONITOR"), "STARLING MONITOR")
        paths = re.findall(r'pages\["(/.*?)"\]', (TOP / "src/http/admin_pages.cc").read_text())
        assert "/api/v1/monitor" in paths
        for path in "/", *paths:
            expect_no_marker(node.http(path), path)
    with checks.case("MONITOR and keyspace events do not show the value that a write replaces"):
        operator.command("CONFIG", "SET", "notify-keyspace-events", "KEA")
        for words in ["MONITOR"], ["PSUBSCRIBE", "*"]:
            operator.command("MSET", "deleted", MARKER, "overwritten", MARKER)
            with login("default") as client:
                client.command(*words)
                operator.pipeline([["DEL", "deleted"], ["SET", "overwritten", 1], ["SET", "the end", 1]])
                while "the end" not in str(message := client.receive()):
                    expect_no_marker(message, words[0])


with tempfile.TemporaryDirectory(prefix="starling-") as folder:
    users_file = pathlib.Path(folder, "users.acl")
    users_file.touch(0o600)
    users_file.write_text("".join(f"user {name} on {rules}\n" for name, rules in USERS.items()))
    without_ntp = Clock(pathlib.Path(folder)).wrapper()  # Otherwise the peer would correct the date of edge-b.
    with Cluster(pathlib.Path(folder, "cluster"), 2, {"resp.acl_file": str(users_file), "queues.allow_pops": [""]},
                 wrapper=without_ntp) as two:
        peer, node = checks.nodes = two.nodes
        shifted = Clock(node.folder)
        two.wrapper = shifted.wrapper()  # Only edge-b starts again.
        plant_on_rescue_list(two, shifted)
        plant_in_other_places(two)
        with Connection(node.socket_path, 60) as operator:
            # A short value can be computed from its hash.
            rows = json.loads(operator.command("STARLING", "WHY", "peer:string"))["members"]
            secrets = [MARKER, next(row["hash"] for row in rows if row["name"] == peer.name)]
            run()
checks.end()
