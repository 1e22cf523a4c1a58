//! `streamkeeper repair`: finds the damaged files of a data directory, and repairs them with what its backups provably
//! have. It discards nothing. The crate `streamkeeper-backup` reads the backups.

mod history;

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufReader, Read};
use std::path::Path;
use std::sync::Arc;

use streamkeeper_base::types::printable::{format_offsets, printable};
use streamkeeper_base::types::{ClusterId, TimestampMs, TopicId, TopicImage, TopicPartition};
use streamkeeper_log::{BackupLog, BackupSegment, DamagedLog, OpenBackupFile, Refill, RefillStep};
use streamkeeper_node::backup::last_backup;
use streamkeeper_platform::progress;
use streamkeeper_platform::stdout::print;
use streamkeeper_storage::disk::{bytes_under, repair_command, shell_path};
use streamkeeper_storage::store::{DataDir, StoreError, exported_entries};

use self::history::Histories;
use super::OfflineError;
use super::read_only::ReadOnlyDataDir;

/// The name under which a corrupt `FORMAT` is kept.
const DAMAGED_FORMAT: &str = "FORMAT.damaged";

/// One backup, as its manifest describes it.
pub struct RepairSource {
    pub number: u64,
    pub cluster_id: ClusterId,
    pub time: TimestampMs,
    pub topics: Vec<TopicId>,
}

/// A locked data directory whose damage is known.
pub struct Repair {
    dir: Arc<DataDir>,
    data: ReadOnlyDataDir,
    needs_format: bool,
    /// The time of the directory's last backup, or of the one that it was restored from.
    last_backup: Option<TimestampMs>,
    damaged: Vec<DamagedLog>,
    histories: Histories,
    backups: BTreeMap<TopicPartition, Vec<BackupLog>>,
}

impl Repair {
    /// Reads the whole directory, and changes nothing. `sources` are the backups, oldest first.
    pub fn examine(path: &Path, sources: &[RepairSource]) -> Result<Self, OfflineError> {
        let last_backup = last_backup::read(path);
        let (dir, needs_format) = match (DataDir::open_existing(path), sources.last()) {
            (Ok(dir), _) => (dir, false),
            // An interrupted restore has no `FORMAT` either. It writes the time of its backup once all data is durable.
            (Err(error @ StoreError::NoDataDirectory { .. }), _) if last_backup.is_none() => return Err(error.into()),
            (Err(StoreError::CorruptFormat { .. } | StoreError::NoDataDirectory { .. }), Some(newest)) => {
                (DataDir::open_without_format(path, newest.cluster_id.clone())?, true)
            }
            (Err(error), _) => return Err(error.into()),
        };
        let reject = |reason: String| {
            let path = path.display();
            OfflineError::Rejected(format!("the backups are not those of {path}: {reason}. Nothing has been changed"))
        };
        if let Some(other) = sources.iter().find(|source| source.cluster_id != *dir.cluster_id()) {
            return Err(reject(format!("their cluster id is {}, not {}", other.cluster_id, dir.cluster_id())));
        }

        let dir = Arc::new(dir);
        let timer = progress::timer("loading");
        let mut data = ReadOnlyDataDir::from_locked(Arc::clone(&dir))?;
        drop(timer);
        let is_related = |source: &RepairSource| {
            Some(source.time) == last_backup || source.topics.iter().any(|id| data.topic_by_id(*id).is_some())
        };
        if needs_format && !sources.iter().any(is_related) {
            return Err(reject("they have none of its topic ids, and none of them is its last backup".to_owned()));
        }

        let bar = progress::bytes("examining", bytes_under(&dir.logs_dir()).ok());
        let damaged = data.damaged_logs(&|bytes| bar.inc(bytes))?;
        let mut histories = Histories::of(damaged.iter().map(DamagedLog::partition));
        data.visit_records(&mut |key, value| histories.load(key, value))?;
        Ok(Self { dir, data, needs_format, last_backup, damaged, histories, backups: BTreeMap::new() })
    }

    /// Whether a partition's log is damaged.
    pub fn needs_records(&self) -> bool {
        !self.damaged.is_empty()
    }

    /// Offers a backup's records. `state` is its exported KV store, and `segments_of` lists a partition's segments.
    pub fn add_backup(
        &mut self,
        source: &RepairSource,
        state: impl Read,
        segments_of: &dyn Fn(TopicPartition) -> Vec<BackupSegment>,
    ) -> Result<(), OfflineError> {
        let mut stored = Histories::of(self.damaged.iter().map(DamagedLog::partition));
        for entry in exported_entries(BufReader::new(state)) {
            let (key, value) = entry?;
            stored.load(&key, &value)?;
        }
        for partition in self.damaged.iter().map(DamagedLog::partition) {
            // Restoring a dump writes compacted records to segments with plain names, which a backup from before the
            // dump has with other contents. Such a directory has not been backed up.
            if self.last_backup.is_none() && self.data.is_compacted(self.topic(partition)) {
                continue;
            }
            let (history, current) = (stored.get(partition), self.histories.get(partition));
            let mut segments = segments_of(partition);
            segments.sort_by_key(|segment| segment.file);
            self.backups.entry(partition).or_default().push(BackupLog {
                number: source.number,
                segments,
                end: history.end,
                shared_end: history.shared_end(current),
                is_last: Some(source.time) == self.last_backup,
                untracked: history.untracked(current),
            });
        }
        Ok(())
    }

