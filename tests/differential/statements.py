"""Writes whole statements: general queries, and shapes that those would reach too seldom or never."""

from aggregates import aggregate
from data import TABLES, Storage
from dice import Dice
from expressions import any_key, any_value, directed, fill
from forms import COARSE_EQUALITIES, ZONES
from model import Column, Context, Query, Source, Statement, Type, either, select_list, types_of
from queries import any_query, ordered
from subqueries import where
from tables import WITH_CLOCK, any_table, stored
from windows import DISTANCES, frame

# In these forms, @ is a table.
RARE_CLAUSES = [
    ([Type.INT], "SELECT count(*) FROM @ PREWHERE {bool} => SELECT count(*) FROM @ WHERE {0}"),
    ([Type.INT], "SELECT count(*) FROM @ TABLESAMPLE BERNOULLI (0) => SELECT 0"),
    ([Type.INT], "SELECT count(*) FROM @ TABLESAMPLE BERNOULLI (100) => SELECT count(*) FROM @"),
    (
        [Type.TEXT, Type.INT],
        "SELECT sym, count(*) FROM @ GROUP BY sym WITH ROLLUP => SELECT sym, count(*) FROM @ GROUP BY ROLLUP (sym)",
    ),
    ([Type.TEXT, Type.INT, Type.INT], "SELECT sym, grouping(sym), count(*) FROM @ GROUP BY ROLLUP (sym)"),
    ([Type.INT], "SELECT abs(sum({int})) FILTER (WHERE {bool}) FROM @ => SELECT abs(sum({0}) FILTER (WHERE {1})) FROM @"),
    ([Type.INT], "SELECT id FROM @ ORDER BY id FETCH FIRST {small} ROWS ONLY"),
    ([Type.INT], "SELECT TOP {small} id FROM @ ORDER BY id => SELECT id FROM @ ORDER BY id LIMIT {0}"),
    (
        [Type.INT],
        "SELECT id FROM @ ORDER BY n FETCH FIRST {small} ROWS WITH TIES => SELECT id FROM @ QUALIFY rank() OVER (ORDER BY n) <= {0}",
    ),
    ([Type.INT], "SELECT id FROM @ ORDER BY id LIMIT 1 BY sym => SELECT min(id) FROM @ GROUP BY sym"),
    ([Type.INT], "SELECT sum(n) OVER (ORDER BY id ROWS 2 PRECEDING EXCLUDE CURRENT ROW) FROM @"),
    ([Type.ROUNDED], "SELECT {float} ^ 2 FROM @"),
    ([Type.ROUNDED], "SELECT {int} ^ 2 FROM @"),
    ([Type.INT], "SELECT n * 1_000 FROM @"),
    ([Type.INT, Type.INT], "FROM (SELECT id, n FROM @) s"),
    ([Type.INT, Type.INT], "SELECT * EXCLUDE (x) REPLACE (n + 1 AS n) FROM (SELECT id, x, n FROM @) s"),
    ([Type.INT, Type.FLOAT], "SELECT id, x FROM @ UNION ALL BY NAME SELECT x, n AS id FROM @"),
    ([Type.INT], "SELECT id FROM @ WHERE (sym, n) {not} IN (('AA', 1), ('BB', 2)) AND sym IS NOT NULL AND n IS NOT NULL"),
    (
        [Type.INT, Type.TEXT],
        "SELECT id, v.name FROM @ LEFT JOIN (VALUES (1, 'one'), (2, 'two'), (NULL, 'none')) v (n, name) USING (n)",
    ),
    (
        [Type.TEXT, Type.TEXT, Type.INT, Type.INT],
        ("SELECT v.kind, venue, count(*), max(n) FROM @ JOIN (VALUES ('AA', 'a'), ('AA', 'b'), ('BB', 'b')) v (name, kind)"
         " ON sym = v.name WHERE {bool} GROUP BY 1, 2"),
    ),
    (
        [Type.INT, Type.INT, Type.FLOAT],
        "SELECT * FROM (SELECT n, id FROM @) a NATURAL FULL JOIN (SELECT n + 1 AS n, x FROM orders) b",
    ),
    (
        [Type.INT],
        "WITH RECURSIVE r (i) AS (SELECT min(id) FROM @ UNION ALL SELECT i + 1 FROM r WHERE i < {small}) SELECT i FROM r",
    ),
    ([Type.TEXT, Type.INT], "SELECT sym, sum(sum({int})) OVER (ORDER BY sym) FROM @ GROUP BY sym"),
    ([Type.INT, Type.INT], "SELECT id, unnest([{int}, {int}]) FROM @"),
    ([Type.ROUNDED], "SELECT list_sum([{float}, {float}]) FROM @"),
    ([Type.ROUNDED], "SELECT corr(extract(epoch FROM time), level) FROM @ GROUP BY venue HAVING count(level) > 4"),
]
SCHEMAS = ["", "", "topics.", "recording.topics."]


