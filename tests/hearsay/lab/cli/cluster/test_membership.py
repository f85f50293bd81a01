"""``hearsay cluster up`` with a node that is added and made leader, and another that is removed."""

from __future__ import annotations

import json
import signal
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx
import pytest

from hearsay.lab.cli.cluster import membership
from tests.hearsay.cli.hearsay import command, hearsay_here
from tests.processes import ROOT, TIMEOUT_S, eventually

pytestmark = pytest.mark.live


@contextmanager
def running(*arguments: str | Path) -> Iterator[subprocess.Popen[str]]:
    """Run the command, and end it with Ctrl-C."""
    process = subprocess.Popen(
        command(*arguments), cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    )
    try:
        yield process
        process.send_signal(signal.SIGINT)
        assert process.wait(TIMEOUT_S) == 0
    finally:
        if process.poll() is None:
            process.kill()
        process.communicate()


def line_with(word: str, process: subprocess.Popen[str]) -> str:
    assert process.stdout is not None
    for line in process.stdout:
        if word in line:
            return line
    pytest.fail(f"{word!r} was never said: {process.stderr and process.stderr.read()}")


def with_certificates(data: Path) -> httpx.Client:
    """Return an HTTP client, with the certificates of the cluster in ``data`` if it has any."""
    certificates = data / "certificates"
    if not certificates.exists():
        return httpx.Client(timeout=TIMEOUT_S)
    context = ssl.create_default_context(cafile=certificates / "ca.pem")
    context.load_cert_chain(certificates / "_clients.pem", certificates / "_clients.key")
    return httpx.Client(verify=context, timeout=TIMEOUT_S)


@pytest.mark.deep
@pytest.mark.parametrize("tls", [False, True], ids=["in the clear", "TLS"])
def test_a_node_is_added_leads_and_another_is_removed(tmp_path: Path, tls: bool) -> None:
    where, elsewhere = ("--data", tmp_path), tmp_path / "elsewhere"
    known = ("--configuration", tmp_path / "cluster-configuration.json")
    options = ("--nodes", "2", "--gateway-port", "0", *(("--tls",) if tls else ()))
    with running("cluster", "up", *options, *where) as up:
        page = line_with("n0", up).split()[2]
        gateway = line_with("gateway", up).split()[1]
        http = with_certificates(tmp_path)

        def put(entry: dict[str, int]) -> int:
            return http.post(f"{gateway}/put_all", json=[entry]).status_code

        assert put({"x": 1}) == 200
        with running("cluster", "add", "n2", *where) as added:
            own_page = line_with("/metrics", added).split()[1]
            assert line_with("is a voter now", added).startswith("n2")
            for arguments, code, said in (
                (("transfer", "n2"), 0, "leadership was handed over"),
                (("transfer", "n2"), 2, "n2 already leads"),
                (("remove", "n9"), 2, "n9 is not a member"),
            ):
                done = hearsay_here("cluster", *arguments, *where)
                assert done.returncode == code, done
                assert said in done.stdout + done.stderr
            assert put({"x": 2}) == 200
            status = hearsay_here("cluster", "status", *where, "--json")
            assert json.loads(status.stdout)["nodes"]["n2"]["role"] == "leader"
            assert 'gossip_age_seconds{peer="n2"}' in http.get(page).text
            assert 'gossip_age_seconds{peer="n0"}' in http.get(own_page).text
            # Only the leader can answer this read, and n2 is not in the gateway's configuration.
            eventually(lambda: http.get(f"{gateway}/kv/x").status_code == 200)
            assert http.get(f"{gateway}/status").json()["nodes"]["n2"]["role"] == "leader"

            done = hearsay_here("cluster", "remove", "n0", *where)
            assert done.returncode == 0, done
            assert "follower, left" in hearsay_here("cluster", "status", *where).stdout
            eventually(lambda: 'peer="n0"' not in http.get(own_page).text)
            assert put({"x": 3}) == 200
        with running("cluster", "add", "n2", *where) as again:
            assert line_with("is a voter now", again).startswith("n2")
            wiped = hearsay_here("cluster", "add", "n1", "--data", elsewhere, *known)
            assert wiped.returncode == 2, wiped
            assert "n1 is a member, but its data are lost" in wiped.stderr
            done = hearsay_here("cluster", "remove", "n2", *where)
            assert done.returncode == 0, done
        assert put({"x": 4}) == 200
        http.close()


def test_a_cluster_that_is_not_there_is_bad_input_or_the_environments_fault(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(membership, "ASK_TIMEOUT_S", 0.5)
    done = hearsay_here("cluster", "remove", "n0", "--data", tmp_path)
    assert done.returncode == 2, done
    assert "start one: hearsay cluster up" in done.stderr
    (tmp_path / "cluster-configuration.json").write_text(
        '{"cluster": "gone", "nodes": {"n0": {"address": "127.0.0.1:1"}}}'
    )
    done = hearsay_here("cluster", "add", "../n1", "--data", tmp_path)
    assert done.returncode == 2, done
    assert "a name can only have letters" in done.stderr
    assert not (tmp_path.parent / "n1").exists()
    done = hearsay_here("cluster", "transfer", "--data", tmp_path)
    assert done.returncode == 4, done
    assert "no leader of gone was found in time" in done.stderr
