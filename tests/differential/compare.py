"""Decides whether two results are the same."""

import math
from collections import defaultdict
from fractions import Fraction

import pyarrow as pa

from model import Statement, Type

Row = tuple[object, ...]

MICROSECONDS = {"s": Fraction(10**6), "ms": Fraction(1000), "us": Fraction(1), "ns": Fraction(1, 1000)}
DAY = 86_400 * 10**6
RELATIVE_TOLERANCE = 1e-7
ABSOLUTE_TOLERANCE = 1e-6
# Unlike the float, this equals itself.
NAN = "NaN"


def microseconds(count: int, unit: str) -> int | Fraction:
    length = count * MICROSECONDS[unit]
    return int(length) if length.denominator == 1 else length


def plain_value(value: object, type: Type) -> object:
    if isinstance(value, pa.MonthDayNano):
        return (value.months * 30 + value.days) * DAY + microseconds(value.nanoseconds, "ns")
    if type is Type.ROUNDED and value is not None:
        value = float(value)  # type: ignore[arg-type]
    return NAN if isinstance(value, float) and math.isnan(value) else value


def plain_values(column: pa.ChunkedArray, type: Type) -> list[object]:  # type: ignore[type-arg]
    """Returns values that are equal if they mean the same. Times and their differences become microseconds."""
    if pa.types.is_timestamp(column.type) or pa.types.is_duration(column.type):
        counts = column.cast(pa.int64()).to_pylist()
        return [None if count is None else microseconds(count, column.type.unit) for count in counts]
    return [plain_value(value, type) for value in column.to_pylist()]


def rows_of(table: pa.Table, types: list[Type]) -> list[Row]:
    return list(zip(*(plain_values(column, type) for column, type in zip(table.columns, types, strict=True)), strict=True))


def is_close(one: object, other: object) -> bool:
    if isinstance(one, float) and isinstance(other, float):
        return math.isclose(one, other, rel_tol=RELATIVE_TOLERANCE, abs_tol=ABSOLUTE_TOLERANCE)
    return one == other


def floats_of(row: Row) -> list[float]:
    return [value for value in row if isinstance(value, float)]


def unmatched(found: list[Row], expected: list[Row], types: list[Type]) -> tuple[list[Row], list[Row]]:
    """Returns the rows that only one of the results has, whatever their order."""
    exact = [at for at, type in enumerate(types) if type is not Type.ROUNDED]
    candidates: dict[Row, list[Row]] = defaultdict(list)
    # In ascending order, no row takes the partner that a similar one needs.
    for row in sorted(expected, key=floats_of):
        candidates[tuple(row[at] for at in exact)].append(row)
    surplus = []
    for row in sorted(found, key=floats_of):
        alike = candidates[tuple(row[at] for at in exact)]
        match = next((other for other in alike if all(map(is_close, row, other))), None)
        if match is None:
            surplus.append(row)
        else:
            alike.remove(match)
    return surplus, [row for alike in candidates.values() for row in alike]


def difference(statement: Statement, ours: pa.Table, reference: pa.Table) -> str | None:
    if ours.num_columns != reference.num_columns:
        return f"{ours.num_columns} columns instead of {reference.num_columns}"
    found = rows_of(ours, statement.types)
    expected = rows_of(reference, statement.types)
    surplus, missing = unmatched(found, expected, statement.types)
    if surplus or missing:
        surplus.sort(key=repr)
        missing.sort(key=repr)
        return f"{len(found)} rows for {len(expected)}; only Tidewire has {surplus[:3]}, only DuckDB has {missing[:3]}"
    for number, (row, other) in enumerate(zip(found, expected, strict=True), 1):
        if any(row[at] != other[at] for at in statement.sorted_by):
            return f"the order differs: row {number} is {row} instead of {other}"
    return None