def rare_clause(context: Context) -> Query:
    dice = context.dice
    types, form = dice.pick(RARE_CLAUSES)
    table = dice.pick(TABLES)
    sql = fill(context, stored(table, "t"), form)
    return Query(sql.replace("@", f"{either(dice.pick(SCHEMAS), '')}{table.name} t"), types)


def sorted_by_filtered_column(context: Context) -> Query:
    """An optimiser may wrongly conclude from the filter that the column is constant, and drop the sort."""
    dice = context.dice
    source = any_table(context, "t")
    column = dice.pick([column for column in source.columns if column.type in COARSE_EQUALITIES])
    condition = fill(context, source, dice.pick(COARSE_EQUALITIES[column.type]).replace("@", column.sql), 0)
    [order] = directed(context, [column.sql])
    if dice.one_in(3):
        return Query(f"SELECT t.id, rank() OVER (ORDER BY {order}) FROM {source.sql} WHERE {condition}", [Type.INT, Type.INT])
    limit = dice.pick(["", "LIMIT 2"])
    return Query(
        f"SELECT {column.sql} FROM {source.sql} WHERE {condition} ORDER BY {order} {limit}", [column.type], sorted_by=[0]
    )


def from_rollups(context: Context) -> Query:
    """Has only the filters, groups and aggregates that a rollup can serve."""
    dice = context.dice
    source = stored(dice.pick(TABLES), "t")
    bucket = Column(fill(context, source, "date_bin({long}, t.time) => bucket({0}, t.time)"), Type.TIME)
    keys = dice.pick([[], [Column("t.sym", Type.TEXT)], [bucket], [bucket, Column("t.venue", Type.TEXT)]])
    values = []
    for _ in range(1 + dice.below(3)):
        function = dice.pick(["min", "max", "sum", "avg", "count"])
        values.append(Column(f"{function}(t.{dice.pick(['wild', 'wild', 'x', 'n', 'price', 'level'])})", Type.ROUNDED))
    condition = fill(context, source, dice.pick(["true", "t.time < {moment}", "t.time >= {moment}", "t.sym {compare} 'BB'"]))
    groups = "GROUP BY ALL" if keys else ""
    return Query(f"SELECT {select_list(keys + values)} FROM {source.sql} WHERE {condition} {groups}", types_of(keys + values))


def time_weighted(context: Context) -> Query:
    table = context.dice.pick(WITH_CLOCK)
    source = stored(table, "t")
    # Each of a topic's two files is a collection point, and thereby has series of its own.
    series = f"sym, venue, id > {table.rows // 2}" if table.storage is Storage.TOPIC else "sym, venue"
    held = f"epoch_ms(lead(time) OVER (PARTITION BY {series} ORDER BY time, id)) - epoch_ms(time)"
    rows = f"(SELECT sym, venue, time, x, {held} AS held FROM {source.sql} WHERE x IS NOT NULL)"
    # With more times than series, some series has a duration.
    groups = "GROUP BY venue HAVING count(DISTINCT time) > 2 * count(DISTINCT sym) + 1"
    ours = f"SELECT venue, time_weighted_avg(x) FROM {source.sql} WHERE x IS NOT NULL {groups}"
    return Query(either(ours, f"SELECT venue, sum(x * held) / sum(held) FROM {rows} {groups}"), [Type.TEXT, Type.ROUNDED])


def in_order_of_arrival(context: Context) -> Query:
    """Asks for the first or last of rows with equal times, which only an event table defines."""
    dice = context.dice
    source = any_table(context, "t", WITH_CLOCK)
    function, reference = dice.pick([("last", "arg_max"), ("first", "arg_min")])
    call = either(f"{function}(t.id)", f"{reference}(t.id, epoch_ms(t.time) * 1000 + t.id)")
    if dice.one_in(2):
        return Query(f"SELECT t.id, {call} OVER (ORDER BY t.time) FROM {source.sql}", [Type.INT, Type.INT])
    other = aggregate(context, source)
    sql = f"SELECT date_trunc('minute', t.time), {call}, {other.sql} FROM {source.sql} GROUP BY 1"
    return Query(sql, [Type.TIME, Type.INT, other.type])


