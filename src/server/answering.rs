//! Answers that do not come from a handler, and what the metrics see of an answer.

use bytes::Bytes;

use super::work::Answer;
use crate::protocol::errors::{error_response, part_errors, top_level_error};
use crate::protocol::{ApiKey, Request, Response, WireError};
use crate::runtime::Unavailable;
use crate::types::ErrorCode;

/// Answers a request that the machine did not. Its body is read again for the names it holds.
pub(super) fn unavailable(api: ApiKey, version: i16, body: &Bytes, why: Unavailable) -> Result<Answer, WireError> {
    let request = Request::decode(api, version, body.clone())?;
    if matches!(&request, Request::Produce(request) if request.acks == 0) {
        return Ok(Answer::Close("a batch with acks 0 cannot be appended now"));
    }
    let code = match api {
        // Sessions end with the machine. Told so, a client takes its acknowledgements as failed and opens a new one.
        ApiKey::ShareFetch | ApiKey::ShareAcknowledge => ErrorCode::ShareSessionNotFound,
        _ => why.error_code(is_data(api)),
    };
    let mut response = error_response(&request, version, code);
    tell(&mut response, why);
    Ok(Answer::Response(response))
}

/// Says why, where administrators see it.
fn tell(response: &mut Response, why: Unavailable) {
    let message = || Some(why.to_string().into());
    match response {
        Response::CreateTopics(response) => {
            response.topics.iter_mut().for_each(|topic| topic.error_message = message());
        }
        Response::CreatePartitions(response) => {
            response.results.iter_mut().for_each(|topic| topic.error_message = message());
        }
        _ => {}
    }
}

/// Whether an API is about records or the topics for them: such a request has other codes for a broker that cannot serve
/// it.
fn is_data(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::Produce
            | ApiKey::Fetch
            | ApiKey::ListOffsets
            | ApiKey::DeleteRecords
            | ApiKey::OffsetForLeaderEpoch
            | ApiKey::CreateTopics
            | ApiKey::CreatePartitions
    )
}

/// The names of an answer's errors, that of the whole and those of its partitions, each once.
pub(super) fn error_names(response: &Response) -> impl Iterator<Item = &'static str> {
    let mut codes = part_errors(response);
    codes.insert(top_level_error(response));
    let codes = codes.into_iter().filter(|code| *code != 0);
    codes.map(|code| ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError).name())
}
