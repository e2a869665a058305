"""The statements that are timed, and how each engine spells them."""

HOUR = "time >= {at(01:00:00)} AND time < {at(02:00:00)}"
# Each statement ends in few rows, so that the engines are timed and not the transfer. {…} is what dialects spell differently.
QUERIES = {
    "plant: one machine, one hour, by minute": f"SELECT {{bin(60)}} AS t, avg(celsius) FROM plant WHERE machine = 'm7' AND {HOUR} GROUP BY t",
    "plant: means by hour and machine": "SELECT {bin(3600)} AS t, machine, avg(celsius), avg(bar), max(amperes) FROM plant GROUP BY t, machine",
    "plant: by line while running": "SELECT line, avg(amperes), count(*) FROM plant WHERE running GROUP BY line",
    "plant: last value of each machine": "SELECT machine, {last(celsius)} FROM plant GROUP BY machine",
    "plant: rare rows": "SELECT count(*), min(bar) FROM plant WHERE celsius > 85",
    "plant: ten hottest": "SELECT celsius FROM plant ORDER BY celsius DESC LIMIT 10",
    "plant: newest ten rows": "SELECT time FROM plant ORDER BY time DESC LIMIT 10",
    "plant: deviation and correlation": "SELECT machine, {stddev}(bar), corr(celsius, amperes) FROM plant GROUP BY machine",
    "plant: largest step of each machine": "SELECT machine, max(d) FROM (SELECT machine, bar - {lag(bar)} OVER (PARTITION BY machine ORDER BY time) AS d FROM plant) GROUP BY machine",
    "market: bars of a minute": "SELECT {bin(60)} AS t, symbol, {first(price)}, max(price), min(price), {last(price)} FROM trades GROUP BY t, symbol",
    "market: volume-weighted price": "SELECT symbol, sum(price * size) / sum(size) FROM trades GROUP BY symbol",
    "market: trades beside their quotes": "SELECT trades.symbol, avg(price - bid) FROM trades {asof} GROUP BY trades.symbol",
    "robot: greatest acceleration by second": "SELECT {bin(1)} AS t, max(sqrt({ax} * {ax} + {ay} * {ay} + {az} * {az})) FROM {imu} GROUP BY t",
    "robot: mean of one value": "SELECT avg({gz}) FROM {imu}",
    "robot: rare rows": "SELECT count(*) FROM {imu} WHERE {ax} > 1.2",
    "robot: ten seconds": "SELECT count(*), avg({ax}) FROM {imu} WHERE time >= {at(00:05:00)} AND time < {at(00:05:10)}",
    "plant: last row of each machine": "SELECT machine, {last(celsius)}, {last(bar)}, {last(amperes)}, {last(rpm)} FROM plant GROUP BY machine",
    "plant: last value while stopped": "SELECT machine, {last(celsius)} FROM plant WHERE NOT running GROUP BY machine",
    "plant: newest row by DISTINCT ON": "SELECT DISTINCT ON (machine) machine, celsius, bar, rpm FROM plant ORDER BY machine, time DESC",
    "plant: newest row by rank": "SELECT machine, celsius, rpm FROM (SELECT *, row_number() OVER (PARTITION BY machine ORDER BY time DESC) AS n FROM plant) WHERE n = 1",
    "plant: highest mean of 100 rows": "SELECT machine, max(m) FROM (SELECT machine, avg(bar) OVER (PARTITION BY machine ORDER BY time ROWS 99 PRECEDING) AS m FROM plant) GROUP BY machine",
    "plant: distinct speeds by line": "SELECT line, count(DISTINCT rpm) FROM plant GROUP BY line",
    "market: volume-weighted price of 5 minutes": "SELECT symbol, avg(p) FROM (SELECT symbol, sum(price * size) OVER w / sum(size) OVER w AS p FROM trades WINDOW w AS (PARTITION BY symbol {range(300)})) GROUP BY symbol",
    "market: depth of the order book": "SELECT count(*), sum(level) FROM (SELECT {unnest(bid_sizes)} AS level FROM book)",
    "market: depth by symbol": "SELECT symbol, max(level) FROM (SELECT symbol, {unnest(bids)} AS level FROM book) GROUP BY symbol",
    "fleet: last value of each instance": "SELECT id, {last(battery)} FROM fleet GROUP BY id",
    "fleet: one instance": "SELECT count(*), avg(speed) FROM fleet WHERE id = 1234",
    "requests: distinct users by service": "SELECT service, count(DISTINCT client) FROM requests GROUP BY service",
    "requests: messages with a word": "SELECT count(*) FROM requests WHERE message LIKE '%timeout%'",
    "requests: ten most frequent paths": "SELECT path, count(*) AS n FROM requests GROUP BY path ORDER BY n DESC LIMIT 10",
    "meters: one of many series": "SELECT count(*), max(kwh) FROM meters WHERE meter = 'e1234'",
    "plant: five seconds before each fault": "SELECT f.code, avg(p.bar), count(*) FROM faults f JOIN plant p ON p.machine = f.machine AND p.time BETWEEN f.time - INTERVAL '5 seconds' AND f.time GROUP BY f.code",
    "market: trades around each fault": "SELECT f.code, avg(t.price) FROM trades t JOIN faults f ON t.time >= f.time - INTERVAL '2 seconds' AND t.time < f.time + INTERVAL '2 seconds' GROUP BY f.code",
    "plant: by model, from a table of machines": "SELECT m.model, avg(p.amperes), max(p.celsius) FROM plant p JOIN machines m ON p.machine = m.machine GROUP BY m.model",
    "plant: by local hour and line, with subtotals": "SELECT {local_hour} AS h, line, avg(amperes) FROM plant GROUP BY ROLLUP (h, line)",
    "market: depth from the lists of a table": "SELECT symbol, max(level) FROM (SELECT symbol, {unnest(bids)} AS level FROM levels) GROUP BY symbol",
    "fleet: largest step of each instance": "SELECT max(d) FROM (SELECT speed - {lag(speed)} OVER (PARTITION BY id ORDER BY time) AS d FROM fleet)",
    "meters: ten largest of many series": "SELECT max(kwh) AS most FROM meters GROUP BY meter ORDER BY most DESC LIMIT 10",
}
ASOF = "ASOF JOIN quotes ON trades.symbol = quotes.symbol AND trades.time >= quotes.time"
PLAIN = {"imu": "imu", "ax": "ax", "ay": "ay", "az": "az", "gz": "gz", "asof": ASOF}
RANGE = "ORDER BY time RANGE INTERVAL '% seconds' PRECEDING"
DIALECTS = {
    "tidewire": {
        "bin": "date_bin(INTERVAL '% seconds', time)",
        "at": "'2026-03-01T%Z'",
        "lag": "lag(%)",
        "stddev": "stddev",
        "range": RANGE,
        "unnest": "unnest(%)",
        "local_hour": "date_part('hour', time AT TIME ZONE 'Europe/Berlin')",
        "first": "first_value(% ORDER BY time)",
        "last": "last_value(% ORDER BY time)",
        "imu": '"rt/imu"',
        "asof": "ASOF JOIN quotes MATCH_CONDITION (trades.time >= quotes.time) ON trades.symbol = quotes.symbol",
        "gz": "angular_velocity.z",
        **{"a" + c: "linear_acceleration." + c for c in "xyz"},
    },
    "duckdb": {
        "bin": "time_bucket(INTERVAL '% seconds', time)",
        "at": "TIMESTAMP '2026-03-01 %'",
        "lag": "lag(%)",
        "stddev": "stddev",
        "range": RANGE,
        "unnest": "unnest(%)",
        "local_hour": "date_part('hour', timezone('Europe/Berlin', timezone('UTC', time)))",
        "first": "arg_min(%, time)",
        "last": "arg_max(%, time)",
        **PLAIN,
    },
    "clickhouse": {
        "bin": "toStartOfInterval(time, INTERVAL % SECOND)",
        "at": "'2026-03-01 %'",
        "lag": "lag(toNullable(%))",
        "stddev": "stddevSamp",
        # Its frames take no interval, and no offset beyond 32 bits.
        "range": "ORDER BY toUnixTimestamp64Milli(time) RANGE %000 PRECEDING",
        "unnest": "arrayJoin(%)",
        "local_hour": "toHour(time, 'Europe/Berlin')",
        "first": "argMin(%, time)",
        "last": "argMax(%, time)",
        **PLAIN,
    },
}


def spell(text: str, words: dict[str, str]) -> str:
    """Replaces each `{name}` or `{name(argument)}` by a dialect's words, in which `%` stands for the argument."""
    while "{" in text:
        start = text.index("{")
        end = text.index("}", start)
        name, _, argument = text[start + 1 : end].partition("(")
        text = text[:start] + words[name].replace("%", argument[:-1]) + text[end + 1 :]
    return text
