//! Repairs data files: a damaged one is rewritten with everything that is readable.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_table::Registry;
use tidewire_table::part::{
    Cache, Cost, Part, PartWriter, ReadAt, Repaired, repair as salvage_rows,
};

use super::index::{Listed, whole};
use super::journal::FLIPPED;
use super::{Damage, Repair};
use crate::base::{PARTS, StoreError};
use crate::files::{OsFiles, sync_names};
use crate::index::{Entry, Kind};
use crate::maintenance::verify::shard::check_rows;
use crate::rows::table_error;
use crate::samples::{Encoding, SampleFile, image, salvage as salvage_samples};

const WRITE_BUFFER_BYTES: usize = 4 << 20;

impl Repair<'_> {
    pub fn files(&mut self, index: &mut Listed) -> Result<(), StoreError> {
        for entry in index.listing.parts.clone() {
            self.file(index, entry)?;
            self.advance(entry.bytes);
        }
        Ok(())
    }

    fn file(&mut self, index: &mut Listed, entry: Entry) -> Result<(), StoreError> {
        let path = entry.path(self.dir);
        let file: Arc<dyn ReadAt> = match File::open(&path) {
            Ok(file) => Arc::new(file),
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let lost = whole(&entry, Damage::new(&path, 0, "the file is missing"));
                if self.quarantine(&path, vec![lost])? {
                    index.change(self.dir, |listing| listing.parts.retain(|it| *it != entry))?;
                }
                return Ok(());
            }
            Err(error) => return Err(StoreError::io(&path, "open")(error)),
        };
        if self.survey(&path, entry, &file, None)?.is_empty() {
            return Ok(());
        }
        let size = file.size().map_err(StoreError::io(&path, "read"))?;
        if size < entry.bytes {
            // The directory is at the end, and no flipped bit explains its absence.
            let what = format!("the file is truncated: {size} of {} bytes are there", entry.bytes);
            if self.quarantine(&path, vec![whole(&entry, Damage::new(&path, size, what))])? {
                index.change(self.dir, |listing| listing.parts.retain(|it| *it != entry))?;
                fs::remove_file(&path).map_err(StoreError::io(&path, "remove"))?;
            }
            return Ok(());
        }
        let mended = match entry.kind {
            Kind::Tables => salvage_rows(file.clone()),
            Kind::Samples => salvage_samples(file.clone()),
        };
        // After an I/O error there is nothing to correct.
        let mended = Arc::new(mended.unwrap_or(Repaired { file, flips: Vec::new() }));
        let file: Arc<dyn ReadAt> = mended.clone();
        let lost = self.survey(&path, entry, &file, None)?;
        if lost.is_empty() {
            return self.write_corrected(&path, &mended);
        }
        let flips = mended.flips.iter().map(|(at, _)| Damage::new(&path, *at, FLIPPED));
        if !self.quarantine(&path, flips.chain(lost).collect())? {
            return Ok(());
        }
        let number = index.listing.next;
        let mut new = Output::new(self.dir, number)?;
        self.survey(&path, entry, &file, Some(&mut new))?;
        let new = new.finish(self.dir, entry, number)?;
        index.change(self.dir, |listing| {
            listing.next = number + 1;
            listing.parts.retain(|it| *it != entry);
            listing.parts.extend(new);
            listing.parts.sort_by_key(|entry| (entry.seq, entry.number));
        })?;
        // The quarantine folder has a link to it.
        fs::remove_file(&path).map_err(StoreError::io(&path, "remove"))
    }

    /// Replaces a file by a copy with its flipped bits corrected.
    pub fn write_corrected(&mut self, path: &Path, mended: &Repaired) -> Result<(), StoreError> {
        let flips = mended.flips.iter().map(|(at, _)| Damage::new(path, *at, FLIPPED)).collect();
        if !self.quarantine(path, flips)? {
            return Ok(());
        }
        let temporary = path.with_extension("tmp");
        let write = || -> io::Result<()> {
            let mut out = File::create(&temporary)?;
            let (size, mut at) = (mended.size()?, 0);
            let mut piece = vec![0; WRITE_BUFFER_BYTES];
            while at < size {
                let own = &mut piece[..(size - at).min(WRITE_BUFFER_BYTES as u64) as usize];
                mended.read_at(own, at)?;
                out.write_all(own)?;
                at += own.len() as u64;
            }
            out.sync_all()?;
            fs::rename(&temporary, path)?;
            sync_names(&OsFiles, self.dir, path)
        };
        write().map_err(StoreError::io(path, "write"))
    }

    /// Reads a whole file, copies what is readable to `out`, and returns the damage.
    fn survey(
        &self,
        path: &Path,
        entry: Entry,
        file: &Arc<dyn ReadAt>,
        out: Option<&mut Output>,
    ) -> Result<Vec<Damage>, StoreError> {
        let found = match entry.kind {
            Kind::Tables => rows(path, entry, file, out),
            Kind::Samples => self.samples(path, entry, file, out),
        };
        match found {
            Err(StoreError::Damaged { offset, what, .. }) => {
                Ok(vec![whole(&entry, Damage::new(path, offset, what))])
            }
            Err(StoreError::Io { source, .. }) if source.raw_os_error() == Some(libc::EIO) => {
                let what = format!("the disk cannot read it: {source}");
                Ok(vec![whole(&entry, Damage::new(path, 0, what))])
            }
            other => other,
        }
    }

    fn samples(
        &self,
        path: &Path,
        entry: Entry,
        file: &Arc<dyn ReadAt>,
        out: Option<&mut Output>,
    ) -> Result<Vec<Damage>, StoreError> {
        let file = SampleFile::remote(path.to_owned(), entry, file.clone(), |own| Some(own.id))?;
        let (mut lost, mut kept) = (Vec::new(), Vec::new());
        for (number, block) in file.directory.blocks.iter().enumerate() {
            let plan = self.plan_of(block.series);
            if plan.is_none() && block.header.encoding == Encoding::Columnar {
                // Keep it: it is readable once the type is known again.
                if out.is_some() {
                    kept.push((block.series, file.copy(number)?));
                }
                continue;
            }
            let rows = file.rows(number, plan.as_ref()).map_err(|error| error.into_damage().1);
            match rows.and_then(|rows| check_rows(&block.header, &rows)) {
                Ok(_) if out.is_some() => kept.push((block.series, file.copy(number)?)),
                Ok(_) => {}
                Err(what) => {
                    let mut damage = Damage::new(path, block.offset, what);
                    damage.names.extend(self.name_of(block.series));
                    damage.samples = block.header.count.into();
                    damage.first = Some(block.header.min_time);
                    damage.last = Some(block.header.max_time);
                    lost.push(damage);
                }
            }
        }
        if let Some(out) = out.filter(|_| !kept.is_empty()) {
            let blocks: Vec<_> = kept.iter().map(|(series, sealed)| (*series, sealed)).collect();
            out.rows = blocks.iter().map(|(_, sealed)| u64::from(sealed.header.count)).sum();
            let series = file.directory.series.clone();
            let (bytes, times) = image(entry.seq, vec![entry.number], series, blocks);
            out.times = Some(times);
            out.write(&bytes)?;
        }
        Ok(lost)
    }
}

