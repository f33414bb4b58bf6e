"""`starling backup create -` and `starling backup restore -`: a whole archive is restored, and any other leaves nothing behind."""
import io
import os
import pathlib
import pty
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/harness"))

from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from procedures import code_of  # noqa: E402
from resp import Connection  # noqa: E402

PIPE, TROUBLE, NOBODY = subprocess.PIPE, 2, 65534
checks = Checks()


def start(*words, **options):
    return subprocess.Popen([cluster.binary("starling"), "--addr", node.socket_path, *words],
                            **{"stdin": PIPE, "stdout": PIPE, "stderr": PIPE, **options})


def finish(process, code, data=None):
    output, errors = process.communicate(data, timeout=60)
    equal(process.returncode, code, errors)
    return output, errors.decode()


def restore(data, code=0, **options):
    output, errors = finish(start("restore", "-", "--data-dir", volume, **options), code, data)
    equal(output, b"")
    return errors


def refuse(data, reason=""):
    contains(restore(data, TROUBLE), "the archive cannot be restored", reason)
    equal(os.listdir(volume), ["lost+found"])


def new_volume():
    shutil.rmtree(volume, ignore_errors=True)
    (volume / "lost+found").mkdir(0o700, parents=True)


def header(name, form=tarfile.PAX_FORMAT, **fields):
    entry = tarfile.TarInfo(name)
    for field, value in fields.items():
        setattr(entry, field, value)
    return entry.tobuf(form)


def whole_archives():
    with checks.case("the commands of the manual"):
        path = f"{pathlib.Path(cluster.binary('starling')).parent}:{os.environ['PATH']}"
        subprocess.run(["bash", "-eo", "pipefail", "-c", code_of("backup.md", "Stream a backup", placeholders={"/var/backups": folder})],
                       env={**os.environ, "PATH": path, "STARLING_ADDR": str(node.socket_path)}, check=True, capture_output=True)
    with checks.case("an archive may have extended headers, a leading directory and hidden files"):
        (folder / "monday/store/._CURRENT").write_text("from macOS")
        new_volume()
        restore(subprocess.check_output(["tar", "-c", "--format=pax", "-C", folder, "monday"]))
    with checks.case("a whole store is not replaced"):
        before = sorted(os.listdir(volume))
        contains(restore(archive, TROUBLE), "is not empty")
        equal(sorted(os.listdir(volume)), before)
    with checks.case("a restore that was killed at its last step is repeated, but removes no foreign file"):
        for name in "RESTORING", "monday.tar":
            (volume / name).touch()
        contains(restore(archive, TROUBLE), "is not empty")
        (volume / "monday.tar").unlink()
        restore(archive)
    if os.geteuid() == 0 and "4294967295" in pathlib.Path("/proc/self/uid_map").read_text():
        with checks.case("the volume may belong to root and be writable for a group"):
            new_volume()
            folder.chmod(0o755)
            os.chown(volume, 0, NOBODY)
            volume.chmod(0o2770)
            restore(archive, user=NOBODY, group=NOBODY)


def bad_archives():
    new_volume()
    entries = tarfile.open(fileobj=io.BytesIO(archive)).getmembers()
    places = {len(archive) - back for back in (1, 512, 1024)}
    for entry in max(entries, key=lambda entry: entry.size), entries[-1]:
        end = entry.offset_data + entry.size
        places |= {entry.offset, entry.offset + 130, entry.offset_data, end - 2, end}
    with checks.case("a truncated or damaged archive is refused"):
        refuse(b"", "empty")
        for place in places:
            refuse(archive[:place], "truncated")
            refuse(archive[:place] + bytes([archive[place] ^ 1]) + archive[place + 1:])
        refuse(archive[:entries[-1].offset] + bytes(1024), "no manifest")
        refuse(archive + archive, "other data follows")
    with checks.case("a hostile archive is refused"):
        for entry, reason in (
                (header("store/../../1.sst"), "points outside"), (header(f"{folder}/1.sst"), "points outside"),
                *((header("store/1.sst", type=kind, linkname="/etc/passwd"), "not a regular file")
                  for kind in (tarfile.SYMTYPE, tarfile.LNKTYPE, tarfile.FIFOTYPE, tarfile.GNUTYPE_LONGNAME)),
                (header("store/CURRENT"), "twice"), (header("store/1.sst"), "damaged"),
                *((header(name), "does not belong") for name in ("manifest", "store/node.key", "store/RESTORING", "other/store/1.sst")),
                (header("store/1.sst", pax_headers={"path": "../1.sst"}), "extended name"),
                (header("pax", type=tarfile.XHDTYPE, size=2**32), "too large"),
                (header("store/1.sst", size=2**32), "truncated"), (header("store/1.sst", tarfile.GNU_FORMAT, size=2**62), "invalid size")):
            refuse(archive[:-1024] + entry + bytes(1024), reason)
    with checks.case("a terminal is refused"):
        _, terminal = pty.openpty()
        contains(finish(start("backup", "-", stdout=terminal), TROUBLE)[1], "terminal")
        contains(restore(None, TROUBLE, stdin=terminal), "terminal")


def interruptions():
    with checks.case("the snapshot ends with the connection that has asked for it"):
        with Connection(node.socket_path) as client:
            snapshot = client.command("STARLING", "BACKUP")
            assert os.path.exists(snapshot)
        wait_until(lambda: not os.path.exists(snapshot), 10, "the removal")
    with checks.case("a slow, stalled or vanished reader leaves no snapshot, and disturbs no other"):
        backups = []
        node.cli("node", "freeze", check=True)
        equal(node.status()["frozen"], True)
        for _ in range(3):
            backups.append(start("backup", "-", bufsize=0))
            first = backups[-1].stdout.read(1)
            wait_until(lambda: not os.listdir(node.folder / "data/backup-for-client"), 10, "the removal")
        slow, stalled, vanished = backups
        stalled.send_signal(signal.SIGALRM)
        contains(finish(stalled, TROUBLE)[1], "not read for 10 minutes")
        vanished.stdout.close()
        contains(finish(vanished, TROUBLE)[1], "cannot write")
        node.kill()
        shutil.rmtree(node.folder / "data")
        late = first + finish(slow, 0)[0]
    with checks.case("a running restore excludes another; after SIGKILL, no daemon starts and the same command works"):
        with start("restore", "-", "--data-dir", volume, bufsize=0) as killed:
            killed.stdin.write(late[:-1])
            wait_until((volume / "CURRENT").exists, 30, "the restore")
            contains(restore(late, TROUBLE), "another restore")
            killed.kill()
            daemon = [cluster.binary("starlingd"), "--config", node.config_path, "--data-dir", volume]
            contains(subprocess.run(daemon, capture_output=True, text=True, timeout=60).stderr, "only partly restored")
            restore(late)
        volume.rename(node.folder / "data")
        equal(node.start().wait_running().redis("GET", "photo"), photo)
    with checks.case("the backup of a frozen node does not freeze the restored one"):
        equal(node.status()["frozen"], False)


with tempfile.TemporaryDirectory(prefix="starling-") as name, Cluster(pathlib.Path(name, "c"), 2) as cluster:
    folder, node, photo = pathlib.Path(name), cluster.nodes[0], os.urandom(200_000)
    volume = folder / "volume"
    checks.nodes = cluster.nodes
    node.redis("SET", "photo", photo)
    archive, note = finish(start("backup", "-"), 0)
    contains(note, f"{len(archive)} bytes")
    whole_archives()
    bad_archives()
    interruptions()
checks.end()
