"""What a summary says that the matrices of one system have left out."""

from __future__ import annotations

from hearsay.campaign.records import CampaignResults
from hearsay.campaign.sampling.values import FAULTS, Choices
from hearsay.campaign.summary.coverage import coverage_of


def test_a_fault_is_left_out_if_any_matrix_says_so_and_none_tries_it() -> None:
    matrices = [
        Choices(fixed={}, values={}, kinds={}, left_out={"too few nodes": ("damage", "kill")}),
        Choices(
            fixed={}, values={FAULTS: ("kill",)}, kinds={}, left_out={"too few nodes": ("ring",)}
        ),
    ]
    (coverage,) = coverage_of(matrices, [], CampaignResults())
    assert coverage.left_out == {"too few nodes": ("damage", "ring")}
