"""Decisions by vote with rival proposals, forged records, lost voters and an old backup: three voters and two other members."""
import concurrent.futures
import contextlib
import pathlib
import shutil
import subprocess
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from shifted_clock import DAY_NS, Clock  # noqa: E402
from voting import advice, all_follow, approve, await_rules, begin, forge, says, trust  # noqa: E402

checks = Checks()


def decide(line, code=1):
    proposed = says(a, line, code)
    approve(b, proposed)
    all_follow((a, b, c), proposed.split()[-1])


def await_doctor(text, is_there=True):
    wait_until(lambda: (text in a.cli("doctor").stdout) == is_there, 90, f"doctor says {text}: {is_there}", 1)


def await_limits(node, *databases):
    await_rules(node, [], [], list(databases))


def ttl(node, database):
    with node.connect() as client:
        return client.pipeline([("SELECT", database), ("TTL", "k")])[1]


with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(pathlib.Path(folder, "c"), 5) as cluster:
    a, b, c, d, e = checks.nodes = cluster.nodes
    begin((a, b, c), (d, e))
    with checks.case("a voter signs the rival of a proposal that may have passed only if a person insists"):
        mine = says(a, "voters propose --guard meet")
        cluster.wait_equal()
        rival = says(c, "voters propose --guard adopt")
        refusal = approve(a, rival, 2)
        contains(refusal, mine.split()[-1][:8], "would undo")
        contains(approve(a, refusal), "in force")
        all_follow(cluster.nodes, rival.split()[-1])
    with checks.case("a member writes its forged state again"):
        await_doctor("trust these voters", False)
        c.cli("node", "freeze", check=True)
        forge(e, {f"state/{c.status()['id']}": b"program \xff\nfollows \xff 1 violates \xff\n"})
        await_doctor("trust these voters: edge-c)")
        c.cli("node", "thaw", check=True)
        await_doctor("trust these voters", False)
    with checks.case("no record stops an erasure"):
        forge(e, {f"erased/{c.status()['id']}": "f" * 16})
        cluster.wait_equal()
        decide("history erase --everything --yes")
        wait_until(lambda: "erased the history" in c.log(), 30, "c erases")
    says(d, f"backup {folder}/backup")
    says(a, "check --within 30s")
    decide("max-ttl 1h --db 1 --yes")
    await_limits(e, 1)
    says(e, f"backup {folder}/limited")
    with checks.case("a proposal that waits for a list that was given up says so, and its advice helps"):
        says(a, "voters propose edge-a edge-d edge-e")
        d.stop()
        e.stop()
        wait_until(lambda: all(b.members()[one.name]["state"] != "alive" for one in (d, e)), 60, "b misses them", 0.2)
        proposed = says(a, "voters propose --guard none")
        waiting = approve(b, proposed, 1)
        contains(proposed, "It replaces decision")
        contains(waiting, "edge-d (offline), edge-e (offline)", "earlier proposal")
        equal(advice(waiting), "policy voters propose --start-over")
    anew = advice(approve(a, says(b, "voters propose --start-over edge-a=2 edge-b=2 edge-c=2")))
    for node in (a, b, c):
        trust(node, anew)
    for node in (d, e):
        trust(node.start().wait_ready(), anew)
    with checks.case("a member whose last decision has a limit that was lifted since shortens no values"):
        decide("max-ttl none --db 1 --yes")
        await_limits(a)
        says(a, "--db 1 redis SET k v")
        d.stop()
        shutil.rmtree(d.folder / "data")
        says(d, f"restore {folder}/backup --config {d.config_path}")

        def has_limit():
            with contextlib.suppress(OSError):  # The join restarts it.
                return d.status()["max_ttl"]

        # If the limit arrives before the value, d refuses the value, and the join waits until d trusts the new voters.
        with concurrent.futures.ThreadPoolExecutor() as pool:
            join = pool.submit(says, d.start().wait_ready(), f"join --keep-data {a.invitation()}")
            wait_until(has_limit, 60, "the old limit")
            await_limits(d, 1)
            trust(d, anew)
            join.result()
        await_limits(d)
        cluster.wait_equal()
        equal((ttl(a, 1), ttl(d, 1)), (-1, -1))
    with checks.case("a join that such a limit holds up advises voters trust, which helps"):
        e.stop()
        shutil.rmtree(e.folder / "data")
        says(e, f"restore {folder}/limited --config {e.config_path}")
        await_limits(e.start().wait_ready(), 1)
        with subprocess.Popen([cluster.binary("starling"), "--addr", e.socket_path, "join", "--keep-data", "--yes", a.invitation()],
                              stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as join:
            assert any("starling policy voters trust HASH" in line for line in join.stderr)
            trust(e, anew)
            equal(join.wait(), 0)
        equal(ttl(e, 1), -1)
    with checks.case("a limit that was set and lifted without a vote does not wake when votes end"):
        says(a, "--db 2 redis SET k v")
        junk = {f"life/!{number}": "" for number in range(4100)}  # More than one listing holds.
        forge(e, {**junk, "life/2/3600": "retiring", f"life/end/2/3600/0/{2 ** 63}": ""})
        cluster.wait_equal()
        says(a, "voters trust none --force")
        cluster.wait_equal()
        equal(ttl(a, 2), -1)
    with checks.case("a voter with a wrong clock proposes nothing"):
        clock = Clock(pathlib.Path(folder))
        cluster.wrapper = clock.wrapper()
        b.stop()
        b.start().wait_ready()
        clock.set_ahead(-40 * DAY_NS)
        wait_until(lambda: "this node's clock disagrees" in b.cli("policy", "voters", "propose").stderr, 60, "b refuses", 1)
checks.end()
