"""The scalar expressions of each type. To test another function or operator, add a line here.

A form has holes: `{int}` takes an expression of that type, `{int?}` also a literal, `{int:column}` a column, and any other
name one of `WORDS`. Where DuckDB needs another text, it follows `=>` and refers to the holes by position. It has the meaning that
PostgreSQL gives to ours, unless docs/reference/sql.md names a difference. `reference.sql` defines its macros.
"""

from model import Type, either

ZONES = ["America/New_York", "Europe/Berlin", "Asia/Kolkata"]

SECONDS_OF_INTERVALS = {
    "1 second": 1,
    "250 milliseconds": 0.25,
    "1 minute": 60,
    "90 seconds": 90,
    "1 hour": 3600,
    "13 hours 30 minutes": 48_600,
    "24 hours": 86_400,
    "1 day": 86_400,
    "2 days": 172_800,
    "1 day 2 hours": 93_600,
    "3 weeks": 1_814_400,
}

# No zone skips or repeats these local times.
LOCAL_TIMES = ["2025-03-09 09:30:00", "2025-03-09 13:30:01", "2025-02-01 00:00:00", "2025-03-30 00:59:30", "2025-03-08 07:31:00"]
DAYS = ["2025-03-09", "2025-03-08", "2025-02-01", "2025-01-31", "2025-03-30", "2025-11-02"]

WORDS = {
    "compare": ["=", "<", ">", "<=", ">=", "<>", "="],
    "not": ["", "NOT"],
    "sign": ["+", "-"],
    "small": ["2", "1", "3", "7"],
    "integer": ["BIGINT", "INT"],
    "price": ["10.1", "10", "10.14", "10.145", "0.3", "(9.8 + 0.3)", "(0.1 + 0.2)", "-10.14", "(2 * 5.07)", "0"],
    "pattern": ["'b%'", "'%y'", "'_u%'", "'A_'", "'%'", "'%b%'", "'AA'", "'_ber'", "'b\\_y'", "'%\\%'"],
    "interval": [f"INTERVAL '{text}'" for text in [*SECONDS_OF_INTERVALS, "1 month", "1 year 1 day"]],
    "with_hours": [f"INTERVAL '{text}'" for text in ["1 second", "13 hours 30 minutes", "1 day 2 hours", "1 month 90 seconds"]],
    "whole_days": [f"INTERVAL '{text}'" for text in ["1 day", "3 weeks", "1 month", "1 year 1 day"]],
    "short": [f"INTERVAL '{text}'" for text in ["1 minute", "2 seconds", "15 minutes", "1 hour"]],
    "long": [f"INTERVAL '{text}'" for text in ["1 day", "8 hours", "6 hours", "7 days", "1 month"]],
    "unit": ["'day'", "'hour'", "'minute'", "'second'", "'week'", "'month'", "'quarter'", "'year'"],
    "days": ["'day'", "'week'", "'month'", "'year'"],
    "fixed_unit": ["'second'", "'minute'", "'hour'", "'day'"],
    "field": ["hour", "minute", "day", "month", "dow", "doy", "week", "quarter"],
    "moment": [f"'{text}'" for text in LOCAL_TIMES],
    "day": [f"'{text}'" for text in DAYS],
}

