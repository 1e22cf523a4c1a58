//! Gives the workers random operations, records the results, and replaces workers that fail.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use streamkeeper::torture::WorkloadRng;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::event::{Event, Offset, PARTITIONS, Partition, Record, Topic, Value, WorkerId};
use super::options::{STREAMS, group_protocol};
use super::recorder::Recorder;
use super::worker::{DECLINED, Worker};

const RESTART_DELAY: Duration = Duration::from_millis(500);
/// The worker that does the final read.
pub const FINAL_READER: &str = "franz-go";

/// What the workers of a run share.
pub struct Workload {
    pub recorder: Recorder,
    /// The proxy's address.
    pub bootstrap: String,
    /// The prefix of the run's topics, groups and transactional ids.
    pub prefix: String,
    /// The directory for logs and Streams state.
    pub dir: PathBuf,
    pub interval: Duration,
}

/// A fault for one worker.
pub enum WorkerFault {
    Kill,
    Pause(Duration),
}

impl Workload {
    pub fn topic(&self, topic: Topic) -> String {
        format!("{}{}", self.prefix, if topic == Topic::Copy { "copy" } else { "input" })
    }

    fn spawn(&self, id: WorkerId, name: &str, topic: Topic, offsets: &[Offset]) -> Worker {
        let Self { bootstrap, prefix, dir, .. } = self;
        let mut arguments = vec![bootstrap.clone(), self.topic(topic)];
        if name == STREAMS {
            let state_dir = dir.join(format!("state-{id}")).display().to_string();
            arguments.extend([self.topic(Topic::Copy), format!("{prefix}{STREAMS}"), state_dir]);
        } else {
            arguments.push(offsets.iter().map(Offset::to_string).collect::<Vec<_>>().join(","));
        }
        if topic == Topic::UncommittedInput {
            arguments.push("read_uncommitted".to_owned());
        } else if let Some(protocol) = group_protocol(name) {
            arguments.extend([protocol.to_owned(), format!("{prefix}{protocol}"), format!("{prefix}{id}")]);
        }
        Worker::spawn(name, &arguments, &dir.join(format!("worker-{id}.log")))
    }

    /// Runs a worker until the task is aborted.
    pub async fn supervise(
        self: Arc<Self>,
        id: WorkerId,
        name: String,
        mut rng: WorkloadRng,
        mut faults: mpsc::Receiver<WorkerFault>,
    ) {
        let mut offsets = vec![0; PARTITIONS.into()];
        loop {
            self.recorder.record(&Event::Start { worker: id, offsets: offsets.clone() });
            let mut worker = self.spawn(id, &name, Topic::Input, &offsets);
            let pid = worker.process.id().and_then(|pid| Pid::from_raw(pid.try_into().ok()?)).expect("a process id");
            let work = async {
                let Some(group) = group_protocol(&name) else { return format!("{:?}", worker.process.wait().await) };
                let worker = &mut worker;
                let rng = &mut rng;
                let offsets = &mut offsets;
                let Err(message) = Session { workload: &self, id, group, worker, rng, offsets }.run().await;
                message
            };
            let message = tokio::select! {
                message = work => message,
                () = inject_until_killed(pid, &mut faults) => "killed".to_owned(),
            };
            let _ = worker.process.kill().await;
            self.recorder.record(&Event::Error { worker: id, message });
            sleep(RESTART_DELAY).await;
        }
    }

    /// Reads a topic from its beginning until the `last` values appear. A `read_committed` consumer reaches them only
    /// after every earlier transaction has ended. The `read_uncommitted` read comes first, and sends those values.
    pub async fn final_read(&self, id: WorkerId, topic: Topic, last: &[(Partition, Value)]) -> Result<(), String> {
        let mut reader = self.spawn(id, FINAL_READER, topic, &vec![0; PARTITIONS.into()]);
        reader.response().await?;
        if topic == Topic::UncommittedInput {
            self.send(id, &mut reader, "send", last.to_vec()).await?;
        }
        let mut unread = last.to_vec();
        while !unread.is_empty() {
            let records = reader.call("poll", &[]).await?;
            unread.retain(|(_, value)| records.iter().all(|record| record.1 != *value));
            if !records.is_empty() {
                self.recorder.record(&Event::FinalRead { topic, records });
            }
        }
        self.recorder.record(&Event::FinalReadComplete { topic });
        Ok(())
    }

