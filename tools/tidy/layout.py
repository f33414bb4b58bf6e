"""Checks the structure within the folders of src/ and tools/starling/. layers.py checks the one between them."""
import collections, re, shlex

FILES_MAX = 40  # A longer listing no longer fits on one screen.
NODE_LINES_MAX = 550
BANS = [  # The files, the text that they must not contain, and the reason.
    (r"src/(replica|node)/", r"\bclass (Replica|Node|Joining);", "a part gets what it needs, never its owner"),
    (r"src/replica/(?!replica\.cc)", r'#include "replica/replica\.h"', "a part gets what it needs, never its owner"),
    (r"src/node/", r"\breplica_?\.(clock|present|instant|hlc)\b", "ask Shared::clock for the time"),
    (r"src/node/node\.(h|cc)", r"\bSendFrame\b", "Node builds no message: a part does"),
]
INCLUDE = re.compile(r'#include "([^"]+)"')


def product_files(root):
    return sorted(path for folder in ("src", "tools/starling") for suffix in ("h", "cc")
                  for path in (root / folder).rglob(f"*.{suffix}"))


def place_of(path):
    """Splits "src/node/api/event.h" into ("src/node", "api"). A file at the top of its folder has the sub-folder ""."""
    parts = str(path).split("/")
    return "/".join(parts[:2]), "/".join(parts[2:-1])


def rows_of_sub_folders(root):
    """Returns {(folder, sub-folder): row}, lowest first. The top of a folder lies above all its rows."""
    row_of = {}
    for arguments in re.findall(r"^sub_layers\((.*?)\)", (root / "CMakeLists.txt").read_text(), re.M | re.S):
        folder, *rows = shlex.split(arguments)
        row_of |= {(folder, name): number for number, row in enumerate(rows) for name in row.split()}
        row_of[folder, ""] = len(rows)
    return row_of


def includes_between_sub_folders(root):
    row_of = rows_of_sub_folders(root)
    for path in product_files(root):
        here = folder, sub_folder = place_of(path.relative_to(root))
        if sub_folder and here not in row_of:
            yield path, 1, "belongs to no layer: name its sub-folder in sub_layers() of CMakeLists.txt"
            continue
        for number, line in enumerate(path.read_text().splitlines(), 1):
            if not (include := INCLUDE.match(line)):
                continue
            target = include[1] if include[1].startswith("tools/") else "src/" + include[1]
            there = place_of(target)
            if there == here or there not in row_of or target == f"{folder}/limits.h":
                continue
            if there[0] == folder and row_of[there] >= row_of[here]:
                yield path, number, f"{sub_folder}/ may include only lower sub-folders, not {include[1]}"
            if there[0] == "src/node" and there[1] != "api" and folder not in ("src/node", "src/app"):
                yield path, number, "only app/ may include more of node/ than node/api/"


def crowded_folders(root):
    files = collections.defaultdict(list)
    for path in product_files(root):
        files[path.parent].append(path)
    for paths in files.values():
        for path in paths[FILES_MAX:]:
            yield path, 1, f"its folder has more than {FILES_MAX} C++ files: divide it into sub-folders"


def banned_in_place(root):
    for path in product_files(root):
        for files, pattern, why in BANS:
            if re.match(files, str(path.relative_to(root))):
                text = path.read_text()
                for found in re.finditer(pattern, text):
                    yield path, text.count("\n", 0, found.start()) + 1, why


def long_node(root):
    path = root / "src/node/node.cc"
    if len(path.read_text().splitlines()) > NODE_LINES_MAX:
        yield path, NODE_LINES_MAX, f"more than {NODE_LINES_MAX} lines: Node only routes, so move the logic into a part"


def limits_that_are_not_shared(root):
    """A change of core/limits.h recompiles nearly everything, so it holds only what no single higher folder can."""
    shared = root / "src/core/limits.h"
    users = collections.defaultdict(set)
    for path in product_files(root):
        code = re.sub(r"//.*", "", path.read_text())
        for name in re.findall(r"\b(\w+)\b(?! =)" if path == shared else r"\blimits::(\w+)", code):
            users[name].add(path.relative_to(root).parts[1])
    for number, line in enumerate(shared.read_text().splitlines(), 1):
        limit = re.match(r"inline constexpr \S+ (\w+)", line)
        if limit and len(users[limit[1]]) < 2 and "core" not in users[limit[1]]:
            yield shared, number, f"{limit[1]} is not shared: move it to the limits.h of the folder that uses it"


RULES = [includes_between_sub_folders, crowded_folders, banned_in_place, long_node, limits_that_are_not_shared]
