"""Writes queries of the general shapes, which can be nested in each other."""

from dataclasses import replace

import joins
from aggregates import aggregate
from expressions import any_key, any_value, directed, expression, fill
from model import Column, Context, Query, Source, Type, clause, either, in_duckdb, select_list, types_of
from subqueries import scalar_subquery, subquery_test, where
from tables import SMALLEST, any_table
from windows import total_order, window_call

LIMITS = ["LIMIT 1", "LIMIT 3", "LIMIT 10", "LIMIT 4 OFFSET 2", "OFFSET 3", "LIMIT 0"]
SET_OPERATORS = ["UNION ALL", "UNION", "INTERSECT", "EXCEPT", "INTERSECT ALL", "EXCEPT ALL"]


def any_query(context: Context, depth: int) -> Query:
    with context.dice.part("query"):
        shapes = [plain, plain, plain, grouped, grouped, grouped, windowed, windowed, windowed, set_operation, in_total_order]
        return context.dice.pick(shapes)(context, depth)


def any_source(context: Context, depth: int) -> Source:
    dice = context.dice
    with dice.part("source"):
        kind = dice.pick(["table"] * 8 + ["on", "on", "three", "using", "asof", "asof", "unequal", "semi", "lateral"])
        if kind == "using":
            return joins.join_using(context)
        if kind == "asof":
            return joins.asof_join(context)
        left = table_or_query(context, depth)
        if kind == "on":
            return joins.join_on(context, left, table_or_query(context, depth))
        if kind == "three":
            two = joins.join_on(context, left, any_table(context, context.name("t"), [SMALLEST]))
            return joins.join_on(context, two, any_table(context, context.name("t"), [SMALLEST]))
        if kind == "unequal":
            return joins.join_without_equality(context, left)
        if kind == "semi":
            return joins.semi_join(context, left)
        if kind == "lateral":
            return joins.lateral_join(context, left)
        return left


def table_or_query(context: Context, depth: int) -> Source:
    with context.dice.part("operand"):
        alias = context.name("t")
        if depth <= 0 or not context.dice.one_in(4):
            return any_table(context, alias)
        query = any_query(context, depth - 1)
        columns = [Column(f"{alias}.c{at}", type) for at, type in enumerate(query.types) if type is not Type.ROUNDED]
        if not columns:
            return any_table(context, alias)
        return Source(f"({query.sql}) {alias}", columns, [f"{alias}.c{at}" for at in query.key])


def key_columns(source: Source) -> list[Column]:
    return [Column(key, Type.INT) for key in source.key]


def ordered(context: Context, query: Query) -> Query:
    """May add ORDER BY, and LIMIT if the rows that it keeps are defined."""
    dice = context.dice
    with dice.part("ordered"):
        exact = [at for at, type in enumerate(query.types) if type is not Type.ROUNDED]
        kind = dice.pick(["none", "none", "partial", "total", "limit", "all"])
        if kind == "none" or not exact:
            return query
        if kind == "all" and len(exact) == len(query.types):
            return replace(query, sql=f"{query.sql} ORDER BY ALL", sorted_by=exact)
        first = dice.pick(exact)
        keys = [first] if kind == "partial" else [first, *(at for at in query.key or exact if at != first)]
        names = [str(at + 1) for at in keys] if dice.one_in(4) else [f"c{at}" for at in keys]
        is_total = bool(query.key) or len(exact) == len(query.types)
        limit = dice.pick(LIMITS) if kind == "limit" and is_total else ""
        return replace(query, sql=f"{query.sql} {clause('ORDER BY', directed(context, names))} {limit}", sorted_by=keys)


def result_column(context: Context, source: Source) -> Column:
    with context.dice.part("column"):
        kind = context.dice.below(24)
        if kind == 23:
            return Column(subquery_test(context, source), Type.BOOL)
        if kind >= 21:
            return scalar_subquery(context, source)
        if kind >= 19:
            return Column(expression(context, source, Type.ROUNDED), Type.ROUNDED)
        return any_value(context, source)


def plain(context: Context, depth: int) -> Query:
    dice = context.dice
    source = any_source(context, depth)
    columns = [result_column(context, source) for _ in range(1 + dice.below(3))]
    is_distinct = dice.one_in(5) and Type.ROUNDED not in types_of(columns)
    keys = key_columns(source) if dice.one_in(2) else []
    sql = f"SELECT {'DISTINCT' if is_distinct else ''} {select_list(keys + columns)} FROM {source.sql} {where(context, source)}"
    return ordered(context, Query(sql, types_of(keys + columns), list(range(len(keys)))))


