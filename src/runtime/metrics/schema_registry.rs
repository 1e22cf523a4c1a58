//! Metrics of the schema registry.

use prometheus::{IntCounter, IntCounterVec, IntGauge, Opts, Registry};

use super::instruments::{counter, gauge, register, set_saturating};

pub struct SchemaRegistryMetrics {
    requests: IntCounter,
    errors: IntCounterVec,
    subjects: IntGauge,
    versions: IntGauge,
    schemas: IntGauge,
    size_bytes: IntGauge,
    limit_bytes: IntGauge,
}

impl SchemaRegistryMetrics {
    pub(super) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let name = |suffix| format!("streamkeeper_schema_registry_{suffix}");
        let gauge = |suffix, help| gauge(registry, &name(suffix), help);
        let errors = Opts::new(name("errors_total"), "Error responses of the schema registry, by `error_code`");
        let errors = register(registry, IntCounterVec::new(errors, &["code"])?)?;
        Ok(Self {
            requests: counter(registry, &name("requests_total"), "Requests to the schema registry")?,
            errors,
            subjects: gauge("subjects", "Subjects, including the soft-deleted ones")?,
            versions: gauge("versions", "Versions of all subjects, including the soft-deleted ones")?,
            schemas: gauge("schemas", "Schema ids that resolve")?,
            size_bytes: gauge("size_bytes", "Size of all schemas, subjects and configs")?,
            limit_bytes: gauge("limit_bytes", "The limit on that size, or 0 if the registry is off")?,
        })
    }

    pub fn record_response(&self, error_code: Option<u16>) {
        self.requests.inc();
        if let Some(code) = error_code {
            self.errors.with_label_values(&[code.to_string()]).inc();
        }
    }

    /// `counts` has the numbers of subjects, versions and schemas.
    pub fn set_contents(&self, counts: [usize; 3], size_bytes: usize, limit_bytes: i64) {
        let [subjects, versions, schemas] = counts;
        set_saturating(&self.subjects, subjects);
        set_saturating(&self.versions, versions);
        set_saturating(&self.schemas, schemas);
        set_saturating(&self.size_bytes, size_bytes);
        self.limit_bytes.set(limit_bytes);
    }
}
