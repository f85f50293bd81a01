"""``hearsay simulate``: a campaign of simulated runs, described by options instead of a file."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from hearsay.base.errors import BadInput, BadOption
from hearsay.base.exit_codes import ExitCode
from hearsay.campaign.coordinator import CannotRun
from hearsay.campaign.spec import NO_CANARY, TASKS_MAX, Matrix, Spec, check_matrix, combinations
from hearsay.campaign.workers.jobs import CampaignBudget
from hearsay.cli.output.planted_bugs import describe_missed_bug
from hearsay.cli.running.campaign import CampaignOptions, execute_campaign
from hearsay.cli.running.campaign_console import CampaignConsole
from hearsay.cli.signals import interrupted_once_until_exit
from hearsay.options.limits import LIMITS, parse_seeds
from hearsay.options.parsing import refuse_ineffective
from hearsay.report.text import COLOURS

CHECK_SECONDS: Final = 60.0
"""The time for the check of one simulated run; a guess."""


def run_seeds(
    options: CampaignOptions, store: Path, *, seeds: str, explore: str, failures: int
) -> ExitCode:
    """Run and check every seed, and return the worst exit code of all.

    Raises:
        BadInput: An option is wrong.
    """
    try:
        count = len(parse_seeds(seeds))
    except BadInput as error:
        raise BadOption("--seeds", str(error)) from error
    if count > TASKS_MAX:
        raise BadOption("--seeds", f"{seeds!r} holds more than {TASKS_MAX:,} seeds")

    matrix = Matrix(world="simulated", seeds=seeds, explore=explore, **options.raw_options)
    check_matrix(matrix)
    refuse_ineffective(*combinations(matrix))
    spec = Spec(
        name="simulate",
        matrix=(matrix,),
        canary=NO_CANARY,
        budget=CampaignBudget(
            task_seconds=LIMITS["time"].maximum,  # A run with a long --time is not stuck.
            check_seconds=CHECK_SECONDS,
            groups=0,  # No failure is shrunk.
            failures=failures,
        ),
    )

    console = CampaignConsole()
    if seeds.isdecimal() and (seed := int(seeds)) > 1:
        console.print(f"This runs only the seed {seed}; --seeds 0..{seed - 1} runs {seed:,} seeds.")
    with interrupted_once_until_exit():
        end = execute_campaign(options, spec, repr(spec), store, console)
        if not end.has_violation:
            for result in end.results.by_task.values():
                if result.is_bad_input:
                    raise CannotRun(result).error

        code = end.report(console, store, verbose=options.verbose)
        if matrix.bug is not None and not end.has_violation:
            missed = describe_missed_bug(matrix.bug, "any of these runs")
            console.print(missed, style=COLOURS["inconclusive"])
        return code
