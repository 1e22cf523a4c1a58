//! The web UI's static files, embedded from `web-ui/`.

use bytes::Bytes;

use crate::http::responses::{HttpResponse, with_content_type};

macro_rules! embedded {
    ($path:literal) => {
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/web-ui/", $path))
    };
}

/// Returns the static file at `path`, if there is one.
pub(super) fn find(path: &str) -> Option<HttpResponse> {
    let (content_type, text) = match path {
        "/" | "/index.html" => ("text/html; charset=utf-8", embedded!("index.html")),
        "/dist/app.css" => ("text/css; charset=utf-8", embedded!("dist/app.css")),
        "/dist/app.js" => ("text/javascript; charset=utf-8", embedded!("dist/app.js")),
        "/src/icon.svg" => ("image/svg+xml", embedded!("src/icon.svg")),
        _ => return None,
    };
    Some(with_content_type(content_type, Bytes::from_static(text.as_bytes())))
}
