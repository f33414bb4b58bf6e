"""What a new operator types, and what a configuration tool types again every half hour.

Needs the right to make network namespaces.
"""
import json
import pathlib
import signal
import stat
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from namespaces import NETWORK, Namespaces  # noqa: E402
from support import BIN  # noqa: E402

checks = Checks()


def run(a, b):
    def says(*words):
        return a.cli(*words, check=True).stdout

    def get(host, address, *options):
        return host.run(BIN / "starling", "--addr", f"{address}:7379", *options, "get", "k", check=False).returncode

    with checks.case("help is a command"):
        equal(a.run(BIN / "starling", "help").stdout, says("--help"))
        equal(a.run(BIN / "starling", "help", "join").stdout, says("join", "--help"))
        equal(a.run(BIN / "starling", "help", "nope", check=False).returncode, 2)
    with checks.case("a join is no error in the log"):
        b.join(a)
        equal([line for line in b.log().splitlines() if "level=error" in line], [])
    with checks.case("rules are listed as soon as they are added, and each step can be repeated"):
        for _ in range(2):
            says("init", a.folder / "other", "--name", "other")
            b.join(a)
            says("spec", "apply", TOP / "deploy/specs/edge-sync.toml", "--yes")
            contains(says("spec", "list"), "EDGE_SYNC")
            says("precedents", "add", "union", "--prefix", "cart:")
            equal(says("precedents", "list").count("cart:"), 1)
    with checks.case("a rule that two hosts add before they hear of each other is one rule"):
        b.cli("node", "freeze", check=True)
        for host in (a, b):
            host.cli("conflicts", "rules", "add", "max", "--prefix", "version:", check=True)
        b.cli("node", "thaw", check=True)
        says("check", "--all", "--within", "30s")
        says("precedents", "add", "min", "--prefix", "other:")  # The node reads its rules again.
        equal(says("precedents", "list").count("version:"), 1)
    with checks.case("only texts are empty in INFO"):
        empty = {line for line in a.redis("INFO", "ALL").decode().split() if line.endswith(":")}
        equal(empty - {"refuses_writes:", "horizon_held_by:"}, set())

    config, certificate = a.folder / "starling.toml", a.folder / "data/clients.crt"
    password = ("--password-file", a.folder / "resp.password")
    with checks.case("one command lets other hosts connect with TLS; programs of this host need none"):
        config.write_text(before := config.read_text() + 'listen = [\n  "127.0.0.1:7379",  # one\n  "127.0.0.1:7400",\n]\n# mine\n')
        for odd in ("nowhere", "/tmp/socket", "localhost:7400", "127.0.0.1:7401", "224.0.0.1:7401", "[::1]:7401", "0.0.0.0:07401"):
            equal(a.cli("node", "expose", odd, "--config", config, "--yes").returncode, 2, odd)
        contains(a.cli("node", "expose", "nowhere", "--config", config).stderr, f"--config {config}")
        contains(a.cli("node", "expose", "--config", config).stderr, f"--config {config} --yes")
        equal(config.read_text(), before)
        for changes in (True, False):
            equal(json.loads(says("expose", "--config", config, "--yes", "--json"))["changed"], changes)
        contains(config.read_text(), "# mine", "127.0.0.1:7400")
        narrow = config.with_name("narrow.toml")
        narrow.write_text(config.read_text())
        says("expose", "10.1.2.3:7379", "--config", narrow, "--yes")
        contains(narrow.read_text(), '"127.0.0.1:7379","10.1.2.3:7379"')
        equal(stat.S_IMODE(password[1].stat().st_mode), 0o600)
        a.stop()
        a.start().wait_healthy().redis("SET", "k", "v")
        equal(get(b, a.address, *password, "--cacert", certificate), 0)
        equal((get(b, a.address, *password), get(b, a.address, "--cacert", certificate)), (2, 2))
        equal(get(a, "127.0.0.1", *password), 0)
    with checks.case("doctor tells when the certificate is for an old address, and its advice helps"):
        a.set_address(moved := f"{NETWORK}.50")
        wait_until(lambda: "delete clients.crt" in a.cli("doctor").stdout, 30, "the advice", 0.3)
        equal(get(b, moved, *password, "--cacert", certificate), 2)
        certificate.unlink()
        a.kill(signal.SIGHUP)
        wait_until(lambda: get(b, moved, *password, "--cacert", certificate) == 0, 30, "a new certificate", 0.3)
        contains(a.cli("doctor").stdout, "the certificate for clients is valid")


with Cluster(count=0, backend=Namespaces()) as site:
    checks.nodes = site.nodes
    run(site.add("edge-a", 11).start().wait_healthy(), site.add("edge-b", 12).start().wait_healthy())
checks.end()
