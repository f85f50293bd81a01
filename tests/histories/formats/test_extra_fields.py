"""The fields of another tool's file that Hearsay does not know are shown beside their operation."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

import hearsay

EDN = """
{:process 0 :type :invoke :f :write :value 1} {:process 0 :type :ok :f :write :value 1}
{:process 1 :type :invoke :f :read :txn-id 17} {:process 1 :type :ok :f :read :value 2 :by "gamma"}
"""
TRANSACTIONS = """
{:process 0 :type :invoke :f :txn :value [[:append :x 1]]}
{:process 0 :type :fail :f :txn :value [[:append :x 1]] :txn-id 17}
{:process 1 :type :invoke :f :txn :value [[:r :x nil]]}
{:process 1 :type :ok :f :txn :value [[:r :x [1]]]}
"""
GET = {"Op": "get", "Key": "x"}
OPERATION = {
    "ClientId": 0,
    "Input": GET,
    "Call": 1,
    "Output": {"Value": "a", "Rev": 9},
    "Return": 2,
}
EVENTS = [
    {"ClientId": 0, "Kind": False, "Id": 1, "Value": GET, "Metadata": None},
    {"ClientId": 0, "Kind": True, "Id": 1, "Value": {"Value": "a"}, "Metadata": "gamma"},
]
DRAWN = {"ClientId": 0, "Start": 1, "End": 2, "Description": "get('x') -> 'a'", "Metadata": "gamma"}
PAGE = f"<title>Porcupine</title>\nconst data = {json.dumps([{'History': [DRAWN]}])}\n"


@pytest.mark.parametrize(
    ("text", "options", "shown"),
    [
        (EDN, {"model": "register"}, "{txn-id=17, by=gamma}"),
        (TRANSACTIONS, {"workload": "append"}, "{txn-id=17}"),
        (json.dumps([{**OPERATION, "Metadata": {"at": "n2"}}]), {}, "at=n2, Output.Rev=9}"),
        (json.dumps(EVENTS), {}, "{Metadata=gamma}"),
        (PAGE, {}, "{Metadata=gamma}"),
        ("w(1,1,0,16)\nr(1,2,1,17)\n", {"workload": "wr"}, "{transaction=17}"),
    ],
    ids=["jepsen", "elle", "porcupine", "events", "page", "plume"],
)
def test_they_are_in_the_proof_and_in_the_report(
    tmp_path: Path, text: str, options: dict[str, Any], shown: str
) -> None:
    (path := tmp_path / "history").write_text(text)
    result = hearsay.check(path, **options)
    assert shown in str(result)
    assert shown in result.write_report(tmp_path / "report.html").read_text()


def test_only_unknown_fields_are_shown_and_long_ones_are_cut(tmp_path: Path) -> None:
    (path := tmp_path / "history").write_text(EDN.replace("gamma", "\\n" + "g" * 5_000))
    write, read = (result := hearsay.check(path, model="register")).history.ops
    assert not write.extra
    assert len(read.extra) < 120
    assert "\ngg" not in str(result)
