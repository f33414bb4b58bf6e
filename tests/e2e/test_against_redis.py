"""One node and a redis-server get the same random commands, and must give the same replies, in RESP2 and RESP3. Some
commands run in transactions or scripts. The node has little memory, and is killed now and then.

    test_against_redis.py [--commands N] [--stream-commands N] [--seed N]
"""
import argparse
import collections
import pathlib
import shlex
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tools/bench")]
from checks import Checks, check_tree, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from random_commands import CALL, FEW_NAMES, TYPES, RandomCommands  # noqa: E402
from random_streams import RandomStreams, without_times  # noqa: E402
from redis_compare import redis_server  # noqa: E402
from resp import Connection  # noqa: E402

PIPELINE = 100
COMMANDS_BETWEEN_EXPIRIES = 2_000
COMMANDS_BETWEEN_KILLS = 20_000
# Replies without an order, and how many of their items belong together.
UNORDERED = {"HGETALL": 2, "HKEYS": 1, "HVALS": 1, "SMEMBERS": 1, "SUNION": 1, "SINTER": 1, "SDIFF": 1}
SCANS = {"HSCAN": 2, "SSCAN": 1, "ZSCAN": 2}
# What random commands do not reach: the ends of ranges, and wrong arguments.
EDGES = """
SET n 9223372036854775806; INCR n; INCR n; DECRBY n -9223372036854775808; SET n -9223372036854775808; DECR n; GET n
SET n 007; INCR n; SET n " 1"; INCRBYFLOAT n 1; SET n 1.50; INCRBYFLOAT n 0; GET n; INCRBYFLOAT n inf; INCRBYFLOAT n 5e3
HSET h f 9223372036854775807; HINCRBY h f 1; HINCRBYFLOAT h g inf; HSET h f; HSET h f 1 g; HRANDFIELD h 1 x; HRANDFIELD h x
HRANDFIELD h -2 WITHVALUES; HRANDFIELD h; HRANDFIELD none; HRANDFIELD h -9223372036854775808; HSCAN h x; HSCAN h 0 NOVALUES
HEXPIRE h -1 FIELDS 1 f; HEXPIRE h 1 FIELDS 0 f; HEXPIRE h 1 FIELDS 2 f; HEXPIRE h 1 NX XX FIELDS 1 f; HTTL h FIELDS 0 f
HEXPIRE h 1000 FIELDS 2 f g; HTTL h FIELDS 2 f g; HEXPIRE h 9223372036854775807 FIELDS 1 f; HTTL h f 1 f; HGETDEL h FIELDS 2 f
HGETEX h EX 1 PERSIST FIELDS 1 f; HGETEX h FIELDS 0 f; HGETEX h FIELDS 2 f; HPERSIST h FIELDS 2 f; HSETEX h FIELDS 2 f v
HSETEX h FNX FXX FIELDS 1 f v; HSETEX h KEEPTTL EX 1 FIELDS 1 f v; HSETEX h what FIELDS 1 f v; HSETEX h FIELDS 0 f v
SADD s a; SRANDMEMBER s; SRANDMEMBER s 1 2; SPOP s 0; SPOP s 1 2; SPOP s; SPOP s; SPOP s 1; SINTERCARD 0 s; SINTERCARD 2 s
ZADD z 1e300 a 1e-7 b 0.1 c 1234567.125 d 1e21 e 123456789e15 f 5e-324 g -0.0009765625 h 12345.0078125 i
ZRANGE z 0 -1 WITHSCORES; ZADD z nan a; ZADD z 1e999 a; ZADD z 1 a 2; ZADD z INCR 1 a 2 b; ZADD z GT LT 1 a; ZRANK z a b
ZRANGE z 0 1 LIMIT 0 1; ZRANGE z - + BYLEX WITHSCORES; ZRANGEBYLEX z a b; ZCOUNT z a 1; ZREVRANGE z 0 1 BYSCORE
ZUNION 0 z; ZUNION 2 z; ZUNION 1 z WEIGHTS x; ZUNION 1 z AGGREGATE x; ZDIFF 1 z WEIGHTS 1; ZMPOP 1 z MIN COUNT 0; ZMPOP 2 z MIN
ZADD one 2 a; ZRANDMEMBER one -2 WITHSCORES; SADD s a b; ZUNION 2 one s WITHSCORES; ZINTER 2 s one WITHSCORES; SUNION s one
GEOADD g 179.9995 0 east -180 0 west 179.9 0.1 near 0 85.05112878 top; GEOSEARCH g FROMLONLAT -179.9 0 BYRADIUS 12 km COUNT 9
GEOPOS g east top; GEOADD g 0 86 a; GEOADD g NX XX 0 0 a; GEOSEARCH g FROMMEMBER near BYRADIUS 1 km ANY
GEOSEARCH g FROMMEMBER near ASC ASC ASC; GEOSEARCH g BYRADIUS 1 km ASC ASC; GEOSEARCH g FROMMEMBER near BYBOX -1 1 km
GEORADIUS g 0 0 1 km STORE t WITHDIST; GEORADIUS g 0 0 x km; GEORADIUS_RO g 0 0 1 km STORE t; GEORADIUS g 0 0 1 km COUNT 0
RPUSH l a b c; LPOP l 1 2; LPOP l 0; LPOS l a RANK; LPOS l a RANK -9223372036854775808; LINDEX l -9223372036854775808; LMOVE l l UP LEFT
LINSERT l AT a b; LMPOP 2 l LEFT; BLPOP l -1; BLPOP l x; BLPOP l 1e17; BRPOP none l 0; BLMPOP 0 1 l LEFT COUNT 5; BLPOP l 0.001
BRPOPLPUSH l l 0.001; MULTI; BRPOPLPUSH l l 0; BLPOP l 0; EXEC; BZPOPMIN none z 0; BZPOPMAX z 0; BZMPOP 0 1 z MAX COUNT 2; BZPOPMIN h 0
EVAL 'return 9205357990399421440' 0; COPY g g; COPY g t DB 99; COPY g t x; RENAME none t; RENAME g g; RENAMENX g g; DEL n h s z one g
"""


