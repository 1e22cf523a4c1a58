//! Brings bad neighbors into a round. They stay until the broker is killed.
//!
//! No check here measures speed. The neighbors never release what they hold, and come back when they are disconnected.
//! A broker that lets them block others therefore runs into the 30 s timeout that every request of the test has.

use std::io;
use std::path::Path;
use std::time::Duration;

use streamkeeper_client::Client;
use streamkeeper_storage::disk::DescriptorBudget;
use tokio::time::{Instant, sleep};

use super::clients::{WorkerError, fill_backlog, visit};
use super::host::BrokerProcess;
use super::neighbors::{Neighbor, Neighborhood, Neighbors};
use super::runner::{FATAL_ERROR_TIMEOUT, Runner};
use super::violation::{Violation, ViolationKind};
use super::workload::{connect, wait_or_fail};
use super::{RoundFailure, TortureError};

/// The period is short, because a round lasts only a fraction of a second.
const NEIGHBORHOOD: Neighborhood =
    Neighborhood { topic: "backlog", backlog_partitions: 2, partitions: 4, period: Duration::from_millis(500) };
/// Enough to fill the pools of a small memory budget.
const NEIGHBOR_COUNT: usize = 16;
/// Lets the neighbors' requests reach the broker first. If that takes longer, the check is only easier to pass.
const HEAD_START: Duration = Duration::from_millis(20);
/// How long another broker may return retriable errors for the new topic.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

impl Runner {
    /// Starts a random mix of neighbors, and checks that the broker serves a healthy client among them.
    pub(super) async fn add_neighbors(&mut self, server: &mut BrokerProcess) -> Result<(), RoundFailure> {
        let kinds: Vec<Neighbor> = Neighbor::ALL.iter().copied().filter(|_| self.rng.one_in(3)).collect();
        let kinds = if kinds.is_empty() { Neighbor::ALL } else { &kinds };
        self.serve(server, "the backlog", async |broker| fill_backlog(broker, NEIGHBORHOOD).await).await?;

        let address = server.address.parse().map_err(io::Error::other);
        let address = address.map_err(TortureError::io("connect to", Path::new(&server.address)))?;
        // The broker has this process's open file limit. If the neighbors held all its connections, any client would wait.
        let count = NEIGHBOR_COUNT.min(DescriptorBudget::of_process().kafka_connections(true) / 2);
        let started = Neighbors::start(address, NEIGHBORHOOD, kinds, count, &mut self.rng).await;
        let refused = |error: io::Error| Violation::new(ViolationKind::End, "a bad neighbor", error.to_string());
        server.neighbors = Some(started.map_err(refused)?);
        sleep(HEAD_START).await;

        let place = format!("a healthy client among {kinds:?}");
        Ok(self.serve(server, &place, async |broker| visit(broker, NEIGHBORHOOD).await).await?)
    }

    /// Runs `requests` on a new connection. A failure is a violation at `place`.
    async fn serve(
        &self,
        server: &mut BrokerProcess,
        place: &str,
        requests: impl AsyncFn(&mut Client) -> Result<(), WorkerError>,
    ) -> Result<(), Violation> {
        let deadline = Instant::now() + if self.host.command.is_own() { Duration::ZERO } else { RETRY_TIMEOUT };
        let attempts = async {
            let mut broker = connect(&server.address).await?;
            while let Err(error) = requests(&mut broker).await {
                wait_or_fail(error, place, deadline).await?;
            }
            Ok::<(), Violation>(())
        };
        let Err(violation) = attempts.await else { return Ok(()) };
        let Some(status) = server.wait_for_exit(FATAL_ERROR_TIMEOUT).await else {
            let kind =
                if violation.kind == ViolationKind::End { ViolationKind::InvalidResponse } else { violation.kind };
            return Err(Violation::new(kind, place, violation.detail));
        };
        Err(self.host.exit_violation(place, status))
    }
}
