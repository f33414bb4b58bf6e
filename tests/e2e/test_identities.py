"""Nodes that authenticate each other: hosts join by invitation, strangers and forgotten members are refused, and nothing
travels in clear."""
import contextlib
import pathlib
import shutil
import subprocess
import sys
import tempfile
import threading
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from capture import Capture  # noqa: E402
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, copy_unnoticed, wait_until  # noqa: E402
from firewall import iptables  # noqa: E402
from resp import ReplyError  # noqa: E402
from timing import timed  # noqa: E402

checks = Checks()


def invitation(node, *words):
    return node.cli("invite", *words, check=True).stdout.split()[0]


def refused_join(node, line, *parts):
    done = node.cli("join", line)
    equal(done.returncode, 2, done.stdout)
    contains(done.stderr, *parts)


def joins(a, b, c):
    with checks.case("a host joins with one command, within 10 s, and the line works once"):
        a.start().wait_ready()
        b.start().wait_ready()
        line = invitation(a)
        began = time.monotonic()
        a.redis("SET", "greeting", "just before")
        contains(b.cli("join", line, check=True).stdout, "edge-b is now in a cluster with 1 other node and is in sync")
        equal(b.redis("GET", "greeting"), b"just before")
        timed(time.monotonic() - began < 10, "joining took more than 10 s")
        a.redis("SET", "greeting", "hello")
        wait_until(lambda: b.redis("GET", "greeting") == b"hello", 10, "the key on the new member")
        equal(a.members()["edge-b"]["key_exchange"], "X25519MLKEM768")
        c.start().wait_ready()
        refused_join(c, line, "the invitation has already been used")
    with checks.case("damaged, expired and foreign invitations are refused by name"):
        refused_join(c, line[:-1], "copy the whole line")
        short = invitation(a, "--valid", "1s")
        time.sleep(1.1)  # It expires by the clock.
        refused_join(c, short, "has expired")
        contains(b.cli("join", invitation(a), check=True).stdout, "is a member of that cluster already")
        host, _, port = line.rpartition("@")[2].rpartition(":")
        refused_join(c, "s1" + "A" * 10 + f"@{host}:{port}", "copy the whole line")
    with checks.case("a configured invitation that is refused stops the daemon with exit code 78"):
        c.stop()
        c.start(peers__join=short)
        wait_until(lambda: not c.is_running(), 20, "the exit")
        equal(c.exit_code(), 78, c.log_tail())
        contains(c.log(), "[peers] join: ", "has expired")
    with checks.case("a host joins by its configuration, and a restart does not join again"):
        c.start(peers__join=invitation(a)).wait_ready()
        wait_until(lambda: c.redis("GET", "greeting") == b"hello", 20, "the key on the third member")
        identity = c.status()["id"]
        c.stop()
        c.start().wait_ready()
        equal(c.status()["id"], identity)
        wait_until(lambda: len([m for m in b.members().values() if m["linked"]]) == 2, 20, "a link to both others")


def nothing_in_clear(a, b):
    with checks.case("no key, value or name of a node passes the network in clear"):
        with Capture(b"clandestine", b"confidential", b"edge-a", b"edge-b") as capture:
            def write_one():
                key = f"clandestine:{time.monotonic_ns()}"
                a.redis("SET", key, "confidential")
                wait_until(lambda: b.redis("GET", key), 10, "the key on the other node")

            wait_until(lambda: write_one() or capture.packets > 100, 60, "100 captured packets")
            time.sleep(2)  # Heartbeats and probes, too.
        equal(dict(capture.found), {}, "words in clear")


def strangers(a):
    def handshake(*options):
        return subprocess.run(["openssl", "s_client", "-connect", a.peer_address, "-ign_eof", *options],
                              stdin=subprocess.DEVNULL, text=True, capture_output=True, timeout=20)

    with checks.case("TLS 1.2, a classical key exchange, and a client without a key are refused"):
        contains(handshake("-tls1_2").stderr, "alert protocol version")
        contains(handshake("-groups", "X25519").stderr, "handshake failure")
        hybrid = handshake("-groups", "X25519MLKEM768", "-enable_server_rpk")
        contains(hybrid.stdout + hybrid.stderr, "mldsa65")
        wait_until(lambda: a.metrics()['starling_foreign_frames_total{reason="tls"}'] >= 3, 10, "the counter")


