"""The rules for collections, counters, TTLs and scripts find each kind of violation in forged histories."""
import itertools
import json
import unittest

import applications
import exemptions
import workloads
from forge import Case
from history import ALIEN, NEVER, UNNAMED, History, Operation


class Hashes(Case):
    KEY = "hash:k"

    def put(self, node, element, **fields):
        return {element: self.h.set(node, self.KEY, element=element, **fields)}

    def read(self, node, found):
        self.h.get(node, self.KEY, found)

    def test_elements_of_two_nodes_merge(self):
        x, y = self.put("a", "x"), self.put("b", "y")
        self.read("b", y)
        self.h.settle()
        self.read("c", x | y)
        self.passes()

    def test_element_is_lost(self):
        x, _ = self.put("a", "x"), self.put("b", "y")
        self.h.settle()
        self.read("c", x)
        self.finds("lost")

    def test_removed_element_is_back(self):
        x = self.put("a", "x")
        self.h.delete("a", self.KEY, element="x")
        self.h.ends(**{self.KEY: x})
        self.finds("undone")

    def test_element_of_a_deleted_key_is_back(self):
        x = self.put("a", "x")
        self.h.settle()
        self.h.delete("b", self.KEY)
        y = self.put("b", "y")
        self.read("b", x | y)
        self.finds("undone")

    def test_element_is_back_where_its_removal_was_seen(self):
        x = self.put("a", "x")
        self.h.delete("b", self.KEY, element="x")
        for found in (x, None, x):
            self.read("c", found)
        self.finds("undone")

    def test_old_delete_takes_an_element_that_was_added_again(self):
        self.put("a", "x")
        self.h.delete("a", self.KEY)
        self.put("a", "x")
        self.h.ends(**{self.KEY: None})
        self.finds("vanished")

    def test_element_of_nobody(self):
        self.read("a", self.put("a", "x") | {"y": 1})
        self.finds("dirty")

    def replace(self):
        self.put("a", "x")
        self.h.settle()
        self.h.delete("a", self.KEY, batch=1)
        self.put("a", "x", batch=1)

    def test_gap_in_a_replace_on_another_node(self):
        self.replace()
        self.read("b", None)
        self.finds("lost")

    def test_gap_in_a_replace_on_its_own_node(self):
        self.replace()
        self.read("a", None)
        self.finds("backwards")

    def test_gap_in_a_replace_that_stays(self):
        self.replace()
        self.h.settle()
        self.read("b", None)
        self.finds("lost")

    def test_rescue_list_covers_only_its_element(self):
        x, _ = self.put("a", "x"), self.put("a", "y")
        self.h.event("begin", fault="forget", nodes=["a"])
        self.h.event("rescued", nodes=["a"], records=[[self.KEY, "x"]])
        self.h.ends(**{self.KEY: x})
        self.finds("lost")


class Sets(Hashes):
    KEY = "set:k"

    def put(self, node, element, **fields):
        return super().put(node, element, index=UNNAMED, **fields)


class SortedSets(Hashes):
    KEY = "zset:k"

    def test_old_score_stays(self):
        old, _ = self.put("a", "x"), self.put("a", "x")
        self.h.ends(**{self.KEY: old})
        self.finds("lost")

    def test_wrong_size_or_order_or_a_double_member_reads_as_alien(self):
        for replies, is_wrong in (([[b"x", b"1", b"y", b"2"], 2], False), ([[b"x", b"1"], 2], True),
                                  ([[b"y", b"2", b"x", b"1"], 2], True), ([[b"x", b"1", b"x", b"2"], 1], True)):
            read = Operation("a", "get", self.KEY, 0.0)
            workloads.Collections("zset", History(1, "", [])).decode(read, replies)
            self.assertEqual(ALIEN in read.found.values(), is_wrong)


class Counters(Case):
    KEY = "counter:string:0"

    def setUp(self):
        super().setUp()
        self.h.write("a", "add", self.KEY, index=0, found=1)
        self.h.write("b", "add", self.KEY, index=1, found=4)

    def ends(self, value):
        self.h.ends(**{self.KEY: value})

    def test_each_counts_once(self):
        self.ends(5)
        self.passes()

    def test_lost(self):
        self.ends(4)
        self.finds("lost")

    def test_doubled(self):
        self.ends(6)
        self.finds("doubled")

    def test_negative(self):
        self.ends(-1)
        self.finds("dirty")

    def test_reply_lacks_its_own_increment(self):
        self.h.write("a", "add", self.KEY, index=2, found=1)
        self.finds("lost")

    def test_refused_increment_counts(self):
        self.h.write("a", "add", self.KEY, "fail", index=2)
        self.ends(21)
        self.finds("dirty")

    def test_increment_without_a_reply_hides_no_loss(self):
        self.h.write("a", "add", self.KEY, "unknown", index=2)
        self.ends(20)
        self.finds("lost")

    def test_goes_back(self):
        self.h.get("c", self.KEY, 5)
        self.h.get("c", self.KEY, 4)
        self.finds("backwards")

    def test_reset_takes_what_it_has_seen(self):
        self.h.write("a", "reset", self.KEY, found=1)
        self.ends(4)
        self.passes()

    def test_reset_takes_more(self):
        self.h.write("a", "reset", self.KEY, found=1)
        self.ends(None)
        self.finds("lost")

    def test_reset_is_undone(self):
        self.h.write("a", "reset", self.KEY, found=1)
        self.ends(5)
        self.finds("undone")


