"""The faults of nemesis.py for a field with satellites, and those that only it has."""
import itertools
import time

from field import FIRST_ADDRESS
from nemesis import Nemesis, until_over
from node import PEER_PORT

HOP_PERIOD = 6.0
SPARE_ADDRESSES = 32  # A host's second address is this far above its first, and so still within the field's range.
NODES_MAX = SPARE_ADDRESSES - 1  # The visitor needs an address, too.


class SatelliteNemesis(Nemesis):
    """A fault's `who` is one of the words in _choose(), or a share of the members and satellites."""

    def __init__(self, run):
        super().__init__(run.field, run.recorder, run.dice, (None, None))
        self.run = run

    def _choose(self, who, spared=0):
        run = self.run
        match who:
            case "upstream":
                return [run.upstream_of(self.dice.choice(run.satellites))]
            case "members":
                return list(run.members)
            case "satellite":
                return [self.dice.choice(run.satellites)]
            case "satellites":
                return list(run.satellites)
            case "visitor":
                return [run.visitor]
        nodes = run.members + run.satellites
        return sorted(self.dice.sample(nodes, max(1, round(who * len(nodes)))))

    def _split(self, _):
        """The members cannot reach each other, but the satellites reach both."""
        self._apart(self.run.members[:1], self.run.members[1:])
        yield from until_over()

    def _hop(self, victims):
        """One victim after the other is off, so that the satellites keep changing their upstream."""
        due, turns = 0.0, itertools.cycle(victims)
        while (yield):
            if time.monotonic() < due:
                continue
            for victim in self.down & set(victims):
                self.field.start_node(victim, wait=False)
            self.down -= set(victims)
            self._take_down([next(turns)])
            due = time.monotonic() + HOP_PERIOD
        self._bring_up(victims)

    def _suspend(self, victims):
        """A pause that the monotonic clock does not count."""
        for victim in victims:
            self.field.pause(victim)
        began = time.monotonic()
        yield from until_over()
        for victim in victims:
            self.field.add_suspend(victim, time.monotonic() - began)
            self.field.resume(victim)

    def _renumber(self, victims):
        """A NAT gives the victims' connections another address, and at the end the first one again. Open ones fall silent."""
        self._translate(victims, "add", "-A")
        self._drop(victims, self.run.members)
        yield from until_over()
        self._translate(victims, "delete", "-D")

    def _translate(self, victims, verb, option):
        for host in (self.field.cluster[victim] for victim in victims):
            address = f"{self.field.cluster.backend.network}.{FIRST_ADDRESS + SPARE_ADDRESSES + host.index}"
            host.run("ip", "address", verb, f"{address}/32", "dev", "eth0")
            host.run("iptables", "-w", "-t", "nat", option, "POSTROUTING", "-p", "tcp", "--dport", PEER_PORT, "-j", "SNAT", "--to", address)

    def _visit(self, victims):
        """An empty host becomes a member, and leaves at the end. It then stays switched on, and is refused."""
        for victim in victims:
            self.field.kill(victim)
            self.field.wipe(victim)
            self.field.start_node(victim)
        yield from until_over()
        for victim in victims:
            self.field.cluster[victim].cli("cluster", "leave", "--yes", check=True, timeout=300)

    def _replace(self, victims):
        """A satellite is removed, and stays switched on. At the end, an empty host takes its name."""
        for victim in victims:
            self.field.cluster[self.run.members[0]].cli("satellites", "remove", victim, "--yes", check=True)
        yield from until_over()
        self._take_down(victims)
        for victim in victims:
            self.field.wipe(victim)
            with self.run.readers[victim].busy:  # It may still be recording a reply of the old host.
                self.run.readers[victim].last = {}
                self.recorder.event("emptied", node=victim)
            self.run.invite(victim)
        self._bring_up(victims)
