//! All clients together: they compare what a server has with what was acknowledged, and work until it goes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::clients::{self, ClientKind, Halt, Role, Worker};
use super::dice::Dice;
use super::fault::{Fault, FaultKind};
use crate::client::Client;
use crate::runtime::Clock;
use crate::types::ErrorCode;

/// How long a client waits before it asks again for what was refused.
const PAUSE: Duration = Duration::from_millis(5);

/// All clients, with what they remember.
pub struct Crew {
    members: Vec<Member>,
    is_prepared: bool,
}

struct Member {
    kind: Role,
    worker: Box<dyn Worker>,
    /// How often it was answered.
    answered: u64,
    refused: u64,
    /// It was refused, and has to compare before it works on.
    is_in_doubt: bool,
}

/// What the clients at work and whoever ends the server tell each other.
pub struct Shift {
    progress: watch::Sender<Progress>,
    orders: watch::Sender<Orders>,
}

#[derive(Clone, Copy, Default)]
struct Progress {
    answered: u64,
    is_over: bool,
    /// How many answers there had been when the first client ended.
    first_end: Option<u64>,
}

#[derive(Clone, Copy)]
struct Orders {
    go_on: bool,
    refusals: Refusals,
}

/// What it means if the server says that it cannot do something now.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Refusals {
    /// It must not.
    Faults,
    /// It stops, or has no room. If it fails, what it has refused may still be there after the next start: the client
    /// leaves it at that, so that no more than one thing is in doubt.
    LeaveIt,
    /// It will soon be able to.
    AskAgain,
}

impl Default for Shift {
    fn default() -> Self {
        Self::new()
    }
}

impl Shift {
    /// Everybody is to work, and all requests are to be answered well.
    #[must_use]
    pub fn new() -> Self {
        Self::with(Refusals::Faults)
    }

    /// Everybody is to work, and to ask again for what is refused.
    #[must_use]
    pub fn patient() -> Self {
        Self::with(Refusals::AskAgain)
    }

    fn with(refusals: Refusals) -> Self {
        let orders = Orders { go_on: true, refusals };
        Self { progress: watch::Sender::default(), orders: watch::Sender::new(orders) }
    }

    /// From now on the server may say that it cannot do something now, since it stops or has no room. Who hears that ends.
    pub fn allow_refusals(&self) {
        self.orders.send_if_modified(|orders| {
            let is_new = orders.refusals == Refusals::Faults;
            if is_new {
                orders.refusals = Refusals::LeaveIt;
            }
            is_new
        });
    }

    /// Everybody ends with the answer to what was asked last.
    pub fn stop(&self) {
        self.orders.send_modify(|orders| orders.go_on = false);
    }

    /// Waits for so many answers. Returns whether they came: not if everybody has ended before.
    pub async fn answered(&self, count: u64) -> bool {
        self.wait(|progress| progress.answered >= count).await
    }

    /// Waits until everybody has ended.
    pub async fn over(&self) {
        self.wait(|_| false).await;
    }

    /// Waits until one client has ended, and the others have had so many more answers or have ended too.
    pub(super) async fn answered_after_an_end(&self, count: u64) {
        self.wait(|progress| progress.first_end.is_some_and(|end| progress.answered >= end + count)).await;
    }

    async fn wait(&self, is_enough: impl Fn(&Progress) -> bool) -> bool {
        let mut progress = self.progress.subscribe();
        let reached = progress.wait_for(|progress| progress.is_over || is_enough(progress)).await;
        reached.is_ok_and(|progress| is_enough(&progress))
    }

    fn orders(&self) -> Orders {
        *self.orders.borrow()
    }
}

impl Crew {
    /// New clients of these kinds.
    #[must_use]
    pub fn new(kinds: &[ClientKind], dice: &mut Dice) -> Self {
        Self::of(&Role::of(kinds), dice)
    }

    /// New clients of every kind, members of consumer, classic and share groups among them.
    #[must_use]
    pub fn of_all(dice: &mut Dice) -> Self {
        Self::of(&Role::all().collect::<Vec<_>>(), dice)
    }

    pub(super) fn of(kinds: &[Role], dice: &mut Dice) -> Self {
        let (began, mut members) = (Clock::system().now(), Vec::new());
        for kind in kinds {
            let workers = kind.workers(began, dice).into_iter();
            members.extend(workers.map(|worker| Member {
                kind: *kind,
                worker,
                answered: 0,
                refused: 0,
                is_in_doubt: false,
            }));
        }
        Self { members, is_prepared: false }
    }

