//! `groups import-offsets` with CSV files as editors and spreadsheets save them.

use std::fs;
use std::process::Command;

use streamkeeper::client::{Admin, AdminOptions};

use crate::support::Launcher;
use crate::support::kafka::{connect, create_topic, produce};

/// Imports `text` as a file and returns the group's committed offsets.
async fn import_offsets(text: &str, group: &str) -> Vec<i64> {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::on(&dir.path().join("data")).start();
    let file = dir.path().join("offsets.csv");
    let mut client = connect(server.bootstrap()).await;
    create_topic(&mut client, "orders", 2).await;
    assert_eq!([produce(&mut client, "orders", 0, 9).await, produce(&mut client, "orders", 1, 9).await], [(0, 0); 2]);
    fs::write(&file, text).expect("a file can be written");
    let mut import = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    import.args(["groups", "import-offsets"]).arg(file).args(["--bootstrap-server", server.bootstrap()]);
    let output = import.output().expect("the binary starts");
    assert!(output.status.success(), "{output:?}");
    let mut admin = Admin::connect(&[server.bootstrap()], AdminOptions::default()).await.expect("the server listens");
    let groups = admin.committed_offsets(&[group], None).await.expect("a response");
    groups.into_values().flatten().flatten().map(|(_, committed)| committed.offset).collect()
}

#[tokio::test]
async fn lines_may_end_with_a_carriage_return() {
    assert_eq!(import_offsets("billing,orders,0,3\rbilling,orders,1,4\r", "billing").await, [3, 4]);
}

#[tokio::test]
async fn trailing_space_in_a_group_id_is_kept() {
    assert_eq!(import_offsets("\"billing \",orders,0,3\n", "billing ").await, [3]);
}

#[tokio::test]
async fn a_spreadsheet_may_add_a_header_semicolons_and_empty_cells() {
    let text = "group;topic;partition;offset;\r\nbilling;orders;0;3;\r\nbilling;orders;1;4;\r\n;;;;\r\n";
    assert_eq!(import_offsets(text, "billing").await, [3, 4]);
}
