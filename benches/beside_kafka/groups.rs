//! The group coordinator workloads: offset commits, heartbeats and offset fetches.

use std::collections::BTreeMap;

use crate::load::{self, CPU, Frame, P999, REQUEST_RATE};
use crate::report::{Aim, Metric};
use crate::rounds::{Bench, Subject};
use crate::{block_on, disk, workloads};

const COMMIT_ROWS: &[(Metric, Aim)] = &[(REQUEST_RATE, Aim::None), (P999, Aim::None), (CPU, Aim::None)];
const READ_ROWS: &[(Metric, Aim)] = &[(REQUEST_RATE, Aim::None), (CPU, Aim::None)];

pub fn member_commits(bench: &mut Bench) {
    compare(bench, "commit-member", "20 offsets, from streams group members", Subject::ALL, COMMIT_ROWS);
}

pub fn admin_commits(bench: &mut Bench) {
    compare(bench, "commit-admin", "20 offsets, from an admin client", Subject::DEFAULT_BROKERS, COMMIT_ROWS);
}

pub fn heartbeats(bench: &mut Bench) {
    compare(bench, "heartbeats", "from streams group members", Subject::DEFAULT_BROKERS, READ_ROWS);
}

pub fn offset_fetches(bench: &mut Bench) {
    compare(bench, "fetch-offsets", "20 offsets", Subject::DEFAULT_BROKERS, READ_ROWS);
}

fn compare(bench: &mut Bench, name: &str, description: &str, subjects: &'static [Subject], rows: &[(Metric, Aim)]) {
    let mut prepared = BTreeMap::<Subject, Vec<Frame>>::new();
    let results = bench.alternate(bench.plan(subjects, 6), |bench, subject, duration| {
        if subject == Subject::Disk {
            return disk::small_fsync(duration / 2);
        }
        let server = bench.server(subject);
        let frames = prepared.entry(subject).or_insert_with(|| {
            let requests = block_on(workloads::prepare(name, &server.address));
            requests.into_iter().map(|(request, version)| Frame::new(request, version)).collect()
        });
        load::run(server, frames, 1, duration).sample(0)
    });
    bench.report(&format!("`{name}`: {description}"), &results, rows);
}
