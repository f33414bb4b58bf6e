"""The rules for nodes find each kind of violation in forged histories, a run that proves nothing is reported as such, and
a saved history is loaded without loss."""
import os
import pathlib
import tempfile
import unittest

import exemptions
import history as histories
from forge import Case
from history import Event, Sample


class Nodes(Case):
    def setUp(self):
        super().setUp()
        self.h.set("a", "k")
        self.h.ends(k=1)
        self.h.sleep(30)
        self.h.is_refusal_a_fault = False

    def test_unequal(self):
        one, other = self.h.set("b", "l"), self.h.set("a", "l")
        self.h.ends(l=one)
        self.h.ends_on("c", l=other)
        self.finds("unequal")

    def test_never_equal(self):
        self.h.heal(took=None)
        self.h.sleep(30)
        self.finds("slow")

    def test_equal_too_late(self):
        self.h.heal(took=8)
        self.finds("slow")

    def test_equal_late_but_much_had_to_travel(self):
        self.h.heal(took=8, backlog=20_000)
        self.passes()

    def test_equal_late_after_dropped_packets(self):
        self.h.heal(took=8, fault="halves")
        self.finds("slow")

    def test_equal_only_when_the_writes_pause(self):
        self.h.heal(took=33)
        self.h.sleep(30)
        self.h.event("paused")
        self.finds("slow")

    def test_no_progress_while_the_clients_write(self):
        self.h.event("stalled", fault="bridge", text="no delete was purged")
        self.finds("slow")

    def test_equal_long_after_the_writes_pause(self):
        self.h.heal(took=40, fault="halves")
        self.h.sleep(30)
        self.h.event("paused")
        self.finds("slow")

    def test_late_in_a_run_that_is_not_timed(self):
        self.h.heal(took=8)
        self.h.set("a", "l", completed=self.h.now + 6)
        self.h.edits.append(lambda history: setattr(history, "is_timed", False))
        self.passes()

    def test_late_reply(self):
        self.h.set("a", "l", completed=self.h.now + 6)
        self.finds("refused")

    def test_salvaged_node_is_alone(self):
        self.h.event("alone", nodes=["a"])
        self.finds("alone")

    def test_join_is_ignored(self):
        self.h.event("ignored", nodes=["b"])
        self.finds("ignored")

    def test_wrong_clock_excuses_no_refusal(self):
        self.h.event("begin", fault="clock", nodes=["a"])
        self.h.set("a", "l", "fail", error="ERR the clock is wrong")
        self.finds("refused")

    def test_sanitizer(self):
        self.h.event("sanitizer", nodes=["a"], text="WARNING: ThreadSanitizer: data race")
        self.finds("sanitizer")

    def test_sessions_that_never_end(self):
        self.h.sessions["b"] = 1
        self.finds("restless")

    def test_memory(self):
        self.h.rss = 300 << 20
        self.finds("memory")

    def test_refused_for_no_reason(self):
        self.h.event("begin", fault="partition", nodes=["a"])
        self.h.set("a", "k", "fail")
        self.finds("refused")

    def test_refused_while_paused(self):
        self.h.event("begin", fault="pause", nodes=["a"])
        self.h.set("a", "k", "fail")
        self.h.event("end", fault="pause", nodes=["a"])
        self.passes()

    def test_refused_behind_a_slow_link_or_while_forgotten(self):
        for fault in ("slow", "forget"):
            self.h.event("begin", fault=fault, nodes=["a"])
        self.h.set("a", "k", "fail", error="ERR no quorum")
        self.finds("refused")

    def test_read_refused_on_a_full_disk(self):
        self.h.event("begin", fault="disk_full", nodes=["a"])
        self.h.write("a", "get", "k", "fail", error="ERR disk is full")
        self.finds("refused")

    def test_idle_client_finds_the_connection_of_a_killed_node(self):
        for what in ("begin", "end"):
            self.h.event(what, fault="kill", nodes=["a"])
        self.h.sleep(10)
        self.h.write("a", "get", "k", "fail", idle=11)
        self.passes()

    def test_died(self):
        self.h.event("died", nodes=["a"], text="exit code 134")
        self.finds("died")

    def test_conflict(self):
        self.h.edits.append(lambda history: history.samples.append(Sample(1.0, "a", True, conflicts=1)))
        self.finds("conflict")

    def test_rollback_without_a_cause(self):
        self.h.edits.append(lambda history: history.samples.append(Sample(1.0, "a", True, rollbacks=1)))
        self.finds("rollback")

    def test_rotten(self):
        self.h.edits.append(lambda history: history.samples.append(Sample(1.0, "a", True, corrupt=1)))
        self.finds("rotten")


