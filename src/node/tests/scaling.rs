//! The cost of changing one item must not grow with the number of items. Cost is measured in allocated bytes.

use std::sync::Arc;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::{Rng, TimestampMs};
use streamkeeper_cluster::access;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use streamkeeper_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use streamkeeper_protocol::messages::create_acls_request::AclCreation;
use streamkeeper_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use streamkeeper_protocol::messages::create_topics_request::CreatableTopic;
use streamkeeper_protocol::messages::delete_acls_request::DeleteAclsFilter;
use streamkeeper_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper_protocol::messages::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, CreateAclsRequest, CreatePartitionsRequest,
    CreateTopicsRequest, DeleteAclsRequest, DeleteTopicsRequest, IncrementalAlterConfigsRequest,
};
use streamkeeper_state::{Env, ReplyTo, metadata};

use crate::engine::Engine;
use crate::testing::context;
use crate::{ClusterInput, Input};

const TO: ReplyTo = ReplyTo(1);

/// Builds a request for the named item.
type Request<'a> = &'a dyn Fn(&str) -> Input;

/// Asserts that each request allocates less than three times as much with 400 items as with 25. `requests[0]` must
/// create an item, and is also used to populate the state.
fn assert_cost_is_flat(requests: &[Request<'_>]) {
    let mut config = Config::default();
    config.set("authorizer.class.name", "StandardAuthorizer").unwrap().unwrap();
    let rng = Rng::from_seed(1);
    let config = Arc::new(config);
    let mut engine = Engine::new(Env::new(config, rng, TimestampMs(0)));
    let [few, many] = [0..25, 25..400].map(|items| {
        for item in items {
            engine.step(requests[0](&format!("item-{item}")), None);
        }
        let bytes = requests.iter().map(|request| {
            // Hold references to the published images, as readers do, so that a change cannot modify them in place.
            let _published = (Arc::clone(engine.image()), Arc::clone(engine.extension.access.hard.image()));
            let input = request("item-1-more");
            allocation_counter::measure(|| assert!(engine.step(input, None).entry.is_some())).bytes_total
        });
        bytes.collect::<Vec<_>>()
    });
    assert!(few.iter().zip(&many).all(|(few, many)| *many < 3 * few), "{few:?} bytes became {many:?}");
}

fn alter_config(resource_type: i8, name: &str, key: &str, value: Option<&str>) -> Input {
    let config = message!(AlterableConfig {
        name: key.into(),
        config_operation: i8::from(value.is_none()),
        value: value.map(Into::into),
    });
    let resource = message!(AlterConfigsResource {
        resource_type: resource_type,
        resource_name: name.into(),
        configs: vec![config]
    });
    let request = message!(IncrementalAlterConfigsRequest { resources: vec![resource] });
    Input::Metadata(metadata::Input::IncrementalAlterConfigs(context(TO, 1, request)))
}

#[test]
fn topics() {
    let create = |name: &str| {
        let topic = message!(CreatableTopic { name: name.into(), num_partitions: 1, replication_factor: 1 });
        Input::Metadata(metadata::Input::CreateTopics(context(
            TO,
            7,
            message!(CreateTopicsRequest { topics: vec![topic] }),
        )))
    };
    let grow = |name: &str| {
        let topic = message!(CreatePartitionsTopic { name: name.into(), count: 2, assignments: None });
        let request = message!(CreatePartitionsRequest { topics: vec![topic] });
        Input::Metadata(metadata::Input::CreatePartitions(context(TO, 3, request)))
    };
    let delete = |name: &str| {
        let request = message!(DeleteTopicsRequest { topic_names: vec![name.into()] });
        Input::Metadata(metadata::Input::DeleteTopics(context(TO, 5, request)))
    };
    assert_cost_is_flat(&[&create, &grow, &|name| alter_config(2, name, "retention.ms", Some("1")), &delete]);
}

#[test]
fn group_configs() {
    let set = |name: &str, value| alter_config(32, name, "consumer.session.timeout.ms", value);
    assert_cost_is_flat(&[&|name| set(name, Some("50000")), &|name| set(name, Some("55000")), &|name| set(name, None)]);
}

#[test]
fn acls_that_differ_in_resource_principal_or_host() {
    for varied in 0..3 {
        let acl_fields = |name: &str| {
            let mut fields = ["topic", "User:a", "*"].map(String::from);
            fields[varied] += name;
            fields
        };
        let create = |name: &str| {
            let [resource, principal, host] = acl_fields(name);
            let creation = message!(AclCreation {
                resource_type: 2,
                resource_name: resource.into(),
                resource_pattern_type: 3,
                principal: principal.into(),
                host: host.into(),
                operation: 3,
                permission_type: 3,
            });
            let request = message!(CreateAclsRequest { creations: vec![creation] });
            Input::Extension(ClusterInput::Access(access::Input::CreateAcls(context(TO, 3, request))))
        };
        let delete = |name: &str| {
            let [resource, principal, host] = acl_fields(name);
            let filter = message!(DeleteAclsFilter {
                resource_type_filter: 2,
                resource_name_filter: Some(resource.into()),
                pattern_type_filter: 3,
                principal_filter: Some(principal.into()),
                host_filter: Some(host.into()),
                operation: 3,
                permission_type: 3,
            });
            Input::Extension(ClusterInput::Access(access::Input::DeleteAcls(context(
                TO,
                3,
                message!(DeleteAclsRequest { filters: vec![filter] }),
            ))))
        };
        assert_cost_is_flat(&[&create, &delete]);
    }
}

#[test]
fn quotas() {
    let set = |name: &str, value: f64| {
        let entity = message!(EntityData { entity_type: "user".into(), entity_name: Some(name.into()) });
        let op = message!(OpData { key: "producer_byte_rate".into(), value: value, remove: value < 0.0 });
        let entry = message!(EntryData { entity: vec![entity], ops: vec![op] });
        let request = message!(AlterClientQuotasRequest { entries: vec![entry] });
        Input::Extension(ClusterInput::Access(access::Input::AlterClientQuotas(context(TO, 1, request))))
    };
    assert_cost_is_flat(&[&|name| set(name, 1.0), &|name| set(name, 2.0), &|name| set(name, -1.0)]);
}

#[test]
fn scram_users() {
    let input = |request| {
        Input::Extension(ClusterInput::Access(access::Input::AlterUserScramCredentials(context(TO, 0, request))))
    };
    let upsert = |name: &str| {
        let upsertion = message!(ScramCredentialUpsertion {
            name: name.into(),
            mechanism: 1,
            iterations: 4096,
            salt: vec![1; 16].into(),
            salted_password: vec![2; 32].into(),
        });
        input(message!(AlterUserScramCredentialsRequest { upsertions: vec![upsertion] }))
    };
    let delete = |name: &str| {
        let deletion = message!(ScramCredentialDeletion { name: name.into(), mechanism: 1 });
        input(message!(AlterUserScramCredentialsRequest { deletions: vec![deletion] }))
    };
    assert_cost_is_flat(&[&upsert, &delete]);
}
