//! The brokers, how to reach them, and who coordinates which group.
//!
//! Each broker has one connection, which is kept. What is known of the cluster is remembered until a broker contradicts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use tokio::time::Instant;

use super::connect::{Link, Tries};
use super::error::{Subject, check};
use super::{AdminError, AdminOptions, ByGroup, Node};
use crate::client::{ClientError, Security};
use crate::protocol::messages::find_coordinator_response::Coordinator;
use crate::protocol::messages::{FindCoordinatorRequest, MetadataRequest, MetadataResponse};
use crate::protocol::{Exchange, StrBytes, message};
use crate::types::ErrorCode;

/// The first version of `FindCoordinator` that looks for several groups at once (KIP-699).
const FIND_SEVERAL_FROM: i16 = 4;
/// How many brokers are asked at the same time.
const BROKERS_AT_ONCE: usize = 16;
/// How many groups a request asks for at most, so that no answer grows without bound.
const GROUPS_AT_ONCE: usize = 10_000;

/// What is known of the cluster.
#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) options: AdminOptions,
    security: Security,
    bootstrap: Vec<String>,
    nodes: BTreeMap<i32, Node>,
    controller: i32,
    links: BTreeMap<i32, Link>,
    coordinators: BTreeMap<String, i32>,
    /// The broker to turn to last where any will do.
    last_failed: Option<i32>,
    /// The one that was turned to last time.
    last_chosen: Option<i32>,
    /// When the call that goes on must be over.
    until: Instant,
}

/// In which versions requests about groups are sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Versions {
    /// The newest to use, whatever both sides know.
    pub(super) at_most: i16,
    /// The first that asks for several groups at once.
    pub(super) several_from: i16,
}

impl Versions {
    /// Every version asks for several groups.
    pub(super) const SEVERAL: Self = Self { at_most: i16::MAX, several_from: 0 };
    /// Every request is about one group.
    pub(super) const ONE: Self = Self { at_most: i16::MAX, several_from: i16::MAX };
}

impl Cluster {
    pub(super) fn new(bootstrap: Vec<String>, options: AdminOptions, security: Security) -> Self {
        let until = Tries::new(&options).until();
        Self {
            options,
            security,
            until,
            bootstrap,
            nodes: BTreeMap::new(),
            controller: -1,
            last_failed: None,
            last_chosen: None,
            links: BTreeMap::new(),
            coordinators: BTreeMap::new(),
        }
    }

    /// The same brokers, without a connection.
    pub(super) fn twin(&self) -> Self {
        Self {
            nodes: self.nodes.clone(),
            ..Self::new(self.bootstrap.clone(), self.options.clone(), self.security.clone())
        }
    }

    /// Has another broker asked next where any will do: one that is cut off from its controller goes on telling what it knew.
    pub(super) fn doubt(&mut self) {
        self.last_failed = self.last_chosen;
    }

    /// Begins a call: from now on its time counts.
    pub(super) fn begin(&mut self) -> Tries {
        let tries = Tries::new(&self.options);
        self.until = tries.until();
        tries
    }

