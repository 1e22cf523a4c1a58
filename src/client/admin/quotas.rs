//! Describes and alters client quotas (KIP-546).

use std::collections::BTreeMap;

use streamkeeper_base::types::CollectMap;
use streamkeeper_base::types::access::EntityName;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use streamkeeper_protocol::messages::describe_client_quotas_request::ComponentData;
use streamkeeper_protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};

use super::error::{Subject, check};
use super::{Admin, AdminError};

// The match types of a filter component.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const SPECIFIED: i8 = 2;

/// The names of an entity, by entity type: `user`, `client-id` or `ip`.
#[doc(hidden)]
pub type ClientQuotaEntity = BTreeMap<String, EntityName>;

impl Admin {
    /// Returns the quotas of the entities that have exactly the given entity types. A name of `None` matches any name.
    #[doc(hidden)]
    pub async fn describe_quotas(
        &mut self,
        filter: &[(&str, Option<&EntityName>)],
    ) -> Result<BTreeMap<ClientQuotaEntity, BTreeMap<String, f64>>, AdminError> {
        let component = |(entity_type, name): &(&str, Option<&EntityName>)| {
            let match_type = match name {
                None => SPECIFIED,
                Some(name) if name.text().is_some() => EXACT,
                Some(_) => DEFAULT,
            };
            message!(ComponentData {
                entity_type: (*entity_type).into(),
                match_type: match_type,
                match_: name.and_then(EntityName::text).map(Into::into),
            })
        };
        let components = filter.iter().map(component).collect();
        let request = message!(DescribeClientQuotasRequest { components: components, strict: true });
        let response = self.send_to_any(&request).await?;
        check(response.error_code, response.error_message.as_deref(), || Subject::Request("DescribeClientQuotas"))?;

        let mut quotas = BTreeMap::new();
        for entry in response.entries.unwrap_or_default() {
            let entity = entry.entity.iter().map(|part| {
                let name = part.entity_name.as_deref().map(|name| EntityName::Named(name.into()));
                (part.entity_type.to_string(), name.unwrap_or(EntityName::Default))
            });
            let values = entry.values.iter().map(|quota| (quota.key.to_string(), quota.value));
            quotas.insert(entity.collect_map(), values.collect_map());
        }
        Ok(quotas)
    }

    /// Alters the quotas of one entity. A value of `None` removes the quota.
    #[doc(hidden)]
    pub async fn alter_quotas(
        &mut self,
        entity: &[(&str, Option<&EntityName>)],
        changes: &[(String, Option<f64>)],
    ) -> Result<(), AdminError> {
        let part = |(entity_type, name): &(&str, Option<&EntityName>)| {
            message!(EntityData {
                entity_type: (*entity_type).into(),
                entity_name: name.and_then(EntityName::text).map(Into::into),
            })
        };
        let op = |(key, value): &(String, Option<f64>)| {
            message!(OpData { key: key.as_str().into(), value: value.unwrap_or_default(), remove: value.is_none() })
        };
        let entry =
            message!(EntryData { entity: entity.iter().map(part).collect(), ops: changes.iter().map(op).collect() });
        let response = self.send_to_any(&message!(AlterClientQuotasRequest { entries: vec![entry] })).await?;
        let subject = || Subject::Request("AlterClientQuotas");
        let result = response.entries.first().ok_or_else(|| AdminError::NotAnswered(subject()))?;
        check(result.error_code, result.error_message.as_deref(), subject)
    }
}
