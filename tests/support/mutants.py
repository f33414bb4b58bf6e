#!/usr/bin/env python3
"""Patches that add deliberately wrong algorithms to src/replica, so that the daemon need not contain them.

Each takes effect when a test leaves out its guard. "tools/dev soak mutants" shows that the checkers notice all of them.

  mutants.py        checks that the patches still apply
  mutants.py FILE   writes the patched sources into this one file
"""
import pathlib, sys

FOLDER = pathlib.Path(__file__).resolve().parents[2] / "src/replica"

# The guard, a file, the beginning of a line that is unique in it, and the statement to insert before that line.
# can_leave_out() in guards.h lists the same guards.
PATCHES = [
    ("share_per_generation", "write/shares.cc", "entry_.has_element_shares |= type != Type::string;",
     "if (entry_.is_empty()) reset(crdt::range_of_element(begin));"),
    ("delete_leaves_ttl", "write/collection.cc", "const auto* const written = transaction_.write(key_, std::move(base),",
     "amend(0);"),
    ("longest_generation", "write/generations.cc", "const auto& [generation, end_ms] = *longest;",
     "if (!entry_.counts.generations.empty()) return entry_.counts.generations.front().generation;"),
    ("expire_all", "write/generations.cc", "write_ttl(id, crdt::earlier_end(expiry_ms, deadline_ms));",
     "if (id != longest_generation(crdt::Type::string).value_or(crdt::Candidate{}).generation.id) continue;"),
    ("trim_leaves_floor", "write/stream.cc", "state_.max_deleted_id = max_deleted_id;",
     "if (state_.shown == 0) return collection_.replace({{.tombstone = true}});"),
    ("id_on_arrival", "write/stream.cc", "state_.last_id = id;",
     "id = {crdt::entry_of_name(name)->hlc.value};"),
]


def patched_sources():
    sources = {path: path.read_text() for path in sorted(FOLDER.rglob("*.cc"))}
    for guard, name, line, statement in PATCHES:
        path = FOLDER / name
        if sources[path].count(line) != 1:
            sys.exit(f"{path} no longer has exactly one '{line}': update the patch {guard} in {__file__}")
        sources[path] = sources[path].replace(line, f"if (!core::holds(core::Guard::{guard})) {{ {statement} }} {line}")
    return '#include "core/guards.h"\n' + "".join(f'#line 1 "{path}"\n{text}' for path, text in sources.items())


if __name__ == "__main__":
    patched = patched_sources()
    for output in sys.argv[1:]:
        pathlib.Path(output).write_text(patched)
