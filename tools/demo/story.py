"""The steps of the demonstration: partition five nodes into two groups, write different data, compare, heal, check every key.

Every printed figure is counted here or read from a node. Every claim is checked, and a false one ends the demonstration
with a Mismatch.
"""
import concurrent.futures
import json
import shlex
import subprocess
import time

from cluster import wait_until
from indexes import section_of
from resp import Connection, encode
from teller import megabytes, percent
from truth import Difference, Side, conflicts_of, kind_of

WEST, EAST = ["edge-a", "edge-b", "edge-c"], ["edge-d", "edge-e"]
REMOVED_WEST, REMOVED_EAST = ("doc", "games"), ("fonts",)
NOTED_WEST, NOTED_EAST = ("editors",), ("games",)
TIMEOUT = 300  # Seconds for five nodes to become equal.
CHUNK = 500  # Keys of one MGET.
# The counters of all records that arrive at a node, whether it needs them or not.
ARRIVALS = ("exchanged_in", "exchanged_known", "rumours_applied", "rumours_known")


class Mismatch(Exception):
    """A node reports or holds something else than expected."""


def demand(holds, claim):
    if not holds:
        raise Mismatch(claim)


class Story:
    def __init__(self, cluster, indexes, teller):
        self.cluster = cluster
        self.indexes = indexes
        self.teller = teller
        self.west, self.east = Side(), Side()
        self.lacked, self.received = {}, {}  # Records by node: at the thaw, and since then.

    def tell(self):
        self.partition()
        self.load()
        self.change()
        self.compare()
        self.heal()
        self.prove()

    # ---- chapters -----------------------------------------------------------------------------
    def partition(self):
        teller = self.teller
        teller.chapter("Split the network in two")
        self.cluster.wait_linked()
        self.cluster.partition(WEST, EAST)
        self.partitioned_at = time.monotonic()
        teller.fact(f"{' '.join(WEST)}  |  {' '.join(EAST)}    All traffic between the two sides is blocked.")

    def load(self):
        teller = self.teller
        if self.indexes[0].is_generated:
            teller.chapter("Load different data on each side (generated, because Debian's package indexes are not available)")
        else:
            teller.chapter("Load the package index of a different Debian release on each side")
        for step, (node, side, index) in enumerate(
                [("edge-a", self.west, self.indexes[0]), ("edge-d", self.east, self.indexes[1])]):
            took = self.write(node, [(b"SET", *pair) for pair in index.records.items()],
                              f"loading the {index.release} index into {node}")
            side.set(step, index.records)
            again = f" ({index.repeated} duplicates overwritten)" if index.repeated else ""
            teller.fact(f"Loaded the {index.release} index into {node} with redis-cli --pipe: {len(index.records):,} keys, "
                        f"{megabytes(index.size())} in {took:.1f} s{again}.")
        self.await_sides()
        teller.fact("edge-a replicated its data to edge-b and edge-c, and edge-d replicated to edge-e.")

    def change(self):
        teller = self.teller
        teller.chapter("Make conflicting changes on both sides")
        for step, node, side, removed, noted in [
                (2, "edge-b", self.west, REMOVED_WEST, NOTED_WEST),
                (3, "edge-e", self.east, REMOVED_EAST, NOTED_EAST)]:
            gone = self.keys_of(side, removed)
            changed = {key: side.versions[key].value + f"Starling-Note: kept by {node}\n".encode()
                       for key in self.keys_of(side, noted)}
            demand(gone and changed, f"{node} has something to delete and to overwrite")
            self.write(node, [(b"DEL", key) for key in gone], f"deletes on {node}")
            self.write(node, [(b"SET", *pair) for pair in changed.items()], f"overwrites on {node}")
            side.delete(step, gone)
            side.set(step, changed)
            teller.fact(f"{node} deleted {len(gone):,} packages ({', '.join(removed)}) "
                        f"and overwrote {len(changed):,} ({', '.join(noted)}).")
        self.await_sides()
        teller.fact("The changes have replicated within each side.")
        while any(self.cluster[a].members()[b]["state"] != "dead" for a, b in self.across()):
            teller.progress("waiting until each side has declared the other dead")
            demand(time.monotonic() - self.partitioned_at < 120, "a node that cannot be reached is found dead")
            time.sleep(0.1)
        teller.fact(f"{time.monotonic() - self.partitioned_at:.0f} s into the partition, each side considers the other dead "
                    "but continues to serve its clients.")

    def compare(self):
        teller = self.teller
        teller.chapter("Freeze replication, reconnect the network, and see what differs")
        for node in self.cluster.nodes:
            self.cli(node.name, "node", "freeze")
        self.cluster.heal()
        self.cluster.wait_linked()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            expected = pool.submit(Difference, self.west, self.east)
            self.quote("edge-a", "diff", "edge-d", "--limit", "3", exit_code=1)
            summary, entries = self.cluster["edge-a"].diff("edge-d")
        truth = self.truth = expected.result()
        teller.fact(f"To check this result, the demo compared everything it wrote. It expects {len(truth.keys):,} keys to differ:")
        teller.table(["", "keys"], [
            [f"only on {WEST[0]}'s side", truth.kinds["only_a"]],
            [f"only on {EAST[0]}'s side", truth.kinds["only_b"]],
            ["deleted on one side, live on the other", truth.kinds["deleted"]],
            ["different values", truth.kinds["value"]],
            ["same value, different timestamps", truth.kinds["invisible"]]])
        self.demand_found(summary, entries)
        teller.fact(f"starling diff found exactly these {len(entries):,} keys out of {self.total():,}, each with the correct "
                    f"winner ({summary['questions']:,} requests, "
                    f"{megabytes(summary['bytes'])}, {summary['took_ms'] / 1000:.1f} s).")

    def heal(self):
        teller = self.teller
        teller.chapter("Resume replication and let the nodes repair the differences")
        before = self.counters()
        began = time.monotonic()
        for node in self.cluster.nodes:
            self.cli(node.name, "node", "thaw")
        self.check_all(began)
        self.healed_after = time.monotonic() - began
        teller.fact(f"All five nodes were in sync after {self.healed_after:.1f} s "
                    "(confirmed by starling check --all on each node).")
        # A session updates the counters when it ends, which is a cut after its last record.
        wait_until(lambda: not any(node.status()["sessions_open"] for node in self.cluster.nodes), 60,
                   "the end of every session")
        self.tell_traffic(before, self.counters())

    def prove(self):
        teller = self.teller
        teller.chapter("Verify the result")
        self.quote("edge-a", "diff", "edge-d", exit_code=0)
        for name in WEST[1:] + EAST:
            summary, entries = self.cluster["edge-a"].diff(name)
            demand(summary["equal"] and not entries, f"edge-a and {name} are equal for diff")
        for node in self.cluster.nodes:
            self.demand_content(node)
        teller.fact(f"Read back all {self.total():,} keys with MGET. Every node has the latest version of each: "
                    f"{self.truth.live_count():,} live, {self.total() - self.truth.live_count():,} deleted.")
        self.show_conflicts()

    def show_conflicts(self):
        """A write that lost is in the journal of the nodes that held it."""
        self.teller.progress("reading the conflict journals")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            journals = pool.map(lambda node: self.cli(node.name, "conflicts", "list", "--json"), self.cluster.nodes)
            lost, may_be_listed = conflicts_of(self.west, self.east)
            entries = (json.loads(line) for journal in journals for line in journal.splitlines())
            listed = {entry["key"].encode() for entry in entries if entry["type"] == "conflict"}
        missed, invented = lost - listed, listed - may_be_listed
        demand(not missed and not invented, f"the conflict journals name each key with a lost write and no other; "
               f"{len(missed)} are missing {sorted(missed)[:3]}, {len(invented)} had none {sorted(invented)[:3]}")
        self.quote("edge-a", "conflicts", "list", "--limit", "3", exit_code=0)
        self.teller.fact(f"{len(lost):,} writes lost a conflict with the other side. The conflict journals list all of them "
                         "and keep their values.")

    # ---- talking to nodes ---------------------------------------------------------------------
    def write(self, name, commands, what):
        """Writes through redis-cli --pipe; returns the seconds it took."""
        data = encode(commands)
        began = time.monotonic()
        client = subprocess.Popen(["redis-cli", "-p", str(self.cluster[name].redis_port), "--pipe"],
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        step = 1 << 18
        try:
            for at in range(0, len(data), step):
                client.stdin.write(data[at:at + step])
                self.teller.progress(f"{what}: {percent(at, len(data))}")
        except BrokenPipeError:
            pass  # The output below has the reason.
        output = client.communicate(timeout=120)[0].decode()
        demand(client.returncode == 0 and f"errors: 0, replies: {len(commands)}" in output,
               f"redis-cli --pipe, {what}: {len(commands)} replies without an error; it says\n{output}")
        return time.monotonic() - began

    def cli(self, name, *words, exit_code=0):
        done = self.cluster[name].cli(*words)
        demand(done.returncode == exit_code,
               f"`starling {shlex.join(words)}` on {name} exits with {exit_code}; it exits with "
               f"{done.returncode} and says\n{done.stdout[-2000:]}{done.stderr[-2000:]}")
        return done.stdout

    def quote(self, name, *words, exit_code):
        address = f"127.0.0.1:{self.cluster[name].redis_port}"
        self.teller.quote(f"starling --addr {address} {shlex.join(words)}", self.cli(name, *words, exit_code=exit_code))

    def check_all(self, began):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            checks = [pool.submit(node.cli, "check", "--all", "--within", f"{TIMEOUT}s", timeout=TIMEOUT + 60)
                      for node in self.cluster.nodes]
            while concurrent.futures.wait(checks, timeout=0.2).not_done:
                keys = " ".join(f"{node.redis('DBSIZE'):,}" for node in self.cluster.nodes)
                self.teller.progress(f"{time.monotonic() - began:.0f} s, keys per node: {keys}")
        for node, check in zip(self.cluster.nodes, checks):
            demand(check.result().returncode == 0,
                   f"check --all on {node.name} within {TIMEOUT} s; it says\n{check.result().stdout}{check.result().stderr}")

    def await_sides(self):
        for names, side in ((WEST, self.west), (EAST, self.east)):
            self.teller.progress(f"waiting for {', '.join(names)} to sync")
            for state in self.cluster.wait_equal(names):
                demand(state["keys"] == side.live_count() and state["root"]["count"] == len(side.versions),
                       f"{state['name']} holds {side.live_count():,} keys and {len(side.versions):,} records; "
                       f"it says {state['keys']:,} and {state['root']['count']:,}")

    # ---- figures ------------------------------------------------------------------------------
    def across(self):
        return [pair for a in WEST for b in EAST for pair in ((a, b), (b, a))]

    def keys_of(self, side, sections):
        return sorted(key for key, version in side.versions.items()
                      if version.value is not None and section_of(version.value) in sections)

    def total(self):
        return len(self.truth.winners)

    def counters(self):
        return {node.name: node.status()["counters"] for node in self.cluster.nodes}

    def tell_traffic(self, before, after):
        gained = {name: {key: after[name][key] - before[name][key] for key in after[name]} for name in after}
        self.lacked = dict.fromkeys(WEST, self.truth.records_to_a) | dict.fromkeys(EAST, self.truth.records_to_b)
        self.received = {name: sum(gained[name][key] for key in ARRIVALS) for name in gained}
        rows = [[node.name, node.redis("DBSIZE"), self.lacked[node.name], self.received[node.name],
                 sum(gained[node.name][key] for key in ("sessions_equal", "sessions_repaired", "sessions_failed")),
                 megabytes(gained[node.name]["descent_bytes"]),
                 megabytes(gained[node.name]["exchange_bytes_in"] + gained[node.name]["exchange_bytes_out"])]
                for node in self.cluster.nodes]
        self.teller.table(["node", "keys", "records needed", "received", "repairs started", "comparison", "transfer"], rows)
        descent = sum(counters["descent_bytes"] for counters in gained.values())
        exchange = sum(counters["exchange_bytes_in"] + counters["exchange_bytes_out"] for counters in gained.values())
        truth = self.truth
        needed = truth.to_a * len(WEST) + truth.to_b * len(EAST)
        self.teller.fact(f"The two sides differed by {megabytes(truth.bytes)}, so the five nodes needed {megabytes(needed)} in total.")
        self.teller.fact(f"Repair transferred {megabytes(exchange)} ({percent(exchange, needed)} of that), "
                         f"plus {megabytes(descent)} ({percent(descent, needed)}) to find the differences.")

    # ---- demands ------------------------------------------------------------------------------
    def demand_found(self, summary, entries):
        """`entries` are exactly the keys that differ, each of the right kind and with the right winner."""
        truth = self.truth
        counted = sum(summary["kinds"].values())
        demand(counted == len(truth.keys), f"diff counts {len(truth.keys):,} keys; it says {counted:,}")
        missed, invented = truth.keys - entries.keys(), entries.keys() - truth.keys
        demand(not missed and not invented, f"diff names each key that differs and no other; {len(missed)} are "
               f"missing {sorted(missed)[:3]}, {len(invented)} do not differ {sorted(invented)[:3]}")
        for key, entry in entries.items():
            ours, theirs = self.west.versions.get(key), self.east.versions.get(key)
            kind = kind_of(ours, theirs)
            demand(entry["kind"] == kind, f"{key} differs by {kind}; diff says {entry['kind']}")
            demand(entry["winner"] == ("a" if truth.winners[key] == ours else "b"),
                   f"the last write of {key} wins; diff says {entry}")

    def demand_content(self, node):
        keys = sorted(self.truth.winners)
        with Connection(node.redis_port, timeout=TIMEOUT) as client:
            for at in range(0, len(keys), CHUNK):
                self.teller.progress(f"reading {node.name}: {percent(at, len(keys))}")
                chunk = keys[at:at + CHUNK]
                for key, value in zip(chunk, client.command("MGET", *chunk), strict=True):
                    demand(value == self.truth.winners[key].value, f"{node.name} holds the winner of {key}")
            count = client.command("DBSIZE")
        demand(count == self.truth.live_count(), f"{node.name} holds {self.truth.live_count():,} keys; it says {count:,}")
