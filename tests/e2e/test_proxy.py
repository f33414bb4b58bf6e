"""A shop that reaches its office only through an HTTP proxy, as deploy/manual/operations/network.md describes it.

Needs the right to make network namespaces.

Packages: tinyproxy-bin
"""
import base64
import concurrent.futures
import contextlib
import os
import pathlib
import subprocess
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from namespaces import Namespaces  # noqa: E402
from procedures import code_of  # noqa: E402
from support import BIN  # noqa: E402

TIMEOUT = 60
PASSWORD = "sesame"
checks = Checks()


@contextlib.contextmanager
def tinyproxy(host, password=PASSWORD, allowed_port=7381):
    """Only this process sees the file `hosts` in the host's folder."""
    config = host.folder / "tinyproxy.conf"
    config.write_text(f"Port 3128\nListen {host.address}\nTimeout 600\nBasicAuth shop {password}\nConnectPort {allowed_port}\n")
    script = f"mount --bind {host.folder}/hosts /etc/hosts && exec tinyproxy -d -c {config}"
    with open(host.folder / "log", "ab") as log:
        process = subprocess.Popen([*host.enter, "unshare", "--mount", "sh", "-c", script], stdout=log, stderr=log)
    try:
        wait_until(lambda: ":3128" in host.run("ss", "-Hlnt").stdout, TIMEOUT, "the proxy", 0.1)
        yield
    finally:
        process.kill()
        process.wait()


def exchange(*pair):
    for writer, reader in pair, pair[::-1]:
        value = os.urandom(100_000)
        writer.redis("SET", writer.name, value)
        wait_until(lambda: reader.redis("GET", writer.name) == value, TIMEOUT, f"a value of {writer.name}", 0.1)


def wait_for_log(host, text):
    wait_until(lambda: any(text in line for line in host.log().splitlines()), TIMEOUT, f"'{text}' in the log", 0.1)


def connections(host):
    return [line.split()[3] for line in host.run("ss", "-Htn", "state", "established").stdout.splitlines()]


