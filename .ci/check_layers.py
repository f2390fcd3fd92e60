#!/usr/bin/env python3
"""check_layers.py [PACKAGE]: fails if a folder of a module uses a folder that .ci/layers.toml puts above or beside it.

Swift checks imports between modules, and nothing inside one. Here a folder uses another if its code names a type,
function or constant that the other declares at file scope. Calls of methods that an extension adds are not seen.
"""

import re
import sys
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

RULES = ".ci/layers.toml"

MODIFIERS = r"(?:(?:@\w+(?:\([^)]*\))?|public|package|internal|final|indirect|nonisolated(?:\(\w+\))?) )*"
TYPE = "struct|class|enum|actor|protocol|typealias"
# The formatter indents everything that is not at file scope, and the contents of `#if`.
SHARED = re.compile(rf"^{MODIFIERS}({TYPE}|func|let|var) (\w+)", re.MULTILINE)
CONDITIONAL = re.compile(r"^#if .*?^#endif", re.MULTILINE | re.DOTALL)
DECLARED = re.compile(rf"\b(?:{TYPE}|associatedtype|func|let|var|case) (\w+)")
NAME = re.compile(r"(?<![\w.])[A-Za-z_]\w*")
TOKEN = re.compile(r'//[^\n]*|/\*.*?\*/|#+""".*?"""#+|#+".*?"#+|"""|"|[()]', re.DOTALL)


def code_of(source: str) -> str:
    """The source without comments and the text of strings. Interpolations and line numbers stay."""
    parts: list[str] = []
    # For each open parenthesis, the quote of the string that it interrupts, or nothing.
    resumes: list[str] = []
    position = 0
    while token := TOKEN.search(source, position):
        parts.append(source[position : token.start()])
        position, quote = token.end(), token[0] if token[0].startswith('"') else ""
        if token[0] == "(":
            resumes.append("")
        elif token[0] == ")" and resumes:
            quote = resumes.pop()
        if quote and (end := re.compile(rf"(?:\\[^(]|[^\\])*?(\\\(|{quote})").match(source, position)):
            position = end.end()
            if end[1] != quote:
                resumes.append(quote)
        parts.append((token[0] if token[0] in "()" else " ") + "\n" * source.count("\n", token.start(), position))
    return "".join(parts) + source[position:]


@dataclass(frozen=True)
class Use:
    user: str
    used: str
    name: str
    place: str


def folder_of(file: Path, module: Path) -> str:
    parts = file.relative_to(module).parts
    return parts[0] if len(parts) > 1 else "."


def uses(module: Path) -> Iterator[Use]:
    """The first use in each file of each name that another folder declares."""
    files = {file: code_of(file.read_text()) for file in sorted(module.rglob("*.swift"))}
    owners: dict[str, str] = {}
    # A nested or private declaration hides a name: a type in its folder, anything else in the whole module.
    hidden: dict[str, set[str]] = {}
    members: set[str] = set()
    for file, code in files.items():
        folder, declared = folder_of(file, module), set(DECLARED.findall(code))
        flat = CONDITIONAL.sub(lambda block: block[0].replace("\n  ", "\n"), code)
        shared = {name for _, name in SHARED.findall(flat)}
        owners |= dict.fromkeys(shared, folder)
        hidden.setdefault(folder, set()).update(declared)
        members |= {name for name in declared - shared if name[0].islower()}
    for file, code in files.items():
        folder = folder_of(file, module)
        seen = hidden[folder] | members
        for name in NAME.finditer(code):
            if name[0] in owners and name[0] not in seen:
                seen.add(name[0])
                line = code.count("\n", 0, name.start()) + 1
                yield Use(folder, owners[name[0]], name[0], f"{file}:{line}")


def problems(module: Path, order: str, wiring: str | None, exemptions: list[str]) -> Iterator[str]:
    ranks = {folder.strip(): rank for rank, layer in enumerate(order.split("<")) for folder in layer.split(",")}
    folders = {folder_of(file, module) for file in module.rglob("*.swift")}
    for folder in sorted(folders - ranks.keys()):
        yield f"{RULES}: error: add the folder {folder} to the order of {module.name}"
    for folder in sorted(ranks.keys() - folders):
        yield f"{RULES}: error: {module.name} has no folder {folder}. Remove it from the order."
    unused = set(exemptions)
    for use in uses(module):
        if wiring in (use.user, use.used) or ranks.get(use.used, -1) < ranks.get(use.user, len(ranks)):
            continue
        if (exemption := f"{use.user} uses {use.name}") in exemptions:
            unused.discard(exemption)
        else:
            yield f"{use.place}: error: {exemption}, but {use.used} is not below {use.user} in {RULES}"
    for exemption in sorted(unused):
        yield f"{RULES}: error: the exemption '{exemption}' of {module.name} is no longer needed. Remove it."


def main(package: Path) -> None:
    rules = tomllib.loads((package / RULES).read_text())
    sources = package / "Sources"
    errors: list[str] = []
    for name in sorted({module.name for module in sources.iterdir()} | rules.keys()):
        rule = rules.get(name, {})
        errors += problems(sources / name, rule.get("order", "."), rule.get("wiring"), rule.get("exemptions", []))
    if errors:
        sys.exit("\n".join(errors))
    print("Every folder uses only the layers below it.")


if __name__ == "__main__":
    main(Path(sys.argv[1] if len(sys.argv) > 1 else "."))
