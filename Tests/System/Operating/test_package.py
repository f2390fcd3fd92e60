"""The contents of the Debian package. Tests/System/Chart/image.sh installs and removes it."""

import re
import signal
import socket

from harness import free_port, wait_for
from nodes import ROOT, NodeTest, get


class PackageTest(NodeTest):
    def test_package(self):
        (package,) = (ROOT / ".build/package").glob("cyclades_*.deb")
        self.run_program("dpkg-deb", "--extract", package, ".")
        self.assertIn("liburing2", self.run_program("dpkg-deb", "--field", package, "Depends"))
        binary = self.folder / "usr/bin/cyclades"
        self.assertLessEqual(binary.stat().st_size, 60_000_000, "does a module import Foundation?")
        sections = self.run_program("readelf", "--sections", "--wide", binary)
        self.assertIn(".symtab", sections)
        self.assertNotIn(".debug_info", sections)
        manual = self.run_program("man", "--warnings", "--local-file", "usr/share/man/man1/cyclades.1.gz")
        self.assertIn("--http host:port", manual)
        self.assertNotIn("warning:", manual)
        self.run_program("bash", "-ec", ". usr/share/bash-completion/completions/cyclades; complete -p cyclades")
        unit = (self.folder / "usr/lib/systemd/system/cyclades.service").read_text()
        self.assertIn('ExecStart="/usr/bin/cyclades" serve', unit)
        for name in re.findall(r"^# ([a-z-]+) ", (self.folder / "etc/cyclades.conf").read_text(), re.MULTILINE):
            self.assertIn(f"--{name} ", manual)

        systemd = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        systemd.settimeout(60)
        self.env["NOTIFY_SOCKET"] = str(self.folder / "notify")
        systemd.bind(self.env["NOTIFY_SOCKET"])
        plain, http = free_port(), free_port()
        ports = {"plain": plain, "http": http, "listen": free_port(), "peer-listen": free_port()}
        flags = [f"--{name}=127.0.0.1:{port}" for name, port in ports.items()]
        node = self.start(binary, "serve", "--config=etc/cyclades.conf", "--data=data", *flags)
        self.assertEqual(systemd.recv(1000).split()[0], b"READY=1")
        self.assertEqual(self.run_program("redis-cli", "-p", plain, "ping"), "PONG\n")
        wait_for(lambda: get("127.0.0.1", http, "/")[0] == 200)
        node.terminate()
        self.assertEqual((systemd.recv(1000), node.wait(60)), (b"STOPPING=1", 0))

        node = self.start(binary, "serve", "--config=etc/cyclades.conf", "--data=data", *flags)
        self.assertEqual(systemd.recv(1000).split()[0], b"READY=1")
        node.send_signal(signal.SIGILL)
        wait_for(lambda: "Program crashed" in node.log.read_text())
        # A signal from another process is not raised again when its handler returns.
        node.kill()
