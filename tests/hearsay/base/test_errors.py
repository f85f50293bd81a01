"""Errors can be sent to another process."""

from __future__ import annotations

import pickle

from hearsay.base.errors import BadField


def test_a_bad_field_keeps_its_parts_and_its_text_when_it_is_pickled() -> None:
    error = pickle.loads(pickle.dumps(BadField("rate", "is negative")))  # noqa: S301  Our own data.
    assert (error.field, error.problem, str(error)) == ("rate", "is negative", "rate: is negative")