fn rows(
    path: &Path,
    entry: Entry,
    file: &Arc<dyn ReadAt>,
    mut out: Option<&mut Output>,
) -> Result<Vec<Damage>, StoreError> {
    let (registry, cache) = (Registry::default(), Arc::new(Cache::new(0)));
    let part =
        Part::read(path, file.clone(), entry.number, &registry, cache).map_err(table_error)?;
    let mut writer = PartWriter::new(entry.seq, vec![entry.number]);
    let mut lost = Vec::new();
    for table in part.tables() {
        for block in 0..table.blocks() {
            let (first, last) = table.block_times(block);
            let run = table.salvage(block, &mut |error, cost| {
                let (offset, what) = table_error(error).into_damage();
                let mut damage = Damage::new(path, offset, what);
                damage.names.push(table.table().name.to_string());
                (damage.first, damage.last) = (Some(first), Some(last));
                match cost {
                    Cost::Rows(rows) => damage.rows = rows,
                    Cost::Values(values) => damage.values = values,
                }
                lost.push(damage);
            });
            if let (Some(run), Some(out)) = (run, &mut out) {
                writer.write(table.table(), &run);
                if writer.waiting() >= WRITE_BUFFER_BYTES {
                    out.write(&writer.take())?;
                }
            }
        }
    }
    if let Some(out) = out {
        let finished = writer.finish();
        (out.rows, out.times) = (finished.rows, finished.times);
        out.write(&finished.bytes)?;
    }
    Ok(lost)
}

/// A new file under its temporary name.
struct Output {
    temporary: PathBuf,
    file: File,
    bytes: u64,
    rows: u64,
    times: Option<(i64, i64)>,
}

impl Output {
    fn new(dir: &Path, number: u64) -> Result<Self, StoreError> {
        let temporary = dir.join(PARTS).join(format!("{number}.tmp"));
        let file = OpenOptions::new().write(true).create(true).truncate(true).open(&temporary);
        let file = file.map_err(StoreError::io(&temporary, "create"))?;
        Ok(Self { temporary, file, bytes: 0, rows: 0, times: None })
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), StoreError> {
        self.bytes += bytes.len() as u64;
        self.file.write_all(bytes).map_err(StoreError::io(&self.temporary, "write"))
    }

    /// Completes the file durably. `None` if it is empty.
    fn finish(self, dir: &Path, old: Entry, number: u64) -> Result<Option<Entry>, StoreError> {
        let Some((min, max)) = self.times else {
            fs::remove_file(&self.temporary).map_err(StoreError::io(&self.temporary, "remove"))?;
            return Ok(None);
        };
        let entry = Entry { number, min, max, rows: self.rows, bytes: self.bytes, ..old };
        let path = entry.path(dir);
        let name = || {
            self.file.sync_all()?;
            fs::rename(&self.temporary, &path)?;
            sync_names(&OsFiles, dir, &path)
        };
        name().map_err(StoreError::io(&path, "write"))?;
        Ok(Some(entry))
    }
}