    /// Prints the plan, and carries it out. Fails if records stay unreadable. `open` is `None` if there are no backups.
    pub fn run(mut self, open: Option<OpenBackupFile<'_>>) -> Result<(), OfflineError> {
        let has_backups = open.is_some();
        let open = open.unwrap_or(&|_| Ok(None));
        let timer = progress::timer("planning");
        let mut plans = Vec::new();
        for log in std::mem::take(&mut self.damaged) {
            let partition = log.partition();
            let topic = self.topic(partition);
            let backups = self.backups.get(&partition).map_or(&[][..], Vec::as_slice);
            let name = format!("{}-{}", topic.name, partition.partition);
            plans.push((name, log.plan(backups, self.data.is_compacted(topic), open)?));
        }
        drop(timer);
        plans.sort_by(|(left, _), (right, _)| left.cmp(right));
        self.print_plan(&plans)?;

        if self.needs_format {
            self.write_format()?;
        }
        for (name, plan) in plans.iter().filter(|(_, plan)| !plan.is_empty()) {
            let timer = progress::timer("repairing");
            self.data.recover_journal()?;
            let quarantine_dir = plan.apply(open)?;
            drop(timer);
            let extent = if plan.lost.is_empty() { "" } else { " in part" };
            let kept = quarantine_dir.map(|dir| format!("; the damaged files are kept in {}", dir.display()));
            print_line(&format!("repaired {name}{extent}{}", kept.unwrap_or_default()))?;
        }
        self.check_nothing_is_lost(&plans, has_backups)
    }

    fn topic(&self, partition: TopicPartition) -> &TopicImage {
        self.data.topic_by_id(partition.topic_id).expect("only the logs of existing topics are examined")
    }

    fn print_plan(&self, plans: &[(String, Refill)]) -> Result<(), OfflineError> {
        if plans.is_empty() && !self.needs_format {
            return print_line("nothing needs a repair");
        }
        print_line("plan:")?;
        if self.needs_format {
            print_line(&format!("  FORMAT: write it again, with the backups' cluster id {}", self.dir.cluster_id()))?;
        }
        for (name, plan) in plans {
            let steps = plan.steps();
            if steps.is_empty() && !plan.is_empty() {
                print_line(&format!("  {name}: create its missing directory, which had no records"))?;
            }
            for RefillStep { path, is_missing, number, offsets } in steps {
                let offsets = format_offsets(&offsets);
                let action = match number {
                    Some(number) => format!("take offsets {offsets} from backup {number}"),
                    None => format!("drop offsets {offsets}, which have been deleted already"),
                };
                let state = if is_missing { "missing" } else { "corrupt" };
                print_line(&format!("  {name}: {action} ({} is {state})", path.display()))?;
            }
            if !plan.lost.is_empty() {
                print_line(&format!("  {name}: cannot bring back offsets {}", format_offsets(&plan.lost)))?;
            }
        }
        Ok(())
    }

    fn write_format(&self) -> Result<(), OfflineError> {
        let [format, copy] = ["FORMAT", DAMAGED_FORMAT].map(|name| self.dir.path().join(name));
        let mut kept = String::new();
        if format.exists() {
            fs::copy(&format, &copy).map_err(StoreError::io("write", &copy))?;
            kept = format!("; the damaged file is kept as {}", copy.display());
        }
        self.dir.finish()?;
        print_line(&format!("repaired FORMAT{kept}"))
    }

    fn check_nothing_is_lost(&self, plans: &[(String, Refill)], has_backups: bool) -> Result<(), OfflineError> {
        let path = shell_path(self.dir.path());
        let mut commands = Vec::new();
        for (name, plan) in plans.iter().filter(|(_, plan)| !plan.lost.is_empty()) {
            // A topic's name may begin with a dash.
            let separator = if name.starts_with('-') { '=' } else { ' ' };
            let offsets = format_offsets(&plan.lost);
            commands.push(format!("`streamkeeper repair {path} --give-up{separator}{name}` for offsets {offsets}"));
        }
        if commands.is_empty() {
            return Ok(());
        }
        let reason = if has_backups {
            "the backups do not have them, or not provably as this log had them".to_owned()
        } else {
            format!("if there are backups, run {}", repair_command(self.dir.path()))
        };
        Err(OfflineError::Rejected(format!(
            "some records are still unreadable: {reason}. To discard them, run {}",
            commands.join(", and ")
        )))
    }
}

fn print_line(line: &str) -> Result<(), OfflineError> {
    Ok(print(format_args!("{}\n", printable(line)))?)
}
