//! The files of `page/` that a browser asks for.

use bytes::Bytes;

use super::super::answers::{Answer, of_type};

macro_rules! files {
    ($($path:literal),+ $(,)?) => {
        &[$(($path, include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/page", $path)))),+]
    };
}

const FILES: &[(&str, &str)] = files!["/index.html", "/dist/app.css", "/dist/app.js", "/src/icon.svg"];

/// The file at a path.
pub(super) fn find(path: &str) -> Option<Answer> {
    let path = if path == "/" { "/index.html" } else { path };
    let (_, text) = FILES.iter().find(|(known, _)| *known == path)?;
    let kind = match path.rsplit_once('.')?.1 {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Some(of_type(kind, Bytes::from_static(text.as_bytes())))
}
