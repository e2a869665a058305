"""Writes scalar expressions from the forms."""

import re

from forms import CHOICES, COMPARISONS, CONVERSIONS, FORMS, LITERALS, WORDS
from model import Column, Context, Source, Type, either

HOLE = re.compile(r"\{([a-z_]+)(\?|:column)?\}")
EXACT_TYPES = [type for type in Type if type is not Type.ROUNDED]
DIRECTIONS = ["", "DESC", "", "DESC", "NULLS FIRST", "DESC NULLS LAST"]
DEPTH = 2


def fill(context: Context, source: Source, form: str, depth: int = 1) -> str:
    """Fills the holes of a form with expressions of at most this depth."""
    ours, _, duckdb = form.partition(" => ")
    fillings: list[str] = []

    def fill_hole(hole: re.Match[str]) -> str:
        fillings.append(filling(context, source, hole[1], hole[2], depth))
        return fillings[-1]

    ours = HOLE.sub(fill_hole, ours)
    return either(ours, duckdb.format(*fillings)) if duckdb else ours


def filling(context: Context, source: Source, name: str, modifier: str | None, depth: int) -> str:
    if name == "zone":
        return f"'{context.zone}'"
    with context.dice.part(f"hole {name}"):
        if name in WORDS:
            return context.dice.pick(WORDS[name])
        type = Type(name)
        if modifier == ":column":
            return leaf(context, source, type)
        if modifier == "?" and type in LITERALS and not context.dice.one_in(3):
            return context.dice.pick(LITERALS[type])
        return expression(context, source, type, depth)


def with_type(form: str, type: Type) -> str:
    return form.replace("{T", "{" + type.value)


def leaf(context: Context, source: Source, type: Type) -> str:
    if columns := source.of_type(type):
        return context.dice.pick(columns)
    if type in CONVERSIONS:
        return fill(context, source, CONVERSIONS[type], 0)
    return context.dice.pick(LITERALS[type])


def expression(context: Context, source: Source, type: Type, depth: int = DEPTH) -> str:
    dice = context.dice
    with dice.part(type.value):
        kind = dice.below(10)
        if type is Type.BOOL and depth > 0 and kind in (1, 2, 3, 4):
            form = with_type(dice.pick(COMPARISONS), any_type(context, source))
        elif depth <= 0 or kind < 5:
            return leaf(context, source, type)
        elif kind == 9 and type is not Type.ROUNDED:
            form = with_type(dice.pick(CHOICES), type)
        else:
            form = dice.pick(FORMS[type])
        return fill(context, source, form, depth - 1)


def any_type(context: Context, source: Source) -> Type:
    """Returns an exact type, most often that of a column."""
    return context.dice.pick([column.type for column in source.columns] + EXACT_TYPES)


def any_value(context: Context, source: Source, depth: int = DEPTH) -> Column:
    with context.dice.part("value"):
        type = any_type(context, source)
        return Column(expression(context, source, type, depth), type)


def any_key(context: Context, source: Source) -> Column:
    """Returns a value to group or sort by. It is no bare number, which would name a column by its position."""
    with context.dice.part("key"):
        if context.dice.one_in(3) and source.of_type(Type.TIME):
            type = context.dice.pick([Type.TIME, Type.DATE, Type.ZONED, Type.SPAN])
        else:
            type = context.dice.pick(source.columns).type
        return Column(expression(context, source, type, 1), type)


def directed(context: Context, keys: list[str]) -> list[str]:
    with context.dice.part("directions"):
        return [f"{key} {context.dice.pick(DIRECTIONS)}" for key in keys]
