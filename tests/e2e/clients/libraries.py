"""Libraries that applications use with Redis, from PyPI: locks, a cache, messages to the clients of two hosts, and
counters, sessions and jobs that two hosts change during a partition.

    libraries.py        with the packages of requirements.txt; tools/dev test clients installs them
"""
import asyncio
import contextlib
import pathlib
import sys
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parents[3]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tests/e2e")]

import flask  # noqa: E402
import flask_limiter  # noqa: E402
import limits  # noqa: E402
import pottery  # noqa: E402
import redis  # noqa: E402
import rq.job  # noqa: E402
import rq.registry  # noqa: E402
import socketio  # noqa: E402
from aiohttp import web  # noqa: E402
from channels_redis.pubsub import RedisPubSubChannelLayer  # noqa: E402
from checks import Checks, equal  # noqa: E402
from cluster import Cluster  # noqa: E402
from test_django import cache  # noqa: E402

TIMEOUT = 10
checks = Checks()


def url_of(node):
    return f"redis://127.0.0.1:{node.redis_port}/0"


def locks(node):
    client = redis.Redis.from_url(url_of(node))
    with checks.case("redis-py: a lock is taken once, prolonged and released"):
        with client.lock("lock:a", timeout=5) as lock:
            assert not client.lock("lock:a", blocking=False).acquire()
            lock.extend(5)
        assert client.lock("lock:a", timeout=5, blocking=False).acquire()

    with checks.case("pottery: a Redlock is taken once, prolonged and released"):
        first, second = (pottery.Redlock(key="b", masters={client}, auto_release_time=5) for _ in range(2))
        assert first.acquire()
        assert not second.acquire(blocking=False)
        first.extend()
        first.release()
        assert second.acquire(blocking=False)
        second.release()


async def repeat_until(send, heard, what):
    """A message reaches who listens now, and a member learns of the first subscriber of another one a moment later."""
    for _ in range(10 * TIMEOUT):
        await send()
        if heard():
            return
        await asyncio.sleep(0.1)
    raise AssertionError(f"no message came: {what}")


class SocketServer:
    """A Socket.IO server beside a node, with one client."""

    def __init__(self, node):
        self.server = socketio.AsyncServer(client_manager=socketio.AsyncRedisManager(url_of(node)))
        self.client = socketio.AsyncClient()
        self.heard = []
        self.client.on("news", self.heard.append)
        self.server.on("connect", self.on_connect)

    async def on_connect(self, client, _):
        await self.server.enter_room(client, "readers")

    async def __aenter__(self):
        application = web.Application()
        self.server.attach(application)
        self.runner = web.AppRunner(application)
        await self.runner.setup()
        site = web.TCPSite(self.runner, "127.0.0.1", 0)
        await site.start()
        port = site._server.sockets[0].getsockname()[1]
        await self.client.connect(f"http://127.0.0.1:{port}", transports=["websocket"])
        return self

    async def __aexit__(self, *_):
        await self.client.disconnect()
        await self.runner.cleanup()


async def socket_io(here, there):
    async with SocketServer(here) as ours, SocketServer(there) as theirs:
        for sender, reader in ((ours, theirs), (theirs, ours)):
            await repeat_until(lambda: sender.server.emit("news", "first", room="readers"), lambda: reader.heard, "Socket.IO")
        await asyncio.sleep(1)
        for one in (ours, theirs):
            one.heard.clear()
        for number in range(100):
            await ours.server.emit("news", number, room="readers")
        outside = socketio.AsyncRedisManager(url_of(there), write_only=True)
        for _ in range(10 * TIMEOUT):
            if all(len(one.heard) == 100 for one in (ours, theirs)):
                break
            await asyncio.sleep(0.1)
        equal(ours.heard, list(range(100)))
        equal(theirs.heard, list(range(100)))
        await outside.emit("news", "outside", room="readers")
        await repeat_until(lambda: asyncio.sleep(0), lambda: "outside" in ours.heard and "outside" in theirs.heard,
                           "from a process without clients")


async def channels(here, there):
    ours, theirs = (RedisPubSubChannelLayer(hosts=[url_of(node)]) for node in (here, there))
    names = [await layer.new_channel() for layer in (ours, theirs)]
    for layer, name in zip((ours, theirs), names):
        await layer.group_add("readers", name)
    for sender, reader, name in ((ours, theirs, names[1]), (theirs, ours, names[0])):
        received = asyncio.create_task(reader.receive(name))
        await repeat_until(lambda: sender.group_send("readers", {"type": "news", "text": "first"}), received.done, "channels")
        equal(received.result(), {"type": "news", "text": "first"})
        await sender.send(name, {"type": "news", "text": "to one"})
        message = {}
        while message.get("text") != "to one":  # Before it come repetitions of the first one.
            message = await asyncio.wait_for(reader.receive(name), TIMEOUT)
    for layer in (ours, theirs):
        await layer.flush()


@contextlib.contextmanager
def partition(cluster):
    """The hosts hold the same before and after."""
    cluster.wait_equal()
    cluster.partition(*([node.name] for node in cluster.nodes))
    try:
        yield
    finally:
        cluster.heal()
    cluster.wait_linked().wait_equal()


def limited_site(node, strategy):
    """Returns a function that requests a page so many times, and returns how many of the requests were served."""
    application = flask.Flask(strategy)
    limiter = flask_limiter.Limiter(lambda: strategy, app=application, storage_uri=url_of(node), strategy=strategy)
    application.route("/")(limiter.limit("10 per day")(lambda: "page"))
    application.extensions["kept"] = limiter  # Its decorator refers to it only weakly.
    return lambda times: sum(application.test_client().get("/").status_code == 200 for _ in range(times))


