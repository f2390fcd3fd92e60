#!/usr/bin/env python3
"""Fails unless every target has the package's prefix.

SwiftPM refuses an app if two of its packages have a target of one name, even a target that the app does not use.
"""

import sys

from manifest import ROOT, Manifest

if __name__ == "__main__":
    if names := [name for name in Manifest(ROOT).targets if not name.startswith(("Cyclades", "CCyclades"))]:
        sys.exit(f"error: Package.swift: {', '.join(names)} may clash with other packages. Add the prefix Cyclades or CCyclades.")
    print("Every target has the prefix.")
