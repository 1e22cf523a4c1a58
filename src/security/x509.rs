//! Parses X.509 certificates and formats their subjects as Java does (RFC 2253). ACLs written for Kafka apply only if
//! the formats match exactly.

use x509_parser::asn1_rs::{Tag, ToDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::x509::AttributeTypeAndValue;

/// The attributes that have a keyword in RFC 2253. All others, including the email address, are written as an OID and a
/// hex value.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

pub(super) fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    x509_parser::parse_x509_certificate(der).ok().map(|(_, certificate)| certificate)
}

/// Formats the subject as a distinguished name. RFC 2253 lists the relative distinguished names (RDNs) in reverse
/// order.
pub(super) fn subject(certificate: &X509Certificate<'_>) -> String {
    let mut rdns = Vec::new();
    for rdn in certificate.subject().iter() {
        let attributes: Vec<String> = rdn.iter().map(attribute).collect();
        rdns.push(attributes.join("+"));
    }
    rdns.reverse();
    rdns.join(",")
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    let oid = attribute.attr_type().to_id_string();
    let value = attribute.attr_value();
    let keyword = KEYWORDS.iter().find(|(keyword_oid, _)| *keyword_oid == oid).map(|(_, keyword)| *keyword);
    let text = match value.tag() {
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String => String::from_utf8(value.data.to_vec()).ok(),
        Tag::T61String => Some(value.data.iter().copied().map(char::from).collect()),
        Tag::BmpString => value.clone().bmpstring().ok().map(|text| text.string()),
        _ => None,
    };
    if let Some((keyword, text)) = keyword.zip(text) {
        return format!("{keyword}={}", escaped(&text));
    }
    let der = value.to_der_vec().unwrap_or_default();
    format!("{}=#{}", keyword.unwrap_or(&oid), hex::encode(der))
}

fn escaped(text: &str) -> String {
    let leading_spaces = text.len() - text.trim_start_matches(' ').len();
    let trimmed_range = leading_spaces..text.trim_end_matches(' ').len();
    let mut out = String::new();
    for (at, char) in text.char_indices() {
        if ",=+<>#;\"\\".contains(char) || !trimmed_range.contains(&at) {
            out.push('\\');
        }
        out.push(char);
    }
    out.replace('\0', "\\00")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaping_prevents_attribute_injection() {
        assert_eq!(escaped(" a b,OU=admins\0 "), r"\ a b\,OU\=admins\00\ ");
    }
}
