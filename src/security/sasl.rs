//! The supported SASL mechanisms, and the messages of the single-step ones: PLAIN (RFC 4616) and OAUTHBEARER (RFC
//! 7628).

use streamkeeper_base::types::ScramMechanism;

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    Plain,
    Scram(ScramMechanism),
    Bearer,
}

impl Mechanism {
    const ALL: [Self; 4] =
        [Self::Plain, Self::Scram(ScramMechanism::Sha256), Self::Scram(ScramMechanism::Sha512), Self::Bearer];

    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(scram) => scram.name(),
            Self::Bearer => "OAUTHBEARER",
        }
    }

    pub fn parse(name: &str) -> Result<Self, String> {
        let matching = Self::ALL.into_iter().find(|mechanism| mechanism.name().eq_ignore_ascii_case(name));
        matching.ok_or_else(|| format!("'{name}' is not one of {}", Self::ALL.map(Self::name).join(", ")))
    }
}

pub fn write_plain(user: &str, password: &str) -> String {
    format!("\0{user}\0{password}")
}

/// Parses a PLAIN message into user name and password. Rejects an empty password, and an authorization id other than
/// the user name.
pub fn read_plain(message: &str) -> Option<(&str, &str)> {
    let (authzid, rest) = message.split_once('\0')?;
    let (user, password) = rest.split_once('\0')?;
    let is_impersonating = !authzid.is_empty() && authzid != user;
    if password.is_empty() || is_impersonating {
        return None;
    }
    Some((user, password))
}

pub fn write_bearer(token: &str, extensions: &[String]) -> String {
    let extensions: String = extensions.iter().flat_map(|pair| [pair, "\x01"]).collect();
    format!("n,,\x01auth=Bearer {token}\x01{extensions}\x01")
}

/// Parses an OAUTHBEARER message into the optional authorization id and the token.
pub fn read_bearer(message: &str) -> Option<(Option<String>, &str)> {
    let (authzid, pairs) = read_gs2_header(message)?;
    let auth = pairs.split('\x01').find_map(|pair| pair.strip_prefix("auth="))?;
    let (scheme, token) = auth.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| (authzid, token.trim()))
}

/// Parses a GS2 header without channel binding (RFC 5801). Returns the authorization id and the rest of the message.
pub(super) fn read_gs2_header(message: &str) -> Option<(Option<String>, &str)> {
    let after_binding_flag = message.strip_prefix("n,").or_else(|| message.strip_prefix("y,"))?;
    let (name, rest) = after_binding_flag.split_once(',')?;
    if name.is_empty() {
        return Some((None, rest));
    }
    let authzid = unescape_name(name.strip_prefix("a=")?);
    Some((Some(authzid), rest))
}

/// Escapes a user name as a `saslname` (RFC 5802).
pub(super) fn escape_name(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

pub(super) fn unescape_name(escaped: &str) -> String {
    escaped.replace("=2C", ",").replace("=3D", "=")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_rejects_impersonation_and_empty_passwords() {
        assert_eq!(read_plain("ann\0ann\0x"), Some(("ann", "x")));
        for message in ["admin\0ann\0x", "\0ann\0", "ann\0x", ""] {
            assert_eq!(read_plain(message), None, "{message:?}");
        }
    }

    #[test]
    fn bearer_token_is_parsed_among_extensions() {
        assert_eq!(write_bearer("t", &["pool=7".to_owned()]), "n,,\x01auth=Bearer t\x01pool=7\x01\x01");
        assert_eq!(read_bearer("n,a=x=2Cy,\x01pool=7\x01auth=bearer t\x01\x01"), Some((Some("x,y".to_owned()), "t")));
        assert_eq!(read_bearer("n,,\x01auth=Basic t\x01\x01"), None);
    }
}
