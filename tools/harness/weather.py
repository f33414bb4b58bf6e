"""Faults for the packets that reach one host from its peers: partitions, loss, delay, reordering, limited bandwidth.

The rules are set in the host's own network (a namespace, a container). Their effects are
read from the kernel's counters, or from the program that delays packets (delay_queue.py).
"""
import dataclasses
import json
import pathlib
import shlex

from firewall import CHAIN, MAKE_CHAIN
from support import wait_until

DEVICE = "eth0"
QUEUE = 7381
DELAY_QUEUE = pathlib.Path(__file__).with_name("delay_queue.py")

# Run in a temporary network: prints one word for each mechanism that works here.
PROBE = f"""
ip link set lo up
iptables -w -A INPUT -s 192.0.2.1 -j DROP && echo drop
iptables -w -A INPUT -s 192.0.2.1 -m statistic --mode random --probability 0.5 -j DROP && echo statistic
iptables -w -A INPUT -s 192.0.2.1 -j NFQUEUE --queue-num {QUEUE} --queue-bypass &&
  python3 -c "from netfilterqueue import NetfilterQueue as Q; Q().bind({QUEUE}, print)" && echo queue
tc qdisc add dev lo root netem delay 1ms && echo netem && tc qdisc del dev lo root
tc qdisc add dev lo root tbf rate 1mbit burst 8kb latency 100ms && echo tbf
:
"""


def means(words):
    """{fault: mechanism, or None} for the network faults, given the words that PROBE printed."""
    late = ("a program on NFQUEUE" if "queue" in words else
            "netem, on all that leaves the node" if "netem" in words else None)
    return {
        "partition": "iptables DROP" if "drop" in words else None,
        "loss": "iptables statistic" if "statistic" in words else None,
        "delay": late,
        "reorder": late,
        "rate": "tbf" if "tbf" in words else None,
    }


@dataclasses.dataclass
class Delay:
    ms: float
    jitter_ms: float
    reorder_ratio: float


