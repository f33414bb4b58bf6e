"""The Debian package is installed into a copy of this system. Then the steps of its user follow: create a configuration,
start the daemon as its unit does, set a key, stop.

The copy is an overlay over the root directory, so nothing of this system changes. The test needs the right to mount. It
does not run systemd.

Packages: patchelf
"""
import contextlib
import os
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/tidy"))
import documents  # noqa: E402
from checks import Checks, contains, equal  # noqa: E402
from cluster import TOP, Cluster, wait_until  # noqa: E402

BUILD = pathlib.Path(os.environ.get("STARLING_BIN") or TOP / "build/release/bin").parent
checks = Checks()


def run(*words, code=0):
    done = subprocess.run(list(map(str, words)), capture_output=True, text=True)
    equal(done.returncode, code, f"{shlex.join(map(str, words))}: {done.stdout}{done.stderr}")
    return done.stdout


def copy_of_this_system(folder):
    """The root of a copy, which exists for this process and its children only. None without the right to mount."""
    try:
        os.unshare(os.CLONE_NEWNS)
        run("mount", "--make-rprivate", "/")
        run("mount", "-t", "tmpfs", "none", folder)
        upper, work, root = (pathlib.Path(folder, name) for name in ("upper", "work", "root"))
        for path in (upper, work, root):
            path.mkdir()
        run("mount", "-t", "overlay", "overlay", "-o", f"lowerdir=/,upperdir={upper},workdir={work}", root)
        for name in ("proc", "dev"):
            run("mount", "--rbind", f"/{name}", root / name)
    except (OSError, AssertionError):
        return None
    return root


def exec_start(root, name="starlingd"):
    unit = (root / f"usr/lib/systemd/system/{name}.service").read_text()
    line = next(line for line in unit.splitlines() if line.startswith("ExecStart="))
    return shlex.split(line.removeprefix("ExecStart=").replace("%E", "/etc"))


