//! Exports of InfluxDB and annotated CSV. `tests/tests/influxdb.rs` compares them with InfluxDB itself.

use std::cell::RefCell;
use std::io::{Cursor, Read};
use std::ops::ControlFlow;

use tempfile::TempDir;
use tidewire_files::Access;
use tidewire_files::rows::influx::copy::{Copied, CopyError, Plan, Selection, Source};
use tidewire_files::rows::{Imported, Options, RowsError, import_as};
use tidewire_store::tables::Policy;
use tidewire_store::{Piece, Store, StoreOptions, Want};

const DAY: i64 = 86_400_000_000_000;

struct Recording(Store, TempDir);

impl Recording {
    fn new() -> Self {
        let (dir, options) = (
            tempfile::tempdir().unwrap(),
            StoreOptions { fsync: false, ..StoreOptions::default() },
        );
        Self(Store::open(dir.path().join("run"), options).unwrap(), dir)
    }

    fn import(&self, text: &str) -> Result<Imported, RowsError> {
        self.import_as(text, &Access::default())
    }

    fn import_as(&self, text: &str, access: &Access) -> Result<Imported, RowsError> {
        let file = self.1.path().join("file.txt");
        std::fs::write(&file, text).unwrap();
        import_as(&file, &self.0, &Options::default(), access, None, &mut |_| {})
    }

    /// Each row as `table,tags fields seconds`, sorted.
    fn rows(&self) -> Vec<String> {
        let (tables, mut all) = (self.0.tables(), Vec::new());
        for name in &tables.catalog().tables {
            let view = tables.view(name, &(i64::MIN..=i64::MAX)).unwrap().unwrap();
            let (series, fields) =
                (view.series_in(&(i64::MIN..=i64::MAX)), Vec::from_iter(0..view.fields().len()));
            let mut take = |series: u32, piece: &Piece<'_>| {
                let known = view.all_series();
                let tags =
                    known.tags().enumerate().map(|(at, name)| (name, known.value(series, at)));
                let tags = tags
                    .filter(|(_, tag)| !tag.is_empty())
                    .map(|(name, tag)| format!(",{name}={tag}"));
                let head = tables.catalog().title(name) + &tags.collect::<String>();
                for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
                    let values =
                        view.fields().iter().zip(piece.cells).filter_map(|(field, cells)| {
                            Some(format!("{}={:?}", field.name, cells.as_ref()?.get(row)?))
                        });
                    all.push(format!(
                        "{head} {} {}",
                        values.collect::<Vec<_>>().join(","),
                        *time as f64 / 1e9
                    ));
                }
                ControlFlow::Continue(())
            };
            view.read(&Want::new(&series, &fields), &mut take).unwrap();
        }
        all.sort();
        all
    }

    fn duration(&self, database: &str, policy: &str) -> i64 {
        self.0.catalog().databases[database].policies[policy].duration
    }
}

#[track_caller]
fn rows_of(text: &str) -> Vec<String> {
    let recording = Recording::new();
    assert_eq!(recording.import(text).unwrap().rejections, []);
    recording.rows()
}

#[test]
fn a_declared_duration_never_expires_imported_rows_in_silence() {
    let recording = Recording::new();
    let now = recording.0.now() / 1_000_000_000;
    let text = format!(
        "# DDL\nCREATE DATABASE a WITH DURATION 7d NAME week\nCREATE RETENTION POLICY day ON a DURATION 1d REPLICATION 1\n\
         CREATE USER me WITH PASSWORD 'secret'\nDROP DATABASE tidewire\nCREATE DATABASE empty\n\n# DML\n# CONTEXT-DATABASE: a\n\
         m v=1 {now}\n# CONTEXT-RETENTION-POLICY: day\n\nm v=2 1000000000\nbroken\n"
    );
    let imported = recording.import(&text).unwrap();
    assert_eq!((recording.duration("a", "week"), recording.duration("a", "day")), (7 * DAY, 0));
    assert_eq!(
        recording.rows(),
        ["a.day.m v=Float(2.0) 1000000000".to_owned(), format!("a.m v=Float(1.0) {now}")]
    );
    assert_eq!((recording.duration("empty", "autogen"), imported.rejections[0].line), (0, 14));
    let notes = imported.notes.join("\n");
    assert!(notes.contains("ALTER RETENTION POLICY \"day\" ON \"a\" DURATION 1d"), "{notes}");
    assert!(
        notes.contains("line 4: `CREATE USER …`")
            && notes.contains("line 5")
            && !notes.contains("secret"),
        "{notes}"
    );

    // The user's own setting stays.
    recording.0.set_policy("a", "day", Policy { duration: 2 * DAY }, false).unwrap();
    assert!(
        recording.import(&text).unwrap().notes.join("\n").contains("which a server will expire")
    );
    assert_eq!(recording.duration("a", "day"), 2 * DAY);
}

