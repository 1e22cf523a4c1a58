//! Finds out what a source's lists do not say.

use serde_json::{Value, json};

use super::api::Api;
use super::snapshot::Snapshot;
use super::{Result, excerpt};

/// The search for unlisted ids leaves a gap after this many unknown ids in a row.
const UNKNOWN_IDS_MAX: usize = 20;
const PROBES_MAX: usize = 100_000;

/// Returns the highest id that the source has used. Records may still carry the id of a schema that was deleted or is
/// not listed, so the target must not assign it.
pub(super) async fn max_id(api: &mut Api, source: &Snapshot, notes: &mut Vec<String>) -> Result<i64> {
    let listed: Vec<i64> = source.by_id().into_keys().map(i64::from).collect();
    let highest = listed.last().copied().unwrap_or(0);
    let mut look_up = async |id: i64| {
        let response = api.get::<Value>(&format!("schema {id}"), &format!("/schemas/ids/{id}?fetchMaxId=true")).await;
        api.tolerate(response, &mut Vec::new()).await.map(Option::flatten)
    };
    if let Some(reported) = look_up(highest).await?.and_then(|body| body.get("maxId")?.as_i64()) {
        return Ok(reported.max(highest));
    }

    let mut unlisted = Vec::new();
    // Search from the top, because the highest id matters most.
    let mut probes = 0..PROBES_MAX;
    for start in listed.iter().rev().chain([&0]) {
        let mut unknown_count = 0;
        for (id, _) in (start + 1..).take_while(|id| listed.binary_search(id).is_err()).zip(&mut probes) {
            unknown_count += 1;
            if look_up(id).await?.is_some() {
                unlisted.push(id);
                unknown_count = 0;
            } else if unknown_count == UNKNOWN_IDS_MAX {
                break;
            }
        }
    }
    unlisted.sort_unstable();
    if !unlisted.is_empty() {
        notes.push(format!(
            "The source also has schemas that belong to no readable version. They are not copied, so the target cannot \
             decode records with these ids: {}.",
            excerpt(&unlisted)
        ));
    }
    let max_id = highest.max(unlisted.last().copied().unwrap_or(0));
    notes.push(format!(
        "The source does not report its highest id. If it has ever used ids above {max_id}, the target may give them to \
         other schemas."
    ));
    Ok(max_id)
}

/// Removes the configs that only say that a subject has no rule of its own. Apicurio reports `NONE` for those.
pub(super) async fn drop_false_levels(api: &mut Api, source: &mut Snapshot, notes: &mut Vec<String>) -> Result<()> {
    let none = Some(json!({"compatibilityLevel": "NONE"}));
    let global_is_none = source.scopes.get("").is_some_and(|global| global.config == none);
    let mut unchecked = Vec::new();
    for (subject, scope) in source.scopes.iter_mut().filter(|(it, scope)| !it.is_empty() && scope.config == none) {
        let effective = api.config(subject, "?defaultToGlobal=true").await?;
        if effective.is_some_and(|config| config.get("compatibilityLevel").is_some_and(|level| level != "NONE")) {
            scope.config = None;
        } else {
            unchecked.push((subject, scope));
        }
    }
    if unchecked.is_empty() || global_is_none {
        return Ok(());
    }
    let names: Vec<_> = unchecked.iter().map(|(subject, _)| format!("'{subject}'")).collect();
    let names = excerpt(&names);
    if api.config("streamkeeper-no-such-subject", "?defaultToGlobal=true").await.is_ok_and(|config| config == none) {
        for (_, scope) in unchecked {
            scope.config = None;
        }
        notes.push(format!(
            "The source reports the level NONE for any subject without a rule, so these get the global level: {names}."
        ));
    } else {
        notes.push(format!("These subjects have the level NONE at the source, so they accept any schema: {names}."));
    }
    Ok(())
}
