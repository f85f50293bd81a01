"""Check a history as a user checks a file, so that codecs and final reads are tested too."""

from __future__ import annotations

from typing import Any

import hearsay
from hearsay.checker.verdicts.verdict import Verdict
from hearsay.histories.formats.syntax.edn import parse_values
from hearsay.histories.history import History
from tests.ops import jepsen_edn


def check_exported(history: History, **options: Any) -> Verdict:
    """Return the verdict of ``hearsay.check`` on Jepsen's entries for ``history``."""
    # A file would put calls that touch in time into an order, so such a history stays as it is.
    starts = {op.invoked for op in history.ops}
    has_ties = any(op.completed in starts for op in history.ops)
    source = History(history.ops) if has_ties else parse_values("\n".join(jepsen_edn(history)))
    result = hearsay.check(source, initial=history.initial.contents or None, **options)
    (verdict,) = result.verdicts.values()
    return verdict
