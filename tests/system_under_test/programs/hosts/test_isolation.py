"""A function that is called in namespaces of its own behaves like any other, and leaves nothing."""

from __future__ import annotations

import gc
import os
import select
import signal
import socket
import subprocess
import sys
import threading
import weakref
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.histories.errors import UnwritableHistory
from hearsay.system_under_test.programs.hosts.isolation import (
    Notify,
    call_in_namespaces,
    is_isolated,
)
from hearsay.system_under_test.programs.processes import tree
from tests.processes import ROOT, TIMEOUT_S, eventually, python, wait_until_dead


def processes() -> set[int]:
    return {int(path.name) for path in Path("/proc").glob("[0-9]*")}


def wait_forever(notify: Notify) -> None:
    notify("waiting")
    eventually(lambda: bool(select.select([], [], [], 0.01)[0]))


def test_worker_sees_only_its_own_processes_and_no_network() -> None:
    def look(_: Notify) -> object:
        return processes(), [name for _, name in socket.if_nameindex()].count("eth0"), os.getuid()

    assert call_in_namespaces(look) == ({1, 2}, 0, os.getuid())


def test_events_and_answer_reach_a_caller_in_any_thread() -> None:
    heard: list[int] = []
    unpicklable = threading.Lock()

    def count(notify: Notify) -> str:
        with unpicklable:
            notify(1)
            notify(2)
        return "done"

    with ThreadPoolExecutor() as pool:
        assert pool.submit(call_in_namespaces, count, heard.append).result() == "done"
    assert heard == [1, 2]


@pytest.mark.deep
@pytest.mark.parametrize(
    "error", [BadInput("no"), UnwritableHistory("journal", "full"), OSError(28, "full", "file")]
)
def test_error_arrives_as_it_was_raised(error: Exception) -> None:
    def fail(_: Notify) -> None:
        raise error

    with pytest.raises(type(error)) as raised:
        call_in_namespaces(fail)
    assert str(raised.value) == str(error)


@pytest.mark.deep
def test_error_that_cannot_be_pickled_arrives_with_its_traceback() -> None:
    class Local(Exception): ...

    def fail(_: Notify) -> None:
        raise Local("oh")

    with pytest.raises(RuntimeError, match=r"(?s)Local: oh.*in fail"):
        call_in_namespaces(fail)


@pytest.mark.deep
def test_death_of_the_worker_is_trouble_of_the_environment() -> None:
    with pytest.raises(EnvironmentFailure, match="killed by SIGKILL"):
        call_in_namespaces(lambda _: os.kill(os.getpid(), signal.SIGKILL))
    with pytest.raises(EnvironmentFailure, match="exit code 0"):
        call_in_namespaces(lambda _: os._exit(0))


@pytest.mark.deep
def test_ctrl_c_reaches_the_worker_instead_of_the_caller() -> None:
    def outlive(notify: Notify) -> str:
        signal.signal(signal.SIGINT, signal.default_int_handler)
        with pytest.raises(KeyboardInterrupt):
            wait_forever(notify)
        return "interrupted"

    before = signal.getsignal(signal.SIGINT)
    assert (
        call_in_namespaces(outlive, lambda _: signal.raise_signal(signal.SIGINT)) == "interrupted"
    )
    assert signal.getsignal(signal.SIGINT) is before


@pytest.mark.deep
def test_orphans_are_reaped() -> None:
    def leave_orphan(_: Notify) -> None:
        subprocess.run(["/bin/sh", "-c", "true &"], check=True)
        eventually(lambda: processes() == {1, 2})

    call_in_namespaces(leave_orphan)


def test_caller_can_close_its_connections_and_give_up_meanwhile() -> None:
    near, far = socket.socketpair()

    def hang_up(_: object) -> None:
        near.close()
        far.settimeout(TIMEOUT_S)
        raise LookupError(far.recv(1))

    with near, far, pytest.raises(LookupError, match="b''"):
        call_in_namespaces(wait_forever, hang_up)


CALLER = """
import subprocess
from hearsay.system_under_test.programs.hosts.isolation import call_in_namespaces

def work(tell):
    with subprocess.Popen(["sleep", "600"], start_new_session=True):
        tell("started")

call_in_namespaces(work, lambda event: print(event, flush=True))
"""


@pytest.mark.deep
def test_nothing_outlives_a_killed_caller() -> None:
    command = [sys.executable, "-c", CALLER]
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE) as caller:
        try:
            assert caller.stdout is not None
            assert caller.stdout.readline() == b"started\n"
            family = tree.list_tree(caller.pid)
        finally:
            caller.kill()
    assert len(family) == 5
    wait_until_dead(*(process.pid for process in family))


WITH_GRPC = """
import grpc, pytest
from hearsay.system_under_test.programs.hosts.isolation import ThreadsInChild, call_in_namespaces

with grpc.insecure_channel("127.0.0.1:1"), pytest.raises(ThreadsInChild, match="close it"):
    call_in_namespaces(print)
"""


@pytest.mark.deep
def test_library_that_starts_threads_in_the_child_is_named() -> None:
    python("-c", WITH_GRPC, GRPC_ENABLE_FORK_SUPPORT="1")


def test_the_worker_finalizes_none_of_the_callers_garbage() -> None:
    finalized: list[bool] = []

    def collect(_: object) -> list[bool]:
        gc.collect()
        return finalized

    cycle: set[object] = set()
    cycle.add(cycle.clear)
    weakref.finalize(cycle, lambda: finalized.append(is_isolated()))
    del cycle
    assert True not in call_in_namespaces(collect)
