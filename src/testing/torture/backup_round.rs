//! The rounds of `torture --mode backup`. Each takes a backup under load, restores it and verifies the restored broker.

use super::configuration::Configuration;
use super::host::{BrokerCommand, BrokerProcess, Host};
use super::report::Report;
use super::runner::{DiskState, Runner};
use super::workload::WorkloadControl;
use super::{RoundFailure, remove};

/// The workload of a round stops after this many operations. Otherwise a slow backup would let the data grow, and make
/// the next backup slower still.
const OPERATIONS_MAX: u64 = 500;

impl Runner {
    /// Takes a backup under load and kills the broker. Then checks a second broker that runs on the restored backup.
    pub(super) async fn back_up(&mut self, server: BrokerProcess, report: &mut Report) -> Result<(), RoundFailure> {
        let control = WorkloadControl::new();
        let address = server.address.clone();
        let take_backup = async {
            let result = self.backups.take(&control, &mut self.rng, report).await;
            server.kill().await;
            result
        };
        let limit_workload = async {
            control.answered(OPERATIONS_MAX).await;
            control.stop();
        };
        let (work_result, backup, ()) =
            tokio::join!(self.workload.work(&address, &control), take_backup, limit_workload);
        work_result?;
        let backup = backup?;
        self.after_crash(DiskState::Healthy, report)?;

        let backups = &self.backups;
        backups.verify().await?;
        let data = backups.dir.join("restored");
        backups.restore(&backup, &data).await?;

        let command = BrokerCommand::Own(backups.binary.clone());
        let host = Host {
            command,
            data,
            log: backups.dir.join("restored.log"),
            shim: None,
            registry_port: self.host.registry_port,
        };
        let restored = host.start(&Configuration::default()).await?;
        self.workload.set_registry(&restored.registry_address);
        self.workload.check_backup(&restored.address).await?;
        restored.kill().await;
        Ok(remove(&host.data)?)
    }
}
