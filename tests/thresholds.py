"""Force the sizes at which readers and checkers change their method; no verdict depends on them.

Forced low, small inputs take the paths of large ones: compiled code, arrays, many pieces. Forced
high, large inputs take the paths of small ones. Limits on work are not listed: they may make a
verdict inconclusive, which is their purpose.
"""

from __future__ import annotations

import sys
from importlib import import_module
from typing import Final

import pytest

SIDES: Final = ("low", "high")
_NEVER: Final = 2**40

THRESHOLDS: Final[dict[str, tuple[int, int]]] = {
    "checker.by_workload.counter._BITS_MAX": (0, 2**26),
    "checker.linearizability.check.BRIEF_STATES_MAX": (1, _NEVER),
    "checker.linearizability.engines.PYTHON_STATES_MAX": (0, 200_000),
    "checker.linearizability.engines.FREE_STATES": (0, 2_000),
    "checker.linearizability.engines.FREE_STATES_PER_OP": (0, 10),
    "checker.linearizability.explanation.shrink._INITIAL_WINDOW": (1, _NEVER),
    "checker.linearizability.search.compiled.engine._CHECKPOINT_EVENTS": (2, 1_024),
    "checker.linearizability.search.compiled.engine._INITIAL_WIDTH": (1, 1_024),
    "checker.linearizability.search.compiled.engine._INITIAL_ROWS": (16, 2**14),
    "checker.linearizability.search.compiled.layout._EARLY_MAX": (0, 12),
    "checker.linearizability.search.compiled.steps.INITIAL_STEPS": (16, 2**14),
    "checker.linearizability.weaker.sequential._FIRST_ROUND_STATES_MAX": (1, _NEVER),
    "checker.transactions.analysis.single_pass._ALL_MODELS_TXNS_MAX": (0, _NEVER),
    "checker.transactions.jit_dispatch.COMPILE_STEPS_MIN": (0, _NEVER),
    "checker.transactions.polygraph.causal_order.BLOCK_BYTES": (1, _NEVER),
    "checker.transactions.polygraph.refuter.REFUTER_TXNS_MAX": (0, _NEVER),
    "checker.transactions.polygraph.solve._CONFLICTS_PER_TXN": (0, _NEVER),
    "checker.transactions.polygraph.visibility.VECTOR_CLOCK_TXNS_MIN": (0, _NEVER),
    "histories.formats.tools.jepsen_log._BATCH_LINES": (1, _NEVER),
    "histories.formats.syntax.text_file.BLOCK_BYTES": (64, 2**24),
    "histories.formats.syntax.edn._CACHED_BYTES_MAX": (0, _NEVER),
    "histories.journal.lines._BLOCK_BYTES": (1, 2**24),
}
"""The low and the high value of each threshold."""


def force_thresholds(side: str, patch: pytest.MonkeyPatch) -> None:
    """Set every threshold to its value on ``side``, also in the modules that have imported it."""
    homes = {path: import_module(f"hearsay.{path.rpartition('.')[0]}") for path in THRESHOLDS}
    ours = [module for name, module in sys.modules.items() if name.startswith("hearsay.")]
    for path, values in THRESHOLDS.items():
        name = path.rpartition(".")[2]
        usual = getattr(homes[path], name)
        for module in [homes[path]] if name.startswith("_") else ours:
            if vars(module).get(name) is usual:
                patch.setattr(module, name, values[SIDES.index(side)])
    if side == "high":  # Once JIT functions are loaded, they serve for all sizes.
        homes["checker.transactions.jit_dispatch.COMPILE_STEPS_MIN"]._compiled.cache_clear()
