//! Fuzzes the parser and the executor of InfluxQL, on a small table in memory.

use tidewire_influxql::{
    Cells, Chunk, Column, Field, FieldType, Options, Scan, Source, SourceError, Table, Take, parse,
    run as answer,
};

use crate::memory::bounded;

/// Each statement returns a result or an error; a syntax error must have a position.
pub fn run(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let pumps = Pumps::new();
    let options = Options {
        now: 60_000_000_000,
        strict: data.len().is_multiple_of(2),
        most_rows: 2000,
        most_bytes: 1 << 20,
        ..Options::default()
    };
    bounded(data.len(), || match parse(&text) {
        Ok(statements) => {
            for statement in statements.iter().filter(|statement| !statement.is_change()) {
                if let Err(error) = answer(statement, &pumps, &options) {
                    assert!(!error.to_string().is_empty());
                }
            }
        }
        Err(error) => {
            let line = text.split('\n').nth(error.line - 1).unwrap_or_default();
            assert!(error.column <= line.chars().count() + 1, "{error}");
        }
    });
}

/// One measurement with three series: a value every second.
pub struct Pumps {
    tags: Vec<String>,
    fields: Vec<Field>,
}

const SITES: [&str; 3] = ["bergen", "oslo", ""];

impl Pumps {
    pub fn new() -> Self {
        let fields = [
            ("flow", FieldType::Float),
            ("note", FieldType::String),
            ("on", FieldType::Boolean),
            ("total", FieldType::Unsigned),
            ("turns", FieldType::Integer),
        ];
        let fields = fields.map(|(name, kind)| Field::new(name, kind)).to_vec();
        Self { tags: vec!["site".into()], fields }
    }
}

impl Source for Pumps {
    fn measurements(&self, _policy: Option<&str>) -> Result<Vec<String>, SourceError> {
        Ok(vec!["pump".into()])
    }

    fn table(
        &self,
        _policy: Option<&str>,
        name: &str,
    ) -> Result<Option<Box<dyn Table + '_>>, SourceError> {
        Ok(if name == "pump" { Some(Box::new(self)) } else { None })
    }
}

impl Table for &Pumps {
    fn tags(&self) -> &[String] {
        &self.tags
    }

    fn fields(&self) -> &[Field] {
        &self.fields
    }

    fn series(&self) -> usize {
        SITES.len()
    }

    fn tag(&self, series: usize, _tag: usize) -> &str {
        SITES[series]
    }

    fn scan(&self, scan: &Scan<'_>, take: &mut Take<'_>) -> Result<(), SourceError> {
        let seconds = (0..60i64).filter(|second| scan.times.contains(&(second * 1_000_000_000)));
        let seconds: Vec<i64> = seconds.collect();
        let times: Vec<i64> = seconds.iter().map(|second| second * 1_000_000_000).collect();
        let flow: Vec<f64> = seconds.iter().map(|second| *second as f64 / 7.0).collect();
        let notes: Vec<&str> = seconds.iter().map(|second| SITES[*second as usize % 3]).collect();
        let on: Vec<bool> = seconds.iter().map(|second| second % 5 > 0).collect();
        let total: Vec<u64> = seconds.iter().map(|second| u64::MAX - *second as u64).collect();
        let turns: Vec<i64> = seconds.iter().map(|second| i64::MIN + second).collect();

        let cells = [
            Cells::Float(&flow),
            Cells::String(&notes),
            Cells::Boolean(&on),
            Cells::Unsigned(&total),
            Cells::Integer(&turns),
        ];
        // Every fifth row has no values.
        let column = |field: &usize| Column { cells: cells[*field], valid: Some(&on) };
        let columns: Vec<Column<'_>> = scan.fields.iter().map(column).collect();
        for series in scan.series {
            let _ = take(*series, &Chunk { times: &times, columns: &columns });
        }
        Ok(())
    }
}

pub const WORDS: &[&str] = &[
    "SELECT ",
    " FROM pump",
    " WHERE ",
    " GROUP BY time(7s)",
    " GROUP BY site",
    " AND ",
    " OR ",
    " fill(linear)",
    " fill(previous)",
    " ORDER BY time DESC",
    " LIMIT 2 OFFSET 1",
    " SLIMIT 1 SOFFSET 1",
    " tz('Europe/Berlin')",
    "mean(",
    "median(",
    "derivative(",
    "moving_average(",
    "integral(",
    "top(",
    "distinct(",
    "flow",
    "turns",
    "total",
    "time > now() - 1m",
    "::tag",
    "=~ /o/",
    "!~",
    "/(",
    "((((((((",
    "'",
    "\"",
    "\\",
    "--",
    "/*",
    "*/",
    "$x",
    "1e308",
    "9223372036854775807",
    "99999999999w",
    "µ",
    ";",
];

pub fn seeds() -> Vec<Vec<u8>> {
    [
        "SELECT mean(flow), max(turns) - min(total) FROM pump WHERE time >= 0 AND time < 60s AND site != 'oslo' \
         GROUP BY time(10s, 3s), site fill(previous) ORDER BY time DESC LIMIT 3",
        "SELECT derivative(mean(flow), 10s), cumulative_sum(count(\"on\")) FROM pump WHERE time > now() - 1m \
         GROUP BY time(20s) fill(linear) tz('Europe/Berlin')",
        "SELECT percentile(x, 50), y FROM (SELECT flow % 7 AS x, turns & 3 AS y FROM pump WHERE note =~ /s.o$/) \
         WHERE x > 2 GROUP BY *",
        "SELECT top(flow, site, 2), note FROM /^p.*p$/; SELECT * FROM pump LIMIT 2 OFFSET 1",
        "SELECT spread(flow), stddev(turns), mode(note), integral(flow, 1m), distinct(\"on\") FROM pump",
        "SHOW TAG VALUES FROM pump WITH KEY IN (site, \"b\") WHERE time > 5s LIMIT 5; SHOW FIELD KEYS; SHOW SERIES",
        "DELETE FROM pump WHERE time < '2024-01-01' /* all */; DROP SERIES WHERE site = ''",
    ]
    .iter()
    .map(|text| text.as_bytes().to_vec())
    .collect()
}