class Identity(Case):
    def setUp(self):
        super().setUp()
        self.h.set("a", "k")
        self.h.ends(k=1)
        self.h.sleep(40)

    def say(self, ids):
        """`ids`: {node: id, or a function of the time}."""
        def edit(history):
            for sample in history.samples:
                said = ids.get(sample.node, sample.node)
                sample.id = said(sample.at) if callable(said) else said
        self.h.edits.append(edit)

    def test_two_nodes_of_one_origin(self):
        self.say({"c": "b"})
        self.finds("identity")

    def test_two_nodes_of_one_origin_until_they_notice(self):
        self.say({"c": lambda at: "b" if at < 9 else "new"})
        self.passes()

    def test_an_old_copy_that_goes_on(self):
        self.h.events.append(Event(20, "end", fault="put_back", nodes=["a"]))
        self.say({})
        self.finds("identity")

    def test_an_old_copy_that_starts_anew(self):
        self.h.events.append(Event(20, "end", fault="put_back", nodes=["a"]))
        self.say({"a": lambda at: "a" if at < 25 else "new"})
        self.passes()


class Unknown(Case):
    def setUp(self):
        super().setUp()
        self.h.set("a", "k")
        self.h.ends(k=1)

    def test_no_fault_was_made(self):
        self.h.evidence = {}
        self.is_unknown("no fault")

    def test_fault_never_hit(self):
        self.h.evidence = {"partition": 5, "loss": 0}
        self.is_unknown("'loss' had no effect")

    def test_nothing_stable(self):
        self.h.operations.clear()
        self.h.set("a", "k", "unknown")
        self.h.ends(k=None)
        self.is_unknown("no write")

    def test_node_not_read(self):
        self.h.edits.append(lambda history: history.finals.pop("b"))
        self.is_unknown("final state of b")

    def test_never_at_rest(self):
        self.h.edits.append(lambda history: history.events.clear())
        self.is_unknown("never reached its quiet phase")


class File(Case):
    def test_what_is_saved_is_loaded(self):
        self.h.set("a", "k", level="durable", acks=2)
        self.h.setex("a", "k", 3.0)
        self.h.set("b", "k", "unknown", batch=3)
        self.h.delete("a", "k", wrote=False)
        self.h.get("a", "k", None)
        self.h.get("a", "k", 0)
        self.h.heal(backlog=3)
        self.h.ends(k=None)
        whole = self.h.history()
        with tempfile.TemporaryDirectory() as folder:
            path = pathlib.Path(folder, "history.jsonl")
            histories.save(whole, path)
            self.assertEqual(histories.load(path), whole)

    def test_a_value_proves_its_write(self):
        value = histories.value_of(7, "k", 12, 300)
        self.assertEqual(len(value), 300)
        self.assertEqual(histories.index_of(7, "k", value), 12)
        for wrong in (histories.index_of(8, "k", value), histories.index_of(7, "l", value),
                      histories.index_of(7, "k", value.replace(b"|12|", b"|13|")), histories.index_of(7, "k", b"\xff")):
            self.assertIsNone(wrong)


if __name__ == "__main__":
    unittest.main(verbosity=2 if os.environ.get("VERBOSE") else 1)
