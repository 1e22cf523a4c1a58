//! Requests to the coordinator of one group or one transactional id.

use super::error::{Subject, check};
use super::{Admin, AdminError, Node};
use crate::protocol::messages::FindCoordinatorRequest;
use crate::protocol::{Exchange, StrBytes, message};
use crate::types::ErrorCode;

/// The last version of `FindCoordinator` that asks for one key.
const FIND_ONE: i16 = 3;
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

/// The way to a coordinator. It is kept by whoever has the key, so that any [`Admin`] of the cluster can take it.
#[derive(Clone, Debug)]
pub(crate) struct Route {
    pub(super) key: StrBytes,
    key_type: i8,
    node: Option<Node>,
    /// Set when a request gets no answer: it may still arrive.
    pub(super) has_strays: bool,
}

impl Route {
    pub(crate) fn to_group(id: &str) -> Self {
        Self { key: id.into(), key_type: GROUP, node: None, has_strays: false }
    }

    pub(super) fn to_transaction(id: &str) -> Self {
        Self { key_type: TRANSACTION, ..Self::to_group(id) }
    }

    /// The broker that it leads to, if that is known.
    pub(crate) fn broker(&self) -> Option<i32> {
        self.node.as_ref().map(|node| node.id)
    }

    fn subject(&self, api: &'static str) -> Subject {
        if self.key_type == GROUP { Subject::Group(self.key.to_string()) } else { Subject::Request(api) }
    }
}

impl Admin {
    /// Asks until the answer is final or the time is over. `code_of` finds the error code in an answer.
    pub(crate) async fn ask_coordinator<R: Exchange + Clone>(
        &mut self,
        route: &mut Route,
        (request, at_most): (&R, i16),
        code_of: fn(&R::Answer) -> i16,
    ) -> Result<R::Answer, AdminError> {
        let mut tries = self.cluster.begin();
        loop {
            let asking = async {
                let node = self.follow(route).await?;
                let answer = self.cluster.ask(node, at_most, |_| request.clone()).await;
                route.has_strays |= answer.is_err();
                let answer = answer?;
                check(code_of(&answer), None, || route.subject(R::NAME)).map(|()| answer)
            };
            let error = match asking.await {
                Err(error) if error.is_retriable() => error,
                answered => return answered,
            };
            if error.code() != Some(ErrorCode::ConcurrentTransactions) {
                route.node = None;
                if error.code().is_some() {
                    self.cluster.doubt();
                }
            }
            tries.wait(Some(error)).await?;
        }
    }

    /// Returns when the cluster can have transactions. A new one cannot before it has the brokers for their replicas.
    pub(crate) async fn await_transactions(&mut self, id: &str) -> Result<(), AdminError> {
        let mut tries = self.cluster.begin();
        loop {
            match self.follow(&mut Route::to_transaction(id)).await {
                Err(error) if error.is_retriable() => tries.wait(Some(error)).await?,
                found => return found.map(drop),
            }
        }
    }

    async fn follow(&mut self, route: &mut Route) -> Result<i32, AdminError> {
        let node = if let Some(node) = route.node.take() {
            node
        } else {
            let request = message!(FindCoordinatorRequest { key: route.key.clone(), key_type: route.key_type });
            let found = self.cluster.ask_any(FIND_ONE, |_| request.clone()).await?;
            check(found.error_code, None, || route.subject(FindCoordinatorRequest::NAME))?;
            Node { id: found.node_id, host: found.host.to_string(), port: found.port, rack: None }
        };
        self.cluster.meet(node.clone());
        Ok(route.node.insert(node).id)
    }
}
