"""Applications hear of changes on every host: publish and subscribe, events of keys, and `starling watch`. Locks of redis-py
are taken and released.

    test_messages.py
"""
import json
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time

import redis

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from cluster import Cluster, wait_until  # noqa: E402
from timing import stretched, timed  # noqa: E402


def next_message(listener, timeout=10):
    end = time.monotonic() + stretched(timeout)
    while time.monotonic() < end:
        message = listener.get_message(ignore_subscribe_messages=True, timeout=0.1)
        if message:
            return message
    raise AssertionError("no message came")


def listen(here, there, channel):
    """A subscriber on another host. Its own host tells the others of it a moment later, so "first" comes once or more."""
    listener = there.pubsub()
    listener.subscribe(channel)
    wait_until(lambda: here.publish(channel, "first") is not None and listener.get_message(timeout=0.1, ignore_subscribe_messages=True),
               10, "the first message")
    return listener


def check_lock(client):
    lock = client.lock("lock", blocking=False)
    assert lock.acquire()
    assert not client.lock("lock", blocking=False).acquire(), "two clients have one lock"
    lock.release()
    with client.lock("lock", timeout=300) as again:
        again.extend(5)
    assert client.get("lock") is None


def check_publish(here, there):
    """A message reaches subscribers on another host, in order."""
    listener = listen(here, there, "news")
    for number in range(100):
        here.publish("news", number)
    texts = []
    while not texts or texts[-1] != b"99":
        texts.append(next_message(listener)["data"])
    assert [text for text in texts if text != b"first"] == [b"%d" % number for number in range(100)], texts
    # Messages whose arrival was not confirmed yet are no reason to drop a large one.
    for _ in range(200):
        here.publish("news", b"x" * 1000)
    here.publish("news", b"y" * 900_000)
    while not next_message(listener)["data"].startswith(b"y"):
        pass


def check_unheard(here):
    """A large message that nobody hears on the publisher's host does not hold up the publisher."""
    publisher = redis.Redis(port=here.redis_port, socket_timeout=10)
    assert publisher.publish("unheard", b"x" * 1_048_500) == 0
    assert publisher.ping()


def check_order(here, there):
    """Whoever hears that a key was written reads what was written."""
    listener = listen(here, there, "written")
    for number in range(200):
        here.set("counted", number)
        here.publish("written", number)
        text = next_message(listener)["data"]
        while text == b"first":
            text = next_message(listener)["data"]
        assert int(there.get("counted")) >= int(text), f"{there.get('counted')} after the message {text}"


def check_events(here, there):
    """A change is told on every host once the data is there, and so is the end of a key that is older than the listener."""
    for seconds in (2, 8, 32, 128):  # The key must outlive the start of the listener.
        here.set("cfg:old", seconds, ex=seconds)
        wait_until(lambda: there.get("cfg:old") == here.get("cfg:old"), 10, "the key on the other host")
        listener = there.pubsub()
        listener.psubscribe("__keyspace@0__:cfg:*")
        assert listener.get_message(timeout=stretched(5))["type"] == "psubscribe"
        if there.exists("cfg:old"):
            break
        listener.close()
    message = next_message(listener)
    assert (message["channel"], message["data"]) == (b"__keyspace@0__:cfg:old", b"expired"), message
    assert there.get("cfg:old") is None
    here.set("cfg:a", "1")
    message = next_message(listener)
    assert (message["channel"], message["data"]) == (b"__keyspace@0__:cfg:a", b"set"), message
    assert there.get("cfg:a") == b"1"
    here.delete("cfg:a")
    assert next_message(listener)["data"] == b"del"


