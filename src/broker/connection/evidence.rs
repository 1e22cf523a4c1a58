//! Tells the coordinator what a connection shows about a group member ([`crate::connection_use`]).

use streamkeeper_node::{CloseNotice, Input};
use streamkeeper_protocol::ApiKey;
use streamkeeper_state::coordinator::{self, ConnectionEvent};

use super::Connection;
use super::host_watch::HostWatch;
use crate::authentication::ClientStream;

impl<S: ClientStream> Connection<S> {
    pub(super) fn report_close(&self) {
        let pending = self.in_flight.iter().map(|request| request.api);
        if let Some(closed) = self.context.used_for.closed(self.context.connection, self.context.client_hash, pending) {
            self.report(closed);
        }
    }

    pub(super) fn report(&self, event: ConnectionEvent) {
        let input = move || Input::Coordinator(coordinator::Input::Connection(event));
        drop(CloseNotice::new(self.context.handle(), &self.context.stop, input));
    }

    /// Notes that the connection carries a request of this API.
    pub(super) fn note_use(&mut self, api: ApiKey) {
        let had_member = self.context.used_for.has_member;
        self.context.used_for.add(api, self.context.shared.handle.now());
        if self.context.used_for.has_fetched {
            self.host_watch = None;
        } else if self.context.used_for.has_member && !had_member {
            self.host_watch = self.stream.socket().and_then(|socket| HostWatch::start(self.context.connection, socket));
        }
    }
}
