"""Tries the files of a release as their users do, in containers without a compiler: tools/dev test release [PART...]

install: the package on Debian 12 and 13 with systemd, the first day; the archive.   image: the two nodes of start.md.
arm64: package and archive under qemu-user.   fleet: nine hosts with Ansible, an upgrade to starlingd_next under load; cloud-init.
satellites: an office and its satellites with Ansible, and their upgrade.   compose: deploy/compose/satellite.yaml.
previous: the previous release, installed by its own role, is upgraded under load while a host is off; a shop becomes a satellite.
"""
import contextlib
import json
import os
import pathlib
import re
import secrets
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(TOP / "tools/harness"), str(TOP / "tests/e2e")]
from checks import Checks, contains, equal  # noqa: E402
from cluster import wait_until  # noqa: E402
from procedures import code_of  # noqa: E402

DIST = TOP / "build/dist"
VERSION = next(DIST.glob("*_amd64.deb")).name.split("_")[1]
NEXT = f"{VERSION}-next"
PREVIOUS = "0.4.0"  # The commands in upgrade.md name it, too.
NAME = f"starling-release-{os.getpid()}"
SYSTEMD = "systemd systemd-sysv dbus"
# systemd needs control groups that it can write to: those below the container's own.
BOOT = "umount -R /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup; exec /sbin/init"
# Writes numbered keys with the prefix in its argument, and notes those that were acknowledged.
WRITER = """
import socket, sys, time
number = 0
while True:
    try:
        with socket.create_connection(("127.0.0.1", 7379)) as node:
            while True:
                number += 1
                key = f"{sys.argv[1]}{number}"
                node.sendall(f"*3\\r\\n$3\\r\\nSET\\r\\n${len(key)}\\r\\n{key}\\r\\n$1\\r\\nv\\r\\n".encode())
                if node.recv(999) == b"+OK\\r\\n":
                    print(key, flush=True)
                time.sleep(0.05)
    except OSError:
        time.sleep(0.05)
"""
TILL = """
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=starling get greeting
[Install]
WantedBy=multi-user.target
"""
checks = Checks()


def run(*words, code=0, stdin="", **options):
    """What the command prints. `code` None: any exit code."""
    done = subprocess.run(list(map(str, words)), input=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          timeout=900, **options)
    assert code in (None, done.returncode), f"{words}: exit {done.returncode}\n{done.stdout[-4000:]}"
    return done.stdout


def image_with(suite, packages):
    apt, tag = f"apt-get -q {os.environ.get('STARLING_APT_OPTIONS', '')}", f"starling/host:{suite}-{packages.split()[-1]}"
    run("docker", "build", "-t", tag, "-", stdin=f"FROM starling/base:{suite}\nENV DEBIAN_FRONTEND=noninteractive LANG=C.UTF-8\n"
                                                 f"RUN {apt} update && {apt} -y install --no-install-recommends {packages}")
    return tag


class Host:
    """Call it with a script for its shell."""

    def __init__(self, name, image, has_systemd=True):
        self.name, self.container = name, f"{NAME}-{name}"
        run("docker", "run", "-d", "--name", self.container, "--hostname", name, "--network", NAME, "--network-alias", name,
            "--cgroupns", "private", "--label", NAME, "--cap-add", "SYS_ADMIN", "--security-opt", "apparmor=unconfined", "--tmpfs", "/run", "--tmpfs", "/run/lock",
            "-e", "container=docker", "-v", f"{TOP}:/project:ro", "-w", "/project/build/dist", image,
            *(["sh", "-ec", BOOT] if has_systemd else ["sleep", "infinity"]))
        if has_systemd:
            wait_until(lambda: self("systemctl is-system-running", code=None).strip() in ("running", "degraded"), 120, "systemd", 0.3)

    def __call__(self, script, **options):
        return run("docker", "exec", "-i", self.container, "sh", "-ec", script, **options)

    def reboot(self):
        run("docker", "restart", self.container)
        wait_until(lambda: self("systemctl is-active multi-user.target", code=None).strip() == "active", 120, "the boot", 0.3)

    def type_in(self, script):
        """Commands of the manual. It answers the question of apt, and has downloaded only the package for its processor."""
        return self(script.replace("apt install", "apt -y install").replace("*.deb", "*_amd64.deb"))

    def status(self):
        return json.loads(self("starling status --json"))

    def keys(self):
        return set(self("starling kv scan -q").split())

    def start_writer(self, prefix):
        self(f"cat > /root/writer.py; systemd-run -u writer -p StandardOutput=file:/root/written python3 /root/writer.py {prefix}", stdin=WRITER)

    def stop_writer(self):
        """Returns the keys that were acknowledged."""
        return set(self("systemctl stop writer; cat /root/written").split())

    def switch_off(self):
        self("systemctl kill ssh; systemctl stop starlingd ssh")  # Ansible keeps its connections open.


