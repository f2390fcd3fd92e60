"""`make release`, on a copy of the project's sources."""

import re
import shutil

from scratch import ROOT, ScratchRepository

CHANGELOG = "# Changelog\n\n## Unreleased\n\n### Added\n\n- A feature.\n\n## 90.9.0 - 2020-01-01\n\n- The first.\n"


class ReleaseTests(ScratchRepository):
    def setUp(self):
        super().setUp()
        shutil.copytree(ROOT / "Sources", self.root / "Sources")
        shutil.copytree(ROOT / "Packaging", self.root / "Packaging")
        self.write("CHANGELOG.md", CHANGELOG)
        self.commit()

    def release(self, version):
        self.output("make", "release", f"VERSION={version}", succeeds=True)

    def assert_version(self, version):
        self.assertIn(f'"{version}"', self.git("grep", "-h", "static let cyclades = ", "Sources"))
        self.assertIn(f'\nversion: {version}\nappVersion: "{version}"\n', (self.root / "Packaging/helm/Chart.yaml").read_text())

    def assert_refused(self, version, reason):
        def state():
            return self.git("show-ref"), self.git("status", "--porcelain"), self.git("diff", "HEAD")

        before = state()
        self.assertIn(reason, self.output("make", "release", f"VERSION={version}", succeeds=False))
        self.assertEqual(state(), before)

    def test_sets_the_version_commits_and_tags(self):
        constant = self.git("grep", "-h", "static let cyclades = ", "Sources")
        old = re.search(r'"[0-9.]+(-dev)?"', constant)[0]
        self.release("90.10.0")

        self.assertEqual(self.git("status", "--porcelain"), "")
        self.assert_version("90.11.0-dev")
        self.git("checkout", "--quiet", "HEAD~")
        self.assertEqual(self.git("describe"), "90.10.0")
        self.assertEqual(self.git("log", "-1", "--format=%s"), "Release 90.10.0")
        self.assert_version("90.10.0")
        # No other copy of the version is left behind, and nothing else in the sources has changed.
        self.output("git", "grep", "-F", old, "Sources", succeeds=False)
        for line in self.git("diff", "--unified=0", "HEAD~", "Sources").splitlines():
            if line.startswith("- "):
                self.assertIn(old, line)
        dated = re.sub(r"(90\.10\.0 -) \d{4}-\d\d-\d\d", r"\1 DATE", (self.root / "CHANGELOG.md").read_text())
        self.assertEqual(dated, CHANGELOG.replace("## Unreleased\n", "## Unreleased\n\n## 90.10.0 - DATE\n"))

    def test_accepts_the_projects_changelog(self):
        text = (ROOT / "CHANGELOG.md").read_text()
        self.write("CHANGELOG.md", text.replace("## Unreleased\n", "## Unreleased\n\n- A change.\n"))
        self.commit()
        self.release("1000.0.0")

    def test_pushes_nothing(self):
        self.git("init", "--quiet", "--bare", ".build/remote")
        self.git("remote", "add", "origin", ".build/remote")
        self.git("push", "--quiet", "--set-upstream", "origin", "main")
        before = self.git("ls-remote", "origin")
        self.release("91.0.0")
        self.assertEqual(self.git("ls-remote", "origin"), before)

    def test_refuses_malformed_versions(self):
        for version in ["", "91", "91.0", "v91.0.0", "91.0.0.0", "91.01.0", "91.0.0-rc1", "91.0.0 x", "it's"]:
            with self.subTest(version):
                self.assert_refused(version, "is not a version")

    def test_refuses_released_and_lower_versions(self):
        self.assert_refused("90.9.0", "90.9.0 is already released")
        self.assert_refused("90.8.5", "90.9.0 is already released")
        self.git("tag", "92.0.0")
        self.assert_refused("92.0.0", "92.0.0 is already released")

    def test_refuses_a_dirty_tree(self):
        self.write("untracked", "")
        self.assert_refused("91.0.0", "uncommitted changes")
        self.git("add", "untracked")
        self.assert_refused("91.0.0", "uncommitted changes")
        self.commit()
        self.write("untracked", "modified")
        self.assert_refused("91.0.0", "uncommitted changes")

    def test_refuses_a_changelog_without_changes(self):
        self.replace("CHANGELOG.md", "- A feature.\n", "")
        self.commit()
        self.assert_refused("91.0.0", "is empty")
        self.replace("CHANGELOG.md", "## Unreleased\n", "")
        self.commit()
        self.assert_refused("91.0.0", "exactly one")

    def test_undoes_the_commit_if_tagging_fails(self):
        self.write(".git/refs/tags/91.0.0.lock", "")
        self.assert_refused("91.0.0", "git tag failed")
