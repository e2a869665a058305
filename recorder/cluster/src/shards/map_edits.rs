//! How the shard map changes when a group is added, drained or removed.
//!
//! These functions edit a copy of the map, which the caller commits. A new group owns no rows yet,
//! and a draining one still has its own: the coordinator moves them afterwards. The groups that
//! take over a group's rows are its *heirs*.

use tidewire_store::replication::shards::{Group, GroupId, ShardMap};

use super::error::MapRefusal;
use super::plan;
use crate::rpc::Newcomer;

/// A map that removes a lost group skips this many versions, so that it also replaces those that
/// only that group has.
const SKIPPED_VERSIONS: u64 = 1000;

/// Makes a joining recorder the founder of the group `name`, unless that group has one.
pub fn add(map: &mut ShardMap, name: &str, newcomer: &Newcomer) -> Result<(), MapRefusal> {
    let Newcomer { node: founder, address, records, may_found, restored, .. } = newcomer.clone();
    let is_same_backup = restored.as_ref().is_some_and(|owners| *owners == map.owners);
    let name = name.to_owned();

    match map.groups.iter_mut().find(|group| group.name == name) {
        // After a restore, each group is without recorders until its folder is started.
        Some(group) if group.nodes.is_empty() && is_same_backup => {
            group.founder = founder;
            group.nodes = vec![address];
            group.records = records;
        }
        // The founder repeats its request.
        Some(group) if group.founder == founder && may_found => {}
        _ if restored.is_some() => return Err(MapRefusal::OtherBackup),
        Some(group) if group.nodes.is_empty() => return Err(MapRefusal::NotRestoredYet { name }),
        // Another recorder has founded it meanwhile.
        Some(_) => {}
        None if !may_found => return Err(MapRefusal::Removed { name }),
        None => {
            let id = map.next_id;
            map.next_id = id.checked_add(1).ok_or(MapRefusal::TooManyGroups)?;
            let nodes = vec![address];
            map.groups.push(Group { id, name, founder, nodes, records, ..Group::default() });
        }
    }
    Ok(())
}

/// Begins or cancels the drain of a group.
pub fn set_draining(map: &mut ShardMap, name: &str, draining: bool) -> Result<(), MapRefusal> {
    let id = find(map, name)?;
    if draining {
        require_heirs(map, id)?;
    }
    if let Some(group) = map.group_mut(id) {
        group.draining = draining;
    }
    Ok(())
}

pub fn remove_drained(map: &mut ShardMap, name: &str) -> Result<(), MapRefusal> {
    let id = find(map, name)?;
    if !is_drained(map, id) {
        return Err(MapRefusal::NotDrained { name: name.to_owned() });
    }
    require_heirs(map, id)?;
    map.groups.retain(|group| group.id != id);
    Ok(())
}

/// Removes a group and abandons its rows. Its heirs own its slots from now on, for all times.
pub fn remove_lost(map: &mut ShardMap, name: &str) -> Result<(), MapRefusal> {
    let id = find(map, name)?;
    let was_drained = is_drained(map, id);
    let new_owners = map.owners.at(i64::MAX).owners.balanced(&require_heirs(map, id)?);

    map.groups.retain(|group| group.id != id);
    if !was_drained {
        map.owners.replace(id, &new_owners);
        // A group's generation counts how often it has gained slots.
        for group in &mut map.groups {
            group.generation += 1;
        }
    }
    map.version += SKIPPED_VERSIONS;
    Ok(())
}

fn is_drained(map: &ShardMap, id: GroupId) -> bool {
    map.group(id).is_some_and(|group| group.draining) && !map.owns_anything(id)
}

fn find(map: &ShardMap, name: &str) -> Result<GroupId, MapRefusal> {
    map.named(name).map(|group| group.id).ok_or_else(|| {
        let names: Vec<&str> = map.groups.iter().map(|group| &*group.name).collect();
        MapRefusal::UnknownGroup { name: name.to_owned(), known: names.join(", ") }
    })
}

fn require_heirs(map: &ShardMap, id: GroupId) -> Result<Vec<GroupId>, MapRefusal> {
    let heirs: Vec<GroupId> = plan::active(map).into_iter().filter(|group| *group != id).collect();
    if heirs.is_empty() {
        return Err(MapRefusal::NoHeir { name: map.name(id) });
    }
    Ok(heirs)
}
