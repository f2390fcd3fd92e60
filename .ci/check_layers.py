#!/usr/bin/env python3
"""check_layers.py [PACKAGE]: fails if a folder or a module uses one that .ci/layers.toml does not allow it.

Swift checks imports between modules, and nothing inside one. Here a folder uses another if its code names
- a type, function or constant that the other declares at file scope,
- a member that the other adds in an extension, or
- a property of the wiring folder whose type the other declares.

The check reads formatted text, and infers no types. It misses initializers, subscripts and operators of extensions, and
a member whose name is ambiguous, unless the file spells out the receiver's type.
"""

import re
import sys
import tomllib
from collections import Counter, defaultdict, deque
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from typing import Any

RULES = ".ci/layers.toml"

MODIFIERS = r"(?:(?:@\w+(?:\([^)]*\))?|public|package|internal|final|indirect|nonisolated(?:\(\w+\))?) )*"
TYPE = "struct|class|enum|actor|protocol|typealias"
# The formatter indents everything that is not at file scope, and the contents of `#if`.
SHARED = re.compile(rf"^{MODIFIERS}(?:{TYPE}|func|let|var) (\w+)", re.MULTILINE)
CONDITIONAL = re.compile(r"^( *)#if .*?^\1#endif", re.MULTILINE | re.DOTALL)
DECLARED = re.compile(rf"\b(?:{TYPE}|associatedtype|func|let|var|case) (\w+)")
NAME = re.compile(r"(?<![\w.])[A-Za-z_]\w*")
BODY = re.compile(
    r"^(?P<modifiers>(?:[@\w]\S* )*?)(?:struct|class|enum|actor|protocol|extension) (?:\w+\.)*(?P<type>\w+)"
    r".*(?:\n(?:[ {#].*|where .*)?$)*",
    re.MULTILINE,
)
MEMBER = re.compile(
    rf"^  (?P<modifiers>(?:[@\w]\S* )*?)(?:{TYPE}|func|let|var) (?P<name>\w+)"
    r"(?:(?P<value>: [^={\n]+| =\s+\w+)|(?:<[^(]*>)?\(\s*(?P<label>\w*)(?P<default>[^,)=]*=)?)?",
    re.MULTILINE,
)
IMPORT = re.compile(rf"import (?:(?:{TYPE}|func|let|var) )?(\w+)")
RECEIVER = re.compile(r"(?:(?P<name>\w+)|[])}])?[?!]?(?:\n *)?(?<!\.)\.\Z")
ARGUMENTS = re.compile(r"\(\s*(?:(?P<label>\w+):|(?P<none>\)))?")
# Methods of the standard library whose names extensions reuse for other types.
STANDARD = {"allSatisfy", "firstIndex"}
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


@dataclass(frozen=True)
class Member:
    owner: str
    folder: str
    # Whether it belongs to another folder than its owner does.
    is_foreign: bool
    # A method's first argument label, if every call has it.
    label: str | None
    # The names in a property's type.
    types: set[str]

    def accepts(self, arguments: re.Match[str] | None) -> bool:
        if self.label is None or arguments is None:
            return True
        return self.label == (arguments["label"] or ("" if arguments["none"] else "_"))


class Layers:
    """The order of one module's folders."""

    def __init__(self, rule: dict[str, Any]) -> None:
        layers = rule.get("order", ".").split("<")
        self.ranks = {folder.strip(): rank for rank, layer in enumerate(layers) for folder in layer.split(",")}
        self.wiring: str | None = rule.get("wiring")

    def allow(self, user: str, used: str) -> bool:
        if user == used or self.wiring in (user, used):
            return True
        return self.ranks.get(used, -1) < self.ranks.get(user, len(self.ranks))


def folder_of(file: Path, module: Path) -> str:
    parts = file.relative_to(module).parts
    return parts[0] if len(parts) > 1 else "."


