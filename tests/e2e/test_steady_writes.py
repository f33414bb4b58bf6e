"""Two shops reach only the office, and one overwrites keys faster than its line carries the versions. While it writes, the
other shop stays close, `check`, `diff`, WAIT and STARLING AWAIT succeed, and a delete is purged. None of that may overlook a frozen member.

    test_steady_writes.py [--keys 20] [--rate 200] [--kbit 64] [--compression]
"""
import argparse
import itertools
import json
import pathlib
import sys
import threading
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from cluster import Cluster, wait_until  # noqa: E402
from namespaces import Namespaces  # noqa: E402
from timing import timed  # noqa: E402

RECORD_BYTES = 100  # On the line.


def overwrite(host, keys, rate, stopping):
    with host.connect(60) as connection:
        began = time.monotonic()
        for count, key in enumerate(itertools.cycle(keys)):
            if stopping.wait(began + count / rate - time.monotonic()):
                return
            connection.command("SET", key, time.time())


def holders_of_a_write(host, key, seconds):
    with host.connect(seconds + 60) as connection:
        connection.command("SET", key, time.time())
        return connection.command("WAIT", 2, seconds * 1000)


def status(host):
    return json.loads(host.redis("STARLING", "STATUS"))


def check_messages(north, south):
    with south.connect(60) as subscriber:
        subscriber.command("SUBSCRIBE", "news")
        north.redis("PUBLISH", "news", "hello")
        assert subscriber.receive() == [b"message", b"news", b"hello"]


def check_progress(hosts, keys, options):
    office, north, south = hosts
    assert north.redis("DEL", "old") == 1
    deleted_at = time.monotonic()
    wait_until(lambda: south.redis("GET", "old") is None, 60, "the delete at the other shop")
    for host in hosts:
        print(host.cli("check", "--all", "--within", "100s", check=True).stdout, end="")
    assert holders_of_a_write(north, keys[0], 100) == 2
    for host in office, south:
        host.cli("redis", "starling", "await", "sensor:", "60000", check=True)
    timed(south.cli("diff", office.name).returncode == 0, "diff lists keys")
    wait_until(lambda: not any(status(host)["tombstones"] for host in hosts), 300, "the purge", interval=1)
    purged_after = time.monotonic() - deleted_at
    lag = time.time() - min(map(float, south.redis("MGET", *keys))) - options.keys / options.rate
    print(f"purged after {purged_after:.0f} s; the other shop is {lag:.1f} s behind")
    timed(purged_after <= 150, "a late purge")
    timed(lag <= 10 + 2 * options.keys * RECORD_BYTES / (options.kbit * 125), "the other shop is too far behind")
    warnings = [line for host in hosts for line in host.log().splitlines() if "level=warning" in line]
    timed(not warnings, f"warnings: {warnings}")


def check_frozen(hosts, keys):
    office, north, south = hosts
    south.cli("node", "freeze", check=True)
    assert holders_of_a_write(north, keys[0], 8) < 2
    for host in hosts:
        assert host.cli("check", "--all", "--within", "5s").returncode == 1, f"{host.name} overlooks the frozen member"
    listed = office.cli("diff", south.name, "--prefix", keys[0])
    assert listed.returncode == 1 and keys[0] in listed.stdout, listed
    south.cli("node", "thaw", check=True)
    north.cli("check", "--all", "--within", "100s", check=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keys", type=int, default=20)
    parser.add_argument("--rate", type=int, default=200, help="writes a second")
    parser.add_argument("--kbit", type=int, default=64)
    parser.add_argument("--compression", action="store_true", help="needs a higher rate to fill the line, since record headers shrink")
    options = parser.parse_args()
    keys = [f"sensor:{number}" for number in range(options.keys)]
    with Cluster(count=0, backend=Namespaces()) as site:
        hosts = [site.add(name, 11 + at, is_behind_nat=at > 0) for at, name in enumerate(["office", "north", "south"])]
        office, north, south = hosts
        north.settings["peers.compression"] = options.compression
        for host in hosts:
            host.settings["keep_deletes"] = "0s"
            host.start().wait_healthy()
        for shop in north, south:
            shop.join(office)
        wait_until(lambda: all(len(host.others()) == 2 for host in hosts), 60, "three members")
        assert holders_of_a_write(north, "old", 100) == 2
        check_messages(north, south)
        north.router.run("tc", "qdisc", "add", "dev", "wan", "root", "tbf", "rate", f"{options.kbit}kbit", "burst", "4k", "latency", "300ms")
        stopping = threading.Event()
        writer = threading.Thread(target=overwrite, args=(north, keys, options.rate, stopping))
        writer.start()
        try:
            wait_until(lambda: status(north)["counters"]["rumours_skipped"], 60, "a link that skips versions")
            check_progress(hosts, keys, options)
            check_frozen(hosts, keys)
            assert writer.is_alive(), "a write was refused"
        finally:
            stopping.set()
            writer.join()


main()
