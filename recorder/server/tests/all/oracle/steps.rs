//! Applies one step of a script to the recorders and to the model.
//!
//! The model's horizon is the time before which rows may have expired, so that only the hourly
//! rollup has them. Writes, corrections, faults and changes of groups have files of their own.

use std::ops::Range;

use tidewire_backup::Repository;

use super::check::series_condition;
use super::events::EVENTS;
use super::node::{Node, until};
use super::script::{DAY, HOUR, Step, TABLES, TOPIC, round_down};
use super::world::{World, error_text};
use super::writes::NO_CHANGE;

/// Deletions from this table also apply to the event table.
const MIRRORED_TABLE: usize = 0;

impl World {
    /// Applies a step through the node with this index.
    pub fn apply(&mut self, step: &Step, node_index: usize) -> Result<(), String> {
        self.stir_plant(node_index)?;

        // A recorder counts rows in the volumes of others as expired once they are past their
        // retention. So the rollups get them first, as they would within seconds.
        let may_mark_volumes = match step {
            Step::Divide { .. } => true,
            Step::Keep(_) | Step::Alter(_) | Step::Pass(_) | Step::CopiesToTier => self.has_volumes,
            _ => false,
        };
        if may_mark_volumes {
            self.build_rollups(node_index)?;
        }

        let earliest_event = match step {
            Step::Write(rows) => self.write_events(node_index, rows, false)?,
            Step::Import(rows) => self.write_events(node_index, rows, self.is_alone())?,
            _ => NO_CHANGE,
        };
        let earliest_row = self.perform(step.clone(), node_index)?;
        self.advance_horizon();

        // Changes of windows with expired rows count once they are rolled up.
        if earliest_row.min(earliest_event) < self.model.horizon {
            self.build_rollups(node_index)?;
        }
        Ok(())
    }

    /// Returns the earliest time from which the step has left the rollups out of date.
    fn perform(&mut self, step: Step, node_index: usize) -> Result<i64, String> {
        let is_alone = self.is_alone();
        match step {
            Step::Import(rows) if is_alone && rows[0].0.table != TOPIC => {
                return self.import_rows(rows);
            }
            Step::Write(rows) | Step::Import(rows) => return self.write_rows(node_index, rows),
            Step::Delete { table, series, times } => {
                self.delete(node_index, table, series, times)?
            }
            Step::Drop(table) => self.drop_table(node_index, table)?,
            Step::Correct(correction) => self.correct(&correction, node_index)?,

            Step::Keep(days) => {
                self.settings.keep_days = days;
                self.configure();
            }
            Step::Alter(days) => {
                self.policy_days = days;
                self.nodes[node_index].influxql(&format!(
                    "ALTER RETENTION POLICY autogen ON tidewire DURATION {days}d"
                ))?;
            }
            Step::FineRollup(days) => {
                self.settings.fine_rollup_days = days;
                self.configure();
                return Ok(i64::MIN);
            }

            Step::Roll => self.build_rollups(node_index)?,
            Step::Flush => self.nodes[node_index].store.seal().map_err(error_text)?,
            Step::Maintain => self.maintain(node_index)?,
            Step::Pass(duration) => self.set_time(self.now() + duration),
            Step::Restart { is_kill } => self.restart(node_index, is_kill),

            Step::ToTier if is_alone => self.offload_to_tier()?,
            Step::FromTier if is_alone => {
                tidewire_tiers::recall(&self.nodes[0].store, &mut |_| {}).map_err(error_text)?;
            }
            Step::Restore if is_alone => self.restart_from_backup()?,
            Step::ToTier | Step::FromTier | Step::Restore => {}

            Step::Divide { copies } => self.divide(node_index, copies)?,
            Step::CopiesToTier => self.move_copies_to_tier(node_index)?,

            Step::AddGroup(size) => self.add_group(size, true),
            Step::Drain => self.drain(node_index)?,
            Step::CancelDrain => self.cancel_drain(node_index)?,
            Step::RemoveGroup => self.remove_group()?,
            Step::Reshard { hash, by_host } => self.reshard(hash, by_host),
            Step::LoseGroup => self.lose_group(node_index)?,
            Step::Faulty(fault, steps) => self.with_fault(fault, &steps, node_index)?,
        }
        Ok(NO_CHANGE)
    }

