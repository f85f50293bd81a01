"""Remember a campaign's failures, so that the next campaign tries them first.

Hypothesis does the same with its database of examples.  The file may come from a download, so it
holds only the choices that the campaign made.  A repetition takes the system and all other options
from the current campaign, and so is a run that this campaign could have chosen itself.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from enum import Enum
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from hearsay.base.errors import BadInput
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.documents import (
    indented,
    read_document,
)
from hearsay.campaign.sampling.values import CONCURRENCY, FAULTS, KEYS, NO_FAULTS, TIME, Choices
from hearsay.campaign.spec import check_task, sampled_task
from hearsay.campaign.task import Task
from hearsay.store.store import CAMPAIGNS

TRIES: Final = 3
"""A live run fails only by chance, so a campaign repeats it up to this many times; a guess."""
MISSES_MAX: Final = 5
"""A failure is forgotten when this many campaigns in a row have not seen it; a guess."""

_SIZE_OPTIONS: Final = ("time_s", "failover_time_s", "rate_hz")


class EarlierFailure(Struct, frozen=True, kw_only=True):
    """A failed run of an earlier campaign.

    Attributes:
        campaign: The name of that campaign.
        scope, settings, seed, sampled: Those of its ``Task``.
        durations: The times and the rate, which the campaign may have adapted to the system.
        misses: The number of campaigns in a row that have not seen it since.
    """

    signature: str
    campaign: str
    scope: str
    settings: dict[str, str]
    seed: int
    sampled: dict[str, str]
    durations: dict[str, float]
    misses: int = 0

    @classmethod
    def of(cls, signature: str, campaign: str, task: Task) -> EarlierFailure:
        given = task.given
        return cls(
            signature=signature,
            campaign=campaign,
            scope=task.scope,
            settings=task.settings,
            seed=task.options.seed,
            sampled=task.sampled,
            durations={name: given[name] for name in _SIZE_OPTIONS if name in given},
        )

    @property
    def key(self) -> tuple[str, ...]:
        return self.signature, self.scope, *map("=".join, sorted(self.settings.items()))


class KeptFailures(Struct, frozen=True):
    """The contents of ``NAME.failures.json``."""

    failures: tuple[EarlierFailure, ...]


class Recurrence(Enum):
    """What a campaign has learned about an earlier failure."""

    CAME_BACK = "came back"
    DID_NOT_COME_BACK = "did not come back"
    UNDECIDED = "may remain, since no repetition of it has passed"
    OUT_OF_SCOPE = "was not tried, since it was found with other options"


class RetriedFailure(Struct, frozen=True):
    failure: EarlierFailure
    recurrence: Recurrence


def failures_file(store: Path, campaign_name: str) -> Path:
    return store / CAMPAIGNS / f"{campaign_name}.failures.json"


def read_failures(file: Path) -> tuple[EarlierFailure, ...]:
    """Return the failures in ``file``, if it exists; raise ``BadInput`` if it cannot be read."""
    if not file.exists():
        return ()
    try:
        return read_document(file, formats.KEPT_FAILURES, KeptFailures).failures
    except BadInput as error:
        raise BadInput(
            f"{error}; this file keeps the failures of earlier campaigns, and is left as it is."
            " Use the version of Hearsay that wrote it, repair it, or move it away to forget them."
            " If CI restores it, delete that cache; on GitHub, its keys begin with hearsay-failures"
        ) from error


def update_failures(
    file: Path,
    retried: Iterable[RetriedFailure],
    new: Iterable[EarlierFailure],
    write: Callable[[Path, bytes], None],
) -> None:
    """Store what a campaign has learned, by calling ``write``.

    Raises:
        BadInput: The file can no longer be read, and so is not written.
    """
    # Read it again, since another campaign may have written to it.
    failures = {failure.key: failure for failure in read_failures(file)}

    for retry in retried:
        if retry.recurrence is not Recurrence.UNDECIDED:
            misses = 0 if retry.recurrence is Recurrence.CAME_BACK else retry.failure.misses + 1
            failures[retry.failure.key] = replace(retry.failure, misses=misses)
    failures |= {failure.key: failure for failure in new}

    kept = [failure for failure in failures.values() if failure.misses < MISSES_MAX]
    if kept or file.exists():
        write(file, indented(formats.KEPT_FAILURES, KeptFailures(tuple(kept))))


def with_retries(
    tasks: Sequence[Task], failures: Sequence[EarlierFailure], choices: Sequence[Choices]
) -> list[Task]:
    """Return ``tasks``, followed by the repetitions of ``failures``, which take turns."""
    if not failures:
        return list(tasks)
    # One run stands for each combination of the user's options.  A retry takes those options from
    # it, and the rest from the old failure.
    runs = (task for task in tasks if not task.is_startup_check)
    templates = list({(task.matrix, repr(task.fixed)): task for task in runs}.values())

    planned = list(tasks)
    retries = []
    for index, failure in enumerate(failures):
        retry = _closest_retry(failure, templates, choices)
        if retry is None:
            continue
        # If the campaign plans this very run anyway, the repetition takes its place.
        replaces_planned = any(_is_same_run(task, retry) for task in planned)
        planned = [task for task in planned if not _is_same_run(task, retry)]
        retries.append(replace(retry, earlier_failure=index, is_extra=not replaces_planned))

    inexact = [retry for retry in retries if retry.is_extra and not retry.is_exact]
    further_tries = inexact * (TRIES - 1)
    all_tasks = (*planned, *retries, *further_tries)
    return [replace(task, number=number) for number, task in enumerate(all_tasks)]


def _is_same_run(planned: Task, retry: Task) -> bool:
    if planned.is_random:  # Its seed alone does not determine its options.
        return False
    has_same_options = (planned.matrix, planned.fixed) == (retry.matrix, retry.fixed)
    return has_same_options and planned.options.seed == retry.options.seed


def _closest_retry(
    failure: EarlierFailure, templates: Iterable[Task], choices: Sequence[Choices]
) -> Task | None:
    # A change of settings may be the fix, so other settings will do if the old ones are gone.
    for template in sorted(templates, key=lambda template: template.settings != failure.settings):
        if retry := _retry(failure, template, choices):
            return retry
    return None


def _retry(failure: EarlierFailure, template: Task, choices: Sequence[Choices]) -> Task | None:
    """Return the run like ``template`` that repeats ``failure``, or ``None`` if there is none."""
    if template.scope != failure.scope:
        return None

    try:
        if (index := template.choices_index) is None:
            task = replace(template, options=replace(template.options, seed=failure.seed))
        elif all(_may_choose(choices[index], name, text) for name, text in failure.sampled.items()):
            task = sampled_task(choices, index, failure.sampled, failure.seed)
        else:
            return None

        # The file is not trusted, so it may set no other option in this way.
        durations = {
            name: size for name, size in failure.durations.items() if name in _SIZE_OPTIONS
        }
        task = task.with_options(durations)
        check_task(task)
    except BadInput:  # The system has changed since.
        return None
    return task


def _may_choose(choices: Choices, name: str, text: str) -> bool:
    if name == FAULTS and text != NO_FAULTS:
        return all(choices.listed_as(kind) in choices.kinds for kind in text.split(","))
    if name in (TIME, CONCURRENCY, KEYS):
        return text.isdecimal()
    return text in choices.values.get(name, ())
