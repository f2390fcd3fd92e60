"""The checks of the API, the documentation and the imports, on a small package: each fails when it should."""

import os

from scratch import ROOT, ScratchRepository

MANIFEST = """// swift-tools-version: 6.2
import PackageDescription
let package = Package(
  name: "sample",
  products: [.library(name: "Base", targets: ["Base"]), .library(name: "Top", targets: ["Top"])],
  traits: [.trait(name: "Extra")],
  targets: [.target(name: "Base"), .target(name: "Top", dependencies: ["Base"])]
)
"""

BASE = """package protocol Plumbing {}
package struct Helper { package var size = 0 }
public enum Color { case red }
public struct Thing: Plumbing {
  public var count = 0
  public func open() {}
  public func close() {}
  public func flush() {}
  package func tune() {}
  #if Extra
    public func extra() {}
  #endif
}
"""

PAGE = """# ``Base``

A sample.

## Overview

```swift
import Base

func use(_ thing: Thing) { thing.extra() }
```

## Topics

- ``Thing``
- ``Color``
"""


class CheckTests(ScratchRepository):
    def setUp(self):
        super().setUp()
        self.write("Package.swift", MANIFEST)
        self.write("Sources/Base/Base.swift", BASE)
        self.write("Sources/Base/Base.docc/Base.md", PAGE)
        self.write("Sources/Top/Top.swift", "@_exported import Base\n")
        self.commit()
        # The sample has no dependencies. Sharing the module cache saves compiling the system's modules each time.
        self.environment["DEPENDENCY_MODULES"] = str(self.root / "none")
        (cache := ROOT / ".build/api/cache").mkdir(parents=True, exist_ok=True)
        (self.root / ".build/api").mkdir(parents=True)
        os.symlink(cache, self.root / ".build/api/cache")

    def change(self, old, new):
        self.replace("Sources/Base/Base.swift", old, new)

    def test_api_check_accepts_package_changes(self):
        self.output(".ci/check_api.py", "--update", succeeds=True)
        self.change("Plumbing", "Wiring")
        self.change("size", "length")
        self.output(".ci/check_api.py", succeeds=True)
        self.output(".ci/check_api.py", "--all-traits-only", succeeds=True)

    def test_api_check_reports_additions_until_they_are_listed(self):
        self.output(".ci/check_api.py", "--update", succeeds=True)
        self.change("package func tune", "public func added")
        self.assertIn("Base has gained Thing.added()", self.output(".ci/check_api.py", succeeds=False))
        self.output(".ci/check_api.py", "--update", succeeds=True)
        self.output(".ci/check_api.py", succeeds=True)

    def test_api_check_reports_breaks(self):
        self.output(".ci/check_api.py", "--update", succeeds=True)
        self.change("public func open() {}", "")
        self.change("public func extra() {}", "public func close() {}")
        self.change("\n  public func close() {}", "")
        self.change("public func flush", "package func flush")
        self.change("public var count", "public package(set) var count")
        self.change("case red", "case red, green")
        self.write("Sources/Top/Top.swift", "import Base\n")
        output = self.output(".ci/check_api.py", succeeds=False)
        for expected in [
            "Base has lost Thing.open()",
            "Base has lost Thing.extra()",
            "Base has gained Thing.close(): func close()  // with a trait",
            "Base has lost Thing.flush()",
            "Base has gained Thing.count: var count: Int { get }",
            "Base has gained Color.green",
            "Top has lost re-exports Base",
        ]:
            self.assertIn(expected, output)
        self.assertIn("Thing.open()", self.output(".ci/check_api.py", "--all-traits-only", succeeds=False))

    def test_rules_keep_bugs_listed_and_replay_gates_in_the_shards(self):
        for name in ("VersionGate", "ClusterVersion"):
            path = f"Sources/CycladesStore/Protocol/{name}.swift"
            self.write(path, (ROOT / path).read_text())
        self.write("Tests/README.md", "`Simulation`, `Fuzz`")
        self.write("Tests/Simulation/Bugs/PlantedBug.swift", "  case early\n")
        self.write("Sources/CycladesStore/Handlers/A.swift", 'planted("early") && version.has(.scriptUndo)\n')
        self.write("Sources/CycladesServer/B.swift", "version.has(.refusedIdleTime)\nlet first = .v1\n")
        self.output(".ci/check_rules.py", succeeds=True)
        self.write("Sources/CycladesStore/Handlers/A.swift", 'planted("late")\n')
        self.write("Sources/CycladesServer/B.swift", "version.has(.lockQueues)\nversion >= .v5\n")
        self.write("Tests/New/test.py", "")
        output = self.output(".ci/check_rules.py", succeeds=False)
        for expected in ["no bug late", "the bug early", "B.swift:1: error", "B.swift:2: error", "folder New"]:
            self.assertIn(expected, output)

    def test_docs_report_warnings_examples_and_missing_pages(self):
        self.output(".ci/build_docs.py", "Base", succeeds=True)
        self.change("public enum", "public struct Unlisted {}\npublic enum")
        self.change("func extra", "func renamed")
        output = self.output(".ci/build_docs.py", succeeds=False)
        for expected in ["list Unlisted under", "Base.md:10:", "Top has no landing page"]:
            self.assertIn(expected, output)
        self.change("public enum", "/// See ``Missing``.\npublic enum")
        self.assertIn("'Missing' doesn't exist", self.output(".ci/build_docs.py", "Base", succeeds=False))

    def test_imports_must_match_dependencies(self):
        self.output(".ci/check_imports.py", ".", succeeds=True)
        self.write("Sources/Top/Top.swift", 'internal import struct DequeModule.Deque\nlet s = """\nimport Base\n"""\n')
        output = self.output(".ci/check_imports.py", ".", succeeds=False)
        self.assertIn("Top uses DequeModule but does not declare it", output)
        self.assertIn("Top declares Base but does not use it", output)

    def test_targets_need_the_prefix(self):
        self.replace("Package.swift", '"Base"', '"CycladesBase"')
        self.replace("Package.swift", '"Top"', '"CCycladesTop"')
        self.output(".ci/check_target_names.py", succeeds=True)
        self.replace("Package.swift", "targets: [.target", 'targets: [.systemLibrary(name: "CZlib"), .target')
        self.assertIn("CZlib may clash", self.output(".ci/check_target_names.py", succeeds=False))

    def test_layers_are_checked_and_exemptions_expire(self):
        rules = '[Base]\norder = ". < Low < Left, Right"\n'
        self.write(".ci/layers.toml", rules)
        self.write("Sources/Base/Low/Low.swift", 'struct Low {}\n// Left\nlet text = "Left \\(Low()) Left"\n')
        self.write("Sources/Base/Left/Left.swift", "struct Left { let low = Low() }\n")
        self.write("Sources/Base/Right/Right.swift", "#if Extra\n  func right() {}\n#endif\n")
        self.output(".ci/check_layers.py", succeeds=True)
        self.write("Sources/Base/Low/Cycle.swift", '\nlet cycle = "\\(Left())"\n')
        self.assertIn("Cycle.swift:2: error: Low uses Left", self.output(".ci/check_layers.py", succeeds=False))
        self.write(".ci/layers.toml", rules + 'exemptions = ["Low uses Left"]\n')
        self.output(".ci/check_layers.py", succeeds=True)
        self.write("Sources/Base/Low/Cycle.swift", "")
        self.write("Sources/Base/Left/Beside.swift", "func beside() { right() }\n")
        self.write("Sources/Base/New/New.swift", "")
        output = self.output(".ci/check_layers.py", succeeds=False)
        for expected in ["is no longer needed", "Left uses right", "add the folder New"]:
            self.assertIn(expected, output)

    def test_layers_see_members_of_extensions(self):
        rules = '[Base]\norder = ". < Low < High"\n'
        self.write(".ci/layers.toml", rules)
        self.write(
            "Sources/Base/High/High.swift",
            "extension Thing {\n  func wake() {}\n  func open(at: Int) {}\n  var size: Int { 0 }\n"
            "  #if Extra\n    static let limit = 1\n  #endif\n}\n",
        )

        def check(statement, succeeds):
            low = f"extension Thing {{\n  func low(thing: Thing, helper: Helper) {{\n    {statement}\n  }}\n}}\n"
            self.write("Sources/Base/Low/Low.swift", low)
            return self.output(".ci/check_layers.py", succeeds=succeeds)

        for allowed in ["open()", "_ = helper.size", "let size = 1; print(size)", "print(limit: 1) // wake()"]:
            check(allowed, succeeds=True)
        for statement, name in [
            ("wake()", "wake"),
            ("[thing][0].wake()", "wake"),
            ("open(at: 1)", "open"),
            ("_ = size", "size"),
            ("_ = self.size", "size"),
            ("_ = thing.size", "size"),
            ("_ = Thing.limit", "limit"),
        ]:
            self.assertIn(f"Low.swift:3: error: Low uses Thing.{name}, but High", check(statement, succeeds=False))
        for exemption, covers in [("Thing.wake", True), ("Thing.* of High", True), ("Thing.* of Other", False)]:
            self.write(".ci/layers.toml", rules + f'exemptions = ["Low uses {exemption}"]\n')
            check("wake()", succeeds=covers)
            self.assertIn("is no longer needed", check("", succeeds=False))

    def test_layers_see_through_the_wiring_folder(self):
        self.write(".ci/layers.toml", '[Base]\norder = ". < Low < High < Hub"\nwiring = "Hub"\n')
        self.write("Sources/Base/High/High.swift", "class High {\n  func run() {}\n}\n")
        self.write(
            "Sources/Base/Hub/Hub.swift",
            "class Hub {\n  let thing: Thing\n  let high: High?\n  let spare = High()\n  func ended() { spare.run() }\n}\n",
        )
        self.write("Sources/Base/Low/Low.swift", "func low(hub: Hub) {\n  hub.ended()\n  hub.thing.open()\n}\n")
        self.output(".ci/check_layers.py", succeeds=True)
        self.replace("Sources/Base/Low/Low.swift", "hub.ended()", "hub.high?.run()\n  hub.spare.run()")
        output = self.output(".ci/check_layers.py", succeeds=False)
        self.assertIn("Low.swift:2: error: Low uses Hub.high, but High", output)
        self.assertIn("Low.swift:3: error: Low uses Hub.spare, but High", output)

    def test_layers_keep_modules_independent(self):
        self.write(".ci/layers.toml", '[Top]\nindependent_of = ["Store"]\n')
        self.assertIn("there is no module Store", self.output(".ci/check_layers.py", succeeds=False))
        self.write("Sources/Store/Store.swift", "struct Key {}\n")
        self.write("Sources/Base/Uses.swift", "// import Store\n")
        self.output(".ci/check_layers.py", succeeds=True)
        self.write("Sources/Base/Uses.swift", "#if Extra\n  internal import struct Store.Key\n#endif\n")
        self.assertIn("Top -> Base -> Store", self.output(".ci/check_layers.py", succeeds=False))

    def test_layers_of_this_package_keep_the_server_out_of_apps(self):
        forbidden = ["CycladesStore", "CycladesServer", "CycladesMapReduce"]
        libraries = ["CycladesActors", "CycladesReplicated", "CycladesOperations", "CycladesMonitor"]
        for name in forbidden + libraries:
            self.write(f"Sources/{name}/Code.swift", "import Base\n" if name in libraries else "")
        self.write("Sources/Base/Uses.swift", "".join(f"import {name}\n" for name in forbidden))
        output = self.output(".ci/check_layers.py", succeeds=False)
        for library in libraries:
            for name in forbidden:
                self.assertIn(f"{library} must not depend on {name}", output)
