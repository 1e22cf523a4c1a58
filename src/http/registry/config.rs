//! The handlers for `/config` and `/mode`, globally and for a subject.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::request::{Call, reject_unsupported};
use super::routes::method_not_allowed;
use super::{Handled, Registry, ok};
use crate::runtime::Unavailable;
use crate::state::registry::{Change, CompatibilityLevel, Mode, Outcome, RegistryError, Subject};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ConfigBody {
    compatibility: Option<String>,
    /// The name in responses, which some clients send back.
    compatibility_level: Option<String>,
    normalize: Option<bool>,
    compatibility_policy: Option<String>,
    #[serde(flatten)]
    other: BTreeMap<String, Value>,
}

#[derive(Deserialize)]
struct ModeBody {
    mode: Option<String>,
}

/// The response to PUT calls the level `compatibility`, and all others call it `compatibilityLevel`.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct ConfigView {
    #[serde(skip_serializing_if = "Option::is_none")]
    compatibility: Option<CompatibilityLevel>,
    #[serde(skip_serializing_if = "Option::is_none")]
    compatibility_level: Option<CompatibilityLevel>,
    #[serde(skip_serializing_if = "Option::is_none")]
    normalize: Option<bool>,
}

pub(super) async fn config(registry: &Registry<'_>, call: &Call, subject: Subject) -> Handled {
    match call.method.as_str() {
        "GET" => {
            let image = registry.image();
            let own = image.own_config(&subject);
            if own.compatibility.is_none() && own.normalize.is_none() && !falls_back(call, &subject) {
                let message = format!("Subject '{subject}' does not have subject-level compatibility configured");
                return Err(RegistryError::new(40408, message));
            }
            let compatibility_level = Some(image.compatibility(&subject));
            ok(&ConfigView { compatibility_level, normalize: image.normalize(&subject), compatibility: None })
        }
        "PUT" => {
            let (compatibility, normalize) = parse_config(call.body()?)?;
            registry.change(Change::SetConfig { subject, compatibility, normalize }).await?;
            ok(&ConfigView { compatibility, normalize, compatibility_level: None })
        }
        "DELETE" => {
            let (level, _) = previous_settings(&registry.change(Change::DeleteConfig { subject }).await?)?;
            ok(&ConfigView { compatibility_level: Some(level), ..ConfigView::default() })
        }
        _ => Err(method_not_allowed()),
    }
}

fn parse_config(body: ConfigBody) -> Result<(Option<CompatibilityLevel>, Option<bool>), RegistryError> {
    reject_unsupported(body.other.iter())?;
    if body.compatibility_policy.is_some_and(|policy| !policy.eq_ignore_ascii_case("strict")) {
        return Err(RegistryError::new(422, "The only supported compatibilityPolicy is STRICT"));
    }
    match body.compatibility.or(body.compatibility_level).map(|name| parse_name(&name)) {
        Some(Some(level)) => Ok((Some(level), body.normalize)),
        None if body.normalize.is_some() => Ok((None, body.normalize)),
        _ => Err(RegistryError::new(
            42203,
            "Invalid compatibility level. Valid values are none, backward, forward, full, backward_transitive, \
             forward_transitive, and full_transitive",
        )),
    }
}

pub(super) async fn mode(registry: &Registry<'_>, call: &Call, subject: Subject) -> Handled {
    let mode = match call.method.as_str() {
        "GET" => {
            let image = registry.image();
            if image.own_config(&subject).mode.is_none() && !falls_back(call, &subject) {
                let message = format!("Subject '{subject}' does not have subject-level mode configured");
                return Err(RegistryError::new(40409, message));
            }
            image.mode(&subject)
        }
        "PUT" => {
            let mode = call.body::<ModeBody>()?.mode.and_then(|name| parse_name(&name)).ok_or_else(|| {
                let message = "Invalid mode. Valid values are READWRITE, READONLY, READONLY_OVERRIDE and IMPORT";
                RegistryError::new(42204, message)
            })?;
            registry.change(Change::SetMode { subject, mode, force: call.flag("force") }).await?;
            mode
        }
        "DELETE" => previous_settings(&registry.change(Change::DeleteMode { subject }).await?)?.1,
        _ => return Err(method_not_allowed()),
    };
    ok(&json!({"mode": mode}))
}

/// Whether a read returns the global setting if the subject has none.
fn falls_back(call: &Call, subject: &str) -> bool {
    subject.is_empty() || call.flag("defaultToGlobal")
}

/// Parses the name of an enum variant, in any case.
fn parse_name<T: DeserializeOwned>(name: &str) -> Option<T> {
    serde_json::from_value(Value::String(name.to_ascii_uppercase())).ok()
}

fn previous_settings(outcome: &Outcome) -> Result<(CompatibilityLevel, Mode), RegistryError> {
    match *outcome {
        Outcome::Configured { compatibility, mode } => Ok((compatibility, mode)),
        _ => Err(Unavailable::Panicked.into()),
    }
}
