"""Libraries that applications use with Redis, from PyPI: locks, a cache, and messages to the clients of two hosts.

    libraries.py        with the packages of requirements.txt; tools/dev test clients installs them
"""
import asyncio
import pathlib
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[3]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tests/e2e")]

import pottery  # noqa: E402
import redis  # noqa: E402
import socketio  # noqa: E402
from aiohttp import web  # noqa: E402
from channels_redis.pubsub import RedisPubSubChannelLayer  # noqa: E402
from checks import Checks, equal  # noqa: E402
from cluster import Cluster  # noqa: E402
from test_django import cache  # noqa: E402

PATIENCE = 10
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
    for _ in range(10 * PATIENCE):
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
        for _ in range(10 * PATIENCE):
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
            message = await asyncio.wait_for(reader.receive(name), PATIENCE)
    for layer in (ours, theirs):
        await layer.flush()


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
    checks.end()


if __name__ == "__main__":
    main()