class Weather:
    """The network faults of one host. Use from one thread at a time."""

    def __init__(self, node, peers, how):
        """`node` must have its own network. `peers` is a subnet that contains all nodes but not the test program, such as
        10.0.0.64/26. `how` is the result of means()."""
        self.node, self.peers, self.folder, self.how = node, peers, node.folder, how
        self.partitions, self.lost, self.late, self.kbit = [], 0.0, None, 0
        self.rules = []  # The fault that each rule of the chain implements.
        self.gone = dict.fromkeys(("partition", "loss", "delay", "reorder", "rate"), 0)  # Packets counted by rules that were removed.
        self.is_queue_running, self.is_shaped = False, False
        self.run(["sh", "-c", MAKE_CHAIN])
        # BBR hardly slows down when packets are lost. Where it is the default, it would hide the fault.
        self.run(["sh", "-c", f"route=$(ip route show dev {DEVICE} scope link | head -n 1) && "
                  f"ip route change $route dev {DEVICE} congctl reno || :"])

    def run(self, words):
        return self.node.run(*words).stdout

    # ---- faults -------------------------------------------------------------------------------
    def partition(self, addresses):
        self.partitions = sorted({*self.partitions, *addresses})
        self._make_rules()

    def loss(self, ratio):
        self.lost = ratio
        self._make_rules()

    def delay(self, ms, jitter_ms, reorder_ratio):
        self.late = Delay(ms, jitter_ms, reorder_ratio) if ms or jitter_ms else None
        if self._by_netem():
            self._shape()
            return
        wanted = json.dumps(dataclasses.asdict(self.late or Delay(0, 0, 0)))
        (self.folder / "delay.partial").write_text(wanted)
        (self.folder / "delay.partial").rename(self.folder / "delay.json")
        if self.late and not self.is_queue_running:
            self.node.spawn("python3", DELAY_QUEUE, self.folder, str(QUEUE))
            self.is_queue_running = True
        if self.is_queue_running:
            wait_until(lambda: self._read("delay.seen") == wanted, 180, "delay_queue.py doing what is wanted")
        self._make_rules()

    def _read(self, name):
        try:
            return (self.folder / name).read_text()
        except FileNotFoundError:
            return ""

    def rate(self, kbit):
        self.kbit = kbit
        self._shape()

    def heal(self):
        """Ends all faults; packets that are delayed still arrive when their delay is over."""
        was_partitioned = self.partitions or self.lost
        self.partitions, self.lost, self.kbit = [], 0.0, 0
        if self.late:
            self.delay(0, 0, 0)
        elif was_partitioned:
            self._make_rules()
        if self.is_shaped:
            self._shape()

    # ---- proof --------------------------------------------------------------------------------
    def counters(self):
        """The packets affected so far, by fault."""
        total = dict(self.gone)
        if self.partitions or self.lost:
            for fault, count in self._counts_of(self.run(["iptables", "-w", "-vxnL", CHAIN])):
                total[fault] += count
        for fault, count in self._counts_of_shaper():
            total[fault] += count
        for fault, count in json.loads(self._read("delayed.json") or "{}").items():
            total[fault] += count
        return total

    # ---- by iptables --------------------------------------------------------------------------
    def _make_rules(self):
        """Replaces all rules in one step, and keeps the counts of the old rules."""
        rules, faults = [], []
        for address in self.partitions:
            rules.append(f"-s {address} -j DROP")
            faults.append("partition")
        if self.lost:
            rules.append(f"-s {self.peers} -m statistic --mode random --probability {self.lost:.6f} -j DROP"
                         if self.lost < 1 else f"-s {self.peers} -j DROP")
            faults.append("loss")
        if self.late and not self._by_netem():
            rules.append(f"-s {self.peers} -j NFQUEUE --queue-num {QUEUE} --queue-bypass")
            faults.append(None)  # Counted by delay_queue.py.
        lines = ["*filter", f":{CHAIN} - [0:0]", f"-A {CHAIN} -i lo -j RETURN",
                 *(f"-A {CHAIN} {rule}" for rule in rules), "COMMIT"]
        output = self.run(["sh", "-c", f"iptables -w -vxnL {CHAIN} && printf '%s\\n' {shlex.join(lines)} | "
                           "iptables-restore -w --noflush"])
        for fault, count in self._counts_of(output):
            self.gone[fault] += count
        self.rules = ["own", *faults]

    def _counts_of(self, listing):
        """[(fault, packets)] of what `iptables -vxnL` printed."""
        lines = [line.split() for line in listing.splitlines()]
        counts = [int(words[0]) for words in lines if words and words[0].isdigit()]
        return [(fault, count) for fault, count in zip(self.rules, counts) if fault in self.gone]

    # ---- by tc --------------------------------------------------------------------------------
    def _by_netem(self):
        return "netem" in (self.how["delay"] or "")

    def _shape(self):
        for fault, count in self._counts_of_shaper():
            self.gone[fault] += count
        words = ["tc", "qdisc", "del", "dev", DEVICE, "root"]
        if self.late and self._by_netem():
            words = ["tc", "qdisc", "replace", "dev", DEVICE, "root", "netem",
                     "delay", f"{self.late.ms:.3f}ms", f"{self.late.jitter_ms:.3f}ms",
                     *(["reorder", f"{100 * self.late.reorder_ratio:.3f}%"] if self.late.reorder_ratio else []),
                     *(["rate", f"{self.kbit}kbit"] if self.kbit else [])]
        elif self.kbit:
            burst = max(1600, self.kbit * 1000 // 8 // 50)  # Twenty milliseconds of data, and at least one packet.
            words = ["tc", "qdisc", "replace", "dev", DEVICE, "root", "tbf", "rate", f"{self.kbit}kbit",
                     "burst", str(burst), "latency", "400ms"]
        self.run(["sh", "-c", shlex.join(words) + (" 2> /dev/null || :" if "del" in words else "")])
        self.is_shaped = "del" not in words

    def _counts_of_shaper(self):
        """[(fault, packets)] of the queueing discipline that is in place."""
        if not self.is_shaped:
            return []
        [found] = json.loads(self.run(["tc", "-s", "-j", "qdisc", "show", "dev", DEVICE, "root"]))[:1]
        if found["kind"] == "netem":
            return [("delay", found["packets"])]
        return [("rate", found["overlimits"])]
