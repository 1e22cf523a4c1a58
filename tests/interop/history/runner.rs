//! One run: starts the servers and the workers, injects rounds of faults, and reads the topics at the end.

use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use streamkeeper::NewTopic;
use streamkeeper::client::admin::{Admin, AdminOptions, all};
use streamkeeper::torture::WorkloadRng;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::event::{Event, PARTITIONS, Topic};
use super::options::{Fault, Options, STREAMS};
use super::proxy::Proxy;
use super::recorder::Recorder;
use super::servers::Servers;
use super::workload::{WorkerFault, Workload};

/// How long the workers may take to start or to recover from a round of faults, and how long a final read may take.
const TIMEOUT: Duration = Duration::from_mins(5);
/// The share of responses that are lost during a round, and during a `lose-responses` fault.
const LOSS_PERCENT: u64 = 1;
const BURST_LOSS_PERCENT: u64 = 15;

struct Runner<'a> {
    options: &'a Options,
    servers: Servers,
    proxy: Proxy,
    workload: Arc<Workload>,
    workers: Vec<(JoinHandle<()>, mpsc::Sender<WorkerFault>)>,
    rng: WorkloadRng,
}

/// Runs the workload and writes its history. The logs and the broker's data go to `dir`.
pub async fn run(options: &Options, dir: &Path, history: &Path) {
    let recorder = Recorder::create(history);
    recorder.record(&Event::Run { seed: options.seed, workers: options.workers.clone() });
    let result = async { Runner::start(options, dir, &recorder).await?.run().await };
    if let Err(reason) = result.await {
        recorder.record(&Event::Stalled { reason });
    }
}

impl<'a> Runner<'a> {
    async fn start(options: &'a Options, dir: &Path, recorder: &Recorder) -> Result<Self, String> {
        // The names do not depend on the seed, so that a run can be repeated against a broker that keeps running.
        let name = format!("history-{:016x}", RandomState::new().hash_one(0));
        let prefix = format!("{name}-");
        let mut rng = WorkloadRng::new(options.seed);
        let servers = Servers::start(options, &name, dir).await?;
        let proxy = Proxy::new(recorder.clone(), prefix.clone(), rng.split());
        let addresses: Vec<&str> = servers.bootstrap.split(',').collect();
        let proxied: Vec<_> =
            addresses.iter().map(|address| format!("127.0.0.1:{}", proxy.port_for(address))).collect();
        let recorder = recorder.clone();
        let bootstrap = proxied.join(",");
        let dir = dir.to_owned();
        let workload = Arc::new(Workload { recorder, bootstrap, prefix, dir, interval: options.interval });

        let topics =
            [Topic::Input, Topic::Copy].map(|it| NewTopic::new(workload.topic(it)).partitions(PARTITIONS.into()));
        let created =
            async { all(Admin::connect(&addresses, AdminOptions::default()).await?.create_topics(&topics).await?) };
        created.await.map_err(|error| format!("cannot create the topics: {error}"))?;

        let start = |(id, name): (usize, &String)| {
            let (faults, receiver) = mpsc::channel(1);
            (tokio::spawn(Arc::clone(&workload).supervise(id, name.clone(), rng.split(), receiver)), faults)
        };
        let workers = options.workers.iter().enumerate().map(start).collect();
        Ok(Self { options, servers, proxy, workload, workers, rng })
    }

    async fn run(mut self) -> Result<(), String> {
        let result = self.inject_rounds().await;
        self.proxy.set_loss_percent(0);
        // The Streams instances keep running, to copy the rest of the input.
        for ((task, _), name) in self.workers.iter_mut().zip(&self.options.workers) {
            if name != STREAMS {
                task.abort();
                let _ = task.await;
            }
        }
        // Even a run that has stalled may have a readable log, which shows what was lost.
        result.and(self.final_reads().await)
    }

