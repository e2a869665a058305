//! Tests migrations from InfluxDB: imports of its exports and of annotated CSV, and copies from a
//! server, which a list of canned answers stands in for.
//! `tests/tests/influxdb.rs` compares them with InfluxDB itself.

use std::cell::RefCell;
use std::io::{Cursor, Read};
use std::ops::ControlFlow;

use tempfile::TempDir;
use tidewire_files::Access;
use tidewire_files::rows::influx::copy::{Copied, CopyError, Plan, Selection, Source};
use tidewire_files::rows::{Imported, Options, RowsError, import_as};
use tidewire_store::tables::Policy;
use tidewire_store::{Piece, Store, StoreOptions, TableView, Want};

use crate::rows::{ALL_TIMES, describe_fields};

const DAY: i64 = 86_400_000_000_000;

/// An empty store in a temporary folder.
struct Recording {
    store: Store,
    dir: TempDir,
}

impl Recording {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let options = StoreOptions { fsync: false, ..StoreOptions::default() };
        Self { store: Store::open(dir.path().join("run"), options).unwrap(), dir }
    }

    fn import(&self, text: &str) -> Result<Imported, RowsError> {
        self.import_as(text, &Access::default())
    }

    fn import_as(&self, text: &str, access: &Access) -> Result<Imported, RowsError> {
        let file = self.dir.path().join("file.txt");
        std::fs::write(&file, text).unwrap();
        import_as(&file, &self.store, &Options::default(), access, None, &mut |_| {})
    }

    /// Each row as `table,tags fields seconds`, sorted.
    fn rows(&self) -> Vec<String> {
        let tables = self.store.tables();
        let mut rows = Vec::new();
        for name in &tables.catalog().tables {
            let view = tables.view(name, &ALL_TIMES).unwrap().unwrap();
            let series = view.series_in(&ALL_TIMES);
            let fields = Vec::from_iter(0..view.fields().len());
            let mut collect = |series: u32, piece: &Piece<'_>| {
                let head = tables.catalog().title(name) + &describe_tags(&view, series);
                for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
                    let values = describe_fields(&view, piece, row).join(",");
                    let seconds = *time as f64 / 1e9;
                    rows.push(format!("{head} {values} {seconds}"));
                }
                ControlFlow::Continue(())
            };
            view.read(&Want::new(&series, &fields), &mut collect).unwrap();
        }
        rows.sort();
        rows
    }

    /// How long a retention policy keeps rows. Zero means for ever.
    fn duration(&self, database: &str, policy: &str) -> i64 {
        self.store.catalog().databases[database].policies[policy].duration
    }
}

/// Writes `,name=value` for each tag that a series has.
fn describe_tags(view: &TableView, series: u32) -> String {
    let mut text = String::new();
    for (index, name) in view.all_series().tags().enumerate() {
        let value = view.all_series().value(series, index);
        if !value.is_empty() {
            text += &format!(",{name}={value}");
        }
    }
    text
}

/// Imports a valid text into a new recording, and returns its rows.
#[track_caller]
fn rows_of(text: &str) -> Vec<String> {
    let recording = Recording::new();
    assert_eq!(recording.import(text).unwrap().rejections, []);
    recording.rows()
}

