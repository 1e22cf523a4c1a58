//! Tests of rack-aware assignment with both assignors.

mod examples;
mod oracle;
mod properties;

use crate::state::coordinator::streams::assignor::TaskAssignor;
use crate::state::coordinator::streams::assignor::highly_available::HighlyAvailableAssignor;
use crate::state::coordinator::streams::assignor::sticky::StickyAssignor;

const ASSIGNORS: [&dyn TaskAssignor; 2] = [&StickyAssignor, &HighlyAvailableAssignor];
