"""Servers and tools from Debian on two hosts, with the configuration that the manual's clients.md gives for them.

    programs.py [NAME...]      tools/dev test clients installs the packages

Packages: unbound kamailio kamailio-redis-modules nginx libnginx-mod-http-lua lua-nginx-redis rspamd
Packages: freeradius freeradius-redis freeradius-utils haproxy iredis collectd-core nutcracker prometheus-redis-exporter
"""
import contextlib
import json
import os
import pathlib
import signal
import socket
import string
import subprocess
import sys
import uuid

TOP = pathlib.Path(__file__).resolve().parents[3]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tests/e2e")]

import dns.message  # noqa: E402
import dns.query  # noqa: E402
import redis  # noqa: E402
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from namespaces import Namespaces  # noqa: E402
from procedures import code_of  # noqa: E402


def from_manual(heading, language="text"):
    return code_of("clients.md", heading, language)


def write(host, name, text):
    path = host.folder / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    return path


@contextlib.contextmanager
def running(host, port, *words):
    """Runs a program, and waits until it listens on the port, if there is one. Yields the path of its output."""
    path = host.folder / f"{words[0]}-{port}.log"
    with open(path, "w") as log:
        process = subprocess.Popen([*host.enter, *words], stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
    try:
        wait_until(lambda: not port or process.poll() is not None or host.run("ss", "-Hlntu", f"sport = {port}").stdout, 120, words[0], 0.2)
        assert process.poll() is None, f"{words[0]} has ended"
        yield path
    except Exception:
        print(path.read_text(errors="replace")[-2000:])
        raise
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def settle(host):
    host.cli("check", "--all", "--within", "100s", check=True)


@contextlib.contextmanager
def cut_off(host):
    """The hosts hold the same before and after."""
    settle(host)
    host.iptables("-A INPUT -i eth0 -j DROP", "-A OUTPUT -o eth0 -j DROP")
    try:
        yield
    finally:
        host.iptables("-F")
    settle(host)


def fetch(host, *words):
    return host.run("curl", "--silent", "--show-error", "--fail-with-body", *words).stdout


def unbound(office, shop):
    """a resolver that is cut off answers what another one has fetched"""
    def server(host, port, more):
        common = f'server:\n interface: 127.0.0.1@{port}\n username: ""\n chroot: ""\n pidfile: ""\n do-not-query-localhost: no\n'
        return running(host, port, "unbound", "-dd", "-c", write(host, f"unbound-{port}.conf", common + more))

    def addresses(host):
        with host.entered():
            return [str(dns.query.udp(dns.message.make_query(name, "A"), "127.0.0.1", 10).answer[0][0]) for name in tills]

    tills = {f"till-{number}.example": f"192.0.2.{number}" for number in range(1, 51)}
    resolver = from_manual("Unbound") + 'forward-zone:\n name: "."\n forward-addr: 127.0.0.1@54\n'
    zone = "".join(f' local-data: "{name} 900 A {address}"\n' for name, address in tills.items())
    with server(office, 54, zone), server(office, 53, resolver), server(shop, 53, resolver):
        equal(addresses(office), list(tills.values()))
        with cut_off(shop):
            equal(addresses(shop), list(tills.values()))


def kamailio(office, shop):
    """both hosts find the phones that have registered during a partition, and not the one that has left"""
    modules = "".join(f'loadmodule "{name}.so"\n' for name in ("tm", "sl", "usrloc", "registrar"))
    config = write(office, "kamailio.cfg", f"#!KAMAILIO\nchildren=1\nlisten=udp:127.0.0.1:5060\n{modules}{from_manual('Kamailio')}" + """
request_route {
  if (method == "REGISTER") save("location");
  else if (lookup("location")) sl_send_reply("302", "Known");
  else sl_send_reply("404", "Unknown");
}
""")

    def server(host):
        return running(host, 5060, "kamailio", "-DD", "-E", "-Y", host.folder, "-f", config)

    def status(host, method, phone, seconds=900):
        uri, call = f"sip:{phone}@example.org", uuid.uuid4().hex
        with host.entered(), socket.socket(type=socket.SOCK_DGRAM) as line:
            line.settimeout(30)
            line.connect(("127.0.0.1", 5060))
            headers = {"Via": f"SIP/2.0/UDP 127.0.0.1;rport;branch=z9hG4bK{call}", "From": f"<{uri}>;tag=a", "To": f"<{uri}>",
                       "Call-ID": call, "CSeq": f"1 {method}", "Contact": f"<sip:{phone}@192.0.2.1>", "Expires": seconds}
            line.send("\r\n".join([f"{method} {uri} SIP/2.0", *(f"{name}: {value}" for name, value in headers.items()), "", ""]).encode())
            return int(line.recv(2000).split()[1])

    with server(office), server(shop):
        equal(status(office, "REGISTER", "guest"), 200)
        with cut_off(shop):
            equal([status(office, "REGISTER", "desk"), status(shop, "REGISTER", "till"), status(shop, "REGISTER", "guest", 0)], [200] * 3)
        for host in office, shop:
            equal([status(host, "OPTIONS", phone) for phone in ("desk", "till", "guest")], [302, 302, 404], host.name)


def nginx(office, shop):
    """reads the route of another host, and the requests of both add up"""
    def server(host):
        return running(host, 80, "nginx", "-e", "stderr", "-g", f"daemon off; pid {host.folder}/nginx.pid;", "-c", config)

    config = write(office, "nginx.conf", """include /etc/nginx/modules-enabled/*.conf;
events {}
http { access_log off; server { location / { content_by_lua_block { %s ngx.print(route, ":", hits) } } } }
""" % from_manual("nginx with Lua", "lua"))
    office.redis("HSET", "routes", "shop", "backend")
    with server(office), server(shop):
        with cut_off(shop):
            equal([fetch(host, "127.0.0.1") for host in (office, shop, shop)], ["backend:1", "backend:1", "backend:2"])
        equal(fetch(office, "127.0.0.1"), "backend:4")


def rspamd(office, shop):
    """what two gateways learn during a partition adds up, and each has the history of both"""
    def server(host):
        folders = {"LOCAL_CONFDIR": office.folder, "DBDIR": host.folder, "RUNDIR": host.folder}
        return running(host, 11334, "rspamd", "--no-fork", "--insecure", *(f"--var={name}={path}" for name, path in folders.items()))

    def post(host, path):
        text = " ".join(f"{host.name}{letter}" for letter in string.ascii_lowercase)
        mail = f"From: {host.name}@example.org\nSubject: {host.name}\nMessage-ID: <{uuid.uuid4()}@example.org>\n\n{text}\n"
        return fetch(host, "--data-binary", mail, f"127.0.0.1:11334/{path}")

    # The hosts have no DNS. Compiling the patterns and all top-level domains would take minutes.
    options = f'disable_hyperscan = true; url_tld = "{write(office, "domains", "org")}"; dns {{ timeout = 10ms; retransmits = 1; }}'
    for name, text in {"redis.conf": from_manual("rspamd"), "options.inc": options, "logging.inc": 'type = "console";',
                       **dict.fromkeys(("worker-normal.inc", "worker-proxy.inc", "rbl.conf", "fuzzy_check.conf"), "enabled = false;")}.items():
        write(office, f"local.d/{name}", text + "\n")
    with server(office), server(shop):
        with cut_off(shop):
            for host in office, shop:
                contains(post(host, "checkv2"), "symbols")
                contains(post(host, "learnspam"), "true")
        for host in office, shop:
            equal(host.redis("HGET", "RS", "learns_spam"), b"2")
            equal(sorted(row["subject"] for row in json.loads(fetch(host, "127.0.0.1:11334/history"))["rows"]), ["office", "shop"])


def freeradius(office, shop):
    """accepts a password that another host has stored, and its accounting reaches that host"""
    def ask(kind, attributes):
        request = write(shop, "request", f"User-Name = ada, {attributes}")
        return shop.run("radclient", "-f", request, "127.0.0.1", kind, "shared", check=False).stdout

    modules = "".join(f"$INCLUDE /etc/freeradius/3.0/mods-available/{name}\n" for name in ("pap", "redis", "rediswho"))
    ports = "".join(f"listen {{\n type = {kind}\n ipaddr = 127.0.0.1\n port = {port}\n}}\n" for kind, port in {"auth": 1812, "acct": 1813}.items())
    write(shop, "radiusd.conf", f"""libdir = /usr/lib/freeradius
thread pool {{\n start_servers = 1\n max_servers = 2\n min_spare_servers = 1\n max_spare_servers = 2\n}}
client local {{\n ipaddr = 127.0.0.1\n secret = shared\n}}
modules {{\n{modules}}}
server default {{\n{ports}{from_manual("FreeRADIUS")}authenticate {{\n pap\n}}\n}}
""")
    office.redis("SET", "password:ada", "right")
    with running(shop, 1813, "freeradius", "-X", "-d", shop.folder), cut_off(shop):
        contains(ask("auth", "User-Password = right"), "Received Access-Accept")
        contains(ask("auth", "User-Password = wrong"), "Received Access-Reject")
        contains(ask("acct", "Acct-Status-Type = Start, Acct-Session-Id = first"), "Received Accounting-Response")
    contains(office.redis("LINDEX", "ada", 0), b"first")


def failover(_, shop):
    """HAProxy, and redis-py for Sentinel and for Cluster, find a primary"""
    config = write(shop, "haproxy.cfg", from_manual("HAProxy") + "  option log-health-checks\n")
    with running(shop, 6390, "haproxy", "-db", "-f", config) as log, shop.entered():
        wait_until(lambda: "succeeded" in log.read_text(), 30, "the health check")
        clients = redis.Redis("127.0.0.1", 6390), redis.Sentinel([("127.0.0.1", 6379)]).master_for("shop"), redis.RedisCluster("127.0.0.1")
        equal([client.incr("found") for client in clients], [1, 2, 3])


def tools(office, _):
    """redis-cli, iredis, twemproxy, redis_exporter and collectd show the data"""
    office.redis("RPUSH", "basket", *["pear"] * 77)
    for option, shown in {"--scan": "basket", "--bigkeys": "77 items", "--memkeys": '"basket" has', "--keystats": "77 items", "role": "master"}.items():
        contains(office.run("redis-cli", option).stdout, shown)
    contains(office.run("sh", "-c", "echo lindex basket 0 | iredis").stdout, "pear")
    proxy = write(office, "twemproxy.yml", "store:\n  listen: 127.0.0.1:6391\n  redis: true\n  servers:\n   - 127.0.0.1:6379:1\n")
    with running(office, 6391, "nutcracker", "-c", proxy):
        equal(office.run("redis-cli", "-p", 6391, "llen", "basket").stdout, "77\n")
    with running(office, 9121, "prometheus-redis-exporter", "-check-keys=basket"):
        contains(fetch(office, "127.0.0.1:9121/metrics"), 'key="basket"} 77', "redis_up 1")
    plugins = f'Hostname office\nBaseDir "{office.folder}"\nLoadPlugin redis\nLoadPlugin csv\n'
    with running(office, None, "collectd", "-f", "-C", write(office, "collectd.conf", plugins)):
        wait_until(lambda: len(list(office.folder.glob("office/redis*/*"))) >= 12, 30, "twelve metrics of collectd")


def main():
    checks = Checks()
    programs = {one.__name__: one for one in (unbound, kamailio, nginx, rspamd, freeradius, failover, tools)}
    with Cluster(count=0, backend=Namespaces()) as site:
        checks.nodes = office, shop = site.add("office", 11), site.add("shop", 12)
        shop.settings |= {"resp.sentinel_name": "shop", "resp.answer_cluster": True}
        for host in office, shop:
            host.settings["resp.listen"] = ["127.0.0.1:6379"]
            host.start().wait_healthy()
        shop.join(office)
        for name in sys.argv[1:] or programs:
            with checks.case(f"{name}: {programs[name].__doc__}"):
                programs[name](office, shop)
    checks.end()


main()
