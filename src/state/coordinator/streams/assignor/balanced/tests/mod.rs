//! Tests of the goal and of the steps toward it.

mod chains;
mod examples;
mod oracle;
mod properties;
mod subtopologies;
mod world;
mod zones;
