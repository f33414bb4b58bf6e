"""The last steps of `tools/dev up`: a satellite mirrors one prefix, is cut off, and catches up.

As in story.py, a false claim ends the demonstration.
"""
import shlex
import time

from story import CHUNK, demand
from support import run
from teller import kilobytes, megabytes

NAME, SCOPE = "shop", "shops"
REAL_PREFIX, GENERATED_PREFIX = b"pkg/python3-", b"pkg/made-0"  # Each has a few thousand keys.
OVERWRITES = 100  # Under the prefix. As many are made outside it.
TIMEOUT = 60  # Seconds for the satellite to catch up.


class SatelliteStory:
    def __init__(self, story):
        """`story` has been told, so the members are in sync."""
        self.story, self.cluster, self.teller = story, story.cluster, story.teller
        self.members = [node.name for node in self.cluster.nodes]
        self.upstream = self.cluster.nodes[0]
        self.prefix = GENERATED_PREFIX if story.indexes[0].is_generated else REAL_PREFIX
        live = {key: version.value for key, version in story.truth.winners.items() if version.value is not None}
        self.expected = {key: value for key, value in live.items() if key.startswith(self.prefix)}  # On the members.
        self.outside = {key: value for key, value in live.items() if key not in self.expected}
        self.satellite = None
        self.deleted = max(self.expected)  # During the outage.
        self.cut_at, self.traffic_at_cut = None, None

    def tell(self):
        self.add()
        self.cut_off()
        self.catch_up()

    # ---- chapters -----------------------------------------------------------------------------
    def add(self):
        self.teller.chapter("Add a satellite, a host that stores only one prefix")
        self.satellite = self.cluster.add(NAME)
        self.cluster.save()
        if not self.satellite.is_running():  # Compose has started it, as an empty node.
            self.satellite.start()
        self.quote(self.upstream.name, "satellites", "scopes", "set", SCOPE, "--read", self.prefix.decode())
        invitation = self.quote(self.upstream.name, "satellites", "invite", SCOPE, "--name", NAME).split()[0]
        self.satellite.wait_ready()
        self.quote(NAME, "join", invitation)
        self.satellite.wait_satellite(TIMEOUT)
        self.demand_content(self.expected)
        self.teller.fact(f"{NAME} has exactly the {len(self.expected):,} keys under {self.prefix.decode()} "
                         f"({megabytes(size_of(self.expected))}), and none of the other {len(self.outside):,}.")

    def cut_off(self):
        self.teller.chapter("Cut the satellite off, and change its data on a member")
        self.cluster.partition(self.members, [NAME])
        self.cut_at, self.traffic_at_cut = time.monotonic(), self.traffic()
        stale = dict(self.expected)
        noted = {key: stale[key] + b"Starling-Note: changed during the outage\n" for key in sorted(stale)[:OVERWRITES]}
        ignored = {key: self.outside[key] + b"Starling-Note: not for satellites\n" for key in sorted(self.outside)[:OVERWRITES]}
        writes = [(b"SET", *pair) for pair in (noted | ignored).items()]
        self.story.write(self.upstream.name, [*writes, (b"DEL", self.deleted)], f"changes on {self.upstream.name}")
        self.expected |= noted
        del self.expected[self.deleted]
        self.teller.fact(f"{self.upstream.name} overwrote {len(noted)} packages under the prefix and {len(ignored)} outside it, "
                         f"and deleted {self.deleted.decode()}.")
        self.quote(NAME, "check", "--within", "2s", exit_code=1)
        self.quote_exists(1)
        self.demand_content(stale)
        self.teller.fact(f"{NAME} still answers reads of all {len(stale):,} keys, with the values from before the outage.")

    def catch_up(self):
        self.teller.chapter("Reconnect the satellite")
        self.cluster.heal()
        healed_at = time.monotonic()
        self.quote(NAME, "check", "--within", f"{TIMEOUT}s")
        took, cost = time.monotonic() - healed_at, self.traffic() - self.traffic_at_cut
        self.quote_exists(0)
        self.demand_content(self.expected)
        self.teller.fact(f"After an outage of {healed_at - self.cut_at:.0f} s, {NAME} caught up in {took:.1f} s. "
                         f"It has the {OVERWRITES} new values and the delete, and no keys outside its prefix.")
        self.teller.fact(f"Since the cut, {self.upstream.name} has exchanged {kilobytes(cost)} with it, including IP headers. "
                         f"The whole prefix has {megabytes(size_of(self.expected))}.")
        self.quote(self.upstream.name, "satellites", "list")

    # ---- talking to nodes ---------------------------------------------------------------------
    def quote(self, name, *words, exit_code=0):
        output = self.story.cli(name, *words, exit_code=exit_code)
        self.teller.quote(f"starling {shlex.join(words)}   # on {name}", output)
        return output

    def traffic(self):
        counters = self.upstream.status()["counters"]
        return counters["satellite_bytes_in"] + counters["satellite_bytes_out"]

    def quote_exists(self, expected):
        words = ["redis-cli", "-p", str(self.satellite.redis_port), "EXISTS", self.deleted.decode()]
        output = run(*words).stdout
        demand(output.strip() == str(expected), f"`{shlex.join(words)}` prints {expected}; it prints {output}")
        self.teller.quote(shlex.join(words), output)

    def demand_content(self, expected):
        """The satellite holds these keys and values, and nothing else."""
        with self.satellite.connect() as client:
            held = set(client.command("KEYS", "*"))
            missed, invented = expected.keys() - held, held - expected.keys()
            demand(not missed and not invented, f"{NAME} holds the keys of its prefix and no others; {len(missed)} are "
                   f"missing {sorted(missed)[:3]}, {len(invented)} do not belong there {sorted(invented)[:3]}")
            keys = sorted(expected)
            for at in range(0, len(keys), CHUNK):
                chunk = keys[at:at + CHUNK]
                for key, value in zip(chunk, client.command("MGET", *chunk), strict=True):
                    demand(value == expected[key], f"{NAME} holds the expected value of {key}")


def size_of(records):
    return sum(len(key) + len(value) for key, value in records.items())