def let_write(hosts):
    """Waits until each host has acknowledged more writes."""
    def count(host):
        return int(host("wc -l < /root/written"))

    for host, before in [(host, count(host)) for host in hosts]:
        wait_until(lambda: count(host) >= before + 20, 60, f"writes on {host.name}", 0.3)


@contextlib.contextmanager
def network():
    run("docker", "network", "create", "--internal", NAME)
    try:
        yield
    finally:
        for container in run("docker", "ps", "-aq", "--filter", f"label={NAME}").split():
            run("docker", "rm", "-fv", container)
        run("docker", "network", "rm", NAME)


def install():
    with checks.case("the checksums are right"):
        run("sha256sum", "-c", "SHA256SUMS", cwd=DIST)
    with checks.case("a package has at most 10 MB"):
        equal([(one.name, one.stat().st_size) for one in DIST.glob("*.deb") if one.stat().st_size > 10_000_000], [])
    for suite in ("bookworm", "trixie"):
        image = image_with(suite, SYSTEMD)
        first_day(suite, Host(f"{suite}-a", image), Host(f"{suite}-b", image))


def first_day(suite, a, b):
    with checks.case(f"{suite}: from apt install to two equal nodes"):
        founding, joining = re.split(r"\n(?=apt)", code_of("install.md", "Debian and Ubuntu"))
        line = re.search(r"^s1\S+", a.type_in(founding), re.M)[0]
        contains(b.type_in(re.sub(r"s1\S+", line, joining)), "starling init")
        a("starling set greeting hello && starling check --all")
        equal(b("starling get greeting").strip(), "hello")
    with checks.case(f"{suite}: the same steps again change nothing; the journal has no error"):
        contains(a("starling init"), "nothing was changed")
        contains(b(f"starling join {line}"), "nothing was changed")
        assert "level=" not in b("journalctl -u starlingd -p err")
    with checks.case(f"{suite}: the manual's commands for trouble, and to add users"):
        b.type_in(code_of("troubleshooting.md", "Troubleshooting"))
        b("cat > /etc/starling/users.acl", stdin=code_of("users.md", "Add users", "text"))
        config = re.sub(r"(?m)^\[resp\].*\n", code_of("users.md", "Add users", "toml"), b("cat /etc/starling/starling.toml"))
        b("cat > /etc/starling/starling.toml; umask 77; echo PASSWORD > /tmp/till", stdin=config)
        b.type_in(code_of("users.md", "Add users"))
        till = "starling --addr 127.0.0.1:7379 --user till --password-file /tmp/till"
        b(f"{till} set cart:1 tea")
        contains(b(f"{till} set price:tea 0", code=2), "permission")
    with checks.case(f"{suite}: one command lets other hosts connect; if the node then fails to start, its old configuration is restored"):
        contains(a("starling node expose 0.0.0.0:7381 --yes", code=2), "so it was restarted")
        a("starling node expose --yes")
        b("cat > /tmp/password", stdin=a("cat /etc/starling/resp.password"))
        b("cat > /tmp/trusted", stdin=a("cat /var/lib/starling/clients.crt"))
        b(f"starling --addr {a.name}:7379 --cacert /tmp/trusted --password-file /tmp/password get greeting")
    with checks.case(f"{suite}: a reload, with its warning as such in the journal; a start after SIGKILL"):
        a("sed -i '1a scrub_days = 3' /etc/starling/starling.toml; systemctl reload starlingd")
        wait_until(lambda: "scrub_days" in a("journalctl -u starlingd -p warning"), 20, "the warning", 0.3)
        a("kill -9 $(systemctl show -p MainPID --value starlingd)")
        wait_until(lambda: a("starling get greeting", code=None).strip() == "hello", 30, "the node again", 0.3)
    with checks.case(f"{suite}: the boot does not wait for a node without a cluster, but an application does"):
        b("cat > /etc/systemd/system/till.service", stdin=code_of("members.md", "Start applications with systemd", "ini") + TILL)
        b("systemctl enable till; systemctl stop starlingd; rm -r /var/lib/starling/*")  # `join` has set await_join.
        b.reboot()
        equal(b("systemctl is-active starlingd till", code=None).split(), ["active", "inactive"])
        b(f"starling join {a('starling invite -q').strip()}")
        wait_until(lambda: b("systemctl is-active till", code=None).strip() == "active", 60, "the application", 0.3)
    with checks.case(f"{suite}: a purge keeps the data; then the archive works for a user without privileges"):
        a("apt-get -y purge starling && test -e /var/lib/starling/CURRENT")
        a("tar -xf starling_*_amd64.tar.gz -C /opt && cd / && runuser -u nobody /opt/starling-*/self-test")


