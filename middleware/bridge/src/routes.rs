//! Which topics go where, and under which names.
//!
//! Each direction has its own patterns. A *namespaced* topic has one name here for each other site:
//! `/battery` of `robot1` arrives as `/robot1/battery`, and `/robot1/cmd_vel` goes to that site
//! alone, as `/cmd_vel`. On the bus, the topics of ROS 2 have `rt` before these names.

use std::collections::{BTreeSet, HashMap};

use parking_lot::RwLock;
use tidewire_bus::origin::{in_namespace, out_of_namespace};
use tidewire_qos::names::{ROS_GRAPH, dds_topic, ros_topic};

use crate::filter::Filter;
use crate::forwarding::TopicRule;
use crate::{BridgeError, BridgeOptions, Options};

/// The patterns that match every topic, or every topic of ROS 2.
const CATCH_ALL_PATTERNS: [&str; 3] = ["*", "/*", "rt/*"];

/// The directions and namespaces of a bridge.
pub struct Routes {
    options: Options,
    outwards: DirectionPatterns,
    inwards: DirectionPatterns,
    namespaced: Filter,
    /// The patterns of `namespaced` that do not match every topic.
    named_namespaced: Filter,
    /// The sites whose names are namespaces. None is ever removed, so their number shows a change.
    sites: RwLock<BTreeSet<String>>,
    /// The same sites, by how the names of topics in their namespace begin.
    sites_by_prefix: RwLock<HashMap<String, Vec<String>>>,
}

/// The topics of one direction.
pub struct DirectionPatterns {
    pub allow: Vec<String>,
    pub deny: Vec<String>,
    filter: Filter,
}

impl DirectionPatterns {
    fn new(bridge: &BridgeOptions, one_way: &[String]) -> Result<Self, BridgeError> {
        let allow = with_bus_names(&[&bridge.allow, one_way].concat());
        let mut deny = with_bus_names(&bridge.deny);
        // Other programs learn these patterns, and a bridge of an earlier release would send this
        // topic.
        deny.push(ROS_GRAPH.to_owned());
        Ok(Self { filter: Filter::new(&allow, &deny)?, allow, deny })
    }

    pub fn passes(&self, topic: &str) -> bool {
        self.filter.passes(topic)
    }
}

/// Adds the form that bridges of earlier releases understand to each pattern that is written as in
/// ROS 2.
fn with_bus_names(patterns: &[String]) -> Vec<String> {
    let bus_names = patterns.iter().filter_map(|pattern| dds_topic(pattern));
    patterns.iter().cloned().chain(bus_names).collect()
}

impl Routes {
    pub fn new(bridge: &BridgeOptions, options: &Options) -> Result<Self, BridgeError> {
        let is_named = |pattern: &&String| !CATCH_ALL_PATTERNS.contains(&pattern.as_str());
        let named: Vec<String> = options.namespaced.iter().filter(is_named).cloned().collect();
        Ok(Self {
            named_namespaced: Filter::new(&named, &[])?,
            options: options.clone(),
            outwards: DirectionPatterns::new(bridge, &options.send)?,
            inwards: DirectionPatterns::new(bridge, &options.receive)?,
            namespaced: Filter::new(&options.namespaced, &[])?,
            sites: RwLock::default(),
            sites_by_prefix: RwLock::default(),
        })
    }

    /// The topics that have a maximum age and cannot cross, which suggests a misspelt name.
    /// Patterns are not examined.
    pub fn unused_ages(&self) -> Vec<&str> {
        let names = self.options.max_age.iter().map(|(name, _)| name.as_str());
        names
            .filter(|name| !name.contains(['*', '?']) && !self.may_name_crossing_topic(name))
            .collect()
    }

