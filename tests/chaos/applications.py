"""Six everyday applications as workloads (see workloads.py), and the rules for those that no other module can judge.

All nodes write all keys. Except for sessions, the keys stay the same for the whole run, so that whatever a call leaves
behind can pile up.
"""
import bisect
import collections
import dataclasses

import exemptions
from history import ALIEN, UNNAMED
from workloads import Sessions, Workload, elements_of, get_all, number_of

WINDOW = 3  # Seconds for which a request or a sign of life counts.


def score_at(seconds):
    return round(seconds * 1_000_000)


class Application(Workload):
    SKEW = 6

    def __init__(self, name, history, count=1):
        super().__init__(name, history)
        self.keys = [f"{name}:{number}" for number in range(count)]

    def key_to_read(self, client):
        """The first key is busy. The last ones rest for longer than their TTL."""
        return self.keys[int(len(self.keys) * client.dice.random() ** self.SKEW)]

    def write_and_read(self, client, write, *commands):
        query = self.query(write.key)
        if replies := client.call([write], *commands, *query):
            self.decode(write, replies[-len(query):])

    def query(self, key):
        return [get_all("zset", key), ["PEXPIRETIME", key]]

    def decode(self, read, replies):
        read.found = elements_of("zset", replies[0])
        self.note_expiry(read, replies[1])


class RateLimiter(Application):
    SKEW = 2  # Most users have only a few hits during a partition, so each side has other windows.
    HIT = "if redis.call('INCR', KEYS[1]) == 1 then redis.call('EXPIRE', KEYS[1], ARGV[1]) end"

    def write(self, client):
        hit = client.new("add", self.key_to_read(client))
        self.write_and_read(client, hit, ["EVAL", self.HIT, 1, hit.key, WINDOW])

    def query(self, key):
        return [["GET", key], ["PEXPIRETIME", key]]

    def decode(self, read, replies):
        read.found = number_of(replies[0])
        self.note_expiry(read, replies[1])


class SlidingWindow(Application):
    def write(self, client):
        key, now = self.key_to_read(client), client.recorder.now()
        request = client.new("touch", key, element=str(client.next_index()), index=score_at(now), ttl=WINDOW + 1)
        self.write_and_read(client, request, ["ZREMRANGEBYSCORE", key, "-inf", request.index - score_at(WINDOW)],
                            ["ZADD", key, request.index, request.element], ["EXPIRE", key, request.ttl])


class Leaderboard(Application):
    PLAYERS = 30

    def write(self, client):
        point = client.new("add", self.keys[0], element=str(client.dice.randrange(self.PLAYERS)))
        self.write_and_read(client, point, ["ZINCRBY", point.key, 1, point.element])

    def query(self, key):
        return [get_all("zset", key), ["ZRANK", key, "0"]]

    def decode(self, read, replies):
        """A wrong order or rank reads as a player."""
        read.found = elements_of("zset", replies[0])
        players, scores = list(read.elements()), list(read.elements().values())
        if scores != sorted(scores) or replies[1] != (players.index("0") if "0" in players else None):
            read.found = {**read.elements(), "(order)": ALIEN}


class Presence(Application):
    """The score of a user is the time of the last sign of life. Every node removes stale users."""
    USERS = 16

    def write(self, client):
        key, now = self.keys[0], client.recorder.now()
        if client.dice.random() < 0.5:
            sign = client.new("set", key, element=str(int(self.USERS * client.dice.random() ** 3)), index=score_at(now))
            client.call([sign], ["ZADD", key, sign.index, sign.element])
            return
        trim, stale = client.new("del", key), [key, "-inf", score_at(now - WINDOW)]  # Without a reply, it may remove anybody.
        if replies := client.call([trim], ["ZRANGEBYSCORE", *stale], ["ZREMRANGEBYSCORE", *stale], *self.query(key)):
            for user in replies[0]:
                client.recorder.operation(dataclasses.replace(trim, element=user.decode()))
            trim.kind = "get"
            self.decode(trim, replies[2:])


