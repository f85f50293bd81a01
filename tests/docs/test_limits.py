"""The table of limits in the documentation has the numbers that the code enforces."""

from __future__ import annotations

from hearsay.base import files, toml_lines
from hearsay.base.units import SECOND
from hearsay.campaign import spec
from hearsay.histories.formats.syntax import text_file, tokens
from hearsay.nemesis.schedules import schedule
from hearsay.options.option_types import DAY_S
from tests.processes import ROOT

MIB = 2**20


def test_the_limits_of_input_are_those_of_the_code() -> None:
    page = (ROOT / "docs" / "limitations.md").read_text()
    section = page.partition("## Limits of input")[2].partition("\n## ")[0]
    rows = [line.split("|")[2:4] for line in section.splitlines() if line.startswith("| ")]
    stated = [(what.strip(), int(number.replace(",", ""))) for what, number in rows[1:]]

    assert stated == [
        ("characters in a line or an entry", text_file.VALUE_CHARS_MAX),
        ("levels of nesting", tokens.DEPTH_MAX),
        ("digits of an integer", tokens.DIGITS_MAX),
        ("its size, as a multiple of the compressed size", text_file._GZIP_RATIO_MAX),
        ("size in MiB", files.SAVED_FILE_BYTES_MAX / MIB),
        ("levels of nesting", toml_lines.DEPTH_MAX),
        ("bits of an integer", toml_lines.NUMBER_MAX.bit_length() + 1),
        ("faults", schedule.STEPS_MAX),
        ("days", schedule.TIME_MAX_NS / SECOND / DAY_S),
        ("runs", spec.TASKS_MAX),
        ("combinations of options in one `[[matrix]]`", spec.COMBINATIONS_MAX),
    ]
    assert f"unpacks to more than {text_file._RATIO_EXEMPT_BYTES // MIB} MiB" in section
