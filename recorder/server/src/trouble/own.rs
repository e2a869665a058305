//! The troubles of what every server has: its store, its disk, its cluster and its clients.

use std::path::Path;

use tidewire_store::backup_times::{BACKUP_TIMES_FILE, BackupTimes};
use tidewire_text::size::format_size;

use super::{Trouble, TroubleKind};
use crate::context::ServerContext;

/// A disk is almost full if it has less than this, and also less than a tenth of its size.
const LOW_DISK_BYTES: u64 = 1 << 30;

const SECONDS_PER_DAY: u64 = 86_400;

pub(super) fn troubles(context: &ServerContext) -> Vec<Trouble> {
    let store = &context.store;
    let damage =
        store.damage().first().map(|problem| format!("the recording is damaged: {problem}"));
    let cluster = context.cluster().and_then(|cluster| cluster.membership.condition());
    let lag = store.activity().disk_lag().map(|lag| {
        format!(
            "the disk lags: a write has waited for {} s; check its health and its other users",
            lag.as_secs()
        )
    });

    let texts = [
        (TroubleKind::RefusesWrites, Vec::from_iter(store.stats().refusal)),
        (TroubleKind::Damage, Vec::from_iter(damage)),
        (TroubleKind::BackgroundWork, store.activity().failures()),
        (TroubleKind::Cluster, cluster.map(|cluster| cluster.warnings).unwrap_or_default()),
        (TroubleKind::DiskSpace, Vec::from_iter(low_disk(store.dir()))),
        (TroubleKind::DiskLag, Vec::from_iter(lag)),
        (TroubleKind::Backup, Vec::from_iter(overdue_backup(store.dir()))),
        (TroubleKind::Robot, crate::fleet::troubles(context)),
    ];
    let of_kind = |(kind, texts): (_, Vec<String>)| {
        texts.into_iter().map(move |text| Trouble::new(kind, text))
    };
    texts.into_iter().flat_map(of_kind).collect()
}

fn low_disk(dir: &Path) -> Option<String> {
    let disk = rustix::fs::statvfs(dir).ok()?;
    let free = disk.f_bavail * disk.f_frsize;
    let is_low = free < LOW_DISK_BYTES && disk.f_bavail < disk.f_blocks / 10;
    is_low.then(|| format!("the disk has only {} left", format_size(free)))
}

fn overdue_backup(dir: &Path) -> Option<String> {
    let backups = BackupTimes::read(dir);
    let days = backups.age().filter(|_| backups.is_overdue())?.as_secs() / SECONDS_PER_DAY;
    Some(format!(
        "the last backup is {days} days old; make one, or delete {BACKUP_TIMES_FILE} in the recording if it needs none"
    ))
}

pub(super) fn refused_points(context: &ServerContext) -> Option<Trouble> {
    let total = context.metrics.points_refused.get();
    Trouble::counted(TroubleKind::RefusedPoints, "", total, || {
        format!(
            "points refused over HTTP and gRPC since the start: {total}; their clients were told why"
        )
    })
}
