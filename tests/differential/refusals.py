"""The statements that Tidewire may refuse. Any other error is a failure."""

import re
from dataclasses import dataclass

# Such as `Literal(Int64(1), None)`, `Ident { value: "x" }` and `Some(`.
DEBUG_TEXT = re.compile(r"\b[A-Z]\w+ \{ \w+: |\bSome\(|\b[A-Z]\w+\([A-Z]\w+[({]|Internal error|panicked")


@dataclass(frozen=True)
class Refusal:
    name: str
    statement: str
    """A pattern for the construct in the statement."""
    message: str
    """A pattern for the error, which has to name the construct."""


REFUSALS = [
    Refusal("TOP", r"SELECT TOP ", "TOP"),
    Refusal("WITH TIES", r"WITH TIES", "WITH TIES"),
    Refusal("LIMIT BY", r"LIMIT \d+ BY", "LIMIT BY"),
    Refusal("EXCLUDE in a frame", r"EXCLUDE CURRENT ROW", "EXCLUDE"),
    Refusal("last(value, time) with OVER", r"\blast\(.*\.time\) (FILTER .*)?OVER", "last is written"),
    Refusal("grouping sets of intervals", r"ROLLUP|CUBE|GROUPING SETS", "cannot group by intervals"),
    Refusal("FILTER on a scalar function", r"^SELECT abs\(sum\(.* FILTER ", "FILTER"),
]


def allowed_refusal(sql: str, message: str) -> Refusal | None:
    if DEBUG_TEXT.search(message):
        return None
    return next((it for it in REFUSALS if re.search(it.statement, sql) and re.search(it.message, message)), None)
