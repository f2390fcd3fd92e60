"""acl_categories.py CYCLADES VALKEY: both servers accept the same rules, and put each command in the same categories."""

import contextlib
import sys
import tempfile
from pathlib import Path

import redis
from harness import Node, Processes, free_port, wait_for


def connect(port):
    client = redis.Redis("127.0.0.1", port, decode_responses=True)

    def answers():
        with contextlib.suppress(redis.RedisError):
            return client.execute_command("ACL SETUSER", "u")

    wait_for(answers)
    return client


def may_run(client, name, arity):
    words = name.split("|")
    return (
        client.execute_command(
            "ACL DRYRUN", "u", *words, *["1"] * (abs(arity) - len(words))
        )
        == "OK"
    )


def compare(ours, theirs):
    assert ours.acl_cat() == theirs.acl_cat()
    here, there = (
        {*client.acl_cat("fast"), *client.acl_cat("slow")} for client in (ours, theirs)
    )
    common = here & there
    assert len(common) > 350, len(common)
    ours.execute_command(
        "ACL SETUSER", "u", "-@json", *(sign + name for name in there for sign in "+-")
    )
    theirs.set_response_callback("COMMAND", lambda reply: reply)
    entries = theirs.execute_command("COMMAND", "INFO", *common)
    arities = {
        entry[0]: entry[1] for entry in entries if not entry[9] or entry[0] == "command"
    }
    for category in theirs.acl_cat():
        listed = [
            common.intersection(client.acl_cat(category)) for client in (ours, theirs)
        ]
        assert listed[0] == listed[1], (category, listed[0] ^ listed[1])
    for rules in [
        *([f"+@{category}"] for category in theirs.acl_cat()),
        ["+@all", "-@write", "-command|docs"],
    ]:
        allowed = []
        for client in (ours, theirs):
            client.execute_command("ACL SETUSER", "u", "reset", "~*", "&*", *rules)
            allowed.append(
                {
                    name
                    for name, arity in arities.items()
                    if may_run(client, name, arity)
                }
            )
        assert allowed[0] == allowed[1], (rules, allowed[0] ^ allowed[1])
    print(f"{len(common)} commands and subcommands have Valkey's categories.")


with tempfile.TemporaryDirectory() as folder, Processes(Path(folder)) as processes:
    port = free_port()
    processes.start(sys.argv[2], "--bind", "127.0.0.1", "--port", port, "--dir", folder)
    compare(connect(Node(processes).serve_alone(sys.argv[1]).plain), connect(port))
