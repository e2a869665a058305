"""Writes joins of two sources."""

from data import TABLES
from expressions import expression, fill
from forms import SECONDS_OF_INTERVALS
from model import Column, Context, Source, Type, either
from tables import COLUMN_TYPES, SMALLEST, WITH_CLOCK, any_table, stored

KINDS = ["JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"]


def both(sql: str, left: Source, right: Source) -> Source:
    return Source(sql, left.columns + right.columns, left.key + right.key if left.key and right.key else [])


def comparison(context: Context, left: Source, right: Source, operators: list[str]) -> str:
    """Compares a value of one source with one of the other."""
    with context.dice.part("comparison"):
        shared = [column.type for column in left.columns if right.of_type(column.type) and column.type is not Type.BOOL]
        type = context.dice.pick(shared or [Type.INT])
        depth = int(context.dice.one_in(3))
        operator = context.dice.pick(operators)
        return f"({expression(context, left, type, depth)} {operator} {expression(context, right, type, depth)})"


def overlap(context: Context, left: Source, right: Source) -> str:
    """Bounds a time or an integer of one source by the other, on both ends."""
    dice = context.dice
    with dice.part("overlap"):
        type = Type.TIME if left.of_type(Type.TIME) and right.of_type(Type.TIME) and dice.one_in(2) else Type.INT
        ends = [
            f"({expression(context, left, type, dice.below(2))} {dice.pick(operators)} {expression(context, right, type, 0)})"
            for operators in (["<", "<="], [">", ">="])
        ]
        return " AND ".join(ends)


def join_condition(context: Context, left: Source, right: Source) -> str:
    with context.dice.part("on"):
        condition = comparison(context, left, right, ["=", "=", "=", "IS NOT DISTINCT FROM"])
        kind = context.dice.below(9)
        if kind < 4:
            return condition
        if kind < 6:
            return f"{condition} AND {expression(context, both('', left, right), Type.BOOL)}"
        if kind == 6:
            return f"{condition} AND {comparison(context, left, right, ['=', '<', '>=', '<>'])}"
        if kind == 8:
            return f"{condition} AND {overlap(context, left, right)}"
        return f"{condition} OR {comparison(context, left, right, ['='])}"


def join_on(context: Context, left: Source, right: Source) -> Source:
    kind = context.dice.pick(KINDS)
    return both(f"{left.sql} {kind} {right.sql} ON {join_condition(context, left, right)}", left, right)


def join_without_equality(context: Context, left: Source) -> Source:
    right = any_table(context, context.name("t"), [SMALLEST])
    kind = context.dice.pick(["CROSS JOIN", ",", *KINDS])
    unequal = overlap(context, left, right) if context.dice.one_in(2) else comparison(context, left, right, ["<", ">=", "<>"])
    condition = f"ON {unequal}" if kind in KINDS else ""
    return both(f"{left.sql} {kind} {right.sql} {condition}", left, right)


def semi_join(context: Context, left: Source) -> Source:
    right = any_table(context, context.name("t"))
    kind = context.dice.pick(["SEMI", "ANTI"])
    sql = f"{left.sql} {either('LEFT', '')} {kind} JOIN {right.sql} ON {join_condition(context, left, right)}"
    return Source(sql, left.columns, left.key)


def join_using(context: Context) -> Source:
    dice = context.dice
    sides = [any_table(context, context.name("t")) for _ in range(2)]
    names = dice.pick([["time"], ["id"], ["sym", "n"], ["price", "venue"], ["time", "sym"], ["x"]])
    sql = f"{sides[0].sql} {dice.pick(KINDS)} {sides[1].sql} USING ({', '.join(names)})"
    if dice.one_in(4):
        sides.append(any_table(context, context.name("t"), [SMALLEST]))
        sql += f" {dice.pick(KINDS)} {sides[2].sql} USING ({', '.join(names)})"
    # The merged columns are repeated, so that statements use them often.
    merged = [Column(name, COLUMN_TYPES[name]) for name in names] * 8
    return Source(sql, merged + [column for side in sides for column in side.columns], [side.key[0] for side in sides])


def lateral_join(context: Context, left: Source) -> Source:
    inner = stored(context.dice.pick(TABLES), context.name("t"))
    alias = context.name("t")
    rows = f"SELECT count(*) AS rows, max({inner.key[0]}) AS id FROM {inner.sql} WHERE {comparison(context, left, inner, ['='])}"
    columns = [Column(f"{alias}.rows", Type.INT), Column(f"{alias}.id", Type.INT)] * 4
    return Source(f"{left.sql} CROSS JOIN LATERAL ({rows}) {alias}", columns + left.columns, left.key)


def asof_join(context: Context) -> Source:
    """DuckDB's side looks for the match of each row with a subquery, since its own as-of join does not order ties."""
    dice = context.dice
    a = context.name("t")
    b = context.name("t")
    left = any_table(context, a)
    right = any_table(context, b, WITH_CLOCK)
    operator = dice.pick([">=", ">", "<=", "<"])
    is_backward = operator.startswith(">")
    left_time = f"{a}.time" + (fill(context, left, " {sign} {short}") if dice.one_in(4) else "")
    right_time = f"{b}.time" + (fill(context, right, " {sign} {short}") if dice.one_in(4) else "")
    match = f"{left_time} {operator} {right_time}"
    equalities = [f"{a}.{name} = {b}.{name}" for name in dice.pick([[], ["sym"], ["sym"], ["sym", "venue"], ["ok"]])]
    tolerance = "true"
    spelling = dice.pick(["plain", "plain", "tolerance", "tolerance", "ASOF JOIN", "ASOF LEFT JOIN"])
    if spelling.startswith("ASOF"):
        ours = f"{spelling} {right.sql} ON {' AND '.join([*equalities, match])}"
    else:
        conditions = [match]
        if spelling == "tolerance":
            length = dice.pick(list(SECONDS_OF_INTERVALS)[:5])
            difference = f"{a}.time - {b}.time" if is_backward else f"{b}.time - {a}.time"
            tolerance = f"{difference} {dice.pick(['<=', '<'])} INTERVAL '{length}'"
            conditions.append(tolerance)
        on = f"ON {' AND '.join(equalities)}" if equalities else ""
        ours = f"ASOF JOIN {right.sql} MATCH_CONDITION ({' AND '.join(conditions)}) {on}"
    direction = "DESC" if is_backward else ""
    order = f"{b}.time {direction}, {b}.id {direction}"
    nearest = f"SELECT {b}.id FROM {right.sql} WHERE {' AND '.join([*equalities, match])} ORDER BY {order} LIMIT 1"
    kind = "JOIN" if spelling == "ASOF JOIN" else "LEFT JOIN"
    duckdb = (
        f"CROSS JOIN LATERAL (SELECT ({nearest}) AS id) {b}_match {kind} {right.sql} ON {b}.id = {b}_match.id AND {tolerance}"
    )
    return Source(f"{left.sql} {either(ours, duckdb)}", right.columns + left.columns, left.key)
