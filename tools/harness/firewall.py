"""The iptables chain that holds partitions. Pass a node's run() as `run` to change that node's firewall instead of our own."""
from support import run

CHAIN = "STARLING"
MAKE_CHAIN = f"iptables -w -N {CHAIN}; iptables -w -C INPUT -j {CHAIN} || iptables -w -I INPUT -j {CHAIN}"


def iptables(*words, check=True):
    return run("iptables", "-w", *words, check=check).returncode == 0


def make_chain():
    run("sh", "-c", MAKE_CHAIN)


def drop(source, destination, run=run):
    """Drops packets from `source`, which may be a comma-separated list of addresses, to `destination`."""
    run("sh", "-c", f"{MAKE_CHAIN} && iptables -w -A {CHAIN} -s {source} -d {destination} -j DROP || "
                    "! echo 'partitions need a separate network namespace; run this under tools/harness/isolate.py'")


def remove_chain(run=run):
    run("sh", "-c", f"if iptables -w -n -L {CHAIN}; then iptables -w -D INPUT -j {CHAIN}; iptables -w -F {CHAIN} && iptables -w -X {CHAIN}; fi")
