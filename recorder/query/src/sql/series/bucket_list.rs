//! The internal function with which gap filling lists the empty time buckets next to a row.
//!
//! It is called on the rows of an aggregate, each of which is one bucket of one group. Together,
//! the lists of a group's rows have every bucket of the range once.

use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use datafusion::arrow::array::{Array, ArrayRef, AsArray, ListBuilder, TimestampNanosecondBuilder};
use datafusion::arrow::datatypes::{DataType, Field, TimestampNanosecondType};
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDFImpl, Signature, Volatility,
};

use super::bucket::{GAPFILL, MAX_EMPTY_BUCKETS, buckets, constant};

/// The name of the function, and of the column with its result.
pub(super) const BUCKETS: &str = "buckets";

/// Counts the empty buckets of all batches and partitions, to enforce [`MAX_EMPTY_BUCKETS`].
#[derive(Debug, Default)]
struct EmptyBucketCount(AtomicI64);

impl EmptyBucketCount {
    fn increment(&self) -> Result<()> {
        if self.0.fetch_add(1, Ordering::Relaxed) >= MAX_EMPTY_BUCKETS {
            return plan_err!(
                "more than {MAX_EMPTY_BUCKETS} buckets would have no rows\n  hint: use longer buckets, or a shorter time in WHERE"
            );
        }
        Ok(())
    }
}

/// DataFusion compares and hashes functions. Each query has a counter of its own, so a counter
/// equals only itself.
impl PartialEq for EmptyBucketCount {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for EmptyBucketCount {}

impl Hash for EmptyBucketCount {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

/// `buckets(bucket, next, previous, lower bounds…, upper bounds… [, origin])` lists a bucket with
/// the empty ones after it, and for a group's first bucket also those before it.
///
/// `next` and `previous` are the group's neighbouring buckets with rows, or NULL at its ends.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct BucketList {
    signature: Signature,
    stride: ScalarValue,
    has_origin: bool,
    /// Whether each upper bound is exclusive.
    is_exclusive: Vec<bool>,
    empty_buckets: EmptyBucketCount,
}

impl BucketList {
    pub fn new(stride: ScalarValue, has_origin: bool, is_exclusive: Vec<bool>) -> Self {
        let signature = Signature::variadic_any(Volatility::Immutable);
        Self {
            signature,
            stride,
            has_origin,
            is_exclusive,
            empty_buckets: EmptyBucketCount::default(),
        }
    }
}

impl ScalarUDFImpl for BucketList {
    fn name(&self) -> &str {
        BUCKETS
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(DataType::List(Field::new("item", types[0].clone(), true).into()))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let (args, origin) = call.args.split_at(call.args.len() - usize::from(self.has_origin));
        let bucket_type = args[0].data_type();
        let buckets = buckets(GAPFILL, &self.stride, &bucket_type, origin.first().map(constant))?;
        let arrays = args.iter().map(|arg| arg.to_array(call.number_rows));
        let arrays = arrays.collect::<Result<Vec<_>>>()?;
        let columns = ListArguments::new(&arrays, &self.is_exclusive);

        let mut lists =
            ListBuilder::new(TimestampNanosecondBuilder::new().with_data_type(bucket_type));
        for row in 0..call.number_rows {
            let Some(bucket) = time_at(columns.bucket, row) else {
                // The rows without a time stay one row of the result.
                lists.values().append_null();
                lists.append(true);
                continue;
            };

            let last_time = columns.last_time(row, bucket);
            let (mut start, mut end) = buckets.around(columns.first_time(row, bucket));
            lists.values().append_value(start);
            while end <= last_time && end < i64::MAX {
                self.empty_buckets.increment()?;
                (start, end) = buckets.around(end);
                lists.values().append_value(start);
            }
            lists.append(true);
        }
        Ok(ColumnarValue::Array(Arc::new(lists.finish())))
    }
}

/// The arguments of a call, without the origin.
struct ListArguments<'a> {
    bucket: &'a ArrayRef,
    next: &'a ArrayRef,
    previous: &'a ArrayRef,
    lower_bounds: &'a [ArrayRef],
    upper_bounds: &'a [ArrayRef],
    is_exclusive: &'a [bool],
}

impl<'a> ListArguments<'a> {
    fn new(arrays: &'a [ArrayRef], is_exclusive: &'a [bool]) -> Self {
        let bounds = &arrays[3..];
        let (lower_bounds, upper_bounds) = bounds.split_at(bounds.len() - is_exclusive.len());
        Self {
            bucket: &arrays[0],
            next: &arrays[1],
            previous: &arrays[2],
            lower_bounds,
            upper_bounds,
            is_exclusive,
        }
    }

    /// The first instant that the list of a row must cover.
    fn first_time(&self, row: usize, bucket: i64) -> i64 {
        if time_at(self.previous, row).is_some() {
            return bucket;
        }
        let tightest = self.lower_bounds.iter().filter_map(|bound| time_at(bound, row)).max();
        tightest.map_or(bucket, |bound| bound.min(bucket))
    }

    /// The last instant that the list of a row must cover.
    fn last_time(&self, row: usize, bucket: i64) -> i64 {
        if let Some(next) = time_at(self.next, row) {
            return next - 1;
        }
        let bounds = self.upper_bounds.iter().zip(self.is_exclusive);
        let inclusive_bounds = bounds.filter_map(|(bound, is_exclusive)| {
            Some(time_at(bound, row)?.saturating_sub(i64::from(*is_exclusive)))
        });
        inclusive_bounds.min().map_or(bucket, |bound| bound.max(bucket))
    }
}

fn time_at(column: &ArrayRef, row: usize) -> Option<i64> {
    let times = column.as_primitive::<TimestampNanosecondType>();
    times.is_valid(row).then(|| times.value(row))
}
