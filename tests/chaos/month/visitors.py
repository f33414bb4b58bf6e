"""The bulk of the dead data: web sessions of 1 kB, half strings and half hashes, of which some are renewed.

They are too many for the trace. So a sample of each batch is read on every host, while it lives and ever after.
"""
import itertools

from month.trace import HOUR
from resp import ReplyError

VALUE_BYTES = 1000
RENEWED_SHARE = 0.25
AT_ONCE = 250  # Sessions in one pipeline.
SAMPLE = 10  # Sessions of each batch.


class Visitors:
    GONE_AFTER = 4 * HOUR  # Every TTL has ended well before that.

    def __init__(self, fleet, dice):
        self.fleet, self.dice = fleet, dice
        self.serial = itertools.count()
        self.sampled = []  # Keys of all batches.

    def arrive(self, machine, count):
        """Creates sessions on this host, and renews some. Then all running hosts must have them."""
        values = {next(self.serial): self.dice.randbytes(VALUE_BYTES) for _ in range(count)}
        for numbers in itertools.batched(values, AT_ONCE):
            self._send(machine, [command for number in numbers for command in login(number, values[number])])
            self._send(machine, [("EXPIRE", key_of(number), 2 * HOUR) for number in numbers if self.dice.random() < RENEWED_SHARE])
        self.fleet.wait_until_equal(self.fleet.running())
        sample = self.dice.sample(list(values), SAMPLE)
        self.sampled += map(key_of, sample)
        for reader in self.fleet.running():
            if reader.connection.pipeline([read(number) for number in sample]) != [values[number] for number in sample]:
                self.fleet.fail("lost", f"{reader.name} lacks sessions of visitors")

    def expect_none(self):
        for reader in self.fleet.running():
            if count := reader.connection.command("EXISTS", *self.sampled):
                self.fleet.fail("expired", f"{reader.name} has {count} sessions of visitors that have ended")

    def _send(self, machine, commands):
        for reply in machine.connection.pipeline(commands):
            if isinstance(reply, ReplyError):
                self.fleet.abort("refused", f"a visitor's session on {machine.name}: {reply}")
        self.fleet.pass_time(0.1)


def key_of(number):
    return f"visitor:{number}"


def login(number, value):
    key = key_of(number)
    if number % 2:
        return [("SET", key, value, "EX", HOUR)]
    return [("HSET", key, "data", value, "user", number, "seen", 1), ("EXPIRE", key, HOUR)]


def read(number):
    return ("GET", key_of(number)) if number % 2 else ("HGET", key_of(number), "data")