def rate_limits(cluster):
    sites = [[limited_site(node, strategy) for node in cluster.nodes] for strategy in ("fixed-window", "sliding-window-counter", "moving-window")]
    # The sliding window counts its first request with SET. Two hosts that did so at once would lose one request.
    equal([ours(1) for ours, _ in sites], [1] * 3)
    with partition(cluster):
        equal([(ours(3), theirs(3)) for ours, theirs in sites], [(3, 3)] * 3)
    equal([ours(5) for ours, _ in sites], [3] * 3, "served of the ten that both hosts may serve together")
    cluster.wait_equal()
    equal([theirs(1) for _, theirs in sites], [0] * 3)


def cleared_limit(cluster):
    ours, theirs = (limits.strategies.FixedWindowRateLimiter(limits.storage.storage_from_string(url_of(node))) for node in cluster.nodes)
    rule = limits.parse("3 per hour")
    ours.hit(rule, "login")
    with partition(cluster):
        ours.clear(rule, "login")
        theirs.hit(rule, "login")
    for limiter in ours, theirs:
        window = limiter.get_window_stats(rule, "login")
        assert window.remaining == 2 and 3000 < window.reset_time - time.time() <= 3600, window


def cached_counter(cluster):
    from django.core.cache import caches
    ours, theirs = caches["default"], caches["there"]
    ours.set("visits", 10, timeout=600)
    with partition(cluster):
        equal((ours.incr("visits"), theirs.incr("visits", 5), theirs.decr("visits")), (11, 15, 14))
    for one in (ours, theirs):
        equal(one.get("visits"), 15)
        assert 0 < one.ttl("visits") <= 600


def spring_sessions(cluster):
    """The commands of Spring Session's RedisIndexedSessionRepository."""
    ours, theirs = (redis.Redis.from_url(url_of(node), decode_responses=True) for node in cluster.nodes)
    index = "spring:session:index:PRINCIPAL_NAME_INDEX_NAME:ada"

    def save(client, session, **changed):
        client.hset(f"spring:session:sessions:{session}", mapping=changed)
        client.sadd(index, session)
        client.append(f"spring:session:sessions:expires:{session}", "")
        client.pexpire(f"spring:session:sessions:expires:{session}", 1_800_000)
        client.pexpire(f"spring:session:sessions:{session}", 2_100_000)

    for session in ("shop", "left"):
        save(ours, session, lastAccessedTime=1)
    with partition(cluster):
        save(ours, "shop", lastAccessedTime=2, cart="apples")
        save(ours, "left", lastAccessedTime=2)
        save(ours, "guest", lastAccessedTime=2)
        ours.rename("spring:session:sessions:guest", "spring:session:sessions:known")  # At a login.
        ours.srem(index, "guest")
        ours.sadd(index, "known")
        time.sleep(0.01)  # The later write wins.
        save(theirs, "shop", lastAccessedTime=3, language="en")
        theirs.delete("spring:session:sessions:left")
        theirs.srem(index, "left")
    for client in (ours, theirs):
        equal(client.hgetall("spring:session:sessions:shop"), {"lastAccessedTime": "3", "cart": "apples", "language": "en"})
        equal(client.smembers(index), {"shop", "known"})
        equal(client.exists("spring:session:sessions:left", "spring:session:sessions:guest"), 0)
        assert all(0 < client.ttl(f"spring:session:sessions:{session}") <= 2100 for session in ("shop", "known"))


def rq_jobs(cluster):
    """Jobs are hashes, and registries sorted sets. The queues themselves need lists."""
    ours, theirs = (redis.Redis.from_url(url_of(node)) for node in cluster.nodes)
    job = rq.job.Job.create("math.sqrt", args=(9,), connection=ours, origin="default")
    job.save()
    with partition(cluster):
        job.meta["progress"] = 50
        job.save_meta()
        other = rq.job.Job.fetch(job.id, connection=theirs)
        other.set_status(rq.job.JobStatus.FINISHED)
        rq.registry.FinishedJobRegistry(connection=theirs).add(other, ttl=600)
    for client in (ours, theirs):
        found = rq.job.Job.fetch(job.id, connection=client)
        equal((found.args, found.meta, found.get_status()), ((9,), {"progress": 50}, rq.job.JobStatus.FINISHED))
        equal(rq.registry.FinishedJobRegistry(connection=client).get_job_ids(), [job.id])


def main():
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, \
            Cluster(pathlib.Path(folder, "c"), 2) as cluster:
        here, there = cluster.nodes
        locks(here)
        cache(checks, here, there)
        with checks.case("python-socketio: a message reaches the clients of both hosts, in order"):
            asyncio.run(socket_io(here, there))
        with checks.case("channels-redis: a group has members on both hosts"):
            asyncio.run(channels(here, there))
        with checks.case("Flask-Limiter: requests to both hosts count against one limit, also those during a partition"):
            rate_limits(cluster)
        with checks.case("limits: a window still ends if one host clears it while another one counts"):
            cleared_limit(cluster)
        with checks.case("django-redis: increments on both sides of a partition add up"):
            cached_counter(cluster)
        with checks.case("Spring Session's commands: attributes of both hosts are kept, and a logout holds"):
            spring_sessions(cluster)
        with checks.case("RQ: two hosts change different parts of a job"):
            rq_jobs(cluster)
    checks.end()


if __name__ == "__main__":
    main()
