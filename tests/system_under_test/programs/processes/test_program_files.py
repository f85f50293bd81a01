"""The code of a process is in its executable, and in the files that its arguments name."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from hearsay.system_under_test.programs.processes.program_files import program_files


def test_scripts_count_but_not_the_files_of_the_run(tmp_path: Path) -> None:
    (nodes := tmp_path / "nodes").mkdir()
    (nodes / "data").touch()
    (script := tmp_path / "server.py").write_text("print(flush=True); input()")
    command = [sys.executable, "-S", "../server.py", "data", "", "x" * 5000]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, cwd=nodes, stdin=pipe, stdout=pipe) as process:
        assert process.stdout
        process.stdout.readline()
        found = program_files([process.pid], outside=nodes.resolve())
        process.kill()
    others = {file for file in found if ".so" not in file}
    assert others == {str(Path(sys.executable).resolve()), str(script.resolve())}
