//! Benchmarks the task assignors on a streams group of 1,000 members and 50,000 tasks, half of them stateful: the
//! initial assignment, and the assignment after one more member joins. The target is under 20 ms without standbys.
//! Spreading standbys over three zones may take twice as long as placing them without tags.

#![allow(missing_docs, reason = "criterion generates undocumented functions")]

use criterion::{Criterion, criterion_group, criterion_main};
use streamkeeper::assignor::{Assignment, GroupSpec, MemberSpec, SubtopologySpec, built_in};

const MEMBERS: usize = 1_000;
const ZONES: usize = 3;
const SUBTOPOLOGIES: usize = 10;
const PARTITIONS: i32 = 5_000;

/// A suffix for the benchmark's name, the number of standby replicas, and the rack-aware assignment tags.
const CASES: [(&str, usize, &[&str]); 3] =
    [("", 0, &[]), (", one standby", 1, &[]), (", one standby in three zones", 1, &["zone"])];

fn join(group: &mut GroupSpec, number: usize) {
    let mut member = MemberSpec::default();
    member.process_id = format!("process-{:04}", number / 4).into();
    member.client_tags.insert("zone".to_owned(), format!("zone-{}", number / 4 % ZONES));
    group.members.insert(format!("member-{number:04}").into(), member);
}

fn new_group() -> GroupSpec {
    let mut group = GroupSpec::default();
    group.settings.num_warmup_replicas = 2;
    for id in 0..SUBTOPOLOGIES {
        group.subtopologies.insert(id.to_string().into(), SubtopologySpec::new(PARTITIONS, id % 2 == 0));
    }
    for number in 0..MEMBERS {
        join(&mut group, number);
    }
    group
}

fn apply_assignment(group: &mut GroupSpec, assignment: Assignment) {
    for (id, tasks) in assignment {
        if let Some(member) = group.members.get_mut(&id) {
            member.active = tasks.active;
            member.standby = tasks.standby;
        }
    }
}

fn assignments(criterion: &mut Criterion) {
    for name in ["sticky", "highly_available"] {
        let assignor = built_in(name).expect("the assignor is built in");
        for (suffix, num_standby_replicas, tags) in CASES {
            let mut group = new_group();
            group.settings.num_standby_replicas = num_standby_replicas;
            group.settings.rack_aware_assignment_tags = tags.iter().map(ToString::to_string).collect();
            criterion.bench_function(&format!("{name}, a new group{suffix}"), |bencher| {
                bencher.iter(|| assignor.assign(&group));
            });
            let assignment = assignor.assign(&group).expect("the group has members");
            apply_assignment(&mut group, assignment);
            join(&mut group, MEMBERS);
            criterion.bench_function(&format!("{name}, one more member{suffix}"), |bencher| {
                bencher.iter(|| assignor.assign(&group));
            });
        }
    }
}

criterion_group!(benches, assignments);
criterion_main!(benches);