    fn is_alone(&self) -> bool {
        self.nodes[0].cluster.is_none()
    }

    /// The shorter of the two retentions counts. A longer one later brings no rows back.
    fn advance_horizon(&mut self) {
        let policy_days = (self.policy_days > 0).then_some(self.policy_days);
        let days = self.settings.keep_days.into_iter().chain(policy_days).min();
        let cutoff = days.map_or(0, |days| self.now() - days * DAY);
        self.model.horizon = self.model.horizon.max(cutoff);
    }

    fn delete(
        &mut self,
        node_index: usize,
        table: usize,
        series: Option<u8>,
        mut times: Range<i64>,
    ) -> Result<(), String> {
        // Where only the rollup may be left, the deletion takes its whole windows.
        if times.start < self.model.horizon {
            times = round_down(times.start, HOUR)..round_down(times.end, HOUR) + HOUR;
        }
        let name = TABLES[table];
        let Range { start, end } = times;
        let only = series_condition(table, series);

        self.nodes[node_index].influxql(&format!(
            "DELETE FROM \"{name}\" WHERE time >= {start} AND time < {end}{only}"
        ))?;
        self.model.delete(table, series, &times);
        if table == MIRRORED_TABLE {
            self.nodes[node_index].influxql(&format!(
                "DELETE FROM {EVENTS} WHERE time >= {start} AND time < {end}{only}"
            ))?;
            self.events.delete(series, &times);
        }
        Ok(())
    }

    fn drop_table(&mut self, node_index: usize, table: usize) -> Result<(), String> {
        self.nodes[node_index].influxql(&format!("DROP MEASUREMENT \"{}\"", TABLES[table]))?;
        self.model.delete(table, None, &(i64::MIN..i64::MAX));
        if table == MIRRORED_TABLE {
            self.nodes[node_index].influxql(&format!("DROP MEASUREMENT {EVENTS}"))?;
            self.events.delete(None, &(i64::MIN..i64::MAX));
        }
        Ok(())
    }

    fn maintain(&self, node_index: usize) -> Result<(), String> {
        self.nodes.iter().for_each(Node::order_expiry);
        self.settle();

        let store = &self.nodes[node_index].store;
        store.seal().and_then(|()| store.maintain()).map_err(error_text)?;
        tidewire_tiers::expire(store).map_err(error_text)?;
        Ok(())
    }

    /// Moves the data that is older than two days to a folder.
    fn offload_to_tier(&self) -> Result<(), String> {
        let Node { store, dir, .. } = &self.nodes[0];
        let folder = self.root.path().join(format!("tier{}", dir.file_name().unwrap().display()));
        let place = tidewire_tiers::ObjectStorage::open(&folder.display().to_string())
            .map_err(error_text)?;
        let cutoff = self.now() - 2 * DAY;

        // Files are cut at the end of a volume by compaction, which is not in the background here.
        std::thread::scope(|scope| {
            let sending = scope
                .spawn(|| tidewire_tiers::offload(store, &place, cutoff, &|| false, &mut |_| {}));
            until("the rows are in the tier", || {
                store.compact_once().is_err() || sending.is_finished()
            });
            sending.join().unwrap().map_err(error_text)
        })?;
        Ok(())
    }

    /// Backs the recording up, restores it in a new folder, and goes on with that.
    fn restart_from_backup(&mut self) -> Result<(), String> {
        let repository = Repository::open(&self.root.path().join("backups").display().to_string())
            .map_err(error_text)?;
        let remote_volumes = tidewire_tiers::remote_volumes(&self.nodes[0].dir);
        let report = repository
            .back_up(&self.nodes[0].dir, remote_volumes.as_deref(), &mut |_| {})
            .map_err(error_text)?;

        self.nodes[0].dir.as_mut_os_string().push("r");
        repository.restore(&report.backup, &self.nodes[0].dir, &mut |_| {}).map_err(error_text)?;
        self.restart(0, false);
        Ok(())
    }
}