class TypedConnection(Connection):
    """Each reply is (its first byte, its text or items), so that types are compared, too."""

    def _reply(self):
        line = self.reader.readline()
        if not line:
            raise ConnectionError("the server closed the connection")
        kind, rest = line[:1], line[1:-2]
        if kind == b"$" and rest != b"-1":
            rest = self.reader.read(int(rest) + 2)[:-2]
        elif kind in b"*~%" and rest != b"-1":
            return kind, [self._reply() for _ in range(int(rest) * (2 if kind == b"%" else 1))]
        return kind, b"0" if rest == b"-0" else rest  # A node has only one zero.


def in_order(reply, together):
    kind, items = reply
    return (kind, sorted(zip(*[iter(items)] * together))) if isinstance(items, list) else reply


def with_numbers(reply):
    """Redis sometimes writes a double with one more digit than it needs."""
    kind, content = reply
    if isinstance(content, list):
        return kind, [with_numbers(item) for item in content]
    return (kind, float(content)) if kind in b"$," and b"." in content else reply


def comparable(words, reply):
    name = words[4] if words[:2] == ("EVAL", CALL) else words[0]
    if name in ("XINFO", "XPENDING"):
        return without_times(name, reply)
    if name in UNORDERED:
        return in_order(reply, UNORDERED[name])
    if name in SCANS and reply[0] == b"*":
        return reply[1][0], in_order(reply[1][1], 1 if "NOVALUES" in words else SCANS[name])
    return with_numbers(reply) if name.startswith("GEO") else reply


def shown(what):
    text = repr(what).replace("x" * 1000, "x…").replace("\\x00" * 3000, "0…")
    return text if len(text) < 400 else text[:300] + " … " + text[-100:]


