"""Fails if a source or document has a private word where the field has a standard term, or a retired name."""
import re

INSTEAD_OF_WORD = {r"life[ _]time": "TTL", "patience": "timeout"}  # In any case, also within a name.
INSTEAD_OF_TYPE = {
    "LifeLimits": "MaxTtlJob", "LifeMax": "TtlLimit", "DirectoryEntry": "KeyMetadata", "core::Clock": "core::HybridClock",
    "policy::Order": "policy::Action", "Answerer": "Responder", "Keeper": "Enforcer", "Asker": "ReplyTo",
    "Seams": "Callbacks", "Wishes": "TreeUpdate", "Outbox::Leave": "Outbox::Emit"}
# These names are also words with which a sentence or a heading may begin.
INSTEAD_OF_PLAIN_TYPE = {
    "Life": "Lifecycle", "Figure": "Metric", "Figures": "SessionStats", "Opening": "RepairScheduler", "Seeking": "KeyLookup",
    "Giving": "BulkThrottle", "Standing": "PeerTrust", "Book": "Documents", "Orders": "StartOptions", "Said": "AdminResult"}
PATTERNS = [*((re.compile(old, re.I), new) for old, new in INSTEAD_OF_WORD.items()),
            *((re.compile(rf"{old}\b"), new) for old, new in INSTEAD_OF_TYPE.items()),
            *((re.compile(rf"(?:`|::|class |struct |using ){old}\b"), new) for old, new in INSTEAD_OF_PLAIN_TYPE.items())]
NAME_THE_OLD_WORDS = ("CHANGELOG.md", "tools/tidy/words.py", "tools/tidy/selftest.py")


def retired_words(root):
    folders = (".github", "deploy", "schema", "src", "tests", "tools")
    for path in sorted([*root.glob("*.md"), *(path for folder in folders for path in (root / folder).rglob("*"))]):
        if not path.is_file() or path.suffix in (".png", ".xz", ".pyc") or str(path.relative_to(root)) in NAME_THE_OLD_WORDS:
            continue
        text = path.read_text(errors="replace")
        for pattern, new in PATTERNS:
            for found in pattern.finditer(text):
                yield path, text.count("\n", 0, found.start()) + 1, f'say {new}, not "{found[0]}"'