def run(site):
    office, proxy, shop = site.add("office", 11), site.add("proxy", 12), site.add("shop", 13)
    (proxy.folder / "hosts").write_text(f"{office.address} office.test\n")
    office.settings["peers.advertise"] = "office.test:7381"
    shop.iptables(f"-A INPUT -s {office.address} -j DROP", "-A OUTPUT -p udp -j REJECT")
    office.iptables("-A OUTPUT -p udp --dport 53 -j REJECT")
    # These rules only count packets. They leave out beacons, which are broadcast to every host.
    proxy.iptables("-N MISTAKEN", *(f"-A INPUT -d {proxy.address} -p {protocol} --dport 7381 -j MISTAKEN" for protocol in ("tcp", "udp")))
    variables = code_of("network.md", "HTTP proxies", "text", {"proxy.example": proxy.address, "PASSWORD": PASSWORD}).split()
    shop.wrapper = ["env", *variables]
    office.start().wait_healthy()
    shop.start().wait_healthy()
    with tinyproxy(proxy):
        with checks.case("a shop joins an office whose name only the proxy can resolve, and keeps one connection"):
            shop.join(office)
            exchange(shop, office)
            shop.cli("check", "--all", "--within", f"{TIMEOUT}s", check=True)
            contains(proxy.log(), "CONNECT office.test:7381")
            wait_until(lambda: connections(shop) == [f"{proxy.address}:3128"], TIMEOUT, "one connection", 0.1)
    meeting = concurrent.futures.ThreadPoolExecutor().submit(shop.cli, "meet", "nowhere.test:7381")  # It takes 10 s.
    with checks.case("the log and doctor say that the proxy is down"):
        wait_for_log(shop, f"through proxy {proxy.address}:3128: Connection refused")
        wait_until(lambda: "through proxy" in shop.cli("doctor").stdout, TIMEOUT, "the finding", 0.3)
    with checks.case("the log says that the password is wrong"), tinyproxy(proxy, password="other"):
        wait_for_log(shop, "authentication failed")
    with checks.case("the log says that the port is forbidden"), tinyproxy(proxy, allowed_port=443):
        wait_for_log(shop, "HTTP 403: access denied")
    with checks.case("each error is logged once"):
        equal(sum("3128: Connection refused" in line for line in shop.log().splitlines()), 1)
    with tinyproxy(proxy):
        with checks.case("meet shows the error of the proxy"):
            contains(meeting.result().stderr, f"proxy {proxy.address}:3128")
        with checks.case("the link returns with the proxy, and after a restart of the office"):
            exchange(shop, office)
            office.stop()
            del office.settings["peers.advertise"]
            office.write_config()
            exchange(shop, office.start().wait_healthy())
        with checks.case("the office has never looked for the shop at the proxy's address"):
            equal([one["address"] for one in office.others()], [f"{shop.address}:7381"])
            equal([line.split()[0] for line in proxy.run("iptables", "-nvxL", "INPUT").stdout.splitlines()[2:]], ["0", "0"])
        with checks.case("the password is in no log, report or file"):
            shown = [shop.log(), office.log(), str(shop.status()), str(shop.redis("CONFIG", "GET", "*")), str(shop.redis("INFO")),
                     shop.cli("doctor").stdout,
                     shop.run(*shop.wrapper, BIN / "starlingd", "--config", shop.config_path, "--print-config").stdout]
            shop.stop()
            shown += [path.read_text("latin-1") for path in shop.folder.rglob("*") if path.is_file()]
            for secret in PASSWORD, base64.b64encode(f"shop:{PASSWORD}".encode()).decode():
                equal([text[:200] for text in shown if secret in text], [])

        with checks.case("a satellite enrols through the proxy, and gets its keys there"):
            kiosk = site.add("kiosk", 15)
            kiosk.iptables(f"-A INPUT -s {office.address} -j DROP", "-A OUTPUT -p udp -j REJECT")
            kiosk.wrapper = ["env", *variables]
            office.cli("satellites", "scopes", "set", "kiosks", "--read", "price:", "--upstream", "office.test:7381", check=True)
            kiosk.start(peers__join=office.satellite_invitation("kiosks")).wait_satellite()
            office.redis("SET", "price:1", "1.99")
            kiosk.cli("check", "--within", f"{TIMEOUT}s", check=True)
            equal((kiosk.redis("GET", "price:1"), connections(kiosk)), (b"1.99", [f"{proxy.address}:3128"]))
            kiosk.stop()

        (proxy.folder / "hosts").write_text("")
        near = site.add("near", 14)
        near.iptables("-A INPUT -p tcp --syn -j DROP")
        always = "STARLING_PEERS_USE_PROXY=always"
        with checks.case("a host falls back to the proxy if a firewall drops its packets"):
            office.iptables(f"-A INPUT -s {near.address} -j DROP")
            near.wrapper = ["env", *variables]
            near.start().wait_healthy().join(office)
            exchange(near, office)
        with checks.case("its link leaves the proxy when the direct path works again"):
            office.iptables("-F INPUT")
            wait_until(lambda: connections(near) == [f"{office.address}:7381"], 2 * TIMEOUT, "a direct link", 0.1)
            exchange(near, office)
        for title, more, is_direct in [("a direct connection is preferred", [], True), ("use_proxy = always skips it", [always], False),
                                       ("no_proxy overrides that", [always, f"no_proxy={office.address}/24"], True)]:
            with checks.case(title):
                near.stop()
                near.wrapper = ["env", *variables, *more]
                exchange(near.start().wait_healthy(), office)
                equal(f"{office.address}:7381" in connections(near), is_direct)


with Cluster(count=0, backend=Namespaces()) as hosts:
    checks.nodes = hosts.nodes
    run(hosts)
checks.end()