def rotation(a, b, c):
    with checks.case("all keys are changed twice, under load and with partitions: no connection breaks, no write is lost"):
        ids = {node.name: node.status()["id"] for node in (a, b, c)}
        is_over, written, errors = threading.Event(), {}, []

        def write(node):
            try:
                with node.connect() as connection:  # One connection for the whole time.
                    number = 0
                    while not is_over.wait(0.005):
                        connection.command("SET", f"rotation:{node.name}:{number}", number)
                        number += 1
                        written[node.name] = number
            except Exception as error:  # Reported by the main thread.
                errors.append(f"{node.name}: {error!r}")

        writers = [threading.Thread(target=write, args=[node]) for node in (a, b, c)]
        for writer in writers:
            writer.start()
        for away, *others in ((a, b, c), (b, c, a), (c, a, b)):
            cluster.partition([away.name], [node.name for node in others])
            for node in (away, others[0]):  # While they cannot tell each other.
                contains(node.cli("node", "rotate-key", check=True).stdout, "has a new key")
            time.sleep(0.5)  # Some load during the partition.
            cluster.heal()
            cluster.wait_linked()
        is_over.set()
        for writer in writers:
            writer.join()
        equal(errors, [])
        cluster.wait_equal()
        for node in (a, b, c):
            equal(node.status()["id"], ids[node.name])
            for name, count in written.items():
                keys = [f"rotation:{name}:{number}" for number in range(count)]
                lost = [key for at in range(0, count, 1000)
                        for key, value in zip(keys[at:at + 1000], node.redis("MGET", *keys[at:at + 1000])) if value is None]
                equal(lost, [], f"lost on {node.name}, of {count} writes")
    with checks.case("a node that has changed its key while it was cut off, and then restarted, is accepted"):
        cluster.partition(["edge-b"], ["edge-a", "edge-c"])
        b.cli("node", "rotate-key", check=True)
        b.stop()
        b.start().wait_ready()
        cluster.heal()
        cluster.wait_linked()


def clean_stop(a, b, c):
    with checks.case("a node that was stopped while all others changed their keys is linked again"):
        b.stop()
        for node in (a, c):
            node.cli("node", "rotate-key", check=True)
        b.start().wait_ready()
        cluster.wait_linked(timeout=20)
    with checks.case("a node refuses its own invitation"):
        refused_join(a, invitation(a), "this node created that invitation")


def late_members(a, b, c):
    first_id = a.status()["id"]
    with checks.case("a node keeps its id if it changes its key during a handshake"):
        rule = f"INPUT -s {a.address} -d {c.address} -p tcp -m length --length 200:65535 -j DROP".split()
        c.stop()
        iptables("-I", *rule)
        try:
            c.start().wait_ready()
            a.cluster.wait_linked([b.name, c.name])
            a.cli("node", "rotate-key", check=True)
            b.cli("check", "--all", "--within", "60s", check=True)
        finally:
            iptables("-D", *rule)
        a.cluster.wait_linked()
        equal(a.status()["id"], first_id)
    with checks.case("a node keeps its id if a member has missed more of its keys than it can vouch for"):
        c.stop()
        for _ in range(5):
            a.cli("node", "rotate-key", check=True)
            a.cli("check", "--within", "60s", check=True)
        b.stop()
        c.start().wait_ready()
        wait_until(lambda: "it does not know this node's key yet" in a.cli("doctor").stdout, 60, "the refusal", 0.5)
        c.cli("join", "--keep-data", "--yes", invitation(a), check=True)
        b.start().wait_ready()
        a.cluster.wait_linked()
        equal(a.status()["id"], first_id)


def stolen(a, b, c):
    with checks.case("once a node has changed its key, a copy of its old directory is refused by all members"):
        data, copy, real = (c.folder / name for name in ("data", "copy", "real"))
        c.stop()
        copy_unnoticed(data, copy)
        c.start().wait_ready()
        c.cli("node", "rotate-key", check=True)
        c.stop()
        c.start().wait_ready()
        cluster.wait_linked()  # So the others have seen the new key.
        old_id = c.status()["id"]
        c.stop()
        a.redis("SET", "written:later", "1")
        data.rename(real)
        copy.rename(data)
        c.start().wait_ready()

        def is_refused():
            with contextlib.suppress(OSError):  # It restarts under a new id, for which the old key does not vouch.
                status = c.status()
                return status["id"] != old_id and len(status["refused_peers"]) >= 2

        wait_until(is_refused, 30, "the refusals")
        equal(c.redis("GET", "written:later"), None)
        c.stop()
        shutil.rmtree(data)
        real.rename(data)
        c.start().wait_ready()
        cluster.wait_linked()


