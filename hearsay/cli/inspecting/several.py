"""Check several files or runs in turn, and count their verdicts."""

from __future__ import annotations

import io
import json
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import nullcontext, redirect_stdout
from typing import Final

from hearsay.base.errors import BadInput
from hearsay.base.exit_codes import ExitCode, worst
from hearsay.cli.failures import explain_failure
from hearsay.cli.terminal import print_error, print_json, print_text
from hearsay.histories.quantities import format_count
from hearsay.runs.pipes import STANDARD_INPUT, name_of_file
from hearsay.runs.target import STANDARD_INPUTS

_WORDS: Final = {
    ExitCode.VALID: "valid",
    ExitCode.INVALID: "invalid",
    ExitCode.INCONCLUSIVE: "inconclusive",
    ExitCode.BAD_INPUT: "not checked",
    ExitCode.ENVIRONMENT: "not checked",
}


def check_several(
    targets: Sequence[str], check: Callable[[str, str], ExitCode], *, as_json: bool
) -> ExitCode:
    """Call ``check`` with each target and the label for its output; return the worst exit code.

    With ``as_json``, print one array.  It has for each target the object that ``check`` printed, or
    an "error"; and also its "target" and "exit_code".
    """
    if sum(target in STANDARD_INPUTS for target in targets) > 1:
        raise BadInput("standard input can be read only once; give '-' once")
    codes, results, errors = list[ExitCode](), list[object](), set[str]()
    for target in targets:
        name = name_of_file(STANDARD_INPUT) if target in STANDARD_INPUTS else target
        printed = io.StringIO()
        try:
            with redirect_stdout(printed) if as_json else nullcontext():
                code = check(target, f"{name}: ")
            text = printed.getvalue()  # A user's model may have printed before the object.
            result = json.loads(text[text.rfind("\n{") + 1 :]) if as_json else {}
        except Exception as error:  # noqa: BLE001  It gets its exit code; the others are checked.
            line, code = explain_failure(error)
            problem = line.removeprefix(f"{name}: ")
            said = "the same error" if problem in errors and problem.startswith("--") else problem
            print_error(f"hearsay: {name}: {said}")
            errors.add(problem)
            result = {"error": problem}
        codes.append(code)
        results.append({"target": target, "exit_code": code, **result})
    if as_json:
        print_json(json.dumps(results, indent=2, ensure_ascii=False))
    else:
        counts = Counter(_WORDS[code] for code in sorted(codes, key=list(_WORDS).index))
        tally = ", ".join(f"{count:,} {word}" for word, count in counts.items())
        print_text(f"\n{format_count(len(codes), 'history')}: {tally}")
    return worst(codes)
