"""The checker finds each kind of violation in forged histories, and reports none where none is certain."""
import os
import pathlib
import unittest

import exemptions
from forge import Case


class Lost(Case):
    def test_clean(self):
        first = self.h.set("a", "k", level="durable", acks=2)
        self.h.get("b", "k", first)
        self.h.delete("a", "k")
        again = self.h.set("a", "k")
        self.h.get("a", "k", again)
        self.h.heal()
        self.h.ends(k=again)
        self.passes()

    def test_durable_write_is_absent(self):
        self.h.set("a", "k", level="durable")
        self.h.ends(k=None)
        self.finds("lost")

    def test_fast_write_is_absent(self):
        self.h.set("a", "k")
        self.h.ends(k=None)
        self.finds("lost")

    def test_older_value_stays(self):
        old = self.h.set("a", "k")
        self.h.set("a", "k")
        self.h.ends(k=old)
        self.finds("lost")

    def test_older_value_of_another_node_long_ago(self):
        old = self.h.set("b", "k")
        self.h.sleep(1.1)
        self.h.set("a", "k")
        self.h.ends(k=old)
        self.finds("lost")

    def test_older_value_of_another_node_a_moment_ago_may_win(self):
        old = self.h.set("b", "k")
        self.h.sleep(0.5)
        self.h.set("a", "k")
        self.h.ends(k=old)
        self.passes(exemptions.CLOCK_ORDER)

    def test_older_value_that_had_been_read_where_the_newer_was_written(self):
        old = self.h.set("b", "k")
        self.h.get("a", "k", old)
        self.h.set("a", "k")
        self.h.ends(k=old)
        self.finds("lost")

    def test_clocks_that_were_stepped_order_less(self):
        self.h.clock_bound = 10.5
        old = self.h.set("b", "k")
        self.h.sleep(15)
        self.h.set("a", "k")
        self.h.ends(k=old)
        self.passes()

    def test_no_reply_may_have_happened_or_not(self):
        first = self.h.set("a", "k")
        self.h.set("a", "k", "unknown")
        self.h.ends(k=first)
        self.passes()

    def test_no_reply_may_run_after_what_came_later(self):
        late = self.h.set("a", "k", "unknown")
        self.h.set("a", "k")
        self.h.ends(k=late)
        self.passes()

    def test_no_reply_but_seen(self):
        first = self.h.set("a", "k")
        seen = self.h.set("a", "k", "unknown")
        self.h.get("b", "k", seen)
        self.h.ends(k=first)
        self.finds("lost")

    def test_half_of_a_transaction(self):
        first = self.h.set("a", "k")
        self.h.set("a", "k", "unknown", batch=1)
        other = self.h.set("a", "l", "unknown", batch=1)
        self.h.ends(k=first, l=other)
        self.finds("lost")


class Destroyed(Case):
    def wipe(self, *nodes):
        for node in nodes:
            self.h.event("destroyed", nodes=[node])
            self.h.sleep(0.1)

    def test_write_of_a_lost_disk(self):
        self.h.set("a", "k", level="durable")
        self.wipe("a")
        self.h.ends(k=None)
        self.is_unknown("no write")

    def test_tester_in_trouble(self):
        value = self.h.set("a", "k")
        self.h.event("failure", text="the engine is gone")
        self.h.ends(k=value)
        self.is_unknown("the engine is gone")

    def test_write_of_a_lost_disk_that_another_held(self):
        self.h.set("a", "k", acks=1)
        self.wipe("a")
        self.h.ends(k=None)
        self.finds("lost")

    def test_write_of_a_lost_disk_whose_holder_was_lost_too(self):
        self.h.set("a", "k", acks=1)
        self.wipe("a", "b")
        self.h.ends(k=None)
        self.is_unknown("no write")

    def test_write_of_a_lost_disk_that_another_served(self):
        first = self.h.set("a", "k")
        self.h.get("b", "k", first)
        self.wipe("a")
        self.h.ends(k=None)
        self.finds("lost")

    def test_write_before_the_copy_that_was_put_back(self):
        self.h.set("a", "k")
        self.h.sleep(1)
        self.h.event("destroyed", nodes=["a"], since=0.5)
        self.h.ends(k=None)
        self.finds("lost")

    def test_a_new_disk_does_not_know_what_the_old_one_served(self):
        first = self.h.set("b", "k")
        self.h.get("a", "k", first)
        self.wipe("a")
        self.h.get("a", "k", None)
        self.h.ends(k=first)
        self.passes()

    def test_write_of_a_lost_disk_after_all_nodes_were_equal(self):
        self.h.set("a", "k")
        self.h.settle()
        self.wipe("a")
        self.h.ends(k=None)
        self.finds("lost")


