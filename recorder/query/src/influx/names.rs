//! `"/scan"` in a statement means the topic `rt/scan`, unless something has that very name.

use std::borrow::Cow;

use tidewire_influxql::statement::{Measurement, Origin, Select, Statement, Which};

type Test<'a> = &'a dyn Fn(&str) -> bool;

/// The statement with the names that the recording has.
pub(crate) fn with_bus_names<'s>(
    statement: &'s Statement,
    is_topic: Test<'_>,
    is_table: Test<'_>,
) -> Cow<'s, Statement> {
    let on_bus = |name: &str| {
        let topic = tidewire_qos::names::dds_topic(name)?;
        (is_topic(&topic) && !is_topic(name) && !is_table(name)).then_some(topic)
    };
    let is_renamed =
        |from: &Measurement| matches!(&from.which, Which::Name(name) if on_bus(name).is_some());
    let is_needed = match statement {
        Statement::Select(select) => any(select, &is_renamed),
        Statement::Show(show) => show.from.iter().any(is_renamed),
        Statement::Delete(delete) | Statement::DropSeries(delete) => {
            delete.from.iter().any(is_renamed)
        }
        Statement::DropMeasurement(name) => {
            return on_bus(name)
                .map_or(Cow::Borrowed(statement), |it| Cow::Owned(Statement::DropMeasurement(it)));
        }
        _ => false,
    };
    if !is_needed {
        return Cow::Borrowed(statement);
    }
    let rename = |from: &mut Measurement| {
        if let Which::Name(name) = &mut from.which
            && let Some(topic) = on_bus(name)
        {
            *name = topic;
        }
    };
    let mut statement = statement.clone();
    match &mut statement {
        Statement::Select(select) => each(select, &rename),
        Statement::Show(show) => show.from.iter_mut().for_each(rename),
        Statement::Delete(delete) | Statement::DropSeries(delete) => {
            delete.from.iter_mut().for_each(rename)
        }
        _ => {}
    }
    Cow::Owned(statement)
}

fn any(select: &Select, test: &dyn Fn(&Measurement) -> bool) -> bool {
    select.from.iter().any(|from| match from {
        Origin::Measurement(measurement) => test(measurement),
        Origin::Select(inner) => any(inner, test),
    })
}

fn each(select: &mut Select, change: &dyn Fn(&mut Measurement)) {
    for from in &mut select.from {
        match from {
            Origin::Measurement(measurement) => change(measurement),
            Origin::Select(inner) => each(inner, change),
        }
    }
}
