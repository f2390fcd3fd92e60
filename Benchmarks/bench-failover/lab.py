"""Machines as network namespaces around a router, whose kernel drops or limits their packets. It needs root.

This process is the router, so its clients reach every machine whatever happens between them.
"""

import json
import os
import secrets
import subprocess
import sys
from collections.abc import Iterable

PASSWORD = "laboratory"


def isolate() -> None:
    """Runs this program again in namespaces of its own, so that nothing changes the host's network."""
    if os.environ.get("CYCLADES_LAB") == str(os.getpid()):
        return
    if os.geteuid() != 0:
        sys.exit("error: network namespaces need root")
    environment = os.environ | {"CYCLADES_LAB": str(os.getpid()), "no_proxy": "*", "NO_PROXY": "*"}
    os.execvpe("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv], environment)


def run(*command: object) -> str:
    words = [word for part in command for word in str(part).split()]
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout


def make_credentials() -> tuple[str, str]:
    """The files of a new secret and of PASSWORD. Call it after creating the Lab, with which they vanish."""
    for name, text in (("secret", secrets.token_hex(32)), ("password", PASSWORD)):
        with open(f"/run/{name}", "w") as file:
            print(text, file=file)
    return "/run/secret", "/run/password"


def host(machine: int) -> str:
    return f"10.9.{machine}.2"


def on(machine: int) -> list[str]:
    """The words before a command that is to run on a machine."""
    return ["ip", "netns", "exec", f"machine{machine}"]


class Lab:
    """The machines 1 to `count`. Create one per process, after `isolate`."""

    def __init__(self, count: int = 3) -> None:
        assert os.environ.get("CYCLADES_LAB") == str(os.getpid()), "call isolate() first"
        self.machines = range(1, count + 1)
        run("mount -t tmpfs none /run")
        run("ip link set lo up")
        with open("/proc/sys/net/ipv4/ip_forward", "w") as file:
            file.write("1")
        for machine in self.machines:
            run(f"ip netns add machine{machine}")
            run(f"ip link add port{machine} type veth peer name eth0 netns machine{machine}")
            run(f"ip address add 10.9.{machine}.1/24 dev port{machine}")
            run(f"ip link set port{machine} up")
            for step in (f"address add {host(machine)}/24 dev eth0", "link set eth0 up", "link set lo up",
                         f"route add default via 10.9.{machine}.1"):
                run(*on(machine), "ip", step)

    def cut(self, machine: int, others: Iterable[int] | None = None) -> None:
        """Drops all packets between a machine and the others."""
        for other in others or self.machines:
            for source, target in ((machine, other), (other, machine)):
                run(f"iptables -A FORWARD -s {host(source)} -d {host(target)} -j DROP")

    def forget_connections(self) -> None:
        """Drops the packets of the present connections between machines. New ones work."""
        rules = ["*filter"]
        for machine in self.machines:
            for line in run(*on(machine), "ss -Htn state established").splitlines():
                (source, source_port), (target, target_port) = (end.split(":") for end in line.split()[2:4])
                rules.append(f"-A FORWARD -p tcp -s {source} --sport {source_port} "
                             f"-d {target} --dport {target_port} -j DROP")
        subprocess.run(["iptables-restore", "--noflush"], input="\n".join([*rules, "COMMIT\n"]), text=True, check=True)

    def limit(self, machine: int, megabits: float, queue: str = "100ms", is_upstream: bool = False) -> None:
        """Limits what a machine receives, or sends. Packets wait for up to `queue`."""
        place, device = (on(machine), "eth0") if is_upstream else ([], f"port{machine}")
        run(*place, f"tc qdisc replace dev {device} root tbf rate {megabits}mbit burst 16kb latency {queue}")

    def heal(self) -> None:
        run("iptables -F FORWARD")
        for machine in self.machines:
            for place, device in ((on(machine), "eth0"), ([], f"port{machine}")):
                if "tbf" in run(*place, "tc qdisc show dev", device):
                    run(*place, "tc qdisc del dev", device, "root")

    def received_bytes(self, machine: int) -> int:
        """Headers included."""
        return int(json.loads(run(f"ip -s -j link show port{machine}"))[0]["stats64"]["tx"]["bytes"])
