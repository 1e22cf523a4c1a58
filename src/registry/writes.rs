//! The handlers that take a schema, and those that delete versions.

use std::sync::Arc;

use serde_json::json;
use streamkeeper_cluster::registry::{
    Change, Deleted, Mode, Outcome, Registration, RegistryError, RegistryImage, Subject, SubjectVersionValue,
    VersionSelector,
};
use streamkeeper_node::Unavailable;

use super::candidate::{Candidate, Checked};
use super::contract::{Metadata, with_version};
use super::errors::INCOMPATIBLE_SCHEMA;
use super::reads::{Form, describe_version};
use super::request::Call;
use super::{Handled, Registry, Version, import, ok};

/// A version, and an image that has it.
type StoredVersion = (Arc<RegistryImage>, Version);

/// `POST /subjects/SUBJECT/versions`
pub(super) async fn register(registry: &Registry<'_>, mut call: Call, subject: Subject) -> Handled {
    let (image, version) = store(registry, &call, &subject).await?;
    call.release_body();
    describe_version(registry, &call, &image, &subject, version, Form::Json).await
}

/// Returns the version that has the schema in `call`, which is added if there is none.
pub(super) async fn store(
    registry: &Registry<'_>,
    call: &Call,
    subject: &Subject,
) -> Result<StoredVersion, RegistryError> {
    // Look for the schema without taking the writer lock. Serializers register their schemas again at every startup, and
    // should not have to wait while other, new schemas are checked.
    if registry.image().mode(subject) != Mode::Import {
        let (image, existing) = with_candidate(registry, call, subject, |candidate| candidate.existing()).await?;
        if let Some(version) = existing {
            return Ok((image, version));
        }
    }
    add_version(registry, call, subject).await
}

/// Checks and stores a new schema under the writer lock. The schema that `store` parsed is not reused, because
/// a request may hold the memory of a parsed schema only while it occupies a worker.
async fn add_version(registry: &Registry<'_>, call: &Call, subject: &Subject) -> Result<StoredVersion, RegistryError> {
    let _writer = registry.api.writer.lock().await;
    loop {
        let check = with_candidate(registry, call, subject, |candidate| check_registration(&candidate));
        let registration = match check.await? {
            (image, Checked::Existing(version)) => return Ok((image, version)),
            (_, Checked::New(registration)) => registration,
        };

        let deleted = registration.deleted;
        match registry.submit(Change::Register(registration)).await? {
            Outcome::Registered { id, version } => {
                return Ok((registry.image(), (version, SubjectVersionValue { id, deleted })));
            }
            // The registry changed after the checks, so repeat them. This happens only if the client of an earlier
            // change disconnected, which released the writer lock while that change was still in flight.
            Outcome::Stale => {}
            _ => return Err(RegistryError::store(Unavailable::unexpected_reply("Outcome::Registered"))),
        }
    }
}

/// Parses the schema in `call` and runs `work` on it, on a blocking thread. Also returns the image that was used.
async fn with_candidate<T: Send + 'static>(
    registry: &Registry<'_>,
    call: &Call,
    subject: &Subject,
    work: impl FnOnce(Candidate<'_>) -> Result<T, RegistryError> + Send + 'static,
) -> Result<(Arc<RegistryImage>, T), RegistryError> {
    let call = call.clone();
    let subject = Arc::clone(subject);
    let offloaded = registry.offload(move |context| {
        let candidate = Candidate::parse(context, &subject, &call)?;
        Ok((Arc::clone(&context.image), work(candidate)?))
    });
    offloaded.await
}

