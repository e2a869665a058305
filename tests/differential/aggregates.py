"""Writes calls of aggregate functions, for groups and for frames.

The forms are those of `forms.py`. `@` marks the place of FILTER and OVER. DuckDB computes statistics afresh from a list of the values.
Its sum of decimals is cast, since a `UNION` with a type of 38 digits loses decimal places there.
"""

from expressions import any_type, expression, fill, with_type
from model import Column, Context, Source, Type

# None stands for the type T.
AGGREGATES: list[tuple[Type | None, str]] = [
    (Type.INT, "count(*) @"),
    (Type.INT, "count({T}) @"),
    (Type.INT, "count(DISTINCT {T}) @"),
    (Type.INT, "count_if({bool}) @ => count(CASE WHEN {0} THEN 1 END) @"),
    (Type.INT, "sum({int}) @"),
    (Type.INT, "sum(DISTINCT {int}) @"),
    (Type.FLOAT, "sum({float}) @"),
    (Type.DECIMAL, "sum({decimal}) @ => CAST(sum({0}) @ AS DECIMAL(24, 4))"),
    (Type.SPAN, "sum({span}) @ => CAST(sum({0}) @ AS BIGINT)"),
    (None, "min({T}) @"),
    (None, "max({T}) @"),
    (Type.WILD, "min({wild}) @"),
    (Type.WILD, "max({wild}) @"),
    (Type.BOOL, "bool_and({bool}) @"),
    (Type.BOOL, "bool_or({bool}) @"),
    (Type.ROUNDED, "sum({wild}) @"),
    (Type.ROUNDED, "avg({wild}) @"),
    (Type.ROUNDED, "avg({int}) @"),
    (Type.ROUNDED, "avg({float}) @"),
    (Type.ROUNDED, "avg({decimal}) @"),
    (Type.ROUNDED, "median({float}) @"),
    (Type.ROUNDED, "quantile_cont({float}, 0.9) @"),
    (Type.INT, "quantile_disc({int}, 0.25) @"),
    (Type.ROUNDED, "stddev({float}) @ => sqrt(variance_of(list({0}) @, 1))"),
    (Type.ROUNDED, "stddev({wild}) @ => sqrt(variance_of(list({0}) @, 1))"),
    (Type.ROUNDED, "stddev_pop({level}) @ => sqrt(variance_of(list({0}) @, 0))"),
    (Type.ROUNDED, "var_samp({decimal}) @ => variance_of(list(CAST({0} AS DOUBLE)) @, 1)"),
    (Type.ROUNDED, "var_pop({wild}) @ => variance_of(list({0}) @, 0)"),
    (Type.ROUNDED, "covar_samp({float}, {level}) @"),
    (Type.ROUNDED, "corr({float}, {int}) @ => nullif(corr({0}, {1}) @, 'NaN')"),
    (Type.ROUNDED, "corr({level}, {level}) @ => nullif(corr({0}, {1}) @, 'NaN')"),
    # DuckDB loses digits to the offset of the levels, which has no effect on the slope.
    (Type.ROUNDED, "regr_slope({float}, {level}) @ => nullif(regr_slope({0}, {1} - 1000000) @, 'NaN')"),
    (Type.ROUNDED, "vwap({float}, abs({int})) @ => (sum({0} * abs({1})) @ / nullif(sum(abs({1}) + 0 * {0}) @, 0))"),
]
# These take no OVER.
OF_GROUPS: list[tuple[Type | None, str]] = [
    (Type.ROUNDED, "percentile_cont(0.25) WITHIN GROUP (ORDER BY {float}) @"),
    (Type.INT, "percentile_disc(0.5) WITHIN GROUP (ORDER BY {int}) @"),
    (Type.DECIMAL, "percentile_disc(0.75) WITHIN GROUP (ORDER BY {decimal}) @"),
    (Type.TEXT, "string_agg({text}, ',' ORDER BY KEY) @"),
    (None, "first_value({T} ORDER BY KEY) @ => first({0} ORDER BY KEY) @"),
    (None, "last_value({T} ORDER BY KEY) @ => last({0} ORDER BY KEY) @"),
]
# CLOCK is a number that grows with time and arrival. With OVER, the first two would follow the window's order instead.
ENDS_OF_GROUPS: list[tuple[Type | None, str]] = [
    (None, "last({T}) @ => arg_max({0}, CLOCK) @"),
    (None, "first({T}) @ => arg_min({0}, CLOCK) @"),
]
IN_ORDER: list[tuple[Type | None, str]] = [
    (None, "last({T}, TIME_COLUMN) @ => arg_max({0}, CLOCK) @"),
    (None, "max_by({T}, ARRIVAL) @"),
    (None, "min_by({T}, ARRIVAL) @"),
    (None, "arg_max({T}, - ARRIVAL) @"),
]


def aggregate(context: Context, source: Source, over: str = "") -> Column:
    dice = context.dice
    with dice.part("aggregate"):
        forms = list(AGGREGATES)
        if not over:
            forms += [(type, form) for type, form in OF_GROUPS if source.key or "KEY" not in form]
        if source.clock:
            forms += IN_ORDER if over else IN_ORDER + ENDS_OF_GROUPS
        result_type, form = dice.pick(forms)
        type = any_type(context, source)
        call = fill(context, source, with_type(with_order(form, source), type))
        return Column(call.replace("@", f"{row_filter(context, source)} {over}"), result_type or type)


def with_order(form: str, source: Source) -> str:
    form = form.replace("KEY", ", ".join(source.key))
    if clock := source.clock:
        form = form.replace("CLOCK", f"epoch_ms({clock.time}) * 1000 + {clock.arrival}")
        form = form.replace("TIME_COLUMN", clock.time).replace("ARRIVAL", clock.arrival)
    return form


def row_filter(context: Context, source: Source) -> str:
    with context.dice.part("filter"):
        return f"FILTER (WHERE {expression(context, source, Type.BOOL, 1)})" if context.dice.one_in(6) else ""
