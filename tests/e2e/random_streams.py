"""Random commands on streams. They choose their ids, and never trim with ~. So only the times in their replies differ between servers."""
import random

KEYS = tuple(f"few:stream:{number}" for number in range(3))
TIMES = {b"idle", b"inactive", b"radix-tree-keys", b"radix-tree-nodes"}


def without_times(name, reply):
    """`reply`: as TypedConnection gives it."""
    kind, items = reply
    if not isinstance(items, list):
        return reply
    if name == "XPENDING":
        is_entry = [item[0] for item in items] == [b"$", b"$", b":", b":"]
        items = items[:2] + items[3:] if is_entry else items
    else:
        items = [item for before, item in zip([(b"", b""), *items], items) if before[0] != b"$" or before[1] not in TIMES]
    return kind, [without_times(name, item) for item in items]


class RandomStreams:
    def __init__(self, seed):
        self.dice = random.Random(seed)
        self.pick = self.dice.choice
        self.now = 1

    def chance(self, share):
        return self.dice.random() < share

    def maybe(self, *words, share=0.5):
        return words if self.chance(share) else ()

    def id(self):
        return f"{max(0, self.now - int(self.dice.expovariate(0.2)))}{self.pick(('', '-0', '-1'))}"

    def ids(self):
        return [self.id() for _ in range(self.dice.randint(1, 4))]

    def range(self):
        return [self.pick((end, end, self.id(), "(" + self.id())) for end in "-+"]

    def trim(self):
        return self.pick((("MAXLEN", self.dice.randrange(40)), ("MINID", "=", self.id())))

    def next(self):
        self.now += self.chance(0.08)
        key, other = self.dice.sample(KEYS, 2)
        group, consumer, count = self.pick("gh"), self.pick(("a", "ab", "")), ("COUNT", self.dice.randrange(6))
        if self.chance(0.3):
            return ("XADD", key, *self.maybe("NOMKSTREAM"), *self.maybe(*self.trim(), share=0.05),
                    f"{self.now}-{self.pick('**01')}", "f", "x" * self.pick((0, 1, 254, 255, 5000)), *self.maybe("", "\0"))
        if self.chance(0.04):
            return self.pick((("DEL", key), ("XGROUP", "DESTROY", key, group), ("XTRIM", key, *self.trim()), ("XSETID", key, self.id()),
                              ("XGROUP", "SETID", key, group, self.pick(("$", self.id()))), ("XGROUP", "DELCONSUMER", key, group, consumer)))
        return self.pick((
            ("XLEN", key), ("TYPE", key), ("XDEL", key, self.id()), ("XACK", key, group, *self.ids()),
            ("XRANGE", key, *self.range(), *self.maybe(*count)), ("XREVRANGE", key, *self.range()[::-1], *self.maybe(*count)),
            ("XREAD", *self.maybe(*count), "STREAMS", key, other, self.id(), self.pick(("$", self.id()))),
            ("XREADGROUP", "GROUP", group, consumer, *count, *self.maybe("NOACK", share=0.1), "STREAMS", key, ">"),
            ("XREADGROUP", "GROUP", group, consumer, *self.maybe(*count), "STREAMS", key, other, ">", self.id()),
            ("XGROUP", "CREATE", key, group, self.pick(("$", 0, self.id())), *self.maybe("MKSTREAM")),
            ("XGROUP", "CREATECONSUMER", key, group, consumer),
            ("XPENDING", key, group), ("XPENDING", key, group, *self.range(), count[1], *self.maybe(consumer)),
            ("XCLAIM", key, group, consumer, 0, *self.ids(), *self.maybe("FORCE"), *self.maybe("JUSTID"), *self.maybe("RETRYCOUNT", 7)),
            ("XAUTOCLAIM", key, group, consumer, self.pick((0, 10 ** 9)), self.range()[0], *self.maybe(*count), *self.maybe("JUSTID")),
            ("XINFO", "STREAM", key), ("XINFO", "GROUPS", key), ("XINFO", "CONSUMERS", key, group)))
