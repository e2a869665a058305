//! Reading with states, statuses and wait sets, on every transport, typed and raw, with and without
//! a key.

mod harness;
mod killed;
mod limits;
mod matching;
mod states;
mod streams;
mod waiting;
