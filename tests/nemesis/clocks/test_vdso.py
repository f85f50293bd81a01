"""The stub is made from its source, and fits the vDSOs of other kernels or is refused."""

from __future__ import annotations

import struct
import subprocess
from pathlib import Path

import pytest

from hearsay.nemesis.clocks import leased_time
from hearsay.nemesis.clocks.vdso import CLOCKS, STUB, UnknownLayout, plan_patch
from hearsay.nemesis.supervisor.elf import sections
from tests.skips import needs_x86_64, require_program

ORIGINS = [0] * len(CLOCKS)
CODE_AT = 0x400
ENDBR64 = bytes.fromhex("f30f1efa")
BODY, JUMP, SHORT_JUMP = b"\x55" * 12, b"\xe9\0\0\0\0", b"\xeb\x40"


def image(code: bytes, gap: bytes = b"\xcc", *, loaded: int = 0x800, time: str = "time") -> bytes:
    """Return a vDSO of one page, whose functions consist of ``code`` and lie 16 bytes apart."""
    functions = [f"__vdso_{name}".encode() for name in ("clock_gettime", "gettimeofday", time)]
    names = b"\0".join((b".dynsym", b".dynstr", *functions, b""))
    symbols = [(names.index(name), CODE_AT + 16 * n, len(code)) for n, name in enumerate(functions)]
    parts = {
        0: b"\x7fELF\x02\x01".ljust(32) + struct.pack("<QQ6x5H", 0x40, 0xF80, 56, 1, 64, 2, 1),
        0x40: struct.pack("<I4xQ16xQ", 1, 0, loaded),
        0x100: b"".join(struct.pack("<I4xQQ", *symbol) for symbol in symbols),
        0x200: names,
        CODE_AT: code.ljust(16, gap) * 3,
        0xF80: struct.pack("<II16xQQ", 0, 11, 0x100, 72),  # These headers leave no padding at all.
        0xFC0: struct.pack("<II16xQQ", names.index(b".dynstr"), 3, 0x200, len(names)),
    }
    page = bytearray(0x1000)
    for at, data in parts.items():
        page[at : at + len(data)] = data
    return bytes(page)


@needs_x86_64
def test_stub_is_made_from_its_source(tmp_path: Path) -> None:
    require_program("as")
    source = Path(leased_time.__file__).with_name("vdso.s")
    subprocess.run(["as", "-o", tmp_path / "stub.o", source], check=True)
    made = (tmp_path / "stub.o").read_bytes()
    _, start, end = sections(made)[b".text"]
    assert made[start:end] == STUB, f"the source gives {made[start:end].hex()}"


@pytest.mark.parametrize("prefix", [b"", ENDBR64])
@pytest.mark.parametrize("code", [BODY, JUMP, SHORT_JUMP])
def test_each_function_jumps_to_its_entry_in_the_stub(prefix: bytes, code: bytes) -> None:
    stub, *jumps = plan_patch(image(prefix + code), ORIGINS)
    assert 0x800 <= stub.offset <= 0x1000 - len(stub.data)
    assert len(jumps) == 3
    for number, (at, jump) in enumerate(jumps):
        assert at == CODE_AT + 16 * number + len(prefix)
        assert at + 5 + struct.unpack("<xi", jump)[0] == stub.offset + 16 * number


@pytest.mark.parametrize(
    ("unfit", "why"),
    [
        (image(BODY, loaded=0xF00), "no room for .* more bytes"),
        (image(SHORT_JUMP, b"\x55"), "no room for a jump in clock_gettime"),
        (image(BODY, time="getcpu"), "no function time"),
    ],
    ids=["full", "crowded", "incomplete"],
)
def test_unfit_vdso_is_refused_by_what_it_lacks(unfit: bytes, why: str) -> None:
    with pytest.raises(UnknownLayout, match=why):
        plan_patch(unfit, ORIGINS)
