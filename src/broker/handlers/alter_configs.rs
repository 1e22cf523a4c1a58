//! `AlterConfigs` and `IncrementalAlterConfigs`. The state machine validates names and values. It cannot read files, so
//! a change to a listener's TLS or SASL settings is first tried here.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_node::work::Work;
use streamkeeper_node::{Input, Slot};
use streamkeeper_protocol::config_ids::DELETE;
use streamkeeper_protocol::errors::{error_response, set_error_message};
use streamkeeper_protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use streamkeeper_protocol::{Request, Response};
use streamkeeper_state::metadata::{Input as Metadata, config_resource};

use crate::context::Context;
use crate::offload;

/// A config's name and its new value, or `None` to delete it.
type Change<'a> = (&'a str, Option<&'a str>);

pub(crate) fn incremental(
    context: &Context,
    request: IncrementalAlterConfigsRequest,
    slot: Slot,
) -> Work<IncrementalAlterConfigsResponse> {
    let mut resources = request.resources.iter();
    if let Some(own) = resources.find(|own| is_secured_broker(context, own.resource_type, &own.resource_name)) {
        if offload::is_on_worker() {
            return Work::Long;
        }
        let changes = own
            .configs
            .iter()
            .map(|config| (&*config.name, config.value.as_deref().filter(|_| config.config_operation != DELETE)));
        if let Err(reason) = try_changes(context, changes.collect()) {
            return reject(context, &request.into(), &reason);
        }
    }
    Work::Submitted(slot.submit(|to| Input::Metadata(Metadata::IncrementalAlterConfigs(context.wrap(to, request)))))
}

pub(crate) fn legacy(context: &Context, request: AlterConfigsRequest, slot: Slot) -> Work<AlterConfigsResponse> {
    let mut resources = request.resources.iter();
    if let Some(own) = resources.find(|own| is_secured_broker(context, own.resource_type, &own.resource_name)) {
        if offload::is_on_worker() {
            return Work::Long;
        }
        // The request replaces all current configs.
        let image = context.handle().image();
        let deletions = image.node_configs.keys().map(|name| (name.as_str(), None));
        let additions = own.configs.iter().map(|config| (&*config.name, config.value.as_deref()));
        if let Err(reason) = try_changes(context, deletions.chain(additions).collect()) {
            return reject(context, &request.into(), &reason);
        }
    }
    Work::Submitted(slot.submit(|to| Input::Metadata(Metadata::AlterConfigs(context.wrap(to, request)))))
}

/// Whether the resource is this broker, and a listener has TLS or SASL. Such settings cannot be set cluster-wide.
fn is_secured_broker(context: &Context, resource_type: i8, name: &str) -> bool {
    resource_type == config_resource::BROKER
        && !context.shared.auth.secured_listeners.is_empty()
        && name.parse() == Ok(context.handle().image().node_id)
}

/// Loads the TLS and SASL configurations that would result from `changes`, without using them. This blocks.
fn try_changes(context: &Context, changes: Vec<Change<'_>>) -> Result<(), String> {
    let mut dynamic = (*context.handle().image().broker_configs).clone();
    for (name, value) in changes {
        match value {
            Some(value) => dynamic.insert(name.to_owned(), value.to_owned()),
            None => dynamic.remove(name),
        };
    }
    let mut listeners = context.shared.auth.secured_listeners.iter();
    listeners.try_for_each(|listener| listener.try_dynamic(&dynamic)).map_err(|error| error.message)
}

fn reject<T: Into<Response> + 'static>(context: &Context, request: &Request, reason: &str) -> Work<T> {
    let mut response = error_response(request, context.version, ErrorCode::InvalidRequest);
    set_error_message(&mut response, reason);
    Work::relaying(std::future::ready(Ok(response)))
}