class Source:
    """The code of one file."""

    def __init__(self, path: Path, module: Path) -> None:
        self.path = path
        self.folder = folder_of(path, module)
        self.code = CONDITIONAL.sub(lambda block: block[0].replace("\n  ", "\n"), code_of(path.read_text()))
        self.declared: list[str] = DECLARED.findall(self.code)
        self.shared: set[str] = set(SHARED.findall(self.code))
        self.words: set[str] = set(re.findall(r"\w+", self.code))
        self.bodies = list(BODY.finditer(self.code))

    def use(self, name: str, folder: str, position: int) -> Use:
        line = self.code.count("\n", 0, position) + 1
        return Use(self.folder, folder, name, f"{self.path}:{line}")

    def mentions(self, name: str) -> Iterator[re.Match[str]]:
        # A pattern that starts with a literal is searched much faster.
        return re.finditer(rf"{name}\b(?<!\w{name})", self.code)

    def type_at(self, position: int) -> str:
        return next((body["type"] for body in self.bodies if body.start() <= position < body.end()), "")

    def types_of(self, variable: str) -> set[str]:
        """The types that this file gives to variables of that name."""
        return set(re.findall(rf"{variable}(?<!\w{variable})(?:: (?:[a-z]+ )*| = )([A-Z]\w*)", self.code))

    def binds(self, name: str) -> bool:
        """Whether a bare name may be a variable, a parameter or an accessor."""
        if name in ("get", "set") or name in self.declared:
            return True
        return bool(re.search(rf"{name}(?<!\w{name})(:|(, \w+)*(\)? in\b|\) =))", self.code))


def uses_of_names(sources: list[Source], owners: dict[str, str], layers: Layers) -> Iterator[Use]:
    """The forbidden uses of names at file scope."""
    # A nested or private declaration hides a name: a type in its folder, anything else in the whole module.
    hidden: dict[str, set[str]] = defaultdict(set)
    members: set[str] = set()
    for source in sources:
        hidden[source.folder].update(source.declared)
        members |= {name for name in set(source.declared) - source.shared if name[0].islower()}
    for source in sources:
        for name in sorted((source.words & owners.keys()) - hidden[source.folder] - members):
            if not layers.allow(source.folder, owners[name]):
                starts = (mention.start() for mention in source.mentions(name))
                yield from (source.use(name, owners[name], start) for start in starts if source.code[start - 1] != ".")


class Members:
    """The members of one module's types and extensions."""

    def __init__(self, sources: list[Source], owners: dict[str, str], layers: Layers, visible: Counter[str]) -> None:
        self.layers = layers
        # How often this module and those below it declare each name.
        self.visible = visible
        self.named: dict[str, list[Member]] = defaultdict(list)
        for source in sources:
            for body in source.bodies:
                for match in MEMBER.finditer(body[0]):
                    types = set(NAME.findall(match["value"] or ""))
                    folder = source.folder
                    if folder == layers.wiring:
                        held = {owners[name] for name in types & owners.keys()} - {folder}
                        folder = max(sorted(held), key=lambda name: layers.ranks.get(name, -1), default=folder)
                    is_private = "private " in body["modifiers"] + match["modifiers"]
                    is_foreign = not is_private and folder != owners.get(body["type"])
                    label = None if match["default"] else match["label"]
                    self.named[match["name"]].append(Member(body["type"], folder, is_foreign, label, types))
        self.foreign = {name for name, members in self.named.items() if any(member.is_foreign for member in members)}

    def resolve(self, mention: re.Match[str], source: Source) -> list[Member]:
        """The members that a name may refer to; none if that is unknown."""
        name = mention[0]
        arguments = ARGUMENTS.match(source.code, mention.end())
        members = [member for member in self.named[name] if member.accepts(arguments)]
        enclosing = source.type_at(mention.start())
        receiver = RECEIVER.search(source.code, max(0, mention.start() - 48), mention.start())
        if not receiver:
            is_local = name in source.declared if arguments else source.binds(name)
            types = set() if is_local else {enclosing}
        elif (variable := receiver["name"] or "") in ("self", "Self"):
            types = {enclosing}
        elif variable[:1].isupper():
            types = {variable}
        elif self.visible[name] == len(self.named[name]) and name not in STANDARD and len(members) == 1:
            return members
        else:
            types = source.types_of(variable) if variable else set()
            types = types.union(*(held.types for held in self.named.get(variable, []) if held.owner == enclosing))
        return [member for member in members if member.owner in types]

    def uses(self, source: Source) -> Iterator[Use]:
        """The forbidden uses in a file."""
        for name in sorted(source.words & self.foreign):
            forbidden = [member for member in self.named[name] if not self.layers.allow(source.folder, member.folder)]
            if not any(member.is_foreign for member in forbidden):
                continue
            for mention in source.mentions(name):
                members = self.resolve(mention, source)
                if all(member in forbidden for member in members):
                    for member in members:
                        if member.is_foreign:
                            yield source.use(f"{member.owner}.{name}", member.folder, mention.start())


