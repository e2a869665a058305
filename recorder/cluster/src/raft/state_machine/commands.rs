//! What each command of a committed entry does to the store. `entry` is always that entry's index.
//!
//! All replicas must come to the same result, also when they apply an entry again after a crash.
//! The recording may then *contain* the entry's effects already. In that case the state machine's
//! own bookkeeping is repeated, but the change of the rows is not.

use std::borrow::Cow;
use std::collections::HashSet;
use std::sync::atomic::Ordering;
use std::time::Instant;

use tidewire_idl::Sample;
use tidewire_store::activity::Work;
use tidewire_store::correction::LogPosition;
use tidewire_store::replication::shards::Share;
use tidewire_store::replication::{Change, IdempotencyKey, WriteOutcome};
use tidewire_store::{Store, StoreError, TopicId};

use super::{StateMachine, retry_until_accepted};
use crate::command::{Applied, Command, CommandHeader};
use crate::raft::idempotency::{EarlierPart, KeyVerdict};
use crate::volumes::history::{LoggedRewrite, Rewrite, removes_rows};
use crate::volumes::{PlacementCommand, PlacementEffect};

/// What a command's proposer is told.
struct CommandOutcome {
    write: WriteOutcome,
    /// The number of samples, or spans of samples, that the log has carried before.
    duplicates: u64,
}

impl From<WriteOutcome> for CommandOutcome {
    fn from(write: WriteOutcome) -> Self {
        Self { write, duplicates: 0 }
    }
}

impl StateMachine {
    pub(super) fn apply_commands(
        &mut self,
        commands: Vec<Command>,
        entry: u64,
    ) -> Result<Vec<Applied>, StoreError> {
        // The same request may have come to two recorders at once, and be twice in this entry.
        let mut keys_in_entry = HashSet::new();
        let mut outcomes = Vec::new();
        for command in commands {
            let stale = self.state.note_if_stale(&command.header, entry);
            let CommandOutcome { write, duplicates } = if stale {
                // Nothing is written. The proposer sees `stale`, and routes the command again.
                WriteOutcome::Written.into()
            } else if command.header.samples {
                self.apply_samples(command, entry)?
            } else {
                self.apply_command(command, entry, &mut keys_in_entry)?
            };
            outcomes.push(Applied { index: entry, outcome: write, known: duplicates, stale });
        }
        Ok(outcomes)
    }

    /// Applies any command that has no samples. `keys_in_entry` has the Idempotency-Keys of the
    /// earlier commands in the same entry.
    fn apply_command(
        &mut self,
        command: Command,
        entry: u64,
        keys_in_entry: &mut HashSet<String>,
    ) -> Result<CommandOutcome, StoreError> {
        let Command { header, payload } = command;
        let is_new = self.state.note_command(&header, entry);
        if let Some(basis) = header.basis {
            // The proposer of a duplicate cannot know the first outcome, and computes the rollups
            // again.
            if !is_new || basis < self.state.rollups_changed {
                return Ok(WriteOutcome::Before(None).into());
            }
            self.state.rollups_changed = entry;
        }
        if let Some(key) = &header.key {
            // The key finds duplicates by itself, so `is_new` does not matter.
            return Ok(self.apply_keyed_rows(key, &header, &payload, entry, keys_in_entry)?.into());
        }
        if !is_new {
            return Ok(WriteOutcome::Written.into());
        }

        self.apply_rows(&header, &payload, entry)?;
        let duplicates = self.note_samples(&header, entry);
        self.apply_header(header, entry)?;
        Ok(CommandOutcome { write: WriteOutcome::Written, duplicates })
    }

    fn apply_rows(
        &self,
        header: &CommandHeader,
        rows: &[u8],
        entry: u64,
    ) -> Result<(), StoreError> {
        if rows.is_empty() {
            return Ok(());
        }
        self.change_store(entry, |store| {
            if header.moved {
                store.apply_moved_rows(rows)
            } else if header.basis.is_some() {
                store.apply_rollups(rows)
            } else {
                store.apply_rows(rows)
            }
        })
    }

    /// Applies those rows of a request that no earlier request with its key has stored.
    fn apply_keyed_rows(
        &mut self,
        key: &IdempotencyKey,
        header: &CommandHeader,
        rows: &[u8],
        entry: u64,
        keys_in_entry: &mut HashSet<String>,
    ) -> Result<WriteOutcome, StoreError> {
        let verdict = self.keys.check(key, entry, header.time);
        match verdict {
            KeyVerdict::Duplicate(body) => return Ok(WriteOutcome::Before(body)),
            KeyVerdict::Replayed(body) if keys_in_entry.contains(&key.text) => {
                return Ok(WriteOutcome::Before(body));
            }
            KeyVerdict::Replayed(_) | KeyVerdict::New => {}
        }

        // If the owners have changed, an earlier attempt may have stored some of these rows.
        let mut rows = Cow::Borrowed(rows);
        for EarlierPart { body, scope } in self.keys.earlier_parts(key, entry, header.time) {
            rows = scope.remove_from(&rows)?.into();
            let is_other_request =
                body.zip(key.body).is_some_and(|(earlier, current)| earlier != current);
            if rows.is_empty() || is_other_request {
                return Ok(WriteOutcome::Before(body));
            }
        }

        keys_in_entry.insert(key.text.clone());
        self.change_store(entry, |store| store.apply_rows(&rows))?;
        if verdict == KeyVerdict::New {
            let scope = header.key_scope.as_ref();
            retry_until_accepted(|| self.keys.write(&self.store, key, scope, entry, header.time))?;
        }
        Ok(WriteOutcome::Written)
    }

