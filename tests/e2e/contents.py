"""Reads a whole database of a node or a Redis server, so that two can be compared."""
from resp import Connection

READS = {b"string": ("GET",), b"hash": ("HGETALL",), b"set": ("SMEMBERS",), b"zset": ("ZRANGE", 0, -1, "WITHSCORES"),
         b"list": ("LRANGE", 0, -1), b"stream": ("XRANGE", "-", "+")}


def contents(address, database=0):
    """{key: (value, Unix time in ms at which it expires or -1)}. The value of a hash is {field: (value, such a time)}.
    A stream is the fields of its entries, without their ids."""
    found = {}
    with Connection(address, 60) as connection:
        connection.command("SELECT", database)
        for kind, (command, *options) in READS.items():
            cursor = None
            while cursor != b"0":
                cursor, keys = connection.command("SCAN", cursor or 0, "COUNT", 1000, "TYPE", kind)
                values = connection.pipeline([(command, key, *options) for key in keys])
                if kind == b"hash":
                    ends = connection.pipeline([("HPEXPIRETIME", key, "FIELDS", len(words) // 2, *words[::2])
                                                for key, words in zip(keys, values)])
                    values = [dict(zip(words[::2], zip(words[1::2], times))) for words, times in zip(values, ends)]
                elif kind == b"set":
                    values = map(set, values)
                elif kind == b"zset":
                    values = [list(zip(words[::2], map(float, words[1::2]))) for words in values]
                elif kind == b"stream":
                    values = [[fields for _, fields in entries] for entries in values]
                found.update(zip(keys, zip(values, connection.pipeline([("PEXPIRETIME", key) for key in keys]))))
    return found
