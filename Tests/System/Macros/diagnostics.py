"""diagnostics.py BUILD: a type that @FastCodable cannot encode does not compile, and the error names the cause."""

import subprocess
import sys
import tempfile
from pathlib import Path

REFUSED = {
    "class T {}": "cannot encode a class",
    "enum T {}": "an enum without cases",
    "struct T { let version = 1 }": "'version', a constant that could not be decoded",
    "struct T { var run: () -> Void }": "'run', whose type () -> Void is not Codable",
    "struct T { var pair: (Int, Int) }": "'pair', whose type (Int, Int) is not Codable",
    "enum T { case failed(any Error) }": "'failed', whose type any Error is not Codable",
    "struct T { var handle: Handle }": "'Handle' conform to",
    "struct T { @Boxed var count: Int }": "'count', which has the property wrapper @Boxed",
    "struct T { init(from decoder: any Decoder) {} }": "its own init(from:) or encode(to:)",
    "struct T {\n#if DEBUG\nvar trace = 0\n#endif\n}": "inside #if",
    "enum T { case a, b; enum CodingKeys: CodingKey { case a } }": "'b', which CodingKeys leaves out",
    "struct T {}\nextension T { func encode(to encoder: any Encoder) {} }": "redeclaration of 'encode(to:)'",
    "struct T { var a = 0 }\nextension T { enum CodingKeys: CodingKey { case a } }": "'CodingKeys'",
    "struct T { var rawValue: Int }\nextension T: RawRepresentable {}": "needs RawRepresentable",
}
PRELUDE = """import CycladesState
struct Handle {}
@propertyWrapper struct Boxed: Codable { var wrappedValue: Int }
@FastCodable """

build, sources = Path(sys.argv[1]), Path(__file__).parents[3] / "CSources"
flags = ["-typecheck", "-swift-version", "6", "-diagnostic-style", "llvm", "-warnings-as-errors"]
flags += ["-load-plugin-executable", f"{build}/CycladesMacros-tool#CycladesMacros"]
flags += [f"-I{path}" for path in (build / "Modules", build / "CCycladesWire.build", sources / "CXXHash")]
flags += [f"-I{build}/CCycladesTypes.build"]


def errors(declaration):
    with tempfile.NamedTemporaryFile("w", suffix=".swift") as file:
        print(PRELUDE + declaration, file=file, flush=True)
        output = subprocess.run(["swiftc", *flags, file.name], capture_output=True, text=True, check=False).stderr
    return "\n".join(line for line in output.splitlines() if "error:" in line)


if found := errors("public struct T { private var count = 0 }"):
    sys.exit(f"error: a plain struct does not compile:\n{found}")
for declaration, cause in REFUSED.items():
    if cause not in (found := errors(declaration)):
        sys.exit(f"error: expected {cause!r} for {declaration!r}, but got:\n{found}")
print(f"All {len(REFUSED)} types are refused with their cause.")
