"""The rules of the plan `satellites` find each kind of violation in forged traces, and accept what a lagging satellite may show."""
import unittest

from satellites import rules

KEY = "price:office:hash:0"


def write(element="f", is_delete=False, key=KEY):
    return {"type": "write", "key": key, "element": element, "is_delete": is_delete}


def delete(element="f"):
    return write(element, is_delete=True)


def read(node="shop", key=KEY, **elements):
    return {"type": "read", "node": node, "key": key, "elements": elements}


def outside(reply):
    return {"type": "outside", "node": "shop", "key": "wages:1", "reply": reply}


def audit(office, shop):
    return {"type": "audit", "after": "kill", "nodes": {"office": office, "shop": shop, "till": shop}}


def judge(*entries, effects=1):
    """The first entry has version 1."""
    return rules.check([{"type": "start", "seed": 1, "again": "", "scopes": {"shop": ["price:"], "till": ["price:"]}}, *entries,
                        read(key="price:other"), outside("NOPERM this satellite cannot read"), audit({}, {}),
                        {"type": "totals", "evidence": {"effects of kill": effects}}])


class Rules(unittest.TestCase):
    def finds(self, rule, *entries):
        report = judge(*entries)
        self.assertEqual((list(report.findings), report.verdict), ([rule], "violated") if rule else ([], "passed"), rules.as_text(report))

    def test_a_satellite_may_lag_and_skip_versions(self):
        self.finds(None, write(), write(), delete(), write(), read(), read(f=1), read(), read(f=4), read("till", f=2))

    def test_a_value_must_not_go_back(self):
        self.finds("backwards", write(), write(), read(f=2), read(f=1))

    def test_a_deleted_value_must_not_return(self):
        self.finds("undone", write(), delete(), read(f=1), read(), read(f=1))
        self.finds("undone", write(), write(), delete(None), read(f=1), read(), read(f=2))

    def test_a_value_must_not_vanish(self):
        self.finds("vanished", write(), read(f=1), read())
        self.finds("vanished", delete(), write(), delete("g"), read(f=2), read())
        self.finds("vanished", write(), read(f=1), read(), delete())

    def test_a_value_must_have_been_written(self):
        self.finds("dirty", write("g"), read(f=1))
        self.finds("dirty", read(f=2), write())

    def test_an_empty_disk_starts_anew(self):
        self.finds(None, write(), write(), read(f=2), {"type": "emptied", "node": "shop"}, read(), read(f=1))
        self.finds("backwards", write(), write(), read(f=2), {"type": "emptied", "node": "till"}, read(f=1))

    def test_a_key_outside_the_scope_must_be_refused(self):
        self.finds("outside", outside("GET returned None"))
        self.finds("outside", write(key="wages:1"), read(key="wages:1", f=1))
        self.finds("outside", audit({"wages:1": 1}, {"wages:1": 1}))

    def test_a_satellite_must_equal_its_scope(self):
        self.finds(None, audit({KEY: 1, "wages:1": 1}, {KEY: 1}))
        for office, shop in (({KEY: 1}, {}), ({}, {KEY: 1}), ({KEY: 1}, {KEY: 2})):
            self.finds("unequal", audit(office, shop))

    def test_a_node_must_neither_die_nor_stay_behind(self):
        for rule in "died", "slow":
            self.finds(rule, {"type": rule, "nodes": ["shop"], "text": ""})

    def test_a_fault_without_effect_or_a_broken_run_proves_nothing(self):
        self.assertEqual(judge(effects=0).verdict, "unknown")
        self.assertEqual(judge({"type": "failure", "text": "no answer"}).verdict, "unknown")


if __name__ == "__main__":
    unittest.main()
