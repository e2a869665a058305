//! Training goes down, is the same for the same seed, and says when there is too little.

use crate::common::*;
use tidewire_models::network::Shape;
use tidewire_models::{FitOptions, Kind, Model, ModelError};
use tidewire_stream::{SeriesKey, WindowSpec};

fn window() -> WindowSpec {
    WindowSpec { length: 32, hop: 16, lateness: 0, ..WindowSpec::default() }
}

fn train_on(count: usize, seed: u64) -> Result<(Model, Vec<f64>), ModelError> {
    let key = SeriesKey::new("t", "pump1", "");
    let data = rows(vibration(count, 3, None), MS);
    let set = set(&["x", "y", "z"], &window(), &[(&key, &data)]);
    let options = FitOptions { epochs: 8, seed, ..FitOptions::default() };
    let mut losses = Vec::new();
    let model = Model::train(spec(Kind::Autoencoder, &window()), &set, &options, &mut |p| {
        assert_eq!((p.epoch, p.epochs), (losses.len() + 1, 8));
        losses.push(p.loss);
    })?;
    Ok((model, losses))
}

#[test]
fn the_loss_goes_down_and_the_seed_decides_everything() {
    let (one, losses) = train_on(6_000, 1).unwrap();
    assert_eq!(losses.len(), 8);
    assert!(losses[7] < 0.6 * losses[0], "{losses:?}");
    assert_eq!(one.header().training.loss, losses.last().copied());
    let (again, _) = train_on(6_000, 1).unwrap();
    assert_eq!(one.to_bytes().unwrap(), again.to_bytes().unwrap());
    let (other, _) = train_on(6_000, 2).unwrap();
    assert_ne!(one.to_bytes().unwrap(), other.to_bytes().unwrap());
}

#[test]
fn too_little_data_is_reported_with_the_remedy() {
    let Err(error) = train_on(200, 1) else { panic!("trained on 200 rows") };
    assert!(matches!(error, ModelError::TooLittleData { needed: 32, .. }), "{error}");
    assert!(error.to_string().contains("record for longer"), "{error}");
}

#[test]
fn a_network_forecasts_what_a_linear_model_cannot() {
    use tidewire_forecast::{ForecastOptions, Forecaster, Method};
    use tidewire_models::network::Mixer;

    // Each value is a nonlinear function of the one before: no linear model predicts it.
    let curve = |count: usize, start: f64| -> Vec<f64> {
        let next = |value: &f64| Some(3.8 * value * (1.0 - value));
        std::iter::successors(Some(start), next).take(count).collect()
    };
    let series: Vec<Vec<f64>> = (1..7).map(|n| curve(6000, f64::from(n) / 11.0)).collect();
    let known: Vec<Vec<f64>> = series.iter().map(|values| values[..4200].to_vec()).collect();
    let mixer = Mixer::train(&known, 1, 1, &mut |_| {}).unwrap().unwrap();
    let options = ForecastOptions { steps: 1, ..ForecastOptions::default() };
    for values in &series {
        let mut forecaster = Forecaster::new(options);
        values[..4200].iter().for_each(|value| forecaster.push(*value));
        let without = forecaster.forecast().beside_last.unwrap();
        forecaster.try_too(mixer.of(&values[..4200]).unwrap());
        values[4200..].iter().for_each(|value| forecaster.push(*value));
        let next = forecaster.forecast();
        let error = next.beside_last.unwrap();
        assert!(
            next.method == Method::Network && error < 0.8 * without,
            "{error} {without} {next:?}"
        );
    }
    assert!(Mixer::train(&[vec![1.0; 30]], 1, 1, &mut |_| {}).unwrap().is_none());
}

#[test]
fn a_window_the_network_cannot_halve_is_refused() {
    assert!(matches!(Shape::new(60, 3), Err(ModelError::BadLength { length: 60 })));
    assert!(matches!(Shape::new(8, 3), Err(ModelError::BadLength { length: 8 })));
    assert!(Shape::new(64, 3).unwrap().size() < 4_000, "small enough to ship");
}

/// A few seconds of a pump, and a model that was begun with another one's network.
fn begun_with(other: Option<&Model>, rows_there: Vec<tidewire_stream::Row>) -> Model {
    let key = SeriesKey::new("t", "pump9", "");
    let set = set(&["x", "y", "z"], &window(), &[(&key, &rows_there)]);
    let from = other.map(|other| other.weights_for(3, 32).unwrap());
    let options = FitOptions { epochs: 8, from, ..FitOptions::default() };
    Model::train(spec(Kind::Autoencoder, &window()), &set, &options, &mut |_| {}).unwrap()
}

#[test]
fn a_warm_start_needs_a_model_of_the_same_kind() {
    let (sister, _) = train_on(20_000, 1).unwrap();
    let few = || rows(vibration(1_500, 9, None), MS);
    let start = begun_with(Some(&sister), few()).start().unwrap();
    assert!(start.from_other && start.error < 0.8 * start.own_error, "{start:?}");
    assert_eq!(begun_with(None, few()).start(), None);
    let bytes = begun_with(Some(&sister), few()).to_bytes().unwrap();
    assert_eq!(Model::from_bytes(&bytes, "memory").unwrap().start(), Some(start));

    let error = sister.weights_for(2, 32).unwrap_err().to_string();
    assert!(error.contains("32 rows of 3 fields, not of 32 of 2"), "{error}");
}
