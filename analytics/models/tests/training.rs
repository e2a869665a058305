//! Tests of training networks: the loss falls, the seed decides the result, too little data is
//! refused, and another model's weights give a better start. Most train on a simulated pump.

use crate::common::*;
use tidewire_forecast::{ForecastOptions, Forecaster, Method};
use tidewire_models::network::{Mixer, Shape};
use tidewire_models::{FitOptions, Kind, Model, ModelError};
use tidewire_stream::{SeriesKey, WindowSpec};

fn window() -> WindowSpec {
    WindowSpec { length: 32, hop: 16, lateness: 0, ..WindowSpec::default() }
}

/// Trains an autoencoder on `count` rows, and returns it with the loss of each epoch.
fn train_on_pump(count: usize, seed: u64) -> Result<(Model, Vec<f64>), ModelError> {
    let key = SeriesKey::new("t", "pump1", "");
    let data = timed_rows(vibration(count, 3, None), MS);
    let set = training_set(&["x", "y", "z"], &window(), &[(&key, &data)]);
    let options = FitOptions { epochs: 8, seed, ..FitOptions::default() };
    let mut losses = Vec::new();
    let model =
        Model::train(model_spec(Kind::Autoencoder, &window()), &set, &options, &mut |progress| {
            assert_eq!((progress.epoch, progress.epochs), (losses.len() + 1, 8));
            losses.push(progress.loss);
        })?;
    Ok((model, losses))
}

#[test]
fn the_loss_goes_down_and_the_seed_decides_everything() {
    let (first, losses) = train_on_pump(6_000, 1).unwrap();
    assert_eq!(losses.len(), 8);
    assert!(losses[7] < 0.6 * losses[0], "{losses:?}");
    assert_eq!(first.header().training.loss, losses.last().copied());

    let (again, _) = train_on_pump(6_000, 1).unwrap();
    assert_eq!(first.to_bytes().unwrap(), again.to_bytes().unwrap());

    let (other, _) = train_on_pump(6_000, 2).unwrap();
    assert_ne!(first.to_bytes().unwrap(), other.to_bytes().unwrap());
}

#[test]
fn too_little_data_is_reported_with_the_remedy() {
    let Err(error) = train_on_pump(200, 1) else { panic!("trained on 200 rows") };
    assert!(matches!(error, ModelError::TooLittleData { needed: 32, .. }), "{error}");
    assert!(error.to_string().contains("record for longer"), "{error}");
}

/// Each value is a nonlinear function of the one before, so no linear model predicts it.
fn logistic_map(count: usize, start: f64) -> Vec<f64> {
    let next = |value: &f64| Some(3.8 * value * (1.0 - value));
    std::iter::successors(Some(start), next).take(count).collect()
}

#[test]
fn a_network_forecasts_what_a_linear_model_cannot() {
    const TRAINING_ROWS: usize = 4200;
    let series: Vec<Vec<f64>> = (1..7).map(|n| logistic_map(6000, f64::from(n) / 11.0)).collect();
    let known: Vec<Vec<f64>> =
        series.iter().map(|values| values[..TRAINING_ROWS].to_vec()).collect();
    let mixer = Mixer::train(&known, 1, 1, &mut |_| {}).unwrap().unwrap();
    let options = ForecastOptions { steps: 1, ..ForecastOptions::default() };

    for values in &series {
        let mut forecaster = Forecaster::new(options);
        values[..TRAINING_ROWS].iter().for_each(|value| forecaster.push(*value));
        // `beside_last` is the error relative to that of repeating the last value.
        let linear_error = forecaster.forecast().beside_last.unwrap();

        forecaster.try_too(mixer.of(&values[..TRAINING_ROWS]).unwrap());
        values[TRAINING_ROWS..].iter().for_each(|value| forecaster.push(*value));

        let next = forecaster.forecast();
        let error = next.beside_last.unwrap();
        assert!(
            next.method == Method::Network && error < 0.8 * linear_error,
            "{error} {linear_error} {next:?}"
        );
    }

    // A short series gives no network.
    assert!(Mixer::train(&[vec![1.0; 30]], 1, 1, &mut |_| {}).unwrap().is_none());
}

#[test]
fn a_window_the_network_cannot_halve_is_refused() {
    assert!(matches!(Shape::new(60, 3), Err(ModelError::BadLength { length: 60 })));
    assert!(matches!(Shape::new(8, 3), Err(ModelError::BadLength { length: 8 })));
    assert!(Shape::new(64, 3).unwrap().size() < 4_000, "small enough to ship");
}

/// Trains on 1.5 s of a new pump, starting from the weights of `other` if there is one.
fn train_new_pump(other: Option<&Model>) -> Model {
    let rows = timed_rows(vibration(1_500, 9, None), MS);
    let key = SeriesKey::new("t", "pump9", "");
    let set = training_set(&["x", "y", "z"], &window(), &[(&key, &rows)]);
    let from = other.map(|other| other.weights_for(3, 32).unwrap());
    let options = FitOptions { epochs: 8, from, ..FitOptions::default() };
    Model::train(model_spec(Kind::Autoencoder, &window()), &set, &options, &mut |_| {}).unwrap()
}

#[test]
fn a_warm_start_needs_a_model_of_the_same_kind() {
    let (sister, _) = train_on_pump(20_000, 1).unwrap();

    let start = train_new_pump(Some(&sister)).start().unwrap();
    assert!(start.from_other && start.error < 0.8 * start.own_error, "{start:?}");
    assert_eq!(train_new_pump(None).start(), None);

    // The model's file records how its training started.
    let bytes = train_new_pump(Some(&sister)).to_bytes().unwrap();
    assert_eq!(Model::from_bytes(&bytes, "memory").unwrap().start(), Some(start));

    let error = sister.weights_for(2, 32).unwrap_err().to_string();
    assert!(error.contains("32 rows of 3 fields, not of 32 of 2"), "{error}");
}
