"""A test case that runs `make` in a throwaway git repository."""

import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


class ScratchRepository(unittest.TestCase):
    """Starts with the project's Makefile and .ci, and no commit."""

    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.root = Path(folder.name)
        # Neither the user's git settings nor the variables of an enclosing `make` apply.
        self.environment = {k: v for k, v in os.environ.items() if not k.startswith(("GIT_", "MAKE", "VERSION"))}
        self.environment |= {"GIT_CONFIG_GLOBAL": os.devnull, "GIT_CONFIG_NOSYSTEM": "1"}
        shutil.copytree(ROOT / ".ci", self.root / ".ci")
        for name in ("Makefile", ".gitignore", *re.search(r"RECIPES := (.*)", (ROOT / "Makefile").read_text())[1].split()):
            self.write(name, (ROOT / name).read_text())
        self.git("init", "--quiet", "--initial-branch=main")
        self.git("config", "user.name", "Test")
        self.git("config", "user.email", "test@example.invalid")

    def git(self, *arguments):
        return subprocess.check_output(["git", *arguments], cwd=self.root, env=self.environment, text=True).strip()

    def commit(self):
        self.git("add", "--all")
        self.git("commit", "--quiet", "--message", "Set up")

    def write(self, path, text):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text)

    def replace(self, path, old, new):
        text = (self.root / path).read_text()
        self.assertIn(old, text)
        self.write(path, text.replace(old, new))

    def output(self, *command, succeeds):
        result = subprocess.run(command, cwd=self.root, env=self.environment, capture_output=True, text=True, check=False)
        self.assertEqual(result.returncode == 0, succeeds, result.stdout + result.stderr)
        return result.stdout + result.stderr