def folder_problems(module: str, sources: list[Source], rule: dict[str, Any], visible: Counter[str]) -> Iterator[str]:
    layers = Layers(rule)
    folders = {source.folder for source in sources}
    for folder in sorted(folders - layers.ranks.keys()):
        yield f"{RULES}: error: add the folder {folder} to the order of {module}"
    for folder in sorted(layers.ranks.keys() - folders):
        yield f"{RULES}: error: {module} has no folder {folder}. Remove it from the order."
    owners = {name: source.folder for source in sources for name in source.shared}
    members = Members(sources, owners, layers, visible)
    exemptions = set(rule.get("exemptions", []))
    unused = set(exemptions)
    for use in chain(uses_of_names(sources, owners, layers), *map(members.uses, sources)):
        what = f"{use.user} uses {use.name}"
        if matching := exemptions & {what, f"{what.rpartition('.')[0]}.* of {use.used}"}:
            unused -= matching
        else:
            yield f"{use.place}: error: {what}, but {use.used} is not below {use.user} in {RULES}"
    for exemption in sorted(unused):
        yield f"{RULES}: error: the exemption '{exemption}' of {module} is no longer needed. Remove it."


def import_chains(module: str, imports: dict[str, set[str]]) -> dict[str, list[str]]:
    """A shortest chain of imports to each module that `module` depends on."""
    chains = {module: [module]}
    queue = deque([module])
    while queue:
        user = queue.popleft()
        for used in sorted(imports.get(user, set()) - chains.keys()):
            chains[used] = [*chains[user], used]
            queue.append(used)
    return chains


def module_problems(module: str, forbidden: list[str], imports: dict[str, set[str]]) -> Iterator[str]:
    chains = import_chains(module, imports)
    for name in forbidden:
        if name not in imports:
            yield f"{RULES}: error: there is no module {name}. Correct `independent_of` of {module}."
        elif name in chains:
            yield f"{RULES}: error: {module} must not depend on {name}. Remove an import: {' -> '.join(chains[name])}"


def main(package: Path) -> None:
    rules = tomllib.loads((package / RULES).read_text())
    modules = {
        module.name: [Source(path, module) for path in sorted(module.rglob("*.swift")) if path.parent != module / "Legacy"]
        for module in (package / "Sources").iterdir()
    }
    # check_imports.py makes sure that these are the dependencies in Package.swift.
    imports = {name: {used for source in modules[name] for used in IMPORT.findall(source.code)} for name in modules}
    errors: list[str] = []
    for name in sorted(modules.keys() | rules.keys()):
        rule = rules.get(name, {})
        below = (source for module in import_chains(name, imports) for source in modules.get(module, []))
        visible = Counter(chain.from_iterable(source.declared for source in below))
        errors += folder_problems(name, modules.get(name, []), rule, visible)
        errors += module_problems(name, rule.get("independent_of", []), imports)
    if errors:
        sys.exit("\n".join(errors))
    print("Every folder and module uses only the layers below it.")


if __name__ == "__main__":
    main(Path(sys.argv[1] if len(sys.argv) > 1 else "."))