    /// Whether a topic can cross under this name, or under the same name in ROS 2.
    fn may_name_crossing_topic(&self, name: &str) -> bool {
        let in_ros = format!("rt/{}", name.trim_start_matches('/'));
        [name, &in_ros].into_iter().any(|topic| {
            self.outwards.passes(topic)
                || self.inwards.passes(topic)
                || self.namespaced.passes(topic)
                || self.name_within_namespace(topic).is_some()
        })
    }

    /// The rest of a name after its first part, if that rest is a namespaced topic.
    fn name_within_namespace(&self, topic: &str) -> Option<String> {
        without_namespace(topic).filter(|name| self.namespaced.passes(name))
    }

    /// What a topic of another site is called here.
    pub fn local_name(&self, site: &str, topic: &str) -> String {
        if self.namespaced.passes(topic) { in_namespace(site, topic) } else { topic.to_owned() }
    }

    /// Whether every sample of a local topic is sent, also after an outage.
    pub fn is_sent_in_full(&self, topic: &str) -> bool {
        let rule = self.own_rule(topic);
        self.outwards.passes(topic) && rule.rate.is_none() && !rule.on_demand && !rule.live_only
    }

    /// The topics that leave this site, by their names here.
    pub fn outwards(&self) -> &DirectionPatterns {
        &self.outwards
    }

    /// The topics that enter this site, by their names at the sending site.
    pub fn inwards(&self) -> &DirectionPatterns {
        &self.inwards
    }

    /// Makes a site's name a namespace.
    pub fn add_site(&self, site: &str) {
        let mut sites = self.sites.write();
        let is_new = sites.insert(site.to_owned());
        if !is_new || self.options.namespaced.is_empty() {
            return;
        }

        let mut sites_by_prefix = self.sites_by_prefix.write();
        sites_by_prefix.entry(in_namespace(site, "")).or_default().push(site.to_owned());
        let in_ros = sites_by_prefix.entry(in_namespace(site, "rt/")).or_default();
        in_ros.push(site.to_owned());

        // Names are adapted to the rules of ROS 2, so `agv-1` and `agv_1` become the same.
        if let [twin, _, ..] = &in_ros[..] {
            tracing::warn!(
                "the sites {site:?} and {twin:?} have the same namespace in ROS 2, so neither can be addressed: rename one"
            );
        }
    }

    /// A number that changes whenever [`Self::name_for`] may give other results.
    pub fn generation(&self) -> usize {
        self.sites.read().len()
    }

    /// The name under which a site gets a local topic. It is `None` for a topic in the namespace of
    /// another site.
    pub fn name_for(&self, site: &str, topic: &str) -> Option<String> {
        if self.belongs_to_another(site, topic) {
            return None;
        }
        if let Some(name) = self.name_at(site, topic) {
            return Some(name);
        }

        // A topic for a site that has not connected yet must not go to all others. A catch-all
        // pattern cannot tell that, since it takes any first part of a name for a namespace.
        let is_for_unknown_site =
            without_namespace(topic).is_some_and(|name| self.named_namespaced.passes(&name));
        (!is_for_unknown_site).then(|| topic.to_owned())
    }

    /// Whether a topic is in the namespace of a known site other than `site`.
    pub fn belongs_to_another(&self, site: &str, topic: &str) -> bool {
        self.find_owner(topic, |owner| owner != site).is_some()
    }

    /// A known site in whose namespace a local topic is. No other site gets that topic.
    pub fn addressee(&self, topic: &str) -> Option<String> {
        self.find_owner(topic, |_| true)
    }

    fn find_owner(&self, topic: &str, is_sought: impl Fn(&str) -> bool) -> Option<String> {
        let slashes_before = usize::from(ros_topic(topic).is_some());
        let (slash, _) = topic.match_indices('/').nth(slashes_before)?;
        let sites_by_prefix = self.sites_by_prefix.read();
        let mut owners = sites_by_prefix.get(&topic[..=slash])?.iter();
        owners.find(|owner| is_sought(owner) && self.name_at(owner, topic).is_some()).cloned()
    }