#[test]
fn only_an_admin_creates_retention_policies() {
    let (recording, writer) =
        (Recording::new(), Access::new(|name| name.starts_with("a."), |_| true));
    let export = |database: &str, policy: &str| {
        format!(
            "# DML\n# CONTEXT-DATABASE:{database}\n# CONTEXT-RETENTION-POLICY:{policy}\nm v=1 1\n"
        )
    };
    assert!(recording.import_as(&export("b", "autogen"), &writer).is_err());
    assert!(
        recording
            .import_as(&export("a", "week"), &writer)
            .unwrap_err()
            .to_string()
            .contains("admin")
    );
    assert_eq!(recording.0.catalog().databases.len(), 1);
    assert_eq!(recording.import_as(&export("a", "autogen"), &writer).unwrap().rows, 1);
}

#[test]
fn the_statistics_of_influxdb_stay_out_of_the_servers_own_database() {
    let text = "# DDL\nCREATE DATABASE _internal WITH NAME monitor\n# DML\n# CONTEXT-DATABASE:_internal\nm v=1 5\n";
    assert_eq!(rows_of(text), ["influxdb_internal.m v=Float(1.0) 5"]);
}

/// Answers each query with its next series.
struct Script(RefCell<std::vec::IntoIter<&'static str>>);

impl Source for Script {
    fn query(&self, _: &str, statement: &str, _: usize) -> Result<Box<dyn Read + '_>, CopyError> {
        let series = self.0.borrow_mut().next().expect(statement);
        Ok(Box::new(Cursor::new(format!(r#"{{"results":[{{"series":[{series}]}}]}}"#))))
    }

    fn retry(&self, _: u32, _: &str) -> bool {
        false
    }
}

#[test]
fn a_copy_tells_concurrent_writes_from_missing_rows() {
    let copy = |before, later| {
        let answers = vec![
            r#"{"values":[["plant"]]}"#,
            r#"{"values":[["autogen","0s","168h0m0s",1,true]]}"#,
            r#"{"name":"pump","values":[["n","integer"]]}"#,
            "",
            r#"{"values":[[9223372036854775000,1]]}"#,
            before,
            r#"{"values":[[9223372036854775000,1],[9223372036854775001,1]]}"#,
            later,
        ];
        let source = Script(RefCell::new(answers.into_iter()));
        let plan = Plan::of(&source, &Selection::default()).unwrap();
        plan.copy((&source, "server"), &Recording::new().0, &mut |_| {}).unwrap()
    };
    let [one, three, four] =
        [r#"{"values":[[0,1,1]]}"#, r#"{"values":[[0,3,3]]}"#, r#"{"values":[[0,4,4]]}"#];
    assert!(!copy(three, three).is_equal() && !copy(three, four).is_equal());
    let written_to = copy(one, three);
    assert!(written_to.is_equal() && written_to.notes[0].contains("during the copy"));
}

#[test]
fn contexts_are_found_between_long_strings() {
    let string = "# CONTEXT-DATABASE:wrong\n".repeat(250);
    let mut text = "# INFLUXDB EXPORT: 1677 - 2262\r\n# DML\r\n".to_owned();
    for row in 0..600 {
        text += &format!(
            "# CONTEXT-DATABASE:d{}\r\nm n=1i {row}\r\nm text=\"{string}\" {row}\r\n",
            row / 200
        );
    }
    let imported = Recording::new().import(&text).unwrap();
    let tables: Vec<_> = imported.tables.iter().map(|it| (&*it.name, it.rows)).collect();
    assert_eq!((tables, imported.rejected), (vec![("d0.m", 200), ("d1.m", 200), ("d2.m", 200)], 0));
}

#[test]
fn lines_that_change_their_unit_are_read_right_or_refused() {
    assert_eq!(
        rows_of("m v=1 1777615200\nm v=2 1777615201000\n"),
        ["m v=Float(1.0) 1777615200", "m v=Float(2.0) 1777615201"]
    );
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
    let (types, group) = (
        "#datatype,string,long,dateTime:RFC3339,string,string,double,long\n",
        "#group,false,false,false,true,true,false,false\n",
    );
    let table = ",result,table,_time,_measurement,site,flow,n\n,,0,1970-01-01T00:00:05Z,pump,a,1,2\n,,1,1970-01-01T00:00:05Z,pump,b,,3\n";
    let pivoted = ["pump,site=a flow=Float(1.0),n=Integer(2) 5", "pump,site=b n=Integer(3) 5"];
    let ungrouped = group.replace("true", "false");
    for annotations in [[types, group], [group, types], [types, &ungrouped], [types, ""]] {
        assert_eq!(rows_of(&(annotations.concat() + table)), pivoted);
    }
    let by_excel = format!("\u{feff}{group}{types}{table},,,,,,,\n")
        .replace(',', ";")
        .replace("true", "TRUE")
        .replace('\n', "\r\n");
    assert_eq!(rows_of(&by_excel), pivoted);
    let plain = ",result,table,_time,_value,_field,_measurement,id\r\n,_result,0,1970-01-01T00:00:05Z,1,flow,pump,7\r\n\r\n\
                 ,result,table,_time,_value,_field,_measurement\r\n,_result,1,1970-01-01T00:00:06Z,\"a\r\nb\",text,log\r\n";
    assert_eq!(rows_of(plain), ["log text=Text(\"a\\nb\") 6", "pump,id=7 flow=Float(1.0) 5"]);

    let failed = format!(
        "{group}{types}{table}\n#datatype,string,string\n#group,true,true\n#default,,\n,error,reference\n,out of memory,\n"
    );
    let error = Recording::new().import(&failed).unwrap_err().to_string();
    assert!(
        error.contains("line 10: the export is incomplete") && error.contains("out of memory"),
        "{error}"
    );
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
    let text = "#constant measurement,m\n#constant tag,source,csv\n#concat,string,both,${id}-${on}\n#timezone -0100\n\
                #datatype tag|none,\"double:,.\",unsignedLong,boolean:ja:nein,field,duration,ignored,dateTime:02.01.2006 15:04:05.000\n\
                id,level,n,on,raw,took,note,when\n# a comment\n,\"1.000,5\",18446744073709551615,nein,1i,1m30s,x,01.01.1970 00:00:01.500\n";
    let fields = "both=Text(\"none-nein\"),level=Float(1000.5),n=Unsigned(18446744073709551615),on=Boolean(false),raw=Integer(1),\
                  took=Integer(90000000000)";
    assert_eq!(rows_of(text), [format!("m,id=none,source=csv {fields} 3601.5")]);
    let short = "m|measurement,site|tag|oslo,n|long,time|dateTime:number\npump,,1,1777615200000\n";
    assert_eq!(rows_of(short), ["pump,site=oslo n=Integer(1) 1777615200"]);
    let dated = "#datatype measurement,double,dateTime:2006-01-02\nm,v,time\npump,1,1970-01-02\n";
    assert_eq!(rows_of(dated), ["pump v=Float(1.0) 86400"]);
}

#[test]
fn a_copy_reads_columns_by_name_and_misses_no_field_in_silence() {
    let answers = vec![
        r#"{"columns":["name"],"values":[["plant"]]}"#,
        r#"{"columns":["default","name","new","duration","shardGroupDuration"],"values":[[false,"autogen",1,"0s","1h"],[true,"long",1,"0s","1h"]]}"#,
        "",
        r#"{"name":"tank","columns":["fieldType","fieldKey"],"values":[["float","h\ufffdhe"]]}"#,
        "",
        "",
        "",
    ];
    let source = Script(RefCell::new(answers.into_iter()));
    let recording = Recording::new();
    let plan = Plan::of(&source, &Selection::default()).unwrap();
    let copied = plan.copy((&source, "server"), &recording.0, &mut |_| {}).unwrap();
    assert_eq!(recording.0.catalog().databases["plant"].default, "long");
    assert!(!copied.is_equal() && copied.tables[0].error.as_ref().unwrap().contains("not UTF-8"));
}

/// Copies a measurement with one window, whose `rows` are only asked for if it is fetched.
fn copy_window(
    recording: &Recording,
    [fields, tallies, rows]: [&'static str; 3],
    replace: bool,
) -> Copied {
    let answers = vec![
        r#"{"values":[["plant"]]}"#,
        r#"{"values":[["autogen","0s","168h0m0s",1,true]]}"#,
        fields,
        "",
        r#"{"values":[[9223372036854775000]]}"#,
        tallies,
        rows,
    ];
    let source = Script(RefCell::new(answers.into_iter()));
    let plan = Plan::of(&source, &Selection { replace, ..Selection::default() }).unwrap();
    plan.copy((&source, "server"), &recording.0, &mut |_| {}).unwrap()
}

#[test]
fn a_repeated_copy_says_what_it_has_only_counted() {
    let recording = Recording::new();
    let fields = r#"{"name":"m","values":[["n","float"],["on","boolean"],["s","string"]]}"#;
    let tallies = r#"{"values":[[0,1,5,1,1]]}"#;
    let old = [fields, tallies, r#"{"values":[[9223372036854775000,5,true,"old"]]}"#];
    let new = [fields, tallies, r#"{"values":[[9223372036854775000,5,false,"new"]]}"#];
    assert!(copy_window(&recording, old, false).is_verified());

    let repeated = copy_window(&recording, new, false);
    let counted: Vec<_> = repeated.tables[0].fields.iter().map(|it| it.is_only_counted).collect();
    assert_eq!(counted, [false, true, true]);
    assert!(repeated.is_equal() && !repeated.is_verified());
    assert!(repeated.notes.concat().contains("`--replace`"));

    assert!(copy_window(&recording, new, true).is_verified());
    assert!(recording.rows()[0].contains(r#"on=Boolean(false),s=Text("new")"#));
}

#[test]
fn no_copy_of_garbled_text_is_verified() {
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
        let answers = [fields, r#"{"values":[[0,1,1]]}"#, rows];
        let first = copy_window(&recording, answers, false);
        assert!(!first.is_verified() && first.notes.concat().contains("U+FFFD"), "{rows}");
        let repeated = copy_window(&recording, answers, false);
        assert!(repeated.is_equal() && !repeated.is_verified(), "{rows}");
    }
}

#[test]
fn a_copy_reports_fields_that_sql_renames() {
    let answers = [
        r#"{"name":"m","values":[["x","float"],["x_1","float"]]}"#,
        r#"{"values":[[0,1,1,1,2]]}"#,
        r#"{"tags":{"x":"t"},"values":[[9223372036854775000,1,2]]}"#,
    ];
    assert_eq!(
        copy_window(&Recording::new(), answers, false).notes,
        [
            "field `x` of `plant.m` shares its name with a tag: in SQL it is `x_1`",
            "field `x_1` of `plant.m` shares its name with a renamed field: in SQL it is `x_1_1`",
        ]
    );
}

#[test]
fn a_default_decides_whether_an_untyped_column_is_a_tag() {
    let text = "#default,_result,,,,a,\n,result,table,_time,_measurement,site,flow\n\
                ,,0,1970-01-01T00:00:05Z,pump,,1\n,,1,1970-01-01T00:00:05Z,pump,b,2\n";
    assert_eq!(rows_of(text), ["pump,site=a flow=Float(1.0) 5", "pump,site=b flow=Float(2.0) 5"]);
}
