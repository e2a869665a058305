//! The step of a repair for the data files. Each is read completely, and a damaged one ends in one
//! of three ways:
//!
//! - A missing or truncated file is taken out of the index.
//! - A file with only flipped bits that its checksums locate is corrected under its own name.
//! - Any other is replaced by a new file with the readable blocks.
//!
//! [`Repair::quarantine`] saves the original first. It returns `false` in a dry run, and then
//! nothing is written.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_table::Registry;
use tidewire_table::part::{
    Cache, Cost, Part, PartWriter, ReadAt, Repaired, repair as salvage_rows,
};

use super::index::RepairedIndex;
use super::{Damage, Repair};
use crate::base::{PARTS, StoreError};
use crate::files::{OsFiles, sync_names};
use crate::index::{Entry, FileKind};
use crate::maintenance::verify::block::{check_block, check_block_checksum};
use crate::rows::table_error;
use crate::samples::{Encoding, SampleFile, image, salvage as salvage_samples};

const WRITE_BUFFER_BYTES: usize = 4 << 20;

impl Repair<'_> {
    pub fn repair_data_files(&mut self, index: &mut RepairedIndex) -> Result<(), StoreError> {
        for entry in index.listing.parts.clone() {
            self.repair_data_file(index, entry)?;
            self.advance(entry.bytes);
        }
        Ok(())
    }

    fn repair_data_file(
        &mut self,
        index: &mut RepairedIndex,
        entry: Entry,
    ) -> Result<(), StoreError> {
        let path = entry.path(self.dir);
        let file: Arc<dyn ReadAt> = match File::open(&path) {
            Ok(file) => Arc::new(file),
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let lost = Damage::new(&path, 0, "the file is missing").losing_file(&entry);
                if self.quarantine(&path, vec![lost])? {
                    index.unlist(self.dir, entry)?;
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
            let lost = Damage::new(&path, size, what).losing_file(&entry);
            if self.quarantine(&path, vec![lost])? {
                index.unlist(self.dir, entry)?;
                fs::remove_file(&path).map_err(StoreError::io(&path, "remove"))?;
            }
            return Ok(());
        }
        self.salvage(index, entry, file)
    }

    /// Keeps what can be kept of a damaged file that has its full length.
    fn salvage(
        &mut self,
        index: &mut RepairedIndex,
        entry: Entry,
        file: Arc<dyn ReadAt>,
    ) -> Result<(), StoreError> {
        let path = entry.path(self.dir);
        // `corrected` reads as the file would without its flipped bits.
        let corrected = match entry.kind {
            FileKind::Tables => salvage_rows(file.clone()),
            FileKind::Samples => salvage_samples(file.clone()),
        };
        // After an I/O error there is nothing to correct.
        let corrected = Arc::new(corrected.unwrap_or(Repaired { file, flips: Vec::new() }));
        let file: Arc<dyn ReadAt> = corrected.clone();
        let lost = self.survey(&path, entry, &file, None)?;
        if lost.is_empty() {
            return self.write_corrected(&path, &corrected);
        }

        let flips = corrected.flips.iter().map(|(offset, _)| Damage::flipped_bit(&path, *offset));
        if !self.quarantine(&path, flips.chain(lost).collect())? {
            return Ok(());
        }

        let number = index.listing.next_file_number;
        let mut new = SalvagedFile::new(self.dir, number)?;
        self.survey(&path, entry, &file, Some(&mut new))?;
        let new = new.finish(self.dir, entry, number)?;
        index.change(self.dir, |listing| {
            listing.next_file_number = number + 1;
            listing.parts.retain(|listed| *listed != entry);
            listing.parts.extend(new);
            listing.parts.sort_by_key(|entry| (entry.seq, entry.number));
        })?;
        // The quarantine folder has a link to it.
        fs::remove_file(&path).map_err(StoreError::io(&path, "remove"))
    }

    /// Replaces a file by a copy with its flipped bits corrected.
    pub fn write_corrected(&mut self, path: &Path, corrected: &Repaired) -> Result<(), StoreError> {
        let flips =
            corrected.flips.iter().map(|(offset, _)| Damage::flipped_bit(path, *offset)).collect();
        if !self.quarantine(path, flips)? {
            return Ok(());
        }

        let temporary = path.with_extension("tmp");
        let write = || -> io::Result<()> {
            let mut output = File::create(&temporary)?;
            let size = corrected.size()?;
            let mut offset = 0;
            let mut buffer = vec![0; WRITE_BUFFER_BYTES];
            while offset < size {
                let chunk = &mut buffer[..(size - offset).min(WRITE_BUFFER_BYTES as u64) as usize];
                corrected.read_at(chunk, offset)?;
                output.write_all(chunk)?;
                offset += chunk.len() as u64;
            }
            output.sync_all()?;
            fs::rename(&temporary, path)?;
            sync_names(&OsFiles, self.dir, path)
        };
        write().map_err(StoreError::io(path, "write"))
    }

    /// Reads a whole file and returns its damage. With an `output`, it also copies what is
    /// readable. If the file's directory cannot be read, all its data is lost.
    fn survey(
        &self,
        path: &Path,
        entry: Entry,
        file: &Arc<dyn ReadAt>,
        output: Option<&mut SalvagedFile>,
    ) -> Result<Vec<Damage>, StoreError> {
        let found = match entry.kind {
            FileKind::Tables => survey_rows(path, entry, file, output),
            FileKind::Samples => self.survey_samples(path, entry, file, output),
        };
        match found {
            Err(StoreError::Damaged { offset, what, .. }) => {
                Ok(vec![Damage::new(path, offset, what).losing_file(&entry)])
            }
            Err(StoreError::Io { source, .. }) if source.raw_os_error() == Some(libc::EIO) => {
                let what = format!("the disk cannot read it: {source}");
                Ok(vec![Damage::new(path, 0, what).losing_file(&entry)])
            }
            other => other,
        }
    }

    fn survey_samples(
        &self,
        path: &Path,
        entry: Entry,
        file: &Arc<dyn ReadAt>,
        output: Option<&mut SalvagedFile>,
    ) -> Result<Vec<Damage>, StoreError> {
        let file =
            SampleFile::remote(path.to_owned(), entry, file.clone(), |series| Some(series.id))?;
        let mut lost = Vec::new();
        let mut kept = Vec::new();
        for (position, block) in file.directory.blocks.iter().enumerate() {
            let plan = self.plan_of(block.series);
            // Such a block is kept undecoded: it is readable once its type is known again.
            let lacks_type = plan.is_none() && block.header.encoding == Encoding::Columnar;
            let checked = if lacks_type {
                check_block_checksum(&file, position)
            } else {
                check_block(&file, position, plan.as_ref())
            };
            if let Err(fault) = checked {
                let damage = Damage::new(path, block.offset, fault.to_string());
                lost.push(damage.losing_block(self.topic_name(block.series), &block.header));
            } else if output.is_some() {
                kept.push((block.series, file.copy(position)?));
            }
        }

        if let Some(output) = output
            && !kept.is_empty()
        {
            let blocks: Vec<_> = kept.iter().map(|(series, sealed)| (*series, sealed)).collect();
            output.rows = blocks.iter().map(|(_, sealed)| u64::from(sealed.header.count)).sum();
            let series = file.directory.series.clone();
            let (bytes, times) = image(entry.seq, vec![entry.number], series, blocks);
            output.times = Some(times);
            output.write(&bytes)?;
        }
        Ok(lost)
    }
}

