"""Random commands on few keys, whose replies are the same on every server that behaves like Redis.

So expiry times are absolute, and far away or long past. Fractions are exact in binary. Commands that choose at random run
in a script that returns only what must hold for each choice.
"""
import random
import time

TYPES = ("string", "hash", "set", "zset", "list")
# Their order is that of their first KiB.
LONG_NAMES = ("long-a" + "x" * 1018, "long-b" + "x" * 1019, "long-c" + "\0" * 3000)
FEW_NAMES = ("", "a", "a\0", "ab", "b", "c", "d", "7", "é", *LONG_NAMES)
MANY_NAMES = (*(f"name:{number}" for number in range(1500)), *LONG_NAMES)
PATTERNS = ("*", "a*", "name:1*", "*7", "?", "long-[ab]*")

CALL = "redis.setresp(tonumber(ARGV[1])) return redis.pcall(unpack(ARGV, 2))"
# Returns how many were chosen, how many of them differ, and how many are in the key.
CHOOSE = """
local chosen = redis.pcall(ARGV[1], KEYS[1], ARGV[3])
if chosen.err then return chosen end
local seen, different, present = {}, 0, 0
for _, name in ipairs(chosen) do
  if not seen[name] and tonumber(ARGV[3]) > 0 then different = different + 1 end
  seen[name] = true
  local found = redis.call(ARGV[2], KEYS[1], name)
  if found and found ~= 0 then present = present + 1 end
  if ARGV[1] == 'SPOP' then redis.call('SADD', KEYS[1], name) end
end
return {#chosen, different, present}"""
# Learns the name of a key from another key.
FOLLOW = """
local names = redis.call('ZRANGE', KEYS[1], 0, 2)
for index, name in ipairs(names) do names[index] = redis.call('HINCRBY', 'followed:' .. #name, name, 1) end
return names"""