def image():
    with checks.case("the two nodes of start.md, word for word; the image has at most 40 MB"):
        script = code_of("start.md", "Two nodes from a release")
        contains(run("sh", "-ec", script, cwd=DIST), "edge-b is now in a cluster", "hello\n")
        size = int(run("docker", "image", "inspect", "--format", "{{.Size}}", f"starling:{VERSION}-amd64"))
        print(f"      {size / 1e6:.1f} MB")
        assert size <= 40_000_000
    with checks.case("the image for arm64 loads"):
        run("docker", "load", "-i", next(DIST.glob("*_arm64.image.tar.gz")))
        equal(run("docker", "image", "inspect", "--format", "{{.Architecture}}", f"starling:{VERSION}-arm64"), "arm64\n")


def arm64():
    host = Host("arm", image_with("trixie", "qemu-user"), has_systemd=False)
    # The daemon restarts itself, so the kernel must know the emulator. Since Linux 6.7 a user namespace has its own list.
    emulated = "unshare -Urm sh -ec 'mount -t binfmt_misc none /mnt; cat /usr/share/qemu/binfmt.d/qemu-aarch64.conf > /mnt/register; $0' "
    with checks.case("arm64, the archive: two nodes join, differ, and are equal again"):
        contains(host(f"tar -xf starling_*_arm64.tar.gz -C /opt; {emulated} /opt/starling-*/self-test"), "works on this host")
    with checks.case("arm64, the package: the same"):
        host("dpkg --add-architecture arm64; dpkg -i starling_*_arm64.deb; cp /opt/starling-*/self-test /tmp")
        contains(host(f"{emulated} /tmp/self-test"), "works on this host")
    with checks.case("arm64: the dpkg of Debian 12 reads the package"):
        Host("old", "starling/base:bookworm", has_systemd=False)("dpkg-deb -x starling_*_arm64.deb /tmp")


def go_back(host, member, newer, older, folder="."):
    """`folder` has the older package."""
    host("systemctl kill --signal STOP writer")
    host.type_in(f"cd {folder}\n" + code_of("upgrade.md", "Go back", placeholders={PREVIOUS: older}))
    steps = code_of("backup.md", "Restore a host", placeholders={"monday": f"before-{newer}", "edge-b": host.name})
    restoring, inviting, joining = steps.split("\n\n")
    host.type_in(restoring)
    host.type_in(joining.replace("INVITATION", re.search(r"^s1\S+", member.type_in(inviting), re.M)[0]))
    host("systemctl kill --signal CONT writer")
    equal(host.status()["version"], older)


