//! Golden bytes of ACLs, credentials and quotas.

use streamkeeper_base::stored::Key;
use streamkeeper_base::types::access::{
    Acl, EntityName, Operation, PatternType, Permission, Quota, QuotaEntity, ResourceType, ScramCredentials,
};
use streamkeeper_base::types::{ScramCredential, ScramMechanism};
use streamkeeper_cluster::access::ClientQuotaValue;

use super::line;

#[test]
fn golden_values_of_access() {
    // Use the last variant of each enum, so that inserting a variant before it fails the test.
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
    expect_test::expect![[r"
        AccessControlEntry v1 e58900010100000000000000010200000030050000000100000001000000000000006e0600000000000000557365723a7001000000000000002a0d00000001000000a0974ff3
        UserScramCredential v1 e58a0001010000000000000001020000002b01000000000000000100000001000000000000000101000000000000000201000000000000000300100000f751840f
        ClientQuota v1 e58b0001010000000000000001020000002801010000000100000000000000750100000000000100000000000000030000000000000000000040408d2cb8
    "]].assert_eq(&lines.concat());
}
