"""container.py SPEC: runs a command in the image's files. The caller provides the namespaces."""

import ctypes
import errno
import json
import os
import signal
import struct
import subprocess
import sys

IO_URING_SETUP = 425


def refuse_io_uring():
    """As the default seccomp profiles of containerd and Docker do."""
    load_number, jump_if_equal, answer = 0x20, 0x15, 0x06
    program = [
        (load_number, 0, 0, 0),
        (jump_if_equal, 0, 1, IO_URING_SETUP),
        (answer, 0, 0, 0x50000 | errno.EPERM),
        (answer, 0, 0, 0x7FFF0000),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in program))
    set_seccomp, filter_mode = 22, 2
    assert (
        ctypes.CDLL(None).prctl(set_seccomp, filter_mode, struct.pack("HP", len(program), ctypes.addressof(code))) == 0
    )


def main(root, mounts, user, command, env):
    # In the image, /var/run is an absolute link, which would lead out of it.
    mounts = {target.replace("/var/run/", "/run/"): source for target, source in mounts.items()}
    for target, source in mounts.items():
        if os.path.isdir(source):
            os.makedirs(root + target, exist_ok=True)
        else:
            os.close(os.open(root + target, os.O_CREAT))
    subprocess.run(["mount", "--bind", "--read-only", root, root], check=True)
    for target, source in mounts.items():
        subprocess.run(["mount", "--rbind", source, root + target], check=True)
    refuse_io_uring()
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.execve("/usr/sbin/chroot", ["chroot", f"--userspec={user}", root, *command], env)


if __name__ == "__main__":
    main(**json.loads(sys.argv[1]))
