//! The forecasts of `tidewire forecast` as text and as JSON.
//!
//! A [`Forecast`] has a value for each step ahead, and the bounds of a prediction interval if there
//! was enough history. Its `beside_last` is its recent error, relative to that of repeating the
//! last value.

use serde_json::{Value as Json, json};
use tidewire_edge::base::output;
use tidewire_types::event::Forecast;

use crate::cli::analytics::chart::Prediction;

pub const HEADERS: [&str; 8] =
    ["FIELD", "FROM", ">NEXT", ">MIDPOINT", ">LAST", "UNTIL", "METHOD", ">ERROR"];

/// Prints a line per field, and every value if there is only one field.
pub fn print(forecasts: &[Forecast]) {
    output::print(&table(forecasts));
    if let [forecast] = forecasts {
        let digits = digits(forecast);
        let number = |value: f64| format!("{value:.digits$}");
        let rows = predictions(forecast).into_iter().map(|prediction| {
            let bound = |bound: f64| if bound.is_finite() { number(bound) } else { String::new() };
            vec![
                output::time(prediction.time),
                number(prediction.value),
                bound(prediction.low),
                bound(prediction.high),
            ]
        });
        output::say("");
        output::print(&output::table(&["TIME", ">VALUE", ">LOW", ">HIGH"], rows));
    }
    if forecasts.iter().any(|forecast| forecast.low.is_empty()) {
        output::note("some fields have no prediction interval: too little history");
    }
}

pub fn table(forecasts: &[Forecast]) -> String {
    output::table(&HEADERS, forecasts.iter().map(row))
}

pub fn print_json(forecasts: &[Forecast]) -> anyhow::Result<()> {
    output::json(&forecasts.iter().map(to_json).collect::<Vec<_>>())
}

pub fn to_json(forecast: &Forecast) -> Json {
    let mut object = json!({
        "field": forecast.field,
        "made_ns": forecast.made_ns,
        "step_ns": forecast.step_ns,
        "values": forecast.values,
        "low": forecast.low,
        "high": forecast.high,
        "method": forecast.method,
        "beside_last": forecast.beside_last.is_finite().then_some(forecast.beside_last),
    });
    if !forecast.topic.is_empty() {
        object["topic"] = json!(forecast.topic);
        object["point"] = json!(forecast.point);
    }
    object
}

/// The steps of a forecast. Missing bounds are NaN.
pub fn predictions(forecast: &Forecast) -> Vec<Prediction> {
    let bound = |bounds: &[f64], step: usize| bounds.get(step).copied().unwrap_or(f64::NAN);
    let values = forecast.values.iter().enumerate();
    values
        .map(|(step, value)| Prediction {
            time: time_of(forecast, step),
            value: *value,
            low: bound(&forecast.low, step),
            high: bound(&forecast.high, step),
        })
        .collect()
}

/// The time of the value at index `step`. The first is one step after the forecast was made.
fn time_of(forecast: &Forecast, step: usize) -> i64 {
    forecast.made_ns.saturating_add(forecast.step_ns.saturating_mul(step as i64 + 1))
}

pub fn row(forecast: &Forecast) -> Vec<String> {
    let digits = digits(forecast);
    let value = |step: usize| {
        let value = forecast.values.get(step).copied().unwrap_or(f64::NAN);
        match forecast.high.get(step).zip(forecast.low.get(step)) {
            Some((high, low)) => format!("{value:.digits$} ± {:.digits$}", (high - low) / 2.0),
            None => format!("{value:.digits$}"),
        }
    };
    let last = forecast.values.len().saturating_sub(1);
    let name = [&*forecast.topic, &*forecast.point, &*forecast.field]
        .into_iter()
        .filter(|part| !part.is_empty());
    vec![
        name.collect::<Vec<_>>().join(" "),
        output::time(time_of(forecast, 0)),
        value(0),
        value(last / 2),
        value(last),
        output::time(time_of(forecast, last)),
        forecast.method.clone(),
        if forecast.beside_last.is_finite() {
            format!("{:.2}", forecast.beside_last)
        } else {
            "unknown".into()
        },
    ]
}

/// The decimals needed to distinguish the values and their intervals.
fn digits(forecast: &Forecast) -> usize {
    let finite = || forecast.values.iter().copied().filter(|value| value.is_finite());
    let spread = finite().fold(f64::MIN, f64::max) - finite().fold(f64::MAX, f64::min);
    let widths = forecast.high.iter().zip(&forecast.values).map(|(high, value)| high - value);
    let smallest_difference =
        widths.chain([spread]).filter(|size| *size > 0.0).fold(f64::INFINITY, f64::min);
    let scale = if smallest_difference.is_finite() {
        smallest_difference
    } else {
        // Without a spread, five significant digits suffice.
        finite().next_back().map_or(1.0, |value| value.abs().max(1e-9)) / 1e3
    };
    // This shows two significant digits of the scale.
    (1.0 - scale.log10().floor()).clamp(0.0, 9.0) as usize
}