    /// Fails unless all writes are acknowledged.
    async fn send(
        &self,
        id: WorkerId,
        worker: &mut Worker,
        command: &str,
        writes: Vec<(Partition, Value)>,
    ) -> Result<(), String> {
        self.recorder.record(&Event::Send { worker: id, writes: writes.clone() });
        let records = worker.call(command, &writes).await?;
        let is_complete = records.len() == writes.len();
        self.recorder.record(&Event::Acknowledged { worker: id, records });
        if !is_complete {
            return Err("a write was not acknowledged".to_owned());
        }
        Ok(())
    }
}

/// Pauses the process on request, and returns when it is to be killed.
async fn inject_until_killed(pid: Pid, faults: &mut mpsc::Receiver<WorkerFault>) {
    while let Some(WorkerFault::Pause(duration)) = faults.recv().await {
        // A signal fails only if the process has exited.
        let _ = kill_process(pid, Signal::STOP);
        sleep(duration).await;
        let _ = kill_process(pid, Signal::CONT);
    }
}

/// The operations of one worker process. An error means that the process must be replaced.
struct Session<'a> {
    workload: &'a Workload,
    id: WorkerId,
    group: &'a str,
    worker: &'a mut Worker,
    rng: &'a mut WorkloadRng,
    /// The next offset to poll in each partition.
    offsets: &'a mut [Offset],
}

impl Session<'_> {
    async fn run(mut self) -> Result<std::convert::Infallible, String> {
        self.worker.response().await?;
        loop {
            self.think().await;
            if self.rng.one_in(2) {
                self.transact().await?;
            } else {
                self.send("send").await?;
                self.poll().await?;
            }
        }
    }

    async fn think(&mut self) {
        let percent = u32::try_from(self.rng.below(201)).expect("a small number");
        sleep(self.workload.interval * percent / 100).await;
    }

    fn record(&self, event: &Event) {
        self.workload.recorder.record(event);
    }

    /// Sends up to five values, which often share a partition.
    async fn send(&mut self, command: &str) -> Result<(), String> {
        let mut writes = Vec::new();
        let mut partition = 0;
        for index in 0..=self.rng.below(5) {
            if index == 0 || self.rng.one_in(2) {
                partition = self.rng.below(PARTITIONS.into()).try_into().expect("a partition number");
            }
            writes.push((partition, self.workload.recorder.new_value()));
        }
        self.workload.send(self.id, self.worker, command, writes).await
    }

    async fn poll(&mut self) -> Result<(), String> {
        let records = self.worker.call("poll", &[]).await?;
        for Record(partition, _, offset) in &records {
            self.offsets[usize::from(*partition)] = offset + 1;
        }
        if !records.is_empty() {
            self.record(&Event::Polled { worker: self.id, records });
        }
        Ok(())
    }

    async fn transact(&mut self) -> Result<(), String> {
        let worker = self.id;
        self.worker.call("begin", &[]).await?;
        self.record(&Event::Begin { worker });
        let prepared = self.prepare().await;
        if let Err(message) = &prepared {
            self.record(&Event::Error { worker, message: message.clone() });
        }
        let should_commit = prepared.is_ok() && !self.rng.one_in(5);
        if should_commit {
            self.record(&Event::Commit { worker });
        }
        let ended = self.worker.call(if should_commit { "commit" } else { "abort" }, &[]).await;
        self.record(&Event::End { worker, is_committed: should_commit && ended.is_ok() });
        match ended {
            Err(message) if message != DECLINED => Err(message),
            _ => Ok(()),
        }
    }

    /// Every transaction writes, so the final read shows whether it has committed.
    async fn prepare(&mut self) -> Result<(), String> {
        let records = self.worker.call("consume", &[]).await?;
        self.record(&Event::Consumed { worker: self.id, group: self.group.to_owned(), records });
        self.send("write").await?;
        // Leave the transaction open for a moment, so that it overlaps with others and with faults.
        if self.rng.one_in(2) {
            self.think().await;
        }
        self.poll().await?;
        self.worker.call("offsets", &[]).await.map(drop)
    }
}
