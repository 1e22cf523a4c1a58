//! Dense integer indexes for members, processes and tasks, so that assignors compare integers instead of strings.
//!
//! Each kind of index has its own type and can only index an [`IndexVec`] of that kind. Members, processes and
//! tasks are indexed in id order, so a lower index means a lower id.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::ops::{Index, IndexMut, Range};

use streamkeeper_base::types::{MemberId, ProcessId};

use super::{GroupSpec, MemberSpec, SubtopologySpec, TaskOffsets};
use crate::coordinator::streams::tasks::{SubtopologyId, TaskSet};

macro_rules! index_types {
    ($($(#[$doc:meta])* $name:ident),+ $(,)?) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(super) struct $name(u32);

        impl Idx for $name {
            fn new(position: usize) -> Self {
                Self(u32::try_from(position).expect("a group has fewer than 2^32 tasks and members"))
            }

            fn position(self) -> usize {
                self.0 as usize
            }
        }
    )+};
}

/// A typed index that converts to and from a position in a vector.
pub(super) trait Idx: Copy {
    fn new(position: usize) -> Self;

    fn position(self) -> usize;
}

index_types! {
    /// The index of a member.
    MemberIdx,
    /// The index of a process.
    ProcessIdx,
    /// The index of a task. Tasks are ordered by subtopology, then by partition.
    TaskIdx,
    /// The index of a rack-aware assignment tag, in the order of the setting.
    TagIdx,
    /// The index of one value of one tag.
    ValueIdx,
    /// The index of a combination of tag values.
    LocationIdx,
    /// The index of a value of the first tag.
    ZoneIdx,
    /// The index of a node of a flow network.
    NodeIdx,
    /// The index of an edge of a flow network.
    EdgeIdx,
}

/// A vector that is indexed by the typed index `N`.
#[derive(Clone, Debug)]
pub(super) struct IndexVec<N, T> {
    items: Vec<T>,
    kind: PhantomData<N>,
}

impl<N: Idx, T> IndexVec<N, T> {
    pub(super) fn new(items: Vec<T>) -> Self {
        Self { items, kind: PhantomData }
    }

    /// Iterates over the items with their indexes.
    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = (N, &T)> {
        self.items.iter().enumerate().map(|(position, item)| (N::new(position), item))
    }

    pub(super) fn items(&self) -> &[T] {
        &self.items
    }

    /// Appends an item and returns its index.
    pub(super) fn push(&mut self, item: T) -> N {
        self.items.push(item);
        N::new(self.items.len() - 1)
    }

    pub(super) fn items_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.items.iter_mut()
    }

    pub(super) fn len(&self) -> usize {
        self.items.len()
    }

    pub(super) fn map<U>(&self, make: impl FnMut(&T) -> U) -> IndexVec<N, U> {
        IndexVec::new(self.items.iter().map(make).collect())
    }
}

impl<N: Idx, T> Index<N> for IndexVec<N, T> {
    type Output = T;

    fn index(&self, idx: N) -> &T {
        self.items.get(idx.position()).expect("indexes and vectors come from the same `GroupIndex`")
    }
}

impl<N: Idx, T> IndexMut<N> for IndexVec<N, T> {
    fn index_mut(&mut self, idx: N) -> &mut T {
        self.items.get_mut(idx.position()).expect("indexes and vectors come from the same `GroupIndex`")
    }
}

/// Items grouped by task, in one allocation.
pub(super) struct ByTask<T> {
    items: Vec<T>,
    ranges: IndexVec<TaskIdx, Range<usize>>,
}

impl<T: Copy> ByTask<T> {
    /// Groups the items with a stable counting sort.
    pub(super) fn new(with_tasks: &[(TaskIdx, T)], index: &GroupIndex<'_>) -> Self {
        // Count each task's items in the `end` of its range.
        let mut ranges = index.per_task(|| 0..0);
        for (task, _) in with_tasks {
            ranges[*task].end += 1;
        }
        // Turn each count into an empty range at the position where the task's items start.
        let mut end = 0;
        for range in ranges.items_mut() {
            let count = range.end;
            *range = end..end;
            end += count;
        }
        // Append each item to its task's range. This overwrites all initial values.
        let mut items: Vec<T> = with_tasks.iter().map(|(_, item)| *item).collect();
        for (task, item) in with_tasks {
            let range = &mut ranges[*task];
            *items.get_mut(range.end).expect("every item is counted") = *item;
            range.end += 1;
        }
        Self { items, ranges }
    }

    pub(super) fn of(&self, task: TaskIdx) -> &[T] {
        self.items.get(self.ranges[task].clone()).expect("the ranges divide the items among the tasks")
    }

    /// Sorts the items of each task. The sort is stable.
    pub(super) fn sort_each_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        for range in self.ranges.items() {
            self.items.get_mut(range.clone()).expect("the ranges divide the items among the tasks").sort_by_key(&key);
        }
    }
}

