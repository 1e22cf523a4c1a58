//! The web UI's static files, embedded from `web-ui/`.

use bytes::Bytes;

use crate::http::responses::{HttpResponse, with_content_type};

macro_rules! embedded {
    ($path:literal) => {
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../web-ui/", $path))
    };
}

pub(in crate::http) const INDEX: File =
    File { content_type: "text/html; charset=utf-8", text: embedded!("index.html") };
pub(in crate::http) const STYLES: File =
    File { content_type: "text/css; charset=utf-8", text: embedded!("dist/app.css") };
pub(in crate::http) const SCRIPT: File =
    File { content_type: "text/javascript; charset=utf-8", text: embedded!("dist/app.js") };
pub(in crate::http) const ICON: File = File { content_type: "image/svg+xml", text: embedded!("src/icon.svg") };

pub(in crate::http) struct File {
    content_type: &'static str,
    text: &'static str,
}

impl File {
    pub(in crate::http) fn response(&self) -> HttpResponse {
        with_content_type(self.content_type, Bytes::from_static(self.text.as_bytes()))
    }
}
