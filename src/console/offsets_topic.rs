//! Lets the routes that return records read `__consumer_offsets` as a consumer does.

use streamkeeper_base::types::topic_names::OFFSETS_TOPIC;
use streamkeeper_http::responses::HttpError;
use streamkeeper_node::Handle;

/// Brings `topic` up to date if it is `__consumer_offsets`.
pub async fn refresh(handle: &Handle, topic: &str) -> Result<(), HttpError> {
    if topic != OFFSETS_TOPIC {
        return Ok(());
    }
    let refreshed = handle.refresh_offsets_topic().await;
    if refreshed.is_ok() {
        return Ok(());
    }
    let reason = match handle.low_disk_space() {
        Some(low_space) => low_space.to_string(),
        None => "try again".to_owned(),
    };
    Err(HttpError::unavailable(format!("{OFFSETS_TOPIC} is not up to date yet: {reason}")))
}