def main(folder):
    run(sys.executable, TOP / "tools/release/pack.py", BUILD, folder)
    package = next(pathlib.Path(folder).glob("*.deb"))
    with checks.case("the package brings its libraries, and has man pages and shell completion"):
        equal(run("dpkg-deb", "--field", package, "Depends"), "passwd\n")
        contains(run("dpkg-deb", "--contents", package), "man1/starling.1.gz", "man8/starlingd.8.gz",
                 "system/starlingd.service", "system/starling-ready.service", "completions/starling")
    with checks.case("the package has every page of the manual, and their links work"):
        run("dpkg-deb", "--extract", package, f"{folder}/unpacked")
        installed = pathlib.Path(folder, "unpacked/usr/share/doc/starling")
        equal({page.relative_to(installed) for page in installed.glob("manual/**/*.md")},
              {page.relative_to(TOP / "deploy") for page in TOP.glob("deploy/manual/**/*.md")})
        equal(list(documents.broken_links(installed.glob("*/**/*.md"))), [])

    kept = pathlib.Path("/var/tmp", package.name)  # Visible in the copy.
    shutil.copy(package, kept)
    root = copy_of_this_system(folder)
    if root is None:
        kept.unlink()
        sys.exit("this test needs the right to mount a copy of the system: run it as root")

    def inside(*words, **options):
        return run("chroot", root, *words, **options)

    with checks.case("install, init, start as the unit does, set a key, stop"):
        contains(inside("dpkg", "--install", kept), "starling init", "starling join")
        for words, advice in ((["starling", "status"], "starling init"), (exec_start(root), "starling init"),
                              (["starling", "join", "s1cut@10.0.0.1:7"], "invitation is incomplete")):
            contains(subprocess.run(["chroot", root, *words], capture_output=True, text=True).stderr, advice)
        assert not (root / "etc/starling").exists()
        contains(inside("starling", "init"), "next: systemctl enable --now starlingd")
        inside("starlingd", "check-config", "--config", "/etc/starling/starling.toml")
        daemon = subprocess.Popen(["chroot", "--userspec=starling:starling", root, *exec_start(root)])
        try:
            ready = ["chroot", root, "starling", "health"]
            wait_until(lambda: subprocess.run(ready, capture_output=True).returncode == 0, 60, "the node is ready")
            loaded = [line for line in pathlib.Path(f"/proc/{daemon.pid}/maps").read_text().splitlines() if ".so" in line]
            assert loaded and all("/usr/lib/starling/lib/" in line for line in loaded), loaded
            inside("starling", "set", "greeting", "hello")
            equal(inside("starling", "get", "greeting").strip(), "hello")
            inside("starling", "backup", "/root/monday")  # The daemon may not write there.
            daemon.send_signal(signal.SIGTERM)
            equal(daemon.wait(20), 0, "exit code")
        finally:
            daemon.kill()
    with checks.case("the daemon starts on what root has restored"):
        inside("sh", "-c", "rm -rf /var/lib/starling/*")
        inside("starling", "restore", "/root/monday", "--config", "/etc/starling/starling.toml")
        daemon = subprocess.Popen(["chroot", "--userspec=starling:starling", root, *exec_start(root)])
        try:
            wait_until(lambda: subprocess.run(["chroot", root, "starling", "get", "greeting"],
                                              capture_output=True).stdout.strip() == b"hello", 60, "the restored key")
        finally:
            daemon.terminate()
            daemon.wait(20)
    with checks.case("the daemon that join starts serves no client before it has the data, and starling-ready waits"), \
            Cluster(pathlib.Path(folder, "cluster"), 1) as cluster:
        inside("sh", "-c", "rm -rf /var/lib/starling/* /etc/starling")
        (root / "usr/local/sbin/systemctl").write_text('#!/bin/sh\necho "$@" > /root/systemctl\n')
        (root / "usr/local/sbin/systemctl").chmod(0o755)
        office = cluster.nodes[0]
        office.redis("SET", "greeting", "chosen")
        revoked = office.invitation()
        office.cli("invite", "--revoke", revoked, check=True)
        join = subprocess.Popen(["chroot", root, "starling", "join", revoked], stderr=subprocess.PIPE, text=True)
        wait_until((root / "root/systemctl").exists, 30, "the start of the service")
        free_ports = ["--resp-listen=127.0.0.1:8379", "--admin-listen=127.0.0.1:8380", "--peers-listen=127.0.0.1:8381"]
        daemon = subprocess.Popen(["chroot", "--userspec=starling:starling", root, *exec_start(root), *free_ports])
        waiting = subprocess.Popen(["chroot", "--userspec=starling:starling", root, *exec_start(root, "starling-ready")])
        try:
            contains(join.communicate()[1], "revoked")
            inside("starling", "set", "greeting", "default", code=2)
            contains((root / "root/systemctl").read_text(), "enable --now starlingd")
            equal(waiting.poll(), None, "the exit code of starling-ready before the join")
            inside("starling", "join", office.invitation())
            equal(inside("starling", "get", "greeting").strip(), "chosen")
            equal(waiting.wait(60), 0, "the exit code of starling-ready")
        finally:
            waiting.kill()
            daemon.terminate()
            daemon.wait(20)
    with checks.case("join makes a satellite, which starling-ready waits for, but not when it boots without its upstream"), \
            Cluster(pathlib.Path(folder, "office"), 1) as cluster, contextlib.ExitStack() as services:
        def start(unit, *options):
            process = subprocess.Popen(["chroot", "--userspec=starling:starling", root, *exec_start(root, unit), *options])
            services.enter_context(process)
            services.callback(process.kill)
            return process

        inside("sh", "-c", "rm -rf /var/lib/starling/* /etc/starling /root/systemctl")
        office = cluster.nodes[0]
        office.redis("MSET", "price:1", "1.99", "wages:1", "secret")
        office.set_scope("shops", ["price:"])
        invitation = office.satellite_invitation("shops", "--name", "s17")
        office.cli("node", "freeze", check=True)  # It admits the host, but sends no data yet.
        join = subprocess.Popen(["chroot", root, "starling", "join", invitation], stdout=subprocess.PIPE, text=True)
        wait_until((root / "root/systemctl").exists, 30, "the start of the service")
        daemon, waiting = start("starlingd", *free_ports), start("starling-ready")
        wait_until(lambda: "s17" in office.cli("satellites", "list").stdout, 60, "the enrolment")
        equal(waiting.poll(), None, "the exit code of starling-ready before the download")
        office.cli("node", "thaw", check=True)
        contains(join.communicate()[0], "s17 is now a satellite")
        equal(waiting.wait(60), 0, "the exit code of starling-ready")
        inside("starling", "get", "wages:1", code=2)
        inside("grep", "-rF", invitation.partition("@")[0], "/etc/starling", "/var/lib/starling", code=1)
        office.stop()
        daemon.terminate()
        daemon.wait(20)
        start("starlingd", *free_ports)
        equal(start("starling-ready").wait(60), 0, "the exit code of starling-ready without an upstream")
        equal(inside("starling", "get", "price:1").strip(), "1.99")
    with checks.case("the shell completes commands and their options"):
        script = "source /usr/share/bash-completion/completions/starling; COMP_WORDS=({}); COMP_CWORD={}; _starling; " \
                 "echo ${{COMPREPLY[@]}}"
        equal(inside("bash", "-c", script.format("starling dif", 1)).strip(), "diff")
        contains(inside("bash", "-c", script.format("starling init --", 2)), "--name")
        equal(inside("bash", "-c", script.format("starling --json conflicts rules rev", 4)).strip(), "revoke")
    with checks.case("a removed package keeps the data"):
        inside("dpkg", "--purge", "starling")
        assert (root / "var/lib/starling/CURRENT").exists() and (root / "var/lib/starling/node.key").exists()
        assert not (root / "usr/bin/starlingd").exists()
    kept.unlink()


with tempfile.TemporaryDirectory(prefix="starling-") as scratch:
    main(scratch)
    subprocess.run(["umount", "-l", scratch], capture_output=True)
checks.end()
