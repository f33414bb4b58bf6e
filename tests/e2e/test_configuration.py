"""`watch --exec` and STARLING AWAIT never apply half of a release. Follows the manual's page "Distribute configuration"."""
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))

from checks import AMPLE_MEMORY, Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from procedures import code_of  # noqa: E402

checks = Checks()


@contextlib.contextmanager
def running(node, script):
    """Yields the process, and a function that returns its output so far."""
    environment = {"STARLING_ADDR": str(node.socket_path), "PATH": f"{node.cluster.bin_folder}:{os.environ['PATH']}"}
    with tempfile.NamedTemporaryFile() as output:
        process = subprocess.Popen(["sh", "-ec", script], cwd=node.folder, env=os.environ | environment,
                                   stdout=output, stderr=output, start_new_session=True)
        try:
            yield process, pathlib.Path(output.name).read_text
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()


def follow(node, heading, placeholders):
    with running(node, code_of("configuration.md", heading, placeholders=placeholders)) as (process, output):
        equal(process.wait(), 0, output())


def publish(node, number):
    follow(node, "Publish a release", {"42": number, "8080": 8000 + number})


def applying(node):
    return running(node, code_of("configuration.md", "Apply it on every host", placeholders={"systemctl reload nginx": "cat upstream.conf"}))


def expect(output, text):
    wait_until(lambda: text in output(), 90, lambda: f"{text!r} in {output()!r}")


def wait_for_value(node, key, value):
    wait_until(lambda: node.redis("GET", key) == value, 60, f"{key} on {node.name}")


def await_reply(node, prefix, timeout_ms):
    done = node.cli("redis", "starling", "await", prefix, timeout_ms)
    return done.stdout + done.stderr


def restart(node):
    node.kill()
    node.start().wait_ready()


def deliver_half(office, peer):
    """The peer refuses the first key of release 3 and takes the later writes. The office dies before a repair."""
    peer.cli("node", "freeze", check=True)
    refused = peer.status()["counters"]["rumours_refused"]
    office.redis("MSET", "release:3:port", 8003, "release:3:upstream", "10.0.0.7")
    wait_until(lambda: peer.status()["counters"]["rumours_refused"] >= refused + 2, 60, "refused writes")
    peer.cli("node", "thaw", check=True)
    office.redis("EVAL", "redis.call('HDEL', 'flags', 'old') redis.call('DEL', 'paused') redis.call('SET', 'cfg:current', 3)", 0)
    wait_for_value(peer, "cfg:current", b"3")
    office.kill()
    return peer.redis("GET", "release:3:port") is None


def releases(office, peer, shop):
    follow(office, "Keep a shop's defaults from winning", {"office": office.name})
    with checks.case("a connected shop applies a release"), applying(shop) as (_, output):
        publish(office, 1)
        expect(output, ":8001;")

    with checks.case("the office's setting wins over the later default of an offline shop"):
        wait_until(lambda: all("prefer" in node.cli("conflicts", "rules", "list").stdout for node in (office, peer, shop)), 60, "the rule")
        shop.cli("node", "freeze", check=True)
        office.redis("SET", "cfg:currency", "CHF")
        shop.redis("SET", "cfg:currency", "EUR")
        shop.cli("node", "thaw", check=True)
        office.cluster.wait_equal()
        equal({node.redis("GET", "cfg:currency") for node in (office, peer, shop)}, {b"CHF"})

    with checks.case("a host starts, publishes, waits for its peers and is switched off"):
        office.redis("EVAL", "for i = 1, 30 do redis.call('XADD', 'log', 'MAXLEN', 10, '*', 'n', i) end", 0)
        office.cluster.wait_equal()
        office.stop()
        office.start().wait_ready()
        with office.connect(60) as client:
            equal(client.pipeline([("SET", "prices", 1), ("WAIT", 2, 0)])[1], 2)
        office.kill()
        contains(await_reply(shop, "prices", 10_000), "OK")

    with checks.case("a new shop goes offline as soon as it is ready"), contextlib.ExitStack() as cleanup:
        new = office.cluster.add().start()
        cleanup.callback(office.cluster.nodes.remove, new)
        cleanup.callback(new.kill)
        new.wait_ready()
        new.cli("join", peer.invitation(), check=True)
        new.wait_ready()
        equal(new.redis("XLEN", "log"), 10)
        for node in new, peer, shop:
            node.kill()
        restart(new)
        contains(await_reply(new, "cfg:", 10_000), "OK")
    for node in office, peer, shop:
        restart(node)
    office.cluster.wait_equal()

    with checks.case("a restarted peer proves a release whose writer is off"), applying(shop) as (_, output):
        expect(output, ":8001;")
        shop.kill()
        publish(office, 2)
        wait_for_value(peer, "cfg:current", b"2")
        contains(await_reply(peer, "cfg:", 60_000), "OK")
        office.kill()
        restart(peer)
        restart(shop)
        expect(output, ":8002;")

    with checks.case("a shop that restarts offline applies its complete release"):
        peer.kill()
        restart(shop)
        with applying(shop) as (_, output):
            expect(output, ":8002;")
        shop.cli("backup", "create", shop.folder / "backup", check=True)
        shop.kill()

    with checks.case("a peer with half of a release proves nothing, nor does a restart"):
        restart(peer)
        while True:  # On a very slow machine, a repair may come first.
            restart(office)
            office.redis("DEL", "release:3:port", "cfg:current")
            office.redis("HSET", "flags", "old", 1, "new", 1)
            office.redis("SET", "paused", 1)
            office.cluster.wait_equal([office.name, peer.name])
            if deliver_half(office, peer):
                break
        restart(shop)
        office.cluster.wait_equal([peer.name, shop.name])
        restart(shop)
        for key in "cfg:current", "flags", "paused":
            wait_until(lambda: f"{office.name} made before it changed '{key}'" in await_reply(shop, key, 200), 30, f"a timeout for {key}")
        contains(await_reply(shop, "release:2:", 60_000), "OK")
        with running(shop, "starling watch cfg:current --initial --no-wait --exec 'echo applied'") as (_, output):
            expect(output, "applied")

    with checks.case("watch says that it waits, until another host publishes a release"):
        peer.cli("cluster", "forget", office.name, "--expel", "--yes", check=True)
        with running(shop, "starling watch cfg:current --initial --exec 'cat $STARLING_CHANGES'") as (_, output):
            expect(output, "waiting to run the command")
            publish(peer, 4)
            expect(output, '"4"')
            assert '"3"' not in output(), output()

    with checks.case("a cluster that begins from a backup applies its release"):
        shop.cluster.stop()
        shutil.rmtree(shop.folder / "data")
        shop.cli("backup", "restore", shop.folder / "backup", "--config", shop.config_path, check=True)
        shop.start()
        wait_until(lambda: shop.cli("node", "adopt", "--yes").returncode == 0, 60, "adopt", 0.2)
        with applying(shop) as (_, output):
            expect(output, ":8002;")


with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(folder, 3, AMPLE_MEMORY) as cluster:
    releases(*cluster.nodes)
checks.end()
