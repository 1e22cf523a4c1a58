//! Lets the routes that return records read `__consumer_offsets` as a consumer does.

use hyper::StatusCode;

use super::responses::HttpError;
use crate::runtime::Handle;
use crate::types::topic_names::OFFSETS_TOPIC;

/// Brings `topic` up to date if it is `__consumer_offsets`.
pub(super) async fn refresh(handle: &Handle, topic: &str) -> Result<(), HttpError> {
    if topic != OFFSETS_TOPIC || handle.refresh_offsets_topic().await.is_ok() {
        return Ok(());
    }
    let reason = handle.low_disk_space().map_or_else(|| "try again".to_owned(), |low_space| low_space.to_string());
    Err(HttpError::new(StatusCode::SERVICE_UNAVAILABLE, format!("{OFFSETS_TOPIC} is not up to date yet: {reason}")))
}