fn check_registration(candidate: &Candidate<'_>) -> Result<Checked, RegistryError> {
    let image = candidate.image();
    let subject = candidate.subject;
    let is_importing = image.mode(subject) == Mode::Import;
    if is_importing && let Some(id) = candidate.id {
        return import::check(candidate, id);
    }
    if let Some(version) = candidate.existing()? {
        return Ok(Checked::Existing(version));
    }

    image.check_writable(subject)?;
    let mut contract = candidate.inherited_contract()?;
    if !is_importing {
        candidate.validate(&contract)?;
        let reasons = candidate.incompatibilities(&contract)?;
        if !reasons.is_empty() {
            let level = json!(candidate.level());
            let reasons = reasons.join("; ");
            let message = format!(
                "Schema being registered is incompatible with an earlier schema for subject \"{subject}\", whose \
                 compatibility level is {level}: {reasons}"
            );
            return Err(RegistryError::new(INCOMPATIBLE_SCHEMA, message));
        }
    }

    if candidate.version.is_some() || Metadata::of(&contract).has_version() {
        let last = image.versions(subject, Deleted::Included).next_back().map_or(0, |(version, _)| version);
        contract = with_version(&contract, last.saturating_add(1));
    }
    Ok(Checked::New(Registration {
        subject: Arc::clone(subject),
        schema: Arc::new(candidate.printed(contract, candidate.is_normalized)?),
        id: candidate.id,
        version: candidate.version.filter(|version| *version > 0),
        deleted: false,
        checked_at: image.lsn,
    }))
}

/// `POST /subjects/SUBJECT`
pub(super) async fn look_up(registry: &Registry<'_>, mut call: Call, subject: Subject) -> Handled {
    let image = registry.image();
    let deleted = call.deleted();
    let latest = image.version(&subject, VersionSelector::Latest, deleted);
    // Fail early if the subject has no version, unless the lookup can find a version that a test reset has removed.
    let includes_former = deleted != Deleted::Excluded && image.former_versions(&subject).next().is_some();
    if !includes_former && let Err(error) = latest {
        return Err(error);
    }

    let (image, found) = with_candidate(registry, &call, &subject, move |candidate| candidate.look_up(deleted)).await?;
    let Some(version) = found else {
        return Err(latest.err().unwrap_or_else(RegistryError::no_such_schema));
    };
    call.release_body();
    describe_version(registry, &call, &image, &subject, version, Form::Json).await
}

/// `POST /compatibility/subjects/SUBJECT/versions[/VERSION]`
pub(super) async fn test_compatibility(
    registry: &Registry<'_>,
    call: &Call,
    selector: Option<VersionSelector>,
    subject: Subject,
) -> Handled {
    let version = selector.and_then(|selector| registry.image().version(&subject, selector, Deleted::Excluded).ok());
    if version.is_none()
        && let Some(number @ VersionSelector::Number(_)) = selector
    {
        return Err(RegistryError::version_not_found(number));
    }

    let check = with_candidate(registry, call, &subject, move |candidate| {
        let contract = candidate.inherited_contract()?;
        candidate.validate(&contract)?;
        if let Some(version) = version {
            return candidate.incompatibilities_with(&contract, version);
        }
        // The request names `latest`, but the subject has no version, so any schema is compatible.
        if selector.is_some() {
            return Ok(Vec::new());
        }
        // A subject always accepts a schema that it already has.
        if candidate.existing()?.is_some() {
            return Ok(Vec::new());
        }
        candidate.incompatibilities(&contract)
    });
    let (_, messages) = check.await?;
    if call.flag("verbose") {
        ok(&json!({"is_compatible": messages.is_empty(), "messages": messages}))
    } else {
        ok(&json!({"is_compatible": messages.is_empty()}))
    }
}

/// `DELETE /subjects/SUBJECT`
pub(super) async fn delete_subject(registry: &Registry<'_>, call: &Call, subject: Subject) -> Handled {
    let change = Change::DeleteSubject { subject, is_permanent: call.flag("permanent") };
    let deleted_versions = delete(registry, change).await?;
    ok(&deleted_versions)
}

/// `DELETE /subjects/SUBJECT/versions/VERSION`
pub(super) async fn delete_version(
    registry: &Registry<'_>,
    call: &Call,
    subject: Subject,
    version: VersionSelector,
) -> Handled {
    let change = Change::DeleteVersion { subject, version, is_permanent: call.flag("permanent") };
    let deleted_versions = delete(registry, change).await?;
    ok(&deleted_versions.first())
}

async fn delete(registry: &Registry<'_>, change: Change) -> Result<Vec<i32>, RegistryError> {
    match registry.change(change).await? {
        Outcome::Deleted { versions } => Ok(versions),
        _ => Err(RegistryError::store(Unavailable::unexpected_reply("Outcome::Deleted"))),
    }
}
