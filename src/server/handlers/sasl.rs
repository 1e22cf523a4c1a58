//! `SaslHandshake` and `SaslAuthenticate` on a listener without SASL, or behind a login that never runs out: refused, and the
//! connection stays usable. Logins themselves are in `server/login`.

use crate::protocol::message;
use crate::protocol::messages::{SaslAuthenticateResponse, SaslHandshakeResponse};
use crate::types::ErrorCode;

pub(in crate::server) fn handshake() -> SaslHandshakeResponse {
    message!(SaslHandshakeResponse { error_code: ErrorCode::IllegalSaslState.code() })
}

pub(in crate::server) fn authenticate() -> SaslAuthenticateResponse {
    message!(SaslAuthenticateResponse {
        error_code: ErrorCode::IllegalSaslState.code(),
        error_message: Some("This connection takes no login".into()),
    })
}
