//! Finds out what a source's lists do not say.

use serde_json::{Value, json};

use super::api::Api;
use super::snapshot::Snapshot;
use super::{Result, excerpt};

/// The search for unlisted ids leaves a gap after this many unknown ids in a row.
const UNKNOWN_IDS_MAX: usize = 20;
const PROBES_MAX: usize = 100_000;

/// Returns the highest id that the source has used. Records may still carry the id of a schema that was deleted or is
/// not listed, so the target must not assign it. Adds a sentence about such schemas to `omissions`.
pub(super) async fn max_id(
    api: &mut Api,
    source: &Snapshot,
    target: &Snapshot,
    notes: &mut Vec<String>,
    omissions: &mut Vec<String>,
) -> Result<i64> {
    let listed: Vec<i64> = source.by_id().into_keys().map(i64::from).collect();
    let highest = listed.last().copied().unwrap_or(0);
    let mut look_up = async |id: i64| {
        let response = api.get::<Value>(&format!("schema {id}"), &format!("/schemas/ids/{id}?fetchMaxId=true")).await;
        api.tolerate(response, &mut Vec::new()).await.map(Option::flatten)
    };
    let reported = look_up(highest).await?.and_then(|body| body.get("maxId")?.as_i64());
    let is_in_gap = |id: &i64| listed.binary_search(id).is_err() && reported.is_none_or(|max| *id <= max);

    let present = target.by_id();
    let mut max_id = highest;
    let (mut missing, mut different) = (Vec::new(), Vec::new());
    // Search from the top, because the highest id matters most.
    let mut probes = 0..PROBES_MAX;
    for start in listed.iter().rev().chain([&0]) {
        let mut unknown_count = 0;
        for (id, _) in (start + 1..).take_while(is_in_gap).zip(&mut probes) {
            unknown_count += 1;
            if let Some(body) = look_up(id).await? {
                match i32::try_from(id).ok().and_then(|id| present.get(&id)) {
                    None => missing.push(id),
                    Some(found) if body.get("schema").is_some_and(|text| *text == found.schema) => {}
                    Some(_) => different.push(id),
                }
                max_id = max_id.max(id);
                unknown_count = 0;
            } else if unknown_count == UNKNOWN_IDS_MAX {
                break;
            }
        }
    }
    let consequences = [
        (missing, "so the target cannot decode records with these ids"),
        (different, "and the target has other schemas, so it can misread the source's records with these ids"),
    ];
    for (mut ids, consequence) in consequences.into_iter().filter(|(ids, _)| !ids.is_empty()) {
        ids.sort_unstable();
        omissions.push(format!(
            "The source has schemas that belong to no readable version. They are not copied, {consequence}: {}.",
            excerpt(&ids)
        ));
    }
    if let Some(reported) = reported {
        return Ok(reported.max(max_id));
    }
    notes.push(format!(
        "The source does not report its highest id. If it has ever used ids above {max_id}, the target may give them to \
         other schemas."
    ));
    Ok(max_id)
}

/// Removes the configs that only say that a subject has no rule of its own. Apicurio reports `NONE` for those.
pub(super) async fn drop_false_levels(
    api: &mut Api,
    source: &mut Snapshot,
    is_apicurio: bool,
    notes: &mut Vec<String>,
) -> Result<()> {
    let none = Some(json!({"compatibilityLevel": "NONE"}));
    let global_is_none = source.scopes.get("").is_some_and(|global| global.config == none);
    // A proxy can hide the path of Apicurio's API, but not that version 2 has no modes.
    let may_be_apicurio = is_apicurio || source.mode().is_none();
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
    if may_be_apicurio {
        for (_, scope) in unchecked {
            scope.config = None;
        }
        notes.push(format!(
            "The source's level NONE may only mean that there is no rule, so these subjects get the global level: {names}."
        ));
    } else {
        notes.push(format!("These subjects have the level NONE at the source, so they accept any schema: {names}."));
    }
    Ok(())
}

/// Keeps the target's configs if the source serves none, and drops the modes that only reflect a global override.
pub(super) fn replace_hidden_settings(source: &mut Snapshot, target: &Snapshot, notes: &mut Vec<String>) {
    if source.scopes.get("").is_some_and(|global| global.config.is_none()) {
        for (subject, scope) in source.scopes.iter_mut().filter(|(_, scope)| scope.config.is_none()) {
            scope.config = target.scopes.get(subject).and_then(|found| found.config.clone());
        }
        notes.push(
            "The source's global config was not found, so the target keeps each config that the source does not \
             serve. Check its compatibility levels."
                .to_owned(),
        );
    }
    if source.mode() == Some("READONLY_OVERRIDE") {
        let mut names = Vec::new();
        for (subject, scope) in source.scopes.iter_mut().filter(|(subject, _)| !subject.is_empty()) {
            names.extend(scope.mode.take_if(|mode| mode == "READONLY_OVERRIDE").map(|_| format!("'{subject}'")));
        }
        if !names.is_empty() {
            let names = excerpt(&names);
            notes.push(format!(
                "The source's global mode hides the modes of these subjects, so they get none: {names}."
            ));
        }
    }
}
