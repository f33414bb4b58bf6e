"""The trace of a run with satellites, the rules that judge it, and the report.

A trace is a list of JSON objects, in the order in which they were recorded. Their "type" is one of:

    start     seed, again (the command line), scopes {satellite: its prefixes}
    write     key, element (None: all of them), is_delete. Recorded before it is sent, so it may not have happened
    read      node, key, elements {element: version}. Recorded after the reply, and only if it differs from the last one
    outside   node, key, reply: what a satellite has answered for a key outside its scope, or shown of it
    audit     after (the faults), nodes {node: {key: value}}: all data, while nobody writes and all nodes claim to be in sync
    emptied   node: it has got an empty disk
    slow, died   nodes, text
    failure   text: the run could not go on
    totals    evidence {what must have happened: how often}

Entries of other types, such as the beginning and end of each fault, are only for people.

Each key has one writer, which waits for each reply. The *version* of a write is its position in the trace, and the write stores
that number as its value. So the writes of a key have one order, and a read names the writes that it shows.
"""
import collections
import dataclasses
import json

FILE = "satellites.jsonl"
MEANING = {
    "backwards": "a satellite returned an older version than before",
    "undone": "a deleted value is back on a satellite",
    "vanished": "a value is gone from a satellite, although nobody has deleted it",
    "dirty": "a satellite returned a value that no client wrote",
    "outside": "a satellite did not refuse a key outside its scope, or holds one",
    "unequal": "a satellite that claims to be in sync differs from the members",
    "slow": "a node did not get in sync after the faults",
    "died": "a process ended although nobody stopped it",
}
REFUSALS = ("NOPERM", "LOADING")


@dataclasses.dataclass
class Report:
    start: dict
    findings: dict = dataclasses.field(default_factory=lambda: collections.defaultdict(list))  # Texts, by rule.
    doubts: list = dataclasses.field(default_factory=list)
    totals: collections.Counter = dataclasses.field(default_factory=collections.Counter)  # Entries, by type.
    evidence: dict = dataclasses.field(default_factory=dict)

    @property
    def verdict(self):
        return "violated" if self.findings else "unknown" if self.doubts else "passed"


class Checker:
    def __init__(self, trace):
        self.trace, self.report = trace, Report(trace[0])
        self.scopes = {node: tuple(prefixes) for node, prefixes in trace[0]["scopes"].items()}
        self.deletes = collections.defaultdict(list)  # By key: (version, element).
        # By node and key: {element: the newest version that the node has certainly reached, which may be a delete}.
        self.reached = collections.defaultdict(lambda: collections.defaultdict(dict))

    def find(self, rule, text):
        self.report.findings[rule].append(text)

    def check(self):
        for at, entry in enumerate(self.trace):
            self.report.totals[entry["type"]] += 1
            match entry:
                case {"type": "write", "is_delete": True}:
                    self.deletes[entry["key"]].append((at, entry["element"]))
                case {"type": "read"}:
                    self.on_read(at, entry["node"], entry["key"], entry["elements"])
                case {"type": "outside"} if not entry["reply"].startswith(REFUSALS):
                    self.find("outside", f"{entry['node']}, {entry['key']}: {entry['reply']}")
                case {"type": "audit"}:
                    self.on_audit(entry["after"], entry["nodes"])
                case {"type": "emptied"}:
                    self.reached.pop(entry["node"], None)
                case {"type": "slow" | "died" as rule}:
                    self.find(rule, f"{', '.join(entry['nodes'])}: {entry['text']}")
                case {"type": "failure"}:
                    self.report.doubts.append(entry["text"])
                case {"type": "totals"}:
                    self.report.evidence = entry["evidence"]
        self.report.doubts += [f"there were no {what}" for what, count in self.report.evidence.items() if not count]
        self.report.doubts += [f"the trace has no {kind}" for kind in ("read", "outside", "audit", "totals") if not self.report.totals[kind]]
        return self.report

    def on_read(self, at, node, key, elements):
        if not key.startswith(self.scopes[node]):
            return self.find("outside", f"{node} has shown {key}")
        reached = self.reached[node][key]
        for element, version in elements.items():
            what = f"{node}, {key} '{element}': entry {at} shows version {version}"
            if not (0 <= version < at and self.trace[version] == {"type": "write", "key": key, "element": element, "is_delete": False}):
                self.find("dirty", what)
                continue
            before = reached.get(element, 0)
            if version < before and self.trace[before]["is_delete"]:
                self.find("undone", f"{what}, after the delete {before}")
            elif version < before:
                self.find("backwards", f"{what}, after version {before}")
            reached[element] = version
        for element in reached.keys() - elements.keys():
            if not self.trace[reached[element]]["is_delete"]:
                self.on_missing(at, node, key, element)

    def on_missing(self, at, node, key, element):
        """The node has reached at least the first delete after the version that it had."""
        reached = self.reached[node][key]
        version = reached.pop(element)
        delete = next((one for one, named in self.deletes[key] if one > version and named in (None, element)), None)
        if delete is None:
            self.find("vanished", f"{node}, {key} '{element}': entry {at} lacks version {version}")
        else:
            reached[element] = delete

    def on_audit(self, after, nodes):
        members = [node for node in nodes if node not in self.scopes]
        for node, prefixes in self.scopes.items():
            for member in members:
                expected = {key: value for key, value in nodes[member].items() if key.startswith(prefixes)}
                for key in sorted(expected.keys() | nodes[node].keys()):
                    if nodes[node].get(key) != expected.get(key):
                        self.find("unequal" if key.startswith(prefixes) else "outside",
                                  f"after {after}, {key} is {nodes[node].get(key)} on {node}, and {nodes[member].get(key)} on {member}")


def check(trace):
    return Checker(trace).check()


def save(trace, path):
    path.write_text("".join(json.dumps(entry) + "\n" for entry in trace))


def load(path):
    return [json.loads(line) for line in path.read_text().splitlines()]


def as_json(report):
    violations = {rule: len(texts) for rule, texts in report.findings.items()}
    counted = ", ".join(f"{count:,} {rule}" for rule, count in violations.items()) or "0 violations"
    return {"verdict": report.verdict, "plan": "satellites", "seed": report.start["seed"], "violations": violations,
            "findings": [{"rule": rule, "text": text} for rule, texts in report.findings.items() for text in texts],
            "doubts": report.doubts, "evidence": report.evidence,
            "summary": f"satellites, seed {report.start['seed']}: {report.verdict.upper()}, {counted} in {report.totals['write']:,} "
                       f"writes, {report.totals['read']:,} changes read and {report.totals['audit']} audits"}


def as_text(report):
    lines = [", ".join(f"{count:,} {what}" for what, count in report.evidence.items())]
    for rule, texts in report.findings.items():
        lines += [f"{len(texts)} × {rule}: {MEANING[rule]}", *(f"    {text}" for text in texts[:5])]
    lines += [f"proves nothing: {doubt}" for doubt in report.doubts]
    if report.verdict != "passed":
        lines.append(f"repeat: {report.start['again']}")
    return "\n".join([*lines, as_json(report)["summary"]])
