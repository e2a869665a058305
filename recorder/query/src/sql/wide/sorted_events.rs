//! Sorts whole rows of a wide event table without a projection.
//!
//! The sort needs the arrival numbers as one more column. They are cut off the result's batches, since a projection that removes
//! them would name every other column.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::{Limit, LogicalPlan, Sort};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::StreamExt;

use super::is_wide_identity;
use crate::sql::events;

/// As [`events::order_ties`], but the plan may get a last column, which [`keep_first_columns`] has to remove.
pub(crate) fn order_ties(plan: LogicalPlan) -> Result<LogicalPlan> {
    match order_whole_rows(&plan)? {
        Some(ordered) => Ok(ordered),
        None => events::order_ties(plan),
    }
}

/// `None` unless the result is the sorted rows of a wide table.
fn order_whole_rows(plan: &LogicalPlan) -> Result<Option<LogicalPlan>> {
    match plan {
        LogicalPlan::Limit(limit) => {
            let Some(input) = order_whole_rows(&limit.input)? else { return Ok(None) };
            Ok(Some(LogicalPlan::Limit(Limit { input: input.into(), ..limit.clone() })))
        }
        LogicalPlan::Sort(sort) => match &*sort.input {
            LogicalPlan::Projection(projection) if is_wide_identity(projection) => {
                let input = Arc::clone(&projection.input);
                events::sort_with_arrivals(Sort { input, ..sort.clone() }).map(Some)
            }
            _ => Ok(None),
        },
        _ => Ok(None),
    }
}

pub(crate) fn keep_first_columns(
    stream: SendableRecordBatchStream,
    count: usize,
) -> Result<SendableRecordBatchStream> {
    if stream.schema().fields().len() <= count {
        return Ok(stream);
    }
    let kept: Vec<usize> = (0..count).collect();
    let schema = Arc::new(stream.schema().project(&kept)?);
    let batches = stream.map(move |batch| Ok(batch?.project(&kept)?));
    Ok(Box::pin(RecordBatchStreamAdapter::new(schema, batches)))
}
