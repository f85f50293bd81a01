"""Text in any script is shown as it is; only control characters are escaped."""

from __future__ import annotations

import json

import pytest

from hearsay.base.printable import printable, printable_json


@pytest.mark.parametrize("text", ["ключ", "値\u3000段", "می\u200cروم", "👩\u200d💻", "1\xa0000"])
def test_other_scripts_stay_as_they_are(text: str) -> None:
    assert printable(f"{text}\n") == f"{text}\\n"
    assert printable_json([text]) == f'["{text}"]'


@pytest.mark.parametrize("control", "\0\t\n\r\x1b\x7f\x85\x9b\u2028\u202e\u2066\u200b\ud800\uffff")
def test_a_control_character_is_escaped_and_json_keeps_it(control: str) -> None:
    assert printable(control).isascii()
    assert printable(control).isprintable()

    text = printable_json({control: f"я{control}"}, indent=2)
    assert all(line.isprintable() for line in text.split("\n"))
    assert json.loads(text) == {control: f"я{control}"}