class Leases(Case):
    KEY = "lease:hash:0"

    def setUp(self):
        super().setUp()
        self.first = self.h.setex("a", self.KEY, 10)

    def read(self, at, found, expiry=NEVER):
        self.h.now = at
        self.h.get("c", self.KEY, found, expiry=expiry)

    def extend(self, at):
        self.h.now = at
        return self.h.setex("b", self.KEY, 20 - at)

    def test_only_estimated_deadlines_share_an_index(self):
        leases = workloads.Leases(History(0, "", []))

        def index(deadline, lead):
            read = Operation("a", "get", self.KEY, 0)
            leases.decode(read, [b"1", deadline - lead, 500, json.dumps({"clock_lead_ms": lead, "hlc": f"{deadline - 500}+0"})])
            return read.found
        self.assertEqual([index(5000, 0), index(5002, 0), index(4997, 2000)], [5000, 5002, 5000])
        self.assertEqual([index(7998, 2000), index(8000, 0), index(8200, 2000)], [7998, 7998, 8200])

    def test_expires_in_time(self):
        self.read(9.9, self.first, 10)
        self.read(10.1, None)
        self.passes()

    def test_early(self):
        self.read(8, None)
        self.finds("early")

    def test_late(self):
        self.read(12, self.first, 10)
        self.finds("expired")

    def test_other_expiry_time(self):
        self.read(1, self.first, 15)
        self.finds("ttl")

    def test_ttl_is_lost(self):
        self.read(5, UNNAMED)
        self.finds("immortal")

    def test_ttl_is_on_its_way(self):
        self.read(0.1, UNNAMED)
        self.passes(exemptions.IN_PARTS)

    def test_extension_is_lost(self):
        self.extend(2)
        self.read(7, self.first, 10)
        self.finds("lost")

    def test_expires_in_spite_of_an_extension(self):
        self.extend(2)
        self.read(11, None)
        self.finds("early")

    def test_extension_brings_the_key_back(self):
        longer = self.extend(9)
        self.read(10.1, None)
        self.read(11, longer, 20)
        self.passes()

    def test_expires_in_spite_of_persist(self):
        self.h.set("a", self.KEY, index=UNNAMED)
        self.read(11, None)
        self.finds("lost")

    def test_string_has_lost_its_ttl(self):
        self.h.get("b", "k", self.h.setex("a", "k", 5))
        self.finds("immortal")


class Applications(Case):
    def hit(self, node, count, expiry=3):
        self.h.write(node, "add", "limiter:0", found=count, expiry=expiry)

    def request(self, name, **others):
        score = applications.score_at(self.h.now)
        self.h.write("a", "touch", "window:0", element=name, index=score, found={name: score, **others}, expiry=self.h.now + 4)

    def test_hits_on_two_nodes(self):
        self.hit("a", 1)
        self.hit("b", 1)
        self.hit("a", 3)
        self.passes()

    def test_hit_is_lost(self):
        self.hit("a", 1)
        self.hit("a", 1)
        self.finds("early")

    def test_hit_of_an_old_window(self):
        self.hit("a", 1)
        self.h.sleep(10)
        self.hit("a", 2, 13)
        self.finds("expired")

    def test_limiter_stays_without_a_ttl(self):
        self.hit("a", 1)
        self.hit("b", 2, NEVER)
        self.h.settle()
        self.hit("b", 3, NEVER)
        self.finds("immortal")

    def test_request_is_lost(self):
        self.request("x")
        self.request("y")
        self.finds("early")

    def test_window_is_not_trimmed(self):
        self.request("x")
        self.h.sleep(3.5)
        self.request("y", x=0)
        self.finds("undone")

    def test_points(self):
        for score, rule in ((1, "lost"), (3, "doubled")):
            self.setUp()
            for node in "ab":
                self.h.write(node, "add", "board:0", element="p", found={"p": 1})
            self.h.ends(**{"board:0": {"p": score}})
            self.finds(rule)

    def meter(self, last_cost):
        for phase, cost in (("first", 100), ("last", last_cost)):
            for node, calls in itertools.product("abc", (1, 2)):
                self.h.event("meter", nodes=[node], text=phase, records=[calls, cost * calls, calls])
            self.h.sleep(500)

    def test_calls_get_slower(self):
        self.meter(151)
        self.finds("slower")

    def test_records_pile_up(self):
        self.meter(150)
        self.h.edits.append(lambda history: [setattr(sample, "root_count", int(sample.at)) for sample in history.samples])
        self.finds("garbage")

    def test_records_outlive_their_keys(self):
        self.h.event("left over", nodes=["a"], text="1")
        self.finds("garbage")