    async fn final_reads(&mut self) -> Result<(), String> {
        self.servers.check_running().await?;
        let last: Vec<_> = (0..PARTITIONS).map(|partition| (partition, self.workload.recorder.new_value())).collect();
        let mut reads = vec![(Topic::UncommittedInput, TIMEOUT), (Topic::Input, self.recovery_timeout())];
        if self.options.workers.iter().any(|name| name == STREAMS) {
            reads.push((Topic::Copy, self.recovery_timeout()));
        }
        for (topic, limit) in reads {
            let read = timeout(limit, self.workload.final_read(self.workers.len(), topic, &last)).await;
            let read = read.unwrap_or_else(|_| Err(format!("it took more than {limit:?}")));
            read.map_err(|reason| format!("the final read of {topic:?} failed: {reason}"))?;
        }
        Ok(())
    }

    fn recovery_timeout(&self) -> Duration {
        if self.options.expects_recovery { TIMEOUT } else { Duration::from_secs(10) }
    }

    /// A round injects each kind of fault once, in random order. Faults follow each other without waiting for the
    /// workers, which only have to recover at the end of the round.
    async fn inject_rounds(&mut self) -> Result<(), String> {
        self.wait_for_progress(TIMEOUT).await?;
        let end = Instant::now() + self.options.duration;
        loop {
            let mut faults = self.options.faults.clone();
            self.proxy.set_loss_percent(self.usual_loss_percent());
            while !faults.is_empty() {
                sleep(self.random_duration(500, 2000)).await;
                self.servers.check_running().await?;
                let fault = faults.swap_remove(self.rng.len_below(faults.len()));
                self.inject(fault).await?;
            }
            self.proxy.set_loss_percent(0);
            self.wait_for_progress(self.recovery_timeout()).await?;
            if Instant::now() >= end {
                return Ok(());
            }
        }
    }

    fn usual_loss_percent(&self) -> u64 {
        if self.options.faults.contains(&Fault::LoseResponses) { LOSS_PERCENT } else { 0 }
    }

    fn random_duration(&mut self, min_ms: u64, max_ms: u64) -> Duration {
        Duration::from_millis(min_ms + self.rng.below(max_ms - min_ms))
    }

    async fn inject(&mut self, fault: Fault) -> Result<(), String> {
        let worker = self.rng.len_below(self.workers.len());
        let is_for_worker = matches!(fault, Fault::KillWorker | Fault::PauseWorker);
        let target = if is_for_worker { format!("worker {worker}") } else { String::new() };
        self.workload.recorder.record(&Event::Fault { name: fault.name().to_owned(), target });
        // A server resumes before requests time out. A worker may outlast its session and its transaction.
        let server_pause = self.random_duration(200, 3000);
        let worker_pause = self.random_duration(3000, 12_000);
        let is_for_gateway = matches!(fault, Fault::KillGateway | Fault::PauseGateway);
        let server = if is_for_gateway { self.servers.gateway.as_mut() } else { self.servers.broker.as_mut() };
        let server = server.ok_or("the run does not control the server");
        match fault {
            Fault::KillBroker | Fault::KillGateway => server?.crash(None).await,
            Fault::PowerLoss => server?.crash(Some(&mut self.rng.split())).await,
            Fault::PauseBroker | Fault::PauseGateway => server?.pause(server_pause).await,
            Fault::KillWorker | Fault::PauseWorker => {
                let fault =
                    if fault == Fault::KillWorker { WorkerFault::Kill } else { WorkerFault::Pause(worker_pause) };
                self.workers[worker]
                    .1
                    .send(fault)
                    .await
                    .map_err(|_| format!("the task of worker {worker} has panicked"))
            }
            Fault::LoseResponses => {
                self.proxy.set_loss_percent(BURST_LOSS_PERCENT);
                sleep(Duration::from_secs(2)).await;
                self.proxy.set_loss_percent(LOSS_PERCENT);
                Ok(())
            }
        }
    }

    /// Waits until every worker and group has succeeded with each kind of operation again.
    async fn wait_for_progress(&mut self, limit: Duration) -> Result<(), String> {
        self.workload.recorder.reset_progress();
        let deadline = Instant::now() + limit;
        loop {
            self.servers.check_running().await?;
            let shortfalls = self.workload.recorder.shortfalls();
            if shortfalls.is_empty() {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(format!("after {limit:?} without faults, {}", shortfalls.join("; ")));
            }
            sleep(Duration::from_millis(100)).await;
        }
    }
}
