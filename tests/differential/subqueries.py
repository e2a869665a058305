"""Writes subqueries that stand for a value, and the WHERE clause."""

from expressions import any_type, expression, fill
from joins import comparison
from model import Column, Context, Source, Type
from tables import any_table


def rows(context: Context, outer: Source, inner: Source) -> str:
    """Returns FROM and WHERE of a subquery, which may refer to the outer row."""
    with context.dice.part("correlation"):
        conditions = []
        if context.dice.one_in(2):
            conditions.append(comparison(context, outer, inner, ["=", "=", "=", "<", ">=", "<>"]))
        if context.dice.one_in(2):
            conditions.append(expression(context, inner, Type.BOOL))
        return f"FROM {inner.sql} " + (f"WHERE {' AND '.join(conditions)}" if conditions else "")


def scalar_subquery(context: Context, outer: Source) -> Column:
    dice = context.dice
    with dice.part("scalar subquery"):
        inner = any_table(context, context.name("t"))
        function = dice.pick(["count", "max", "min", "sum", "first row"])
        type = Type.INT if function in ("count", "sum") else dice.pick(inner.columns).type
        value = expression(context, inner, type, 1)
        if function == "first row":
            return Column(f"(SELECT {value} {rows(context, outer, inner)} ORDER BY {inner.key[0]} DESC LIMIT 1)", type)
        return Column(f"(SELECT {function}({value}) {rows(context, outer, inner)})", type)


def subquery_test(context: Context, outer: Source) -> str:
    dice = context.dice
    with dice.part("subquery test"):
        kind = dice.pick(["EXISTS", "NOT EXISTS", "IN", "NOT IN", "NOT IN", "{compare} ANY", "{compare} ALL", "scalar", "scalar"])
        if kind == "scalar":
            scalar = scalar_subquery(context, outer)
            return f"({expression(context, outer, scalar.type, 1)} {fill(context, outer, '{compare}')} {scalar.sql})"
        inner = any_table(context, context.name("t"))
        if kind.endswith("EXISTS"):
            return f"({kind} (SELECT 1 {rows(context, outer, inner)}))"
        type = any_type(context, outer)
        values = f"SELECT {expression(context, inner, type, 1)} {rows(context, outer, inner)}"
        return f"({expression(context, outer, type, 1)} {fill(context, outer, kind)} ({values}))"


def where(context: Context, source: Source) -> str:
    dice = context.dice
    with dice.part("where"):
        kind = dice.below(10)
        if kind < 4:
            return ""
        if kind < 8:
            return f"WHERE {expression(context, source, Type.BOOL, 3)}"
        form = dice.pick(["@", "@", "NOT @", "{bool} AND @", "{bool} OR @", "{bool} OR @", "@ IS NULL"])
        return "WHERE " + fill(context, source, form).replace("@", subquery_test(context, source))