    /// How long one request may take now.
    fn patience(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now()).min(self.options.request_timeout)
    }

    /// All brokers, as last heard.
    pub(super) fn nodes(&self) -> &BTreeMap<i32, Node> {
        &self.nodes
    }

    /// The broker that changes topics; any broker where none is named.
    pub(super) fn controller(&self) -> Option<i32> {
        let named = self.nodes.contains_key(&self.controller).then_some(self.controller);
        named.or_else(|| self.nodes.keys().next().copied())
    }

    /// Asks for brokers and topics, and remembers the brokers.
    pub(super) async fn metadata(&mut self, request: MetadataRequest) -> Result<MetadataResponse, AdminError> {
        let answer = self.ask_any(i16::MAX, |_| request.clone()).await?;
        if answer.error_code == ErrorCode::RebootstrapRequired.code() {
            // These brokers have left their cluster; the addresses given at first lead to it.
            self.nodes.clear();
            self.links.clear();
            self.coordinators.clear();
        }
        check(answer.error_code, None, || Subject::Request("Metadata"))?;
        let node = |broker: &crate::protocol::messages::metadata_response::MetadataResponseBroker| Node {
            id: broker.node_id,
            host: broker.host.to_string(),
            port: broker.port,
            rack: broker.rack.as_ref().map(ToString::to_string),
        };
        let nodes: BTreeMap<i32, Node> = answer.brokers.iter().map(|broker| (broker.node_id, node(broker))).collect();
        self.links.retain(|id, _| self.nodes.get(id).map(Node::address) == nodes.get(id).map(Node::address));
        self.nodes = nodes;
        self.controller = answer.controller_id;
        Ok(answer)
    }

    /// Asks for the brokers only.
    pub(super) async fn refresh(&mut self) -> Result<(), AdminError> {
        self.metadata(message!(MetadataRequest { topics: Some(Vec::new()) })).await.map(|_| ())
    }

    /// Sends a request to a broker, in the newest version both know.
    pub(super) async fn ask<R: Exchange>(
        &mut self,
        node_id: i32,
        at_most: i16,
        build: impl FnOnce(i16) -> R,
    ) -> Result<R::Answer, AdminError> {
        let patience = self.patience();
        // Taken out, so that it goes with a call that is given up halfway.
        let mut link = match self.links.remove(&node_id) {
            Some(link) => link,
            None => self.open(node_id).await?,
        };
        let answer = match link.version::<R>(at_most) {
            Ok(version) => link.ask(&build(version), version, patience).await,
            Err(error) => Err(error),
        };
        if matches!(answer, Err(AdminError::Connection { .. })) {
            self.last_failed = Some(node_id);
        } else {
            self.links.insert(node_id, link);
        }
        answer
    }

    /// Asks several brokers at once; a broker that gets several requests gets them one after the other.
    ///
    /// `build` makes the requests, each with what it is about, in the version that the broker will be asked in. Returned are
    /// all answers with that, or why a broker cannot be asked this.
    pub(super) async fn ask_all<R: Exchange, K>(
        &mut self,
        about: BTreeMap<i32, K>,
        at_most: i16,
        build: impl Fn(K, i16) -> Result<Vec<(K, R)>, AdminError>,
    ) -> Result<Vec<(i32, K, Result<R::Answer, AdminError>)>, AdminError> {
        let with_links: Vec<_> = about.into_iter().map(|(id, about)| (id, about, self.links.remove(&id))).collect();
        let (this, build) = (&*self, &build);
        let asking = with_links.into_iter().map(|(id, about, link)| async move {
            let opened = match link {
                Some(link) => Ok(link),
                None => this.open(id).await,
            };
            match opened {
                Ok(link) => (id, this.ask_over(link, about, at_most, build).await),
                Err(error) => (id, (None, Ok(vec![(about, Err(error))]))),
            }
        });
        let asked: Vec<_> = futures_util::stream::iter(asking).buffered(BROKERS_AT_ONCE).collect().await;
        let mut answers = Vec::new();
        let mut refused = None;
        for (id, (link, answered)) in asked {
            match link {
                Some(link) => drop(self.links.insert(id, link)),
                None => self.last_failed = Some(id),
            }
            match answered {
                Ok(answered) => answers.extend(answered.into_iter().map(|(about, answer)| (id, about, answer))),
                Err(error) => refused = Some(error),
            }
        }
        refused.map_or(Ok(answers), Err)
    }

    /// Sends the requests to one broker. Gives the connection back if it is still good.
    async fn ask_over<R: Exchange, K>(
        &self,
        mut link: Link,
        about: K,
        at_most: i16,
        build: &impl Fn(K, i16) -> Result<Vec<(K, R)>, AdminError>,
    ) -> (Option<Link>, Result<Vec<(K, Result<R::Answer, AdminError>)>, AdminError>) {
        let requests = link.version::<R>(at_most).and_then(|version| Ok((version, build(about, version)?)));
        let (version, requests) = match requests {
            Ok(requests) => requests,
            Err(error) => return (Some(link), Err(error)),
        };
        let mut answers = Vec::new();
        let mut broken = None;
        for (about, request) in requests {
            let answer = match &broken {
                None => link.ask(&request, version, self.patience()).await,
                Some(error) => Err(AdminError::clone(error)),
            };
            broken = answer.as_ref().err().cloned();
            answers.push((about, answer));
        }
        (broken.is_none().then_some(link), Ok(answers))
    }

    async fn open(&self, node_id: i32) -> Result<Link, AdminError> {
        let address = self.nodes.get(&node_id).map(Node::address).ok_or_else(|| gone(node_id))?;
        Link::open(&address, &self.options, &self.security, self.patience()).await
    }

    /// Sends a request to the first broker that answers: one that is connected, any other, or one of the addresses that
    /// were given at first.
    pub(super) async fn ask_any<R: Exchange>(
        &mut self,
        at_most: i16,
        build: impl Fn(i16) -> R,
    ) -> Result<R::Answer, AdminError> {
        let mut last = AdminError::NoAddress;
        let others = self.nodes.keys().filter(|id| !self.links.contains_key(id));
        let mut ids: Vec<i32> = self.links.keys().chain(others).copied().collect();
        ids.sort_by_key(|id| Some(*id) == self.last_failed);
        for id in ids {
            self.last_chosen = Some(id);
            match self.ask(id, at_most, &build).await {
                Err(error @ AdminError::Connection { .. }) if !self.patience().is_zero() => last = error,
                answered => return answered,
            }
        }
        for address in &self.bootstrap {
            let answered = match Link::open(address, &self.options, &self.security, self.patience()).await {
                Ok(mut link) => match link.version::<R>(at_most) {
                    Ok(version) => link.ask(&build(version), version, self.patience()).await,
                    Err(error) => Err(error),
                },
                Err(error) => Err(error),
            };
            match answered {
                Err(error @ AdminError::Connection { .. }) if !self.patience().is_zero() => last = error,
                answered => return answered,
            }
        }
        Err(last)
    }

    /// Asks the coordinators of groups, again and again until each group has a result or the time is over.
    ///
    /// `build` makes the request about some of the groups in a version; `read` takes the answer about them apart.
    pub(super) async fn ask_coordinators<R: Exchange, T>(
        &mut self,
        group_ids: &[&str],
        versions: Versions,
        build: impl Fn(&[StrBytes], i16) -> R,
        read: impl Fn(&R::Answer, &Node, &[String]) -> ByGroup<T>,
    ) -> Result<ByGroup<T>, AdminError> {
        let mut waiting: BTreeSet<String> = group_ids.iter().map(|id| (*id).to_owned()).collect();
        let mut done = ByGroup::new();
        let mut tries = self.begin();
        while !waiting.is_empty() {
            let mut last = self.find_coordinators(&waiting, &mut done).await?;
            waiting.retain(|id| !done.contains_key(id));
            let requests = |ids: Vec<String>, version| {
                let len = if version < versions.several_from { 1 } else { GROUPS_AT_ONCE };
                let request = |ids: &[String]| {
                    let names: Vec<StrBytes> = ids.iter().map(|id| id.as_str().into()).collect();
                    (ids.to_vec(), build(&names, version))
                };
                Ok(ids.chunks(len).map(request).collect())
            };
            let by_node = self.by_coordinator(&waiting);
            for (node_id, ids, answer) in self.ask_all(by_node, versions.at_most, requests).await? {
                let node = self.nodes.get(&node_id).ok_or_else(|| gone(node_id));
                let results = match answer.and_then(|answer| Ok(read(&answer, node?, &ids))) {
                    Ok(results) => with_all(&ids, results),
                    Err(error) if error.is_retriable() => {
                        for id in &ids {
                            self.coordinators.remove(id);
                        }
                        last = Some(error);
                        continue;
                    }
                    Err(error) => return Err(error),
                };
                for (id, result) in results {
                    match result {
                        Err(error) if error.is_retriable() => {
                            self.coordinators.remove(&id);
                            last = Some(error);
                        }
                        result => drop(waiting.remove(&id).then(|| done.insert(id, result))),
                    }
                }
            }
            if waiting.is_empty() {
                break;
            }
            if let Err(over) = tries.wait(last).await {
                done.extend(waiting.into_iter().map(|id| (id, Err(over.clone()))));
                break;
            }
        }
        Ok(done)
    }

    fn by_coordinator(&self, group_ids: &BTreeSet<String>) -> BTreeMap<i32, Vec<String>> {
        let mut by_node: BTreeMap<i32, Vec<String>> = BTreeMap::new();
        for id in group_ids {
            if let Some(node_id) = self.coordinators.get(id) {
                by_node.entry(*node_id).or_default().push(id.clone());
            }
        }
        by_node
    }

    /// Finds the coordinators that are not known. Groups that never will have one get their error in `done`; what may be
    /// tried again is returned.
    async fn find_coordinators<T>(
        &mut self,
        group_ids: &BTreeSet<String>,
        done: &mut ByGroup<T>,
    ) -> Result<Option<AdminError>, AdminError> {
        let unknown = group_ids.iter().filter(|id| !self.coordinators.contains_key(*id));
        let mut unknown: BTreeSet<&str> = unknown.map(String::as_str).collect();
        let mut last = None;
        while !unknown.is_empty() {
            // Whether several can be asked for is known only to the broker that will be asked.
            let found = self.ask_any(i16::MAX, |version| find(&unknown, version)).await;
            let coordinators = match found {
                Ok(answer) if !answer.coordinators.is_empty() => answer.coordinators,
                Ok(answer) => vec![message!(Coordinator {
                    key: unknown.first().map(|id| (*id).into()).unwrap_or_default(),
                    node_id: answer.node_id,
                    host: answer.host,
                    port: answer.port,
                    error_code: answer.error_code,
                    error_message: answer.error_message,
                })],
                Err(error) if error.is_retriable() => return Ok(Some(error)),
                Err(error) => return Err(error),
            };
            let before = unknown.len();
            for coordinator in coordinators {
                if !unknown.remove(&*coordinator.key) {
                    continue;
                }
                match self.remember(&coordinator) {
                    Ok(()) => {}
                    Err(error) if error.is_retriable() => last = Some(error),
                    Err(error) => drop(done.insert(coordinator.key.to_string(), Err(error))),
                }
            }
            if unknown.len() == before {
                break;
            }
        }
        Ok(last)
    }

    fn remember(&mut self, found: &Coordinator) -> Result<(), AdminError> {
        let group_id = found.key.to_string();
        check(found.error_code, found.error_message.as_deref(), || Subject::Group(group_id.clone()))?;
        self.meet(Node { id: found.node_id, host: found.host.to_string(), port: found.port, rack: None });
        self.coordinators.insert(group_id, found.node_id);
        Ok(())
    }

    /// Notes where a broker is.
    pub(super) fn meet(&mut self, node: Node) {
        if self.nodes.get(&node.id).is_none_or(|known| (&known.host, known.port) != (&node.host, node.port)) {
            self.links.remove(&node.id);
            self.nodes.insert(node.id, node);
        }
    }
}

/// The error for a broker that was named, but is not in the cluster (any more).
fn gone(node_id: i32) -> AdminError {
    let error = std::io::Error::new(std::io::ErrorKind::NotFound, "it is not in the cluster");
    AdminError::Connection { address: format!("of id {node_id}"), error: Arc::new(ClientError::Io(error)) }
}

/// The results with an error for each group that has none, so that nobody waits for it.
fn with_all<T>(group_ids: &[String], mut results: ByGroup<T>) -> ByGroup<T> {
    for id in group_ids {
        let missing = || Err(AdminError::NotAnswered(Subject::Group(id.clone())));
        results.entry(id.clone()).or_insert_with(missing);
    }
    results
}

fn find(group_ids: &BTreeSet<&str>, version: i16) -> FindCoordinatorRequest {
    let mut keys = group_ids.iter().map(|id| (*id).into());
    if version < FIND_SEVERAL_FROM {
        return message!(FindCoordinatorRequest { key: keys.next().unwrap_or_default() });
    }
    message!(FindCoordinatorRequest { coordinator_keys: keys.collect() })
}