def check_watch(cluster, folder):
    """`starling watch --exec` runs once for a burst, again after a failure, and misses nothing while its node is down."""
    here, there = (redis.Redis(port=cluster[name].redis_port) for name in ("edge-a", "edge-b"))
    seen, fails = folder / "seen", folder / "fails"
    fails.touch()
    here.set("app:0", "0")
    watch = subprocess.Popen(
        [cluster.binary("starling"), "--addr", cluster["edge-b"].socket_path, "watch", "app:", "--initial", "--state", folder / "state",
         "--exec", f"test ! -e {fails} && {cluster.binary('starling')} status > /dev/null && cat $STARLING_CHANGES >> {seen} && echo >> {seen}"],
        stderr=subprocess.DEVNULL)
    try:
        def runs():
            text = seen.read_text() if seen.exists() else ""
            # A run that overlaps a restart is repeated without changes. The last one may still be writing.
            return [[json.loads(line) for line in part.strip().splitlines()] for part in text.split("\n\n")[:-1] if part.strip()]

        time.sleep(1)
        assert not runs(), "a failed command counts as done"
        for state, reason in ((folder / "state", "another starling watch is using"), (folder / "none/state", "No such file")):
            refused = cluster["edge-b"].cli("watch", "app:", "--state", state, "--exec", "true", timeout=10)
            assert refused.returncode == 2 and reason in refused.stderr, refused
        fails.unlink()
        wait_until(lambda: len(runs()) == 1, 10, "the command runs again")
        pipeline = here.pipeline(transaction=False)
        for number in range(300):
            pipeline.set(f"app:{number}", "new")
        pipeline.execute()
        newest = lambda: {row["key"]: row.get("value") for run in runs() for row in run}  # noqa: E731
        wait_until(lambda: len(newest()) == 300 and set(newest().values()) == {"new"}, 15, lambda: f"{len(newest())} keys")
        timed(len(runs()) < 30, f"{len(runs())} runs for one burst")
        cluster["edge-b"].stop()
        here.set("app:down", "1")
        here.delete("app:7")
        cluster["edge-b"].start().wait_ready()
        wait_until(lambda: newest().get("app:down") == "1" and newest()["app:7"] is None, 20, "what changed meanwhile")
        assert there.get("app:7") is None
        here.set("app:brief", "1")
        wait_until(lambda: newest().get("app:brief") == "1", 10, "a new key")
        here.pexpire("app:brief", 1500)
        wait_until(lambda: newest().get("app:brief", "") is None, 10, "the end of a key")
    finally:
        watch.kill()
        watch.wait()


def check_interrupted_watch(cluster, folder):
    """What a command was told before it was interrupted may be in force. So it is told what came after that, even if the key
    is as it was at first. And the command ends before the watcher does."""
    node = cluster["edge-a"]
    seen, state = folder / "told", folder / "told.state"

    def watch(behind):
        return subprocess.Popen([cluster.binary("starling"), "--addr", node.socket_path, "watch", "back:", "--state", state,
                                 "--exec", f"cat $STARLING_CHANGES >> {seen}; {behind}"], stderr=subprocess.DEVNULL,
                                preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_IGN))

    def last():
        lines = seen.read_text().splitlines() if seen.exists() else []
        return json.loads(lines[-1]).get("value") if lines else None

    node.redis("SET", "back:key", "first")
    running = watch(f"trap 'sleep 0.5; touch {folder}/ended; exit' TERM; touch {folder}/trapped; sleep 60 & wait")
    wait_until(state.exists, 10, "the watcher has begun")
    running.send_signal(signal.SIGHUP)  # Ignored, as after nohup.
    node.redis("SET", "back:key", "second")
    wait_until(lambda: last() == "second" and (folder / "trapped").exists(), 10, "the command runs")
    running.terminate()
    assert running.wait(10) == -signal.SIGTERM
    assert (folder / "ended").exists(), "the command was left behind"
    node.redis("SET", "back:key", "first")
    running = watch("true")
    try:
        wait_until(lambda: last() == "first", 10, "the command learns that the key is as before")
    finally:
        running.terminate()
        running.wait()


def check_restart_during_a_run(cluster, folder):
    """The command may read a value that comes and goes while the watcher hears nothing."""
    node = cluster["edge-a"]
    runs, go = folder / "runs", folder / "go"
    node.redis("SET", "unheard:key", "first")
    watch = subprocess.Popen([cluster.binary("starling"), "--addr", node.socket_path, "watch", "unheard:", "--initial", "--exec",
                              f"echo run >> {runs}; until test -e {go}; do sleep 0.1; done"], stderr=subprocess.DEVNULL)
    try:
        wait_until(runs.exists, 10, "the command runs")
        node.stop()
        node.start().wait_ready()
        go.touch()
        wait_until(lambda: runs.read_text().count("run") == 2, 20, "the command runs again")
    finally:
        watch.terminate()
        watch.wait()