class Servers:
    def __init__(self, node, redis_port):
        self.node, self.ports = node, (node.redis_port, redis_port)
        self.history = collections.deque(maxlen=COMMANDS_BETWEEN_KILLS)
        self.connect()

    def connect(self):
        self.clients = {version: [TypedConnection(port, 60) for port in self.ports] for version in (2, 3)}
        for client in self.clients[3]:
            client.command("HELLO", 3)

    def kill_node(self):
        self.node.kill()
        self.node.start().wait_ready()
        for client in (*self.clients[2], *self.clients[3]):
            client.close()
        self.connect()

    def compare(self, commands, version=2):
        for client in self.clients[version]:
            client.send(commands)
        queued, differences = None, []
        for words in commands:
            ours, theirs = (client.receive() for client in self.clients[version])
            self.history.append(words)
            replies = [(words, ours, theirs)]
            if words[0] == "MULTI":
                queued = []
            elif words[0] == "EXEC" and ours[0] == theirs[0] == b"*":
                replies, queued = zip(queued, ours[1], theirs[1], strict=True), None
            elif queued is not None:
                queued.append(words)
            for one, *both in replies:
                if both[0] != both[1] and comparable(one, both[0]) != comparable(one, both[1]):
                    differences.append(self.report(one, *both, with_history=not differences))
        assert not differences, f"in RESP{version}:\n" + "\n".join(differences[:20])

    def report(self, words, ours, theirs, with_history=True):
        keys = {word for word in words if isinstance(word, str) and word.split(":")[0] in ("few", "large", "many")}
        before = [shown(one) for one in self.history if keys.intersection(one)][-20:] if with_history else []
        return "\n".join([*before, f"differs: {shown(words)}", f"  node:  {shown(ours)}", f"  redis: {shown(theirs)}"])

    def expire_now(self, dice):
        """Lets a key and some fields reach the end of their TTL."""
        key, hash_key = f"few:{dice.choice(TYPES)}:0", dice.choice(("few:hash:1", "few:hash:2"))
        fields = dice.sample(FEW_NAMES, 5)
        self.compare([("PEXPIRE", key, 20), ("HPEXPIRE", hash_key, 20, "FIELDS", len(fields), *fields)])
        questions = [("EXISTS", key), *(("HEXISTS", hash_key, field) for field in fields)]
        for client in self.clients[2]:
            wait_until(lambda: (b":", b"1") not in client.pipeline(questions), 10, "the end of the TTLs", 0.01)

    def compare_contents(self):
        """Of the database that is selected, by scans in small steps."""
        for kind in TYPES:
            ours, theirs = (scanned(client, ("SCAN",), ("TYPE", kind), 1) for client in self.clients[2])
            equal(ours, theirs, f"keys of the type {kind}")
            keys = [key.decode() for (_, key), in ours]
            read = {"string": ("GET",), "hash": ("HGETALL",), "set": ("SMEMBERS",), "zset": ("ZRANGE", 0, -1, "WITHSCORES"),
                    "list": ("LRANGE", 0, -1)}
            for first in range(0, len(keys), PIPELINE):
                self.compare([(name, key, *more) for key in keys[first:first + PIPELINE]
                              for name, *more in (read[kind], ("PEXPIRETIME",))])
            name = kind[0].upper() + "SCAN"
            for key in (key for key in keys if kind in ("hash", "set", "zset") and key.startswith("large")):
                ours, theirs = (scanned(client, (name, key), (), SCANS[name]) for client in self.clients[2])
                assert ours == theirs, f"{name} {key}: {shown(set(ours) ^ set(theirs))}"


def scanned(client, before, options, together):
    cursor, found = b"0", set()
    while True:
        _, ((_, cursor), items) = client.command(*before, cursor, "COUNT", 100, *options)
        found.update(in_order(items, together)[1])
        if cursor == b"0":
            return sorted(found)


def make_pipeline(source):
    commands = [("SELECT", int(source.chance(0.1)))]
    while len(commands) < PIPELINE:
        if source.chance(0.03):
            commands += [("MULTI",), *(source.next() for _ in range(source.dice.randint(1, 8))), ("EXEC",)]
        else:
            commands.append(source.next())
    return [*commands, ("SELECT", 0)]


def run_random(servers, count, seed):
    source = RandomCommands(seed)
    for done in range(PIPELINE, count + PIPELINE, PIPELINE):
        servers.compare(make_pipeline(source), source.pick((2, 3)))
        if done % COMMANDS_BETWEEN_KILLS == 0:
            servers.kill_node()
        elif done % COMMANDS_BETWEEN_EXPIRIES == 0:
            servers.expire_now(source.dice)
    for database in (1, 0):
        servers.compare([("SELECT", database)])
        servers.compare_contents()


def run_random_streams(servers, count, seed):
    source = RandomStreams(seed)
    for done in range(PIPELINE, count + PIPELINE, PIPELINE):
        servers.compare(make_pipeline(source), source.pick((2, 3)))
        if done % (COMMANDS_BETWEEN_KILLS // 4) == 0:
            servers.kill_node()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--commands", type=int, default=30_000)
    parser.add_argument("--stream-commands", type=int, default=15_000)
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    checks = Checks()
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "c"), 1, settings={"memory": "32MiB", "queues.allow_pops": [""]}) as cluster, \
            redis_server(pathlib.Path(folder, "r")) as (redis_port, _):
        checks.nodes = cluster.nodes
        servers = Servers(cluster.nodes[0], redis_port)
        with checks.case("extreme numbers and wrong arguments get the replies of Redis"):
            edges = [tuple(shlex.split(text)) for line in EDGES.strip().splitlines() for text in line.split(";")]
            for version in (2, 3):
                servers.compare(edges, version)
        with checks.case(f"{options.commands:,} random commands get the replies of Redis (--seed {options.seed})"):
            run_random(servers, options.commands, options.seed)
        with checks.case(f"so do {options.stream_commands:,} commands on streams"):
            run_random_streams(servers, options.stream_commands, options.seed)
        with checks.case("the tree is what the records say"):
            check_tree(cluster.nodes[0])
    checks.end()


main()
