"""Tests of ``is_refusal``: does an exception mean that the database rejected the call?

The user lists such errors, for example by the code "40001". Each client library keeps the code in a
different place: in an attribute, in the arguments, or in the message.
"""

from __future__ import annotations

import errno
from enum import Enum

import pytest

from hearsay import Clients


class Driver(Exception):
    """A stand-in for a database driver's exception; keyword arguments become its attributes."""

    def __init__(self, *args: object, **attributes: object) -> None:
        super().__init__(*args)
        self.__dict__.update(attributes)


class Status(Enum):
    ABORTED = 10


class Inner:
    """A stand-in for the error object that Kafka's client wraps in its exception."""

    def __repr__(self) -> str:
        return "Inner()"

    def code(self) -> int:
        return 47


REFUSALS = ("40001", 1213, "NOREPLICAS", "ABORTED", 47, KeyError)


@pytest.mark.parametrize(
    ("error", "is_one"),
    [
        (Driver("could not serialize", sqlstate="40001"), True),
        (Driver("could not serialize", pgcode="40001"), True),
        (Driver(1213, "Deadlock found"), True),
        (Driver("NOREPLICAS Not enough good replicas to write."), True),
        (Driver("Command # 1 of pipeline caused error", status_code="NOREPLICAS"), True),
        (Driver(code=lambda: Status.ABORTED), True),
        (Driver(Inner()), True),
        (Driver(code=400, err_code=47), True),
        (KeyError("x"), True),
        (Driver("could not serialize"), False),
        (Driver("lost connection", sqlstate="08006"), False),
        (Driver(), False),
        (OSError(1213, "an error of the system has other numbers"), False),
        (ConnectionResetError(errno.ECONNRESET, "reset"), False),
    ],
    ids=repr,
)
def test_a_refusal_is_known_by_its_class_or_code(error: Exception, is_one: bool) -> None:
    assert Clients(refusals=REFUSALS).is_refusal(error) == is_one
