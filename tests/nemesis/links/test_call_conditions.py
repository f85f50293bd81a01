"""Conditions that hit the same call add up, in whichever order they were imposed."""

from __future__ import annotations

from itertools import permutations

from hearsay.nemesis.links.conditions import CallCondition, Lossy, RpcFault, RpcFaultKind
from hearsay.nemesis.links.sampling import sample_reply_action, sample_request_action

LOSES, DELAYS = Lossy(loss=1), Lossy(straggling=1)
CONDITIONS: list[CallCondition] = [LOSES, DELAYS, *map(RpcFault, RpcFaultKind)]


def test_no_condition_shields_a_request_from_another() -> None:
    for pair in permutations(CONDITIONS, 2):
        both = sample_request_action(pair, "", lambda: 0.5)
        for condition in () if both.is_lost else pair:
            alone = sample_request_action([condition], "", lambda: 0.5)
            assert not alone.is_lost, pair
            assert both.copies >= alone.copies, pair
            assert both.delay_ns >= alone.delay_ns, pair
            assert set(alone.kinds) - {RpcFaultKind.REORDER} <= set(both.kinds), pair


def test_a_delay_does_not_shield_a_reply_from_a_loss() -> None:
    assert sample_reply_action([DELAYS, LOSES], lambda: 0.5).is_lost