    /// Applies the changes that a header has by itself. Most commands have at most one.
    fn apply_header(&mut self, mut header: CommandHeader, entry: u64) -> Result<(), StoreError> {
        let position = header.position(entry);
        if let Some(ticket) = header.ticket.take()
            && !self.corrections.lock().tickets.note(ticket, &header)
        {
            return Ok(());
        }

        retry_until_accepted(|| self.keys.import(&self.store, &header.moved_keys, entry))?;
        if let Some(marks) = &header.marks {
            self.state.rollups_changed = entry;
            self.change_store(entry, |store| store.apply_moved_marks(marks))?;
        }
        if let Some((map, fence)) = header.map.zip(header.fence) {
            self.apply_map(Share { group: fence.group, map: *map }, position)?;
        }
        if let Some(command) = header.placement_command {
            self.apply_placement(command, entry)?;
        }

        // While entries are applied again, the recording has rows that came after these orders.
        if entry > self.state.ahead {
            if let Some(order) = header.expiry {
                self.store.apply_expiry(order);
            }
            if let Some(order) = &header.checksum {
                self.checksums.apply(&self.store, order);
            }
        }

        if let Some(node) = header.able_member {
            self.corrections.lock().able_members.insert(node);
        }
        if let Some(change) = header.leader_state {
            self.leader_state.lock().apply(change, entry);
        }
        if let Some(id) = header.finished_ticket {
            self.corrections.lock().tickets.finish(id);
        }

        if let Some(deletion) = header.deletion {
            self.rewrite(Rewrite::Deletion(deletion), position)?;
            self.refresh_replay_filter()?;
        }
        if let Some(correction) = header.correction {
            self.rewrite(Rewrite::Correction(correction), position)?;
            // The entry may have further commands, which the recording lacks.
            self.state.contained_correction.take_if(|contained| *contained == position);
        }
        match header.change.filter(|_| !header.repeats) {
            Some(change) if removes_rows(&change) => {
                self.rewrite(Rewrite::Change(change), position)
            }
            Some(change) => {
                // A shorter retention makes rows expire.
                if matches!(change, Change::SetPolicy { .. }) {
                    self.note_rewrite(entry);
                }
                self.rewrite_store(entry, |store| store.apply_change(change.clone()))
            }
            None => Ok(()),
        }
    }

    /// Installs a shard map. If that ends a move, the rows that this group does not own are purged.
    fn apply_map(&mut self, new: Share, position: LogPosition) -> Result<(), StoreError> {
        let old = self.state.share.replace(new.clone());
        let own_share = self.share.clone();
        own_share.replace(&new, || {
            let Some(old) = old.filter(|old| old.map.moving.is_some()) else { return Ok(()) };
            self.rewrite(
                Rewrite::Purge { old: old.map.into(), new: new.clone().into() },
                position,
            )?;
            self.refresh_replay_filter()
        })
    }

    /// Deletes or corrects stored data, and keeps that for the copies of volumes that miss it.
    fn rewrite(&mut self, rewrite: Rewrite, position: LogPosition) -> Result<(), StoreError> {
        self.note_rewrite(position.entry);
        let is_correction = rewrite.is_correction();
        if is_correction {
            self.volumes.last_correction.fetch_max(position.entry, Ordering::AcqRel);
        }

        let newest_volume = self.volumes.placement.read().volumes.keys().next_back().copied();
        let logged = LoggedRewrite { position, newest_volume, rewrite };
        // A store may also have volumes from before its cluster.
        if newest_volume.is_some() || self.store.tables().borrows() {
            self.volumes.history.lock().add(logged.clone());
        }
        self.rewrite_store(position.entry, |store| logged.apply(store))?;
        self.volumes.generation.fetch_add(u64::from(is_correction), Ordering::AcqRel);
        Ok(())
    }

    fn apply_placement(&self, command: PlacementCommand, entry: u64) -> Result<(), StoreError> {
        let effect = self.volumes.placement.write().apply(command, entry);
        match effect {
            PlacementEffect::Begin(until) => {
                retry_until_accepted(|| self.store.begin_volume(entry, until))
            }
            PlacementEffect::GiveUp(volume) => {
                retry_until_accepted(|| self.store.discard_volume(volume))
            }
            PlacementEffect::Nothing => Ok(()),
        }
    }