class Sessions(Case):
    KEY = "session:set:0"

    def setUp(self):
        super().setUp()
        self.touch(0, "a", "x")
        self.touch(8, "a", "y", "x", 10)

    def touch(self, at, node, element, found="", expiry=NEVER):
        self.h.now = at
        self.h.write(node, "touch", self.KEY, element=element, ttl=10, found=dict.fromkeys(found, 0), expiry=expiry)

    def read(self, at, found, expiry=NEVER):
        self.h.now = at
        self.h.get("c", self.KEY, dict.fromkeys(found, 0), expiry=expiry)

    def test_slides_expires_and_begins_anew(self):
        self.read(15, "xy", 18)
        self.touch(20, "b", "z")
        self.read(25, "z", 30)
        self.passes()

    def test_wiped_by_a_host_that_knew_the_extension(self):
        self.touch(10.1, "b", "z", "xy", 18)
        self.read(15, "z", 20)
        self.finds("early")

    def test_wiped_by_a_host_that_missed_the_extension(self):
        self.touch(10.1, "b", "z")
        self.read(15, "z", 20)
        self.finds("early")

    def test_two_creations_expire_apart(self):
        self.touch(10.1, "b", "z")
        self.read(15, "xyz", 20)
        self.read(18.5, "z", 20)
        self.passes()

    def test_renewed_by_a_host_that_lacked_the_element(self):
        self.touch(9.9, "b", "z", "x", 10)
        self.read(18.5, "xz", 20)
        self.finds("early")

    def test_immortal(self):
        self.read(15, "xy")
        self.finds("immortal")

    def test_immortal_after_an_expiry_that_its_host_had_not_seen(self):
        self.touch(10.1, "b", "z")
        self.touch(10.5, "a", "w", "xy", 18)
        self.read(30, "w")
        self.finds("immortal")

    def test_expired_elements_return_by_a_host_that_never_saw_them(self):
        self.h.heal(took=20, backlog=100_000)
        self.touch(20, "b", "z")
        self.read(30, "yz", 30)
        self.finds("expired")

    def test_late(self):
        self.read(20, "xy", 18)
        self.finds("expired")

    def test_expired_elements_return_with_the_key(self):
        self.touch(20, "b", "z")
        self.read(25, "xyz", 30)
        self.finds("expired")

    def test_other_expiry_time(self):
        self.read(15, "xy", 40)
        self.finds("ttl")

    def test_element_of_nobody(self):
        self.read(15, "xyq", 18)
        self.finds("dirty")


class Scripts(Case):
    KEYS = ("script:string:a", "script:hash:a")

    def run_script(self, index, found, outcome="ok"):
        """All scripts of a test overlap in time, so the rules for registers know nothing of their order."""
        for key, old in zip(self.KEYS, found):
            self.h.operations += [Operation("a", "get", key, 0.0, 1.0, outcome, found=old, batch=index),
                                  Operation("a", "set", key, 0.0, 1.0, outcome, index=index, batch=index)]

    def setUp(self):
        super().setUp()
        self.run_script(1, (None, None))

    def test_one_after_the_other(self):
        self.run_script(2, (1, 1))
        self.passes()

    def test_torn(self):
        self.run_script(2, (1, None))
        self.finds("torn")

    def test_interleaved(self):
        self.run_script(2, (None, None))
        self.finds("interleaved")

    def test_rescue_list_covers_only_its_script(self):
        self.h.event("begin", fault="forget", nodes=["a"])
        self.h.event("rescued", nodes=["a"], records=[["script:string:b", ""]])
        self.test_interleaved()

    def test_stopped_script_has_written(self):
        self.run_script(2, (1, 1), "stopped")
        self.run_script(3, (2, 2))
        self.finds("dirty")


class Queues(Case):
    def add(self, key, *nodes):
        return [{f"R{number}": self.h.set(node, key, element=f"R{number}")} for number, node in enumerate(nodes)]

    def test_order_of_one_writer(self):
        x, y = self.add("stream:k", "a", "a")
        self.h.get("b", "stream:k", y | x)
        self.finds("order")

    def test_writers_of_a_stream_have_no_order(self):
        x, y = self.add("stream:k", "a", "b")
        self.h.get("a", "stream:k", x | y)
        self.h.get("b", "stream:k", y | x)
        self.passes()

    def test_list_has_two_orders(self):
        x, y = self.add("list:k", "a", "b")
        self.h.get("a", "list:k", x | y)
        self.h.get("b", "list:k", y | x)
        self.finds("order")

    def test_entry_waits_for_ever(self):
        self.add("stream:k", "a")
        self.h.ends(**{"stream:k": None})
        self.finds("lost")


if __name__ == "__main__":
    unittest.main()
