"""What programs and operators bring along from Redis: Sentinel, Cluster, health checks, MONITOR, and scripts that list keys."""
import concurrent.futures
import pathlib
import sys
import tempfile
import threading

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))

import redis  # noqa: E402
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster  # noqa: E402
from resp import Connection  # noqa: E402

KEYS = "return redis.call('KEYS', ARGV[1])"
DELETE_BY_SCAN = """local cursor, deleted = '0', 0
repeat
  local page = redis.call('SCAN', cursor, 'MATCH', ARGV[1])
  for _, key in ipairs(page[2]) do deleted = deleted + redis.call('DEL', key) end
  cursor = page[1]
until cursor == '0'
return deleted"""
checks = Checks()


def answer_of(node, *words):
    with node.connect(60) as client:
        return str(client.pipeline([words])[0])


def answer_to_lines(node, lines):
    with Connection(node.redis_port) as client:
        client.socket.sendall(lines)
        return client.reader.read()


def failover(node):
    with checks.case("a client of Sentinel finds the node, under its name only"):
        sentinel = redis.Sentinel([("127.0.0.1", node.redis_port)])
        equal(sentinel.discover_master("shop"), ("127.0.0.1", node.redis_port))
        sentinel.master_for("shop").set("k", "v")
        equal(sentinel.slave_for("shop").get("k"), b"v")
        equal(node.redis("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "other"), None)
    with checks.case("a client of Cluster finds all slots on the node"):
        client = redis.RedisCluster("127.0.0.1", node.redis_port)
        for key in "k", "{user}:1", "{}x", "a{b", "ü":
            client.set(key, "w")
            equal(node.redis("CLUSTER", "KEYSLOT", key), client.keyslot(key))


def operators(node):
    with checks.case("without their settings, SENTINEL and CLUSTER fail as on a single Redis"):
        contains(answer_of(node, "SENTINEL", "MASTERS"), "ERR unknown command 'SENTINEL'")
        equal(answer_of(node, "CLUSTER", "SLOTS"), "ERR This instance has cluster support disabled")
        equal(node.redis("ROLE"), [b"master", 0, []])
    with checks.case("doctor names refused commands, but no probes, until its advice is followed"):
        answer_of(node, "PFADD", "k", "v")
        answer_of(node, "pasted-password")
        answer_of(node, "EVAL", "redis.pcall('pfadd', 'k', 'v')", 0)
        contains(node.cli("doctor").stdout, "in the last hour: pfadd (2 times), unknown commands (1 time)\n", "starling redis CONFIG RESETSTAT")
        contains(node.cli("redis", "pfadd").stderr, "does not have this data type")
        node.cli("redis", "CONFIG", "RESETSTAT", check=True)
        assert "pfadd" not in node.cli("doctor").stdout
    with checks.case("the plain lines of a health check run, and no line of another protocol does"):
        contains(answer_to_lines(node, b"PING\r\nINFO replication\r\nQUIT\r\n").decode(), "+PONG", "role:master", "+OK")
        for first in b"SET /foreign HTTP/1.1", b"POST / HTTP/1.1", b"GET / RTSP/1.0", b"EHLO host", b"SET foreign \x01", b"PROXY UNKNOWN":
            assert answer_to_lines(node, first + b"\r\nSET foreign 1\r\n").startswith(b"-ERR")
        equal(node.redis("KEYS", "*foreign"), [])
    with checks.case("MONITOR shows commands in order, those of scripts once, and no secret"), node.connect() as monitor, node.connect() as client:
        monitor.command("MONITOR")
        client.pipeline([("AUTH", "default", "secret"), ("STARLING", "JOIN", "secret"), ("SELECT", 3), ("SET", "k", b'"\n\xff'),
                         ("EVAL", KEYS, 0, "k"), ("ECHO", "x" * 5000)])
        lines = [monitor.receive() for _ in range(6)]
        equal([line.split("] ", 1)[1] for line in lines],
              ['"AUTH" "(redacted)" "(redacted)"', '"SELECT" "3"', r'"SET" "k" "\"\n\xff"', f'"EVAL" "{KEYS}" "0" "k"', '"KEYS" "k"',
               f'"ECHO" "{"x" * 1024}... (5000 bytes)"'])
        contains(lines[4], "[3 lua]")


def move_token(node, is_over):
    """Each new name lies before the last one, and far from it."""
    with node.connect(60) as client:
        place = 0
        while not is_over.is_set():
            former, place = place, (place - 7001) % 60_000
            client.command("RENAME", f"many:{former:05}:token", f"many:{place:05}:token")


def scripts(node):
    with node.connect(120) as client:
        for first in range(0, 60_000, 1000):
            client.command("MSET", *(word for number in range(first, first + 1000) for word in (f"many:{number:05}", 1)))
    node.stop()
    with node.start().wait_ready().connect(120) as client:
        with checks.case("KEYS in a script sees all types, and the script's own changes"):
            client.pipeline([("SET", "s:gone", 1), ("HSET", "s:hash", "f", 1), ("INCR", "s:counter"), ("SET", "s:expired", 1, "PXAT", 1)])
            script = "redis.call('DEL', 's:gone'); redis.call('SADD', 's:set', 1); redis.call('SET', 's:new', 1);" + KEYS
            equal(client.command("EVAL", script, 0, "s:*"), [b"s:counter", b"s:hash", b"s:new", b"s:set"])
        with checks.case("a script that lists too many keys changes nothing"):
            contains(answer_of(node, "EVAL", "redis.call('DEL', 's:new');" + KEYS, 0, "*"), "one SCAN step per script")
            equal(client.command("EXISTS", "s:new"), 1)
        with checks.case("a script deletes thousands of keys from the disk by SCAN"):
            equal(client.command("EVAL", DELETE_BY_SCAN, 0, "many:*0"), 6000)
        with checks.case("one SCAN step per script reaches all keys"):
            cursor, found = 0, 0
            while cursor != b"0":
                cursor, keys = client.command("EVAL_RO", "return redis.call('SCAN', ARGV[1], 'MATCH', 'many:*', 'COUNT', 1000)", 0, cursor)
                found += len(keys)
            equal(found, 54_000)
        with checks.case("scripts that list and read large values do not push each other back"), concurrent.futures.ThreadPoolExecutor() as pool:
            client.pipeline([("SET", f"large:{number}", "x" * 900_000) for number in range(8)])
            script = "local n = 0; for _, key in ipairs(redis.call('KEYS', 'large:*')) do n = n + #redis.call('GET', key) end; return n"
            for _ in range(5):
                equal(list(pool.map(lambda _: answer_of(node, "EVAL", script, 0), range(3))), [str(8 * 900_000)] * 3)
        with checks.case("a script finds a key exactly once, although it is renamed all the time"), concurrent.futures.ThreadPoolExecutor() as pool:
            client.command("SET", "many:00000:token", 1)
            mover = pool.submit(move_token, node, is_over := threading.Event())
            try:
                equal([len(client.command("EVAL", KEYS, 0, "*:token")) for _ in range(5)], [1] * 5)
            finally:
                is_over.set()
            mover.result()


with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
    with Cluster(pathlib.Path(scratch, "failover"), 1, {"resp.sentinel_name": "shop", "resp.answer_cluster": True}) as cluster:
        failover(cluster.nodes[0])
    with Cluster(pathlib.Path(scratch, "plain"), 1) as cluster:
        checks.nodes = cluster.nodes
        operators(cluster.nodes[0])
        scripts(cluster.nodes[0])
checks.end()
