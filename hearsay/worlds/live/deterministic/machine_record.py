"""The file ``machine.json`` of a deterministic run, which an exact replay needs."""

from __future__ import annotations

from msgspec import Struct, structs

from hearsay.base.errors import BadInput
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.documents import (
    read_document,
)
from hearsay.nemesis.schedules.schedule import Schedule
from hearsay.options.machine_settings import MachineSettings
from hearsay.store.project import find_relocation
from hearsay.store.store import RunDirectory
from hearsay.worlds.live.deterministic.machine import HostContext


class MachineRecord(Struct, frozen=True, kw_only=True):
    """The contents of ``machine.json``: what a replay needs, and what it is compared with.

    Attributes:
        kernel, journal: Their digests.
        plan: The faults as they were planned; a replay paces them again.
        interrupt_ns: The virtual time at which Ctrl-C took effect, if it came.
        files: The digest of each file that the run has read, by its path.
    """

    kernel: str
    journal: str
    settings: MachineSettings
    inheritance: HostContext
    plan: Schedule
    stop_on_violation: bool
    interrupt_ns: int | None
    files: dict[str, str]


def read_machine(run: RunDirectory) -> MachineRecord:
    """Read ``machine.json``, with the paths of this checkout; raise ``BadInput`` if it is bad."""
    if not run.machine.exists():
        raise BadInput(
            f"{run.path} ended abnormally, so it cannot be replayed; run it again with:"
            f" {run.read_record().command}"
        )
    record = read_document(run.machine, formats.MACHINE, MachineRecord)
    move = find_relocation(run)
    if move.old == move.new:
        return record
    # The original's search paths would lead to the programs and modules of the other checkout.
    inheritance = structs.replace(
        HostContext.current(), folder=move.apply(record.inheritance.folder)
    )
    files = {move.apply(path): digest for path, digest in record.files.items()}
    return structs.replace(record, inheritance=inheritance, files=files)