/// A member and the index of its process.
#[derive(Debug)]
pub(super) struct Member<'a> {
    pub(super) id: &'a MemberId,
    pub(super) spec: &'a MemberSpec,
    pub(super) process: ProcessIdx,
}

/// The contiguous range of task indexes that belongs to one subtopology.
#[derive(Clone, Debug)]
struct TaskRange<'a> {
    id: &'a SubtopologyId,
    first: usize,
    len: usize,
    is_stateful: bool,
    has_small_state: bool,
}

/// Maps the members, processes and tasks of a group to indexes and back.
#[derive(Debug)]
pub(super) struct GroupIndex<'a> {
    pub(super) members: IndexVec<MemberIdx, Member<'a>>,
    /// The members of each process.
    pub(super) processes: IndexVec<ProcessIdx, Vec<MemberIdx>>,
    subtopologies: Vec<TaskRange<'a>>,
    task_count: usize,
}

impl<'a> GroupIndex<'a> {
    pub(super) fn new(input: &'a GroupSpec) -> Self {
        let mut by_process: BTreeMap<&ProcessId, Vec<MemberIdx>> = BTreeMap::new();
        for (position, spec) in input.members.values().enumerate() {
            by_process.entry(&spec.process_id).or_default().push(MemberIdx::new(position));
        }
        let process_ids: Vec<&ProcessId> = by_process.keys().copied().collect();
        let to_member = |(id, spec): (&'a MemberId, &'a MemberSpec)| {
            let position = process_ids.binary_search(&&spec.process_id).expect("every member's process is listed");
            Member { id, spec, process: ProcessIdx::new(position) }
        };
        let members = IndexVec::new(input.members.iter().map(to_member).collect());

        let mut subtopologies = Vec::with_capacity(input.subtopologies.len());
        let mut task_count = 0;
        for (id, subtopology) in &input.subtopologies {
            let len = usize::try_from(subtopology.task_count).unwrap_or(0);
            let SubtopologySpec { is_stateful, has_small_state, .. } = *subtopology;
            subtopologies.push(TaskRange { id, first: task_count, len, is_stateful, has_small_state });
            task_count += len;
        }
        Self { members, processes: IndexVec::new(by_process.into_values().collect()), subtopologies, task_count }
    }

    /// Creates a vector with one item per task.
    pub(super) fn per_task<T>(&self, make: impl Fn() -> T) -> IndexVec<TaskIdx, T> {
        IndexVec::new((0..self.task_count).map(|_| make()).collect())
    }

    pub(super) fn process_of(&self, member: MemberIdx) -> ProcessIdx {
        self.members[member].process
    }

    pub(super) fn task_count(&self) -> usize {
        self.task_count
    }

    pub(super) fn stateful_task_count(&self) -> usize {
        self.subtopologies.iter().filter(|range| range.is_stateful).map(|stateful| stateful.len).sum()
    }

    pub(super) fn process_id(&self, process: ProcessIdx) -> &ProcessId {
        let member = self.processes[process].first().expect("a process has members");
        &self.members[*member].spec.process_id
    }

    /// Whether a member of the process cannot report task offsets.
    pub(super) fn is_silent(&self, process: ProcessIdx) -> bool {
        self.processes[process].iter().any(|member| self.members[*member].spec.is_silent)
    }

    /// Whether the target assignment has no active task for the process.
    pub(super) fn is_idle(&self, process: ProcessIdx) -> bool {
        let mut targets =
            self.processes[process].iter().filter_map(|member| self.members[*member].spec.target.as_ref());
        targets.all(|target| target.active.is_empty())
    }

    /// Whether a member that cannot report task offsets has at least two active tasks fewer than another member. That
    /// happens if it was away during a rebalance.
    pub(super) fn has_underloaded_silent_member(&self) -> bool {
        let specs = || self.members.items().iter().map(|member| member.spec);
        let load = |spec: &MemberSpec| spec.target.as_ref().map_or(0, |target| target.active.len());
        let load_max = specs().map(load).max().unwrap_or(0);
        specs().any(|spec| spec.is_silent && !spec.is_unresponsive && load(spec) + 2 <= load_max)
    }

    /// Whether even an empty replica of the task has an acceptable lag.
    pub(super) fn has_small_state(&self, task: TaskIdx) -> bool {
        self.range_of_task(task).has_small_state
    }

    /// Returns the stateful or the stateless tasks, in index order.
    pub(super) fn tasks(&self, is_stateful: bool) -> impl Iterator<Item = TaskIdx> {
        let ranges = self.subtopologies.iter().filter(move |range| range.is_stateful == is_stateful);
        ranges.flat_map(|range| range.first..range.end()).map(TaskIdx::new)
    }

