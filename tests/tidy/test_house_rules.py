"""House rules that no off-the-shelf linter checks, after TigerBeetle's tidy test."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import pytest
import typer

from hearsay.cli.main import app
from hearsay.workloads.catalogue import WORKLOADS, options
from tests.tidy.committed import unwanted
from tests.tidy.source_tree import nodes, parsed, python_files, relative

FILE_LINES_MAX = 600
FUNCTION_LINES_MAX = 70
BANNED_CALLS = {
    "time.sleep": "advance the virtual clock, or wait on an event",
    "asyncio.sleep": "wait on an event, or on a clock's wake_at",
    "time.time": "take a Clock",
    "time.monotonic": "take a Clock",
    "time.monotonic_ns": "take a Clock",
    "time.perf_counter": "take a Clock",
    "datetime.now": "take a Clock",
    "datetime.datetime.now": "take a Clock",
    "random.random": "take a random.Random",
    "random.choice": "take a random.Random",
    "random.randint": "take a random.Random",
    "random.shuffle": "take a random.Random",
    "random.seed": "take a random.Random",
    "uuid.uuid4": "derive the identifier from the seed",
    "hash": "hash() of a str differs between processes; use hashlib",
    "eval": "histories are data",
    "exec": "histories are data",
    "pickle.loads": "histories are data",
}
# The allowed exceptions: file and call, with the reason.
EXEMPT = {
    ("system_under_test/gossip_raft/runtime/clock.py", "time.monotonic_ns"): "it is the clock",
    ("benchmarks/measure.py", "time.monotonic_ns"): "it measures",
    ("benchmarks/compaction.py", "time.perf_counter"): "it measures",
    ("system_under_test/gossip_raft/runtime/clock.py", "time.time"): "numbers a rebuilt node",
    ("hearsay/wall_clock.py", "time.monotonic_ns"): "it is the harness's clock",
    ("hearsay/wall_clock.py", "datetime.now"): "names run directories",
    ("hearsay/wall_clock.py", "asyncio.sleep"): "it is the harness's clock",
}
# Files in these folders are self-contained, like a user's, so they may repeat class names.
MAY_REPEAT_NAMES = ("tests/", "benchmarks/", "hearsay/systems/bundled/")
# Docstrings of functions, summaries of commands and the help of switches begin with one of these.
VERBS = frozenset(Path(__file__).with_name("verbs.txt").read_text(encoding="utf-8").split())
# An option's help that begins with one of these words is a sentence fragment.
LEANING = frozenset(
    {
        *("as", "at", "by", "for", "from", "in", "of", "on", "than", "to", "until", "with"),
        *("her", "his", "it", "its", "one", "our", "that", "their", "them", "they", "your"),
        *("how", "what", "when", "where", "whether", "which", "who", "whom", "whose"),
        *("also", "and", "anywhere", "if", "likewise", "only", "or", "so", "such", "then", "there"),
    }
)
# No docstring begins with one of these, nor does an entry under "Args:" or "Attributes:".
FRAGMENT = re.compile(
    r"(?:\A|^ +\w+(?:, \w+)*: )"
    r"(By|For|From|How|Of|Per|What|When|Where|Whether|Which|Who|Whom|Whose|Why|With)\b",
    re.MULTILINE,
)


def _dotted(node: ast.expr) -> str:
    match node:
        case ast.Name(id=name):
            return name
        case ast.Attribute(value=value, attr=attr):
            return f"{_dotted(value)}.{attr}"
        case _:
            return "?"


def _length(node: ast.FunctionDef | ast.AsyncFunctionDef) -> int:
    assert node.end_lineno is not None
    return node.end_lineno - node.lineno + 1


def _problems(name: str, text: str, found: Iterable[ast.AST]) -> Iterator[str]:
    if (lines := text.count("\n")) > FILE_LINES_MAX:
        yield f"{name}: {lines} lines, more than {FILE_LINES_MAX}"
    for node in found:
        match node:
            case ast.FunctionDef() | ast.AsyncFunctionDef() if _length(node) > FUNCTION_LINES_MAX:
                yield f"{name}:{node.lineno}: {node.name} has {_length(node)} lines"
            case ast.Call(func=func):
                called = _dotted(func)
                if called in BANNED_CALLS and (name, called) not in EXEMPT:
                    yield f"{name}:{node.lineno}: {called}: {BANNED_CALLS[called]}"
            case ast.ExceptHandler(type=None):
                yield f"{name}:{node.lineno}: bare except"
            case _:
                pass


def _begins_with_a_verb(text: str) -> bool:
    """Return whether ``text`` begins with a capitalized verb; "Number of nodes" does not."""
    first, second = (*text.split()[:2], "", "")[:2]
    return first.istitle() and first.rstrip(",.").lower() in VERBS and second != "of"


def _bad_docstrings(name: str, found: Iterable[ast.AST]) -> Iterator[str]:
    for node in found:
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            said = ast.get_docstring(node)
            if said is not None and not _begins_with_a_verb(said):
                yield (
                    f"{name}:{node.lineno}: {node.name}: begin the docstring with a verb"
                    ' ("Return ..."), or add the verb to tests/tidy/verbs.txt'
                )


def _fragmentary_docstrings(name: str, found: Iterable[ast.AST]) -> Iterator[str]:
    """Yield a complaint for each docstring that begins with a word such as "What" or "Of".

    The items in sections such as "Args:" are checked in the same way.
    """
    for node in found:
        match node:
            case ast.Expr(value=ast.Constant(value=str(said))):
                for word in FRAGMENT.findall(said):
                    yield f"{name}:{node.lineno}: {word}: name the thing first (The number of ...)"
            case _:
                pass


def _bad_help(command: Any, *path: str) -> Iterator[str]:
    """Yield what is wrong with the help pages of a command and of the commands below it."""
    called = " ".join((*path, command.name))
    if not _begins_with_a_verb(command.help or ""):
        yield f"{called}: begin its summary with a verb"
    for option in command.params:
        said = option.help or ""
        if (problem := _fragment(said)) is not None:
            yield f"{called} {option.opts[0]}: {problem}: {said!r}"
        elif not said[0].isupper() or said[-1] not in ".]":
            yield f"{called} {option.opts[0]}: write its help as a sentence: {said!r}"
        elif getattr(option, "is_flag", False) and not _begins_with_a_verb(said):
            yield f"{called} {option.opts[0]}: begin the help of a switch with a verb: {said!r}"
    for below in getattr(command, "commands", {}).values():
        yield from _bad_help(below, *path, command.name)


def _fragment(said: str) -> str | None:
    """Return why the help of an option cannot be understood by itself; ``None`` if it can."""
    words = said.split()
    if len(words) < 2:
        return "say in at least two words what the value means"
    if words[0].strip(",.:;").lower() in LEANING:
        return f"name what the value is, instead of beginning with {words[0]!r}"
    return None


def test_house_rules_hold() -> None:
    found = [
        problem
        for path in python_files()
        for problem in _problems(relative(path), path.read_text(encoding="utf-8"), nodes(path))
    ]
    assert found == []


def test_different_classes_have_different_names() -> None:
    defined: dict[tuple[bool, str], list[str]] = {}
    for path in python_files():
        file = relative(path)
        if not file.startswith(MAY_REPEAT_NAMES):
            for node in parsed(path).body:
                if isinstance(node, ast.ClassDef) and not node.name.startswith("_"):
                    # The built-in cluster knows nothing of the harness, so it has its own Append
                    # and Node.
                    defined.setdefault(("/gossip_raft/" in file, node.name), []).append(file)
    assert {name: files for (_, name), files in defined.items() if len(files) > 1} == {}


def test_a_planted_problem_is_seen() -> None:
    text = "import time\ntime.sleep(1)\ntry:\n    hash('x')\nexcept:\n    pass\n"
    found = sorted(_problems("planted.py", text, ast.walk(ast.parse(text))))
    assert [problem.split(": ", 1)[0] for problem in found] == [
        "planted.py:2",
        "planted.py:4",
        "planted.py:5",
    ]


def test_docstrings_of_functions_begin_with_a_verb() -> None:
    assert sorted(VERBS) == Path(__file__).with_name("verbs.txt").read_text().split()
    found = [p for path in python_files() for p in _bad_docstrings(relative(path), nodes(path))]
    assert found == []


@pytest.mark.parametrize(
    ("docstring", "is_good"),
    [
        ("Return the sum.", True),
        ("Return, by name, all checks.", True),
        ("returns the sum.", False),
        ("The sum of both.", False),
        ("Of both, the sum.", False),
        ("Number of nodes.", False),
        ("", False),
    ],
)
def test_a_planted_docstring_is_seen(docstring: str, is_good: bool) -> None:
    tree = ast.parse(f"class C:\n    async def f(self):\n        {docstring!r}")
    assert [problem[:15] for problem in _bad_docstrings("planted.py", ast.walk(tree))] == (
        [] if is_good else ["planted.py:2: f"]
    )


def test_docstrings_name_their_subject_first() -> None:
    assert [
        problem
        for path in python_files()
        for problem in _fragmentary_docstrings(relative(path), nodes(path))
    ] == []


def test_a_planted_docstring_without_a_subject_is_seen(tmp_path: Path) -> None:
    planted = tmp_path / "planted.py"
    planted.write_text(
        '"What nodes do."\n'
        "class C:\n"
        '    """Formats of a run.\n\n    Attributes:\n        a, b: Whether it ended.\n    """\n'
        "    wait = 1\n"
        '    "How long to wait."\n'
    )
    found = _fragmentary_docstrings("", nodes(planted))
    assert [problem.split(": ")[1] for problem in found] == ["What", "Whether", "How"]


def test_help_is_never_a_fragment() -> None:
    assert list(_bad_help(typer.main.get_command(app))) == []
    for workload in WORKLOADS:
        for option in options(workload):
            problem = _fragment(option.meaning)
            assert problem is None, f"{workload}: {option.name}: {problem}: {option.meaning!r}"
            # These texts are shown as table cells, so they have no capital and no full stop.
            assert option.meaning[0].islower(), f"{workload}: {option.name}: {option.meaning!r}"
            assert not option.meaning.endswith("."), f"{workload}: {option.name}"


@pytest.mark.parametrize(
    ("said", "is_good"),
    [
        ("Number of nodes.", True),
        ("Show at most this many operations.", True),
        ("Of a live run: the closest simulated one.", False),
        ("So many at most.", False),
        ("Its name.", False),
        ("What to ask.", False),
        ("Only: ok, fail or info.", False),
        ("Nodes.", False),
        ("number of nodes", False),
        ("", False),
    ],
)
def test_a_planted_fragment_is_seen(said: str, is_good: bool) -> None:
    planted = typer.Typer(add_completion=False)

    @planted.command(name="run")
    def run(nodes: int = typer.Option(3, help=said)) -> None:
        """Run a cluster."""

    found = list(_bad_help(typer.main.get_command(planted)))
    assert [problem.partition(":")[0] for problem in found] == ([] if is_good else ["run --nodes"])


def test_a_committed_run_store_would_be_seen() -> None:
    assert unwanted(["README.md", "runs/latest/run.json", "a/b.pyc"]) == [
        "runs/latest/run.json",
        "a/b.pyc",
    ]
