"""manual.py BINARY: prints the man page, made from the command's own help."""

import json
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

ENDING = """.SH FILES
.TP
.I /etc/cyclades.conf
The settings of the systemd service: one option of \\fBserve\\fR per line, without its dashes.
.TP
.I /var/lib/cyclades
The data of the service. Removing the package keeps it.
.SH EXIT STATUS
0 on success, 64 for wrong usage, and 1 for any other failure."""


def escaped(text: str) -> str:
    # \& keeps a line that begins with a dot or a quote from being a request.
    lines = text.replace("\\", r"\e").replace("-", r"\-").split("\n")
    return "\n".join(rf"\&{line}" if line else ".sp" for line in lines)


def options(command: dict[str, Any]) -> Iterator[str]:
    for argument in command.get("arguments", []):
        names = [("--" if name["kind"] == "long" else "-") + name["name"] for name in argument.get("names", [])]
        if not argument["shouldDisplay"] or {"--help", "--version"} & set(names):
            continue
        value = "" if argument["kind"] == "flag" else argument["valueName"]
        default = f" (default: {argument['defaultValue']})" if argument.get("defaultValue") else ""
        parts = [("B", ", ".join(names)), ("I", value)]
        yield ".TP\n" + " ".join(rf"\f{font}{escaped(text)}\fR" for font, text in parts if text)
        yield escaped(argument.get("abstract", "") + default)


def subcommands(parent: dict[str, Any]) -> Iterator[str]:
    for command in parent.get("subcommands", []):
        if command.get("shouldDisplay", True) and command["commandName"] != "help":
            yield ".SS " + escaped(" ".join([*command["superCommands"], command["commandName"]]))
            yield escaped("\n\n".join(filter(None, [command.get("abstract"), command.get("discussion")])))
            yield from options(command)
            yield from subcommands(command)


def main(binary: str) -> None:
    root = json.loads(subprocess.check_output([binary, "--experimental-dump-help"]))["command"]
    version = subprocess.check_output([binary, "--version"], text=True).strip()
    print(f'.TH CYCLADES 1 "" "Cyclades {version}"', ".nh", ".ad l", sep="\n")
    print(".SH NAME", rf"cyclades \- {escaped(root['abstract'])}", sep="\n")
    print(".SH SYNOPSIS", r"\fBcyclades\fR \fIcommand\fR [\fIoptions\fR]", sep="\n")
    print(".SH DESCRIPTION", escaped(root["discussion"]), ".SH COMMANDS", *subcommands(root), ENDING, sep="\n")


if __name__ == "__main__":
    main(sys.argv[1])
