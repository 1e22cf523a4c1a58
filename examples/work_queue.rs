//! Three workers of one process share 600 jobs in six partitions. One worker dies, and the others take over its
//! partitions. The whole process then dies too, and the next one goes on from the committed offsets.
//!
//! Run it with `cargo run --example work_queue`. It uses the crates `streamkeeper-coordinator`, `tokio` and `tempfile`.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use streamkeeper_coordinator::{Change, Config, Coordinator, Member, MemberError, Task};
use tokio::sync::mpsc;

const PARTITIONS: i32 = 6;
const JOBS_PER_PARTITION: i64 = 100;
/// Has the data directory in the process that dies.
const DIR_VARIABLE: &str = "WORK_QUEUE_DIR";
const DIED: i32 = 9;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let (before, after) = run().await?;
    println!("the first process did {before} jobs before it died, and the second one did the other {after}");
    Ok(())
}

/// Returns the number of jobs that each of the two processes has done.
async fn run() -> Result<(i64, i64), Box<dyn Error>> {
    if let Some(dir) = std::env::var_os(DIR_VARIABLE).map(PathBuf::from) {
        // The third worker dies after five jobs.
        let _still_open = serve(&dir, &[None, None, Some(5)], 50).await?;
        // As in a crash, nothing is closed or flushed.
        std::process::exit(DIED);
    }

    let dir = tempfile::tempdir()?;
    let mut first = Command::new(std::env::current_exe()?);
    let output = first.args(std::env::args_os().skip(1)).env(DIR_VARIABLE, dir.path()).output()?;
    if output.status.code() != Some(DIED) {
        return Err(format!("the first process failed: {output:?}").into());
    }

    let (coordinator, counts) = serve(dir.path(), &[None; 3], JOBS_PER_PARTITION).await?;
    coordinator.close().await?;
    Ok(counts)
}

/// Runs workers until every partition has reached the offset `end`. Each worker may have a number of jobs
/// after which it dies. Returns the number of jobs that were done before, and the number that they have done.
async fn serve(dir: &Path, workers: &[Option<i64>], end: i64) -> Result<(Coordinator, (i64, i64)), Box<dyn Error>> {
    let coordinator = Coordinator::open(dir, Config::default()).await?;
    coordinator.ensure_topic("jobs", PARTITIONS).await?;

    let (progress, mut reports) = mpsc::channel(16);
    for (number, jobs_max) in (1..).zip(workers) {
        let member = coordinator.connect(&format!("worker-{number}"), "/127.0.0.1").join("workers", &["jobs"]).await?;
        let (progress, jobs_max) = (progress.clone(), jobs_max.unwrap_or(i64::MAX));
        tokio::spawn(async move {
            if let Err(error) = work(member, jobs_max, end, &progress).await {
                let _ = progress.send(Err(error)).await;
            }
        });
    }

    let mut offsets = BTreeMap::new();
    let (mut before, mut done) = (0, 0);
    while (0..PARTITIONS).any(|partition| offsets.get(&partition).is_none_or(|offset| *offset < end)) {
        let (partition, offset) = reports.recv().await.ok_or("all workers have ended")??;
        match offsets.insert(partition, offset) {
            None => before += offset,
            Some(previous) => done += offset - previous,
        }
    }
    Ok((coordinator, (before, done)))
}

/// Does the jobs of the member's tasks, and reports each task's partition and offset at the start and after each job.
async fn work(
    mut member: Member,
    mut jobs_left: i64,
    end: i64,
    progress: &mpsc::Sender<Result<(i32, i64), MemberError>>,
) -> Result<(), MemberError> {
    let mut offsets: BTreeMap<Task, i64> = BTreeMap::new();
    while jobs_left > 0 {
        for change in member.poll().await? {
            match change {
                Change::Assigned(task, committed) => {
                    let offset = committed.unwrap_or(0);
                    let _ = progress.send(Ok((task.partition, offset))).await;
                    offsets.insert(task, offset);
                }
                // Every job is committed at once, so nothing is left to commit here.
                Change::Revoked(task) | Change::Lost(task) => {
                    offsets.remove(&task);
                    member.release(&task);
                }
            }
        }

        let Some((task, offset)) = offsets.iter_mut().find(|(_, offset)| **offset < end) else {
            member.idle().await;
            continue;
        };
        // This is the job.
        tokio::time::sleep(Duration::from_millis(2)).await;
        match member.commit(task, *offset + 1).await {
            // The next poll reports the task as lost, and its new owner repeats the job.
            Err(MemberError::NotOwner(_)) => continue,
            result => result?,
        }
        *offset += 1;
        jobs_left -= 1;
        let _ = progress.send(Ok((task.partition, *offset))).await;
    }
    // The member is dropped without leaving its group.
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn each_job_is_done_once() {
    assert_eq!(run().await.expect("the example runs"), (300, 300));
}
