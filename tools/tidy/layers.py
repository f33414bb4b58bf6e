#!/usr/bin/env python3
"""Fails if a folder of src/ includes a neighbour, a higher layer or a foreign library that another folder owns, or
if a pure layer uses I/O, clocks, threads, exceptions or floating point."""
import pathlib, re, sys

OWNER_OF_LIBRARY = {  # Prefix of the include, and the one folder whose sources may use it.
    "xxhash.h": "merkle", "capnp/": "wire", "kj/": "wire", "schema/": "wire", "rocksdb/": "store",
    "uv.h": "net", "openssl/": "identity", "nlohmann/": "reports", "lua5.1/": "resp", "microhttpd.h": "http",
    "toml": "config", "CLI/": "config", "prometheus/": "telemetry", "spdlog/": "telemetry",
    "systemd/": "app", "jemalloc/": "app", "zstd.h": "transport", "api/json.h": "reports"}
SHARED_FOLDER_OF = {"nlohmann/json.hpp": "api", "api/json.h": "api"}  # It converts JSON for reports/ and for the CLI.
PURE = set("""algorithm array bit bitset charconv chrono compare concepts cstddef cstdint cstring deque expected
    functional initializer_list iterator limits list map memory numeric optional queue ranges set span
    string string_view tuple type_traits utility variant vector version fmt/core.h""".split())
OF_THE_WORLD = re.compile(  # Forbidden names that need none of the other headers.
    r"\b(now|s?rand|getenv)\(|\b(thread_local|throw|catch|double|float|co_(await|yield|return))\b")
# Scores of sorted sets are doubles. These files only add, scale and compare them, which IEEE 754 defines exactly.
WITH_SCORES = re.compile(
    r"src/satellite/rows\.cc|src/(crdt/(element|share|tally)|history/(query|undo_item|undo_key)|replica/write/(collection|rewrite))\.(cc|h)$")
EVERYWHERE = re.compile(r"\busing namespace\b(?!.*literals)|\bnew[ (]|\bdelete \w")


def level_of_folders(root):
    rows = re.findall(r"^layer\((.*)\)$", (root / "CMakeLists.txt").read_text(), re.M)
    return {folder: level for level, row in enumerate(rows) for folder in row.split()}


def headers_of_sources(root):
    """Returns headers that only sources of their own folder include. Their includes do not reach other folders."""
    pattern, spread = re.compile(r'^\s*#\s*include\s*"([^"]+)"', re.M), set()
    included = set()
    for path in [*root.glob("src/**/*.h"), *root.glob("src/**/*.cc")]:
        for target in pattern.findall(path.read_text()):
            included.add(target)
            if path.suffix == ".h" or target.split("/")[0] != path.relative_to(root).parts[1]:
                spread.add(target)
    return included - spread


def violations(root):
    level_of, inner = level_of_folders(root), headers_of_sources(root)
    for path in sorted([*root.glob("src/**/*.h"), *root.glob("src/**/*.cc")]):
        folder = path.relative_to(root / "src").parts[0]
        if folder not in level_of:
            yield path, 1, "belongs to no layer: src/<folder>/<file>"
            continue
        is_pure = level_of[folder] <= level_of["policy"] and path.name != "assert.cc"
        text = re.sub(r"/\*.*?\*/", lambda block: "\n" * block[0].count("\n"), path.read_text(), flags=re.S)
        for number, line in enumerate(text.splitlines(), 1):
            code = re.sub(r'"(\\.|[^"\\])*"', '""', line).split("//")[0]
            if EVERYWHERE.search(code) or "TODO(now)" in line:
                yield path, number, "banned"
            if WITH_SCORES.search(path.as_posix()):
                if line == "#include <cmath>":
                    continue
                code = re.sub(r"\bdouble\b", "", code)
            if is_pure and OF_THE_WORLD.search(code):
                yield path, number, "banned in the pure layers"
            include = re.match(r'\s*#\s*include\s*([<"])([^>"]+)[>"]', line)
            if not include:
                continue
            target, other = include[2], include[2].split("/")[0]
            if other != folder and level_of.get(other, -1) >= level_of[folder]:
                yield path, number, f"{folder} may not include {target}"
            if include[1] == '"' and other not in level_of and other != "schema":
                yield path, number, "write the full path from src/"
            owners = [owner for prefix, owner in OWNER_OF_LIBRARY.items() if target.startswith(prefix)]
            is_spread = path.suffix == ".h" and str(path.relative_to(root / "src")) not in inner
            if owners and folder != SHARED_FOLDER_OF.get(target) and (folder not in owners or is_spread):
                yield path, number, f"{target} belongs to src/{owners[0]}/*.cc only"
            if is_pure and include[1] == "<" and target not in PURE and not owners:
                yield path, number, f"<{target}> touches the world, which pure layers may not"


if __name__ == "__main__":
    root = pathlib.Path(__file__).resolve().parents[2]
    found = [f"{path.relative_to(root)}:{line}: {what}" for path, line, what in violations(root)]
    print(*found, sep="\n", end="\n" if found else "")
    sys.exit(bool(found))
