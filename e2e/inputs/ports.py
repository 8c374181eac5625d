"""Reserves loopback ports, so that a case never talks to the servers of another program."""

import contextlib
import socket
from collections.abc import Iterator

PER_CASE = 60
SEARCHED = 3000


def hold(ports: range, marks: contextlib.ExitStack) -> bool:
    """The marks are those of devcluster.FreePorts, so Go tests avoid these ports too."""
    try:
        for port in ports:
            marks.enter_context(socket.socket(socket.AF_UNIX)).bind(f"\0sluice-ports-{port}")
            socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True


@contextlib.contextmanager
def reserve(lowest: int) -> Iterator[range]:
    for first in range(lowest, lowest + SEARCHED, PER_CASE):
        ports = range(first, first + PER_CASE)
        with contextlib.ExitStack() as marks:
            if hold(ports, marks):
                yield ports
                return
    raise OSError(f"no {PER_CASE} consecutive ports are free from {lowest} to {lowest + SEARCHED}: set PORT")