def forgotten(a, b, c):
    with checks.case("forget ends all links within 5 s, and new ones are refused, also after a restart"):
        began = time.monotonic()
        c.redis("SET", "at work", "1")  # Without a write since its last shutdown, it would become read-only.
        a.cli("cluster", "forget", "edge-c", "--expel", "--yes", check=True)
        wait_until(lambda: not any(m["linked"] for m in c.members().values()), 5, "the end of every link of edge-c")
        timed(time.monotonic() - began < 5, "links lasted more than 5 s")
        wait_until(lambda: any("was forgotten" in peer["reason"] for peer in c.status()["refused_peers"]), 20,
                   "the reason on edge-c")
        c.stop()
        c.start().wait_running()
        b.redis("SET", "later", "1")
        wait_until(lambda: any("was forgotten" in peer["reason"] for peer in c.status()["refused_peers"]), 20,
                   "the reason after a restart")
        equal(c.redis("GET", "later"), None)
    with checks.case("a forgotten host returns with a new invitation, and keeps what it wrote meanwhile"):
        c.redis("SET", "written:alone", "1")
        refused_join(c, invitation(b), "--keep-data")
        c.cli("join", invitation(b), "--keep-data", check=True)
        wait_until(lambda: c.redis("GET", "later") == b"1", 20, "what the others wrote")
        wait_until(lambda: a.redis("GET", "written:alone") == b"1", 20, "what edge-c wrote")
        cluster.wait_equal()
    with checks.case("two forgotten hosts return one after the other, although they are still linked with each other"):
        cluster.partition(["edge-a"], ["edge-b", "edge-c"])
        for name in ("edge-b", "edge-c"):
            contains(a.cli("cluster", "forget", name, "--expel", "--yes", check=True).stdout, "starling join --keep-data INVITATION")
        cluster.heal()
        wait_until(lambda: not any(node.members()["edge-a"]["linked"] for node in (b, c)), 20, "no link to edge-a")
        for node in (b, c):
            node.cli("join", "--keep-data", "--yes", invitation(a), check=True)
        cluster.wait_linked()
        cluster.wait_equal()
    with checks.case("a forgotten host joins anew even if its inviter has not heard of the forget"):
        old = c.status()["id"]
        cluster.partition(["edge-a"], ["edge-b"])
        a.cli("cluster", "forget", old, "--expel", "--yes", check=True)
        wait_until(lambda: any("was forgotten" in peer["reason"] for peer in c.status()["refused_peers"]), 20,
                   "the reason on edge-c")
        c.cli("join", "--keep-data", invitation(b), check=True)
        equal(c.status()["id"] == old, False)
        cluster.heal()
        cluster.wait_equal()


def copied(a, b, c):
    with checks.case("two hosts run copies of one directory, with one advertised address: they get different ids, no write is lost"):
        cluster.stop()
        shutil.rmtree(c.folder / "data")
        copy_unnoticed(b.folder / "data", c.folder / "data")
        cluster.partition(["edge-b"], ["edge-c"])
        for node in (b, c):  # They write before a member meets both.
            node.start(peers__advertise=b.peer_address).wait_ready()
            equal(node.redis("SET", f"copied:{node.name}", "1"), "OK")
        a.start()

        # If one copy gives up the id before edge-a has proved that both run, the other may keep it, or restart later.
        def have_recovered():
            with contextlib.suppress(OSError, ReplyError):
                ids = {status["id"] for node in cluster.nodes if (status := node.status())["ready"]}
                return len(ids) == 3 and all(node.redis("EXISTS", "copied:edge-b", "copied:edge-c") == 2 for node in cluster.nodes)

        wait_until(have_recovered, 30, lambda: "three ids, and both writes\n" + "\n".join(node.log_tail() for node in cluster.nodes))
        cluster.heal()


def invited_by_copy(a, c):
    with checks.case("a copy of a lone node joins with an invitation of its original, which cannot use it itself"):
        cluster.stop()
        for node in (a, c):
            shutil.rmtree(node.folder / "data")
        a.start().wait_ready()
        a.stop()
        copy_unnoticed(a.folder / "data", c.folder / "data")
        for node in (a, c):
            node.start().wait_ready()
        equal(c.status()["id"], a.status()["id"])
        c.redis("SET", "by:copy", "1")
        line = invitation(a)
        contains(a.cli("join", "--keep-data", line).stderr, "this node created that invitation")
        refused_join(c, line, "add --keep-data")
        c.cli("join", "--keep-data", line, check=True)
        wait_until(lambda: a.redis("GET", "by:copy") == b"1", 20, "the write of the copy")


def key_files(b):
    with checks.case("a key file that others can read is refused, and named"):
        b.stop()
        key = b.folder / "data/node.key"
        key.chmod(0o644)
        b.start()
        wait_until(lambda: not b.is_running(), 20, "the refusal")
        contains(b.log_tail(), "node.key is accessible to all users")
        key.chmod(0o600)
        b.start().wait_ready()
    with checks.case("a copy of a data directory without its key gets a new id, and is a stranger"):
        b.stop()
        key.unlink()
        b.start().wait_ready()
        wait_until(lambda: any("starling invite" in peer["reason"] for peer in b.status()["refused_peers"]), 20,
                   "the refusal")


with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
    cluster = Cluster(pathlib.Path(scratch, "c"), 3)
    try:
        joins(*cluster.nodes)
        nothing_in_clear(*cluster.nodes[:2])
        strangers(cluster.nodes[0])
        rotation(*cluster.nodes)
        clean_stop(*cluster.nodes)
        stolen(*cluster.nodes)
        forgotten(*cluster.nodes)
        copied(*cluster.nodes)
        key_files(cluster.nodes[1])
        invited_by_copy(cluster.nodes[0], cluster.nodes[2])
    except BaseException:
        for node in cluster.nodes:
            print(f"--- {node.name}\n{node.log_tail(25)}", file=sys.stderr)
        raise
    finally:
        cluster.destroy()
    with Cluster(pathlib.Path(scratch, "late"), 3) as cluster:
        late_members(*cluster.nodes)
checks.end()
