//! Prints the comparison at the end of a copy.

use serde_json::{Value as Json, json};
use tidewire_files::rows::influx::copy::{Compared, Copied, Tally};
use tidewire_store::Value;

use crate::base::output::{self, count};

pub fn print(copied: &Copied, server: &str) {
    let fields =
        || copied.tables.iter().flat_map(|it| it.fields.iter().map(move |field| (it, field)));
    let rows = fields().map(|(table, field)| {
        let result = match (&table.error, field.differs) {
            (Some(_), _) => "INCOMPLETE",
            (None, Some(_)) => "DIFFERS",
            (None, None) if table.has_garbled_text => "not UTF-8",
            (None, None) if field.is_only_counted => "only counted",
            (None, None) => "equal",
        };
        let both = |shown: &dyn Fn(&Tally) -> String| match field.differs {
            None => shown(&field.source),
            Some(_) => format!("{}, here {}", shown(&field.source), shown(&field.recording)),
        };
        let (counts, sums) = (both(&|it| count(it.count)), both(&|it| shown_sum(it, field)));
        vec![
            table.name.clone(),
            field.name.clone(),
            field.kind.name().to_owned(),
            counts,
            sums,
            result.to_owned(),
        ]
    });
    if fields().next().is_some() {
        output::print(&output::table(
            &["TABLE", "FIELD", "TYPE", ">COUNT", ">SUM", "RESULT"],
            rows,
        ));
    }
    output::say(&format!(
        "{server}: {} copied, {} compared{}",
        output::number(fetched(copied), "row"),
        output::number(copied.tables.len() as u64, "table"),
        verdict(copied)
    ));
    copied.notes.iter().for_each(|note| output::note(&output::plain(note)));
    for table in &copied.tables {
        let first = table.fields.iter().filter_map(|field| field.differs).min();
        let differs = first.map(|(first, last)| {
            format!(
                "it differs from InfluxDB, first between {} and {}. Was data deleted there, or written here only?",
                output::time(first),
                output::time(last)
            )
        });
        if let Some(what) = table.error.as_ref().or(differs.as_ref()) {
            output::note(&output::plain(&format!("error: {}: {what}", table.name)));
        }
    }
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
    let field = |field: &Compared| {
        let side = |tally: &Tally| json!({"count": tally.count, "sum": sum(tally, field)});
        json!({
            "field": field.name, "type": field.kind.name(), "equal": field.differs.is_none(),
            "only_counted": field.is_only_counted,
            "influxdb": side(&field.source), "tidewire": side(&field.recording),
        })
    };
    let tables = copied.tables.iter().map(|table| {
        let fields: Vec<_> = table.fields.iter().map(field).collect();
        json!({"table": table.name, "rows": table.rows, "error": table.error, "fields": fields})
    });
    // A list, as for files.
    json!([{
        "file": server, "rows": fetched(copied), "equal": copied.is_equal(),
        "verified": copied.is_verified(),
        "tables": tables.collect::<Vec<_>>(), "notes": copied.notes,
    }])
}

fn fetched(copied: &Copied) -> u64 {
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
        // Further digits depend on the order of the values.
        Some(Value::Float(sum)) if field.differs.is_none() && sum.abs() < 1e12 => {
            format!("{:?}", format!("{sum:.11e}").parse().unwrap_or(sum))
        }
        Some(_) => sum(tally, field).to_string(),
        None => "-".to_owned(),
    }
}
