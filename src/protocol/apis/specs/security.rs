//! The specs of the APIs for authentication, credentials, delegation tokens and ACLs.

use std::collections::BTreeSet;

use streamkeeper_base::types::ErrorCode;

use super::lists::{entry_bytes, flat_list, whole_request};
use super::{Injection, Selection, Spec, Specified};
use crate::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, CreateAclsRequest,
    CreateDelegationTokenRequest, DeleteAclsRequest, DescribeAclsRequest, DescribeDelegationTokenRequest,
    DescribeUserScramCredentialsRequest, ExpireDelegationTokenRequest, RenewDelegationTokenRequest,
    SaslAuthenticateRequest, SaslHandshakeRequest, alter_user_scram_credentials_response, create_acls_response,
    delete_acls_response,
};
use crate::normalize::respond_to_each;
use crate::shape::shapes;
use crate::{Response, message};

shapes! { sasl_handshake_request:
    SaslHandshakeRequest { mechanism }
}

impl Specified for SaslHandshakeRequest {
    const SPEC: Spec<Self> = whole_request!();
}

shapes! { sasl_authenticate_request:
    SaslAuthenticateRequest { auth_bytes }
}

impl Specified for SaslAuthenticateRequest {
    const SPEC: Spec<Self> = whole_request!();
}

shapes! { describe_user_scram_credentials_request:
    DescribeUserScramCredentialsRequest { users }
    UserName { name }
}

impl Specified for DescribeUserScramCredentialsRequest {
    const SPEC: Spec<Self> = Spec {
        injection: |_, _, error| {
            let is_user_error = matches!(error, ErrorCode::ResourceNotFound | ErrorCode::DuplicateResource);
            is_user_error.then_some(Injection::Amend(amend_credentials))
        },
        ..whole_request!(users => results)
    };
}

fn amend_credentials(response: &mut Response, error: ErrorCode) {
    let Response::DescribeUserScramCredentials(response) = response else { return };
    for user in &mut response.results {
        user.error_code = error.code();
        user.error_message = None;
        user.credential_infos = Vec::new();
    }
}

shapes! { alter_user_scram_credentials_request:
    AlterUserScramCredentialsRequest { deletions, upsertions }
    ScramCredentialUpsertion { name, mechanism, iterations, salt, salted_password }
    ScramCredentialDeletion { name, mechanism }
}

impl Specified for AlterUserScramCredentialsRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: alter_credentials_error,
        entry_bytes: entry_bytes!(deletions => results, upsertions => results),
        // A duplicate is an error that the handler reports.
        normalize: |_| Ok(()),
        injection: |_, _, _| None,
        selection: Selection::None,
    };
}

fn alter_credentials_error(
    request: &AlterUserScramCredentialsRequest,
    _version: i16,
    error: ErrorCode,
) -> AlterUserScramCredentialsResponse {
    use alter_user_scram_credentials_response::AlterUserScramCredentialsResult as UserResult;
    let deleted = request.deletions.iter().map(|deletion| &deletion.name);
    let upserted = request.upsertions.iter().map(|upsertion| &upsertion.name);
    let users: BTreeSet<_> = deleted.chain(upserted).collect();
    let results = users.into_iter().map(|user| message!(UserResult { user: user.clone(), error_code: error.code() }));
    message!(AlterUserScramCredentialsResponse { results: results.collect() })
}

shapes! { create_delegation_token_request:
    CreateDelegationTokenRequest {
        owner_principal_type.since(3), owner_principal_name.since(3), renewers, max_lifetime_ms,
    }
    CreatableRenewers { principal_type, principal_name }
}

impl Specified for CreateDelegationTokenRequest {
    const SPEC: Spec<Self> = whole_request!();
}

shapes! { renew_delegation_token_request:
    RenewDelegationTokenRequest { hmac, renew_period_ms }
}

impl Specified for RenewDelegationTokenRequest {
    const SPEC: Spec<Self> = whole_request!();
}

shapes! { expire_delegation_token_request:
    ExpireDelegationTokenRequest { hmac, expiry_time_period_ms }
}

impl Specified for ExpireDelegationTokenRequest {
    const SPEC: Spec<Self> = whole_request!();
}

shapes! { describe_delegation_token_request:
    DescribeDelegationTokenRequest { owners }
    DescribeDelegationTokenOwner { principal_type, principal_name }
}

impl Specified for DescribeDelegationTokenRequest {
    const SPEC: Spec<Self> = whole_request!();
}

shapes! { describe_acls_request:
    DescribeAclsRequest {
        resource_type_filter, resource_name_filter, pattern_type_filter, principal_filter, host_filter, operation,
        permission_type,
    }
}

impl Specified for DescribeAclsRequest {
    const SPEC: Spec<Self> = whole_request!();
}

shapes! { create_acls_request:
    CreateAclsRequest { creations }
    AclCreation { resource_type, resource_name, resource_pattern_type, principal, host, operation, permission_type }
}

impl Specified for CreateAclsRequest {
    const SPEC: Spec<Self> = flat_list! {
        creations => results,
        failed: |_, code| message!(create_acls_response::AclCreationResult { error_code: code }),
        duplicates: respond_to_each,
        select_by: [],
    };
}

shapes! { delete_acls_request:
    DeleteAclsRequest { filters }
    DeleteAclsFilter {
        resource_type_filter, resource_name_filter, pattern_type_filter, principal_filter, host_filter, operation,
        permission_type,
    }
}

impl Specified for DeleteAclsRequest {
    const SPEC: Spec<Self> = flat_list! {
        filters => filter_results,
        failed: |_, code| message!(delete_acls_response::DeleteAclsFilterResult { error_code: code }),
        duplicates: respond_to_each,
        select_by: [],
    };
}