class Operator(Host):
    """Makes hosts with these names, and runs the playbooks on them. `groups`: their part of the inventory."""

    def __init__(self, names, groups):
        super().__init__("operator", image_with("trixie", "openssh-client ansible-core"), has_systemd=False)
        with_ssh = image_with("bookworm", f"{SYSTEMD} python3-apt openssh-server")
        self.hosts = [Host(name, with_ssh) for name in names]
        key = self("ssh-keygen -q -N '' -f /root/.ssh/id_ed25519; cat /root/.ssh/id_ed25519.pub")
        for host in self.hosts:
            host("mkdir -p /root/.ssh; cat > /root/.ssh/authorized_keys", stdin=key)
        self.set_groups(groups)

    def set_groups(self, groups):
        self("cat > /root/hosts", stdin=f"{groups}\n[all:vars]\nansible_user=root\nansible_python_interpreter=/usr/bin/python3\n")

    def play(self, book, variables, flags="", project="/project", **options):
        return self("ANSIBLE_HOST_KEY_CHECKING=0 ANSIBLE_PIPELINING=1 ansible-playbook -i /root/hosts "
                    f"{project}/deploy/ansible/{book}.yml -e '{variables}' {flags}", **options)

    def upgrade(self, version=NEXT, folder="package-next", **options):
        return self.play("upgrade", f"starling_version={version} starling_release_folder=/project/build/{folder} starling_equal_within=40s", **options)


def fleet():
    operator = Operator([f"edge-{number}" for number in range(1, 10)], "[starling]\nedge-[1:9]")
    hosts, play, upgrade = operator.hosts, operator.play, operator.upgrade
    released = f"starling_version={VERSION} starling_token={secrets.token_hex()}"

    def versions():
        return [host.status()["version"] for host in hosts]

    with checks.case("the role makes one cluster of nine hosts, and a second run changes nothing"):
        play("install", released)
        contains(hosts[8]("starling check --all --within 60s"), "9 of 9")
        equal(re.findall(r"changed=(\d+)", play("install", released)), ["0"] * 9)
    for host in hosts:
        host.start_writer(f"{host.name}:")
    with checks.case("one host is upgraded as the manual says"):
        hosts[1].type_in("cd ../package-next\n" + code_of("upgrade.md", "Upgrade", placeholders={"VERSION": NEXT}))
    with checks.case("an upgrade under load stops at the fourth host, which replicates no more after its restart"):
        hosts[3]("mkdir /run/systemd/system/starlingd.service.d; cat > /run/systemd/system/starlingd.service.d/fault.conf",
                 stdin="[Service]\nExecStartPost=starling node freeze\n")
        upgrade(code=2)
        equal(versions(), [NEXT] * 4 + [VERSION] * 5)
        hosts[3]("starling node thaw")
    with checks.case("one host goes back as the manual says"):
        go_back(hosts[1], hosts[0], NEXT, VERSION)
    with checks.case("then the upgrade goes on without a host that is off and one whose service is stopped, and names both"):
        hosts[5].switch_off()
        hosts[6]("systemctl stop starlingd")
        contains(upgrade(), "edge-6 was skipped: unreachable", "edge-7 was skipped: starlingd is stopped")
        for host in hosts[5:7]:
            host("systemctl start ssh starling-ready")
        equal(versions(), [NEXT] * 5 + [VERSION] * 2 + [NEXT] * 2)
    with checks.case("the next run upgrades them, and every host has every acknowledged write"):
        upgrade()
        equal(versions(), [NEXT] * 9)
        written = {key for host in hosts for key in host.stop_writer()}
        hosts[0]("starling check --all --within 60s")
        print(f"      {len(written):,} writes")
        assert len(written) > 1000
        for host in hosts:
            equal(written - host.keys(), set(), f"missing on {host.name}")
    with checks.case("a tenth host joins by cloud-init"):
        hosts[0]("systemd-run python3 -m http.server -d /project/build/dist")
        package = f"starling_{VERSION}_amd64.deb"
        text = (TOP / "deploy/cloud-init.yaml").read_text().replace("https://files.example/starling.deb", f"http://edge-1:8000/{package}")
        text = text.replace("CHECKSUM", run("sha256sum", DIST / package).split()[0]).replace("INVITATION", hosts[0]("starling invite -q").strip())
        new = Host("edge-10", image_with("trixie", f"{SYSTEMD} curl cloud-init"))
        new("cat > /etc/cloud/cloud.cfg.d/starling.cfg; cloud-init schema -c /etc/cloud/cloud.cfg.d/starling.cfg", stdin=text)
        new("echo 'datasource_list: [None]' > /etc/cloud/cloud.cfg.d/zz.cfg; cloud-init init || true;"
            "cloud-init single --name runcmd; cloud-init single --name scripts_user")
        contains(new("starling check --all --within 60s"), "10 of 10")


