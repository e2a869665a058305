//! The reasons for which a sample never reaches another site, this site's bus, or the recording.
//!
//! Each feed counts its dropped samples by [`Loss`], and the status shows the counts.

/// Why samples were dropped. [`Self::why`] explains each variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Loss {
    Damaged,
    LogFull,
    NotLive,
    OnTheBus,
    NotAppended,
    BufferFull,
    SiteAbsent,
    SiteRestarted,
    BridgeStopped,
    NeverSent,
    Expired,
    Rejected,
    NoBackPressure,
}

impl Loss {
    /// The reason as the status and the log show it.
    pub fn why(self) -> &'static str {
        match self {
            Self::Damaged => "the log is damaged",
            Self::LogFull => "the log has reached its size limit, or the disk is nearly full",
            Self::NotLive => "the topic is forwarded live only, and the link was down or too slow",
            Self::OnTheBus => "they were lost on the bus before the bridge got them",
            Self::NotAppended => "the log could not store them before the bridge stopped",
            Self::BufferFull => {
                "the topic's buffer in memory is full, since the link is down or too slow; --durable keeps them"
            }
            Self::SiteAbsent => "a site has been away for over a minute; --durable keeps them",
            Self::SiteRestarted => "the bridge of a site has restarted; --durable keeps them",
            Self::BridgeStopped => {
                "they were in memory when the bridge stopped; --durable keeps them"
            }
            Self::NeverSent => "their site dropped them, since the link was down or too slow",
            Self::Expired => {
                "they are older than their lifespan or maximum age, and are not published"
            }
            Self::Rejected => "the bus of this site rejects them",
            Self::NoBackPressure => "a zenoh program sends them faster than readers here take them",
        }
    }
}
