"""Members are upgraded one after another to `starlingd_next`, which also speaks the next protocol version.
So are an office and its satellites, while they write.

    test_upgrade.py --under-load     instead upgrades nine hosts while clients write: see rolling_upgrade.py
"""
import json
import pathlib
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster  # noqa: E402
from rolling_upgrade import END, Writer, check_keys, expected_of, let_write, roll  # noqa: E402
from side_by_side import side_by_side  # noqa: E402

checks = Checks()


class ShopWriter(Writer):
    """Writes under the prefix that its satellite owns, and sends one numbered order in each round."""

    def next_round(self):
        owned = [(command, f"stock:{self.node.name}:{key}", *rest) for command, key, *rest in super().next_round()]
        return [*owned, ("XADD", "orders", "*", "round", self.rounds)]


def upgrade(cluster):
    a, b, c = checks.nodes = cluster.nodes
    release, protocol = a.status()["version"], a.members()[b.name]["protocol"]

    def check(*words):
        done = c.cli("cluster", "upgrade", "--check", "--within", "60s", *words)
        return done.returncode, done.stdout

    with checks.case("no upgrade while a member is stopped or frozen"):
        equal(check()[0], 0)
        b.stop()
        contains(c.cli("cluster", "upgrade", "--check", "--within", "3s").stdout, "do not upgrade", "edge-b")
        b.start().wait_ready().cli("node", "freeze", check=True)
        cluster.wait_linked()
        contains(check()[1], "do not upgrade", "frozen")
        b.cli("node", "thaw", check=True)
    with checks.case("a script may repeat its join while the inviting member is down"):
        invitation = a.cli("invite", check=True).stdout.split()[0]
        b.redis("SET", "held", "v")
        a.stop()
        contains(b.cli("join", invitation, check=True).stdout, "nothing was changed")
        a.start().wait_ready()
        cluster.wait_linked()
    with checks.case("no release is skipped"):
        contains(check("--to", "9.0.0")[1], "skip a release")
        equal(check("--to", "newest")[0], 2)
    cluster.bin_folder /= "next"
    with checks.case("each link uses the newest protocol of both ends, and carries repairs and writes"):
        for node in (a, b):
            node.stop()
            c.redis("SET", f"missed by {node.name}", "v")
            node.start().wait_ready()
        cluster.wait_linked()
        equal({name: one["protocol"] for name, one in a.members().items()}, {b.name: protocol + 1, c.name: protocol})
        for node in cluster.nodes:
            with node.connect(60) as client:
                equal(client.pipeline([("SET", node.name, "v"), ("WAIT", 2, 30_000)])[1], 2)
        cluster.wait_equal()
    with checks.case("only the upgrade that has begun may go on"):
        code, text = check("--to", "9.0.0")
        equal(code, 1)
        contains(text, "an earlier upgrade has not finished")
        code, text = check("--to", f"{release}-next", "--json")
        equal((code, json.loads(text)["releases"]), (0, {release: 1, f"{release}-next": 2}))


def upgrade_satellites(cluster):
    """One satellite is upgraded before its upstream, and the other after it."""
    office, early, late = checks.nodes = [cluster.nodes[0], cluster.add("early"), cluster.add("late")]
    release, shops = office.status()["version"], (early, late)
    office.redis("SET", "counter", 0, "EXAT", END)
    office.set_scope("shops", [f"{office.name}:", "hash", "set", "zset", "counter", "sums"],
                     more=["--send", "orders", "--write", "stock:{name}:"])
    for shop in shops:
        office.redis("SET", f"stock:{shop.name}:counter", 0, "EXAT", END)
        shop.start().wait_ready().cli("join", office.satellite_invitation("shops", "--name", shop.name), check=True)
        shop.cli("check", check=True)
    writers = {office: Writer(office, pause=0.02)} | {shop: ShopWriter(shop, pause=0.02) for shop in shops}

    def let_shops_write():
        let_write([writers[shop] for shop in shops])

    def start_next(node):
        node.bin_folder = cluster.bin_folder / "next"
        node.start().wait_ready()

    def upgrade_shop(shop):
        """The office is suspended, so the shop stops with a backlog, and with an upload that nobody has confirmed."""
        with writers[office].lock:
            office.set_paused(True)
            let_shops_write()
            with writers[shop].lock:
                shop.stop()
                start_next(shop)
            office.set_paused(False)

    def check_releases(*upgraded):
        let_write(list(writers.values()))
        for shop in shops:
            shop.cli("check", "--within", "60s", check=True)
        listed = json.loads(office.cli("satellites", "list", "--json", check=True).stdout)["satellites"]
        equal({one["name"]: one["release"] for one in listed} | {office.name: office.status()["version"]},
              {node.name: f"{release}-next" if node in upgraded else release for node in writers})

    with checks.case("a satellite is upgraded before its upstream, and goes on downloading and uploading"):
        upgrade_shop(early)
        check_releases(early)
    with checks.case("the upstream is upgraded, and serves satellites of both releases"):
        with writers[office].lock:
            office.stop()
            let_shops_write()
            start_next(office)
        check_releases(early, office)
    with checks.case("a satellite is upgraded after its upstream"):
        upgrade_shop(late)
        check_releases(early, office, late)
    with checks.case("every order has arrived once and in order, and both sides have every write and delete"):
        for writer in writers.values():
            writer.stop()
        for shop in shops:
            shop.cli("check", "--within", "60s", check=True)
        orders = [dict(zip(fields[::2], fields[1::2])) for _, fields in office.redis("XRANGE", "orders", "-", "+")]
        office.redis("DEL", "orders")
        mirrored, owned_by_all = expected_of([writers[office]]), {}
        for shop in shops:
            rounds = range(writers[shop].rounds)
            equal([int(one[b"round"]) for one in orders if one[b"_satellite"].decode() == shop.name], list(rounds), shop.name)
            owned = {f"stock:{shop.name}:".encode() + key: held for key, held in expected_of([writers[shop]]).items()}
            outbox = {b"orders": ([[b"round", b"%d" % number] for number in rounds], -1)}
            check_keys(shop, mirrored | owned | outbox)
            owned_by_all |= owned
        check_keys(office, mirrored | owned_by_all)


def play(story, count):
    with Cluster(count=count) as cluster:
        story(cluster)


if sys.argv[1:] == ["--under-load"]:
    with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
        roll(checks, pathlib.Path(scratch, "c"))
else:
    side_by_side(checks, lambda: play(upgrade, 3), lambda: play(upgrade_satellites, 1))
checks.end()
