//! The topics that `serve` creates at startup.

use streamkeeper_base::config::{LIST_BYTES_MAX, NewTopic, properties_text, read_bounded};

use super::arguments::ServeArguments;
use super::error::ServeError;

/// Collects topics from `--topics` files and `--topic`, in that order. For a repeated name the last entry wins.
pub(super) fn topics(arguments: &ServeArguments) -> Result<Vec<NewTopic>, ServeError> {
    let mut topics = Vec::new();
    for path in &arguments.topics {
        let name = path.display().to_string();
        let bytes =
            read_bounded(path, LIST_BYTES_MAX).map_err(|error| ServeError::File { path: name.clone(), error })?;
        topics.extend(NewTopic::parse_file(&name, &properties_text(&bytes))?);
    }
    topics.extend(arguments.topic.iter().cloned());
    Ok(topics)
}
