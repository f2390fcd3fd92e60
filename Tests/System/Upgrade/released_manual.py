#!/usr/bin/env python3
"""released_manual.py RELEASE CYCLADES: holds this work tree to the manual of a release, from that commit's own files.

Its examples, which have the snippets of its pages, must build and pass its own checks, and the examples of its DocC pages
must compile. The names and flags that it shows must exist. An exception needs an upgrade step in the changelog.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
TREE = ROOT / ".build/released-manual"
STEPS = "".join(re.findall(r"^### Upgrade.*?(?=^### (?!Upgrade))", (ROOT / "CHANGELOG.md").read_text().split("\n## ")[1], re.MULTILINE | re.DOTALL))
# What an example of a DocC page must change: the old and the new text, and words of the upgrade step.
EDITS = [("() throws { try delete() }", "() async throws { try await deleteAndReset() }", "deleteAndReset()")]
# Those that no longer compile, by a text that both they and their upgrade step have.
GONE = ["Simulation(seed:", "NodeSimulation("]


def git(*arguments):
    return subprocess.check_output(["git", "-C", ROOT, *arguments])


def unpack(release):
    """The release's tree, with today's package in it. Files keep their times, so that a second build is short."""
    TREE.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x", "-C", TREE], input=git("archive", release), check=True)
    for name in ("Sources", "CSources", "Tests/Simulation", "Tests/Unit"):
        shutil.rmtree(TREE / name, ignore_errors=True)
        shutil.copytree(ROOT / name, TREE / name, symlinks=True)
    shutil.copy2(ROOT / "Package.swift", TREE)
    # The tutorial's own manifest and `make tour` have these traits.
    manifest = TREE / "Examples/Package.swift"
    manifest.write_text(manifest.read_text().replace("traits: [", 'traits: ["HTTP", "Compression", '))


def run_examples(cyclades):
    environment = {name: value for name, value in os.environ.items() if not name.startswith("CYCLADES_")}
    flags = shlex.split(os.environ.get("TEST_BUILD_FLAGS", ""))
    built = "Examples/.build/debug"
    for command in (
        ["swift", "build", "--quiet", "--package-path", "Examples", "--build-tests", *flags],
        [f"{built}/examplesPackageTests.xctest", "--testing-library", "swift-testing"],
        ["python3", "Tests/Examples/replicated_examples.py", built],
        ["python3", "Tests/Examples/network_examples.py", built],
        ["python3", "Tests/Examples/job_program.py", f"{built}/WordCount"],
        ["Tests/Examples/typed_job.sh", f"{built}/Revenue"],
        ["python3", "Tests/Examples/tour.py", f"{built}/Tour"],
        ["python3", "Tests/Documentation/tutorial.py", cyclades, f"{built}/Tutorial"],
    ):
        if subprocess.run(command, cwd=TREE, env=environment, check=False).returncode != 0:
            yield f"{' '.join(map(str, command))} failed"


def catalogs(release):
    paths = [path for path in git("ls-tree", "-r", "--name-only", release, "Sources").decode().split() if ".docc/" in path]
    return {path: git("show", f"{release}:{path}").decode() for path in paths if path.endswith(".md")}


def compile_catalogs(release):
    sys.path.insert(0, str(ROOT / ".ci"))
    from manifest import Manifest
    from modules import BUILD, Modules, dependency_modules

    manifest = Manifest(ROOT)
    modules = Modules(manifest, manifest.traits, BUILD / "all-traits", dependency_modules(manifest))
    for library in manifest.libraries:
        modules.products(library)
    for path, page in catalogs(release).items():
        for example in re.findall(r"^```swift\n(.*?)^```$", page, re.MULTILINE | re.DOTALL):
            if any(text in example and text in STEPS for text in GONE):
                continue
            edited = example
            for old, new, step in EDITS:
                assert step in STEPS, f"the changelog has no step with {step}"
                edited = edited.replace(old, new)
            (TREE / "main.swift").write_text(edited)
            command = ["swiftc", "-emit-sil", "-o", os.devnull, "-swift-version", "6", *modules.search_flags, TREE / "main.swift"]
            if subprocess.run(command, check=False).returncode != 0:
                yield f"an example of {path} does not compile"


def lost_words(release, cyclades):
    pages = [TREE / "README.md", *(page for page in (TREE / "docs").rglob("*.md") if "internals" not in page.parts)]
    text = "".join(page.read_text() for page in pages) + "".join(page.split("## Topics")[0] for page in catalogs(release).values())
    code = " ".join(re.findall(r"```.*?```|`[^`\n]+`", text, re.DOTALL))

    declared = r"public (?!import)(\w+(\(set\))? )*(func|var|let|struct|class|enum|protocol|actor|typealias) \w+"
    before = {line.split()[-1] for line in git("grep", "-hoP", declared, release, "--", "Sources/*.swift").decode().splitlines()}
    now = set(re.findall(r"\w+", "".join(file.read_text() for file in (ROOT / ".ci/api").iterdir())))
    # Plain words are also the names of other things.
    names = {name for name in before & set(re.findall(r"\w+", code)) if not name.islower()} - now

    def flags(commands):
        for command in commands:
            yield from (f"--{name['name']}" for each in command.get("arguments", []) for name in each.get("names", []))
            yield from flags(command.get("subcommands", []))

    known = set(flags([json.loads(subprocess.check_output([cyclades, "--experimental-dump-help"]))["command"]]))
    sources = git("grep", "-h", "", release, "--", "Sources/CycladesCommand", "Sources/CycladesTools").decode()
    options = re.findall(r"@(?:Option|Flag)\b.*?var (\w+)", sources, re.DOTALL)
    properties = {re.sub("[A-Z]", lambda letter: "-" + letter[0].lower(), name) for name in options}
    ours = {f"--{name}" for name in properties | set(re.findall(r'customLong\("([\w-]+)', sources))}
    lines = re.findall(r"\bcyclades (?:.*\\\n)*[^`|\n]*|`--[^`]*", code)
    lost = (set(re.findall(r"--[a-z][\w-]*", " ".join(lines))) & ours) - known
    assert len(before) > 500 and len(known) > 100, "the names or the flags are not recognised"
    return [f"{word} is gone without an upgrade step" for word in sorted(names | lost) if word not in STEPS]


def main(release, cyclades):
    cyclades = Path(cyclades).resolve()
    unpack(release)
    if errors := [*lost_words(release, cyclades), *compile_catalogs(release), *run_examples(cyclades)]:
        sys.exit("\n".join(f"error: {error}" for error in errors))
    print(f"The manual of {release} holds.")


if __name__ == "__main__":
    main(*sys.argv[1:])
