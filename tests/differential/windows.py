"""Writes calls of window functions, with every kind of frame, and with named windows."""

from dataclasses import dataclass

from aggregates import aggregate
from expressions import any_key, any_type, directed, fill, leaf, with_type
from model import Column, Context, Source, Type, clause, either

RANKS = [(Type.INT, "rank()"), (Type.INT, "dense_rank()"), (Type.ROUNDED, "percent_rank()"), (Type.ROUNDED, "cume_dist()")]
# These need a total order. None stands for the type T.
BY_POSITION: list[tuple[Type | None, str]] = [
    (Type.INT, "row_number()"),
    (Type.INT, "ntile({small})"),
    (None, "lag({T})"),
    (None, "lead({T}, {small})"),
    (Type.INT, "lag({int}, {small}, 0)"),
    (Type.INT, "lead({int}, 1, {int:column})"),
    (None, "lag({T}) IGNORE NULLS => lag({0} IGNORE NULLS)"),
    (None, "lead({T}, {small}) IGNORE NULLS => lead({0}, {1} IGNORE NULLS)"),
]
OF_FRAME = [
    "first_value({T})",
    "last_value({T})",
    "nth_value({T}, {small})",
    "last_value({T}) IGNORE NULLS => last_value({0} IGNORE NULLS)",
    "first_value({T}) IGNORE NULLS => first_value({0} IGNORE NULLS)",
]

# Each list ascends.
COUNTS = ["0", "1", "2", "5"]
DISTANCES = {
    Type.TIME: [f"INTERVAL '{text}'" for text in ["1 second", "30 seconds", "1 minute", "1 hour", "1 day"]],
    Type.INT: COUNTS,
    Type.FLOAT: ["0.25", "1", "1.5"],
    Type.DECIMAL: ["0.04", "0.1", "10"],
}


@dataclass(frozen=True)
class Window:
    partition: str
    order: str
    frame: str


def preceding_bound(unit: str, distance: str) -> str:
    bound = f"{distance} PRECEDING"
    # The two mean the same, but DuckDB can end the first at the row itself instead of at its last peer.
    return either(bound, "CURRENT ROW") if unit == "RANGE" and distance == "0" else bound


def frame(context: Context, unit: str, distances: list[str]) -> str:
    dice = context.dice
    with dice.part("frame"):
        preceding = [preceding_bound(unit, distance) for distance in reversed(distances)]
        following = [f"{distance} FOLLOWING" for distance in distances]
        bounds = ["UNBOUNDED PRECEDING", *preceding, "CURRENT ROW", *following, "UNBOUNDED FOLLOWING"]
        kind = dice.pick(["up to the row", "before the row", "any", "any"])
        if kind == "up to the row":
            return f"{unit} {dice.pick(['CURRENT ROW', 'UNBOUNDED PRECEDING', *preceding])}"
        if kind == "before the row" and preceding:
            return f"{unit} BETWEEN {dice.pick(preceding[:-1])} AND {preceding[-1]}"
        start = dice.below(len(bounds) - 1)
        return f"{unit} BETWEEN {bounds[start]} AND {dice.pick(bounds[max(start, 1) :])}"


def total_order(context: Context, source: Source) -> str:
    with context.dice.part("order"):
        if source.clock and not context.dice.one_in(3):
            return source.clock.order(context.dice.pick(["", "DESC"]))
        leading = [any_key(context, source).sql] if context.dice.one_in(2) else []
        return ", ".join(directed(context, leading + source.key))


def window_with_peers(context: Context, source: Source, partition: str) -> Window:
    dice = context.dice
    kind = dice.pick(["whole", "default", "range", "range", "range", "peers", "groups"])
    if kind == "whole":
        return Window(partition, "", "")
    measurable = [type for type in [Type.TIME, *DISTANCES] if source.of_type(type)]
    if kind == "range" and measurable:
        type = dice.pick(measurable)
        order = clause("ORDER BY", directed(context, [leaf(context, source, type)]))
        return Window(partition, order, frame(context, "RANGE", DISTANCES[type]))
    keys = [any_key(context, source).sql for _ in range(1 + dice.one_in(4))]
    order = clause("ORDER BY", directed(context, keys))
    if kind == "default":
        return Window(partition, order, "")
    return Window(partition, order, frame(context, "GROUPS", COUNTS) if kind == "groups" else frame(context, "RANGE", []))


def over(context: Context, window: Window, definitions: list[str]) -> str:
    """Spells a window in one of the ways that mean the same, and adds the named windows that this needs."""
    with context.dice.part("over"):
        spelling = context.dice.below(10)
    whole = f"({window.partition} {window.order} {window.frame})"
    name = context.name("w")
    if spelling == 5:
        definitions.append(f"{name} AS {whole}")
        return "OVER " + either(name, whole)
    if spelling == 6:
        definitions.append(f"{name} AS ({window.partition})")
        return "OVER " + either(f"({name} {window.order} {window.frame})", whole)
    if spelling == 7:
        definitions.append(f"{name} AS ({window.partition} {window.order})")
        return "OVER " + either(f"({name} {window.frame})", whole)
    if spelling == 8:
        definitions.append(f"{name}_base AS ({window.partition})")
        definitions.append(f"{name} AS ({name}_base {window.order} {window.frame})")
        return "OVER " + either(name, whole)
    return f"OVER {whole}"


def window_call(context: Context, source: Source, definitions: list[str]) -> Column:
    dice = context.dice
    with dice.part("window"):
        kinds = ["peers", "peers", "peers", "rank"]
        kind = dice.pick(kinds + ["rows", "rows", "rows", "position", "position", "value"] if source.key else kinds)
        partition = clause("PARTITION BY", [any_key(context, source).sql for _ in range(dice.pick([0, 0, 1, 1, 2]))])
        if kind == "peers":
            return aggregate(context, source, over(context, window_with_peers(context, source, partition), definitions))
        if kind == "rank":
            window = Window(partition, clause("ORDER BY", directed(context, [any_key(context, source).sql])), "")
            rank_type, call = dice.pick(RANKS)
            return Column(f"{call} {over(context, window, definitions)}", rank_type)
        rows = "" if kind == "position" else frame(context, "ROWS", COUNTS)
        suffix = over(context, Window(partition, f"ORDER BY {total_order(context, source)}", rows), definitions)
        if kind == "rows":
            return aggregate(context, source, suffix)
        result_type, form = dice.pick(BY_POSITION) if kind == "position" else (None, dice.pick(OF_FRAME))
        type = any_type(context, source)
        return Column(f"{fill(context, source, with_type(form, type))} {suffix}", result_type or type)
