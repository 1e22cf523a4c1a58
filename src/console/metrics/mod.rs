//! What a scrape adds to the metrics of [`streamkeeper_node::metrics`]: the [`sampled`] metrics, and Kafka's names for
//! the group [`states`].

pub(crate) mod sampled;
pub(crate) mod states;
#[cfg(test)]
mod tests;