#[test]
fn a_declared_duration_never_expires_imported_rows_in_silence() {
    let recording = Recording::new();
    let now = recording.store.now() / 1_000_000_000;
    let text = format!(
        "# DDL\n\
         CREATE DATABASE a WITH DURATION 7d NAME week\n\
         CREATE RETENTION POLICY day ON a DURATION 1d REPLICATION 1\n\
         CREATE USER me WITH PASSWORD 'secret'\n\
         DROP DATABASE tidewire\n\
         CREATE DATABASE empty\n\
         \n\
         # DML\n\
         # CONTEXT-DATABASE: a\n\
         m v=1 {now}\n\
         # CONTEXT-RETENTION-POLICY: day\n\
         \n\
         m v=2 1000000000\n\
         broken\n"
    );

    let imported = recording.import(&text).unwrap();

    // The policy `day` would expire its row of 2001, so it is left unlimited, and a note says so.
    assert_eq!((recording.duration("a", "week"), recording.duration("a", "day")), (7 * DAY, 0));
    assert_eq!(
        recording.rows(),
        ["a.day.m v=Float(2.0) 1000000000".to_owned(), format!("a.m v=Float(1.0) {now}")]
    );
    assert_eq!(recording.duration("empty", "autogen"), 0);
    assert_eq!(imported.rejections[0].line, 14);
    let notes = imported.notes.join("\n");
    assert!(notes.contains("ALTER RETENTION POLICY \"day\" ON \"a\" DURATION 1d"), "{notes}");

    // Other statements are skipped and reported, without the password.
    assert!(
        notes.contains("line 4: `CREATE USER …`")
            && notes.contains("line 5")
            && !notes.contains("secret"),
        "{notes}"
    );

    // The user's own setting stays.
    recording.store.set_policy("a", "day", Policy { duration: 2 * DAY }, false).unwrap();
    let notes = recording.import(&text).unwrap().notes.join("\n");
    assert!(notes.contains("which a server will expire"));
    assert_eq!(recording.duration("a", "day"), 2 * DAY);
}

#[test]
fn only_an_admin_creates_retention_policies() {
    let recording = Recording::new();
    // This user is no admin, and may write only to the database `a`.
    let writer = Access::new(|name| name.starts_with("a."), |_| true);
    let export = |database: &str, policy: &str| {
        format!(
            "# DML\n\
             # CONTEXT-DATABASE:{database}\n\
             # CONTEXT-RETENTION-POLICY:{policy}\n\
             m v=1 1\n"
        )
    };

    assert!(recording.import_as(&export("b", "autogen"), &writer).is_err());
    let error = recording.import_as(&export("a", "week"), &writer).unwrap_err();
    assert!(error.to_string().contains("admin"));
    assert_eq!(recording.store.catalog().databases.len(), 1);

    assert_eq!(recording.import_as(&export("a", "autogen"), &writer).unwrap().rows, 1);
}

#[test]
fn the_statistics_of_influxdb_stay_out_of_the_servers_own_database() {
    let text = "# DDL\n\
                CREATE DATABASE _internal WITH NAME monitor\n\
                # DML\n\
                # CONTEXT-DATABASE:_internal\n\
                m v=1 5\n";
    assert_eq!(rows_of(text), ["influxdb_internal.m v=Float(1.0) 5"]);
}

