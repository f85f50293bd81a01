"""Measure coverage in the processes of a campaign; Python imports this file as it starts."""

import atexit
import os
import sys
import threading
from pathlib import Path

SAVE_INTERVAL_S = 0.5


def measure(source: Path) -> None:
    """Measure the files in ``source``, and save often: nodes are killed without warning."""
    import coverage  # noqa: PLC0415  Most processes do not need it.

    measured = coverage.Coverage(data_file=None, include=f"{source}/*", config_file=False)
    measured.set_option("run:disable_warnings", ["no-data-collected", "already-imported"])
    file = Path(os.environ["LIVE_COVERAGE_DATA"], f"{os.getpid()}-{os.urandom(4).hex()}")
    exits = threading.Event()

    def save() -> None:
        file.write_bytes(measured.get_data().dumps())
        file.replace(file.with_suffix(".lines"))

    def keep_saving() -> None:
        while not exits.wait(SAVE_INTERVAL_S):
            save()
        save()

    saving = threading.Thread(target=keep_saving, daemon=True)
    saving.start()
    measured.start()
    # The last handler runs first, and the one that ``start`` has registered discards the data.
    atexit.register(saving.join)
    atexit.register(exits.set)


if "LIVE_COVERAGE_SOURCE" in os.environ:
    cluster = Path(os.environ["LIVE_COVERAGE_SOURCE"])
    if any("run_module('hearsay.system_under_test.gossip_raft" in it for it in sys.orig_argv[:4]):
        measure(cluster)
    elif "campaign" in sys.orig_argv:
        # Its workers run the clients.  They also simulate runs, so the core must not count there.
        os.register_at_fork(after_in_child=lambda: measure(cluster / "runtime"))
