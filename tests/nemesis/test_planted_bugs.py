"""No excuse and no leaking fault keeps a campaign green if the store has a bug."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.commands import hearsay
from tests.processes import ROOT
from tests.skips import require_supervisor
from tests.tiers import full_after

pytestmark = [pytest.mark.live, pytest.mark.deep]

CAMPAIGN = """
budget = {groups = 0, reruns = 0}
[[matrix]]
world = "live"
system = "system.py"
schedule = "faults.toml"
time = 6
rate = 50
seeds = "1"
"""
CLOCK_GOES_BACK = """
libc = ctypes.CDLL(None)
def sleep_often():
    while True:
        libc.usleep(100)
def watch():
    latest = 0
    while not time.sleep(0.02):
        if time.time() < latest and HAS_BUG:
            os.abort()
        latest = time.time()
threading.Thread(target=watch).start()
"""
RESTARTING_SIGNALS = """
signal.signal(signal.SIGALRM, lambda *_: None)
signal.siginterrupt(signal.SIGALRM, False)
(sleeper := threading.Thread(target=sleep_often)).start()
def interrupt():
    while not select.select([], [], [], 0.002)[0]:
        signal.pthread_kill(sleeper.ident, signal.SIGALRM)
threading.Thread(target=interrupt).start()
"""
WRITE_FAILS = """
def put(*arguments, put=Store.put):
    try:
        put(*arguments)
    except OSError:
        ctypes.string_at(0) if HAS_BUG else os._exit(1)
Store.put = put
if (log := Path("store.log")).exists():  # A full disk may have taken a part of the last line.
    os.truncate(log, log.read_bytes().rfind(b"\\n") + 1)
"""
LOG_IS_DAMAGED = """
if Path("store.log").exists() and b"\\0" in Path("store.log").read_bytes():
    ctypes.string_at(0) if HAS_BUG else os._exit(1)
"""
# n1 only sends heartbeats, each on a connection that it closes at once.
HEARTBEATS_STOP = """
host, port = (sys.argv.pop()).split(":")
beats = []
def answer(store, request, answer=Store.answer):
    if request["key"] == "heartbeat":
        beats.append(time.monotonic())
    elif HAS_BUG and beats and time.monotonic() - beats[-1] > 1:
        os.abort()
    return answer(store, request)
Store.answer = answer
def beat():
    kept = None
    while not time.sleep(0.02):
        with contextlib.suppress(OSError):
            kept = kept or socket.create_connection((host, port))
            with socket.create_connection((host, port)) as connection:
                connection.send(b'{"f": "get", "key": "heartbeat"}\\n')
if Path.cwd().name == "n1":
    threading.Thread(target=beat).start()
"""
WITH_A_PEER = """
from hearsay import Clients
class Pair(Store):
    defaults = Defaults(nodes=2)
    roles = {"store": 1, "peer": 1}
    clients = Clients(roles=("store",))
    def command(self, node):
        return [*super().command(node), node.address_of("n0")]
system = Pair()
"""
WITH_A_LOG = """
from hearsay import Files
Store.files = Files(targets=("store.log",))
"""


def fault(kind: str, at_s: float, lasts_s: float, rest: str = 'target = "all"') -> str:
    return f'[[fault]]\nkind = "{kind}"\nat = "{at_s} s"\nlasts = "{lasts_s} s"\n{rest}\n'


BUMP = fault("clock:bump", 3.5, 1, 'target = "all"\noffset = "-2 s"')
DRIFT = fault("clock:drift", 1, 1, 'target = "all"\nppm = -4000')
CUT_BACK = fault("partition:one-way", 1, 3, 'source = ["n0"]\ndest = ["n1"]')
CASES = {
    "ended drift": (CLOCK_GOES_BACK, "", DRIFT + BUMP),
    "restarted calls": (CLOCK_GOES_BACK + RESTARTING_SIGNALS, "", BUMP),
    "full disk": (WRITE_FAILS, "", fault("disk:full", 2, 1)),
    "damage": (LOG_IS_DAMAGED, WITH_A_LOG, fault("damage:zero-block", 2, 1, 'target = ["n0"]')),
    "cut": (HEARTBEATS_STOP, WITH_A_PEER, fault("partition:isolate", 1, 3, 'target = ["n1"]')),
    "overlap": (
        HEARTBEATS_STOP,
        WITH_A_PEER.replace('node.address_of("n0")', "*node.peers.values()"),
        CUT_BACK + fault("connections:refuse", 1.2, 2.5, 'target = ["n1"]'),
    ),
}


@pytest.mark.parametrize("has_bug", [True, False])
@pytest.mark.parametrize("case", full_after(1, CASES))
def test_a_campaign_fails_just_if_the_store_has_the_bug(
    tmp_path: Path, case: str, *, has_bug: bool
) -> None:
    require_supervisor()
    in_server, in_system, faults = CASES[case]
    store = ROOT / "docs" / "store"
    imports = "import contextlib, ctypes, os, select, signal, socket, sys, threading, time"
    server = (store / "server.py").read_text().replace('open("a")', 'open("a", buffering=1)')
    planted = f"{imports}\nHAS_BUG = {has_bug}\n{in_server}\nasyncio.run("
    (tmp_path / "server.py").write_text(server.replace("asyncio.run(", planted))
    (tmp_path / "system.py").write_text((store / "system.py").read_text() + in_system)
    (tmp_path / "faults.toml").write_text(faults)
    (tmp_path / "campaign.toml").write_text(CAMPAIGN)
    done = hearsay("campaign", "campaign.toml", "--jobs", "1", cwd=tmp_path)
    assert done.returncode == int(has_bug), done.stdout + done.stderr
    assert ("SIGABRT" in done.stdout or "SIGSEGV" in done.stdout) == has_bug, done.stdout