def ends_of_series(context: Context) -> Query:
    """Asks for the newest or oldest rows of each series, for which a scan may skip the others."""
    dice = context.dice
    source = stored(dice.pick(WITH_CLOCK), "t")
    assert source.clock
    keys = dice.pick(["t.sym, t.venue", "t.sym", "t.venue"])
    order = source.clock.order(dice.pick(["DESC", ""]))
    rows = f"FROM {source.sql} {where(context, source)}"
    value = any_value(context, source, 1)
    number = f"row_number() OVER (PARTITION BY {keys} ORDER BY {order})"
    moment = "epoch_ms(t.time) * 1000 + t.id"
    last_values = either(f"last(t.id) AS id, last({value.sql}) AS v", f"arg_max(t.id, {moment}), arg_max({value.sql}, {moment})")
    spellings = [
        f"SELECT DISTINCT ON ({keys}) t.id, {value.sql} AS v {rows} ORDER BY {keys}, {order}",
        f"SELECT t.id, {value.sql} AS v {rows} QUALIFY {number} <= 2",
        f"SELECT id, v FROM (SELECT t.id, {value.sql} AS v, {number} AS k {rows}) s WHERE k = 1",
        f"SELECT {last_values} {rows} GROUP BY {keys}",
    ]
    return Query(dice.pick(spellings), [Type.INT, value.type])


def over_groups(context: Context) -> Query:
    """The key of a group is unique, but a value that is computed from it need not be, and neither is the key after a join."""
    dice = context.dice
    source = any_table(context, "t")
    key = dice.pick(source.columns)
    computed = any_key(context, Source("", [key]))
    columns = [computed, key, Column("count(*)", Type.INT)]
    groups = f"SELECT {select_list(columns)} FROM {source.sql} GROUP BY {key.sql}"
    queries = [
        Query(groups, types_of(columns)),
        Query(f"SELECT DISTINCT c0 FROM ({groups}) g", [computed.type]),
        Query(f"SELECT DISTINCT g.c1 AS c0 FROM ({groups}) g JOIN orders o ON g.c2 <= o.id", [key.type]),
        Query(f"SELECT c0, count(*) AS c1 FROM ({groups}) g GROUP BY c0", [computed.type, Type.INT]),
    ]
    return ordered(context, dice.pick(queries))


def rolling(context: Context) -> Query:
    """Has frames over a range of time, which the pauses between the rows leave empty now and then."""
    source = any_table(context, "t")
    partition = context.dice.pick(["", "PARTITION BY t.sym"])
    over = f"OVER ({partition} ORDER BY t.time {frame(context, 'RANGE', DISTANCES[Type.TIME])})"
    columns = [Column("t.id", Type.INT), aggregate(context, source, over), aggregate(context, source, over)]
    return Query(f"SELECT {select_list(columns)} FROM {source.sql}", types_of(columns))


def pauses(context: Context) -> Query:
    """Compares, sorts and adds the durations between rows."""
    source = any_table(context, "t")
    earlier = "lag(t.time) OVER (ORDER BY t.time, t.id)"
    pause = either(f"t.time - {earlier}", f"epoch_us(t.time) - epoch_us({earlier})")
    rows = Source(f"(SELECT t.id, {pause} AS pause FROM {source.sql}) p", [Column("p.pause", Type.SPAN)])
    tests = [fill(context, rows, "p.pause {compare} {span?}") for _ in range(2)]
    columns = [Column("p.id", Type.INT), any_key(context, rows), *(Column(test, Type.BOOL) for test in tests)]
    return ordered(context, Query(f"SELECT {select_list(columns)} FROM {rows.sql}", types_of(columns), [0]))


def general(context: Context) -> Query:
    return any_query(context, depth=2)


WEIGHTS_OF_SHAPES = {
    general: 80,
    rare_clause: 6,
    ends_of_series: 4,
    sorted_by_filtered_column: 3,
    from_rollups: 4,
    in_order_of_arrival: 2,
    over_groups: 3,
    rolling: 6,
    pauses: 2,
    time_weighted: 1,
}


def statement(dice: Dice) -> Statement:
    shape = dice.pick([shape for shape, weight in WEIGHTS_OF_SHAPES.items() for _ in range(weight)])
    context = Context(dice, dice.pick(ZONES))
    return Statement.of(context, shape(context))
