"""A pytest plugin for redis-py's tests: one server, taken for one version. `run.py` sets both."""

import os
import socket

import pytest

PORT = int(os.environ["TESTED_PORT"])
connect = socket.socket.connect


def connect_to_tested_server(self, address):
    # Some tests ignore --redis-url. They must not reach a Redis that runs on this machine.
    if address[1] not in (PORT, 6379) or self.family != socket.AF_INET:
        raise ConnectionRefusedError(f"{address} is not the tested server")
    connect(self, ("127.0.0.1", PORT))


socket.socket.connect = connect_to_tested_server


@pytest.hookimpl(tryfirst=True)
def pytest_collection(session):
    # Tests are skipped by version, and both servers are to get the same ones.
    session.config.REDIS_INFO["version"] = os.environ["TESTED_VERSION"]
