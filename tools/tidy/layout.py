"""Checks the structure within the folders of src/ and tools/starling/. layers.py checks the one between them."""
import collections, re, shlex

FILES_MAX = 40  # A longer listing no longer fits on one screen.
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


RULES = [includes_between_sub_folders]
