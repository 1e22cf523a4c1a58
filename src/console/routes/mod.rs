//! Request routing: finds a request's row in the [`table`], applies the row's access rule and runs its handler.
//!
//! A request without a row still passes the access checks of its path before it gets a 404 or 405. A client that is not
//! allowed in therefore learns nothing about the routes.

pub mod openapi;
pub mod route;
pub mod shared;
pub mod table;

use std::any::Any;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::{Method, Request, StatusCode};
use streamkeeper_http::access::Pages;
use streamkeeper_http::responses::{HttpError, HttpResponse, HttpResult, closing, text};

use super::HttpContext;
use super::call::{Arguments, Call, Handler};
use super::ui::{self, UiRule};
use crate::Disturbances;
use route::{Access, ControlRule, Route};
use table::ROUTES;

/// The routes of the test kit, whose access is [`Access::TestControl`] or [`Access::Action`].
pub trait TestControl: Any + Send + Sync {
    fn routes(&self) -> &'static [Route];

    /// If not, the routes are only described, and say so.
    fn is_enabled(&self) -> bool;

    /// Returns the handler that serves an operation of either table, in place of its `own` one.
    fn handler(&self, operation: &str, own: Handler) -> Handler;

    /// Checks a request for one of the routes, receives its body and runs its handler. An action has no `rule`.
    fn serve<'a>(
        &self,
        call: Call<'a>,
        body: Incoming,
        rule: Option<ControlRule>,
        handler: Handler,
    ) -> BoxFuture<'a, HttpResult>;

    fn disturbances(&self) -> Option<Arc<dyn Disturbances>>;
}

fn all(context: &HttpContext) -> impl Iterator<Item = &'static Route> + Clone {
    ROUTES.iter().chain(context.control.as_ref().map_or(&[][..], |control| control.routes()))
}

/// Whether a path is that of a health check.
pub(super) fn is_probe(path: &str) -> bool {
    ROUTES.iter().any(|route| route.access == Access::Open && route.matches_path(path))
}

/// Authenticates and handles a request. `has_certificate` is set if the client presented a valid certificate.
pub(super) async fn respond(request: Request<Incoming>, has_certificate: bool, context: &HttpContext) -> HttpResponse {
    let (head, body) = request.into_parts();
    let Target { access, operation, mut handler, arguments } = Target::of(&head, &all(context));
    if let Some(control) = &context.control {
        handler = handler.map(|own| control.handler(operation, own));
    }

    let admission = match access {
        Access::Open => Ok(()),
        Access::Backup => context.access.auth.check_backup(&head.headers, has_certificate),
        Access::Action => context.access.check(&head, has_certificate, Pages::SameOrigin),
        Access::Authenticated | Access::WebUi(_) | Access::TestControl(_) => {
            context.access.check(&head, has_certificate, Pages::None)
        }
    };
    if let Err(denial) = admission {
        return denial.into_response();
    }
    let arguments = match arguments {
        Ok(arguments) => arguments,
        Err(error) => return error.into_response(),
    };

    let is_read = head.method == Method::GET || head.method == Method::HEAD;
    let handler = match (handler, access) {
        (Some(handler), _) => handler,
        (None, Access::Open | Access::Authenticated | Access::WebUi(_)) if !is_read => {
            return text(StatusCode::METHOD_NOT_ALLOWED, "method not allowed; use GET\n");
        }
        (None, _) => not_found_handler(access),
    };

    let call = Call::new(context, head, arguments);
    match (access, &context.control) {
        (Access::WebUi(rule), _) => closing(into_response(ui::serve(call, rule, handler).await)),
        (Access::TestControl(rule), Some(control)) => {
            into_response(control.serve(call, body, Some(rule), handler).await)
        }
        (Access::Action, Some(control)) => closing(into_response(control.serve(call, body, None, handler).await)),
        _ => into_response(handler.run(&call).await),
    }
}

fn into_response(result: HttpResult) -> HttpResponse {
    result.unwrap_or_else(HttpError::into_response)
}

/// What the table says about a request.
struct Target {
    access: Access,
    /// The row's operation id, or empty.
    operation: &'static str,
    /// `None` if no row has the request's method and path.
    handler: Option<Handler>,
    arguments: Result<Arguments, HttpError>,
}

impl Target {
    fn of(head: &Parts, all: &(impl Iterator<Item = &'static Route> + Clone)) -> Self {
        let path = shared::without_prefix(head.uri.path());
        let routes = || all.clone().filter(|route| route.matches_path(&path));
        if let Some(route) = routes().find(|route| route.matches_method(&head.method)) {
            let arguments = route.arguments(&path, head.uri.query().unwrap_or_default());
            return Self {
                access: route.access,
                operation: route.operation_id,
                handler: Some(route.handler),
                arguments,
            };
        }

        let access = routes().next().map_or_else(|| access_to_unknown_path(&path), |route| route.access);
        Self { access, operation: "", handler: None, arguments: Ok(Arguments::default()) }
    }
}

fn access_to_unknown_path(path: &str) -> Access {
    if path.starts_with("/test/v1/topics/") || path.starts_with("/test/v1/subjects/") {
        Access::TestControl(ControlRule::Shared)
    } else if path == "/test" || path.starts_with("/test/") {
        Access::TestControl(ControlRule::Exclusive)
    } else if path.starts_with("/api/actions/") {
        Access::Action
    } else if path.starts_with("/api/") {
        Access::WebUi(UiRule::Groups)
    } else if path.starts_with("/backup/") {
        Access::Backup
    } else {
        Access::Authenticated
    }
}

fn not_found_handler(access: Access) -> Handler {
    Handler::Plain(match access {
        Access::Open | Access::Authenticated => |_| {
            let message = "not found; the routes are / (web UI), /metrics, /healthz, /readyz, /groups/GROUP/explain, \
                /groups/GROUP/wait and /topics/TOPIC/wait\n";
            Ok(text(StatusCode::NOT_FOUND, message))
        },
        Access::Backup => |_| Err(HttpError::not_found("no such backup route; use `streamkeeper backup`")),
        Access::WebUi(_) => |_| {
            let message = "not found; the routes under /api/ are groups, group, topics, topic, browse, record, \
                subjects, subject, schema, topic-subjects, server, settings, acls, users and features";
            Err(HttpError::not_found(message))
        },
        Access::TestControl(_) => |call| {
            let Parts { method, uri, .. } = &call.head;
            Err(HttpError::not_found(format!("unknown route {method} {}; see docs/test-control.md", uri.path())))
        },
        Access::Action => {
            |_| Err(HttpError::not_found("not found; the actions are produce, create-topic and reset-offsets"))
        }
    })
}
