"""List the small mistakes that can be made in a file, and make one in the running process.

A mistake is made by replacing the code of a function that is already loaded.  So it takes no time,
and no file changes.  Code that runs at import, such as a table, and JIT functions are left out.
"""

from __future__ import annotations

import ast
import copy
import gc
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from types import CodeType, FunctionType
from typing import Final, TypeAlias

_Function: TypeAlias = ast.FunctionDef | ast.AsyncFunctionDef

_CONFUSED_OPERATORS: Final[dict[type[ast.AST], type[ast.AST]]] = {
    ast.Lt: ast.LtE,
    ast.LtE: ast.Lt,
    ast.Gt: ast.GtE,
    ast.GtE: ast.Gt,
    ast.Eq: ast.NotEq,
    ast.NotEq: ast.Eq,
    ast.Is: ast.IsNot,
    ast.IsNot: ast.Is,
    ast.In: ast.NotIn,
    ast.NotIn: ast.In,
    ast.Add: ast.Sub,
    ast.Sub: ast.Add,
    ast.And: ast.Or,
    ast.Or: ast.And,
}
_CONFUSED_FUNCTIONS: Final = {"min": "max", "max": "min", "any": "all", "all": "any"}
_JIT_DECORATORS: Final = ("jit", "inner_jit")
_TEXT_MAX: Final = 90


@dataclass(frozen=True, slots=True, kw_only=True)
class Mutant:
    """One mistake.

    Attributes:
        lines: Those of the statement that has the mistake; a test must execute one of them.
        number: Its position among the mistakes of its file.
    """

    path: Path
    line: int
    lines: range
    number: int
    description: str


@dataclass(frozen=True, slots=True, kw_only=True)
class _Edit:
    function: _Function
    statement: ast.stmt
    old: ast.stmt | ast.expr
    new: ast.AST


def mutants_of(path: Path) -> list[Mutant]:
    """Return all mistakes that can be made in the functions of a file."""
    return [
        Mutant(
            path=path,
            line=edit.old.lineno,
            lines=_own_lines(edit.statement),
            number=number,
            description=f"{_text_of(edit.old)}  ->  {_text_of(edit.new)}",
        )
        for number, edit in enumerate(_edits(ast.parse(path.read_bytes())))
    ]


class LoadedFunctions:
    """The functions that this process has loaded so far."""

    def __init__(self) -> None:
        gc.unfreeze()  # Frozen objects are not listed.
        self._by_file: dict[str, list[FunctionType]] = defaultdict(list)
        for found in gc.get_objects():
            if type(found) is FunctionType:
                self._by_file[found.__code__.co_filename].append(found)
        gc.freeze()

    def mutate(self, mutant: Mutant) -> bool:
        """Make the mistake until this process ends; return False if that cannot be done."""
        tree = ast.parse(mutant.path.read_bytes())
        edit = list(_edits(tree))[mutant.number]
        first_line = min(node.lineno for node in (edit.function, *edit.function.decorator_list))
        _Replacement(edit).visit(edit.function)
        ast.fix_missing_locations(tree)

        is_made = False
        for file, functions in self._by_file.items():
            if not (file.endswith(mutant.path.name) and Path(file).resolve() == mutant.path):
                continue
            module = compile(tree, file, "exec", dont_inherit=True)
            codes = {_identity(code): code for code in _nested_codes(module)}
            for function in functions:
                code = codes.get(_identity(function.__code__))
                if code is not None and code.co_firstlineno == first_line:
                    function.__code__ = code
                    is_made = True
        return is_made


class _Replacement(ast.NodeTransformer):
    def __init__(self, edit: _Edit) -> None:
        self._edit = edit

    def visit(self, node: ast.AST) -> ast.AST:
        if node is self._edit.old:
            return ast.copy_location(self._edit.new, node)
        return self.generic_visit(node)


def _identity(code: CodeType) -> tuple[object, ...]:
    # A function can only take code that has the same free variables, such as that of ``super()``.
    return code.co_qualname, code.co_firstlineno, code.co_freevars