    /// Returns the tasks of each stateful or of each stateless subtopology.
    pub(super) fn subtopologies(
        &self,
        is_stateful: bool,
    ) -> impl Iterator<Item = impl Iterator<Item = TaskIdx> + Clone> {
        let ranges = self.subtopologies.iter().filter(move |range| range.is_stateful == is_stateful);
        ranges.map(|range| (range.first..range.end()).map(TaskIdx::new))
    }

    /// Returns the task's partition as a fraction of its subtopology's partitions, in units of 2^-32. In that order, the
    /// tasks of each subtopology are evenly spaced.
    pub(super) fn relative_partition(&self, task: TaskIdx) -> u64 {
        let range = self.range_of_task(task);
        (((task.position() - range.first) as u64) << 32) / range.len as u64
    }

    /// Returns all tasks, ordered by partition and then by subtopology.
    pub(super) fn tasks_by_partition(&self) -> Vec<TaskIdx> {
        by_partition(self.subtopologies.iter().collect())
    }

    /// Returns the stateful tasks, ordered by partition and then by subtopology.
    pub(super) fn stateful_tasks_by_partition(&self) -> Vec<TaskIdx> {
        by_partition(self.subtopologies.iter().filter(|range| range.is_stateful).collect())
    }

    /// Returns the indexes of `tasks`, skipping tasks that do not exist.
    pub(super) fn task_indexes<'b>(&'b self, tasks: &'b TaskSet) -> impl Iterator<Item = TaskIdx> + 'b {
        tasks.by_subtopology().flat_map(|(id, partitions)| {
            let range = self.range_of_subtopology(id);
            partitions.iter().filter_map(move |partition| range?.task_index(*partition))
        })
    }

    /// Returns each offset with the index of its task, skipping tasks that do not exist.
    pub(super) fn indexed_offsets<'b>(&'b self, offsets: &'b TaskOffsets) -> impl Iterator<Item = (TaskIdx, i64)> + 'b {
        // The tasks of a subtopology are adjacent, so caching the last range gives one lookup per subtopology.
        let mut last: Option<(&SubtopologyId, Option<&TaskRange<'_>>)> = None;
        offsets.iter().filter_map(move |((id, partition), offset)| {
            let range = match last {
                Some((last_id, cached)) if last_id == id => cached,
                _ => self.range_of_subtopology(id),
            };
            last = Some((id, range));
            let task = range?.task_index(*partition)?;
            Some((task, *offset))
        })
    }

    /// Formats a task id as Kafka does, for example `0_1`.
    pub(super) fn task_name(&self, task: TaskIdx) -> String {
        let range = self.range_of_task(task);
        format!("{}_{}", range.id, range.partition_of(task))
    }

    /// Builds a task set from indexes, which must be sorted.
    pub(super) fn task_set(&self, tasks: &[TaskIdx]) -> TaskSet {
        let mut subtopologies = Vec::new();
        let mut rest = tasks;
        while let Some(first) = rest.first() {
            let range = self.range_of_task(*first);
            let count = rest.partition_point(|task| task.position() < range.end());
            let (in_range, others) = rest.split_at(count);
            let partitions = in_range.iter().map(|task| range.partition_of(*task)).collect();
            subtopologies.push((SubtopologyId::clone(range.id), partitions));
            rest = others;
        }
        TaskSet::of_subtopologies(subtopologies)
    }

    fn range_of_task(&self, task: TaskIdx) -> &TaskRange<'a> {
        let position = self.subtopologies.partition_point(|range| range.end() <= task.position());
        self.subtopologies.get(position).expect("every task index belongs to a subtopology")
    }

    fn range_of_subtopology(&self, subtopology: &str) -> Option<&TaskRange<'a>> {
        let position = self.subtopologies.binary_search_by(|range| (**range.id).cmp(subtopology)).ok()?;
        self.subtopologies.get(position)
    }
}

impl TaskRange<'_> {
    fn end(&self) -> usize {
        self.first + self.len
    }

    fn task_index(&self, partition: i32) -> Option<TaskIdx> {
        let partition = usize::try_from(partition).ok()?;
        (partition < self.len).then(|| TaskIdx::new(self.first + partition))
    }

    /// The partition of a task in this range.
    fn partition_of(&self, task: TaskIdx) -> i32 {
        i32::try_from(task.position() - self.first).expect("a partition fits in an `i32`, as the task count does")
    }
}

/// Returns the tasks of the given ranges, ordered by partition and then by subtopology.
fn by_partition(mut remaining: Vec<&TaskRange<'_>>) -> Vec<TaskIdx> {
    let mut tasks = Vec::new();
    let mut partition = 0;
    loop {
        remaining.retain(|range| partition < range.len);
        if remaining.is_empty() {
            return tasks;
        }
        tasks.extend(remaining.iter().map(|range| TaskIdx::new(range.first + partition)));
        partition += 1;
    }
}