def satellites():
    groups = "[starling]\noffice\n[starling_satellites]\nshop-[1:3]"
    operator = Operator(["office", "shop-1", "shop-2", "shop-3"], groups)
    office, *shops = operator.hosts
    members = f"starling_version={VERSION} starling_token={secrets.token_hex()}"
    operator.play("install", members)
    office("starling satellites scopes set shops --read price: --read 'to:{name}:' --send orders --write 'stock:{name}:' --upstream office:7381")
    office("starling set to:shop-2:note hello")
    invitation = office("starling satellites invite shops --valid forever -q").strip()
    invited = f"starling_version={VERSION} starling_invitation={invitation}"

    with checks.case("the role enrols each host under its name, shows the invitation to nobody, and a second run changes nothing"):
        shown = operator.play("satellites", invited, "-v --diff")
        equal([shop.status()["satellite"]["name"] for shop in shops], ["shop-1", "shop-2", "shop-3"])
        equal(shops[1]("starling get to:shop-2:note").strip(), "hello")
        assert invitation.partition("@")[0] not in shown + shops[0]("journalctl")
        equal(shops[0]("stat -c '%n %a' /etc/starling/*"), "/etc/starling/starling.toml 640\n")
        equal(re.findall(r"changed=(\d+)", operator.play("satellites", invited)), ["0"] * 3)
    with checks.case("the role gives no token to a satellite, and refuses to enrol a member"):
        operator.set_groups("[starling]\nshop-1\n[starling_satellites]\noffice")
        contains(operator.play("install", members, code=2), "shop-1 is a satellite")
        contains(operator.play("satellites", invited, code=2), "office has run as a member")
        operator.set_groups(groups)
        shops[0]("test ! -e /etc/starling/token")
        office("! grep '^join' /etc/starling/starling.toml")
    with checks.case("a satellite that boots without its upstream starts its application"):
        office("systemctl stop starlingd")
        shops[1]("cat > /etc/systemd/system/till.service; systemctl enable till",
                 stdin=code_of("members.md", "Start applications with systemd", "ini") + TILL.replace("greeting", "to:shop-2:note"))
        shops[1].reboot()
        wait_until(lambda: shops[1]("systemctl is-active till", code=None).strip() == "active", 60, "the application", 0.3)
        office("systemctl start starling-ready")
    with checks.case("the role gives the satellites another address"):
        address = office("hostname -i").strip() + ":7381"
        operator.play("satellites", invited, f"-e '{json.dumps({'starling_upstreams': [address]})}'")
        equal([shop.status()["satellite"]["upstream_address"] for shop in shops], [address] * 3)
    with checks.case("a satellite that uploads is upgraded before its upstream"):
        shops[2].start_writer("stock:shop-3:")
        let_write([shops[2]])
        operator.upgrade(flags="--limit shop-3")
        equal([host.status()["version"] for host in operator.hosts], [VERSION] * 3 + [NEXT])
        shops[2]("starling redis xadd orders '*' item tea; starling check")
        contains(office("starling redis xrange orders - +"), "tea", "shop-3")
    with checks.case("an upgrade stops at the first satellite, which finds no upstream after its restart"):
        shops[0]("echo STARLING_PEERS_UPSTREAM=127.0.0.1:9 > /etc/starling/environment")
        contains(operator.upgrade(code=2), "127.0.0.1:9")
        equal([host.status()["version"] for host in operator.hosts], [NEXT, NEXT, VERSION, NEXT])
    with checks.case("the next run goes on, and names that satellite"):
        contains(operator.upgrade(), "shop-1 is not in sync")
        equal((shops[1].status()["version"], shops[1].status()["satellite"]["state"]), (NEXT, "in_sync"))
    with checks.case("the office has every write that the uploading satellite has acknowledged"):
        let_write([shops[2]])
        written = shops[2].stop_writer()
        shops[2]("starling check")
        equal(written - office.keys(), set(), "missing at the office")


