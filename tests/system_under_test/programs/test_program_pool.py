"""Programs outlive their clients, and no call gets another call's answer."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from hearsay import Failed, Indeterminate, Node, Ok, ProgramClient, Read
from hearsay.histories.calls.call import Code
from hearsay.system_under_test.programs import program_health
from hearsay.system_under_test.programs.client_lines import READY_LINE
from hearsay.system_under_test.programs.program_health import ProgramTimeouts
from hearsay.system_under_test.programs.program_pool import ProgramPool
from tests.processes import TIMEOUT_S, wait_until_dead

READ = Read("x")
PRELUDE = f"""
ok() {{ echo "${{1%%,*}},\\"type\\":\\"ok\\",\\"values\\":[$2]}}"; }}
echo $$ >> starts; echo '{READY_LINE}'
"""
"""``ok CALL VALUE`` answers a call."""
SERVE = 'while read a; do ok "$a" $$; done'


class Programs:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.pool = ProgramPool(ProgramTimeouts.of(TIMEOUT_S))

    def client(self, script: str, process: int = 0, *, shared: bool = False) -> ProgramClient:
        node = Node(
            name="n0",
            ports={},
            directory=self.folder / "n0",
            process=process,
            system_directory=self.folder,
            programs=self.pool,
        )
        return ProgramClient(node, ["sh", "-c", PRELUDE + script], shared=shared)

    async def time_out(self, script: str) -> None:
        """Let a client send a call, and give it up."""
        client = self.client(script)
        await client.start()
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0):
                await client.call(READ)
        await client.close()

    def pids(self) -> list[int]:
        return list(map(int, (self.folder / "starts").read_text().split()))


@pytest.fixture
async def programs(tmp_path: Path) -> AsyncIterator[Programs]:
    programs = Programs(tmp_path)
    yield programs
    await programs.pool.close()
    wait_until_dead(*programs.pids())


async def test_the_next_client_takes_over_after_an_unknown_outcome(programs: Programs) -> None:
    script = f"""read a; echo '{{"id":1,"type":"info","reason":"lost"}}'; {SERVE}"""
    first = programs.client(script)
    assert await first.call(READ) == Indeterminate("lost")
    await first.close()
    assert await programs.client(script).call(READ) == Ok(*programs.pids())


async def test_a_busy_program_gets_no_call_and_its_late_answer_is_dropped(
    programs: Programs,
) -> None:
    script = 'read a; until [ -e go ]; do :; done; ok "$a" 1; read a; ok "$a" "$a"; cat'
    await programs.time_out(script)
    waiting = programs.client(script)
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0):
            await waiting.call(Read("never sent"))
    await waiting.close()
    (programs.folder / "go").touch()
    outcome = await programs.client(script).call(Read("next"))
    assert isinstance(outcome, Ok)
    assert "next" in str(outcome.values)
    assert len(programs.pids()) == 1


async def test_a_program_that_never_answers_again_is_replaced(
    programs: Programs, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(program_health, "LATE_ANSWER_WAIT_NS", 0)
    script = 'read a; ok "$a" $$; cat > /dev/null'
    first = programs.client(script)
    await first.call(READ)
    await first.close()
    await programs.time_out(script)
    outcome = await programs.client(script).call(READ)
    old, new = programs.pids()
    assert outcome == Ok(new)
    await asyncio.to_thread(wait_until_dead, old)


async def test_clients_never_queue_behind_a_plain_program(programs: Programs) -> None:
    outcomes = await asyncio.gather(*(programs.client(SERVE).call(READ) for _ in range(2)))
    assert set(outcomes) == set(map(Ok, programs.pids()))
    assert len(programs.pids()) == 2


async def test_a_shared_program_learns_the_client_and_answers_in_any_order(
    programs: Programs,
) -> None:
    script = 'read a; read b; for c in $b $a; do n=${c#*client??}; ok "$c" ${n%%,*}; done; cat'
    calls = (programs.client(script, process, shared=True).call(READ) for process in (7, 8))
    assert await asyncio.gather(*calls) == [Ok(7), Ok(8)]
    assert len(programs.pids()) == 1


async def test_an_end_is_a_crash_once_and_fails_the_calls_that_were_not_sent(
    programs: Programs,
) -> None:
    starter, other = (programs.client("read a", shared=True) for _ in range(2))
    await starter.start()
    await other.start()
    sent, unsent = await starter.call(READ), await other.call(READ)
    assert (type(sent), getattr(sent, "code", None)) == (Indeterminate, Code.CLIENT_CRASHED)
    assert (type(unsent), getattr(unsent, "code", None)) == (Failed, Code.CLIENT_GONE)


async def test_programs_do_not_pile_up_if_each_client_has_another_command(
    programs: Programs,
) -> None:
    for process in range(2):
        client = programs.client(f"{SERVE} # {process}")
        await client.call(READ)
        await client.close()
    await asyncio.to_thread(wait_until_dead, programs.pids()[0])
