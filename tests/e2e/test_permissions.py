"""Files are private whatever the umask, and root does not write as root where another account can plant links."""
import contextlib
import json
import os
import pathlib
import pwd
import stat
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

BAD_CONFIGURATION, PIPE = 78, subprocess.PIPE
OWNER, STRANGER = 10001, 10002
checks = Checks()


def account(user, *groups):
    return {"user": user, "group": user, "extra_groups": groups}


def mode(path):
    return oct(stat.S_IMODE(path.stat().st_mode))


def directory(name, permissions, user=-1, group=-1):
    path = folder / name
    path.mkdir()
    os.chown(path, user, group)
    path.chmod(permissions)
    return path


def starling(*words, code=0, **options):
    done = subprocess.run([cluster.binary("starling"), *words], **{"stdout": PIPE, "stderr": PIPE, "text": True, "timeout": 60, **options})
    equal(done.returncode, code, done.stderr)
    return done


def daemon_words(data, *more, socket=None):
    return [cluster.binary("starlingd"), "--name=node", f"--data-dir={data}", f"--resp-socket={socket or sockets / 's'}", "--resp-listen", "",
            "--admin-listen=127.0.0.1:8380", "--peers-listen=127.0.0.1:8381", *more]


@contextlib.contextmanager
def daemon(data, *more, socket=None, **options):
    health = [cluster.binary("starling"), "--addr", socket or sockets / "s", "health"]
    with subprocess.Popen(daemon_words(data, *more, socket=socket), **options) as process:
        try:
            wait_until(lambda: process.poll() is not None or subprocess.run(health, capture_output=True).returncode == 0, 60, "the start")
            equal(process.poll(), None, "exit code")
            yield process
        finally:
            process.kill()


def refusal(data, *more):
    done = subprocess.run(daemon_words(data, *more), capture_output=True, text=True, timeout=20)
    equal(done.returncode, BAD_CONFIGURATION, done.stderr)
    return done.stderr


def data_fixes():
    done = subprocess.run([cluster.binary("starling"), "--addr", sockets / "s", "doctor", "--json"], capture_output=True)
    return [one["fix"] for one in json.loads(done.stdout)["findings"] if (one["topic"], one["level"]) == ("data", "failure")]


def open_files(top, bits=0o077):
    return [path for path in top.rglob("*") if path.stat().st_mode & bits and not path.is_socket()]


def private_files():
    data = node.folder / "data"
    with checks.case("a new store, a backup and an export are private"):
        node.cli("backup", "create", backup, check=True)
        node.cli("kv", "export", folder / "export", check=True)
        equal((mode(data), mode(backup), mode(folder / "export")), ("0o700", "0o700", "0o600"))
        equal(open_files(data) + open_files(backup), [])
    with checks.case("redirected secrets and data are closed to all users, but a value is not"):
        for command in "backup create -", "kv export -", "cluster token create", "invite", "audit report create", "get card":
            with open(folder / command, "w") as file:
                starling("--addr", node.socket_path, *command.split(), stdout=file)
            equal(mode(folder / command), "0o666" if command == "get card" else "0o660", command)
    with checks.case("an existing data directory is restricted at the start"):
        node.stop()
        data.chmod(0o755)
        node.start().wait_ready()
        equal((mode(data), mode(node.socket_path)), ("0o700", "0o660"))
    with checks.case("the daemon can read what init creates, and nobody else can change it"):
        for umask in 0, 0o077:
            made = folder / f"init{umask}"
            starling("init", made, "--name", "a", umask=umask)
            equal([mode(path) for path in (made, made / "starling.toml", made / "data")], ["0o755", "0o644", "0o700"])


def shared_directories():
    with checks.case("the group reaches a socket in the data directory, but no file"):
        data = directory("with-socket", 0o755, OWNER, OWNER) / "data"
        for _ in range(2):
            with daemon(data, socket=data / "s", **account(OWNER)):
                starling("--addr", data / "s", "set", "a", "b", **account(STRANGER, OWNER))
                equal(open_files(data), [])
            (data / "FORMAT").chmod(0o644)
    with checks.case("on a volume of root, the files are restricted"):
        volume = directory("volume", 0o2775, 0, OWNER)
        starling("backup", "restore", "-", "--data-dir", volume, input=archive, text=False, **account(OWNER))
        for path in volume.iterdir():
            path.chmod(0o664)
        with daemon(volume, **account(OWNER)):
            equal((mode(volume), open_files(volume), data_fixes()), ("0o2775", [], []))
    with checks.case("if all users can write to the volume, doctor fails until its advice is followed"):
        os.chown(volume, 0, 0)
        volume.chmod(0o777)
        with daemon(volume, **account(OWNER)):
            [fix] = data_fixes()
            subprocess.run(fix, shell=True, check=True)
            equal(data_fixes(), [])
        with daemon(volume, **account(OWNER)):
            equal(mode(volume), "0o700")


