#!/usr/bin/env python3
"""Writes a compilation database for editors: compile_commands.py FROM TO.

The database of a unity build names only the generated units. This one names each source, with the flags of its unit.
"""
import json, pathlib, re, sys


# The options of the quick build that only g++ knows, and its precompiled header.
GCC_ONLY = re.compile(r" (-fno-(inline-functions-called-once|ipa-\S+|tree-\S+)|--param=\S+|-Wno-stringop-\S+|-Winvalid-pch -include \S+)")


def for_clang(entry):
    """Editors and clang-tidy parse with clang, which refuses unknown options."""
    return {**entry, "command": GCC_ONLY.sub("", entry["command"])}


def by_source(entries):
    for entry in map(for_clang, entries):
        unit = entry["file"]
        is_unity = "/Unity/unity_" in unit
        for source in re.findall(r'^#include "(.+)"', pathlib.Path(unit).read_text(), re.M) if is_unity else [unit]:
            yield {"directory": entry["directory"], "file": source, "command": entry["command"].replace(unit, source)}


if __name__ == "__main__":
    units, sources = map(pathlib.Path, sys.argv[1:])
    first = {}  # Some tests compile a source again, with other flags.
    for entry in by_source(json.loads(units.read_text())):
        first.setdefault(entry["file"], entry)
    sources.write_text(json.dumps(list(first.values()), indent=1) + "\n")
