"""The settings of a deterministic run's virtual machine: ``--machine NAME=VALUE``."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, get_args

import msgspec
from msgspec import Meta, Struct, structs

from hearsay.base.errors import BadOption
from hearsay.base.spelling import not_one_of


class MachineSettings(Struct, frozen=True, kw_only=True, rename="kebab"):
    """What decides the timing in a machine, and its size.

    Attributes:
        seed: The source of all randomness: the cost of each call, and programs' random numbers.
        call_ns: The mean cost of a system call.
        sync_us: The mean cost of ``fsync`` and ``fdatasync``.
        memory_mb: Its memory, which also holds the files that nodes write.
    """

    seed: int
    call_ns: Annotated[int, Meta(ge=500, le=20_000)] = 2_000
    sync_us: Annotated[int, Meta(ge=0, le=500_000)] = 1_000
    memory_mb: Annotated[int, Meta(ge=128, le=1_000_000)] = 2_048


def machine_settings(overrides: Mapping[str, str], seed: int) -> MachineSettings:
    """Return the settings with ``overrides`` applied; ``seed`` is the default seed.

    Raises:
        BadInput: A name is unknown, or a value is no whole number in its range.
    """
    fields = {field.encode_name: field for field in structs.fields(MachineSettings)}
    values = {"seed": seed}
    for name, text in overrides.items():
        if (field := fields.get(name.replace("_", "-"))) is None:
            raise BadOption("--machine", not_one_of(name, fields))
        try:
            values[field.name] = msgspec.convert(text, field.type, strict=False)
        except msgspec.ValidationError as error:
            limits = "".join(
                f" from {meta.ge:,} to {meta.le:,}" for meta in get_args(field.type)[1:]
            )
            message = f"{name}={text}: expected a whole number{limits}"
            raise BadOption("--machine", message) from error
    return MachineSettings(**values)
