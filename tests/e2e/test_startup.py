"""A daemon that cannot start must say why in one line that names the setting, port or path, with the exit code that
supervisors expect. A daemon that is asked to stop must finish its work, keep all data and exit with 0."""
import contextlib
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from resp import Connection, ReplyError  # noqa: E402

BAD_CONFIGURATION, FAILED = 78, 1
SYNC_POINT = b"DBImpl::WriteImpl:BeforeLeaderEnters"  # One of the names that only a debug build of RocksDB contains.
checks = Checks()


def daemon(node, *words, environment=None):
    return subprocess.run([node.cluster.binary("starlingd"), *map(str, words)], capture_output=True, text=True,
                          timeout=60, env={**os.environ, **(environment or {})})


def error_output(done, code):
    """The line with the reason, without the warnings around it."""
    equal(done.returncode, code, done.stderr)
    lines = [line for line in done.stderr.splitlines() if line.startswith("starlingd: ")]
    equal(len(lines), 1, done.stderr)
    return lines[0]


def refuses(node, text, *parts, flags=()):
    """Checks that the configuration `text` is refused with exactly one line on stderr."""
    node.folder.mkdir(parents=True, exist_ok=True)
    path = node.folder / "bad.toml"
    path.write_text(text)
    done = daemon(node, "--config", path, *flags)
    contains(error_output(done, BAD_CONFIGURATION), *parts)
    equal(len(done.stderr.splitlines()), 1, done.stderr)


def bad_configuration(node):
    head = f'name = "edge-a"\ndata_dir = "{node.folder}/data"\n'
    with checks.case("an unknown key: its line is named, and the most similar key"):
        refuses(node, head + 'memroy = "96MiB"\n', "bad.toml:3", "memroy", "memory")
        refuses(node, head + "[resp]\nmax_client = 3\n", "bad.toml:4", "max_client", "max_clients")
        refuses(node, head + "[rest]\nack = \"fast\"\n", "bad.toml:", "rest")
    with checks.case("a bad value: its line, its setting and the allowed values are named"):
        refuses(node, head + 'memory = "1MiB"\n', "bad.toml:3", "memory", "32MiB")
        refuses(node, head + '[resp]\nack = "soon"\n', "bad.toml:4", "[resp] ack", "fast", "durable")
        refuses(node, head + '[resp]\nmax_clients = "many"\n', "bad.toml:4", "[resp] max_clients")
        refuses(node, head + '[admin]\nlisten = "7380"\n', "bad.toml:4", "[admin] listen")
    with checks.case("a syntax error in the TOML file: its line is named"):
        refuses(node, head + "memory = \n", "bad.toml:3")
    with checks.case("a missing file and an unknown flag are named"):
        contains(error_output(daemon(node, "--config", node.folder / "none.toml"), BAD_CONFIGURATION), "none.toml")
        contains(error_output(daemon(node, "--resp-akc", "fast"), BAD_CONFIGURATION), "resp-akc")
    with checks.case("a setting that would open the node to the network is refused, with the setting to write instead"):
        refuses(node, head + '[resp]\nlisten = ["0.0.0.0:7379"]\n', "[resp] listen", "password_file")
        password = node.folder / "password"
        password.write_text("open sesame")
        password.chmod(0o644)
        refuses(node, head + f'[resp]\npassword_file = "{password}"\n', "password_file", str(password))
    with checks.case("environment variables and flags follow the same rules, and are named in the errors"):
        node.write_config()
        done = daemon(node, "--config", node.config_path, environment={"STARLING_RESP_ACK": "soon"})
        contains(error_output(done, BAD_CONFIGURATION), "STARLING_RESP_ACK", "durable")
        done = daemon(node, "--config", node.config_path, "--resp-ack", "soon")
        contains(error_output(done, BAD_CONFIGURATION), "--resp-ack", "durable")
    with checks.case("--print-config shows every value with its origin and starts nothing"):
        done = daemon(node, "--config", node.config_path, "--resp-ack", "durable", "--print-config",
                      environment={"STARLING_MEMORY": "64MiB"})
        equal(done.returncode, 0, done.stderr)
        for setting, origin in (("ack", "--resp-ack"), ("memory", "STARLING_MEMORY"), ("name", "starling.toml:")):
            line = next(line for line in done.stdout.splitlines() if line.startswith(setting + " "))
            contains(line, origin)


def start(node, **changes):
    """With a new configuration: the last case may have changed it."""
    node.write_config(**changes)
    return node.start()


