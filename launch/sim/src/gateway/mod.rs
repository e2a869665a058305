//! A trading gateway: quotes and trades of twenty correlated symbols, in bursts.
//!
//! Prices are geometric random walks with a common factor and two volatility regimes
//! ([`prices`]); events arrive as a self-exciting process ([`arrivals`]), as order flow does; the
//! spread follows volatility and never falls below a tick.
//!
//! ```
//! use tidewire_sim::gateway::{Event, Gateway, Options};
//!
//! let mut gateway = Gateway::new(&Options { rate: 2000.0, ..Options::default() });
//! let mut events = 0;
//! for _ in 0..1000 {
//!     gateway.step(0.001, |event| {
//!         events += 1;
//!         if let Event::Quote { bid, ask, .. } = event {
//!             assert!(bid > 0.0 && ask > bid);
//!         }
//!     });
//! }
//! assert!(events > 500, "{events} events in a second");
//! ```

pub mod arrivals;
pub mod prices;

mod node;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde::{Deserialize, Serialize};

use crate::fault::{Fault, Kind, Plan};
use crate::noise::gauss;
use arrivals::Arrivals;
use prices::{Market, SYMBOLS};

pub use node::run;

const SHARES_PER_LOT: u32 = 100;
const MAX_LOTS: f64 = 500.0;

// The number of lots in an order is log-normal, with these parameters.
const LOG_LOTS_MEAN: f64 = 0.9;
const LOG_LOTS_SIGMA: f64 = 0.9;

/// What a launch file or `tidewire sim gateway` may set.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Options {
    /// Collection point: part of the key of every sample.
    pub point: String,
    /// Seed of prices, order flow and faults.
    pub seed: u64,
    /// Mean events (quotes and trades) a second.
    pub rate: f64,
    /// Share of the events that are trades.
    pub trades: f64,
    /// The faults to inject.
    pub faults: Plan,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            point: "exchange/gateway".into(),
            seed: 1,
            rate: 2000.0,
            trades: 0.15,
            faults: Plan { kinds: vec![Kind::FlashCrash, Kind::StaleFeed], ..Plan::default() },
        }
    }
}

/// What the feed carries.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Event {
    /// A new best bid and offer.
    Quote {
        symbol: &'static str,
        /// Best bid.
        bid: f64,
        /// Best offer.
        ask: f64,
        /// Shares bid for.
        bid_size: u32,
        /// Shares offered.
        ask_size: u32,
    },
    /// A trade at the bid or the offer.
    Trade {
        symbol: &'static str,
        /// Price paid.
        price: f64,
        /// Shares.
        size: u32,
        /// Whether the buyer took the offer.
        bought: bool,
    },
}

/// Market and order flow behind one feed.
#[derive(Clone, Debug)]
pub struct Gateway {
    rng: StdRng,
    market: Market,
    arrivals: Arrivals,
    trade_share: f64,
    /// The last quote sent for each symbol: a stale feed repeats it.
    last_quotes: [Option<Event>; SYMBOLS],
    is_stale: bool,
}

impl Gateway {
    /// A market at its opening prices.
    pub fn new(options: &Options) -> Self {
        Self {
            rng: StdRng::seed_from_u64(options.seed),
            market: Market::new(),
            arrivals: Arrivals::new(options.rate),
            trade_share: options.trades,
            last_quotes: [None; SYMBOLS],
            is_stale: false,
        }
    }

    /// Applies the fault that is active at `t` seconds, or none.
    pub fn fault(&mut self, fault: Option<&Fault>, t: f64) {
        let crash = fault.filter(|fault| fault.kind == Kind::FlashCrash);
        self.market.crash(crash.map(|crash| crash.progress(t)));
        self.is_stale = fault.is_some_and(|fault| fault.kind == Kind::StaleFeed);
    }

    /// Advances `dt` seconds, and calls `emit` with each event that happens in them.
    pub fn step(&mut self, dt: f64, mut emit: impl FnMut(Event)) {
        self.market.step(dt, &mut self.rng);
        // Trading is busier when prices move.
        let count = self.arrivals.step(dt, self.market.excitement(), &mut self.rng);
        for _ in 0..count {
            let index = self.market.pick(&mut self.rng);
            let is_trade = self.rng.random_bool(self.trade_share);
            emit(if is_trade { self.trade(index) } else { self.quote(index) });
        }
    }

    fn trade(&mut self, index: usize) -> Event {
        let (symbol, bid, ask) = self.market.book(index);
        let bought = self.rng.random_bool(0.5);
        let price = if bought { ask } else { bid };
        // Takers move the price a little their way.
        self.market.impact(index, if bought { 1.0 } else { -1.0 });
        Event::Trade { symbol, price, size: draw_shares(&mut self.rng), bought }
    }

    fn quote(&mut self, index: usize) -> Event {
        let (symbol, bid, ask) = self.market.book(index);
        let bid_size = draw_shares(&mut self.rng);
        let ask_size = draw_shares(&mut self.rng);
        if self.is_stale
            && let Some(last) = self.last_quotes[index]
        {
            return last;
        }

        let quote = Event::Quote { symbol, bid, ask, bid_size, ask_size };
        self.last_quotes[index] = Some(quote);
        quote
    }
}

/// Draws the size of an order, which is a whole number of lots.
fn draw_shares(rng: &mut StdRng) -> u32 {
    let lots = (LOG_LOTS_MEAN + LOG_LOTS_SIGMA * gauss(rng)).exp().clamp(1.0, MAX_LOTS);
    lots as u32 * SHARES_PER_LOT
}
