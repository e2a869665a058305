//! Reads when a node counts as started (`ready`), and what happens when it ends (`respawn`).
//!
//! Either key is one word or a map. Mistakes are reported and reading goes on.

use std::time::Duration;

use tidewire_yaml::{Fields, Node, Value};

use super::reader::{FileScope, LaunchReader};
use crate::graph::{Readiness, ReadyWhen, Respawn, RespawnPolicy};

const READY_KEYS: [&str; 3] = ["after", "log", "timeout"];
const READY_WORDS: [(&str, &ReadyWhen); 2] =
    [("signal", &ReadyWhen::Signal), ("started", &ReadyWhen::Started)];
const DEFAULT_READY_TIMEOUT: Duration = Duration::from_secs(30);

const RESPAWN_KEYS: [&str; 4] = ["policy", "backoff", "max_backoff", "max"];
const RESPAWN_POLICIES: [(&str, RespawnPolicy); 3] = [
    ("on-failure", RespawnPolicy::OnFailure),
    ("always", RespawnPolicy::Always),
    ("never", RespawnPolicy::Never),
];

impl LaunchReader<'_> {
    pub(super) fn read_readiness(
        &mut self,
        node: &Fields,
        is_builtin: bool,
        scope: &FileScope,
    ) -> Readiness {
        let when = if is_builtin { ReadyWhen::Signal } else { ReadyWhen::Started };
        let mut readiness = Readiness { when, timeout: DEFAULT_READY_TIMEOUT };
        let Some(given) = node.get("ready") else { return readiness };

        if matches!(given.value, Value::Scalar(_)) {
            if let Some(when) = self.choice(given, "readiness", scope, &READY_WORDS) {
                readiness.when = when.clone();
            }
        } else if let Some(fields) = self.problems.fields(given, "`ready`", &READY_KEYS) {
            self.read_ready_map(&fields, scope, &mut readiness);
        }
        readiness
    }

    fn read_ready_map(&mut self, fields: &Fields, scope: &FileScope, readiness: &mut Readiness) {
        if fields.get("after").is_some()
            && let Some((key, _)) = fields.entry("log")
        {
            self.report(&key.span, "`ready` has both `after` and `log`", "keep one of them");
        }

        if let Some(delay) = self.optional_duration(fields, "after", scope) {
            readiness.when = ReadyWhen::After(delay);
        }
        if let Some(pattern) = self.read_log_pattern(fields, scope) {
            readiness.when = ReadyWhen::Log(pattern);
        }
        if let Some(timeout) = self.optional_duration(fields, "timeout", scope) {
            readiness.timeout = timeout;
        }
    }

    fn read_log_pattern(&mut self, fields: &Fields, scope: &FileScope) -> Option<String> {
        let pattern = self.text(fields.get("log")?, "`log`", scope)?;
        if let Err(error) = regex::Regex::new(&pattern.text) {
            // The message first repeats the pattern. Only its last line says what is wrong.
            let message = error.to_string();
            let reason = message.lines().last().unwrap_or("").trim_start_matches("error: ");
            let what = format!("`log` is not a regular expression: {reason}");
            self.report(&pattern.span, what, "put `\\` before literal characters");
        }
        Some(pattern.text)
    }

    pub(super) fn read_respawn(&mut self, node: &Fields, scope: &FileScope) -> Respawn {
        let mut respawn = Respawn::default();
        let Some(given) = node.get("respawn") else { return respawn };

        if matches!(given.value, Value::Scalar(_)) {
            self.read_respawn_policy(given, scope, &mut respawn);
        } else if let Some(fields) = self.problems.fields(given, "`respawn`", &RESPAWN_KEYS) {
            self.read_respawn_map(&fields, scope, &mut respawn);
        }
        respawn
    }

    fn read_respawn_policy(&mut self, node: &Node, scope: &FileScope, respawn: &mut Respawn) {
        if let Some(policy) = self.choice(node, "respawn policy", scope, &RESPAWN_POLICIES) {
            respawn.policy = policy;
        }
    }

    fn read_respawn_map(&mut self, fields: &Fields, scope: &FileScope, respawn: &mut Respawn) {
        if let Some(node) = fields.get("policy") {
            self.read_respawn_policy(node, scope, respawn);
        }

        if let Some(backoff) = self.optional_duration(fields, "backoff", scope) {
            respawn.backoff = backoff;
            // The default maximum must not shorten the backoff that the file asks for.
            respawn.max_backoff = respawn.max_backoff.max(backoff);
        }
        if let Some(node) = fields.get("max_backoff")
            && let Some(max_backoff) = self.duration(node, "`max_backoff`", scope)
        {
            if max_backoff < respawn.backoff {
                let what = format!("max_backoff is shorter than backoff ({:?})", respawn.backoff);
                self.report(&node.span, what, "raise max_backoff, or lower backoff");
            }
            respawn.max_backoff = max_backoff;
        }

        if let Some(node) = fields.get("max") {
            respawn.max = match &node.value {
                Value::Scalar(scalar) if scalar.text == "unlimited" => None,
                _ => self.integer(node, "`max` (or `unlimited`)", scope, 0, u32::MAX),
            };
        }
    }
}
