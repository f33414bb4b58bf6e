"""Applications beyond loopback: encrypted connections with common clients, and what is refused."""
import contextlib
import pathlib
import signal
import ssl
import socket
import subprocess
import sys
import tempfile

import redis

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import IS_SANITIZED, Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

HOST, PORT = "10.77.0.1", 7400  # An address that is not loopback, in the network of this test alone.
OTHER_HOST = "10.77.0.2"
checks = Checks()


def run(*words):
    return subprocess.run([str(word) for word in words], capture_output=True, text=True, timeout=60)


def shown_certificate(trusted):
    """What the node shows to a client that trusts this file, as PEM."""
    context = ssl.create_default_context(cafile=trusted)
    with socket.create_connection((HOST, PORT), timeout=10) as plain:
        with context.wrap_socket(plain, server_hostname=HOST) as wrapped:
            return ssl.DER_cert_to_PEM_cert(wrapped.getpeercert(binary_form=True)), wrapped.version()


def main(folder):
    subprocess.run(["ip", "address", "add", f"{HOST}/32", "dev", "lo"], check=True)
    password = folder / "password"
    password.write_text("open sesame\n")
    password.chmod(0o600)
    cluster = Cluster(folder / "cluster", 1)
    node = cluster.nodes[0]
    checks.nodes = cluster.nodes
    certificate, key = folder / "own.crt", folder / "own.key"
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", key,
        "-out", certificate, "-subj", "/CN=edge-a", "-addext", f"subjectAltName=IP:{HOST}", "-days", "2")
    key.chmod(0o600)
    exposed = {"resp__listen": [f"127.0.0.1:{node.redis_port}", f"{HOST}:{PORT}"], "resp__password_file": str(password)}
    try:
        with checks.case("beyond loopback a password is not enough"):
            node.start(**exposed)
            equal(node.process.wait(timeout=30), 78, "exit code")
            contains(node.log(), "set password_file and tls = true, or insecure_clients = true")
        node.start(**exposed, resp__tls=True, resp__max_clients=30).wait_ready()
        own = node.folder / "data/clients.crt"

        with checks.case("redis-cli writes and reads"):
            words = ["redis-cli", "-h", HOST, "-p", PORT, "--tls", "--cacert", own, "--no-auth-warning", "-a", "open sesame"]
            contains(run(*words, "set", "k", "over tls").stdout, "OK")
            contains(run(*words, "get", "k").stdout, "over tls")

        with checks.case("redis-py checks the name of the host, and moves 20 MB in pipelines"):
            client = redis.Redis(HOST, PORT, password="open sesame", ssl=True, ssl_ca_certs=str(own),
                                 ssl_check_hostname=True, socket_timeout=60)
            value = bytes(range(256)) * 2000
            with client.pipeline(transaction=False) as pipeline:
                for number in range(40):
                    pipeline.set(f"large:{number}", value)
                equal(set(pipeline.execute()), {True})
                for number in range(40):
                    pipeline.get(f"large:{number}")
                equal(pipeline.execute() == [value] * 40, True, "the values that came back")

        with checks.case("starling connects with --cacert; another certificate is refused, with a remedy"):
            words = [cluster.binary("starling"), "--addr", f"{HOST}:{PORT}", "--password-file", password]
            contains(run(*words, "--cacert", own, "get", "k").stdout, "over tls")
            refused = run(*words, "--cacert", certificate, "get", "k")
            equal(refused.returncode, 2)
            contains(refused.stderr, "could not establish a TLS connection", "clients.crt")

        with checks.case("a client in clear gets nothing; loopback stays in clear"):
            with socket.create_connection((HOST, PORT), timeout=10) as plain:
                plain.sendall(b"*2\r\n$4\r\nAUTH\r\n$11\r\nopen sesame\r\n*2\r\n$3\r\nGET\r\n$1\r\nk\r\n")
                answer = b""
                while part := plain.recv(4096):
                    answer += part
            equal(b"over tls" in answer or b"+OK" in answer, False, f"an answer in clear {answer!r}")
            with node.connect() as connection:
                connection.command("AUTH", "open sesame")
                equal(connection.command("GET", "k"), b"over tls")

        with checks.case("connections without the password end after 10 s, and leave places for the operator"):
            context = ssl.create_default_context(cafile=own)
            idle = []
            with contextlib.suppress(ssl.SSLError, ConnectionError):  # The first one that finds no place.
                while len(idle) < 100:
                    plain = socket.create_connection((HOST, PORT), timeout=10)
                    idle.append(context.wrap_socket(plain, server_hostname=HOST))
            assert 10 < len(idle) < 31, len(idle)
            equal(node.cli("health").returncode, 0, "health while strangers hold all places")
            for one in idle:
                one.settimeout(20)
                equal(one.recv(1), b"", "the end of a connection without a password")

        with checks.case("bytes that follow the end of TLS take no memory"), socket.create_connection((HOST, PORT), timeout=10) as plain:
            node.peak_bytes(reset=True)
            before, secure = node.resident_bytes(), context.wrap_socket(plain.dup(), server_hostname=HOST)
            secure.setblocking(False)
            with contextlib.suppress(ssl.SSLError):
                secure.unwrap()
            with contextlib.suppress(OSError):
                plain.sendall(bytes(100 << 20))
            secure.close()
            assert IS_SANITIZED or node.peak_bytes() - before < 30 << 20, node.peak_bytes() - before

        with checks.case("idle connections do not keep the memory of their largest replies"), contextlib.ExitStack() as pool:
            client.set("large", bytes(1_000_000))
            before = node.resident_bytes()
            for _ in range(20):
                pool.enter_context(client.client()).mget(["large"] * 6)
            wait_until(lambda: IS_SANITIZED or node.resident_bytes() - before < 60 << 20, 15, "the memory is given back")
        client.connection_pool.disconnect()

        with checks.case("handshakes that are never finished end after 5 s, and hold up nobody"):
            silent = [socket.create_connection((HOST, PORT), timeout=10) for _ in range(20)]
            equal(client.get("k"), b"over tls")
            for one in silent:
                one.settimeout(15)
                equal(one.recv(1), b"", "the end of a silent connection")

        with checks.case("a restart keeps the certificate; a reload takes that of the operator"):
            before, version = shown_certificate(own)
            equal(version, "TLSv1.3")
            node.stop()
            node.start(**exposed, resp__tls=True, resp__max_clients=1000).wait_ready()
            equal(shown_certificate(own)[0], before)
            node.write_config(**exposed, resp__tls=True, resp__tls_certificate=str(certificate), resp__tls_key=str(key))
            node.kill(signal.SIGHUP)
            wait_until(lambda: "configuration reloaded" in node.log(), 30, "a reload")
            equal(shown_certificate(certificate)[0].split(), certificate.read_text().split())
            levels = {finding["topic"]: finding["level"] for finding in node.json("/api/v1/monitor")["findings"]}
            equal(levels["certificate"], "warning", "a certificate that ends in two days")
            node.write_config(**exposed, resp__tls=True, resp__max_clients=1000)
            node.log_path.write_text("")
            node.kill(signal.SIGHUP)
            wait_until(lambda: "configuration reloaded" in node.log(), 30, "a reload")
            equal(shown_certificate(own)[0], before, "the node's own certificate again")

        with checks.case("stalled handshakes take little memory, and leave room for other hosts"), contextlib.ExitStack() as pool:
            run("ip", "address", "add", f"{OTHER_HOST}/32", "dev", "lo")
            before = node.resident_bytes()
            record = b"\x16\x03\x01\x40\x00" + b"\x01\x01\x00\x00".ljust(1 << 14, b"\x03")  # A quarter of a ClientHello.
            for _ in range(500):
                with contextlib.suppress(ConnectionError):
                    pool.enter_context(socket.create_connection((HOST, PORT), 10, (OTHER_HOST, 0))).sendall(record)
            shown_certificate(own)
            assert IS_SANITIZED or node.resident_bytes() - before < 12 << 20, node.resident_bytes() - before

        with checks.case("connections that wait for their handshake are served"), contextlib.ExitStack() as pool:
            for plain in [socket.create_connection((HOST, PORT), timeout=10) for _ in range(40)]:
                pool.enter_context(context.wrap_socket(plain, server_hostname=HOST))

        with checks.case("a switched link to the secrets needs no reload, as in a volume of Kubernetes"):
            link = certificate.with_name("current")

            def publish(name):
                secrets = link.with_name(name)
                secrets.mkdir()
                run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-keyout", secrets / "key", "-out", secrets / "crt",
                    "-subj", f"/CN={name}", "-addext", f"subjectAltName=IP:{HOST}")
                (secrets / "password").touch(0o600)
                (secrets / "password").write_text(name)
                (secrets / "link").symlink_to(secrets)
                (secrets / "link").rename(link)

            def is_in_use():
                return run(cluster.binary("starling"), "--addr", f"{HOST}:{PORT}", "--password-file", link / "password",
                           "--cacert", link / "crt", "get", "k").returncode == 0

            publish("the-first-secret")
            node.stop()
            node.start(**exposed | {"resp__password_file": f"{link}/password"}, resp__tls=True,
                       resp__tls_certificate=f"{link}/crt", resp__tls_key=f"{link}/key").wait_ready()
            assert is_in_use()
            publish("the-second-secret")
            wait_until(is_in_use, 30, "the new password and certificate")

        with checks.case("a certificate for another host is refused, although its issuer is trusted"):
            run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout",
                key, "-out", certificate, "-subj", "/CN=printer", "-addext", "subjectAltName=DNS:printer.example")
            node.stop()
            node.start(**exposed, resp__tls=True, resp__tls_certificate=str(certificate), resp__tls_key=str(key)).wait_ready()
            refused = run(cluster.binary("starling"), "--addr", f"{HOST}:{PORT}", "--password-file", password,
                          "--cacert", certificate, "get", "k")
            equal(refused.returncode, 2)
            contains(refused.stderr, "mismatch")
    finally:
        cluster.destroy()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        main(pathlib.Path(folder))
    checks.end()
