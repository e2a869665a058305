//! The prices behind the simulated trading gateway: twenty correlated geometric random walks.
//!
//! Each price follows a *common factor*, the market as a whole, in proportion to its *beta*, and
//! has a random part of its own. The market switches at random between a calm and a turbulent
//! *regime*. A symbol is identified by its index, and volatilities are per year.
//!
//! ```
//! use rand::{SeedableRng, rngs::StdRng};
//! use tidewire_sim::gateway::prices::Market;
//!
//! let mut market = Market::new();
//! market.step(0.001, &mut StdRng::seed_from_u64(1));
//! let (symbol, bid, ask) = market.book(0);
//! assert_eq!(symbol, "AUR");
//! assert!(ask - bid >= 0.0099, "at least a tick");
//! ```

use rand::Rng;
use rand::rngs::StdRng;

use crate::noise::gauss;

/// Symbols of the market.
pub const SYMBOLS: usize = 20;

/// Smallest price step.
const TICK: f64 = 0.01;
const TICKS_PER_UNIT: f64 = 100.0;

/// Seconds of trading in a year of 252 days of 6.5 hours.
const YEAR_S: f64 = 252.0 * 6.5 * 3600.0;

struct Listing {
    ticker: &'static str,
    opening_price: f64,
    volatility: f64,
    beta: f64,
}

const LISTINGS: [Listing; SYMBOLS] = [
    Listing { ticker: "AUR", opening_price: 182.4, volatility: 0.28, beta: 1.1 },
    Listing { ticker: "BOR", opening_price: 64.2, volatility: 0.35, beta: 0.9 },
    Listing { ticker: "CER", opening_price: 412.7, volatility: 0.24, beta: 1.2 },
    Listing { ticker: "DUN", opening_price: 27.9, volatility: 0.48, beta: 1.4 },
    Listing { ticker: "ELM", opening_price: 98.3, volatility: 0.22, beta: 0.7 },
    Listing { ticker: "FJO", opening_price: 143.6, volatility: 0.31, beta: 1.0 },
    Listing { ticker: "GAL", opening_price: 55.1, volatility: 0.40, beta: 1.1 },
    Listing { ticker: "HAV", opening_price: 231.0, volatility: 0.26, beta: 0.8 },
    Listing { ticker: "IRI", opening_price: 18.6, volatility: 0.55, beta: 1.5 },
    Listing { ticker: "JUN", opening_price: 76.4, volatility: 0.33, beta: 0.9 },
    Listing { ticker: "KIT", opening_price: 305.2, volatility: 0.29, beta: 1.3 },
    Listing { ticker: "LUM", opening_price: 121.8, volatility: 0.27, beta: 1.0 },
    Listing { ticker: "MAR", opening_price: 49.7, volatility: 0.38, beta: 0.8 },
    Listing { ticker: "NOR", opening_price: 88.0, volatility: 0.21, beta: 0.6 },
    Listing { ticker: "OLM", opening_price: 164.9, volatility: 0.30, beta: 1.1 },
    Listing { ticker: "PYR", opening_price: 35.3, volatility: 0.45, beta: 1.3 },
    Listing { ticker: "QUA", opening_price: 258.4, volatility: 0.25, beta: 0.9 },
    Listing { ticker: "RIV", opening_price: 71.2, volatility: 0.36, beta: 1.0 },
    Listing { ticker: "SOL", opening_price: 110.5, volatility: 0.42, beta: 1.6 },
    Listing { ticker: "TID", opening_price: 196.1, volatility: 0.23, beta: 0.7 },
];

const COMMON_VOLATILITY: f64 = 0.16;
const MIN_OWN_VARIANCE: f64 = 0.01;

// A flash crash lowers the logarithm of the common factor by its depth. It spends the first share
// of its time falling, and the rest recovering.
const CRASH_DEPTH: f64 = 0.07;
const CRASH_FALL_SHARE: f64 = 0.33;
const CRASH_RECOVERY_SHARE: f64 = 0.67;

// Each regime lasts this long on average.
const CALM_S: f64 = 40.0;
const TURBULENT_S: f64 = 8.0;

// These factors are relative to the calm regime. In a crash, market makers step away.
const TURBULENT_VOLATILITY: f64 = 2.5;
const TURBULENT_SPREAD: f64 = 1.6;
const CRASH_SPREAD: f64 = 10.0;

// These factors on the order flow average to 1 over the two regimes.
const CALM_ACTIVITY: f64 = 0.94;
const TURBULENT_ACTIVITY: f64 = 1.3;

/// Market makers ask for a spread of this many seconds' worth of volatility.
const SPREAD_HORIZON_S: f64 = 4.0;

/// A trade moves the price by this many ticks.
const IMPACT_TICKS: f64 = 0.05;

/// All prices and what drives them.
#[derive(Clone, Debug)]
pub struct Market {
    log_price: [f64; SYMBOLS],
    /// Cumulated popularity, for drawing symbols: a few make most of the traffic.
    popularity: [f64; SYMBOLS],
    is_turbulent: bool,
    /// How far a flash crash has lowered the logarithm of the common factor at present.
    crash_fall: f64,
    is_crashing: bool,
}

impl Default for Market {
    fn default() -> Self {
        Self::new()
    }
}