class Exemptions(Case):
    def test_each_cites_a_limit_or_a_known_issue(self):
        manual = pathlib.Path(__file__).resolve().parents[2] / "deploy/manual"
        for one in exemptions.ALL + exemptions.OF_MONTH:
            page, entry = ("known-issues.md", f"| {one.cites} |") if one.is_bug else ("guarantees.md", f"- **{one.cites}.**")
            self.assertTrue(entry in (manual / page).read_text(), f"{one.name}: {page} has no '{one.cites}'")

    def test_ceiling(self):
        self.h.set("a", "k")
        for _ in range(3):
            self.h.set("a", "k", "unknown")
        self.finds("ceiling")

    def lose_beside_a_rescue_list(self, node, key, after=0, fault="forget"):
        self.h.set("b", "other")
        self.h.set("a", "k")
        self.h.sleep(after)
        self.h.event("begin", fault=fault, nodes=[node])
        self.h.event("rescued", nodes=[node], since=self.h.now, records=[[key, ""]])
        self.h.ends(k=None)

    def test_write_on_the_rescue_list(self):
        self.lose_beside_a_rescue_list("a", "k")
        self.passes(exemptions.RESCUED)

    def test_rescue_list_after_a_kill(self):
        self.lose_beside_a_rescue_list("a", "k", fault="kill")
        self.finds("set aside")

    def test_delete_that_misses_a_value_of_its_node(self):
        self.h.ends(k=self.h.set("a", "k"))
        self.h.delete("a", "k", wrote=False)
        self.finds("backwards")

    def test_write_on_no_rescue_list(self):
        self.lose_beside_a_rescue_list("a", "l")
        self.finds("lost")

    def test_settled_write_on_the_rescue_list(self):
        self.lose_beside_a_rescue_list("a", "k", after=5)
        self.finds("lost")


class Deletes(Case):
    def test_value_is_back_in_the_end(self):
        old = self.h.set("a", "k")
        self.h.delete("a", "k")
        self.h.ends(k=old)
        self.finds("undone")

    def test_value_is_back_for_a_moment(self):
        old = self.h.set("a", "k")
        self.h.delete("a", "k")
        self.h.get("a", "k", old)
        self.h.ends(k=None)
        self.finds("undone")

    def test_value_may_be_elsewhere_for_a_while(self):
        old = self.h.set("a", "k")
        self.h.delete("a", "k")
        self.h.get("b", "k", old)
        self.h.ends(k=None)
        self.passes()

    def test_re_created_value_vanished(self):
        self.h.set("a", "k")
        self.h.delete("a", "k")
        self.h.set("a", "k")
        self.h.ends(k=None)
        self.finds("vanished")

    def test_a_delete_elsewhere_at_the_same_time_may_win(self):
        first = self.h.set("a", "k")
        self.h.get("b", "k", first)
        self.h.delete("b", "k")
        self.h.set("a", "k")
        self.h.ends(k=None)
        self.passes()

    def test_a_delete_that_found_nothing_explains_nothing(self):
        self.h.set("a", "k")
        self.h.delete("b", "k", wrote=False)
        self.h.ends(k=None)
        self.finds("lost")

    def test_a_delete_that_was_refused_explains_nothing(self):
        self.h.set("a", "k")
        self.h.delete("a", "k", "fail")
        self.h.ends(k=None)
        self.finds("lost")

    def test_expired_is_absent(self):
        self.h.setex("a", "k", 2.0)
        self.h.set("a", "other")
        self.h.ends(k=None, other=1)
        self.passes()

    def test_expired_but_served(self):
        first = self.h.setex("a", "k", 2.0)
        self.h.sleep(4)
        self.h.get("b", "k", first, expiry=2.0)
        self.h.ends(k=None)
        self.finds("expired")


class Reads(Case):
    def test_value_of_nobody(self):
        self.h.set("a", "k")
        self.h.get("a", "k", -1)
        self.h.ends(k=1)
        self.finds("dirty")

    def test_value_of_nobody_in_the_end(self):
        self.h.set("a", "k")
        self.h.ends(k=-1)
        self.finds("dirty")

    def test_refused_write_is_seen(self):
        self.h.set("a", "k", "fail")
        self.h.set("a", "other")
        self.h.ends(k=1, other=1)
        self.finds("dirty")

    def test_seen_before_it_was_sent(self):
        self.h.get("b", "k", 1)
        self.h.set("a", "k")
        self.h.ends(k=1)
        self.finds("dirty")

    def test_node_serves_older_than_it_served(self):
        old, new = self.h.set("a", "k"), self.h.set("a", "k")
        self.h.get("b", "k", new)
        self.h.get("b", "k", old)
        self.h.ends(k=new)
        self.finds("backwards")

    def test_node_does_not_know_its_own_write(self):
        old, new = self.h.set("a", "k"), self.h.set("a", "k")
        self.h.get("a", "k", old)
        self.h.ends(k=new)
        self.finds("backwards")

    def test_node_serves_nothing_after_it_served(self):
        first = self.h.set("a", "k")
        self.h.get("b", "k", first)
        self.h.get("b", "k", None)
        self.h.ends(k=first)
        self.finds("backwards")

    def test_node_is_behind_although_its_root_was_equal(self):
        old, new = self.h.set("a", "k"), self.h.set("a", "k")
        self.h.settle()
        self.h.get("b", "k", old)
        self.h.ends(k=new)
        self.finds("lost")

    def test_another_node_may_be_behind(self):
        old, new = self.h.set("a", "k"), self.h.set("a", "k")
        self.h.get("b", "k", new)
        self.h.get("c", "k", old)
        self.h.ends(k=new)
        self.passes()


if __name__ == "__main__":
    unittest.main(verbosity=2 if os.environ.get("VERBOSE") else 1)
