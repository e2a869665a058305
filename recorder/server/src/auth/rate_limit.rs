//! Limits the request rate of each caller.
//!
//! A caller has a bucket that holds one second's worth of requests and refills continuously. Each
//! request takes one from it.

use std::collections::HashMap;
use std::fmt::Display;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::api_error::ApiError;

/// From this number of buckets on, the full ones are dropped.
const MAX_BUCKETS: usize = 10_000;

#[derive(Debug)]
pub struct RateLimiter {
    /// The limit for each caller; 0 is unlimited.
    requests_per_second: u32,
    buckets: Mutex<HashMap<String, RequestBucket>>,
}

#[derive(Debug)]
struct RequestBucket {
    refilled: Instant,
    requests_left: f64,
}

impl RateLimiter {
    pub fn new(requests_per_second: u32) -> Self {
        Self { requests_per_second, buckets: Mutex::default() }
    }

    /// Counts a request, or fails with status 429. `caller` is a token's name or an IP address.
    pub fn check(&self, caller: impl Display) -> Result<(), ApiError> {
        if self.requests_per_second == 0 {
            return Ok(());
        }
        let now = Instant::now();
        let limit = f64::from(self.requests_per_second);

        let mut buckets = self.buckets.lock();
        if buckets.len() >= MAX_BUCKETS {
            // After a second without requests, a bucket is as full as a new one.
            buckets.retain(|_, bucket| now - bucket.refilled < Duration::from_secs(1));
        }
        let full_bucket = RequestBucket { refilled: now, requests_left: limit };
        let bucket = buckets.entry(caller.to_string()).or_insert(full_bucket);

        let refill = (now - bucket.refilled).as_secs_f64() * limit;
        bucket.requests_left = (bucket.requests_left + refill).min(limit);
        bucket.refilled = now;
        if bucket.requests_left < 1.0 {
            return Err(ApiError::rate_limited(self.requests_per_second));
        }
        bucket.requests_left -= 1.0;
        Ok(())
    }
}
