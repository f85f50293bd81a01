"""An error of the user's code is shown on one line, which begins with what matters."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import grpc
import pytest

from hearsay.base.user_errors import UserException, error_line


def test_a_grpc_error_begins_with_its_code_and_details(tmp_path: Path) -> None:
    with (
        grpc.insecure_channel(f"unix:{tmp_path}/none") as channel,
        pytest.raises(grpc.RpcError) as raised,
    ):
        channel.unary_unary("/Store/Get", str.encode, bytes.decode)("")
    error = raised.value
    assert error_line(str(error)) == f"{error.code().name}: {error.details()}"


def test_an_asynchronous_grpc_error_is_also_found_inside_another_text() -> None:
    empty = grpc.aio.Metadata()
    error = grpc.aio.AioRpcError(grpc.StatusCode.ABORTED, empty, empty, 'ask "n1"\nlater', "noise")
    assert UserException(error, None).message == 'AioRpcError: ABORTED: ask "n1": later'
    assert error_line(f"put: {error!r}!") == 'put: ABORTED: ask "n1": later!'


@pytest.mark.parametrize("text", ["no quorum: n1 is down", "\nno quorum:\n\n\tn1 is down\n"])
def test_other_errors_keep_all_their_lines(text: str) -> None:
    assert error_line(text) == "no quorum: n1 is down"


BLAMES_FOR_BAD_JSON = """
import json
from hearsay.base.user_errors import wrap_exception
try:
    json.loads("")
except ValueError as error:
    assert "/link/" in json.__file__
    assert ".py" not in str(blamed := wrap_exception(error, json.loads)), blamed
"""


def test_the_standard_library_is_no_user_code_if_a_link_leads_to_it(tmp_path: Path) -> None:
    (link := tmp_path / "link").symlink_to(sys.base_prefix)
    environment = {**os.environ, "PYTHONHOME": str(link)}
    subprocess.run([sys.executable, "-c", BLAMES_FOR_BAD_JSON], env=environment, check=True)
