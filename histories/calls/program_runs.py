"""The calls that stand for runs of a user's test programs, and their answers."""

from __future__ import annotations

from dataclasses import dataclass

import msgspec
from msgspec import Struct

from hearsay.histories.calls.call import Call, Ok, function_name, function_of


@dataclass(frozen=True, slots=True)
class RunProgram(Call):
    """A call that runs the test program named ``key`` once, and gives it ``seed``."""

    key: str
    seed: int
    read_only = False


@dataclass(frozen=True, slots=True)
class RunFinalProgram(Call):
    """A call that runs the final test program, and gives it ``seed``."""

    seed: int
    read_only = False


def is_call_of(kind: type[RunProgram | RunFinalProgram], call: Call) -> bool:
    """Return whether ``call`` is of this class, or is the ``StoredCall`` of such a call."""
    return function_of(call) == function_name(kind)


class ProgramResult(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """How a test program has ended.  This is the answer to its call, even if it has failed.

    Attributes:
        exit_status: Its exit code, or the negated number of the signal that killed it.
        assertions_held: The number of true assertions that it has reported, if it has succeeded.
        context: If it has failed, lines that show its command and the end of its output.
    """

    exit_status: int
    assertions_held: int
    context: tuple[str, ...] = ()

    @classmethod
    def from_outcome(cls, outcome: Ok) -> ProgramResult:
        (answer,) = outcome.values
        return msgspec.convert(answer, cls)

    def as_outcome(self) -> Ok:
        return Ok(msgspec.to_builtins(self))
