"""Writes sources that have the columns of a stored table: the table itself, or a part of it."""

from dataclasses import replace

from data import TABLES, Table
from expressions import directed, expression, fill
from model import Clock, Column, Context, Source, Type

COLUMN_TYPES = {
    "id": Type.INT,
    "time": Type.TIME,
    "sym": Type.TEXT,
    "n": Type.INT,
    "x": Type.FLOAT,
    "price": Type.DECIMAL,
    "ok": Type.BOOL,
    "venue": Type.TEXT,
    "note": Type.TEXT,
    "wild": Type.WILD,
    "level": Type.LEVEL,
    "big": Type.BIG,
}
SMALLEST = min(TABLES, key=lambda table: table.rows)
WITH_CLOCK = [table for table in TABLES if table.orders_ties]


def stored(table: Table, alias: str) -> Source:
    columns = [Column(f"{alias}.{name}", type) for name, type in COLUMN_TYPES.items()]
    clock = Clock(f"{alias}.time", f"{alias}.id") if table.orders_ties else None
    return Source(f"{table.name} {alias}", columns, [f"{alias}.id"], clock)


def any_table(context: Context, alias: str, tables: list[Table] = TABLES) -> Source:
    dice = context.dice
    with dice.part("table"):
        table = dice.pick(tables)
        source = stored(table, alias)
        if not dice.one_in(3):
            return source
        rows = part_of(context, table)
        if dice.one_in(3):
            name = context.name("common")
            context.common_tables.append(f"{name} AS ({rows})")
            return replace(source, sql=f"{name} {alias}")
        return replace(source, sql=f"({rows}) {alias}")


def part_of(context: Context, table: Table) -> str:
    dice = context.dice
    alias = context.name("t")
    inner = stored(table, alias)
    kind = dice.pick(["filtered", "limited", "limited", "shifted"])
    if kind == "filtered":
        return f"SELECT * FROM {inner.sql} WHERE {expression(context, inner, Type.BOOL)}"
    if kind == "limited":
        keys = directed(context, [dice.pick(inner.columns).sql, f"{alias}.id"])
        limit = dice.pick(["LIMIT 2", "LIMIT 7", "LIMIT 15", "LIMIT 7 OFFSET 3", "OFFSET 3"])
        return f"SELECT * FROM {inner.sql} ORDER BY {', '.join(keys)} {limit}"
    time = fill(context, inner, alias + ".time {sign} {short}")
    others = [f"{alias}.{name}" for name in COLUMN_TYPES if name != "time"]
    return f"SELECT {time} AS time, {', '.join(others)} FROM {inner.sql}"
