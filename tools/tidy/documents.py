"""The rules for Markdown files: the README is short, and every relative link leads to a file and a heading."""
import collections, re, urllib.parse

README_BYTES_MAX = 9000  # The README introduces the project. Details belong in deploy/manual.
FOLDERS = (".github", "deploy", "schema", "src", "tests", "tools")


def prose(path):
    """The text without fenced code. Line numbers stay the same."""
    return re.sub(r"^ *```.*?^ *```", lambda block: "\n" * block[0].count("\n"), path.read_text(), flags=re.M | re.S)


def anchors(path):
    """Yields the anchor of each heading, as GitHub makes it, and each explicit one: a table row has no heading."""
    yield from re.findall(r'<a id="([^"]+)">', prose(path))
    seen = collections.Counter()
    for heading in re.findall(r"^#+ +(.*\S)", prose(path), re.M):
        anchor = re.sub(r"\]\(.*?\)|[^\w -]", "", heading.lower()).replace(" ", "-")
        yield f"{anchor}-{seen[anchor]}" if seen[anchor] else anchor
        seen[anchor] += 1


def broken_links(pages):
    for page in pages:
        text = re.sub(r"`[^`\n]*`", "code", prose(page))
        for found in re.finditer(r"(?:\]\(|^\[[^\]\n]+\]: +)([^\s)]+)", text, re.M):
            link = urllib.parse.urlsplit(found[1])
            if link.scheme:
                continue
            line = text.count("\n", 0, found.start()) + 1
            target = page.parent / urllib.parse.unquote(link.path) if link.path else page
            if not target.exists():
                yield page, line, f"broken link: {link.path} does not exist"
            elif link.fragment and target.suffix == ".md" and link.fragment not in anchors(target):
                yield page, line, f"broken link: {found[1]} names no heading"


def violations(root):
    readme = root / "README.md"
    if (size := readme.stat().st_size) > README_BYTES_MAX:
        yield readme, 1, f"has {size:,} bytes, but may have {README_BYTES_MAX:,}; move details to deploy/manual"
    yield from broken_links(sorted([*root.glob("*.md"), *(page for folder in FOLDERS for page in root.glob(f"{folder}/**/*.md"))]))
