//! The table of the console's routes.
//!
//! To add a route, write its handler and add a row. The row also describes the route in `/openapi.json`, and names its
//! JSON bodies by their schemas in `schemas.json`. `UPDATE_EXPECT=1 cargo test --test integration openapi` updates the
//! copy in `docs/openapi.json`.

use futures_util::FutureExt;
use streamkeeper_http::responses::ok;

use super::openapi;
use super::route::{Access, Response, Route, bytes, error, json, text};
use crate::call::Handler::{Async, Plain};
use crate::parameters::{GROUP, TOPIC};
use crate::ui::{self, UiRule, cached, files, listing, records, subjects};
use crate::waits::routes as waits;
use crate::{backup, history, readiness, status};

const UI_FILE: Access = Access::WebUi(UiRule::File);
const UI_GROUPS: Access = Access::WebUi(UiRule::Groups);
const UI_BROKER: Access = Access::WebUi(UiRule::Broker);
const UI_RECORDS: Access = Access::WebUi(UiRule::Records);

pub const DONE: Response = json(200, "Empty", "Done.");
const NO_SESSION: Response = error(410, "The session has ended.");
const UNREADABLE: Response = error(503, "The data cannot be read.");
const NOT_SERVING: Response = text(503, "The broker is loading or has failed.");
pub const WAIT_TIMED_OUT: Response = json(408, "NotReached", "The wait timed out.");
pub const WAIT_STOPPED: Response = json(503, "NotReached", "The broker is stopping.");
const WAIT_REJECTED: Response = error(503, "48 waits are in progress already, or the gateway is on standby.");