    /// Applies the samples that no recorder has proposed before.
    fn apply_samples(
        &mut self,
        command: Command,
        entry: u64,
    ) -> Result<CommandOutcome, StoreError> {
        let Command { header, payload } = command;
        let is_new = self.state.note_command(&header, entry);
        if !is_new {
            return Ok(WriteOutcome::Written.into());
        }

        let samples = retry_until_accepted(|| self.store.unpack(payload.clone()))?;
        let mut duplicates = 0;
        for of_one_topic in samples.chunk_by(|(topic, _), (next_topic, _)| topic == next_topic) {
            duplicates += self.apply_samples_of_topic(&header, of_one_topic, entry)?;
        }
        self.note_samples(&header, entry);
        Ok(CommandOutcome { write: WriteOutcome::Written, duplicates })
    }

    /// Applies one or more samples of the same topic, and returns the number of duplicates.
    fn apply_samples_of_topic(
        &mut self,
        header: &CommandHeader,
        samples: &[(TopicId, Sample)],
        entry: u64,
    ) -> Result<u64, StoreError> {
        let (topic, _) = samples[0];
        if let Some(replay) = &mut self.replay {
            replay.load_ids(&self.store, topic, samples.iter().map(|(_, sample)| sample))?;
        }
        let are_new = self.note_each_sample(header, samples, entry);

        let mut duplicates = 0;
        for ((_, sample), is_new) in samples.iter().zip(are_new) {
            if !is_new {
                duplicates += 1;
                continue;
            }
            if self.replay.as_ref().is_some_and(|replay| replay.has(topic, &sample.info)) {
                continue;
            }
            self.change_store(entry, |store| {
                if header.moved {
                    store.apply_moved_sample(topic, sample)
                } else {
                    store.apply_sample(topic, sample)
                }
            })?;
        }
        Ok(duplicates)
    }

    /// Notes that the log has carried these samples, and returns for each whether it is new.
    fn note_each_sample(
        &self,
        header: &CommandHeader,
        samples: &[(TopicId, Sample)],
        entry: u64,
    ) -> Vec<bool> {
        if header.moved {
            // They come from another group's store or from a restore, not from the bus.
            return vec![true; samples.len()];
        }
        let mut writers = self.writers.write();
        samples
            .iter()
            .map(|(_, sample)| match header.captor {
                Some(captor) => writers.note_relayed(&sample.info, captor, entry),
                None => writers.note(&sample.info, entry),
            })
            .collect()
    }

    /// Notes the samples that a command stands for, and returns the number of duplicate spans.
    fn note_samples(&self, header: &CommandHeader, entry: u64) -> u64 {
        if header.from.is_empty() && header.ends.is_empty() {
            return 0;
        }

        let mut writers = self.writers.write();
        for end in &header.ends {
            writers.note(&end.info(), entry);
        }
        let mut duplicates = 0;
        for span in &header.from {
            let is_new = writers.note_span(span, entry);
            duplicates += u64::from(!is_new);
        }
        duplicates
    }

    /// Invalidates what was derived from the stored rows: the cached lists of remote files, and the
    /// rollups that are on their way through the log.
    ///
    /// IMPORTANT: call this before the rows change.
    fn note_rewrite(&mut self, entry: u64) {
        self.volumes.last_rewrite.fetch_max(entry, Ordering::AcqRel);
        self.state.rollups_changed = entry;
    }

    fn refresh_replay_filter(&mut self) -> Result<(), StoreError> {
        if let Some(replay) = &mut self.replay {
            replay.refresh(&self.store)?;
        }
        Ok(())
    }

    /// Whether the recording has the effects of the current command of an entry, since it has a
    /// later volume or correction.
    fn is_contained(&self, entry: u64) -> bool {
        if self.state.contained_correction.is_some_and(|position| entry <= position.entry) {
            return true;
        }
        self.state.contained_volume.is_some_and(|volume| {
            // The entry of the volume may have commands after the one that began it.
            let has_begun = || self.volumes.placement.read().volumes.contains_key(&volume);
            entry <= volume && !has_begun()
        })
    }

    /// Changes the recording, unless it contains that change already.
    fn change_store<T>(
        &self,
        entry: u64,
        change: impl Fn(&Store) -> Result<T, StoreError>,
    ) -> Result<(), StoreError> {
        if self.is_contained(entry) {
            return Ok(());
        }
        retry_until_accepted(|| change(&self.store)).map(drop)
    }

    /// Works like [`Self::change_store`], for a change that rewrites files. A damaged file does not
    /// stop the state machine: the entry is noted as unapplied, and the recorder heals.
    fn rewrite_store(
        &self,
        entry: u64,
        change: impl Fn(&Store) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let began = Instant::now();
        let activity = self.store.activity();
        let changed = self.change_store(entry, |store| {
            let attempt = change(store);
            // The wait for an offloaded volume can be long, so it is reported as a failure.
            let failure = match &attempt {
                Err(error @ StoreError::Unlent { .. }) => {
                    Some(format!("{error}; all later changes wait for that"))
                }
                _ => None,
            };
            activity.note_outcome(Work::RaftApply, failure);
            attempt
        });
        activity.count(Work::RaftApply, began, 0);
        changed.or_else(|error| self.unapplied.note(&self.store, entry, error))
    }
}
