//! The handlers that take a schema, and those that delete versions.

use std::sync::Arc;

use serde_json::json;

use super::candidate::Candidate;
use super::reads::{Form, describe_version};
use super::request::Call;
use super::{Handled, Registry, Version, ok};
use crate::runtime::Unavailable;
use crate::state::registry::{
    Change, Deleted, Mode, Outcome, Registration, RegistryError, RegistryImage, Subject, SubjectVersionValue,
    VersionSelector,
};

/// What a registration turned out to be.
enum Checked {
    Existing(Version),
    New(Registration),
}

/// `POST /subjects/SUBJECT/versions`
pub(super) async fn register(registry: &Registry<'_>, call: &Call, subject: Subject) -> Handled {
    // Serializers register their schemas at every startup. They need not wait for the checks of new schemas.
    let (image, existing) = with_candidate(registry, call, &subject, |candidate| Ok(candidate.existing())).await?;
    if let Some(version) = existing {
        return describe_version(registry, call, &image, &subject, version, Form::Json).await;
    }
    let writer = registry.api.writer.lock().await;
    let version = loop {
        match with_candidate(registry, call, &subject, check_registration).await?.1 {
            Checked::Existing(version) => break version,
            Checked::New(registration) => {
                let deleted = registration.deleted;
                match registry.submit(Change::Register(registration)).await? {
                    Outcome::Registered { id, version } => break (version, SubjectVersionValue { id, deleted }),
                    // Only a change whose client has disconnected can intervene, because it no longer holds the lock.
                    Outcome::Stale => {}
                    _ => return Err(Unavailable::Panicked.into()),
                }
            }
        }
    };
    let image = registry.image();
    drop(writer);
    describe_version(registry, call, &image, &subject, version, Form::Json).await
}

/// Parses the schema in `call` and runs `work` on it, on a blocking thread. Also returns the image that was used.
async fn with_candidate<T: Send + 'static>(
    registry: &Registry<'_>,
    call: &Call,
    subject: &Subject,
    work: impl FnOnce(Candidate<'_>) -> Result<T, RegistryError> + Send + 'static,
) -> Result<(RegistryImage, T), RegistryError> {
    let (call, subject) = (call.clone(), Arc::clone(subject));
    let work = registry
        .offload(move |image, schemas| Ok((image.clone(), work(Candidate::parse(image, schemas, &subject, &call)?)?)));
    work.await
}

fn check_registration(candidate: Candidate<'_>) -> Result<Checked, RegistryError> {
    if let Some(version) = candidate.existing() {
        return Ok(Checked::Existing(version));
    }
    let Candidate { image, subject, id, version, deleted, .. } = candidate;
    image.check_writable(subject)?;
    if image.mode(subject) != Mode::Import {
        candidate.validate()?;
        let reasons = candidate.incompatibilities()?;
        if !reasons.is_empty() {
            let (level, reasons) = (json!(image.compatibility(subject)), reasons.join("; "));
            let message = format!(
                "Schema being registered is incompatible with an earlier schema for subject \"{subject}\", whose \
                 compatibility level is {level}: {reasons}"
            );
            return Err(RegistryError::new(409, message));
        }
    }
    let (subject, schema) = (subject.into(), candidate.value);
    Ok(Checked::New(Registration { subject, schema, id, version, deleted, checked_at: image.lsn }))
}

/// `POST /subjects/SUBJECT`
pub(super) async fn look_up(registry: &Registry<'_>, call: &Call, subject: Subject) -> Handled {
    let deleted = call.deleted();
    registry.image().version(&subject, VersionSelector::Latest, deleted)?;
    let (image, found) =
        with_candidate(registry, call, &subject, move |candidate| Ok(candidate.look_up(deleted))).await?;
    describe_version(registry, call, &image, &subject, found.ok_or_else(RegistryError::no_such_schema)?, Form::Json)
        .await
}

/// `POST /compatibility/subjects/SUBJECT/versions[/VERSION]`
pub(super) async fn test_compatibility(
    registry: &Registry<'_>,
    call: &Call,
    subject: Subject,
    selector: Option<VersionSelector>,
) -> Handled {
    let version = selector.map(|selector| (selector, registry.image().version(&subject, selector, Deleted::Excluded)));
    if let Some((number @ VersionSelector::Number(_), Err(_))) = version {
        return Err(RegistryError::version_not_found(number));
    }
    let check = with_candidate(registry, call, &subject, move |candidate| {
        candidate.validate()?;
        match version {
            Some((_, Ok(version))) => candidate.incompatibilities_with(version),
            None if candidate.existing().is_none() => candidate.incompatibilities(),
            _ => Ok(Vec::new()),
        }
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
    ok(&delete(registry, Change::DeleteSubject { subject, is_permanent: call.flag("permanent") }).await?)
}

/// `DELETE /subjects/SUBJECT/versions/VERSION`
pub(super) async fn delete_version(
    registry: &Registry<'_>,
    call: &Call,
    subject: Subject,
    version: VersionSelector,
) -> Handled {
    let change = Change::DeleteVersion { subject, version, is_permanent: call.flag("permanent") };
    ok(&delete(registry, change).await?.first())
}

async fn delete(registry: &Registry<'_>, change: Change) -> Result<Vec<i32>, RegistryError> {
    match registry.change(change).await? {
        Outcome::Deleted { versions } => Ok(versions),
        _ => Err(Unavailable::Panicked.into()),
    }
}
