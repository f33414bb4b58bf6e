"""Restore points, gaps and erasing on three real nodes."""
import json
import pathlib
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

checks = Checks()
DROPPED = "erased the history and the conflict journal"


def points(node):
    return {one["name"]: one for one in json.loads(node.cli("history", "points", "--json", check=True).stdout)["points"]}


def next_moment():
    """Waits for the next whole second, and returns it as a value of --at."""
    second = int(time.time()) + 1
    wait_until(lambda: time.time() > second + 0.01, 5, "the next second")
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second))


def value_at(node, key, moment):
    done = node.cli("get", key, "--at", moment)
    return done.stdout.strip() or done.stderr


def refused(node, words, text):
    done = node.cli(*words.split())
    equal(done.returncode, 2)
    contains(done.stderr, text)


with tempfile.TemporaryDirectory(prefix="starling-") as folder:
    with Cluster(pathlib.Path(folder, "c"), 3) as cluster:
        a, b, c = checks.nodes = cluster.nodes
        with checks.case("bad input writes nothing"):
            refused(a, "points add 10m", "must start with a letter")
            refused(a, "points add p --for 31d", "30d")
            refused(a, "points remove p", "no restore point p")
            refused(a, "history erase --yes", "--prefix P or --everything")
            refused(a, "history erase --everything --db 1 --yes", "all databases")
            refused(a, "history erase --prefix user: --since 1m --yes", "unexpected argument: --since")
            refused(a, "history erase --everything", "--yes")
            equal(points(a), {})
        with checks.case("a point is exact on the members that it reaches, and names the one that is away"):
            a.redis("MSET", "k", "first", "user:17", "secret", "user:18", "public")
            cluster.wait_equal()
            together = next_moment()
            with a.connect(60) as client:  # So c has heard a beyond that moment.
                client.pipeline([("SET", "mark", 1), ("WAIT", 2, 0)])
            c.stop()
            wait_until(lambda: a.members()[c.name]["state"] != "alive", 60, "a misses c")
            a.redis("SET", "k", "second")
            done = a.cli("history", "points", "add", "release")
            equal(done.returncode, 1)
            contains(done.stdout, "on 2 of 3 members", "edge-c is unreachable")
            refused(a, "points add release", "already exists")
            a.redis("SET", "k", "third")
            for node in (a, b):
                equal((points(node)["release"]["here"], value_at(node, "k", "release")), ("exact", "second"))
        with checks.case("a node that reaches no member does not guess"):
            cluster.partition([c.name], [a.name, b.name])
            c.start().wait_ready()
            contains(value_at(c, "k", next_moment()), "did not receive every write")
        with checks.case("writes that come by repair leave a gap; a restart leaves none, and keeps the point"):
            c.redis("MSET", "user:17", "lost secret", "user:18", "lost")
            a.redis("DEL", "user:17", "user:18")
            cluster.wait_equal([a.name, b.name])
            a.stop()  # Its log of rumours ends with the process.
            a.start().wait_ready()
            cluster.wait_linked([a.name, b.name])  # Without a link, its last seconds count as a gap.
            equal(points(a)["release"]["here"], "exact")
            # If b wrote too, c would have a gap of each, and could name either.
            a.cli("history", "undo", "k", "--since", "release", "--yes", check=True)
            equal(a.redis("GET", "k"), b"second")
            cluster.heal()
            cluster.wait_equal()
            late = wait_until(lambda: points(c).get("release"), 30, "c has heard of the point")
            equal((late["here"], "nearest_ms" in late), ("late", True))
            contains(value_at(c, "k", "release"), "did not receive every write from edge-a")
            equal(value_at(c, "k", together), "first")
            contains(c.cli("status").stdout, "covers the last", " gap")
        with checks.case("an erasure hides past values and lost writes under its prefix, also after a restart"):
            def shown(node, key):
                return "".join(node.cli(*words, key).stdout for words in (["history"], ["conflicts", "show"], ["get", "--at", together]))
            contains(c.cli("conflicts", "show", "user:17").stdout, "lost secret")
            contains(shown(a, "user:17"), "secret")
            refused(a, "history erase --prefix k", "some of these keys still exist")
            cluster.wait_linked()
            contains(a.cli("history", "erase", "--prefix", "user:17", "--yes").stdout, "on 3 of 3 members")
            wait_until(lambda: all("secret" not in shown(node, "user:17") for node in cluster.nodes), 30, "all hide it")
            c.stop()
            assert "secret" not in shown(c.start().wait_ready(), "user:17")
            contains(shown(c, "user:18"), "public")
            contains(c.cli("conflicts", "list").stdout, "user:18")
        with checks.case("each member drops everything once, and a point that is lost raises an alarm"):
            a.cli("history", "erase", "--everything", "--yes")
            wait_until(lambda: all(DROPPED in node.log() for node in cluster.nodes), 60, "all have dropped their files")
            assert "user:18" not in c.cli("conflicts", "list").stdout
            wait_until(lambda: "no longer reaches back to the restore point release" in b.log(), 30, "the alarm")
            equal(points(b)["release"]["here"], "lost")
            contains(b.cli("doctor").stdout, "starling history points remove")
            since = next_moment()
            b.redis("SET", "k", "fourth")
            b.stop()
            b.start().wait_ready().cli("history", "points", "remove", "release", check=True)
            cluster.wait_equal()
            equal((value_at(b, "k", since), b.log().count(DROPPED), b.status()["restore_points_lost"]), ("second", 1, 0))
checks.end()
