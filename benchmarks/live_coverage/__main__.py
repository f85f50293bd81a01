"""Run a campaign, and report the lines of ``gossip_raft/`` that its live runs did not execute.

    nox -s coverage                              ten minutes of nightly
    nox -s coverage -- campaigns/disks.toml      the arguments of ``hearsay campaign``

The simulator and the planted bugs are left out.  The exit code is the campaign's.
"""

from __future__ import annotations

import io
import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from coverage import Coverage, CoverageData

ROOT: Final = Path(__file__).resolve().parents[2]
CLUSTER: Final = ROOT / "system_under_test" / "gossip_raft"
DEFAULT: Final = (str(ROOT / "campaigns" / "nightly.toml"), "--budget", "10m")


def main() -> int:
    measured = Coverage(data_file=None, config_file=False)
    with TemporaryDirectory() as folder:
        environment = os.environ | {
            "PYTHONPATH": str(Path(__file__).parent),
            "LIVE_COVERAGE_SOURCE": str(CLUSTER),
            "LIVE_COVERAGE_DATA": folder,
        }
        command = (sys.executable, "-m", "hearsay", "campaign", *(sys.argv[1:] or DEFAULT))
        code = subprocess.run(command, env=environment, check=False).returncode  # noqa: S603  Our own command.
        for file in Path(folder).glob("*.lines"):
            data = CoverageData(no_disk=True)
            data.loads(file.read_bytes())
            measured.get_data().add_lines(
                {it: data.lines(it) or () for it in data.measured_files()}
            )
    core, runtime = (sorted(map(str, (CLUSTER / it).rglob("*.py"))) for it in ("core", "runtime"))
    runtime.remove(str(CLUSTER / "runtime" / "planted_bugs.py"))
    every = [*map(str, CLUSTER.glob("*.py")), *core, *runtime]
    measured.report(every, show_missing=True, skip_empty=True)
    for name, files in (("core/", core), ("runtime/", runtime), ("gossip_raft/", every)):
        print(f"{name:14}{measured.report(files, file=io.StringIO()):.1f} % of lines")
    return code


if __name__ == "__main__":
    sys.exit(main())