    /// What a topic in the namespace of a site is called there.
    fn name_at(&self, site: &str, topic: &str) -> Option<String> {
        out_of_namespace(site, topic).filter(|name| self.namespaced.passes(name))
    }

    /// The options of a local topic. One in a site's namespace also has those of its name at that
    /// site.
    pub fn own_rule(&self, topic: &str) -> TopicRule {
        match self.name_within_namespace(topic) {
            Some(name) => self.options.rule(&[topic, &name]),
            None => self.options.rule(&[topic]),
        }
    }

    /// The options of another site's topic, by its name there or here.
    pub fn remote_rule(&self, site: &str, topic: &str) -> TopicRule {
        self.options.rule(&[topic, &self.local_name(site, topic)])
    }
}

/// Removes the first part of a name: `rt/robot1/cmd_vel` becomes `rt/cmd_vel`. `None` if it has
/// only one.
fn without_namespace(topic: &str) -> Option<String> {
    if let Some(ros_name) = ros_topic(topic) {
        let (_namespace, rest) = ros_name[1..].split_once('/')?;
        return Some(format!("rt/{rest}"));
    }
    let (_namespace, rest) = topic.split_once('/')?;
    Some(rest.to_owned())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn office() -> Routes {
        let bridge = BridgeOptions { allow: vec!["anomaly".into()], ..BridgeOptions::default() };
        let mut options = Options::in_memory();
        options.send = vec!["/*/cmd_vel".into(), "/fleet/map".into()];
        options.receive = vec!["*".into()];
        options.namespaced = vec!["/cmd_vel".into(), "*".into()];
        options.max_age = vec![("/cmd_vel".into(), Duration::from_secs(1))];
        let routes = Routes::new(&bridge, &options).unwrap();
        routes.add_site("agv-1");
        routes.add_site("agv-2");
        routes
    }

    #[test]
    fn a_topic_crosses_only_in_its_direction_and_discovery_data_in_none() {
        let routes = office();
        assert!(routes.outwards().passes("anomaly") && routes.inwards().passes("anomaly"));
        assert!(!routes.outwards().passes("rt/cmd_vel") && routes.inwards().passes("rt/cmd_vel"));
        assert!(!routes.inwards().passes(ROS_GRAPH));
    }

    #[test]
    fn an_age_holds_without_its_slash_and_a_misspelt_one_is_found() {
        let bridge = BridgeOptions { allow: Vec::new(), ..BridgeOptions::default() };
        let age = Duration::from_secs(1);
        let mut options = Options::in_memory();
        options.receive = vec!["/cmd_vel".into()];
        options.max_age = vec![("cmd_vel".into(), age), ("/cmdvel".into(), age)];
        let routes = Routes::new(&bridge, &options).unwrap();
        assert_eq!(routes.remote_rule("office", "rt/cmd_vel").max_age, Some(age));
        assert_eq!(routes.unused_ages(), ["/cmdvel"]);
    }

    #[test]
    fn a_topic_in_a_namespace_goes_to_that_site_alone_and_keeps_its_rule() {
        let routes = office();
        assert_eq!(routes.name_for("agv-1", "rt/agv_1/cmd_vel").as_deref(), Some("rt/cmd_vel"));
        assert_eq!(routes.name_for("agv-2", "rt/agv_1/cmd_vel"), None);
        assert_eq!(routes.name_for("agv-2", "rt/fleet/map").as_deref(), Some("rt/fleet/map"));
        assert_eq!(routes.name_for("agv-2", "rt/agv_9/cmd_vel"), None, "it has not connected yet");
        routes.add_site("agv_1");
        assert_eq!(routes.name_for("agv-1", "rt/agv_1/cmd_vel"), None, "it is ambiguous");
        assert_eq!(routes.own_rule("rt/agv_1/cmd_vel").max_age, Some(Duration::from_secs(1)));
    }
}
