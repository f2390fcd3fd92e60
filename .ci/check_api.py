#!/usr/bin/env python3
"""check_api.py REVISION [--all-traits-only]: fails if the working tree breaks the public API of REVISION.

It compares twice: with all traits, to cover the declarations that traits add, and with none, to catch a
declaration that has moved behind a trait. `package` declarations are not public API.

This runs swift-api-digester directly. `swift package diagnose-api-breaking-changes` needs two full builds for each
set of traits, and the digester's unfiltered output counts changes to `package` declarations as breaks.
"""

import io
import json
import re
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path
from typing import Any

from manifest import ROOT, Manifest
from modules import BUILD, Modules, dependency_modules, run

Node = dict[str, Any]

INTENDED: set[str] = set(Path(__file__).with_name("api-changes.txt").read_text().splitlines())


def checkout(revision: str) -> Path:
    """Returns a folder with the sources at `revision`."""
    git = ["git", "-C", str(ROOT)]
    command = [*git, "rev-parse", "--verify", "--quiet", revision + "^{commit}"]
    commit = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False).stdout.strip()
    if not commit:
        sys.exit(f"error: this clone has no revision {revision}. If it is shallow, run `git fetch --unshallow`.")
    folder = BUILD / commit
    if not folder.exists():
        BUILD.mkdir(parents=True, exist_ok=True)
        partial = Path(tempfile.mkdtemp(dir=BUILD))
        with tarfile.open(fileobj=io.BytesIO(subprocess.check_output([*git, "archive", commit]))) as archive:
            archive.extractall(partial)
        partial.rename(folder)
    return folder


def dump(modules: Modules, name: str) -> Node:
    """The digester's description of a library, which includes its `package` declarations."""
    file = modules.products(name) / "api.json"
    if not file.exists():
        partial = file.with_suffix(".partial")
        run(
            *("swift-api-digester", "-dump-sdk", "-module", name, "-o", partial, "-abort-on-module-fail"),
            *("-avoid-location", "-avoid-tool-args", *modules.search_flags),
        )
        partial.rename(file)
    root: Node = json.loads(file.read_text())["ABIRoot"]
    return root


def public_api(modules: Modules) -> dict[str, Node]:
    """The description of each library, without what users cannot name."""
    roots = {name: dump(modules, name) for name in modules.manifest.libraries}
    # Public types conform to `package` protocols, also to those of other libraries.
    hidden = {node["usr"] for root in roots.values() for node in root.get("children", []) if node.get("isInternal")}

    def is_public(node: Node) -> bool:
        if node["kind"] == "Import":
            return "Exported" in node.get("declAttributes", [])
        return not node.get("isInternal") and not (node["kind"] == "Conformance" and node["usr"] in hidden)

    def pruned(node: Node, library: str) -> Node:
        lists = [key for key in ("children", "accessors", "conformances") if key in node]
        node = node | {key: [pruned(child, library) for child in node[key] if is_public(child)] for key in lists}
        if node.get("isExternal") and "conformances" in node:
            # An extension of Array also lists the conformances that Foundation adds, if the library imports it.
            node["conformances"] = [each for each in node["conformances"] if "Foundation" not in each["usr"]]
        if node.get("moduleName") == "Swift" and "conformances" in node:
            # Likewise those of any other import. Each library is checked for the ones to its own protocols.
            own = ("s:s", "s:S", f"s:{len(library)}{library}")
            node["conformances"] = [each for each in node["conformances"] if each["usr"].startswith(own)]
        return node

    return {name: pruned(root, name) for name, root in roots.items()}


def reexports(root: Node) -> set[str]:
    return {node["name"] for node in root.get("children", []) if node["kind"] == "Import"}


def with_reexports(name: str, before: dict[str, Node], after: dict[str, Node]) -> Node | None:
    """A library together with its declarations that have moved to libraries which it re-exports."""
    if (root := after.get(name)) is None:
        return None
    children = list(root.get("children", []))
    old_names = {node["name"] for node in before[name].get("children", [])}
    spellings: list[tuple[str, str]] = []
    for other in sorted(reexports(root) & after.keys()):
        stayed = {node["name"] for node in before.get(other, {}).get("children", [])}
        for node in after[other].get("children", []):
            if node["name"] not in old_names - stayed:
                continue
            spellings.append((rf"\b{other}\.{re.escape(node['name'])}\b", f"{name}.{node['name']}"))
            # Each library has its own node for its extensions of another module's type.
            twin = next((own for own in children if own.get("isExternal") and own["usr"] == node.get("usr")), None)
            if twin is not None:
                children.remove(twin)
                base = twin if node.get("isExternal") else node
                children.append(base | {"children": twin.get("children", []) + node.get("children", [])})
            elif node["kind"] != "Import":
                children.append(node)
    text = json.dumps(children)
    for new, old in spellings:
        text = re.sub(new, old, text)
    return root | {"children": json.loads(text)} if children else root


def breaks(old: Node, new: Node | None) -> list[str]:
    if new is None:
        return ["the library has been removed"]
    if old == new:
        return []
    with tempfile.TemporaryDirectory() as folder:
        before, after, report = (Path(folder, name) for name in ("before.json", "after.json", "report"))
        before.write_text(json.dumps({"ABIRoot": old}))
        after.write_text(json.dumps({"ABIRoot": new}))
        run("swift-api-digester", "-diagnose-sdk", "-input-paths", before, "-input-paths", after, "-o", report)
        # The report has a heading in a comment for each kind of break, and a line for each break.
        found = [line for line in report.read_text().splitlines() if line.strip() and not line.startswith("/*")]
    # That attribute only hides a declaration from the reference.
    found = [line for line in found if not line.endswith(" @_documentation")]
    return found + [f"{name} is no longer re-exported" for name in sorted(reexports(old) - reexports(new))]


def main(revision: str, is_all_traits_only: bool) -> None:
    old, new = Manifest(checkout(revision)), Manifest(ROOT)
    dependencies = dependency_modules(old, new)
    errors = [f"error: the trait {trait} has been removed" for trait in old.traits if trait not in new.traits]
    comparisons = [("all-traits", old.traits, new.traits), ("no-traits", [], [])]
    for label, old_traits, new_traits in comparisons[:1] if is_all_traits_only else comparisons:
        before = public_api(Modules(old, old_traits, old.folder / label, dependencies))
        after = public_api(Modules(new, new_traits, BUILD / label, dependencies))
        for name, api in before.items():
            current = with_reexports(name, before, after)
            errors += [f"error: {name} ({label}): {line}" for line in breaks(api, current) if line not in INTENDED]
    if errors:
        advice = "Restore these declarations, or list them in .ci/api-changes.txt and give each an upgrade step."
        sys.exit("\n".join([*errors, f"Code written for {revision} may no longer compile. {advice}"]))
    print(f"The public API of {len(old.libraries)} libraries is compatible with {revision}.")


if __name__ == "__main__":
    if len(sys.argv) < 2 or sys.argv[2:] not in ([], ["--all-traits-only"]):
        sys.exit(__doc__)
    main(sys.argv[1], is_all_traits_only=len(sys.argv) == 3)
