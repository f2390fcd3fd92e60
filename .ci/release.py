#!/usr/bin/env python3
"""release.py X.Y.Z: sets the version, dates the changelog's "Unreleased" section, commits and tags.

A second commit sets the next minor version with the suffix -dev, so that only the tag calls itself X.Y.Z.
It changes nothing unless all checks pass, and it pushes nothing.
"""

import re
import subprocess
import sys
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
CHANGELOG = ROOT / "CHANGELOG.md"

VERSION = r"(?:0|[1-9][0-9]*)\.(?:0|[1-9][0-9]*)\.(?:0|[1-9][0-9]*)"
# The constants that `cyclades --version`, INFO and the status report print.
CONSTANT = re.compile(rf'(static let (?:version|cyclades) = "){VERSION}(?:-dev)?"')
UNRELEASED = re.compile(r"^## Unreleased\n(.*?)(?=^## |\Z)", re.MULTILINE | re.DOTALL)


class ReleaseError(Exception):
    pass


def git(*arguments: str) -> str:
    result = subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise ReleaseError(f"git {arguments[0]} failed: {result.stderr.strip()}")
    return result.stdout


def number(version: str) -> list[int]:
    return [int(part) for part in version.split(".")]


def updated_sources(version: str) -> dict[Path, str]:
    texts = {file: file.read_text() for file in (ROOT / "Sources").rglob("*.swift")}
    if not any(CONSTANT.search(text) for text in texts.values()):
        raise ReleaseError("Sources has no version constant. Update CONSTANT in .ci/release.py.")
    return {file: CONSTANT.sub(rf'\g<1>{version}"', text) for file, text in texts.items() if CONSTANT.search(text)}


def updated_charts(version: str) -> dict[Path, str]:
    field = re.compile(rf'^((?:version|appVersion): "?){VERSION}(?:-dev)?', re.MULTILINE)
    return {file: field.sub(rf"\g<1>{version}", file.read_text()) for file in ROOT.glob("Packaging/*/Chart.yaml")}


def updated_changelog(version: str) -> str:
    text = CHANGELOG.read_text() if CHANGELOG.exists() else ""
    tags = [tag.removeprefix("v") for tag in git("tag").split() if re.fullmatch(f"v?{VERSION}", tag)]
    for released in tags + re.findall(rf"^## ({VERSION})\b", text, re.MULTILINE):
        if number(released) >= number(version):
            raise ReleaseError(f"version {released} is already released. Choose a higher version.")
    sections = UNRELEASED.findall(text)
    if len(sections) != 1:
        raise ReleaseError('CHANGELOG.md must have exactly one "## Unreleased" heading.')
    if not re.search(r"^[^#\s]", sections[0], re.MULTILINE):
        raise ReleaseError('the "Unreleased" section of CHANGELOG.md is empty. Describe what has changed.')
    today = time.strftime("%Y-%m-%d", time.gmtime())
    return UNRELEASED.sub(rf"## Unreleased\n\n## {version} - {today}\n\1", text)


def commit(files: dict[Path, str], message: str) -> None:
    for file, text in files.items():
        file.write_text(text)
    git("commit", "--all", "--message", message)


def release(version: str) -> None:
    if not re.fullmatch(VERSION, version):
        raise ReleaseError(f'"{version}" is not a version. Use three numbers, as in `make release VERSION=1.2.3`.')
    if changes := git("status", "--porcelain", "--untracked-files=normal"):
        raise ReleaseError(f"the working tree has uncommitted changes. Commit or remove them:\n{changes.rstrip()}")
    files = {CHANGELOG: updated_changelog(version), **updated_sources(version), **updated_charts(version)}
    major, minor, _ = number(version)
    following = f"{major}.{minor + 1}.0-dev"

    before = git("rev-parse", "HEAD").strip()
    try:
        commit(files, f"Release {version}")
        commit(updated_sources(following) | updated_charts(following), f"Begin {following}")
        git("tag", "--annotate", "--message", f"Cyclades {version}", version, "HEAD~")
    except ReleaseError:
        # The tree was clean, so this discards only the changes above.
        git("reset", "--hard", before)
        raise
    print(f"Committed and tagged {version}, and began {following}. To publish it, run `git push --follow-tags`.")


if __name__ == "__main__":
    try:
        release(" ".join(sys.argv[1:]))
    except ReleaseError as error:
        sys.exit(f"error: {error}")
