//! Prints the comparison at the end of `tidewire import influxdb://…`.
//!
//! For each field, both InfluxDB (the source) and the recording give a [`Tally`]: the count and the
//! sum of its values.

use serde_json::{Value as Json, json};
use tidewire_edge::base::output;
use tidewire_edge::base::output::count;
use tidewire_files::rows::influx::copy::{Compared, Copied, CopiedTable, Tally};
use tidewire_store::Value;

pub fn print(copied: &Copied, server: &str) {
    let mut rows = Vec::new();
    for table in &copied.tables {
        rows.extend(table.fields.iter().map(|field| row(table, field)));
    }
    if !rows.is_empty() {
        output::print(&output::table(
            &["TABLE", "FIELD", "TYPE", ">COUNT", ">SUM", "RESULT"],
            rows,
        ));
    }
    output::say(&format!(
        "{server}: {} copied, {} compared{}",
        output::number(fetched_rows(copied), "row"),
        output::number(copied.tables.len() as u64, "table"),
        verdict(copied)
    ));
    for note in &copied.notes {
        output::note(&output::plain(note));
    }
    for table in &copied.tables {
        if let Some(problem) = problem(table) {
            output::note(&output::plain(&format!("error: {}: {problem}", table.name)));
        }
    }
}

fn row(table: &CopiedTable, field: &Compared) -> Vec<String> {
    let result = if table.error.is_some() {
        "INCOMPLETE"
    } else if field.differs.is_some() {
        "DIFFERS"
    } else if table.has_garbled_text {
        "not UTF-8"
    } else if field.is_only_counted {
        "only counted"
    } else {
        "equal"
    };
    vec![
        table.name.clone(),
        field.name.clone(),
        field.kind.name().to_owned(),
        tally_cell(field, |tally| count(tally.count)),
        tally_cell(field, |tally| shown_sum(tally, field)),
        result.to_owned(),
    ]
}

/// InfluxDB's figure, and the recording's too if the field differs.
fn tally_cell(field: &Compared, figure: impl Fn(&Tally) -> String) -> String {
    match field.differs {
        None => figure(&field.source),
        Some(_) => format!("{}, here {}", figure(&field.source), figure(&field.recording)),
    }
}

/// Why a table is incomplete, or else where it first differs.
fn problem(table: &CopiedTable) -> Option<String> {
    if table.error.is_some() {
        return table.error.clone();
    }
    let (first, last) = table.fields.iter().filter_map(|field| field.differs).min()?;
    Some(format!(
        "it differs from InfluxDB, first between {} and {}. Was data deleted there, or written \
         here only?",
        output::time(first),
        output::time(last)
    ))
}

fn verdict(copied: &Copied) -> &'static str {
    if copied.is_verified() {
        ", all equal"
    } else if copied.is_equal() {
        "; counts and sums agree, but not everything was compared"
    } else {
        ""
    }
}

pub fn json(copied: &Copied, server: &str) -> Json {
    let tables = copied.tables.iter().map(|table| {
        let fields: Vec<_> = table.fields.iter().map(field_json).collect();
        json!({"table": table.name, "rows": table.rows, "error": table.error, "fields": fields})
    });
    // The output is a list, as that of an import of files is.
    json!([{
        "file": server,
        "rows": fetched_rows(copied),
        "equal": copied.is_equal(),
        "verified": copied.is_verified(),
        "tables": tables.collect::<Vec<_>>(),
        "notes": copied.notes,
    }])
}

fn field_json(field: &Compared) -> Json {
    let side = |tally: &Tally| json!({"count": tally.count, "sum": sum(tally, field)});
    json!({
        "field": field.name,
        "type": field.kind.name(),
        "equal": field.differs.is_none(),
        "only_counted": field.is_only_counted,
        "influxdb": side(&field.source),
        "tidewire": side(&field.recording),
    })
}

fn fetched_rows(copied: &Copied) -> u64 {
    copied.tables.iter().map(|table| table.rows).sum()
}

fn sum(tally: &Tally, field: &Compared) -> Json {
    match tally.sum(field.kind) {
        Some(Value::Float(sum)) => sum.into(),
        Some(Value::Integer(sum)) => sum.into(),
        Some(Value::Unsigned(sum)) => sum.into(),
        _ => Json::Null,
    }
}

fn shown_sum(tally: &Tally, field: &Compared) -> String {
    match tally.sum(field.kind) {
        // The sum is rounded to 12 digits, because further ones depend on the order of the values.
        Some(Value::Float(sum)) if field.differs.is_none() && sum.abs() < 1e12 => {
            format!("{:?}", format!("{sum:.11e}").parse().unwrap_or(sum))
        }
        Some(_) => sum(tally, field).to_string(),
        None => "-".to_owned(),
    }
}
