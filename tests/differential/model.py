"""What the generator knows about the statement that it writes.

One text holds both dialects: `either` marks where they differ, and `Statement.of` separates them.
"""

import re
from dataclasses import dataclass, field
from enum import Enum

from dice import Dice

INNERMOST_DIFFERENCE = re.compile("⟦([^⟦⟧¦]*)¦([^⟦⟧¦]*)⟧")


def either(ours: str, duckdb: str) -> str:
    return f"⟦{ours}¦{duckdb}⟧"


def resolve(text: str, side: str) -> str:
    while "⟦" in text:
        text = INNERMOST_DIFFERENCE.sub(side, text)
    return re.sub(" +", " ", text).replace(" )", ")").replace("( ", "(").strip()


def in_duckdb(text: str) -> str:
    return resolve(text, r"\2")


class Type(Enum):
    INT = "int"
    """Too small to overflow."""
    FLOAT = "float"
    """Exact in any order of computation."""
    TEXT = "text"
    BOOL = "bool"
    TIME = "time"
    """An instant. DuckDB has it as a TIMESTAMP in UTC."""
    DECIMAL = "decimal"
    WILD = "wild"
    """Any float, also a huge or infinite one, or NaN."""
    LEVEL = "level"
    BIG = "big"
    ZONED = "zoned"
    """An instant in the statement's zone. DuckDB has it as a TIMESTAMPTZ, in a session of that zone."""
    LOCAL = "local"
    """A date and time without a zone."""
    DATE = "date"
    SPAN = "span"
    """A duration or an interval. DuckDB has it as a number of microseconds."""
    ROUNDED = "rounded"
    """A float whose last digits depend on the order of computation. It can be a result, but no operand or key."""


@dataclass(frozen=True)
class Column:
    sql: str
    type: Type


@dataclass(frozen=True)
class Clock:
    """A column `time` that alone puts the rows in order, since it is unique or since ties follow the order of arrival."""

    time: str
    arrival: str

    def order(self, direction: str = "") -> str:
        return f"{self.time} {direction}" + either("", f", {self.arrival} {direction}")


@dataclass(frozen=True)
class Source:
    """What follows FROM."""

    sql: str
    columns: list[Column]
    key: list[str] = field(default_factory=list)
    """Columns that together tell all rows apart, if any are known."""
    clock: Clock | None = None

    def of_type(self, type: Type) -> list[str]:
        return [column.sql for column in self.columns if column.type is type]


@dataclass(frozen=True)
class Query:
    """A SELECT whose columns are called c0, c1 and so on."""

    sql: str
    types: list[Type]
    key: list[int] = field(default_factory=list)
    sorted_by: list[int] = field(default_factory=list)
    """The columns whose sequence of values is defined."""


@dataclass
class Context:
    dice: Dice
    zone: str
    names: int = 0
    common_tables: list[str] = field(default_factory=list)

    def name(self, prefix: str) -> str:
        self.names += 1
        return f"{prefix}{self.names}"


@dataclass(frozen=True)
class Statement:
    ours: str
    duckdb: str
    zone: str
    types: list[Type]
    sorted_by: list[int]

    @staticmethod
    def of(context: Context, query: Query) -> "Statement":
        text = clause("WITH", context.common_tables) + " " + query.sql
        return Statement(resolve(text, r"\1"), in_duckdb(text), context.zone, query.types, query.sorted_by)


def clause(keyword: str, items: list[str]) -> str:
    return f"{keyword} {', '.join(items)}" if items else ""


def select_list(columns: list[Column]) -> str:
    return ", ".join(f"{column.sql} AS c{at}" for at, column in enumerate(columns))


def types_of(columns: list[Column]) -> list[Type]:
    return [column.type for column in columns]