def taken_places(cluster):
    a, b = cluster["edge-a"], cluster["edge-b"]
    with checks.case("a store that another process has open: exit 1, its path named, and the other process continues"):
        b.write_config(data_dir=str(a.folder / "data"))
        contains(error_output(daemon(b, "--config", b.config_path), FAILED), str(a.folder / "data"))
        equal(a.redis("SET", "still", "here"), "OK")
    for setting, value, port in (("resp__listen", [f"127.0.0.1:{a.redis_port}"], a.redis_port),
                                 ("admin__listen", f"127.0.0.1:{a.http_port}", a.http_port),
                                 ("peers__listen", a.peer_address, a.peer_address)):
        with checks.case(f"a port that another process holds ({setting.replace('__', '.')}): exit 1, named"):
            b.write_config(**{setting: value})
            contains(error_output(daemon(b, "--config", b.config_path), FAILED), str(port), "in use")
    with checks.case("a data directory that cannot be created: exit 1, its path named"):
        (b.folder / "file").write_text("")
        b.write_config(data_dir=str(b.folder / "file/data"))
        contains(error_output(daemon(b, "--config", b.config_path), FAILED), str(b.folder / "file/data"))
    with checks.case("the socket of a running node is not taken over"):
        b.write_config(resp__socket=str(a.socket_path))
        error_output(daemon(b, "--config", b.config_path), FAILED)
        equal(a.cli("get", "still").stdout, "here")


def release_library(node):
    with checks.case("RocksDB is the one that the build chose, and the log warns of a debug build"):
        maps = pathlib.Path(f"/proc/{node.pid()}/maps").read_text()
        files = {line.split()[-1] for line in maps.splitlines() if " /" in line and " r-xp " in line}
        hooked = [file for file in files if SYNC_POINT in pathlib.Path(file).read_bytes()]
        options = (node.cluster.bin_folder.parent / "CMakeCache.txt").read_text().splitlines()
        equal(bool(hooked), "STARLING_ROCKSDB:FILEPATH=" in options, f"test hooks in {hooked}")
        equal("RocksDB is a debug build" in node.log(), bool(hooked), f"test hooks in {hooked}")


def graceful_stop(cluster):
    node = cluster["edge-a"]
    with checks.case("SIGTERM: queued commands get their replies, exit 0, no write is lost"):
        with node.connect() as busy, node.connect():
            busy.send([("SET", f"stop:{i}", i) for i in range(5000)])
            equal(busy.receive(), "OK")
            os.kill(node.pid(), signal.SIGTERM)
            answered = 1
            try:
                while busy.receive() == "OK":
                    answered += 1
            except (ConnectionError, ReplyError, OSError):
                pass
        wait_until(lambda: not node.is_running(), 20, "the end after SIGTERM")
        equal(node.exit_code(), 0, node.log_tail())
        contains(node.log().splitlines()[-1], "stopped")
        node.start().wait_ready()
        equal(node.redis("GET", "still"), b"here")
        missing = [i for i in range(answered) if node.redis("GET", f"stop:{i}") != b"%d" % i]
        equal(missing, [], f"of {answered} answered writes")
    with checks.case("SIGTERM while clients keep idle connections open: exit 0 within two seconds, ports free at once"), \
            node.connect() as idle:
        equal(idle.command("PING"), "PONG")
        node.kill(signal.SIGTERM, wait=2)
        equal(node.exit_code(), 0, node.log_tail())
        with socket.socket() as again:
            again.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            again.bind(("127.0.0.1", node.redis_port))


def silent_name_server():
    """Takes the address of the first configured name server and never answers."""
    lines = pathlib.Path("/etc/resolv.conf").read_text().splitlines()
    address = next((line.split()[1] for line in lines if line.startswith("nameserver") and ":" not in line), "127.0.0.1")
    if not address.startswith("127."):
        subprocess.run(["ip", "address", "add", f"{address}/32", "dev", "lo"], check=True)
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind((address, 53))
    return server


