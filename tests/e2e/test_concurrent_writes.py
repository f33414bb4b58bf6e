"""Two nodes change one key before they have heard of each other. A change of TTL takes back no write or delete, and
costs its peers few bytes, whatever the size of the value. A write that lost is in the conflict journal and can be restored.
"""
import json
import pathlib
import random
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

TOUCHES = [("EXPIRE", "600"), ("GETEX", "EX", "600"), ("PERSIST",), ("EXPIREAT", str(int(time.time()) + 900))]
PAGE_BYTES_MAX = 300


def touch(connection, key, how):
    return connection.command(how[0], key, *how[1:])


def both(cluster, key):
    return {node.redis("GET", key) for node in cluster.nodes[:2]}


def change_beside_touches(cluster, is_partitioned, rounds=100):
    """Node b writes or deletes; up to 40 ms later node a, which may not know, changes the TTL."""
    a, b = cluster.nodes[:2]
    near, far = a.connect(), b.connect()
    prefix = "partition" if is_partitioned else "linked"
    keys = [f"{prefix}:{number}" for number in range(rounds)]
    for key in keys:
        near.command("SET", key, "old", "EX", "900")
    cluster.wait_equal()
    if is_partitioned:
        cluster.partition([a.name], [node.name for node in cluster.nodes[1:]])
    dice = random.Random(7)
    for number, key in enumerate(keys):
        far.command(*(("DEL", key) if number % 2 else ("SET", key, "new")))
        time.sleep(0 if is_partitioned else dice.random() * 0.04)  # The moment is what the case is about.
        touch(near, key, TOUCHES[number % len(TOUCHES)])
    cluster.heal()
    cluster.wait_linked()
    cluster.wait_equal()
    wrong = [key for number, key in enumerate(keys) if both(cluster, key) != {None if number % 2 else b"new"}]
    equal(wrong, [], "keys whose write was taken back")


def renew_a_large_session(cluster, renewals=50):
    writer, reader = cluster.nodes[:2]
    session = random.randbytes(20_000)  # Compression must not hide a value that is sent again.
    writer.redis("SET", "session", session, "EX", "600")
    cluster.wait_equal()

    def sent():
        return reader.metrics()['starling_peer_bytes_total{direction="out"}']
    idle_from, idle_at = sent(), time.monotonic()
    time.sleep(2)  # What heartbeats take in this time is subtracted.
    idle_rate = (sent() - idle_from) / (time.monotonic() - idle_at)
    before, began = sent(), time.monotonic()
    connection = reader.connect()
    for number in range(renewals):
        connection.command("EXPIRE", "session", str(700 + number))
        equal(connection.command("WAIT", "2", "120000"), 2, "peers that hold the new TTL")
    idle = idle_rate * (time.monotonic() - began)
    each = (sent() - before - idle) / renewals / (len(cluster.nodes) - 1)
    print(f"      a renewed session of 20 kB costs each peer {each:.0f} bytes")
    assert each <= PAGE_BYTES_MAX, f"{each:.0f} bytes"
    equal(writer.redis("GET", "session"), session)
    assert int(writer.redis("TTL", "session")) > 650


def conflicts_of(node, *options):
    lines = [json.loads(line) for line in node.cli("conflicts", "list", "--json", *options).stdout.splitlines()]
    return [line for line in lines if line["type"] == "conflict"]


def journal_and_restore(cluster):
    a, b = cluster.nodes[:2]
    a.redis("SET", "seen", "1")
    a.redis("SET", "gone", "1")
    cluster.wait_equal()
    cluster.partition([a.name], [node.name for node in cluster.nodes[1:]])
    a.redis("SET", "cart", "apples")
    a.redis("SET", "same", "x")
    a.redis("DEL", "gone")
    time.sleep(0.01)  # The later write wins.
    b.redis("SET", "cart", "pears")
    b.redis("SET", "same", "x")
    b.redis("SET", "gone", "kept")
    b.redis("SET", "seen", "2")  # Node b had seen the first value.
    cluster.heal()
    cluster.wait_linked()
    cluster.wait_equal()
    found = {entry["key"]: entry for node in cluster.nodes for entry in conflicts_of(node)}
    equal(sorted(found), ["cart", "gone"], "conflicts in all journals")
    equal((found["cart"]["lost"]["origin"], found["cart"]["won"]["origin"]), (a.name, b.name))
    equal(found["gone"]["lost"]["tombstone"], True)
    equal(conflicts_of(a, "--prefix", "ca")[0]["key"], "cart")
    equal(conflicts_of(a, "--since", "1ms"), [])

    shown = a.cli("conflicts", "show", "cart", check=True).stdout
    assert "apples" in shown, shown
    a.cli("conflicts", "restore", "cart", check=True)
    cluster.wait_equal()
    equal(both(cluster, "cart"), {b"apples"}, "the restored value")
    a.cli("conflicts", "restore", "gone", check=True)
    cluster.wait_equal()
    equal(both(cluster, "gone"), {None}, "the restored delete")
    a.redis("DEL", "cart")
    a.redis("HSET", "cart", "field", "value")
    assert "delete it first" in a.cli("conflicts", "restore", "cart").stderr
    a.redis("DEL", "cart")
    a.cli("conflicts", "restore", "cart", check=True)
    cluster.wait_equal()
    equal(both(cluster, "cart"), {b"apples"}, "the string, once the hash is deleted")
    for words, code in [(("show", "seen"), 1), (("restore", "nobody"), 1), (("show",), 2), (("list", "cart"), 2)]:
        equal(a.cli("conflicts", *words).returncode, code, f"exit code of conflicts {' '.join(words)}")


def main():
    checks = Checks()
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(pathlib.Path(folder, "cluster"), 3) as cluster:
        checks.nodes = cluster.nodes
        cluster.wait_linked()
        wait_until(lambda: cluster.nodes[0].connect().command("WAIT", "0", "0") == 2, 10, "two peers")
        with checks.case("a write that lost unseen is in the journal, and can be restored"):
            journal_and_restore(cluster)
        with checks.case("a change of TTL takes back no write or delete of a linked node"):
            change_beside_touches(cluster, is_partitioned=False)
        with checks.case("nor of a node that cannot be reached"):
            change_beside_touches(cluster, is_partitioned=True)
        with checks.case("renewing a large session does not send it again"):
            renew_a_large_session(cluster)
        with checks.case("the HTTP port names the keys of conflicts only on a node without users"):
            node = cluster.nodes[0]
            wait_until(lambda: node.json("/api/v1/monitor")["conflicts"], 10, "conflicts on the page")
            (users := pathlib.Path(folder, "users")).write_text("user default on nopass ~* +@all\n")
            node.stop()
            node.start(resp__acl_file=str(users)).wait_ready()
            wait_until(lambda: b"lost_origin" in node.redis("STARLING", "MONITOR"), 10, "conflicts for the operator")
            equal(node.json("/api/v1/monitor")["conflicts"], [])
    checks.end()


main()