def previous():
    operator = Operator(["office", "shop-1", "shop-2", "shop-3"], "[starling]\noffice\nshop-[1:3]")
    hosts = office, reverted, converted, closed = operator.hosts
    token = f"starling_token={secrets.token_hex()}"

    def versions(among=hosts):
        return [host.status()["version"] for host in among]

    def ids():
        return [host.status()["id"] for host in (office, converted, closed)]  # A restore gives a host a new id.

    _, backing_up, *installing = code_of("upgrade.md", "Upgrade", placeholders={"VERSION": VERSION}).splitlines()
    with checks.case(f"the role of {PREVIOUS} makes a cluster of four hosts with its package"):
        folder = "/project/build/dist-previous"
        operator.play("install", f"starling_version={PREVIOUS} starling_release_folder={folder} {token}", project=folder)
        equal(versions(), [PREVIOUS] * 4)
        first_ids = ids()
        office("starling set price:discontinued 1.99")
        contains(office("starling check --all --within 60s"), "4 of 4")
        office.start_writer("price:")
        for shop in hosts[1:]:
            shop.start_writer(f"stock:{shop.name}:")
        let_write(hosts)
        reverted.type_in(backing_up)
    with checks.case("this role upgrades three hosts under load, and names the fourth, which is off"):
        closed.switch_off()
        office("starling del price:discontinued")
        contains(operator.upgrade(VERSION, "dist"), "shop-3 was skipped: unreachable", "Offline members: shop-3")
        equal(versions(hosts[:3]), [VERSION] * 3)
        let_write(hosts[:3])
        wait_until(lambda: "is waiting for shop-3;" in office("starling doctor", code=None), 60, lambda: office("starling doctor", code=None), 1)
    with checks.case(f"the fourth returns with {PREVIOUS}, and catches up"):
        closed("systemctl start ssh starlingd")
        let_write(hosts)
        contains(closed("starling check --all --within 60s"), "4 of 4")
        equal(versions([closed]), [PREVIOUS])
        closed("starling get price:discontinued", code=1)
    with checks.case(f"one host goes back to {PREVIOUS}, and is upgraded again, both as the manual says"):
        go_back(reverted, office, VERSION, PREVIOUS, "../dist-previous")
        let_write(hosts)
        reverted("rm -r /var/backups/starling-*")
        reverted.type_in("\n".join(["starling check --within 10m", backing_up, *installing]))  # See "From 0.4 to 0.5".
        equal(versions(), [VERSION] * 3 + [PREVIOUS])
    with checks.case("the next run upgrades the fourth; the hosts keep their ids, have the new unit, and need no other change"):
        operator.upgrade(VERSION, "dist")
        equal(versions(), [VERSION] * 4)
        equal(ids(), first_ids)
        let_write(hosts)
        wait_until(lambda: "is waiting for" not in office("starling doctor", code=None), 60, lambda: office("starling doctor", code=None), 1)
        for host in hosts:
            host("systemctl start starling-ready")
        equal(re.findall(r"changed=(\d+)", operator.play("install", f"starling_version={VERSION} {token}")), ["0"] * 4)
    with checks.case("a shop becomes a satellite under load as the manual says, and the role then manages it"):
        office("starling satellites scopes set shops --read price: --write 'stock:{name}:' --upstream office:7381")
        converted("sed -i '/^token_file =/d; /^seeds =/d' /etc/starling/starling.toml; rm /etc/starling/token; systemctl restart starlingd")
        inviting, joining = code_of("satellites.md", "Turn a member into a satellite", placeholders={"s18": converted.name}).split("\n\n")
        invitation = re.search(r"^sat1\S+", office.type_in(inviting), re.M)[0]
        converted.type_in(joining.replace("INVITATION", invitation))
        operator.set_groups("[starling]\noffice\nshop-1\nshop-3\n[starling_satellites]\nshop-2")
        operator.play("satellites", f"starling_version={VERSION} starling_invitation={invitation}")
        equal(converted.status()["satellite"]["name"], converted.name)
        let_write(hosts)
    with checks.case("the members have every acknowledged write and the delete, and the satellite has exactly its scope"):
        written = {key for host in hosts for key in host.stop_writer()}
        print(f"      {len(written):,} writes")
        converted("starling check --within 60s")
        contains(office("starling check --all --within 60s"), "3 of 3")
        office("starling satellites wait shops")
        for host in (office, reverted, closed):
            equal(written - host.keys(), set(), f"missing on {host.name}")
            host("starling get price:discontinued", code=1)
        equal(converted.keys() ^ {key for key in office.keys() if key.startswith(("price:", "stock:shop-2:"))}, set(), "wrong on the satellite")


