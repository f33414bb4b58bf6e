"""The application that runs on every host: settings, vouchers, sessions, stock counters and a job queue."""
import itertools

from month.trace import DAY, HOUR, QUEUE, STOCK, Write
from resp import ReplyError

SETTINGS = [f"setting:{number}" for number in range(500)]  # Never deleted, so no host has a reason to store a default.
CHANGING_SETTINGS = SETTINGS[::10]
VOUCHERS = [f"voucher:{number}" for number in range(50)]
ARTICLES = [f"article:{number}" for number in range(20)]
SALES = "sales"
TTLS = (20, HOUR, 3 * DAY, 30 * DAY)


class Workload:
    def __init__(self, fleet, dice):
        self.fleet, self.dice = fleet, dice
        self.serial = itertools.count(1)
        self.sessions = {}  # key -> TTL

    def install(self, machine):
        for key in SETTINGS + VOUCHERS:
            self._set(machine, key, self._unique(machine))
        for article in ARTICLES:
            self._write(machine, "add", article, 10_000, ("HSET", STOCK, article, 10_000))

    def is_loading(self, machine):
        reply, = machine.connection.pipeline([("GET", SETTINGS[0])])
        return isinstance(reply, ReplyError) and str(reply).startswith("LOADING")

    def store_defaults(self, machine):
        """What the application does when it starts."""
        for key in CHANGING_SETTINGS:
            self._write(machine, "default", key, "default", ("SET", key, "default", "NX"))

    def serve_customer(self, machine):
        dice = self.dice
        self._set(machine, dice.choice(CHANGING_SETTINGS), self._unique(machine))
        self._set(machine, dice.choice(VOUCHERS), dice.choice((None, self._unique(machine))))
        self._use_sessions(machine)
        for article in dice.sample(ARTICLES, 3):
            amount = dice.choice((-3, -2, -1, 5))
            self._write(machine, "add", article, amount, ("HINCRBY", STOCK, article, amount))
        self._write(machine, "add", SALES, 1, ("INCR", SALES))
        job = self._unique(machine)
        self._write(machine, "push", QUEUE, job, ("RPUSH", QUEUE, job))

    def run_jobs(self, machine, count):
        if replies := self._transact(machine, ("LPOP", QUEUE, count)):
            for job in replies[0] or ():
                self._record(machine, self.fleet.timeline.now(), "pop", QUEUE, job.decode())

    def read_all(self, machine):
        """The data of an Audit."""
        command, strings = machine.connection.command, SETTINGS + VOUCHERS
        data = {key: value.decode() for key, value in zip(strings, command("MGET", *strings)) if value}
        data |= {key.decode(): True for key in command("KEYS", "session:*")}
        data |= {article.decode(): int(count) for article, count in itertools.batched(command("HGETALL", STOCK), 2)}
        return data | {SALES: int(command("GET", SALES) or 0), QUEUE: [job.decode() for job in command("LRANGE", QUEUE, 0, -1)]}

    def _use_sessions(self, machine):
        key, ttl = f"session:{next(self.serial)}", self.dice.choice(TTLS)
        self.sessions[key] = ttl
        as_string, as_hash = [("SET", key, "user", "EX", ttl)], [("HSET", key, "user", 1, "cart", 2), ("EXPIRE", key, ttl)]
        self._write(machine, "login", key, ttl, *self.dice.choice((as_string, as_hash)))
        recent = list(self.sessions)[-100:]
        renewed, ended = self.dice.choices(recent, k=2)
        self._write(machine, "renew", renewed, self.sessions[renewed], ("EXPIRE", renewed, self.sessions[renewed]))
        self._write(machine, "logout", ended, None, ("DEL", ended))

    def _unique(self, machine):
        return f"{machine.name}-{next(self.serial)}"

    def _set(self, machine, key, value):
        began = self.fleet.timeline.now()
        replies = self._transact(machine, ("GET", key), ("SET", key, value) if value else ("DEL", key))
        if replies and replies[1]:
            self._record(machine, began, "set", key, value, replies[0] and replies[0].decode())

    def _write(self, machine, kind, key, value, *commands):
        """Records a Write, unless the last reply is 0 or nil. Counters never reach 0."""
        began = self.fleet.timeline.now()
        replies = self._transact(machine, *commands)
        if replies and replies[-1]:
            self._record(machine, began, kind, key, value)

    def _transact(self, machine, *commands):
        """The replies, or None after recording a refusal."""
        if len(commands) == 1:
            replies = machine.connection.pipeline(commands)
        else:
            result = machine.connection.pipeline([("MULTI",), *commands, ("EXEC",)])[-1]
            replies = result if isinstance(result, list) else [result]
        for reply in replies:
            if isinstance(reply, ReplyError):
                self.fleet.fail("refused", f"{commands[-1][0]} on {machine.name}: {reply}")
                return None
        return replies

    def _record(self, machine, began, kind, key, value, replaced=None):
        took = self.fleet.timeline.now() - began
        self.fleet.trace.add(Write(began, machine.name, kind, key, value, replaced, machine.behind, self.fleet.ahead(machine) + took))