    /// How many requests were answered, by kind of client: a crew that did nothing proves nothing.
    #[must_use]
    pub fn answered(&self) -> BTreeMap<&'static str, u64> {
        let mut answered = BTreeMap::new();
        for member in &self.members {
            *answered.entry(member.kind.name()).or_default() += member.answered;
        }
        answered
    }

    /// How many requests were refused for now.
    #[must_use]
    pub fn refused(&self) -> u64 {
        self.members.iter().map(|member| member.refused).sum()
    }

    /// Everybody compares. A server that has just started may refuse for as long as `patience`.
    ///
    /// # Errors
    /// What is not as it was acknowledged, one fault for each client that has found any.
    pub async fn check(&mut self, address: &str, patience: Duration) -> Result<(), Vec<Fault>> {
        let deadline = Instant::now() + patience;
        if !self.is_prepared {
            prepare(address, deadline).await.map_err(|fault| vec![fault])?;
            self.is_prepared = true;
        }
        let checks = self.members.iter_mut().map(|member| member.check(address, deadline));
        fail_if_any(join_all(checks).await)
    }

    /// Everybody works until the server goes, or until the shift ends.
    ///
    /// # Errors
    /// Answers that the server must not give, one fault for each client that has got any.
    pub async fn work(&mut self, address: &str, shift: &Shift) -> Result<(), Vec<Fault>> {
        let work = self.members.iter_mut().map(|member| async move {
            let fault = member.work(address, shift).await;
            shift.progress.send_modify(|progress| progress.first_end = progress.first_end.or(Some(progress.answered)));
            fault
        });
        let faults = join_all(work).await;
        shift.progress.send_modify(|progress| progress.is_over = true);
        fail_if_any(faults)
    }
}

fn fail_if_any(faults: Vec<Option<Fault>>) -> Result<(), Vec<Fault>> {
    let faults: Vec<Fault> = faults.into_iter().flatten().collect();
    if faults.is_empty() { Ok(()) } else { Err(faults) }
}

async fn prepare(address: &str, deadline: Instant) -> Result<(), Fault> {
    let mut broker = connect(address).await?;
    loop {
        match clients::prepare(&mut broker).await {
            Ok(()) => return Ok(()),
            Err(halt) => wait_or_fail(halt, "the topics", deadline).await?,
        }
    }
}

async fn connect(address: &str) -> Result<Client, Fault> {
    Client::connect(address).await.map_err(|error| Fault::new(FaultKind::End, address, error.to_string()))
}

/// What stops a client that only compares is a fault, but for a refusal while there is time.
async fn wait_or_fail(halt: Halt, who: &str, deadline: Instant) -> Result<(), Fault> {
    match halt {
        Halt::Refused(_) if Instant::now() < deadline => {
            sleep(PAUSE).await;
            Ok(())
        }
        Halt::Refused(code) => Err(refusal(who, code)),
        Halt::Gone => Err(Fault::new(FaultKind::End, who, "it was only being compared")),
        Halt::Broken(fault) => Err(fault),
    }
}

fn refusal(who: &str, code: ErrorCode) -> Fault {
    Fault::new(FaultKind::Refused, who, code.name())
}

impl Member {
    async fn check(&mut self, address: &str, deadline: Instant) -> Option<Fault> {
        let mut broker = match connect(address).await {
            Ok(broker) => broker,
            Err(fault) => return Some(fault),
        };
        while let Err(halt) = self.worker.check(&mut broker).await {
            self.is_in_doubt = true;
            let is_topic_gone = matches!(halt, Halt::Refused(ErrorCode::UnknownTopicOrPartition));
            match wait_or_fail(halt, self.kind.name(), deadline).await {
                Ok(()) => {}
                Err(fault) if is_topic_gone => {
                    let fault = Fault::new(FaultKind::Lost, fault.place, "the server does not know the topic any more");
                    return Some(Fault { changes: self.answered, ..fault });
                }
                Err(fault) => return Some(fault),
            }
        }
        self.is_in_doubt = false;
        None
    }

    async fn work(&mut self, address: &str, shift: &Shift) -> Option<Fault> {
        let Ok(mut broker) = Client::connect(address).await else { return None };
        while shift.orders().go_on {
            let outcome = if self.is_in_doubt {
                self.worker.check(&mut broker).await.map(|()| self.is_in_doubt = false)
            } else {
                self.worker.step(&mut broker).await.map(|()| {
                    self.answered += 1;
                    shift.progress.send_modify(|progress| progress.answered += 1);
                })
            };
            match outcome {
                Ok(()) => {}
                Err(Halt::Gone) => return None,
                Err(Halt::Broken(fault)) => return Some(fault),
                Err(Halt::Refused(code)) => {
                    self.refused += 1;
                    self.is_in_doubt = true;
                    match shift.orders().refusals {
                        Refusals::Faults => return Some(refusal(self.kind.name(), code)),
                        Refusals::LeaveIt => return None,
                        Refusals::AskAgain => sleep(PAUSE).await,
                    }
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::BoxFuture;

    use super::*;

    struct Refused {
        has_stepped: bool,
    }

    impl Worker for Refused {
        fn step<'a>(&'a mut self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), Halt>> {
            assert!(!std::mem::replace(&mut self.has_stepped, true), "it works on with a step half done");
            self.check(broker)
        }

        fn check<'a>(&'a mut self, _: &'a mut Client) -> BoxFuture<'a, Result<(), Halt>> {
            Box::pin(async { Err(Halt::Refused(ErrorCode::KafkaStorageError)) })
        }
    }

    #[tokio::test]
    async fn a_doubt_lasts_into_the_next_shift() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let mut member = Crew::of_all(&mut Dice::new(1)).members.remove(0);
        member.worker = Box::new(Refused { has_stepped: false });
        for _ in 0..2 {
            member.work(&address, &Shift::new()).await;
        }
        assert_eq!(member.refused, 2);
    }
}