class AllowList(Application):
    """Each version is built under another name. Three members are in all versions."""

    def write(self, client):
        key, members = self.key_to_read(client), [*"amz", *client.dice.sample("bcxy", 2)]
        draft = f"draft:{client.name}"
        writes = [client.new("set", key, element=member, index=UNNAMED) for member in members]
        client.call([client.new("del", key), *writes], ["SADD", draft, *members], ["RENAME", draft, key])

    def query(self, key):
        return [get_all("set", key)]

    def decode(self, read, replies):
        read.found = elements_of("set", replies[0])


def mix(history):
    """{workload: its weight among the calls of a client}."""
    return {RateLimiter("limiter", history, 200): 8, Sessions(history, depth=8, writes_max=48): 3,
            SlidingWindow("window", history, 20): 6, Leaderboard("board", history): 2, Presence("presence", history): 3,
            AllowList("allowed", history, 2): 0.5}


def lasting_keys(workloads):
    """The keys without a TTL."""
    return [key for one in workloads if isinstance(one, (Leaderboard, Presence, AllowList)) for key in one.keys]


# ---- rules ------------------------------------------------------------------------------------
def sent_between(writes, since, until):
    first, end = (bisect.bisect(writes, at, key=lambda write: write.invoked) for at in (since, until))
    return [write for write in writes[first:end] if write.is_possible]


def check_ttl(report, order, reads):
    """The key may lack its TTL only while that is on its way. Returns the other reads."""
    sound, lacks_since = [], {}
    for read in reads:
        if read.found is None or read.has_ttl:
            lacks_since.pop(read.node, None)
            sound.append(read)
            if read.invoked > read.expiry + order.margin:
                report.add_read("expired", read, f"still there after its expiry at {read.expiry:.3f}")
        elif lacks_since.setdefault(read.node, read.completed) < order.settled(read):
            report.add_read("immortal", read, f"without a TTL since {lacks_since[read.node]:.3f}")
        else:
            report.excuse(exemptions.IN_PARTS, read)
    return sound


def check_limiter(report, order, writes, reads):
    """A hit counts until the end that its node has reported. A node that has the TTL without the hits may renew it."""
    slowest = max((hit.completed - hit.invoked for hit in writes if hit.outcome == "ok"), default=0)
    for read in check_ttl(report, order, reads):
        recent = sent_between(writes, read.invoked - 2 * WINDOW - order.margin - slowest, read.completed)
        least = sum(hit is read or hit.has_ttl and hit.expiry - order.margin > read.completed and order.holds(read, hit)
                    for hit in recent)
        if (read.found or 0) < least:
            report.add_read("early", read, f"counts {read.found}, but the windows of {least} hits are open")
        elif (read.found or 0) > len(recent):
            report.add_read("expired", read, f"counts {read.found}, but there were only {len(recent)} recent hits")


def check_window(report, order, writes, reads):
    """A request stays for the length of the window, and the next request after that removes it."""
    scores = {request.element: request.index for request in writes if request.is_possible}
    for read in check_ttl(report, order, reads):
        found, begin = read.elements(), read.completed - WINDOW
        if not found.items() <= scores.items():
            report.add_read("dirty", read, "a request was refused, or no client had sent it")
        elif read.is_write and any(score <= read.index - score_at(WINDOW) for score in found.values()):
            report.add_read("undone", read, "a request from before the window is left")
        for request in sent_between(writes, begin, read.completed):
            if request.element not in found and request.index > score_at(begin) and (request is read or order.holds(read, request)):
                report.add_read("early", read, f"{request} is gone within its window")


def check_board(report, order, writes, reads):
    """A score includes the points that its node certainly holds, and no more than were sent."""
    sent, definite = collections.defaultdict(list), collections.defaultdict(lambda: collections.defaultdict(list))
    for point in writes:
        if point.is_possible:
            sent[point.element].append(point.invoked)
        if order.is_definite(point):
            bisect.insort(definite[point.element][order.place(point)], point.completed)
    for read in reads:
        here, settled = order.place(read), order.settled(read)
        for player in sent.keys() | read.elements().keys():
            score, most = read.elements().get(player, 0), bisect.bisect(sent.get(player, ()), read.completed)
            least = sum(bisect.bisect_left(times, read.invoked if place == here else settled)
                        for place, times in definite[player].items())
            if not least <= score <= most:
                rule = "dirty" if score == ALIEN else "lost" if score < least else "doubled"
                report.add_read(rule, read, f"player {player} has {score} points, not {least} to {most}")