def in_total_order(context: Context, depth: int) -> Query:
    """Sorts by values that need not be selected."""
    dice = context.dice
    source = any_source(context, depth)
    if not source.key:
        return plain(context, 0)
    columns = [*key_columns(source), any_value(context, source)]
    rows = f"{select_list(columns)} FROM {source.sql} {where(context, source)}"
    order = total_order(context, source)
    if dice.one_in(4):
        group = dice.pick(source.columns).sql
        sql = f"SELECT DISTINCT ON ({group}) {rows} ORDER BY {group}, {order}"
    else:
        sql = f"SELECT {rows} ORDER BY {order} {dice.pick(['', *LIMITS])}"
    key = list(range(len(source.key)))
    return Query(sql, types_of(columns), key, key)


def group_by(context: Context, keys: list[str]) -> str:
    with context.dice.part("group by"):
        if not keys:
            return ""
        listed = ", ".join(keys)
        spellings = [listed] * 4 + [
            either(", ".join(str(at + 1) for at in range(len(keys))), listed),
            either("ALL", listed),
            f"ROLLUP ({listed})",
            f"CUBE ({listed})",
            f"GROUPING SETS (({keys[0]}), ({listed}), ())",
        ]
        return f"GROUP BY {context.dice.pick(spellings)}"


def having(context: Context, source: Source) -> str:
    with context.dice.part("having"):
        if not context.dice.one_in(5):
            return ""
        value = aggregate(context, source)
        if value.type is Type.ROUNDED:
            return f"HAVING {value.sql} IS NOT NULL"
        return f"HAVING {expression(context, Source('', [value]), Type.BOOL)}"


def grouped(context: Context, depth: int) -> Query:
    dice = context.dice
    source = any_source(context, depth)
    candidates = [any_key(context, source) for _ in range(dice.pick([0, 1, 1, 1, 2]))]
    # Two of our spellings can be one expression in DuckDB, which would not be two levels of a ROLLUP.
    keys = list({in_duckdb(key.sql): key for key in candidates}.values())
    values = [aggregate(context, source) for _ in range(1 + dice.below(3))]
    if dice.one_in(6) and values[0].type is not Type.ROUNDED:
        values.append(any_key(context, Source("", [values[0]])))
    groups = group_by(context, [key.sql for key in keys])
    sql = f"SELECT {select_list(keys + values)} FROM {source.sql} {where(context, source)} {groups} {having(context, source)}"
    return ordered(context, Query(sql, types_of(keys + values)))


def windowed(context: Context, depth: int) -> Query:
    dice = context.dice
    source = any_source(context, depth)
    definitions: list[str] = []
    calls = [window_call(context, source, definitions) for _ in range(dice.pick([1, 1, 2, 3]))]
    columns = key_columns(source) + calls
    qualify = ""
    if dice.one_in(6) and calls[0].type is Type.INT:
        qualify = f"QUALIFY {calls[0].sql} {fill(context, source, '{compare} {small}')}"
    named = either(clause("WINDOW", definitions), "")
    sql = f"SELECT {select_list(columns)} FROM {source.sql} {where(context, source)} {named} {qualify}"
    return ordered(context, Query(sql, types_of(columns), list(range(len(source.key)))))


def set_operand(context: Context, types: list[Type], depth: int) -> str:
    with context.dice.part("set operand"):
        source = table_or_query(context, depth)
        columns = [Column(expression(context, source, type, 1), type) for type in types]
        return f"SELECT {select_list(columns)} FROM {source.sql} {where(context, source)}"


def set_operation(context: Context, depth: int) -> Query:
    dice = context.dice
    choices = [Type.INT, Type.TEXT, Type.BOOL, Type.DECIMAL, Type.TIME, Type.FLOAT, Type.WILD, Type.DATE, Type.SPAN]
    types = [dice.pick(choices) for _ in range(dice.pick([1, 1, 2]))]
    sql = set_operand(context, types, depth)
    for _ in range(dice.pick([1, 1, 2])):
        left = f"({sql})" if dice.one_in(3) else sql
        sql = f"{left} {dice.pick(SET_OPERATORS)} {set_operand(context, types, depth)}"
    return ordered(context, Query(sql, types))
