//! Passes a request that is being processed to the faults that span several requests.

use std::sync::Arc;

use streamkeeper_node::work::Work;
use streamkeeper_protocol::Request;

use super::context::Context;
use super::{Faults, chaos, revocation};

impl Faults {
    /// Lets the faults that span several requests see one that is being processed, and change its response.
    pub(crate) fn follow(self: &Arc<Self>, context: &Context, request: &Request, mut work: Work) -> Work {
        if let Request::InitProducerId(request) = request
            && let Some(id) = &request.transactional_id
        {
            self.applications.all_open().iter().for_each(|application| application.disown(id));
        }
        if let Some(caller) = &context.caller {
            work = caller.follow(request, work, &context.handle);
        }
        work = revocation::follow(self, context, request, work);
        // This comes last, because a revocation can hide the records.
        if context.caller.is_some() && matches!(request, Request::Fetch(_) | Request::ShareFetch(_)) {
            work = Work::running(chaos::follow_read(Arc::clone(self), context.clone(), request.api(), work));
        }
        work
    }
}
