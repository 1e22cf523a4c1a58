//! The bytes of ACLs, credentials and quotas.

use super::line;
use crate::access::ClientQuotaValue;
use crate::store::Key;
use crate::types::access::{
    Acl, EntityName, Operation, PatternType, Permission, Quota, QuotaEntity, ResourceType, ScramCredentials,
};
use crate::types::{ScramCredential, ScramMechanism};

#[test]
fn golden_values_of_access() {
    // The last variant of each, so that one put before it is noticed.
    let acl = Acl {
        resource_type: ResourceType::User,
        pattern_type: PatternType::Prefixed,
        resource_name: "n".into(),
        principal: "User:p".into(),
        host: "*".into(),
        operation: Operation::TwoPhaseCommit,
        permission_type: Permission::Allow,
    };
    let credential = ScramCredential { salt: vec![1], stored_key: vec![2], server_key: vec![3], iterations: 4096 };
    let entity =
        QuotaEntity { user: Some(EntityName::Named("u".into())), client_id: Some(EntityName::Default), ip: None };
    let lines = [
        line(&Key::Acl(7), 1, &acl),
        line(&Key::ScramCredentials("u".into()), 1, &ScramCredentials::from([(ScramMechanism::Sha512, credential)])),
        line(
            &Key::ClientQuota(7),
            1,
            &ClientQuotaValue { entity, quotas: [(Quota::ConnectionCreationRate, 2.0)].into() },
        ),
    ];
    expect_test::expect![[r""]].assert_eq(&lines.concat());
}