LITERALS = {
    Type.INT: ["1", "0", "2", "3", "5", "(-1)", "10", "CAST(NULL AS BIGINT)"],
    Type.FLOAT: [either(text, f"{text}::DOUBLE") for text in ["0.5", "1.0", "2.25", "0.0", "(-0.75)", "3.0"]],
    Type.TEXT: ["'AA'", "'BB'", "'buy'", "'X'", "''", "'b'"],
    Type.BOOL: ["true", "false", "CAST(NULL AS BOOLEAN)"],
    Type.TIME: [
        either("TIMESTAMPTZ '2025-03-09 09:30:00-04:00'", "TIMESTAMP '2025-03-09 13:30:00'"),
        either("TIMESTAMPTZ '2025-03-30 03:00:00+02:00'", "TIMESTAMP '2025-03-30 01:00:00'"),
        either("TIMESTAMPTZ '2025-03-08T07:30:02Z'", "TIMESTAMP '2025-03-08 07:30:02'"),
        either("to_timestamp(1741503600)", "TIMESTAMP '2025-03-09 07:00:00'"),
    ],
    Type.DECIMAL: [f"CAST('{text}' AS DECIMAL(11, 2))" for text in ["10.10", "0.30", "-10.14"]],
    Type.WILD: [f"CAST('{text}' AS DOUBLE)" for text in ["2", "100.02", "1e18", "NaN", "Infinity", "-Infinity"]],
    Type.LEVEL: [either("1000000.125", "1000000.125::DOUBLE")],
    Type.BIG: ["9007199254740993", "9007199254740992", "9223372036854775807", "2147483648"],
    Type.LOCAL: [f"TIMESTAMP '{text}'" for text in LOCAL_TIMES],
    Type.DATE: [f"DATE '{text}'" for text in DAYS],
    Type.SPAN: [either(f"INTERVAL '{text}'", f"{round(length * 1e6)}::BIGINT") for text, length in SECONDS_OF_INTERVALS.items()],
}

# In these, T stands for any one type.
CHOICES = [
    "coalesce({T}, {T?})",
    "CASE WHEN {bool} THEN {T} ELSE {T?} END",
    "CASE WHEN {bool} THEN {T} END",
    "nullif({T}, {T?})",
    "greatest({T}, {T?})",
    "least({T}, {T?})",
]
COMPARISONS = [
    "({T} {compare} {T?})",
    "({T} {compare} {T?})",
    "({T?} {compare} {T})",
    "({T} IS {not} NULL)",
    "({T} {not} BETWEEN {T?} AND {T?})",
    "({T} {not} IN ({T?}, {T?}))",
    "({T} {not} IN ({T?}, {T?}, {T?}, {T?}))",
    "({T} IS {not} DISTINCT FROM {T?})",
]

# Each is true for several values of its column, although it looks like an equality.
COARSE_EQUALITIES = {
    Type.TIME: ["CAST(@ AS DATE) = {day}", "@::date = {date?}", "date_trunc('day', @) = {day}"],
    Type.FLOAT: ["CAST(@ AS {integer}) = {small} => trunc(@) = {1}", "floor(@) = {small}"],
    Type.DECIMAL: ["CAST(@ AS {integer}) = 10 => trunc(@) = 10", "CAST(@ AS DECIMAL(10, 1)) = 10.1", "round(@, 1) = 10.1"],
    Type.BIG: ["CAST(@ AS DOUBLE) = 9007199254740992"],
    Type.INT: ["CAST(@ AS BOOLEAN) = true", "@ / 3 = 1 => @ // 3 = 1"],
}

