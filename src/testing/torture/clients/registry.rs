//! The schema registry requests of the crash test. Unlike the tools' client, this one never repeats a write.

use std::time::Duration;

use bytes::Bytes;
use hyper::header::CONTENT_TYPE;
use hyper::{Method, Request, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::Value;
use streamkeeper_base::types::ErrorCode;
use streamkeeper_batch::schema::{MEDIA_TYPE, RESPONSE_BYTES_MAX};
use streamkeeper_client::http::Connection;

use super::WorkerError;
use crate::torture::{Violation, ViolationKind};

const TIMEOUT: Duration = Duration::from_secs(30);

pub(in crate::torture) struct Registry(Connection);

impl Registry {
    pub(in crate::torture) fn new(address: &str) -> Self {
        Self(Connection::new(address.to_owned(), None, RESPONSE_BYTES_MAX))
    }

    /// Whether the registry serves requests.
    pub(in crate::torture) async fn is_ready(&mut self) -> bool {
        matches!(self.get::<Vec<String>>("/subjects").await, Ok(Some(_)))
    }

    /// Returns `None` if the resource does not exist.
    pub(super) async fn get<T: DeserializeOwned>(&mut self, path: &str) -> Result<Option<T>, WorkerError> {
        self.call(&Method::GET, path, None).await
    }

    /// Sends a request that refers only to acknowledged writes, so a 404 response means that a write was lost.
    pub(super) async fn send<T: DeserializeOwned>(
        &mut self,
        method: &Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, WorkerError> {
        let response = self.call(method, path, body).await?;
        response.ok_or_else(|| Violation::new(ViolationKind::Lost, format!("{method} {path}"), "not found").into())
    }

    async fn call<T: DeserializeOwned>(
        &mut self,
        method: &Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Option<T>, WorkerError> {
        let invalid = |detail: String| {
            WorkerError::from(Violation::new(ViolationKind::InvalidResponse, format!("{method} {path}"), detail))
        };
        let request = Request::builder().method(method).uri(path).header(CONTENT_TYPE, MEDIA_TYPE);
        let request = request.body(body.map_or_else(Bytes::new, |body| body.to_string().into()));
        let request = request.map_err(|error| invalid(error.to_string()))?;
        let exchange = async {
            if method == Method::GET { self.0.request(request).await } else { self.0.request_once(request).await }
        };
        let outcome = tokio::time::timeout(TIMEOUT, exchange).await;
        let Ok(response) = outcome else { return Err(invalid(format!("no response within {TIMEOUT:?}"))) };
        match response {
            Err(_) => Err(WorkerError::Disconnected),
            Ok((StatusCode::NOT_FOUND, _)) => Ok(None),
            Ok((status, _)) if status.is_server_error() => Err(WorkerError::Retriable(ErrorCode::UnknownServerError)),
            Ok((status, body)) => match serde_json::from_slice(&body) {
                Ok(response) if status.is_success() => Ok(Some(response)),
                _ => Err(invalid(format!("{status}: {}", String::from_utf8_lossy(&body)))),
            },
        }
    }
}
