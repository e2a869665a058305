//! Merges several recordings into one stream.

use std::iter::Peekable;
use std::path::{Path, PathBuf};

use tidewire_qos::names::matches;
use tidewire_store::replication::shards::Share;
use tidewire_store::{Order, StoreError, StoreReader};

use crate::error::ReplayError;
use crate::options::ReplayOptions;
use crate::plan::Track;
use crate::timeline::{Item, Selection, Timeline};

/// What is played, in the order of the options.
pub(crate) struct Recordings(Vec<(PathBuf, StoreReader)>);

impl Recordings {
    pub(crate) fn open(options: &ReplayOptions) -> Result<Self, ReplayError> {
        let open = |dir: &PathBuf| match StoreReader::open(dir) {
            Ok(reader) => Ok((dir.clone(), reader)),
            Err(source) => Err(ReplayError::Store { dir: dir.clone(), source }),
        };
        let dirs = std::iter::once(&options.dir).chain(&options.with);
        dirs.clone().filter_map(|dir| Share::lacks(dir)).for_each(|it| tracing::warn!("{it}"));
        let mut all: Vec<(PathBuf, StoreReader)> = dirs.map(open).collect::<Result<_, _>>()?;
        let named = |patterns: &[String], topic: &str| patterns.iter().any(|it| matches(it, topic));
        let may_be_played = |topic: &str| {
            (options.topics.is_empty() || options.regex.is_some() || named(&options.topics, topic))
                && !named(&options.exclude, topic)
        };
        let usual = all
            .iter()
            .map(|(_, reader)| reader.usual_order(may_be_played))
            .find(|it| *it == Order::Reception);
        all.iter_mut()
            .for_each(|(_, reader)| reader.set_order(options.order.or(usual).unwrap_or_default()));
        // One of them may have no reception times.
        if all.iter().any(|(_, it)| {
            it.order() == Order::Source && it.topics().iter().any(|it| it.samples > 0)
        }) {
            all.iter_mut().for_each(|(_, reader)| reader.set_order(Order::Source));
        }
        Ok(Self(all))
    }

    /// The time by which samples are played.
    pub(crate) fn order(&self) -> Order {
        self.0
            .iter()
            .map(|(_, reader)| reader.order())
            .find(|it| *it == Order::Reception)
            .unwrap_or_default()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &(PathBuf, StoreReader)> {
        self.0.iter()
    }

    pub(crate) fn dir(&self, recording: usize) -> &Path {
        &self.0[recording].0
    }

    /// The samples of some tracks in a half-open time range, in order, each with the index of its track.
    pub(crate) fn timeline<'t>(
        &self,
        tracks: impl Iterator<Item = (usize, &'t Track)> + Clone,
        start: Option<i64>,
        end: Option<i64>,
    ) -> Result<Merged, ReplayError> {
        let mut all = Vec::new();
        for (recording, (dir, reader)) in self.0.iter().enumerate() {
            let (mut indices, mut sources) = (Vec::new(), Vec::new());
            for (place, track) in tracks.clone() {
                let here = track.sources.iter().filter(|(of, _)| *of == recording);
                for (_, source) in here {
                    indices.push(place);
                    sources.push(source.clone());
                }
            }
            if sources.is_empty() {
                continue;
            }
            let selection = Selection { sources, points: None, start, end };
            let timeline = Timeline::new(reader, &selection)
                .map_err(|source| ReplayError::Store { dir: dir.clone(), source })?;
            all.push((indices, timeline.peekable()));
        }
        Ok(Merged(all, self.order()))
    }
}

/// For each recording, the track of each of its sources, and its timeline.
pub(crate) struct Merged(Vec<(Vec<usize>, Peekable<Timeline>)>, Order);

impl Iterator for Merged {
    type Item = Result<(usize, tidewire_idl::Sample), StoreError>;

    fn next(&mut self) -> Option<Item> {
        let mut first = None;
        for (i, (_, timeline)) in self.0.iter_mut().enumerate() {
            let place = match timeline.peek() {
                // Errors are returned first.
                Some(Err(_)) => None,
                Some(Ok((_, sample))) => Some(self.1.position(&sample.info)),
                None => continue,
            };
            if first.is_none_or(|(before, _)| place < before) {
                first = Some((place, i));
            }
        }
        let (indices, timeline) = &mut self.0[first?.1];
        timeline.next().map(|item| item.map(|(source, sample)| (indices[source], sample)))
    }
}
