//! Detection and forecasts on public data sets, beside the best published result or a baseline.
//!
//! Each data set has a module. This one finds the sets in a folder, and has helpers to read their
//! files. Labels are those of the data sets' authors, unless a module says otherwise.

mod arms;
mod asd;
pub mod bolt;
mod ett;
mod forecast;
mod nab;
mod scoring;
mod skab;
mod speed;
mod tep;
mod turbines;
mod ucr;
mod ur10e;
mod vus;

use std::fs;
use std::path::{Path, PathBuf};

use crate::{BenchError, Figure};
use scoring::Detector;

/// How deep below the given folder data sets are searched.
const MAX_DEPTH: usize = 4;

fn fail(what: impl ToString) -> BenchError {
    BenchError { bench: "detect", what: what.to_string() }
}

/// Runs the measurements whose name contains `only`, on the data sets that a folder has.
///
/// # Errors
/// It has none of them, or a file is not in its published format.
pub fn run(
    data: &Path,
    runs: usize,
    only: &str,
    progress: &mut dyn FnMut(&str),
) -> Result<Vec<Figure>, BenchError> {
    let sets = DataSets::find_in(data);
    if sets.is_empty() {
        let what = format!(
            "{} has none of the public data: get https://github.com/numenta/NAB, https://github.com/waico/SKAB or https://github.com/zhouhaoyi/ETDataset, and name the folder with --data",
            data.display()
        );
        return Err(fail(what));
    }

    let mut figures = Vec::new();
    if let Some(labels) = sets.nab_labels
        && is_wanted("NAB", only)
    {
        progress("NAB");
        figures.extend(Detector::both(|detector| nab::run(data, &labels, detector))?);
    }
    if let Some(folder) = sets.skab_folder
        && is_wanted("SKAB", only)
    {
        progress("SKAB");
        figures.extend(Detector::both(|detector| skab::run(&folder, detector))?);
    }
    if let Some(folder) = sets.tep_folder
        && is_wanted("Tennessee", only)
    {
        progress("Tennessee Eastman");
        figures.extend(Detector::both(|detector| tep::run(&folder, detector))?);
    }
    if let Some(folder) = sets.ucr_folder
        && is_wanted("UCR", only)
    {
        progress("UCR");
        figures.extend(Detector::both(|detector| ucr::run(&folder, detector))?);
    }
    if is_wanted("arms", only) {
        progress("simulated arms");
        figures.extend(arms::run()?);
    }
    if let Some(folder) = sets.ur10e_folder
        && is_wanted("UR10e", only)
    {
        progress("UR10e");
        figures.extend(ur10e::run(&folder)?);
    }
    if let Some(file) = sets.turbine_file
        && is_wanted("turbines", only)
    {
        progress("turbines");
        figures.extend(turbines::run(&file)?);
    }
    if let Some(file) = sets.ett_file {
        progress("ETTh1");
        figures.extend(ett::run(&file, only)?);
    }
    if !sets.asd_files.is_empty() {
        progress("ASD");
        figures.extend(asd::run(&sets.asd_files, only)?);
    }
    if is_wanted("one value", only) {
        progress("speed");
        figures.extend(speed::run(runs)?);
    }
    figures.retain(|figure| figure.name.contains(only));
    Ok(figures)
}

/// A filter that names one set of measurements skips the others.
fn is_wanted(set: &str, only: &str) -> bool {
    let names = [
        "NAB",
        "SKAB",
        "Tennessee",
        "UCR",
        "arms",
        "UR10e",
        "turbines",
        "ETT",
        "ASD",
        "Bolt",
        "one value",
    ];
    // The "arms" in "false alarms" name no set.
    let only = only.replace("alarms", "");
    names.iter().all(|name| *name == set || !only.contains(name))
}

struct DataSets {
    nab_labels: Option<PathBuf>,
    skab_folder: Option<PathBuf>,
    tep_folder: Option<PathBuf>,
    ucr_folder: Option<PathBuf>,
    ur10e_folder: Option<PathBuf>,
    turbine_file: Option<PathBuf>,
    ett_file: Option<PathBuf>,
    asd_files: Vec<PathBuf>,
}

impl DataSets {
    fn find_in(data: &Path) -> Self {
        let path_of = |name| find(data, name, MAX_DEPTH);
        let folder_with = |name| path_of(name)?.parent().map(Path::to_owned);
        Self {
            nab_labels: path_of("combined_windows.json").or_else(|| path_of("windows.json")),
            skab_folder: folder_with("anomaly-free"),
            tep_folder: folder_with("d00.dat"),
            ucr_folder: path_of("ucr"),
            ur10e_folder: path_of("dataset_ur10e"),
            turbine_file: path_of(turbines::FILE),
            ett_file: path_of("ETTh1.csv"),
            asd_files: asd::files(data, MAX_DEPTH),
        }
    }

    fn is_empty(&self) -> bool {
        let paths = [
            &self.nab_labels,
            &self.skab_folder,
            &self.tep_folder,
            &self.ucr_folder,
            &self.ur10e_folder,
            &self.turbine_file,
            &self.ett_file,
        ];
        paths.iter().all(|path| path.is_none()) && self.asd_files.is_empty()
    }
}

/// Finds a file or folder in `dir`, or up to `depth` levels below it.
fn find(dir: &Path, name: &str, depth: usize) -> Option<PathBuf> {
    let candidate = dir.join(name);
    if candidate.exists() {
        return Some(candidate);
    }
    if depth == 0 {
        return None;
    }
    let entries = files(dir, "");
    entries.iter().filter(|path| path.is_dir()).find_map(|folder| find(folder, name, depth - 1))
}

fn read(file: &Path) -> Result<String, BenchError> {
    fs::read_to_string(file).map_err(|error| fail(format!("{}: {error}", file.display())))
}

/// The entries of a folder whose names end with `suffix`, in order. A missing folder has none.
fn files(folder: &Path, suffix: &str) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut files: Vec<PathBuf> =
        paths.filter(|path| path.to_string_lossy().ends_with(suffix)).collect();
    files.sort();
    files
}

/// The lines of a file after its header, each with `width` numbers between commas or spaces.
fn numbers(file: &Path, header_lines: usize, width: usize) -> Result<Vec<Vec<f64>>, BenchError> {
    let mut rows = Vec::new();
    for (number, line) in (1..).zip(read(file)?.lines()).skip(header_lines) {
        if line.trim().is_empty() {
            continue;
        }
        let cells = line.split([',', ' ', '\t']).filter(|cell| !cell.is_empty());
        match cells.map(str::parse).collect::<Result<Vec<f64>, _>>() {
            Ok(row) if row.len() == width => rows.push(row),
            _ => {
                return Err(fail(format!("{}:{number}: expected {width} numbers", file.display())));
            }
        }
    }
    Ok(rows)
}