FORMS = {
    Type.INT: [
        "({int} {sign} {int?})",
        "({int} * {small})",
        "({int} / {small}) => ({0} // {1})",
        "({int} / nullif({int}, 0)) => ({0} // nullif({1}, 0))",
        "({int} % {small})",
        "mod({int}, {small})",
        "(- {int})",
        "abs({int})",
        "CAST(sign({int}) AS BIGINT)",
        "CAST({float} AS {integer}) => CAST(trunc({0}) AS {1})",
        "(CAST({decimal:column} AS BIGINT) % 100) => (CAST(trunc({0}) AS BIGINT) % 100)",
        "CAST({bool} AS INT)",
        "CAST(CAST({int} AS TEXT) AS BIGINT)",
        "CASE {int} WHEN 1 THEN {int?} WHEN 2 THEN {int?} ELSE {int?} END",
        "length({text})",
        "strpos({text}, 'b')",
        "extract({field} FROM {time})",
        "extract({field} FROM {zoned})",
        "extract({field} FROM {local})",
        "extract(day FROM {date})",
        "({date} - {date?})",
        "date_diff('day', {date}, {date?})",
        "extract(hour FROM current_date + {short}) => extract(hour FROM DATE '2025-01-01' + {0})",
    ],
    Type.FLOAT: [
        "({float} {sign} {float?})",
        "({float} {sign} {int})",
        "({float:column} * {int:column})",
        "({float} / 2)",
        "(- {float})",
        "abs({float})",
        "CAST({int} AS DOUBLE)",
        "floor({float})",
        "ceil({float})",
        "round({float})",
        "CAST(sign({float}) AS DOUBLE)",
        "({level} - 1000000)",
        "coalesce({int}, {float?})",
    ],
    Type.TEXT: [
        "upper({text})",
        "lower({text})",
        "({text} || {text?})",
        "concat({text}, {text?})",
        "substr({text}, {small}, {small})",
        "left({text}, {small})",
        "replace({text}, 'b', 'x')",
        "CAST({int} AS TEXT)",
        "CAST({date} AS TEXT)",
        "to_char({zoned}, 'YYYY-MM-DD HH24:MI') => strftime({0}, '%Y-%m-%d %H:%M')",
    ],
    Type.BOOL: [
        "({bool} AND {bool})",
        "({bool} OR {bool})",
        "({bool} AND {bool?})",
        "({bool} OR {bool?})",
        "(NOT {bool})",
        "(NOT {bool})",
        "({bool} IS {not} TRUE)",
        "({bool} IS {not} FALSE)",
        "({text} {not} LIKE {pattern}) => ({0} {1} LIKE {2} ESCAPE '\\')",
        "({text} {not} ILIKE {pattern}) => ({0} {1} ILIKE {2} ESCAPE '\\')",
        "({text} ~ '^[Ab]') => regexp_matches({0}, '^[Ab]')",
        "starts_with({text}, {text?})",
        "({int} {compare} {float?})",
        "({int} {not} IN (1, 2, NULL))",
        "({big} {compare} {int?})",
        "isnan({wild})",
        "({wild} {compare} {float?})",
        "({decimal} {compare} {price})",
        "({decimal} {compare} {price})",
        "({decimal} {not} IN ({price}, {price}))",
        "({decimal} {not} BETWEEN {price} AND {price})",
        "({decimal} {compare} {int})",
        "({decimal} {compare} {float:column})",
        "({time} {compare} {moment})",
        "({time} {compare} {local?})",
        "({time} {compare} {date?})",
        "({time} {not} BETWEEN {moment} AND {moment})",
        "({date} {compare} {day})",
        "({zoned} {compare} {moment})",
        "({zoned} {compare} TIMESTAMP {moment} AT TIME ZONE {zone})",
        "({time} {compare} TIMESTAMP {moment} AT TIME ZONE {zone}) => (zoned({0}) {1} TIMESTAMP {2} AT TIME ZONE {3})",
        "({zoned} {compare} {date?})",
        "({zoned} {compare} {time?}) => ({0} {1} zoned({2}))",
        "(CAST({zoned} AS TIME) {compare} TIME '09:30:00') => (CAST(CAST({0} AS TIMESTAMP) AS TIME) {1} TIME '09:30:00')",
        "(now() AT TIME ZONE {zone} {compare} now() {sign} {short}) => (now() {1} now() {2} {3})",
        "({time} < now() - {interval}) => ({0} < utc(now()) - {1})",
    ],
    Type.TIME: [
        "({time} {sign} {interval})",
        "({time} {sign} {span}) => ({0} {1} to_microseconds({2}))",
        "({time} + {int:column} * {short})",
        "date_trunc({unit}, {time})",
        "date_bin({short}, {time}) => bucket({0}, {1})",
        "time_bucket({long}, {time}) => bucket({0}, {1})",
        "date_bin({short}, {time}, TIMESTAMPTZ '2025-01-01 00:00:07Z') => time_bucket({0}, {1}, TIMESTAMP '2025-01-01 00:00:07')",
    ],
    Type.DECIMAL: [
        "({decimal} {sign} {decimal})",
        "({decimal} {sign} {price})",
        "({decimal:column} * {int:column})",
        "({decimal:column} * 1.5)",
        "(- {decimal})",
        "abs({decimal})",
        "round({decimal}, 1)",
        "round({decimal})",
        "floor({decimal})",
        "ceil({decimal})",
        "CAST({decimal} AS DECIMAL(18, 1))",
        "CAST({int} AS DECIMAL(18, 2))",
        "coalesce({decimal}, {price})",
    ],
    Type.WILD: ["abs({wild})", "({wild} * 2)", "({wild} * 0)", "({wild} + {float})"],
    Type.LEVEL: ["({level} + {float})"],
    Type.BIG: [
        "({big} / {small}) => ({0} // {1})",
        "({big} % 1000)",
        "date_diff({fixed_unit}, {time}, {time?})",
        "CAST(floor(extract(epoch FROM {time})) AS BIGINT)",
        "CAST(floor(extract(epoch FROM {zoned})) AS BIGINT)",
    ],
    Type.ZONED: [
        "({time?} AT TIME ZONE {zone}) => zoned({0})",
        "({time} AT TIME ZONE {zone}) => zoned({0})",
        "({zoned} {sign} {interval}) => shift({0}, {2} * {1}1)",
        "date_trunc({days}, {zoned})",
        "date_trunc('hour', {zoned}) => local_hour({0})",
        "date_bin({long}, {zoned}) => local_bucket({0}, {1}, TIMESTAMP '1970-01-01')",
        "time_bucket({long}, {time}, {zone}) => local_bucket({0}, zoned({1}), TIMESTAMP '1970-01-01')",
        (
            "time_bucket(INTERVAL '1 day', {time}, {zone}, TIMESTAMPTZ '2025-01-01 17:00:00-05:00')"
            " => local_bucket(INTERVAL '1 day', zoned({0}), CAST(TIMESTAMPTZ '2025-01-01 17:00:00-05:00' AS TIMESTAMP))"
        ),
    ],
    Type.LOCAL: [
        "({date?} {sign} {with_hours})",
        "({date} + TIME '09:30:00')",
        "CAST({date} AS TIMESTAMP)",
        "({local} {sign} {interval})",
    ],
    Type.DATE: [
        "CAST({time} AS DATE)",
        "CAST({zoned} AS DATE)",
        "CAST({local} AS DATE)",
        "({date} {sign} {small})",
        "({date} {sign} {whole_days}) => CAST({0} {1} {2} AS DATE)",
    ],
    Type.SPAN: [
        "({time} - {time?}) => (epoch_us({0}) - epoch_us({1}))",
        "({zoned} - {zoned}) => (epoch_us({0}) - epoch_us({1}))",
        "({span} {sign} {span?})",
        "({span?} * {small})",
        "({span:column} / 2) => ({0} // 2)",
        "(- {span})",
        "abs({span})",
    ],
    Type.ROUNDED: [
        "({float} / 3)",
        "({decimal} / {small})",
        "({decimal} * {float:column})",
        "CAST({decimal} AS DOUBLE)",
        "CAST({big} AS DOUBLE)",
        "sqrt(abs({float}))",
        "power({float}, 2)",
        "({wild} - {wild})",
        "({span} / INTERVAL '1 minute') => ({0} / 6e7)",
        "extract(epoch FROM {span}) => ({0} / 1e6)",
    ],
}

# A source without a column of the type gets its values from these.
CONVERSIONS = {
    Type.ZONED: "({time:column} AT TIME ZONE {zone}) => zoned({0})",
    Type.DATE: "CAST({time:column} AS DATE)",
    Type.LOCAL: "({date:column} + {with_hours})",
    Type.SPAN: "({time:column} - {time?}) => (epoch_us({0}) - epoch_us({1}))",
    Type.ROUNDED: "({float:column} / 3)",
}