def restores_by_root():
    victim = folder / "victim"
    victim.write_text("root's own")
    victim.chmod(0o660)
    with checks.case("root restores a backup that only it can read, as the owner of the nearest directory"):
        data = directory("home", 0o755, OWNER, OWNER) / "data"
        starling("backup", "restore", backup, "--data-dir", data)
        equal({(path.stat().st_uid, path.stat().st_gid) for path in (data, *data.iterdir())}, {(OWNER, OWNER)})
    with checks.case("a link that is planted during a restore does not lead to a file of root or of its group"):
        data = directory("planted", 0o700, OWNER, 0)
        words = [cluster.binary("starling"), "backup", "restore", "-", "--data-dir", data]
        with subprocess.Popen(words, stdin=PIPE, stderr=PIPE, extra_groups=[0]) as restore:
            wait_until((data / "RESTORING").exists, 30, "the restore")
            (data / "FORMAT").symlink_to(victim)
            restore.communicate(archive, timeout=60)
        equal(victim.read_text(), "root's own")
    with checks.case("a restore that has switched its user still ends with the command that started it"):
        data = directory("killed", 0o700, OWNER, OWNER)
        with subprocess.Popen([*words[:-1], data], stdin=PIPE, stderr=PIPE) as restore:
            wait_until((data / "RESTORING").exists, 30, "the restore")
            restore.kill()
            starling("backup", "restore", backup, "--data-dir", data)
    with checks.case("root follows a link to the data directory only if it belongs to root or to the directory's owner"):
        link = folder / "home/link"
        for user in 0, STRANGER:
            target = directory(f"target{user}", 0o755, user, user)
            link.symlink_to(f"../{target.name}")
            os.lchown(link, OWNER, OWNER)
            for data in link, link / "data":
                contains(starling("backup", "restore", backup, "--data-dir", data, code=2).stderr, "symbolic link")
                contains(refusal(data), "symbolic link")
            equal((mode(target), os.listdir(target)), ("0o755", []))
            os.lchown(link, user, user)
            starling("backup", "restore", backup, "--data-dir", link)
            link.unlink()
    with checks.case("root refuses its own directory if others can write to it or its parent, until its advice is followed"):
        for number, (permissions, group) in enumerate(((0o777, 0), (0o775, OWNER))):
            for place in "itself", "parent", "missing":
                shared = directory(f"{place}{number}", permissions, 0, group)
                data = shared if place == "itself" else shared / "data"
                if place == "parent":
                    data.mkdir(0o700)
                words = "backup", "restore", backup, "--data-dir", data
                contains(starling(*words, code=2).stderr, "other accounts can write")
                subprocess.run(["chmod", *refusal(data).split(": chmod ")[1].split()], check=True)
                starling(*words)
    with checks.case("root compares a backup of another user"):
        subprocess.run(["chown", "-R", str(OWNER), backup], check=True)
        starling("--addr", node.socket_path, "diff", backup)


def starts_by_root():
    with checks.case("root leaves init in another user's directory to that user"):
        theirs = directory("theirs", 0o755, OWNER, OWNER)
        starling("init", theirs, "--name", "a", code=2)
        starling("init", theirs, "--name", "a", **account(OWNER))
    with checks.case("the daemon takes the user and the groups of the owner, for good"):
        nobody = pwd.getpwnam("nobody")
        data = directory("nobodys", 0o700, nobody.pw_uid, 0)
        with daemon(data, socket=data / "s", extra_groups=[0]) as process:
            status = dict(line.split(":", 1) for line in pathlib.Path(f"/proc/{process.pid}/status").read_text().splitlines())
        equal([set(map(int, status[name].split())) for name in ("Uid", "Gid", "Groups")], [{nobody.pw_uid}, {nobody.pw_gid}, {nobody.pw_gid}])
        equal(int(status["CapPrm"], 16), 0)
    with checks.case("a file that only root can read is refused at the start, not at the first restart"):
        password = folder / "password"
        password.write_text("open sesame")
        password.chmod(0o600)
        contains(refusal(data, f"--resp-password-file={password}"), str(password), "runs as the owner")
    for sentence, change in ("files of root in the owner's directory", ["CURRENT"]), ("root's directory inside the owner's", ["-R", "."]):
        with checks.case(f"{sentence}: the daemon starts after the advised command"):
            data = folder / "home/data"
            subprocess.run(["chown", "0:0", *change], cwd=data, check=True)
            subprocess.run(["chown", *refusal(data).split(": chown ")[1].split()], check=True)
            with daemon(data):
                equal(starling("--addr", sockets / "s", "get", "card").stdout.strip(), "1234")


def cluster_in(place):
    """The harness would create directories that all users can write to, and root refuses those."""
    for part in "c", "c/edge-a", "c/edge-a/data":
        pathlib.Path(place, part).mkdir(0o755)
    return Cluster(pathlib.Path(place, "c"), 1)


os.umask(0)
with tempfile.TemporaryDirectory(prefix="starling-") as name, cluster_in(name) as cluster:
    folder, node = pathlib.Path(name), cluster.nodes[0]
    backup = folder / "backup"
    checks.nodes = cluster.nodes
    node.redis("SET", "card", "1234")
    private_files()
    if os.geteuid() == 0 and "4294967295" in pathlib.Path("/proc/self/uid_map").read_text():
        folder.chmod(0o755)
        archive, sockets = (folder / "backup create -").read_bytes(), directory("run", 0o755, OWNER, OWNER)
        shared_directories()
        restores_by_root()
        starts_by_root()
checks.end()