class RandomCommands:
    def __init__(self, seed):
        self.dice = random.Random(seed)
        self.pick = self.dice.choice
        self.later_ms = (int(time.time()) + 1_000_000) * 1000
        self.family, self.type = "few", "string"

    def next(self):
        """One command. Its keys are of one family: few small ones, whose types get mixed; large ones; or many, which
        do not all fit into the caches."""
        self.family = self.dice.choices(("few", "large", "many"), (88, 4, 8))[0]
        self.type = self.pick(TYPES)
        groups = (getattr(self, "on_" + self.type), self.on_any_key, self.on_names, self.on_places, self.on_bits)
        words = self.pick(self.dice.choices(groups, (84, 10, 3, 3, 5))[0]())()
        # Lua rounds a bit field up to 2^63, and what Redis makes of that depends on the processor.
        if words[0] != "EVAL" and self.chance(0.05) and not words[0].startswith("BITFIELD"):
            return ("EVAL", CALL, 0, self.pick((2, 3)), *words)
        return words

    # ---- arguments ----------------------------------------------------------------------------
    def chance(self, share):
        return self.dice.random() < share

    def maybe(self, *words):
        return words if self.chance(0.5) else ()

    def one_or_none(self, *words):
        return self.maybe(self.pick(words))

    def key(self):
        if self.family == "few":
            return f"few:{self.pick(TYPES) if self.chance(0.03) else self.type}:{self.dice.randrange(3)}"
        return f"{self.family}:{self.type}:{self.dice.randrange(2 if self.family == 'large' else 400)}"

    def keys(self):
        return [self.key() for _ in range(self.dice.randint(1, 3))]

    def counted_keys(self):
        keys = self.keys()
        return (len(keys), *keys)

    def name(self):
        return self.pick(MANY_NAMES if self.family == "large" else FEW_NAMES)

    def several(self, make, grows=False):
        count = self.dice.randint(1, 900 if grows and self.family == "large" else 4 if grows else 2)
        return [word for _ in range(count) for word in make()]

    def names(self, grows=False):
        return self.several(lambda: (self.name(),), grows)

    def fields(self):
        names = self.names()
        return ("FIELDS", len(names), *names)

    def integer(self):
        return self.pick(("x", "1.5", "")) if self.chance(0.01) else self.dice.randint(-6, 9)

    def index(self):
        return self.dice.randint(-1200, 1200) if self.family == "large" else self.integer()

    def fraction(self):
        return self.dice.randint(-20, 20) / 4

    def value(self):
        if self.family == "many" and self.chance(0.5):
            return self.pick("uvw") * self.dice.randrange(12_000)
        return self.pick((self.dice.randint(-9, 99), self.dice.randint(0, 9), self.fraction(), "text", ""))

    def score(self):
        return self.pick(("inf", "-inf", "+inf")) if self.chance(0.03 if self.family == "few" else 0) else self.fraction()

    def score_bound(self):
        return self.pick(("-inf", "+inf", self.fraction(), self.fraction(), f"({self.fraction()}"))

    def name_bound(self):
        return self.pick(("-", "+", "[" + self.pick(FEW_NAMES), "(" + self.pick(FEW_NAMES)))

    def limit(self):
        return self.maybe("LIMIT", self.dice.randrange(300 if self.family == "large" else 4), self.dice.randint(-1, 5))

    def moment(self):
        return 1000 if self.chance(0.15) else self.later_ms + 1000 * self.dice.randrange(5)

    def condition(self):
        return self.one_or_none("NX", "XX", "GT", "LT")

    def scan(self, name):
        return (name, self.key(), 0, "COUNT", 4000, *self.maybe("MATCH", self.pick(PATTERNS)))

    def choose(self, name, check):
        return ("EVAL", CHOOSE, 1, self.key(), name, check, self.dice.randint(-3, 14))

    # ---- commands: each function returns the makers of its group --------------------------------
    def on_any_key(self):
        key = self.key
        return (
            lambda: (self.pick(("DEL", "UNLINK", "DEL", "EXISTS")), *self.keys()),
            lambda: (self.pick(("DEL", "TYPE", "PERSIST", "PEXPIRETIME", "EXPIRETIME")), key()),
            lambda: ("PEXPIRETIME", key()),
            lambda: ("PEXPIREAT", key(), self.moment(), *self.condition()),
            lambda: (self.pick(("RENAME", "RENAMENX")), key(), key()),
            lambda: ("COPY", key(), key(), *self.maybe("DB", self.dice.randrange(2)), *self.maybe("REPLACE")),
            lambda: ("MOVE", key(), self.dice.randrange(2)))

    def on_string(self):
        key = self.key
        return (
            lambda: ("SET", key(), self.value(), *self.one_or_none("NX", "XX"), *self.maybe("GET"),
                     *self.pick(((), (), ("KEEPTTL",), ("PXAT", self.moment())))),
            lambda: (self.pick(("SETNX", "GETSET")), key(), self.value()),
            lambda: (self.pick(("MSET", "MSETNX")), *self.several(lambda: (key(), self.value()))),
            lambda: (self.pick(("GET", "GET", "STRLEN", "GETDEL")), key()),
            lambda: ("MGET", *self.keys()),
            lambda: ("GETEX", key(), *self.pick((("PERSIST",), ("PXAT", self.moment())))),
            lambda: self.pick((("APPEND", key(), "z"), ("SETRANGE", key(), 1, "z"), ("GETRANGE", key(), 0, 1))),
            lambda: (self.pick(("INCR", "DECR")), key()),
            lambda: (self.pick(("INCRBY", "DECRBY")), key(), self.integer()),
            lambda: ("INCRBYFLOAT", key(), self.pick((self.fraction(), self.integer()))))

    def on_bits(self):
        """They also read other keys, but change only their own, so that counters stay numbers."""
        self.type = "string"

        def own():
            return "places" if self.chance(0.01) else f"bits:{self.dice.randrange(4)}"

        def key():
            return self.key() if self.chance(0.2) else own()

        def offset():
            return self.dice.randint(-2, 200)

        def span():
            unit, reach = self.pick((("BYTE", 30), ("BIT", 240)))
            return (self.dice.randint(-reach, reach), self.dice.randint(-reach, reach), unit)[:self.pick((0, 1, 2, 3, 3))]

        def field():
            place = (self.pick("iu") + str(self.pick((1, 5, 8, 16, 33, 63, 64))), self.pick((offset(), "#1", "#2")))
            number = self.pick((self.integer(), self.dice.randint(-2**62, 2**62), self.dice.randint(-300, 300)))
            return (*self.maybe("OVERFLOW", self.pick(("WRAP", "SAT", "FAIL"))),
                    *self.pick((("GET", *place), ("SET", *place, number), ("INCRBY", *place, number))))
        return (
            lambda: ("SETBIT", own(), offset(), self.pick((0, 1, 1, 1, 2))),
            lambda: self.pick((("GETBIT", key(), offset()), ("BITFIELD_RO", key(), *field()))),
            lambda: ("BITCOUNT", key(), *span()),
            lambda: ("BITPOS", key(), self.dice.randrange(2), *span()),
            lambda: ("BITOP", self.pick(("AND", "OR", "XOR", "NOT")), own(), *self.several(lambda: (key(),))),
            *[lambda: ("BITFIELD", own(), *self.several(field))] * 2,
            lambda: self.pick((("GET", own()), ("PEXPIRETIME", own()), ("SET", own(), b"\xff" * 9, "PXAT", self.moment()))))

    def on_hash(self):
        key, name = self.key, self.name

        def pairs():
            return self.several(lambda: (name(), self.value()), grows=True)

        def set_with_expiry():
            words = pairs()
            return ("HSETEX", key(), *self.one_or_none("FNX", "FXX"),
                    *self.pick(((), ("KEEPTTL",), ("PXAT", self.moment()))), "FIELDS", len(words) // 2, *words)
        return (
            lambda: (self.pick(("HSET", "HMSET")), key(), *pairs()),
            lambda: ("HSET", key(), *pairs()),
            lambda: ("HSETNX", key(), name(), self.value()),
            set_with_expiry,
            lambda: (self.pick(("HGET", "HEXISTS", "HSTRLEN")), key(), name()),
            lambda: ("HMGET", key(), *self.names()),
            lambda: ("HDEL", key(), *self.names(grows=True)),
            lambda: ("HLEN", key()),
            lambda: (self.pick(("HGETALL", "HGETALL", "HKEYS", "HVALS")), key()),
            lambda: ("HINCRBY", key(), name(), self.integer()),
            lambda: ("HINCRBYFLOAT", key(), name(), self.pick((self.fraction(), self.integer()))),
            lambda: ("HPEXPIREAT", key(), self.moment(), *self.condition(), *self.fields()),
            lambda: (self.pick(("HPEXPIRETIME", "HEXPIRETIME", "HPERSIST", "HGETDEL")), key(), *self.fields()),
            lambda: ("HGETEX", key(), *self.pick(((), ("PERSIST",), ("PXAT", self.moment()))), *self.fields()),
            lambda: self.pick((self.scan("HSCAN"), self.choose("HRANDFIELD", "HEXISTS"))))

    def on_set(self):
        key = self.key
        return (
            *[lambda: ("SADD", key(), *self.names(grows=True))] * 4,
            lambda: ("SREM", key(), *self.names(grows=True)),
            lambda: (self.pick(("SCARD", "SMEMBERS")), key()),
            lambda: ("SISMEMBER", key(), self.name()),
            lambda: ("SMISMEMBER", key(), *self.names()),
            lambda: ("SMOVE", key(), key(), self.name()),
            lambda: (self.pick(("SUNION", "SINTER", "SDIFF")), *self.keys()),
            lambda: (self.pick(("SUNIONSTORE", "SINTERSTORE", "SDIFFSTORE")), key(), *self.keys()),
            lambda: ("SINTERCARD", *self.counted_keys(), *self.maybe("LIMIT", self.integer())),
            lambda: self.pick((self.scan("SSCAN"), self.choose(self.pick(("SPOP", "SRANDMEMBER")), "SISMEMBER"))))

    def on_zset(self):
        key, name, bound = self.key, self.name, self.score_bound

        def add(*options):
            return ("ZADD", key(), *options, *self.several(lambda: (self.score(), name()), grows=True))

        def by_range():
            if self.chance(0.5):
                return (key(), self.index(), self.index(), *self.maybe("REV"))
            return (key(), bound(), bound(), "BYSCORE", *self.maybe("REV"), *self.limit())

        def weighted():
            count, *keys = self.counted_keys()
            return (count, *keys, *self.maybe("WEIGHTS", *(self.pick((1, 2, -1, 0)) for _ in keys)),
                    *self.maybe("AGGREGATE", self.pick(("SUM", "MIN", "MAX"))))
        return (
            *[add] * 5,
            lambda: add(*self.condition(), *self.maybe("CH")),
            lambda: ("ZADD", key(), *self.condition(), *self.maybe("XX"), "INCR", self.score(), name()),
            *[lambda: ("ZINCRBY", key(), self.score(), name())] * 2,
            lambda: (self.pick(("ZREM", "ZMSCORE")), key(), *self.names()),
            lambda: self.pick((("ZSCORE", key(), name()), ("ZCARD", key()), ("ZCOUNT", key(), bound(), bound()))),
            lambda: (self.pick(("ZRANK", "ZREVRANK")), key(), name(), *self.maybe("WITHSCORE")),
            lambda: ("ZRANGE", *by_range(), *self.maybe("WITHSCORES")),
            lambda: ("ZREVRANGE", key(), self.index(), self.index(), *self.maybe("WITHSCORES")),
            lambda: (self.pick(("ZRANGEBYSCORE", "ZREVRANGEBYSCORE")), key(), bound(), bound(), *self.limit()),
            lambda: self.pick((("ZREMRANGEBYRANK", key(), self.index(), self.index()),
                               ("ZREMRANGEBYSCORE", key(), bound(), bound()), ("ZRANGESTORE", key(), *by_range()))),
            lambda: self.pick(((self.pick(("ZPOPMIN", "ZPOPMAX")), key(), *self.maybe(self.integer())),
                               ("ZMPOP", *self.counted_keys(), self.pick(("MIN", "MAX")), *self.maybe("COUNT", 2)))),
            lambda: (self.pick(("ZUNION", "ZINTER")), *weighted(), *self.maybe("WITHSCORES")),
            lambda: (self.pick(("ZUNIONSTORE", "ZINTERSTORE")), key(), *weighted()),
            lambda: self.pick((("ZDIFF", *self.counted_keys(), "WITHSCORES"), ("ZINTERCARD", *self.counted_keys()),
                               ("ZDIFFSTORE", key(), *self.counted_keys()))),
            lambda: self.pick((self.scan("ZSCAN"), self.choose("ZRANDMEMBER", "ZSCORE"), ("EVAL", FOLLOW, 1, key()))))

    def on_list(self):
        key, name, index = self.key, self.name, self.index

        def end():
            return self.pick(("LEFT", "RIGHT"))
        return (
            *[lambda: (self.pick(("LPUSH", "RPUSH")), key(), *self.names(grows=True))] * 5,
            lambda: (self.pick(("LPUSHX", "RPUSHX")), key(), self.value()),
            lambda: self.pick((("LLEN", key()), ("LINDEX", key(), index()))),
            *[lambda: ("LRANGE", key(), index(), index())] * 2,
            lambda: ("LPOS", key(), name(), *(word for option in ("RANK", "COUNT", "MAXLEN") for word in self.maybe(option, self.integer()))),
            lambda: ("LSET", key(), index(), name()),
            *[lambda: ("LINSERT", key(), self.pick(("BEFORE", "AFTER")), name(), name())] * 2,
            lambda: ("LREM", key(), self.integer(), name()),
            lambda: ("LTRIM", key(), index(), index()),
            lambda: (self.pick(("LPOP", "RPOP")), key(), *self.maybe(self.integer())),
            lambda: ("LMPOP", *self.counted_keys(), end(), *self.maybe("COUNT", self.integer())),
            lambda: self.pick((("LMOVE", key(), key(), end(), end()), ("RPOPLPUSH", key(), key()))),
            # In a script they do not wait.
            lambda: ("EVAL", CALL, 0, 2, *self.pick(((self.pick(("BLPOP", "BRPOP")), *self.keys(), 0), ("BLMOVE", key(), key(), end(), end(), 0),
                                                     ("BLMPOP", 0, *self.counted_keys(), end())))))

    def on_names(self):
        """Ranges of names are defined only if the members are in the order of their names."""
        self.family, bound = "few", self.name_bound
        key = self.pick(("names", "rising names"))

        def member():
            name = self.name()
            return (3 if key == "names" else sorted(FEW_NAMES).index(name) // 2, name)
        return (
            *[lambda: ("ZADD", key, *self.several(member, grows=True))] * 2,
            lambda: (self.pick(("ZRANGEBYLEX", "ZREVRANGEBYLEX")), key, bound(), bound(), *self.limit()),
            lambda: ("ZRANGE", key, bound(), bound(), "BYLEX", *self.maybe("REV")),
            lambda: (self.pick(("ZLEXCOUNT", "ZLEXCOUNT", "ZREMRANGEBYLEX")), key, bound(), bound()))

    def on_places(self):
        def place():
            return (round(self.dice.uniform(-181, 181), 5), round(self.dice.uniform(-70, 70), 5))

        def town():
            return f"town:{self.dice.randrange(60)}"

        def length():
            return self.dice.randrange(1, 2500)

        def search():
            return ("places", *self.pick((("FROMMEMBER", town()), ("FROMLONLAT", *place()))),
                    *self.pick((("BYRADIUS", length()), ("BYBOX", length(), length()))), self.pick(("km", "MI")), *order())

        def order():
            return (self.pick(("ASC", "DESC")), *self.maybe("COUNT", 3))

        def details():
            return (*self.maybe("WITHDIST"), *self.maybe("WITHHASH"), *self.maybe("WITHCOORD"))
        return (
            lambda: ("GEOADD", "places", *self.one_or_none("NX", "XX", "CH"), *self.several(lambda: (*place(), town()))),
            lambda: (self.pick(("GEOPOS", "GEOHASH")), "places", town(), town()),
            lambda: ("GEODIST", "places", town(), town(), *self.one_or_none("km", "ft", "yd")),
            lambda: ("GEOSEARCH", *search(), *details()),
            lambda: ("GEOSEARCHSTORE", "found", *search()),
            lambda: ("GEORADIUS", "places", *place(), length(), "km", *order(), *self.pick((details(), ("STORE", "found")))),
            lambda: ("GEORADIUSBYMEMBER_RO", "places", town(), length(), "km", *order(), *details()),
            lambda: ("ZRANGE", "found", 0, -1, "WITHSCORES"))
