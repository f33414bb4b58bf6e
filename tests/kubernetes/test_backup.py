"""A backup that is larger than a pod's memory passes through `kubectl exec` in both directions."""
import concurrent.futures
import contextlib
import subprocess
import threading
import time

from checks import contains, equal
from kube import CONTAINER, DATA_DIR, scenario, wait_for

VALUE_BYTES = 100_000
# Prints the container's limit and statistics for each line of input, with cgroup v1 or v2.
SAMPLER = """cd /sys/fs/cgroup; [ -d memory ] && cd memory
while read line; do echo limit $(cat memory.limit_in_bytes memory.max memory.stat 2>/dev/null); done"""
UNRECLAIMABLE = ("rss", "anon", "shmem", "dirty", "file_dirty", "writeback", "file_writeback")


def start_in(pod, *words, container=CONTAINER):
    return subprocess.Popen(["kubectl", "exec", "-i", pod.name, "-c", container, "--", *words], env=pod.space.env,
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, bufsize=0)


@contextlib.contextmanager
def within_memory(pod, what, container=CONTAINER):
    """Clean page cache fills any limit and does no harm, so this measures the rest."""
    def sample():
        sampler.stdin.write(b"\n")
        words = sampler.stdout.readline().decode().split()
        stat = dict(zip(words[::2], map(int, words[1::2])))
        return sum(stat.get(name, 0) for name in UNRECLAIMABLE) >> 20, stat["limit"] >> 20

    def watch():
        while not has_ended.wait(0.1):
            samples.append(sample())

    with start_in(pod, "sh", "-c", SAMPLER, container=container) as sampler, concurrent.futures.ThreadPoolExecutor() as pool:
        samples, has_ended, began = [sample()], threading.Event(), time.monotonic()
        watching = pool.submit(watch)
        try:
            yield
        finally:
            has_ended.set()
        watching.result()
    before, (peak, limit) = samples[0][0], max(samples)
    print(f"      {what}: {time.monotonic() - began:.0f} s; {before} MiB before, peak {peak} of {limit} MiB; {pod.restarts()} restarts")
    assert peak < limit * 3 / 4, f"the {what} came close to the memory limit"
    equal(pod.restarts(), 0)


@scenario
def large_backup(space):
    """A backup of 500 MB is restored into a new release within the memory limit, and no key differs."""
    def shell(line, **options):
        return space.run("sh", "-c", line, cwd=space.folder, **options)

    count = 200 if space.options.small else 5000
    archive = space.folder / "backup.tar"
    space.cleanup.callback(archive.unlink, missing_ok=True)
    shop = space.install("shop", {"replicas": 2})
    shop[0].fill("photo:", count, VALUE_BYTES)
    shop.wait_equal(600)

    # containerd keeps the pipe open, so this backup stays blocked until its timeout.
    with start_in(shop[0], "starling", "backup", "create", "-") as lost:
        assert lost.stdout.read(1)
        lost.kill()
    wait_for(lambda: not shop[0].exec("ls", f"{DATA_DIR}/backup-for-client").stdout, 30, "the removal of the snapshot")
    with within_memory(shop[0], "backup"):
        done = shell("kubectl exec shop-0 -c starling -- starling backup create - > backup.tar")
    contains(done.stderr, f"{archive.stat().st_size} bytes")
    assert archive.stat().st_size > count * VALUE_BYTES

    copy = space.install("copy", {"replicas": 2, "restore": True}, wait=False)
    restorer = copy[0]
    wait_for(lambda: restorer.exec("ls", "/", container="await-restore"), 180, "the first pod waits for a backup")
    restore = f"kubectl exec -i copy-0 -c restore -- starling backup restore - --data-dir {DATA_DIR}"
    done = shell(f"head -c 10000000 backup.tar | {restore}", check=False)
    equal(done.returncode, 2)
    contains(done.stderr, "truncated")
    equal(restorer.exec("ls", "-A", DATA_DIR, container="restore").stdout, "")
    assert restorer.exec("starling", "node", "adopt", "--yes", check=False).returncode, "an empty cluster has begun"
    with start_in(restorer, "starling", "backup", "restore", "-", "--data-dir", DATA_DIR, container="restore") as lost, archive.open("rb") as file:
        lost.stdin.write(file.read(1_000_000))
        wait_for(lambda: restorer.exec("ls", f"{DATA_DIR}/RESTORING", container="restore"), 60, "the restore has begun")
        lost.kill()
    with within_memory(restorer, "restore", container="restore"):
        shell(f"{restore} < backup.tar")

    copy[0].wait_ready()
    copy[0].cli("node", "adopt", "--yes")
    copy[0].cli("cluster", "token", "add", "/etc/starling/token")
    copy.wait_ready(2)
    copy.wait_equal(600)
    assert copy.cluster_id() != shop.cluster_id()
    password = shop[0].exec("cat", "/etc/starling/password").stdout.strip()
    with within_memory(copy[0], "diff"):
        contains(copy[0].exec("env", f"REDISCLI_AUTH={password}", "starling", "diff", "redis://shop:7379").stdout, " 0 keys differ")
    equal([pod.restarts() for pod in shop.pods() + copy.pods()], [0] * 4)

    copy.upgrade({"restore": False})
    space.helm("rollback", "copy", 1, "--wait")
    copy.wait_rolled_out()

    # The restored node is now an ordinary member, which finds the others at new addresses.
    space.kubectl("delete", "pod", "copy-0", "copy-1")
    copy.wait_ready(2)
    copy[0].redis("SET", "later", 1)
    wait_for(lambda: copy[1].redis("DBSIZE") == count + 1, 120, "a new write replicates")
