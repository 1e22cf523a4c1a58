//! The handlers that take a schema, and those that delete versions.

use std::sync::Arc;

use serde_json::json;

use super::candidate::Candidate;
use super::reads::{Form, describe_version};
use super::request::Call;
use super::{Handled, ParsedSchemas, Registry, ok};
use crate::runtime::Unavailable;
use crate::state::registry::{
    Change, Deleted, Mode, Outcome, Registration, RegistryError, RegistryImage, Subject, VersionSelector,
};

/// What a registration turned out to be.
enum Checked {
    Existing { version: i32 },
    New(Registration),
}

/// `POST /subjects/SUBJECT/versions`
pub(super) async fn register(registry: &Registry<'_>, call: &Call, subject: Subject) -> Handled {
    let writer = registry.api.writer.lock().await;
    let version = loop {
        let (call, subject) = (call.clone(), Arc::clone(&subject));
        match registry.offload(move |image, schemas| check_registration(image, schemas, &call, subject)).await? {
            Checked::Existing { version } => break version,
            Checked::New(registration) => match registry.submit(Change::Register(registration)).await? {
                Outcome::Registered { version, .. } => break version,
                // Only a change whose client has disconnected can intervene, because it no longer holds the lock.
                Outcome::Stale => {}
                _ => return Err(Unavailable::Panicked.into()),
            },
        }
    };
    let image = registry.image();
    drop(writer);
    describe_version(registry, call, &image, (&subject, version), Form::Json).await
}

fn check_registration(
    image: &RegistryImage,
    schemas: &ParsedSchemas,
    call: &Call,
    subject: Subject,
) -> Result<Checked, RegistryError> {
    let candidate = Candidate::parse(image, schemas, &subject, call)?;
    // This comes first, so that serializers that register their schema at startup also work in read-only mode.
    if let Some(version) = candidate.find(Deleted::Excluded) {
        return Ok(Checked::Existing { version });
    }
    image.check_writable(&subject)?;
    if image.mode(&subject) != Mode::Import {
        candidate.validate()?;
        let reasons = candidate.incompatibilities()?;
        if !reasons.is_empty() {
            let (level, reasons) = (json!(image.compatibility(&subject)), reasons.join("; "));
            let message = format!(
                "Schema being registered is incompatible with an earlier schema for subject \"{subject}\", whose \
                 compatibility level is {level}: {reasons}"
            );
            return Err(RegistryError::new(409, message));
        }
    }
    let Candidate { value: schema, id, version, .. } = candidate;
    Ok(Checked::New(Registration { subject, schema, id, version, checked_at: image.lsn }))
}

/// `POST /subjects/SUBJECT`
pub(super) async fn look_up(registry: &Registry<'_>, call: &Call, subject: Subject) -> Handled {
    let (owned_call, owned_subject) = (call.clone(), Arc::clone(&subject));
    let found = registry.offload(move |image, schemas| {
        let (call, subject) = (owned_call, owned_subject);
        image.version(&subject, VersionSelector::Latest, call.deleted())?;
        let mut candidate = Candidate::parse(image, schemas, &subject, &call)?;
        (candidate.id, candidate.version) = (None, None);
        let version = candidate.find(Deleted::Excluded).or_else(|| candidate.find(call.deleted()));
        Ok((version.ok_or_else(|| RegistryError::new(40403, "Schema not found"))?, image.clone()))
    });
    let (version, image) = found.await?;
    describe_version(registry, call, &image, (&subject, version), Form::Json).await
}

/// `POST /compatibility/subjects/SUBJECT/versions[/VERSION]`
pub(super) async fn test_compatibility(
    registry: &Registry<'_>,
    call: &Call,
    subject: Subject,
    selector: Option<VersionSelector>,
) -> Handled {
    let call = call.clone();
    let check = registry.offload(move |image, schemas| {
        let version = selector.map(|selector| (selector, image.version(&subject, selector, Deleted::Excluded)));
        if let Some((number @ VersionSelector::Number(_), Err(_))) = version {
            return Err(RegistryError::version_not_found(number));
        }
        let candidate = Candidate::parse(image, schemas, &subject, &call)?;
        candidate.validate()?;
        let messages = match version {
            Some((_, Ok(version))) => candidate.incompatibilities_with(version)?,
            Some((_, Err(_))) => Vec::new(),
            None if candidate.find(Deleted::Excluded).is_some() => Vec::new(),
            None => candidate.incompatibilities()?,
        };
        if call.flag("verbose") {
            ok(&json!({"is_compatible": messages.is_empty(), "messages": messages}))
        } else {
            ok(&json!({"is_compatible": messages.is_empty()}))
        }
    });
    check.await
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
