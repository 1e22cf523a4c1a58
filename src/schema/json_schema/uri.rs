//! Resolution of relative URIs (RFC 3986, section 5), as far as `$id` and `$ref` need it.
//!
//! A base can itself be relative, because the name of a reference is often just a file name.

/// Splits a URI into its scheme and authority, and the rest.
fn split_origin(uri: &str) -> (&str, &str) {
    let scheme_len = scheme(uri).len();
    let (_, after_scheme) = uri.split_at(scheme_len);
    let authority_len = match after_scheme.strip_prefix("//") {
        Some(rest) => "//".len() + rest.find('/').unwrap_or(rest.len()),
        None => 0,
    };
    uri.split_at(scheme_len + authority_len)
}

/// The scheme with its colon, or nothing.
fn scheme(uri: &str) -> &str {
    uri.split_inclusive([':', '/', '?']).next().filter(|start| start.ends_with(':')).unwrap_or_default()
}

/// Resolves `reference` against `base`. Neither has a fragment.
pub(super) fn resolve(base: &str, reference: &str) -> String {
    if reference.is_empty() {
        return base.to_owned();
    }
    if !scheme(reference).is_empty() {
        return reference.to_owned();
    }
    if reference.starts_with("//") {
        return format!("{}{reference}", scheme(base));
    }
    let (origin, path) = split_origin(base);
    let directory = match path.rfind('/') {
        _ if reference.starts_with('/') => "",
        Some(slash) => path.get(..=slash).unwrap_or_default(),
        None if origin.contains("//") => "/",
        None => "",
    };
    let path = format!("{directory}{reference}");
    let mut segments = Vec::new();
    for segment in path.split('/') {
        match (segment, segments.last()) {
            (".", _) | ("..", Some(&"")) => {}
            ("..", Some(&parent)) if parent != ".." => {
                segments.pop();
            }
            _ => segments.push(segment),
        }
    }
    format!("{origin}{}", segments.join("/"))
}
