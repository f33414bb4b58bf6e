"""What a month with satellites records beside the entries of trace.py, and its verdict."""
import collections
import dataclasses
import types

from month.report import counted
from month.trace import End, Failure, Trace, when

FILE = "tills.jsonl"
MEANING = {
    "lost": "an acknowledged order has not arrived, or a consumer would take it for a duplicate",
    "doubled": "an order has arrived again without an accident",
    "order": "an order has overtaken an earlier one of its shop",
    "dirty": "an entry that no till wrote, or with another _satellite or _id",
    "stock": "a host's stock differs from what the acknowledged sales have left",
    "operator": "doctor fails, or a shop does not catch up by itself",
    "refused": "a host refused its clients", "died": "a process ended although nobody stopped it",
    "unequal": "the offices hold different data",
}


@dataclasses.dataclass
class Sale:
    """An acknowledged transaction: an order, and its changes of the stock."""
    at: float
    host: str
    number: int  # Unique in the run, and rising.
    id: str  # The reply to XADD.
    article: str
    count: int


@dataclasses.dataclass
class Arrival:
    """An entry that the consumer has taken from the office's stream."""
    at: float
    number: int
    satellite: str
    id: str


@dataclasses.dataclass
class Stocktaking:
    """These shops report that they have uploaded everything, and the consumer has emptied the stream."""
    at: float
    stock: dict  # shop -> the host that was read -> what stock_after() returns


@dataclasses.dataclass
class Backup:
    at: float


@dataclasses.dataclass
class Accident:
    at: float
    # failover; restore (of the last Backup); or disk (that of `host` is lost, and was offline since its last Stocktaking)
    kind: str
    host: str = ""


def load(path):
    return Trace.load(path, more_kinds=(Sale, Arrival, Stocktaking, Backup, Accident))


def stock_after(sales):
    """A shop counts its articles and its sales, and keeps a key for its last receipt only."""
    stock = collections.Counter()
    for sale in sales:
        stock[sale.article] -= sale.count
    return {**stock, "sold": len(sales), f"receipt:{len(sales)}": sales[-1].number} if sales else {}


class Books:
    """Replays a trace."""

    def __init__(self):
        self.findings = collections.defaultdict(dict)  # rule -> host -> its first violation, in words
        self.counts = collections.Counter()
        self.sales = {}  # By number.
        self.ids = set()
        self.booked, self.in_backup = {}, {}  # shop -> the numbers that have arrived
        self.counted_at = {}  # shop -> its last Stocktaking
        self.accident_at = -1

    def add(self, rule, entry, host, text):
        self.findings[rule].setdefault(host, f"{when(entry.at)}: {text}")

    def replay(self, entry):
        match entry:
            case Sale():
                self._on_sale(entry)
            case Arrival():
                self._on_arrival(entry)
            case Stocktaking():
                self._on_stocktaking(entry)
            case Backup():
                self.in_backup = {shop: set(numbers) for shop, numbers in self.booked.items()}
            case Accident():
                self._on_accident(entry)
            case Failure():
                self.add(entry.rule, entry, entry.text, entry.text)

    def _on_sale(self, sale):
        if (sale.host, sale.id) in self.ids:
            self.add("lost", sale, sale.host, f"{sale.host} has given the id {sale.id} to two orders")
        self.ids.add((sale.host, sale.id))
        self.sales[sale.number] = sale

    def _on_arrival(self, arrival):
        sale = self.sales.get(arrival.number)
        if not sale or (sale.host, sale.id) != (arrival.satellite, arrival.id):
            return self.add("dirty", arrival, arrival.satellite, f"{arrival} does not match {sale}")
        booked = self.booked.setdefault(sale.host, set())
        if sale.number in booked and self.accident_at < sale.at:
            self.add("doubled", arrival, sale.host, f"order {sale.number} of {sale.host}")
        elif sale.number in booked:
            self.counts["duplicates after accidents"] += 1
        elif sale.number < max(booked, default=0):
            self.add("order", arrival, sale.host, f"order {sale.number} of {sale.host} came after {max(booked)}")
        booked.add(sale.number)

    def _on_stocktaking(self, taking):
        for shop, copies in taking.stock.items():
            self.counted_at[shop] = taking.at
            sales = [sale for sale in self.sales.values() if sale.host == shop]
            if missing := [sale for sale in sales if sale.number not in self.booked.get(shop, ())]:
                self.add("lost", taking, shop, f"{len(missing)} orders of {shop}, the first from {when(missing[0].at)}")
            for host, stock in copies.items():
                if wrong := stock.items() ^ stock_after(sales).items():
                    self.add("stock", taking, shop, f"that of {shop} on {host}; found or expected: {sorted(wrong)[:6]}")

    def _on_accident(self, accident):
        self.accident_at = accident.at
        if accident.kind == "restore":  # The consumer's books are restored, too. So all later orders must arrive again.
            self.counts["orders that a backup lacked"] += sum(map(len, self.booked.values())) - sum(map(len, self.in_backup.values()))
            self.booked = {shop: set(numbers) for shop, numbers in self.in_backup.items()}
        elif accident.kind == "disk":
            unsent = [sale for sale in self.sales.values() if sale.host == accident.host and sale.at > self.counted_at[sale.host]]
            self.counts["orders that only a lost disk held"] += len(unsent)
            for sale in unsent:
                del self.sales[sale.number]
                self.ids.discard((sale.host, sale.id))


def check(trace):
    books = Books()
    for entry in trace.entries:
        books.replay(entry)
    is_complete = all(map(trace.all, (Sale, Stocktaking, End)))
    verdict = "violated" if books.findings else "passed" if is_complete else "unknown"
    return types.SimpleNamespace(trace=trace, findings=books.findings, counts=books.counts, verdict=verdict)


def as_json(report):
    trace = report.trace
    violations = {rule: len(texts) for rule, texts in report.findings.items()}
    return {"verdict": report.verdict, "plan": "month", "seed": trace.seed, "violations": violations,
            "findings": [{"rule": rule, "text": text} for rule, texts in report.findings.items() for text in texts.values()],
            "evidence": {**next((end.circumstances for end in trace.all(End)), {}), **report.counts},
            "summary": f"month with satellites, seed {trace.seed}: {report.verdict.upper()}, {counted(violations) or '0 violations'} "
                       f"in {len(trace.all(Sale)):,} orders and {len(trace.all(Stocktaking))} audits"}


def as_text(report):
    facts = as_json(report)
    lines = [counted(facts["evidence"]) if report.trace.all(End) else "the run ended before its last day"]
    for rule, texts in report.findings.items():
        lines += [f"{len(texts)} × {rule}: {MEANING[rule]}", *(f"    {text}" for text in list(texts.values())[:5])]
    if report.verdict != "passed":
        lines.append(f"repeat: tools/dev chaos month --seed {report.trace.seed} {report.trace.options}")
    return "\n".join([*lines, facts["summary"]])
