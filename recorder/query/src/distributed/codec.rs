//! Encodes the scans that the coordinator of a query sends to its peers, the workers, as part of a
//! physical plan. Recorders of other releases read this JSON, so it must not change.

use std::fmt;
use std::sync::Arc;

use datafusion::common::plan_err;
use datafusion::error::Result;
use datafusion::execution::TaskContext;
use datafusion::logical_expr::Expr;
use datafusion::physical_plan::ExecutionPlan;
use datafusion_proto::bytes::Serializeable;
use datafusion_proto::physical_plan::PhysicalExtensionCodec;
use serde::{Deserialize, Serialize};
use tokio::task::block_in_place;

use super::assign::Span;
use super::connections::external;
use super::nodes::{RemoteScan, RemoteScanExec};
use super::worker::WorkerSession;
use crate::source::TableId;

/// A [`RemoteScan`] with its filters in DataFusion's protobuf encoding.
#[derive(Serialize, Deserialize)]
struct EncodedScan {
    #[serde(rename = "of")]
    table: TableId,
    columns: Vec<String>,
    filters: Vec<Vec<u8>>,
    times: Span,
    /// The spans after `times`. There are any only if some recorders lack volumes, and all releases
    /// with volumes know this field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    more: Vec<Span>,
    partitions: usize,
}

/// Encodes scans on the coordinator, and decodes them on a worker.
#[derive(Default)]
pub(super) struct ScanCodec {
    /// The snapshot that decoded scans read. The coordinator has none.
    pub worker: Option<Arc<WorkerSession>>,
}

impl fmt::Debug for ScanCodec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Codec")
    }
}

impl PhysicalExtensionCodec for ScanCodec {
    fn try_encode(&self, node: Arc<dyn ExecutionPlan>, out: &mut Vec<u8>) -> Result<()> {
        let Some(RemoteScanExec { remote, .. }) = node.downcast_ref() else {
            return plan_err!("{} cannot be sent to a peer", node.name());
        };
        let RemoteScan { table, columns, filters, times, more, partitions } = remote.clone();
        let filters = filters.iter().map(|filter| Ok(filter.to_bytes()?.to_vec()));
        let filters = filters.collect::<Result<_>>()?;
        let encoded = EncodedScan { table, columns, filters, times, more, partitions };
        serde_json::to_writer(out, &encoded).map_err(external)
    }

    fn try_decode(
        &self,
        bytes: &[u8],
        _: &[Arc<dyn ExecutionPlan>],
        context: &TaskContext,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Some(worker) = &self.worker else {
            return plan_err!("only a worker can decode a remote scan");
        };
        let EncodedScan { table, columns, filters, times, more, partitions } =
            serde_json::from_slice(bytes).map_err(external)?;
        let filters = filters.iter().map(|filter| Expr::from_bytes_with_ctx(filter, context));
        let filters = filters.collect::<Result<_>>()?;
        let remote = RemoteScan { table, columns, filters, times, more, partitions };
        // Planning the scan reads files.
        block_in_place(|| worker.scan(&remote))
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::Schema;
    use tidewire_store::TableName;

    use super::*;

    /// Recorders of other releases read these bytes.
    #[test]
    fn scans_keep_their_encoding() {
        let encoded = |table, more| {
            let (columns, filters) = (vec!["time".into()], Vec::new());
            let scan = RemoteScan { table, columns, filters, times: (1, 2), more, partitions: 3 };
            let (node, mut bytes) = (RemoteScanExec::new(scan, Schema::empty().into()), Vec::new());
            ScanCodec::default().try_encode(Arc::new(node), &mut bytes).unwrap();
            String::from_utf8(bytes).unwrap()
        };
        assert_eq!(
            encoded(TableId::Topic("a/b".into()), Vec::new()),
            r#"{"of":{"Topic":"a/b"},"columns":["time"],"filters":[],"times":[1,2],"partitions":3}"#
        );
        assert_eq!(
            encoded(TableId::Rows(TableName::of("d", "p", "cpu")), vec![(5, 6)]),
            r#"{"of":{"Rows":{"database":"d","policy":"p","name":"cpu"}},"columns":["time"],"filters":[],"times":[1,2],"more":[[5,6]],"partitions":3}"#
        );
    }
}
