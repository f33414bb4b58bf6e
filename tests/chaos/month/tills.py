"""The application of a month with satellites: a till in each shop, and a consumer of their orders at the office."""
import itertools

from month.till_rules import Arrival, Sale
from month.workload import ARTICLES

SCOPE, ORDERS, STOCK = "shops", "orders", "stock:{name}:"


class Tills:
    def __init__(self, fleet, dice):
        self.trace, self.now, self.dice = fleet.trace, fleet.timeline.now, dice
        self.numbers = itertools.count(1)

    def sell(self, shop, attachment_bytes=20):
        """A refusal ends the run. The changes are those of till_rules.stock_after()."""
        prefix, command = STOCK.format(name=shop.name), shop.connection.command
        number, article, count = next(self.numbers), self.dice.choice(ARTICLES), self.dice.randint(1, 5)
        sold = int(command("GET", f"{prefix}sold") or 0)
        command("MULTI")
        command("XADD", ORDERS, "*", "number", number, "attachment", self.dice.randbytes(attachment_bytes))
        command("HINCRBY", f"{prefix}shelf", article, -count)
        command("INCR", f"{prefix}sold")
        command("DEL", f"{prefix}receipt:{sold}")
        command("SET", f"{prefix}receipt:{sold + 1}", number)
        replies = command("EXEC")
        for reply in replies:
            if isinstance(reply, Exception):
                raise reply
        self.trace.add(Sale(self.now(), shop.name, number, replies[0].decode(), article, count))

    def consume(self, office):
        """Empties the stream, as the manual's consumer does."""
        while entries := office.connection.command("XRANGE", ORDERS, "-", "+", "COUNT", 100):
            for _, words in entries:
                fields = dict(itertools.batched(words, 2))
                self.trace.add(Arrival(self.now(), int(fields[b"number"]), fields[b"_satellite"].decode(), fields[b"_id"].decode()))
            office.connection.command("XDEL", ORDERS, *(entry for entry, _ in entries))

    def read_stock(self, shop, host):
        prefix, command = STOCK.format(name=shop.name), host.connection.command
        stock = {article.decode(): int(count) for article, count in itertools.batched(command("HGETALL", f"{prefix}shelf"), 2)}
        names = [key.decode().removeprefix(prefix) for key in command("KEYS", f"{prefix}*")]
        return stock | {name: int(command("GET", prefix + name)) for name in names if name != "shelf"}
