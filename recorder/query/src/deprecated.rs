//! Earlier names of public items.

use std::sync::Arc;

use tidewire_store::replication::{ClusterServices, Replicator};

use crate::continuous::{ContinuousQuery, TimedRow};
use crate::distributed::{DataLocation, PeerListener, Peers};
use crate::engine::Engine;
use crate::error::QueryError;
use crate::output::Table;
use crate::rollup::Builder;
use crate::source::{ReadScope, TimeRange};

#[doc(hidden)]
#[deprecated(note = "use `ReadScope`")]
pub type Sight = ReadScope;

#[doc(hidden)]
#[deprecated(note = "use `ContinuousQuery`")]
pub type Standing = ContinuousQuery;

#[doc(hidden)]
#[deprecated(note = "use `TimeRange`")]
pub type Stretch = TimeRange;

#[doc(hidden)]
#[deprecated(note = "use `TimedRow`")]
pub type Found = TimedRow;

#[doc(hidden)]
#[deprecated(note = "use `DataLocation`")]
pub type Home = DataLocation;

#[doc(hidden)]
#[deprecated(note = "use `PeerListener`")]
pub type Guests = PeerListener;

#[doc(hidden)]
#[deprecated(note = "use `Peers`")]
pub use crate::distributed::Peers as Others;

#[doc(hidden)]
#[deprecated(note = "use `influxql`")]
pub use crate::influxql as influx;

#[doc(hidden)]
#[deprecated(note = "use `tidewire_query`")]
pub mod table {
    pub use crate::output::{Format, Table};
}

impl Engine {
    #[doc(hidden)]
    #[deprecated(note = "use `with_peers`")]
    pub fn among(self, peers: Arc<dyn Peers>) -> Result<(Self, PeerListener), QueryError> {
        self.with_peers(peers)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `with_replication`")]
    pub fn borrow_from(self, replicator: Arc<dyn Replicator>) -> Self {
        self.with_replicator(replicator)
    }

    #[doc(hidden)]
    pub fn with_replicator(self, replicator: Arc<dyn Replicator>) -> Self {
        self.with_replication(ClusterServices::from_replicator(replicator).replication)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `query`")]
    pub async fn ask(&self, sql: &str) -> Result<Table, QueryError> {
        self.query(sql).await
    }

    #[doc(hidden)]
    #[deprecated(note = "use `continuous`")]
    pub fn standing(&self, sql: &str) -> Result<ContinuousQuery, QueryError> {
        self.continuous(sql)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `run_continuous`")]
    pub fn stretch(
        &self,
        query: &ContinuousQuery,
        from: i64,
        until: i64,
        back: i64,
    ) -> Result<Vec<TimedRow>, QueryError> {
        self.run_continuous(query, from, until, back)
    }
}

impl Builder {
    #[doc(hidden)]
    #[deprecated(note = "use `run_once`")]
    pub fn turn(&mut self) -> Result<u64, QueryError> {
        self.run_once()
    }
}
