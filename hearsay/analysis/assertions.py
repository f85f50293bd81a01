"""Find out which of a system's own assertions came true in a run.  The journal has violations."""

from __future__ import annotations

from hearsay.base.files import open_input, wrap_os_errors
from hearsay.histories.cluster.assertions import parse_assertion
from hearsay.histories.text.formatting import format_count
from hearsay.store.store import RunDirectory


def read_assertions(run: RunDirectory) -> tuple[dict[str, bool], list[str]]:
    """Return ``Impact.assertions``, and a warning if lines are malformed.

    A torn last line is ignored: a kill may leave one.

    Raises:
        EnvironmentFailure: A file cannot be read.
    """
    came_true: dict[str, bool] = {}
    problems: list[str] = []
    for path in run.assertions():
        with wrap_os_errors(path), open_input(path) as file:
            for number, line in enumerate(file, start=1):
                try:
                    assertion = parse_assertion(line)
                except ValueError as error:
                    if line.endswith(b"\n"):
                        problems.append(f"{path}:{number} ({error})")
                    continue
                if assertion and assertion.must_hit:
                    name = f"{assertion.display_type} {assertion.message!r}"
                    came_true[name] = came_true.get(name) or assertion.is_true

    if not problems:
        return came_true, []
    count = format_count(len(problems), "malformed line")
    return came_true, [f"ignored {count} of assertions, first {problems[0]}"]
