//! Fuzzes the migration from InfluxDB. Exports and annotated CSV are files, so only their seeds are
//! here. [`copy`] plays a server whose data is copied.

use std::cell::RefCell;
use std::io::Read;

use tidewire_files::rows::influx::copy::{CopyError, Plan, Selection, Source};
use tidewire_store::{Store, StoreOptions};

pub const WORDS: &[&str] = &[
    "# DDL\n",
    "# DML\n",
    "# CONTEXT-DATABASE:",
    "# CONTEXT-RETENTION-POLICY:",
    " DURATION 1h",
    " DEFAULT",
    "=\"",
    "#group",
    "#datatype ",
    "#default",
    "#constant ",
    "#concat,string,s,${a}",
    "#timezone ",
    ",error,reference\n",
    "_field",
    "_value",
    "dateTime:",
    "duration",
    "\r\n",
];

pub const JSON: &[&str] = &[
    "\"partial\":true,",
    "\"error\":\"max-select-point\",",
    "null",
    "1e308",
    "-",
    "\n",
    "\u{1e}",
    "\\u0000",
];

pub fn exports() -> Vec<Vec<u8>> {
    let written = "# DDL\nCREATE DATABASE a\nCREATE RETENTION POLICY w ON a DURATION 7d REPLICATION 1 DEFAULT\n# DML\n\
                   # CONTEXT-DATABASE: a\nm v=1 1777615200\nm v=\"x\ny\" 1777615201\n";
    vec![include_bytes!("../../interop/influxdb/export.txt").to_vec(), written.into()]
}

pub fn tables() -> Vec<Vec<u8>> {
    let tables = [
        "#group,false,false,false,false,true,true,true\n#datatype,string,long,dateTime:RFC3339,long,string,string,string\n\
         #default,_result,,,,,,\n,result,table,_time,_value,_field,_measurement,site\n,,0,2026-05-01T06:00:00Z,1,n,pump,\"a\nb\"\n",
        ",result,table,_time,_measurement,site,flow\r\n,_result,0,2026-05-01T06:00:00Z,pump,a,1.5\r\n\r\n,error,reference\r\n,failed,\r\n",
        "#constant measurement,m\n#timezone -0500\n#datatype tag,\"double:,.\",boolean:y:n,field,duration,dateTime:2006-01-02 15:04:05.000\n\
         a,b,c,d,e,t\nx,\"1.000,5\",y,1i,1h30m,2026-05-01 06:00:00.250\n",
        "m|measurement,a|tag|none,v|long,t|dateTime:number\npump,,1,1777615200\n",
    ];
    tables.map(Vec::from).to_vec()
}

/// The answers of a whole copy, separated by ASCII's record separator.
pub fn answers() -> Vec<Vec<u8>> {
    let answer = |series: &str| format!("{{\"results\":[{{\"series\":[{series}]}}]}}\n");
    let answers = [
        r#"{"values":[["plant"]]}"#,
        r#"{"values":[["week","168h0m0s","24h0m0s",1,true]]}"#,
        r#"{"name":"pump","values":[["n","integer"],["v","float"],["v","string"]]}"#,
        "",
        r#"{"values":[[5,1,null,null]]}"#,
        r#"{"values":[[0,1,1,1,2.5,1]]}"#,
        r#"{"tags":{"site":"a"},"values":[[5,1,2.5,null],[6,null,null,"x"]]}"#,
        "",
        "",
        "",
    ];
    vec![answers.map(answer).join("\u{1e}").into()]
}

/// Answers each query with the next piece of the input.
struct ScriptedServer<'a>(RefCell<std::vec::IntoIter<&'a [u8]>>);

impl Source for ScriptedServer<'_> {
    fn query(&self, _: &str, _: &str, _: usize) -> Result<Box<dyn Read + '_>, CopyError> {
        Ok(Box::new(self.0.borrow_mut().next().unwrap_or_default()))
    }

    fn retry(&self, failures: u32, _: &str) -> bool {
        failures < 2
    }
}

/// A copy ends with a report or a message, and the recording stays usable.
pub fn copy(data: &[u8]) {
    let answers: Vec<&[u8]> = data.split(|byte| *byte == 0x1e).collect();
    let source = ScriptedServer(RefCell::new(answers.into_iter()));
    let Ok(plan) = Plan::of(&source, &Selection::default()) else { return };

    let dir = crate::fixtures::temporary_folder();
    let store = Store::open(dir.path(), StoreOptions::default()).expect("it is new");
    let error = plan.copy((&source, "server"), &store, &mut |_| {}).err();
    assert_ne!(error.map(|error| error.to_string()).as_deref(), Some(""));
    store.close().expect("no answer harms a recording");
}
