//! The files of `page/`, as they are there.

use bytes::Bytes;

use super::super::answers::{Answer, of_type};

macro_rules! files {
    ($($path:literal),+ $(,)?) => {
        &[$(($path, include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/page", $path)))),+]
    };
}

const FILES: &[(&str, &str)] = files![
    "/index.html",
    "/src/app.js",
    "/src/format.js",
    "/src/html.js",
    "/src/icon.svg",
    "/src/live.js",
    "/src/parts.js",
    "/src/plots.js",
    "/src/route.js",
    "/src/streams/graph.js",
    "/src/streams/layout.js",
    "/src/streams/model.js",
    "/src/streams/tables.js",
    "/src/style.css",
    "/src/views/group.js",
    "/src/views/groups.js",
    "/src/views/records.js",
    "/src/views/server.js",
    "/src/views/topics.js",
    "/vendor/dagre.js",
    "/vendor/preact.js",
    "/vendor/uplot.css",
    "/vendor/uplot.js",
];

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