fn survey_rows(
    path: &Path,
    entry: Entry,
    file: &Arc<dyn ReadAt>,
    mut output: Option<&mut SalvagedFile>,
) -> Result<Vec<Damage>, StoreError> {
    let registry = Registry::default();
    let cache = Arc::new(Cache::new(0));
    let part =
        Part::read(path, file.clone(), entry.number, &registry, cache).map_err(table_error)?;

    let mut writer = PartWriter::new(entry.seq, vec![entry.number]);
    let mut lost = Vec::new();
    for table in part.tables() {
        for block in 0..table.blocks() {
            let (first, last) = table.block_times(block);
            let run = table.salvage(block, &mut |error, cost| {
                let (offset, what) = table_error(error).into_damage();
                let mut damage = Damage::new(path, offset, what).between(first, last);
                damage.names.push(table.table().name.to_string());
                match cost {
                    Cost::Rows(rows) => damage.rows = rows,
                    Cost::Values(values) => damage.values = values,
                }
                lost.push(damage);
            });
            if let (Some(run), Some(output)) = (run, &mut output) {
                writer.write(table.table(), &run);
                if writer.waiting() >= WRITE_BUFFER_BYTES {
                    output.write(&writer.take())?;
                }
            }
        }
    }

    if let Some(output) = output {
        let finished = writer.finish();
        output.rows = finished.rows;
        output.times = finished.times;
        output.write(&finished.bytes)?;
    }
    Ok(lost)
}

/// The successor of a damaged file, under its temporary name.
struct SalvagedFile {
    temporary: PathBuf,
    file: File,
    bytes: u64,
    rows: u64,
    /// The first and the last time of the data. It is `None` if nothing was readable.
    times: Option<(i64, i64)>,
}

impl SalvagedFile {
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
        let sync_and_rename = || {
            self.file.sync_all()?;
            fs::rename(&self.temporary, &path)?;
            sync_names(&OsFiles, dir, &path)
        };
        sync_and_rename().map_err(StoreError::io(&path, "write"))?;
        Ok(Some(entry))
    }
}
