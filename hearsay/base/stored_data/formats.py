"""The table of all kinds of stored files.

A change to a stored type needs a new version: append a migration to its format, or ``unchanged``
if the older files mean the same as before.  'hearsay docs changing' has the recipe.
"""

from __future__ import annotations

from typing import Final

from hearsay.base.stored_data import migrations
from hearsay.base.stored_data.format import Format

# The files of a run.
RUN: Final = Format(
    first_version=2, migrations=(migrations.run_3, migrations.unchanged, migrations.unchanged)
)
JOURNAL: Final = Format(migrations=(migrations.journal_2, migrations.unchanged))
SCHEDULE: Final = Format()
VERDICT: Final = Format(
    migrations=(migrations.verdict_2, migrations.verdict_3, migrations.unchanged)
)
POLLS: Final = Format(migrations=(migrations.polls_2,))
OBSERVATIONS: Final = Format()
MESSAGES: Final = Format()
CLIENT_LOG: Final = Format()
TRACE: Final = Format(migrations=(migrations.unchanged,))
"""Users' programs write and read these lines, so no trace has a version line yet.

That can stay so as long as each version only adds fields that may be left out.
"""
TRACE_DIGESTS: Final = Format(migrations=(migrations.trace_digests_2,))
AUDIT_REPORT: Final = Format(migrations=(migrations.unchanged,))
MACHINE: Final = Format()
BISECTION: Final = Format(migrations=(migrations.bisection_2,))

# The files of a shrunk run.
REGRESSION: Final = Format(
    first_version=2, migrations=(migrations.regression_3, migrations.unchanged)
)
TOML_SCHEDULE: Final = Format()

# The files of a campaign.
CAMPAIGN: Final = Format(first_version=2, migrations=(migrations.campaign_3,))
CAMPAIGN_RESULT: Final = Format(migrations=(migrations.campaign_result_2, migrations.unchanged))
"""Each line of ``records.jsonl`` is a document, since a later Hearsay may resume the campaign."""
RUN_NOTE: Final = Format()
SUMMARY: Final = Format(first_version=3, migrations=(migrations.summary_4,))
KEPT_FAILURES: Final = Format(migrations=(migrations.kept_failures_2,))

# The data of ``hearsay cluster up``.
CLUSTER_CONFIGURATION: Final = Format(migrations=(migrations.cluster_configuration_2,))
WRITE_AHEAD_LOG: Final = Format()
"""The log is protobuf.  Its first record has its version, which is that of its snapshot, too."""
