"""Checks that results do not depend on the processor, and that a wrong Lua stops the start: machines.py BINARY."""

import shutil
import sys
import tempfile
from pathlib import Path

from servers import Node

# Makes glibc pick the code for processors without FMA.
OLD_PROCESSOR = {"GLIBC_TUNABLES": "glibc.cpu.hwcaps=-FMA,-FMA4,-AVX2"}

SCRIPT = """
local compute, results = math[ARGV[1]] or function(x, y) return x ^ y end, {}
for i = 1, 20000 do results[i] = struct.pack('d', compute(i / 20011, 1.7)) end
return redis.call('SET', KEYS[1], redis.sha1hex(table.concat(results)))
"""
FUNCTIONS = ["exp", "log", "log10", "pow", "^", "sin", "cos", "tan", "asin", "acos", "atan", "atan2", "sinh", "cosh", "tanh"]


def check_replay(binary, folder):
    with Node(folder / "replayed") as node:
        # The first writes of a new cluster already get the current rules.
        client = node.start(binary).ready()
        for name in FUNCTIONS:
            client.eval(SCRIPT, 1, name, name)
        acknowledged = client.mget(FUNCTIONS)
        node.kill()
        replayed = node.start(binary, **OLD_PROCESSOR).ready().mget(FUNCTIONS)
    different = [name for name, old, new in zip(FUNCTIONS, acknowledged, replayed, strict=True) if old != new]
    assert all(acknowledged) and not different, f"another processor replays these differently: {different}"


def check_lua(binary, folder):
    """A copy of the binary whose Lua says that it is another release stands in for a build with another Lua."""
    patched = Path(shutil.copy(binary, folder / "other-lua"))
    code = patched.read_bytes()
    assert b"$Lua: Lua 5.1.5" in code
    patched.write_bytes(code.replace(b"$Lua: Lua 5.1.5", b"$Lua: Lua 5.1.4"))
    with Node(folder / "unused") as node:
        assert "not version 5.1.5" in node.refusal(patched)


def main(binary):
    with tempfile.TemporaryDirectory() as scratch:
        check_replay(binary, Path(scratch))
        check_lua(binary, Path(scratch))
    print("Scripts replay to the same bytes without FMA; another Lua is refused at the start.")


if __name__ == "__main__":
    main(*sys.argv[1:])