impl Market {
    /// All symbols at their opening prices, in the calm regime.
    pub fn new() -> Self {
        // Popularity falls with the rank by Zipf's law, which the offset flattens at the top.
        let mut popularity = [0.0; SYMBOLS];
        let mut sum = 0.0;
        for (rank, slot) in popularity.iter_mut().enumerate() {
            sum += 1.0 / (rank as f64 + 3.0);
            *slot = sum;
        }
        let popularity = popularity.map(|cumulated| cumulated / sum);
        Self {
            log_price: LISTINGS.map(|listing| listing.opening_price.ln()),
            popularity,
            is_turbulent: false,
            crash_fall: 0.0,
            is_crashing: false,
        }
    }

    /// Moves all prices by `dt` seconds.
    pub fn step(&mut self, dt: f64, rng: &mut StdRng) {
        let mean_regime_s = if self.is_turbulent { TURBULENT_S } else { CALM_S };
        if rng.random_bool((dt / mean_regime_s).min(1.0)) {
            self.is_turbulent = !self.is_turbulent;
        }

        let regime_factor = if self.is_turbulent { TURBULENT_VOLATILITY } else { 1.0 };
        let scale = regime_factor * (dt / YEAR_S).sqrt();
        let common_move = COMMON_VOLATILITY * gauss(rng);
        for (log_price, Listing { volatility, beta, .. }) in self.log_price.iter_mut().zip(LISTINGS)
        {
            // A symbol's own part is the variance that the common factor does not explain.
            let own_variance = volatility * volatility - (COMMON_VOLATILITY * beta).powi(2);
            let own_move = own_variance.max(MIN_OWN_VARIANCE).sqrt() * gauss(rng);
            *log_price += scale * (beta * common_move + own_move);
        }
    }

    /// Sets how far a flash crash has come (0 to 1), or that there is none.
    ///
    /// Prices fall within the first third and recover by the end.
    pub fn crash(&mut self, progress: Option<f64>) {
        let share_of_depth = match progress {
            None => 0.0,
            Some(progress) if progress < CRASH_FALL_SHARE => progress / CRASH_FALL_SHARE,
            Some(progress) => (1.0 - progress) / CRASH_RECOVERY_SHARE,
        };
        self.crash_fall = CRASH_DEPTH * share_of_depth;
        self.is_crashing = progress.is_some();
    }

    /// Returns how busy the market is, relative to its long-term mean.
    pub fn excitement(&self) -> f64 {
        if self.is_turbulent || self.is_crashing { TURBULENT_ACTIVITY } else { CALM_ACTIVITY }
    }

    /// Draws the symbol of the next event.
    pub fn pick(&self, rng: &mut StdRng) -> usize {
        let draw: f64 = rng.random();
        self.popularity.iter().position(|cumulated| draw < *cumulated).unwrap_or(SYMBOLS - 1)
    }

    /// Ticker, best bid and best offer of a symbol.
    pub fn book(&self, index: usize) -> (&'static str, f64, f64) {
        let Listing { ticker, volatility, beta, .. } = LISTINGS[index];
        let mid_price = (self.log_price[index] - beta * self.crash_fall).exp();

        let calm_spread = mid_price * volatility * (SPREAD_HORIZON_S / YEAR_S).sqrt();
        let regime_factor = if self.is_turbulent { TURBULENT_SPREAD } else { 1.0 };
        let crash_factor = if self.is_crashing { CRASH_SPREAD } else { 1.0 };
        let spread = calm_spread * regime_factor * crash_factor;

        // Prices are whole ticks until the last division, so that they print with two decimals.
        let spread_ticks = (spread / TICK).round().max(1.0);
        let bid_ticks = ((mid_price - spread_ticks * TICK / 2.0) / TICK).round().max(1.0);
        (ticker, bid_ticks / TICKS_PER_UNIT, (bid_ticks + spread_ticks) / TICKS_PER_UNIT)
    }

    /// A taker on the `side` (+1 buys, -1 sells) moves the price by a fraction of a tick.
    pub fn impact(&mut self, index: usize, side: f64) {
        let price = self.log_price[index].exp();
        self.log_price[index] += side * IMPACT_TICKS * TICK / price;
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn prices_of_a_day_spread_as_their_volatility_says() {
        let mut rng = StdRng::seed_from_u64(4);
        let mut market = Market::new();
        let mut moves = Vec::new();
        for _ in 0..4_000 {
            let before = market.log_price[0];
            market.step(1.0, &mut rng);
            moves.push(market.log_price[0] - before);
        }
        let sigma = (moves.iter().map(|m| m * m).sum::<f64>() / moves.len() as f64).sqrt();
        let calm = 0.28 / YEAR_S.sqrt();
        assert!(sigma > 0.9 * calm && sigma < TURBULENT_VOLATILITY * calm, "{sigma} beside {calm}");
    }

    #[test]
    fn a_flash_crash_falls_and_comes_back() {
        let mut market = Market::new();
        let middle = |m: &Market| m.book(0).1;
        let open = middle(&market);
        market.crash(Some(0.33));
        assert!(middle(&market) < 0.95 * open);
        market.crash(None);
        assert!((middle(&market) - open).abs() < 0.05);
    }

    #[test]
    fn neighbours_move_together() {
        let mut rng = StdRng::seed_from_u64(8);
        let mut market = Market::new();
        let (mut xy, mut xx, mut yy) = (0.0, 0.0, 0.0);
        for _ in 0..5_000 {
            let before = market.log_price;
            market.step(1.0, &mut rng);
            let (x, y) = (market.log_price[0] - before[0], market.log_price[2] - before[2]);
            (xy, xx, yy) = (xy + x * y, xx + x * x, yy + y * y);
        }
        let correlation = xy / (xx * yy).sqrt();
        assert!(correlation > 0.3 && correlation < 0.9, "{correlation}");
    }
}
