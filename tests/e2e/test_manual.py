"""The generated pages of the manual equal the tables in the code."""
import difflib
import pathlib
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(TOP / "tools/manual"))

import reference  # noqa: E402
from checks import Checks  # noqa: E402

checks = Checks()
for path, text in reference.pages().items():
    with checks.case(f"{path.name} is up to date"):
        changes = "".join(difflib.unified_diff(path.read_text().splitlines(True), text.splitlines(True), "page", "code", n=0))
        assert not changes, f"run tools/dev manual\n{changes}"
checks.end()
