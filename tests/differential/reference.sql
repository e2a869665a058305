-- Prepares DuckDB to give Tidewire's statements the meaning that they have in PostgreSQL.
SET default_null_order = 'nulls_last_on_asc_first_on_desc';
SET threads = 1;
-- The reference is to be right rather than fast.
PRAGMA disable_optimizer;

CREATE MACRO zoned(time) AS timezone('UTC', CAST(time AS TIMESTAMP));
CREATE MACRO utc(time) AS timezone('UTC', time);
-- Weeks begin on Monday.
CREATE MACRO first_bucket(length) AS CASE length WHEN INTERVAL '7 days' THEN TIMESTAMP '1970-01-05' ELSE TIMESTAMP '1970-01-01' END;
CREATE MACRO bucket(length, time) AS time_bucket(length, time, first_bucket(length));
CREATE MACRO local_bucket(length, time, origin) AS CAST(time_bucket(length, CAST(time AS TIMESTAMP), origin) AS TIMESTAMPTZ);
-- Months come first, then days, then the time. DuckDB's own sum takes the opposite order if they are negative.
CREATE MACRO shift(time, span) AS
    time + date_trunc('month', span) + (date_trunc('day', span) - date_trunc('month', span)) + (span - date_trunc('day', span));
-- This keeps apart the two hours that have one name when the clocks go back.
CREATE MACRO local_hour(time) AS time - (CAST(time AS TIMESTAMP) - date_trunc('hour', CAST(time AS TIMESTAMP)));

-- DuckDB's own variance fails on NaN and infinite values.
CREATE MACRO variance_of(numbers, lost_degrees) AS CASE
    WHEN coalesce(list_count(numbers), 0) <= lost_degrees THEN NULL
    WHEN NOT isfinite(list_sum(numbers)) THEN CAST('NaN' AS DOUBLE)
    ELSE list_var_pop(numbers) * list_count(numbers) / (list_count(numbers) - lost_degrees)
END;