/// A server that answers each query with the next series of a list, whatever is asked.
struct CannedServer(RefCell<std::vec::IntoIter<&'static str>>);

impl Source for CannedServer {
    fn query(&self, _: &str, statement: &str, _: usize) -> Result<Box<dyn Read + '_>, CopyError> {
        let series = self.0.borrow_mut().next().expect(statement);
        Ok(Box::new(Cursor::new(format!(r#"{{"results":[{{"series":[{series}]}}]}}"#))))
    }

    fn retry(&self, _: u32, _: &str) -> bool {
        false
    }
}

const NO_SERIES: &str = "";

fn copy_from(answers: Vec<&'static str>, selection: &Selection, recording: &Recording) -> Copied {
    let source = CannedServer(RefCell::new(answers.into_iter()));
    let plan = Plan::of(&source, selection).unwrap();
    plan.copy((&source, "server"), &recording.store, &mut |_| {}).unwrap()
}

/// What a server answers about its only measurement. The rows lie at the end of time, so that one
/// window of time covers them.
#[derive(Clone, Copy)]
struct Measurement {
    /// The answer to `SHOW FIELD KEYS`.
    fields: &'static str,
    /// A time, then the count of each field, followed by its sum if it is a number.
    tallies: &'static str,
    /// The rows are only asked for if the window is fetched.
    rows: &'static str,
}

impl Measurement {
    /// Lists the answers in the order in which a copy asks for them.
    fn answers(self, first_row: &'static str) -> Vec<&'static str> {
        let databases = r#"{"values":[["plant"]]}"#;
        let policies = r#"{"values":[["autogen","0s","168h0m0s",1,true]]}"#;
        let continuous_queries = NO_SERIES;
        vec![
            databases,
            policies,
            self.fields,
            continuous_queries,
            first_row,
            self.tallies,
            self.rows,
        ]
    }

    fn copy_with(self, selection: &Selection, recording: &Recording) -> Copied {
        copy_from(self.answers(r#"{"values":[[9223372036854775000]]}"#), selection, recording)
    }

    fn copy_to(self, recording: &Recording) -> Copied {
        self.copy_with(&Selection::default(), recording)
    }
}

#[test]
fn a_copy_tells_concurrent_writes_from_missing_rows() {
    // The server delivers two rows, and counts its rows before and after that.
    let copy = |tallies_before, tallies_after| {
        let pump = Measurement {
            fields: r#"{"name":"pump","values":[["n","integer"]]}"#,
            tallies: tallies_before,
            rows: r#"{"values":[[9223372036854775000,1],[9223372036854775001,1]]}"#,
        };
        let mut answers = pump.answers(r#"{"values":[[9223372036854775000,1]]}"#);
        answers.push(tallies_after);
        copy_from(answers, &Selection::default(), &Recording::new())
    };
    let one = r#"{"values":[[0,1,1]]}"#;
    let three = r#"{"values":[[0,3,3]]}"#;
    let four = r#"{"values":[[0,4,4]]}"#;

    // If there were three rows from the start, one is missing.
    assert!(!copy(three, three).is_equal());
    assert!(!copy(three, four).is_equal());

    // Two rows lie between the counts, which a concurrent writer explains.
    let written_to = copy(one, three);
    assert!(written_to.is_equal() && written_to.notes[0].contains("during the copy"));
}

#[test]
fn contexts_are_found_between_long_strings() {
    // The lines within this field's value look like comments that switch the database.
    let string = "# CONTEXT-DATABASE:wrong\n".repeat(250);
    let mut text = "# INFLUXDB EXPORT: 1677 - 2262\r\n# DML\r\n".to_owned();
    for row in 0..600 {
        text += &format!(
            "# CONTEXT-DATABASE:d{}\r\nm n=1i {row}\r\nm text=\"{string}\" {row}\r\n",
            row / 200
        );
    }

    let imported = Recording::new().import(&text).unwrap();

    let tables: Vec<_> = imported.tables.iter().map(|entry| (&*entry.name, entry.rows)).collect();
    assert_eq!(tables, [("d0.m", 200), ("d1.m", 200), ("d2.m", 200)]);
    assert_eq!(imported.rejected, 0);
}

#[test]
fn lines_that_change_their_unit_are_read_right_or_refused() {
    assert_eq!(
        rows_of("m v=1 1777615200\nm v=2 1777615201000\n"),
        ["m v=Float(1.0) 1777615200", "m v=Float(2.0) 1777615201"]
    );

    // A change of the unit far into the file is refused.
    let late = "m v=1 1777615200000\n".repeat(60_000) + "m v=2 1777615201\n";
    let error = Recording::new().import(&late).unwrap_err().to_string();
    assert!(
        error.contains("1777615201 is in seconds") && error.contains("--time-format"),
        "{error}"
    );
}

#[test]
fn endless_lines_are_refused() {
    let long = "x".repeat(18 << 20);
    for head in ["m v=1 1\nm v=2 2\nm v=", "#datatype measurement,string,dateTime\nm,v,t\nm,\""] {
        let error = Recording::new().import(&format!("{head}{long}")).unwrap_err().to_string();
        assert!(error.contains("line 3") && error.contains("16 MiB"), "{error}");
    }
}

#[test]
fn results_of_flux_keep_their_tags_in_any_shape() {
    let types = "#datatype,string,long,dateTime:RFC3339,string,string,double,long\n";
    let group = "#group,false,false,false,true,true,false,false\n";
    let table = ",result,table,_time,_measurement,site,flow,n\n\
                 ,,0,1970-01-01T00:00:05Z,pump,a,1,2\n\
                 ,,1,1970-01-01T00:00:05Z,pump,b,,3\n";
    let pivoted = ["pump,site=a flow=Float(1.0),n=Integer(2) 5", "pump,site=b n=Integer(3) 5"];

    // The annotations may come in any order, and `#group` may be all false or missing.
    let ungrouped = group.replace("true", "false");
    for annotations in [[types, group], [group, types], [types, &ungrouped], [types, ""]] {
        assert_eq!(rows_of(&(annotations.concat() + table)), pivoted);
    }

    // A spreadsheet has saved the file in its own dialect.
    let by_excel = format!("\u{feff}{group}{types}{table},,,,,,,\n")
        .replace(',', ";")
        .replace("true", "TRUE")
        .replace('\n', "\r\n");
    assert_eq!(rows_of(&by_excel), pivoted);

    // Two tables have no annotations, and a row for each field.
    let plain = ",result,table,_time,_value,_field,_measurement,id\r\n\
                 ,_result,0,1970-01-01T00:00:05Z,1,flow,pump,7\r\n\
                 \r\n\
                 ,result,table,_time,_value,_field,_measurement\r\n\
                 ,_result,1,1970-01-01T00:00:06Z,\"a\r\n\
                 b\",text,log\r\n";
    assert_eq!(rows_of(plain), ["log text=Text(\"a\\nb\") 6", "pump,id=7 flow=Float(1.0) 5"]);

    // The query has failed after its first table.
    let failed = format!(
        "{group}{types}{table}\n\
         #datatype,string,string\n\
         #group,true,true\n\
         #default,,\n\
         ,error,reference\n\
         ,out of memory,\n"
    );
    let error = Recording::new().import(&failed).unwrap_err().to_string();
    assert!(
        error.contains("line 10: the export is incomplete") && error.contains("out of memory"),
        "{error}"
    );

    // One row has an invalid value, and the last is cut off.
    let damaged = format!(
        "{group}{types}{table}\n,,1,1970-01-01T00:00:06Z,pump,b,high,3\n,,1,1970-01-01T00:00:07Z,pu"
    );
    let rejections = Recording::new().import(&damaged).unwrap().rejections;
    assert_eq!(
        (rejections[0].line, &*rejections[0].reason),
        (7, "`high` of `flow` is not a number")
    );
    assert_eq!(rejections[1].line, 8);
}

#[test]
fn extended_annotations_are_read_as_influx_write_reads_them() {
    let text = "#constant measurement,m\n\
                #constant tag,source,csv\n\
                #concat,string,both,${id}-${on}\n\
                #timezone -0100\n\
                #datatype tag|none,\"double:,.\",unsignedLong,boolean:ja:nein,field,duration,ignored,dateTime:02.01.2006 15:04:05.000\n\
                id,level,n,on,raw,took,note,when\n\
                # a comment\n\
                ,\"1.000,5\",18446744073709551615,nein,1i,1m30s,x,01.01.1970 00:00:01.500\n";
    let fields = "both=Text(\"none-nein\"),level=Float(1000.5),n=Unsigned(18446744073709551615),on=Boolean(false),raw=Integer(1),\
                  took=Integer(90000000000)";
    assert_eq!(rows_of(text), [format!("m,id=none,source=csv {fields} 3601.5")]);

    // The types can also stand in the header.
    let short = "m|measurement,site|tag|oslo,n|long,time|dateTime:number\npump,,1,1777615200000\n";
    assert_eq!(rows_of(short), ["pump,site=oslo n=Integer(1) 1777615200"]);

    // The layout of a time is written as in Go.
    let dated = "#datatype measurement,double,dateTime:2006-01-02\nm,v,time\npump,1,1970-01-02\n";
    assert_eq!(rows_of(dated), ["pump v=Float(1.0) 86400"]);
}

#[test]
fn a_copy_reads_columns_by_name_and_misses_no_field_in_silence() {
    let databases = r#"{"columns":["name"],"values":[["plant"]]}"#;
    let reordered_policies = r#"{"columns":["default","name","new","duration","shardGroupDuration"],"values":[[false,"autogen",1,"0s","1h"],[true,"long",1,"0s","1h"]]}"#;
    let fields_of_autogen = NO_SERIES;
    let fields_of_long =
        r#"{"name":"tank","columns":["fieldType","fieldKey"],"values":[["float","h\ufffdhe"]]}"#;
    let mut answers = vec![databases, reordered_policies, fields_of_autogen, fields_of_long];
    // No further query finds anything, since the field's name has been garbled.
    answers.extend([NO_SERIES; 3]);
    let recording = Recording::new();

    let copied = copy_from(answers, &Selection::default(), &recording);

    assert_eq!(recording.store.catalog().databases["plant"].default, "long");
    assert!(!copied.is_equal() && copied.tables[0].error.as_ref().unwrap().contains("not UTF-8"));
}

#[test]
fn a_repeated_copy_says_what_it_has_only_counted() {
    let recording = Recording::new();
    let fields = r#"{"name":"m","values":[["n","float"],["on","boolean"],["s","string"]]}"#;
    let tallies = r#"{"values":[[0,1,5,1,1]]}"#;
    let old =
        Measurement { fields, tallies, rows: r#"{"values":[[9223372036854775000,5,true,"old"]]}"# };
    let new = Measurement { rows: r#"{"values":[[9223372036854775000,5,false,"new"]]}"#, ..old };
    assert!(old.copy_to(&recording).is_verified());

    // Booleans and strings have no sum, so the tallies do not show that they have changed.
    let repeated = new.copy_to(&recording);
    let counted: Vec<_> =
        repeated.tables[0].fields.iter().map(|entry| entry.is_only_counted).collect();
    assert_eq!(counted, [false, true, true]);
    assert!(repeated.is_equal() && !repeated.is_verified());
    assert!(repeated.notes.concat().contains("`--replace`"));

    let replace = Selection { replace: true, ..Selection::default() };
    assert!(new.copy_with(&replace, &recording).is_verified());
    assert!(recording.rows()[0].contains(r#"on=Boolean(false),s=Text("new")"#));
}

#[test]
fn no_copy_of_garbled_text_is_verified() {
    // The replacement character stands in a measurement's name, in a tag and in a value.
    for (fields, rows) in [
        (
            r#"{"name":"m\ufffd","values":[["v","float"]]}"#,
            r#"{"values":[[9223372036854775000,1]]}"#,
        ),
        (
            r#"{"name":"m","values":[["v","float"]]}"#,
            r#"{"tags":{"a":"\ufffd"},"values":[[9223372036854775000,1]]}"#,
        ),
        (
            r#"{"name":"m","values":[["v","string"]]}"#,
            r#"{"values":[[9223372036854775000,"\ufffd"]]}"#,
        ),
    ] {
        let recording = Recording::new();
        let measurement = Measurement { fields, tallies: r#"{"values":[[0,1,1]]}"#, rows };

        let first = measurement.copy_to(&recording);
        assert!(!first.is_verified() && first.notes.concat().contains("U+FFFD"), "{rows}");

        let repeated = measurement.copy_to(&recording);
        assert!(repeated.is_equal() && !repeated.is_verified(), "{rows}");
    }
}

#[test]
fn a_copy_reports_fields_that_sql_renames() {
    let measurement = Measurement {
        fields: r#"{"name":"m","values":[["x","float"],["x_1","float"]]}"#,
        tallies: r#"{"values":[[0,1,1,1,2]]}"#,
        rows: r#"{"tags":{"x":"t"},"values":[[9223372036854775000,1,2]]}"#,
    };

    let copied = measurement.copy_to(&Recording::new());

    assert_eq!(
        copied.notes,
        [
            "field `x` of `plant.m` shares its name with a tag: in SQL it is `x_1`",
            "field `x_1` of `plant.m` shares its name with a renamed field: in SQL it is `x_1_1`",
        ]
    );
}

#[test]
fn a_default_decides_whether_an_untyped_column_is_a_tag() {
    let text = "#default,_result,,,,a,\n\
                ,result,table,_time,_measurement,site,flow\n\
                ,,0,1970-01-01T00:00:05Z,pump,,1\n\
                ,,1,1970-01-01T00:00:05Z,pump,b,2\n";
    assert_eq!(rows_of(text), ["pump,site=a flow=Float(1.0) 5", "pump,site=b flow=Float(2.0) 5"]);
}
