//! `tidewire token`: manages the access tokens with which clients on other machines use a server.
//!
//! The tokens are kept in the folder of the recording, so these commands need no running server.

use std::path::PathBuf;

use anyhow::Context;
use clap::Subcommand;
use serde_json::json;
use tidewire_edge::base::{Usage, output};
use tidewire_server::tokens::{Scope, Token, Tokens};
use tidewire_store::{Store, StoreOptions};
use tidewire_tiers::TIERS;

#[derive(Debug, Subcommand)]
#[command(
    after_help = "Examples:\n  tidewire token add telegraf -d plant --write\n  tidewire token add grafana -d plant --read 'cpu*' --read disk\n  \
                  tidewire token revoke telegraf -d plant\n\n\
                  Programs send the token as `Authorization: Bearer …`, or as the password of any user."
)]
pub enum Command {
    /// Create a token and print it; it is shown only now
    Add(Add),
    /// List the tokens
    List(Folder),
    /// Revoke a token
    Revoke(Revoke),
}

#[derive(Debug, clap::Args)]
pub struct Folder {
    /// Folder of the recording
    #[arg(short, long, value_name = "DIR")]
    pub dir: PathBuf,
}

#[derive(Debug, clap::Args)]
pub struct Add {
    /// Its name, such as that of the program that gets it
    pub name: String,
    /// Topics and tables that it may query: names or patterns with `*`; without a name all
    #[arg(long, value_name = "TABLE", num_args = 0..=1, default_missing_value = "*")]
    pub read: Vec<String>,
    /// Tables that it may write; without a name all
    #[arg(long, value_name = "TABLE", num_args = 0..=1, default_missing_value = "*")]
    pub write: Vec<String>,
    /// Allow it to silence alerts, and to end silences
    #[arg(long)]
    pub silence: bool,
    /// Allow everything, also to create, drop and delete
    #[arg(long, conflicts_with_all = ["read", "write", "silence"])]
    pub admin: bool,
    #[command(flatten)]
    pub folder: Folder,
}

#[derive(Debug, clap::Args)]
pub struct Revoke {
    /// The token's name
    pub name: String,
    #[command(flatten)]
    pub folder: Folder,
}

pub fn run(command: &Command, json: bool) -> anyhow::Result<()> {
    match command {
        Command::Add(args) => add(args, json),
        Command::List(folder) => list(folder, json),
        Command::Revoke(args) => revoke(args, json),
    }
}

fn open_or_create(folder: &Folder) -> anyhow::Result<Tokens> {
    // The recording may not exist yet, since its server may start later.
    if !folder.dir.join("tidewire.json").exists() {
        output::note(&format!("note: {} is a new recording", folder.dir.display()));
        Store::open_tiered(&folder.dir, StoreOptions::default(), TIERS)
            .and_then(Store::close)
            .with_context(|| format!("cannot create a recording in {}", folder.dir.display()))?;
    }
    Ok(Tokens::of(&folder.dir))
}

fn add(args: &Add, json: bool) -> anyhow::Result<()> {
    let scope = Scope { read: args.read.clone(), write: args.write.clone(), admin: args.admin };
    if scope == Scope::default() && !args.silence {
        return Err(Usage(
            "specify the token's permissions: --read, --write, both, or --admin".into(),
        )
        .into());
    }
    for pattern in args.read.iter().chain(&args.write) {
        if pattern.is_empty() || pattern.contains(',') {
            let remedy =
                "each --read and --write takes one name or pattern: `--read cpu --read 'disk*'`";
            return Err(Usage(format!("{pattern:?} is not a table name; {remedy}")).into());
        }
    }

    let tokens = open_or_create(&args.folder)?;
    let secret = if args.silence {
        tokens.add_silencing(&args.name, scope)?
    } else {
        tokens.add(&args.name, scope)?
    };
    if !args.silence && args.write.iter().any(|table| table == "alert") {
        output::note("note: to silence alerts, a token needs --silence");
    }
    if json {
        return output::json(&json!({ "name": args.name, "token": secret }));
    }
    output::say(&secret);
    output::note("keep it: it is shown only now");
    Ok(())
}

fn list(folder: &Folder, json: bool) -> anyhow::Result<()> {
    let dir = &folder.dir;
    if !dir.is_dir() {
        return Err(Usage(format!("there is no folder {}", dir.display())).into());
    }
    let tokens = Tokens::of(dir).list()?;
    if json {
        return output::json(&tokens.iter().map(token_json).collect::<Vec<_>>());
    }
    if tokens.is_empty() {
        output::say("there are no tokens");
        return Ok(());
    }
    let rows = tokens.iter().map(|token| {
        let scope = &token.scope;
        let tables =
            |patterns: &[String]| if scope.admin { "*".to_owned() } else { patterns.join(", ") };
        let yes = |is_allowed: bool| if is_allowed { "yes" } else { "" }.to_owned();
        let (admin, silences) = (yes(scope.admin), yes(token.may_silence()));
        vec![token.name.clone(), tables(&scope.read), tables(&scope.write), admin, silences]
    });
    output::print(&output::table(&["NAME", "READS", "WRITES", "ADMIN", "SILENCES"], rows));
    Ok(())
}

fn token_json(token: &Token) -> serde_json::Value {
    json!({
        "name": token.name,
        "created": token.created,
        "read": token.scope.read,
        "write": token.scope.write,
        "admin": token.scope.admin,
        "silence": token.may_silence(),
    })
}

fn revoke(args: &Revoke, json: bool) -> anyhow::Result<()> {
    let tokens = Tokens::of(&args.folder.dir);
    let has_existed = tokens.revoke(&args.name)?;
    if !has_existed {
        let names: Vec<String> = tokens.list()?.into_iter().map(|token| token.name).collect();
        let known = if names.is_empty() { "none".into() } else { names.join(", ") };
        return Err(Usage(format!("there is no token `{}`; there is {known}", args.name)).into());
    }
    if json {
        return output::json(&json!({ "revoked": args.name }));
    }
    output::say(&format!("{} is revoked", args.name));
    Ok(())
}
