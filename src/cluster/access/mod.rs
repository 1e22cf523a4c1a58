//! The state machine for ACLs, SCRAM credentials and client quotas. It applies changes and maintains an `AccessImage`,
//! from which describe requests are served.
//!
//! Kafka's counterparts are `AclControlManager`, `ScramControlManager` and `ClientQuotaControlManager`. Requests are
//! authorized before they get here.

mod acls;
mod id_map;
mod quotas;
mod records;
mod scram;

use std::sync::Arc;

pub use acls::describe_acls;
pub use quotas::describe_quotas;
pub use records::{ClientQuotaValue, Record};
pub use scram::{ITERATIONS, describe_credentials};

use streamkeeper_base::memory::{StateKind, StateShare};
use streamkeeper_base::types::access::{Acl, QuotaEntity};
use streamkeeper_base::types::{AccessImage, ErrorCode, Lsn};
use streamkeeper_protocol::messages::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, CreateAclsRequest, DeleteAclsRequest,
};
use streamkeeper_protocol::{ErrorMessages, ResponseMeter, StrBytes, TooLarge};
use streamkeeper_state::{CheckedResponse, Decision, Env, ReplyTo, RequestContext, StateMachine};

use id_map::IdMap;

/// Maximum number of records that one request may write, as in Kafka.
const CHANGES_PER_REQUEST_MAX: usize = 10_000;
/// Maximum length of a resource, principal, host or client name.
const NAME_BYTES_MAX: usize = 1024;
/// The memory of an ACL, a user or a quota with names of the usual length.
const ENTRY_BYTES: usize = 1600;
/// The memory of a deleted user's name.
const DELETED_USER_BYTES: usize = 256;

/// The hard state.
#[derive(Debug, Default)]
pub struct AccessControl {
    image: Arc<AccessImage>,
    acls: IdMap<Acl>,
    quotas: IdMap<QuotaEntity>,
}

#[derive(Debug)]
pub enum Input {
    CreateAcls(RequestContext<CreateAclsRequest>),
    DeleteAcls(RequestContext<DeleteAclsRequest>),
    AlterUserScramCredentials(RequestContext<AlterUserScramCredentialsRequest>),
    AlterClientQuotas(RequestContext<AlterClientQuotasRequest>),
}

impl StateMachine for AccessControl {
    type Input = Input;
    type View<'a> = ();
    type Record = Record;
    type Reply = CheckedResponse;
    type Effect = std::convert::Infallible;
    type Soft = ();
    type Scope = ();

    fn decide(&self, (): &mut (), env: &mut Env, (): (), input: Input) -> Decision<Self> {
        let mut records = Vec::new();
        let (to, reply) = match input {
            Input::CreateAcls(context) => context.reply(self.create_acls(env, &context.request, &mut records)),
            Input::DeleteAcls(context) => context.reply(self.delete_acls(&env.config, &context.request, &mut records)),
            Input::AlterUserScramCredentials(context) => {
                context.reply(self.alter_credentials(env, &context.request, &mut records))
            }
            Input::AlterClientQuotas(context) => context.reply(self.alter_quotas(env, &context.request, &mut records)),
        };
        Decision { records, ..Decision::reply(to, reply, self.image.lsn) }
    }

    fn replay(&mut self, lsn: Lsn, record: &Record) {
        let image = Arc::make_mut(&mut self.image);
        image.lsn = image.lsn.max(lsn);
        match record {
            Record::Acl { id, value } => {
                if let Some(before) = self.acls.set(*id, value.as_ref()) {
                    image.acls.remove(&before);
                }
                if let Some(acl) = value {
                    image.acls.insert(acl);
                }
            }
            Record::ScramCredentials { user, value } => {
                image.users.remove(user);
                image.deleted_users.remove(user);
                match value {
                    Some(credentials) if credentials.is_empty() => image.deleted_users.insert(Arc::clone(user), ()),
                    Some(credentials) => image.users.insert(Arc::clone(user), credentials.clone()),
                    None => {}
                }
            }
            Record::ClientQuota { id, value } => {
                if let Some(before) = self.quotas.set(*id, value.as_ref().map(|value| &value.entity)) {
                    image.quotas.remove(&before);
                }
                if let Some(value) = value {
                    image.quotas.insert(value.entity.clone(), value.quotas.clone());
                }
            }
        }
    }

    fn on_loaded(&self, _: &mut Env) {}

    fn scope(_: &Input) {}

    fn reset(&self, (): &mut (), _: &mut Env, (): ()) -> Vec<ReplyTo> {
        Vec::new()
    }
}

impl AccessControl {
    /// The latest image, including every replayed record.
    pub fn image(&self) -> &Arc<AccessImage> {
        &self.image
    }

    pub fn acl(&self, id: i64) -> Option<&Acl> {
        self.acls.get(id)
    }

    pub fn quota_entity(&self, id: i64) -> Option<&QuotaEntity> {
        self.quotas.get(id)
    }
}

/// The error code and message for one item of a request.
#[derive(Clone, Debug)]
struct ItemError(ErrorCode, String);

impl ItemError {
    fn invalid(text: impl Into<String>) -> Self {
        Self(ErrorCode::InvalidRequest, text.into())
    }

    fn too_large(meter: &mut ResponseMeter) -> Self {
        Self(TooLarge::CODE, meter.message().map(StrBytes::into_string).unwrap_or_default())
    }
}

/// Converts an optional error to the error code and error message fields of a response item.
fn error_fields(error: Option<&ItemError>, texts: &mut ErrorMessages) -> (i16, Option<StrBytes>) {
    match error {
        Some(ItemError(code, text)) => (code.code(), texts.add(|| text.clone())),
        None => (ErrorCode::None.code(), None),
    }
}

/// Checks the length of a name that will be stored.
fn bounded_name(kind: &str, name: &str) -> Result<Arc<str>, ItemError> {
    if name.len() > NAME_BYTES_MAX {
        return Err(ItemError::invalid(format!(
            "The {kind} is {} bytes long; the maximum is {NAME_BYTES_MAX}.",
            name.len()
        )));
    }
    Ok(name.into())
}

fn check_change_count(count: usize) -> Result<(), ItemError> {
    if count > CHANGES_PER_REQUEST_MAX {
        let text =
            format!("A request can make at most {CHANGES_PER_REQUEST_MAX} changes; split it into several requests.");
        return Err(ItemError(ErrorCode::PolicyViolation, text));
    }
    Ok(())
}

impl AccessControl {
    /// The share of the memory for state that ACLs, users and quotas have together.
    pub fn memory(&self, env: &Env) -> StateShare {
        let entry_count = self.acls.len() + self.image.users.len() + self.quotas.len();
        let bytes = entry_count * ENTRY_BYTES + self.image.deleted_users.len() * DELETED_USER_BYTES;
        env.state_share(StateKind::Access, bytes)
    }

    /// Fails if there is no room for another entry of a `kind` that has `stored_count` entries, and `added_count` from
    /// the same request.
    fn check_capacity(&self, env: &Env, kind: &str, stored_count: usize, added_count: usize) -> Result<(), ItemError> {
        let max = env.config.max_access_entries;
        if stored_count + added_count >= usize::try_from(max).unwrap_or(0) {
            let text = format!("The limit of {max} {kind} has been reached; delete some or raise max.access.entries.");
            return Err(ItemError(ErrorCode::PolicyViolation, text));
        }
        if !self.memory(env).may_add_owner((added_count + 1) * ENTRY_BYTES) {
            return Err(ItemError(ErrorCode::PolicyViolation, StateKind::Access.shortage()));
        }
        Ok(())
    }
}
