#!/usr/bin/env python3
"""Checks the Markdown pages at the root and in docs: each Swift example appears in the file that it names, at any
indentation, each link within the project leads to an existing file and heading, and each source path in
backticks exists.

An example is named by a comment on the line before it: <!-- Examples/Ring/main.swift -->
"""

import pathlib
import re
import sys
import textwrap

root = pathlib.Path(__file__).resolve().parents[3]
example = re.compile(r"^<!-- (\S+) -->\n```swift\n(.*?)^```$", re.MULTILINE | re.DOTALL)
link = re.compile(r"\]\((?!https?:)([^)#]*)(?:#([^)]+))?\)")
source_path = re.compile(r"`((?:Sources|CSources|Tests|Examples|Benchmarks|Packaging)/[\w+./-]+)`")
failures = []
examples = links = 0


def prose(page):
    """The page without its code blocks."""
    return re.sub(r"^ *```.*?^ *```$", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)


def quotes(code, source):
    """Whether the source has the example's imports, and the rest of it in one piece."""
    imports = re.match(r"(?:import \w+\n)*", code)[0]
    rest = code.removeprefix(imports)
    return imports in source and any(textwrap.indent(rest, "  " * depth).strip() in source for depth in range(5))


def anchors(page):
    """The anchors that GitHub generates for the page's headings."""
    headings = re.findall(r"^#+ (.+)$", prose(page), flags=re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


for page in [*sorted(root.glob("*.md")), *sorted((root / "docs").rglob("*.md"))]:
    text = page.read_text()
    name = page.relative_to(root)
    for source, code in example.findall(text):
        examples += 1
        path = root / source
        if not path.is_file():
            failures.append(f"{name} shows {source}, which does not exist")
        elif not quotes(code, path.read_text()):
            failures.append(f"{name} and {source} differ: copy the example into the page")
    for target, anchor in link.findall(prose(page)):
        links += 1
        path = page.parent / target if target else page
        if not path.exists():
            failures.append(f"{name} links to {target}, which does not exist")
        elif anchor and anchor not in anchors(path):
            failures.append(f"{name} links to {target}#{anchor}, but that page has no such heading")
    for source in source_path.findall(prose(page)):
        if not (root / source).exists():
            failures.append(f"{name} names {source}, which does not exist")

# Fewer would mean that they are not recognised any more.
if examples < 6 or links < 10:
    failures.append(f"found only {examples} examples and {links} links")
if failures:
    sys.exit("\n".join(f"error: {failure}" for failure in failures))
print(f"{examples} examples and {links} links are right.")
