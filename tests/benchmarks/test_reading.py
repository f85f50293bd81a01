"""The files whose reading is measured are valid histories, and lose nothing when they are read."""

from __future__ import annotations

from pathlib import Path

import pytest

from benchmarks.reading import FORMATS, generate
from hearsay import check


@pytest.mark.deep
@pytest.mark.parametrize(
    ("name", "workload"),
    [
        *((name, "register") for name in FORMATS),
        *((name, "independent registers") for name in FORMATS),
        ("EDN", "transactions"),
        ("Jepsen's JSON", "transactions"),
    ],
)
def test_a_generated_file_is_valid(name: str, workload: str, tmp_path: Path) -> None:
    suffix, write = FORMATS[name]
    file = tmp_path / f"history.{suffix}"
    file.write_text(write(generate(workload, 200)), encoding="utf-8")

    if workload == "transactions":
        result = check(file, workload="append")
    else:
        result = check(file, model="cas-register")

    assert result, str(result)
    assert len(result.history.ops) == 200
