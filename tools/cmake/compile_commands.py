#!/usr/bin/env python3
"""Writes a compilation database for editors: compile_commands.py FROM TO.

The database of a unity build names only the generated units. This one names each source, with the flags of its unit.
"""
import json, pathlib, re, sys


def by_source(entries):
    for entry in entries:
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
