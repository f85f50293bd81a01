"""Write a campaign's failures as pytest files, for the user to commit."""

from __future__ import annotations

import re
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from hearsay.base.errors import BadInput
from hearsay.base.files import wrap_os_errors
from hearsay.campaign.failures.groups import Group
from hearsay.campaign.records import CampaignDirectory
from hearsay.histories.errors import HistoryError
from hearsay.shrinking.search import TrialCounts
from hearsay.store.store import RunDirectory, hide_from_pytest
from hearsay.worlds.live.shrink import portable_test


def write_tests(
    directory: CampaignDirectory, store: Path, groups: Iterable[Group], repository: str
) -> dict[int, str]:
    """Write a test for each proven group, from its shrunk run, or else its first if that is live.

    Returns:
        The path of each test relative to ``store``, by the number of its group's first task.
    """
    written = {}
    for group in (group for group in groups if group.is_violation):
        words = re.findall("[a-z0-9]+", group.signature.lower().partition(": ")[2])
        # The start time keeps the tests of different campaigns apart.
        unique = f"{directory.path.name.replace('-', '_').lower()}_{group.first.task}"
        stem = f"test_{'_'.join(words)[:60]}_{unique}"
        with suppress(BadInput, HistoryError, OSError):  # The run may have been pruned since.
            for name, text in _test_files(store, group, stem, repository).items():
                with wrap_os_errors(directory.tests):
                    directory.tests.mkdir(exist_ok=True)
                    hide_from_pytest(directory.tests)
                directory.write(directory.tests / name, text.encode())
                written[group.first.task] = str((directory.tests / f"{stem}.py").relative_to(store))
    return written


def _test_files(store: Path, group: Group, stem: str, repository: str) -> dict[str, str]:
    shrink_result = group.shrunk if group.shrunk is not None and group.shrunk.run else None
    run_name = group.first.run if shrink_result is None else shrink_result.run
    run = RunDirectory(store / run_name)
    if run.shrunk.exists():  # The simulator's test reads its steps from a file beside it.
        test = run.regression_test.read_text(encoding="utf-8")
        return {
            f"{stem}.json": run.shrunk.read_text(encoding="utf-8"),
            f"{stem}.py": test.replace(f'"{run.shrunk.name}"', f'"{stem}.json"'),
        }
    if run.read_record().is_simulated:
        return {}  # A simulated run gets a test only by shrinking.
    if shrink_result is None:
        failures, trials = 1 + group.rerun_failures, 1 + len(group.reruns)
    else:
        failures, trials = shrink_result.failures, shrink_result.trials
    counts = TrialCounts(failures=failures, passes=trials - failures)
    root = Path(repository).resolve()
    test = portable_test(run, group.signature, counts, root, is_minimal=group.is_fully_shrunk)
    return {f"{stem}.py": test}
