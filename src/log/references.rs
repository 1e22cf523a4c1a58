//! Lets the journal's recovery check the batches that its entries refer to.

use streamkeeper_storage::journal::{Reference, ReferenceError, ReferencedBatches};

use crate::{BatchLocation, UnsyncedBatches};

impl ReferencedBatches for UnsyncedBatches {
    fn is_intact(&self, reference: &Reference) -> Result<bool, ReferenceError> {
        let location = BatchLocation { segment: reference.segment, position: reference.position };
        Ok(self.check(reference.partition, location, &reference.header)?)
    }

    fn make_durable(&self) -> Result<(), ReferenceError> {
        Ok(self.sync()?)
    }
}
