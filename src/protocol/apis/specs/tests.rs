//! Tests that the specs agree with themselves and with the API table, for every API and version.

use streamkeeper_base::types::ErrorCode;

use super::ItemKey;
use crate::apis::CoordinatorType;
use crate::errors::error_response;
use crate::{ApiKey, samples};

#[test]
fn entry_estimate_covers_what_an_error_response_allocates() {
    /// Slack for the response struct itself, and for lists, which start with a capacity of four.
    const FIXED_BYTES: usize = 256;
    for (api, version) in samples::all_versions() {
        let request = samples::request(api, version);
        // The first clone of a string allocates its reference count.
        drop(request.clone());
        let allocated = allocation_counter::measure(|| {
            drop(error_response(&request, version, ErrorCode::InvalidRequest));
        });
        let allocated = usize::try_from(allocated.bytes_max).unwrap();
        let entries = request.response_entry_bytes();
        assert!(allocated <= 4 * entries + FIXED_BYTES, "{api:?} {version}: {allocated} bytes, {entries} counted");
    }
}

#[test]
fn requests_to_a_coordinator_can_be_selected_by_its_key() {
    for &api in ApiKey::ALL {
        let key = match api.coordinator() {
            Some(CoordinatorType::Group) => ItemKey::Group,
            Some(CoordinatorType::Transaction) => ItemKey::TransactionalId,
            None => continue,
        };
        assert!(api.item_keys().contains(&key), "{api:?}");
    }
}

#[test]
fn items_have_values_only_for_the_keys_of_their_api() {
    for (api, version) in samples::all_versions() {
        samples::request(api, version).retain_items(version, &mut |item| {
            let values = [
                (ItemKey::Topic, item.topic.is_some()),
                (ItemKey::Partition, item.partition.is_some()),
                (ItemKey::Group, item.group_id.is_some()),
                (ItemKey::TransactionalId, item.transactional_id.is_some()),
            ];
            for (key, has_value) in values {
                assert!(!has_value || api.item_keys().contains(&key), "{api:?} {version}: {key:?}");
            }
            true
        });
    }
}