def stop_while_names_are_looked_up(node):
    with checks.case("SIGTERM while no name server answers: exit 0 within five seconds"), silent_name_server() as server:
        start(node).wait_ready()
        order = subprocess.Popen([node.cluster.binary("starling"), "--addr", node.socket_path, "meet", "unknown.example:7381",
                                  "--yes"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        server.settimeout(30)
        server.recv(512)  # The look-up has begun.
        order.kill()  # The node would wait for its client.
        order.wait()
        node.kill(signal.SIGTERM, wait=5)
        equal(node.exit_code(), 0, node.log_tail())


def stop_before_restart(a, b):
    with checks.case("SIGTERM just before the node restarts itself under a new id: it exits, and gets the id at its next start"):
        b.redis("SET", "large", "x" * 900_000)
        b.stop()
        old = shutil.copytree(b.folder / "data", b.folder / "old")
        (old / "host").unlink(missing_ok=True)  # Like a snapshot of the disk, it then passes the host check.
        b.start().wait_ready()
        b.redis("SET", "after", "the copy")
        a.cluster.wait_equal()
        b.stop()
        shutil.rmtree(b.folder / "data")
        old.rename(b.folder / "data")
        a.kill(signal.SIGSTOP)  # Only the peer knows that the store is old.
        b.start().wait_ready()
        with Connection(b.socket_path) as stalled:  # Its reply exceeds the socket buffer, and delays the stop.
            stalled.send([("GET", "large")])
            equal(stalled.socket.recv(3), b"$90")
            assert "under a new id" not in b.log()
            os.kill(b.pid(), signal.SIGTERM)
            wait_until(lambda: b.log().count("stopping after") == 3, 20, "the start of the shutdown")
            a.kill(signal.SIGCONT)
            wait_until(lambda: not b.is_running(), 30, "the end after SIGTERM")
        equal(b.exit_code(), 0, b.log_tail())
        contains(b.log_tail(), "under a new id")
        b.start()
        wait_until(lambda: b.is_ready() and b.redis("GET", "after"), 60, "the write that the copy lacks")


def stop_while_joining(a, b):
    with checks.case("SIGTERM while the start waits for an inviter: exit 0, so the signal also works in a container"):
        invitation = a.invitation()
        a.cluster.stop()
        shutil.rmtree(b.folder / "data")
        start(b, peers__join=invitation)
        wait_until((b.folder / "data/node.key").exists, 20, "the new key")
        b.stop()
        equal(b.exit_code(), 0, b.log_tail())


def reloads(node):
    def logged(words):
        return wait_until(lambda: next((line for line in node.log().splitlines() if words in line), None), 20, words)

    with checks.case("SIGHUP applies the settings that can change, and the log names those that need a restart"):
        start(node).wait_ready()
        node.write_config(resp__max_clients=7, log__level="warning", memory="128MiB")
        node.kill(signal.SIGHUP)
        contains(logged("configuration reloaded"), 'changed="[resp] max_clients, [log] level"', "need_restart=memory")
        equal(node.redis("CONFIG", "GET", "maxclients")[1], b"7")
    with checks.case("SIGHUP with an invalid configuration: the node keeps its settings and says why"):
        node.config_path.write_text("nonsense = 1\n")
        node.kill(signal.SIGHUP)
        contains(logged("no changes were applied"), "nonsense")
        equal(node.redis("CONFIG", "GET", "maxclients")[1], b"7")
        node.stop()


def address_comes_later(cluster):
    a, b = cluster.nodes
    address = "192.0.2.2"
    with checks.case("a peer address that the host gets only after the start: the node says so, and links when it has it"):
        start(a)
        start(b)
        cluster.wait_ready().unite()
        b.stop()
        start(b, peers__listen=f"{address}:7381")
        wait_until(lambda: f"does not have the address {address}:7381 yet" in b.log(), 20, "the warning")
        subprocess.run(["ip", "address", "add", f"{address}/32", "dev", "lo"], check=True)
        cluster.wait_ready().wait_linked()
        cluster.stop()


def few_descriptors(cluster):
    node = cluster["edge-a"]
    with checks.case("128 descriptors and 200 idle clients: the node serves and writes, and the log names the limit"):
        cluster.wrapper[:] = ["prlimit", "--nofile=128:128"]
        start(node).wait_ready()
        wait_until(lambda: "LimitNOFILE" in node.log(), 10, "the warning")  # The log is written asynchronously.
        contains(node.log(), "the open file limit is low", "LimitNOFILE")
        client = node.connect()
        idle = [socket.create_connection(("127.0.0.1", node.redis_port)) for _ in range(200)]
        for number in range(200):
            equal(client.command("SET", f"key:{number}", "v" * 100_000), "OK")
        for one in idle:
            one.close()

        def is_served():
            with contextlib.suppress(ReplyError):  # Until the node has noticed that the others are gone.
                return node.redis("GET", "key:199") == b"v" * 100_000

        wait_until(is_served, 10, "a free place for another client")
        client.close()
        node.stop()
        cluster.wrapper.clear()


def repair_before_ready(node, peer):
    start(peer)  # A salvaged node is ready when it has caught up.
    with checks.case("a repair of the store does not hold up the boot, and keeps systemd's watchdog quiet"), \
            socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        (node.folder / "data/DAMAGED").write_text("for a test\n")
        systemd.bind(str(node.folder / "notify"))
        systemd.settimeout(60)
        os.environ["NOTIFY_SOCKET"] = str(node.folder / "notify")
        start(node)
        told = []
        while "READY=1" not in told:
            told.append(systemd.recv(4096).decode())
        del os.environ["NOTIFY_SOCKET"]
        repairing = [message for message in told if "STATUS=repairing the store" in message]
        contains(repairing[0], "READY=1", "WATCHDOG=1")
        node.stop()


with tempfile.TemporaryDirectory(prefix="starling-") as folder:
    cluster = Cluster(pathlib.Path(folder, "c"), 2)
    try:
        bad_configuration(cluster["edge-a"])
        start(cluster["edge-a"]).wait_ready()
        release_library(cluster["edge-a"])
        taken_places(cluster)
        graceful_stop(cluster)
        stop_while_names_are_looked_up(cluster["edge-a"])
        reloads(cluster["edge-a"])
        address_comes_later(cluster)
        few_descriptors(cluster)
        repair_before_ready(*cluster.nodes)
    finally:
        cluster.destroy()
    with Cluster(pathlib.Path(folder, "pair"), 2) as pair:
        stop_before_restart(*pair.nodes)
        stop_while_joining(*pair.nodes)
checks.end()