def _nested_codes(code: CodeType) -> Iterator[CodeType]:
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield constant
            yield from _nested_codes(constant)


def _edits(tree: ast.AST) -> Iterator[_Edit]:
    for function in _outermost_functions(tree):
        if any(ast.unparse(decorator) in _JIT_DECORATORS for decorator in function.decorator_list):
            continue
        for top in function.body:
            for statement, old in _parts(top, top):
                for new in _mistakes_in(old):
                    yield _Edit(function=function, statement=statement, old=old, new=new)


def _outermost_functions(node: ast.AST) -> Iterator[_Function]:
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.FunctionDef | ast.AsyncFunctionDef):
            yield child
        else:
            yield from _outermost_functions(child)


def _parts(node: ast.AST, statement: ast.stmt) -> Iterator[tuple[ast.stmt, ast.stmt | ast.expr]]:
    """Yield the statements and expressions in ``node``, each after the statement that holds it."""
    if isinstance(node, ast.Assert | ast.pattern):
        return  # No test can reach an assertion that fails, and a pattern allows few expressions.
    if isinstance(node, ast.Expr) and ast.unparse(node).startswith("assert_never("):
        return

    if isinstance(node, ast.stmt):
        statement = node
    if isinstance(node, ast.stmt | ast.expr):
        yield statement, node
    for child in ast.iter_child_nodes(node):
        yield from _parts(child, statement)


def _mistakes_in(node: ast.stmt | ast.expr) -> Iterator[ast.AST]:
    """Yield what a careless author could have written in place of ``node``."""
    yield from _confusions(node)
    yield from _omissions(node)


def _confusions(node: ast.stmt | ast.expr) -> Iterator[ast.AST]:
    match node:
        case ast.Compare(ops=operators):
            for index, operator in enumerate(operators):
                other = _CONFUSED_OPERATORS[type(operator)]()
                yield _changed(node, ops=[*operators[:index], other, *operators[index + 1 :]])
        case ast.BinOp(op=ast.Add() | ast.Sub()) | ast.BoolOp():
            yield _changed(node, op=_CONFUSED_OPERATORS[type(node.op)]())
        case ast.Constant(value=bool(value)):
            yield ast.Constant(not value)
        case ast.Constant(value=int(value)):
            yield ast.Constant(value + 1)
        case ast.Call(func=ast.Name(id=name)) if name in _CONFUSED_FUNCTIONS:
            yield _changed(node, func=ast.Name(_CONFUSED_FUNCTIONS[name], ast.Load()))
        case ast.Continue():
            yield ast.Break()
        case _:
            pass


def _omissions(node: ast.stmt | ast.expr) -> Iterator[ast.AST]:
    match node:
        case ast.BoolOp(values=operands):
            for index in range(len(operands)):
                others = [*operands[:index], *operands[index + 1 :]]
                yield others[0] if len(others) == 1 else _changed(node, values=others)
        case ast.UnaryOp(op=ast.Not(), operand=operand):
            yield operand
        case ast.If(test=test) | ast.IfExp(test=test):
            # The test is still evaluated, because it may assign a variable.
            yield _changed(node, test=ast.BoolOp(ast.And(), [test, ast.Constant(value=False)]))
        case ast.Expr(value=ast.Call()) | ast.AugAssign():
            yield ast.Pass()
        case _:
            pass


def _changed(node: ast.AST, **fields: object) -> ast.AST:
    changed = copy.copy(node)
    vars(changed).update(fields)
    return changed


def _own_lines(statement: ast.stmt) -> range:
    """Return the lines of ``statement``, without those of its body."""
    last = statement.end_lineno or statement.lineno
    if isinstance(statement, ast.If | ast.For | ast.While | ast.With):
        last = max(statement.lineno, statement.body[0].lineno - 1)
    return range(statement.lineno, last + 1)


def _text_of(node: ast.AST) -> str:
    text = ast.unparse(node).partition("\n")[0]
    return (
        text
        if len(text) <= _TEXT_MAX
        else f"{text[: _TEXT_MAX // 2]} ... {text[-_TEXT_MAX // 2 :]}"
    )
