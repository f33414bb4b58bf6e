"""Waits for members to be removed as absent, and for their hosts to return."""
import contextlib
import re

from cluster import wait_until
from timing import timed


def wait_for_status(node, holds, what):
    """A node closes its connections when it changes its id."""
    def is_so():
        with contextlib.suppress(OSError):
            return holds(node.status())

    wait_until(is_so, 60, lambda: f"{what} on {node.name}:\n{node.log_tail()}", interval=0.1)


def wait_for_members(node, count):
    wait_for_status(node, lambda status: status["roster_members"] == count, f"{count} members")


def wait_for_roster(nodes, members, forgotten):
    for node in nodes:
        wait_for_status(node, lambda status: (status["roster_members"], status["forgotten_ids"]) == (members, forgotten),
                        f"{members} members and {forgotten} forgotten ids")


def wait_for_voters(observer, *nodes):
    """One of the nodes may have been marked for removal just before it started. It then takes a new id first."""
    def voters():
        return {member["id"] for member in observer.others() if member["counts_for_majority"]}

    for node in nodes:
        wait_for_status(node, lambda status: status["id"] in voters(), "a vote")


def wait_for_return(node, old_id):
    wait_for_status(node, lambda status: status["id"] != old_id and status["ready"] and not status["rejoining"], "a new id")


def stop_until_removed(remaining, *nodes):
    """Stops the nodes in turn, and waits until `forget_after` has removed them on `remaining`. Returns their ids.

    A shutdown waits only seconds for its handover. If an overloaded machine takes longer, the node is not removed, and
    doctor names it. It then starts and stops once more, which only an untimed run accepts."""
    def is_decided():
        advice[:] = re.findall(r"forget_after cannot remove .*", remaining.cli("doctor").stdout)
        return advice or remaining.status()["roster_members"] == count

    wait_for_voters(remaining, *nodes)
    ids = [node.status()["id"] for node in nodes]
    count = remaining.status()["roster_members"] - len(nodes)
    advice = []
    for _ in range(3):
        for node in nodes:
            node.stop()
        wait_until(is_decided, 60, lambda: f"{count} members on {remaining.name}:\n{remaining.log_tail()}", 0.5)
        if not advice:
            return ids
        timed(False, advice[0])
        wait_for_voters(remaining, *[node.start() for node in nodes if node.name in advice[0]])
    raise AssertionError(advice[0])
