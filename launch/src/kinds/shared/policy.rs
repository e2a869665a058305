//! Parses all parameters that say what becomes of a recording's old data.

use tidewire_edge::base::Usage;
use tidewire_edge::kinds::params::{InOption, OptionError};
use tidewire_edge::kinds::shared::retention::{Limits, RetentionParams};

use super::rollup::Rollups;
use super::tier::Tier;

/// The parsed form of [`RetentionParams`].
#[derive(Clone)]
pub struct StoragePolicy {
    pub limits: Limits,
    pub rollups: Rollups,
    pub tier: Option<Tier>,
}

impl StoragePolicy {
    pub fn parse(params: &RetentionParams) -> Result<Self, OptionError> {
        Ok(Self {
            limits: params.limits()?,
            rollups: Rollups::try_from(params.rollup.clone()).in_option("rollup")?,
            tier: params.tier.clone().map(Tier::try_from).transpose().in_option("tier")?,
        })
    }

    /// Checks the values for a command line. The error names the option that is wrong.
    pub fn check_options(params: &RetentionParams) -> Result<(), Usage> {
        Self::parse(params).map(drop).map_err(OptionError::into_usage)
    }
}
