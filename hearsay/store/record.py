"""The contents of ``run.json``: everything that determines a run, and the software versions."""

from __future__ import annotations

from typing import Any

from msgspec import Struct

from hearsay.options.options import RunOptions
from hearsay.workloads.generators.scripted import ScriptedCall


class Script(Struct, frozen=True, kw_only=True):
    """A fixed list of calls that replaces the workload's generator; shrunk runs have one.

    Attributes:
        calls: The calls that clients make before the cluster is healed, in order of time.
        final_reads: True if every worker makes the workload's final reads, too.
        settle_max_ns: The time that the healed cluster may take to come to rest.
    """

    calls: tuple[ScriptedCall, ...]
    final_reads: bool
    settle_max_ns: int


class RunRecord(Struct, frozen=True, kw_only=True):
    """The contents of ``run.json``, which is written before the first operation.

    Attributes:
        command: The command that repeats the run.
        arguments: The command-line arguments with which the run was originally started.  Those of a
            shrunk run are "shrink" and the name of its original (see ``relatives.py``).
        clock_origin_ns: The reading of the machine's monotonic clock at time 0 of the journal;
            times in traces use that clock.
        world: The settings of the simulation, which only the simulator reads; ``None`` for a
            live run.
        guarantees: What the checks of a simulated run may demand of its cluster.  They are stored,
            so that a later simulator cannot change the verdict.
        script: The calls that replaced those of the workload, if any.
        campaign: The campaign that the run belongs to ("nightly/20261128T021700Z"), or empty.
        system_place: The system's name with an absolute path, if it is in a file; else empty.
        folder: The current directory of the run; empty if it is unknown.
        repository: The top of the git repository around that, or empty.
    """

    options: RunOptions
    command: str
    arguments: tuple[str, ...]
    started: str
    versions: dict[str, str]
    commit: str | None
    clock_origin_ns: int
    world: dict[str, Any] | None = None
    guarantees: dict[str, Any] | None = None
    script: Script | None = None
    campaign: str = ""
    system_place: str = ""
    folder: str = ""
    repository: str = ""

    @property
    def is_simulated(self) -> bool:
        return self.world is not None

    @property
    def is_exact(self) -> bool:
        """Return whether a replay gives the same journal."""
        return self.is_simulated or self.options.deterministic
