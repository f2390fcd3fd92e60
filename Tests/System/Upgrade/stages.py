"""The rolling restarts that give a cluster a secret and then change it."""

import secrets
from pathlib import Path
from typing import NamedTuple


class Stage(NamedTuple):
    name: str
    secret_file: Path
    is_insecure: bool = False


def stages(folder):
    """The first comes with the upgrade. Each has a file of its own, as each machine would."""
    first, second = secrets.token_hex(32), secrets.token_hex(32)
    steps = {
        "the upgrade": [first],
        "the end of --insecure": [first],
        "a second secret": [first, second],
        "the swap of the secrets": [second, first],
        "the end of the first secret": [second],
    }
    found = []
    for number, (name, lines) in enumerate(steps.items()):
        path = folder / f"secret-{number}"
        path.touch(0o600)
        path.write_text("".join(f"{line}\n" for line in lines))
        found.append(Stage(name, path, is_insecure=number == 0))
    return found