def check_new_disk(cluster, folder):
    """A node with a new disk has no keys yet. Nobody has deleted them."""
    here, there = cluster["edge-a"], cluster["edge-b"]
    for number in range(100):
        here.redis("SET", f"disk:{number}", number)
    cluster.wait_equal()
    seen = folder / "disk"
    watch = subprocess.Popen([cluster.binary("starling"), "--addr", there.socket_path, "watch", "disk:", "--exec",
                              f"cat $STARLING_CHANGES >> {seen}"], stderr=subprocess.DEVNULL)
    try:
        wait_until(lambda: here.redis("SET", "disk:0", time.time()) and seen.exists(), 10, "the watcher works", interval=0.3)
        there.stop()
        shutil.rmtree(there.folder / "data")
        (there.folder / "data").mkdir()
        there.start().wait_ready()
        time.sleep(3)  # It has not joined yet. Nothing must happen.
        there.cli("join", here.cli("invite", check=True).stdout.split()[0], check=True)
        here.redis("SET", "disk:1", "changed")
        wait_until(lambda: "disk:1" in seen.read_text(), 40, "the watcher goes on")
        assert "deleted" not in seen.read_text(), seen.read_text()
    finally:
        watch.terminate()
        watch.wait()


def check_late_delete(cluster, here, there):
    """A key that survives the delete of another host must not end with the event "del"."""
    here.hset("survivor", "old", 1)
    cluster.wait_equal()
    cluster["edge-b"].cli("node", "freeze", check=True)
    there.delete("survivor")
    deleted = time.time()
    wait_until(lambda: time.time() > deleted + 0.6, 10, "stamps that are later on both hosts")
    here.hset("survivor", "new", 1)
    with here.pubsub() as listener:
        listener.subscribe("__keyspace@0__:survivor")
        listener.get_message(timeout=60)
        cluster["edge-b"].cli("node", "thaw", check=True)
        events = [next_message(listener, 30)["data"] for _ in range(2)]
    assert events == [b"del", b"hset"], events


def check_expiry_in_transit(cluster, here, there):
    """Every key is reported as expired, even if its TTL runs out on the way to the other host."""
    keys = {b"transit:%d" % number for number in range(2000)}
    here.mset(dict.fromkeys(keys, "text"))
    cluster.wait_equal()
    with there.pubsub() as listener:
        listener.subscribe("__keyevent@0__:expired")
        listener.get_message(timeout=60)
        for key in keys:
            here.pexpire(key, 1)
        while keys:
            keys.discard(next_message(listener, 30)["data"])


def check_late_changes_of_expired_keys(cluster, here, there):
    """A hash that comes back generates a write event, and a write to a hash that stays expired is followed by "del"."""
    keys = ("late:revived", "late:gone")
    for key in keys:
        here.hset(key, "old", 1)
    cluster.wait_equal()
    cluster["edge-b"].cli("node", "freeze", check=True)
    with here.pubsub() as revived, here.pubsub() as gone:
        def read_until(listener, event):
            while next_message(listener, 30)["data"] != event:
                pass

        for key, listener in zip(keys, (revived, gone)):
            listener.subscribe(f"__keyspace@0__:{key}")
            listener.get_message(timeout=60)
            here.pexpire(key, 600)
            read_until(listener, b"expired")
        there.expire("late:revived", 3600)
        there.hset("late:gone", "new", 1)
        cluster["edge-b"].cli("node", "thaw", check=True)
        read_until(revived, b"hset")
        read_until(gone, b"hset")
        read_until(gone, b"del")
    assert [here.exists(key) for key in keys] == [1, 0]


def main():
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        with Cluster(folder / "c", 2) as cluster:
            here, there = (redis.Redis(port=cluster[name].redis_port) for name in ("edge-a", "edge-b"))
            check_lock(here)
            check_publish(here, there)
            check_unheard(cluster["edge-a"])
            check_order(here, there)
            check_events(here, there)
            check_late_delete(cluster, here, there)
            check_expiry_in_transit(cluster, here, there)
            check_late_changes_of_expired_keys(cluster, here, there)
            check_watch(cluster, folder)
            check_interrupted_watch(cluster, folder)
            check_new_disk(cluster, folder)
            check_restart_during_a_run(cluster, folder)


if __name__ == "__main__":
    main()