pub static ROUTES: &[Route] = &[
    // Health and monitoring.
    Route::get("/healthz", Access::Open, Plain(|call| Ok(status::liveness(call))))
        .summary("checkLiveness", "Checks that the broker has not failed.")
        .description("Succeeds while the broker is loading its data.")
        .responses(&[text(200, "`ok`"), text(503, "`failed:` and the reason, such as a write error.")]),
    Route::get("/readyz", Access::Open, Plain(|call| Ok(status::readiness(call))))
        .summary("checkReadiness", "Checks that the broker serves Kafka requests.")
        .responses(&[
            text(
                200,
                "`ready`, or `ready, but` and a problem: low disk space or the connection limit.",
            ),
            text(503, "The broker is loading, is stopping, has failed or has a blocked listener, or the gateway is on standby."),
        ]),
    Route::get("/metrics", Access::Authenticated, Async(|call| status::metrics(call).boxed()))
        .summary("getMetrics", "Returns the metrics.")
        .parameters(&[&status::STATES])
        .ignore_unknown_parameters()
        .responses(&[
            text(200, "The metrics in the Prometheus text format."),
            text(400, "`states` is invalid."),
            NOT_SERVING,
        ]),
    Route::get("/openapi.json", Access::Authenticated, Plain(|call| Ok(ok(&openapi::document(super::all(call.context))))))
        .summary("getOpenApi", "Returns this description.")
        .responses(&[json(200, "OpenApi", "The description of the API that this broker serves.")]),
    Route::get("/groups/{group}/explain", Access::Authenticated, Async(|call| status::explain_group(call).boxed()))
        .summary("explainGroup", "Explains a group's state, and what the group is waiting for.")
        .parameters(&[&GROUP])
        .responses(&[
            json(200, "Explanation", "The explanation."),
            text(400, "The group id is not UTF-8."),
            text(404, "The group does not exist. The text has hints."),
            NOT_SERVING,
        ]),
    Route::get("/groups/{group}/ready", Access::Authenticated, Async(|call| readiness::of_instance(call).boxed()))
        .summary("checkInstance", "Checks that an instance of a streams group runs its share, and that no task move is pending.")
        .parameters(&[&GROUP, &readiness::INSTANCE])
        .responses(&[
            text(200, "`ready`"),
            error(400, "A parameter is invalid."),
            text(503, "`not ready:` and the reason."),
        ]),
    Route::get("/history", Access::Authenticated, Async(|call| history::list(call).boxed()))
        .summary("listEvents", "Lists the newest events: who changed what, and what happened in the groups.")
        .parameters(&[&history::GROUP, &history::TOPIC, &history::AGE, &history::MIN_AGE, &history::LIMIT, &history::EXPAND])
        .responses(&[
            json(200, "EventList", "The events."),
            error(400, "A parameter is invalid."),
            error(503, "The broker is starting, or the history cannot be read."),
        ]),
    // Waits.
    Route::get("/groups/{group}/wait", Access::Authenticated, Async(|call| waits::for_group(call).boxed()))
        .summary("waitForGroup", "Waits until a group reaches a state.")
        .parameters(&[&GROUP, &waits::GOAL, &waits::MEMBERS, &waits::ONLY_TOPIC, &waits::TIMEOUT])
        .responses(&[
            json(200, "GroupReached", "The group has reached the state."),
            error(400, "A parameter is invalid, or a gateway was asked for `consuming`."),
            WAIT_TIMED_OUT,
            WAIT_STOPPED,
            WAIT_REJECTED,
        ]),
    Route::get("/topics/{topic}/wait", Access::Authenticated, Async(|call| waits::for_topic(call).boxed()))
        .summary("waitForRecords", "Waits until a topic exists and has a number of committed records.")
        .parameters(&[&TOPIC, &waits::RECORDS, &waits::TIMEOUT])
        .responses(&[
            json(200, "RecordsReached", "The topic has the records."),
            error(400, "A parameter is invalid, or the server is a gateway."),
            WAIT_TIMED_OUT,
            WAIT_STOPPED,
            WAIT_REJECTED,
        ]),
    // Backups.
    Route::post(streamkeeper_node::backup::listing::ROUTE, Access::Backup, Async(|call| backup::begin(call).boxed()))
        .summary("beginBackup", "Begins a session.")
        .description("A fifth session replaces the one that has been idle the longest.")
        .responses(&[json(200, "BackupSession", "The session and its files."), error(503, "The broker is not ready.")]),
    Route::get("/backup/v1/sessions/{session}/files/{file}", Access::Backup, Async(|call| backup::file(call).boxed()))
        .summary("readBackupFile", "Returns up to 1 MiB of a file.")
        .parameters(&[&backup::SESSION, &backup::FILE, &backup::START, &backup::END])
        .responses(&[bytes(200, "The bytes of the range."), NO_SESSION, UNREADABLE]),
    Route::get(
        "/backup/v1/sessions/{session}/checksums/{file}",
        Access::Backup,
        Async(|call| backup::checksum(call).boxed()),
    )
    .summary("getBackupChecksum", "Returns the checksum of up to 4 MiB of a file.")
    .parameters(&[&backup::SESSION, &backup::FILE, &backup::START, &backup::END])
    .responses(&[json(200, "Checksum", "The checksum of the range."), NO_SESSION, UNREADABLE]),
    Route::post("/backup/v1/sessions/{session}/renew", Access::Backup, Plain(backup::renew))
        .summary("renewBackup", "Extends a session, as every other request does.")
        .parameters(&[&backup::SESSION])
        .responses(&[DONE, NO_SESSION]),
    Route::post("/backup/v1/sessions/{session}/complete", Access::Backup, Async(|call| backup::complete(call).boxed()))
        .summary("completeBackup", "Ends a session, and records the backup for the metrics.")
        .parameters(&[&backup::SESSION, &backup::CORRUPT_FILES])
        .responses(&[DONE, NO_SESSION]),
    Route::delete("/backup/v1/sessions/{session}", Access::Backup, Plain(backup::cancel))
        .summary("cancelBackup", "Ends a session if it exists.")
        .parameters(&[&backup::SESSION])
        .responses(&[DONE]),
    // The web UI. Its routes are private, so they have no description.
    Route::get("/", UI_FILE, Plain(|_| Ok(files::INDEX.response()))),
    Route::get("/index.html", UI_FILE, Plain(|_| Ok(files::INDEX.response()))),
    Route::get("/dist/app.css", UI_FILE, Plain(|_| Ok(files::STYLES.response()))),
    Route::get("/dist/app.js", UI_FILE, Plain(|_| Ok(files::SCRIPT.response()))),
    Route::get("/src/icon.svg", UI_FILE, Plain(|_| Ok(files::ICON.response()))),
    Route::get("/api/features", UI_GROUPS, Plain(ui::server::features)),
    Route::get("/api/groups", UI_GROUPS, Async(|call| cached(call, ui::groups::list(call)).boxed())).parameters(&[
        &listing::SEARCH,
        &listing::SKIP,
        &listing::LIMIT,
        &ui::groups::TYPE,
        &ui::groups::SORT,
    ]),
    Route::get("/api/group", UI_GROUPS, Async(|call| cached(call, ui::group::view(call)).boxed())).parameters(&[
        &ui::group::ID,
        &listing::SEARCH,
        &listing::SKIP,
        &listing::LIMIT,
        &ui::group::SORT,
        &ui::group::SKIP_EVENTS,
    ]),
    Route::get("/api/topics", UI_BROKER, Async(|call| cached(call, ui::topics::list(call)).boxed())).parameters(&[
        &listing::SEARCH,
        &listing::SKIP,
        &listing::LIMIT,
        &ui::topics::SORT,
    ]),
    Route::get("/api/topic", UI_BROKER, Async(|call| cached(call, ui::topics::view(call)).boxed())).parameters(&[
        &ui::topics::NAME,
        &listing::SKIP,
        &listing::LIMIT,
    ]),
    // Not cached, because a view that waits for the runtime may hold the cache's lock. Users need this view to diagnose
    // such stalls.
    Route::get("/api/server", UI_BROKER, Plain(ui::server::view)),
    Route::get("/api/settings", UI_RECORDS, Async(|call| cached(call, async { ui::admin::settings(call) }).boxed()))
        .parameters(&[&listing::SEARCH, &listing::SKIP]),
    Route::get("/api/acls", UI_RECORDS, Async(|call| cached(call, async { ui::admin::acls(call) }).boxed()))
        .parameters(&[&listing::SEARCH, &listing::SKIP]),
    Route::get("/api/users", UI_RECORDS, Async(|call| cached(call, async { ui::admin::users(call) }).boxed()))
        .parameters(&[&listing::SEARCH, &listing::SKIP]),
    Route::get("/api/browse", UI_RECORDS, Async(|call| records::browse(call).boxed())).parameters(&[
        &TOPIC,
        &records::ONLY_PARTITION,
        &records::DIRECTION,
        &records::START_OFFSET,
        &records::START_TIME,
        &records::CURSOR,
        &records::SINCE,
        &records::LIMIT,
        &listing::SEARCH,
        &records::SCOPE,
        &records::KEY_FORMAT,
        &records::VALUE_FORMAT,
        &records::KEY_LAYOUT,
        &records::VALUE_LAYOUT,
    ]),
    Route::get("/api/record", UI_RECORDS, Async(|call| records::one(call).boxed())).parameters(&[
        &TOPIC,
        &records::PARTITION,
        &records::OFFSET,
        &records::KEY_FORMAT,
        &records::VALUE_FORMAT,
        &records::KEY_LAYOUT,
        &records::VALUE_LAYOUT,
    ]),
    Route::get("/api/subjects", UI_BROKER, Async(|call| cached(call, async { subjects::list(call) }).boxed()))
        .parameters(&[&listing::SEARCH, &listing::SKIP, &listing::LIMIT]),
    Route::get("/api/subject", UI_BROKER, Async(|call| cached(call, async { subjects::view(call) }).boxed()))
        .parameters(&[&subjects::NAME]),
    Route::get("/api/schema", UI_BROKER, Plain(subjects::schema)).parameters(&[&subjects::SCHEMA_ID]),
    Route::get("/api/topic-subjects", UI_BROKER, Plain(subjects::of_topic)).parameters(&[&TOPIC]),
];