def compose():
    """The satellite is connected to the office's network only after its start."""
    run("docker", "load", "-i", next(DIST.glob("*_amd64.image.tar.gz")))
    image, office = f"starling:{VERSION}-amd64", f"{NAME}-office"
    run("docker", "run", "-d", "--name", office, "--network", NAME, "--network-alias", "office", "--label", NAME, "-e", "STARLING_NAME=office", image)

    def starling(container, *words, **options):
        return run("docker", "exec", container, "starling", *words, **options).strip()

    def health(container):
        return run("docker", "inspect", "--format", "{{.State.Health.Status}}", container).strip()

    wait_until(lambda: health(office) == "healthy", 60, "the office", 0.3)
    starling(office, "set", "price:1", "1.99")
    starling(office, "satellites", "scopes", "set", "shops", "--read", "price:", "--upstream", "office:7381")
    invitation = starling(office, "satellites", "invite", "shops", "--name", "s17", "-q")
    program = "docker-compose" if subprocess.run(["docker", "compose", "version"], capture_output=True).returncode else "docker compose"
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as cleanup:
        settings = f"{folder}/satellite.toml"
        options = {"cwd": TOP, "env": os.environ | {
            "STARLING_IMAGE": image, "STARLING_SETTINGS": settings, "STARLING_NAME": "s17", "COMPOSE_PROJECT_NAME": NAME}}
        script = re.search(r"```sh\n(.*?)```", (TOP / "deploy/compose/README.md").read_text(), re.S)[1]
        script = script.replace("INVITATION", invitation).replace("/etc/starling/satellite.toml", settings).replace("docker compose", program)
        *starting, waiting = script.splitlines()
        words = [*program.split(), "-f", "deploy/compose/satellite.yaml"]
        cleanup.callback(run, *words, "down", "-v", **options)
        with checks.case("a satellite is not healthy before its first download, and then has its keys"):
            run("sh", "-ec", "\n".join(starting), **options)
            shop = run(*words, "ps", "-q", **options).strip()
            wait_until(lambda: "upstream" in starling(shop, "health", code=None), 60, "the daemon", 0.3)
            equal(health(shop), "starting")
            run("docker", "network", "connect", NAME, shop)
            run("sh", "-ec", waiting, **options)
            equal(starling(shop, "get", "price:1"), "1.99")
        with checks.case("neither the engine nor the log shows the invitation"):
            assert invitation.partition("@")[0] not in run("docker", "inspect", shop) + run(*words, "config", **options) + run("docker", "logs", shop)
        with checks.case("a new container on the same volume is healthy without its upstream, and keeps its name"):
            run(*words, "up", "-d", "--force-recreate", **options)
            run("docker", "stop", office)
            shop = run(*words, "ps", "-q", **options).strip()
            wait_until(lambda: health(shop) == "healthy", 60, "the health check", 0.3)
            equal((starling(shop, "get", "price:1"), json.loads(starling(shop, "status", "--json"))["satellite"]["name"]), ("1.99", "s17"))


PARTS = {part.__name__: part for part in (install, image, arm64, fleet, satellites, previous, compose)}
if set(sys.argv[1:]) - set(PARTS):
    sys.exit(__doc__)
for chosen in sys.argv[1:] or PARTS:
    with network():
        PARTS[chosen]()
checks.end()
