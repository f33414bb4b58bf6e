"""An office that has lost its disk joins with its token through the shops behind NAT that keep dialling it.

Needs the right to make network namespaces.
"""
import contextlib
import pathlib
import secrets
import shutil
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, contains, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from namespaces import Namespaces  # noqa: E402
from procedures import follow  # noqa: E402
from resp import ReplyError  # noqa: E402

checks = Checks()


def wipe(host):
    """Returns the id that it had."""
    old = host.status()["id"]
    host.kill()
    shutil.rmtree(host.data_dir)
    host.data_dir.mkdir(mode=0o700)
    return old


def await_key(host, key):
    def has_it():
        with contextlib.suppress(OSError, ReplyError):  # It restarts, and then loads.
            return host.redis("GET", key)

    wait_until(has_it, 90, lambda: f"{key} on {host.name}:\n{host.log_tail()}", 0.1)


def await_diagnosis(host, text):
    def diagnosis():
        said = " ".join(host.cli("doctor").stdout.split())
        return text in said and said

    return wait_until(diagnosis, 90, lambda: f"{text!r} from doctor:\n{host.log_tail()}", 0.5)


def run(site):
    office = site.add("office", 11)
    shop, other = [site.add(f"shop-{number}", 20 + number, is_behind_nat=True) for number in (1, 2)]
    site.settings |= {"peers.token": secrets.token_hex(24), "peers.seeds": [office.peer_address]}
    office.start(peers__founders=[office.name]).wait_ready().redis("SET", "price", 1)
    for host in shop.start(), other.start():
        await_key(host, "price")
    with checks.case("a caller that cannot sign with the token is not joined, and the office says why"):
        other.kill()
        shop.stop()
        old = wipe(office)
        office.start(peers__founders=[]).wait_running()
        await_diagnosis(office, "no seed responded as a member")
        shop.start(peers__token="", peers__seeds=[])
        await_diagnosis(office, "the member shop-1 has called, but did not prove the token")
        with office.connect() as client:
            contains(str(client.pipeline([("GET", "price")])[0]), "LOADING")
        shop.stop()
        office.stop()
    with checks.case("the office gets the data from a shop before it serves clients, and the old id can be forgotten"):
        shop.write_config()
        shop.start().wait_healthy()
        equal(office.start().wait_healthy(90).redis("GET", "price"), b"1")
        follow({"office": office}, "head-office.md", "Replace the only office", OLD_ID=old)
        equal(office.status()["roster_members"], 3)
    with checks.case("a shop that was off links with the new office"):
        office.redis("SET", "later", 1)
        await_key(other.start(), "later")
        other.kill()
    with checks.case("an office that is still a founder gives up its empty cluster, and doctor names the duplicate"):
        shop.set_paused(True)
        wipe(office)
        office.start(peers__founders=[office.name]).wait_ready()
        shop.set_paused(False)
        await_key(office, "price")
        contains(await_diagnosis(office, "two members are called office"), "starling cluster forget ID")
    with checks.case("a founder that has data keeps it, and the advice of doctor unites the two clusters"):
        shop.set_paused(True)
        wipe(office)
        office.start().wait_ready().redis("SET", "own", 1)
        shop.set_paused(False)
        contains(await_diagnosis(office, "holds data of a separate cluster"), "starling join --keep-data INVITATION here")
        office.cli("join", "--keep-data", shop.invitation(), check=True)
        await_key(office, "price")
        await_key(shop, "own")


with Cluster(count=0, backend=Namespaces()) as network:
    checks.nodes = network.nodes
    run(network)
checks.end()
