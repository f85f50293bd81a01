"""Stand in for the run that listens to a live system."""

from __future__ import annotations

from collections.abc import Callable

from hearsay.system_under_test.nodes.run_channel import RunChannel, RunListener


def begin_run(channel: RunChannel, **methods: Callable[..., object]) -> None:
    """Begin a run on ``channel``, with these functions in place of methods of ``RunListener``."""
    assert methods.keys() <= vars(RunListener).keys()
    listener = RunListener()
    vars(listener).update(methods)
    channel.begin(listener)
