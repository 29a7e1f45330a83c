//! The legacy AlterConfigs API (before KIP-339), which replaces all dynamic configs of a resource.

use super::configs::alter_configs;
use super::{ControllerContext, ControllerResult};
use crate::metadata::ResourceType;
use crate::wire::messages::alter_configs_request::{
    AlterConfigsResource as LegacyResource, AlterableConfig as LegacyConfig,
};
use crate::wire::messages::alter_configs_response::AlterConfigsResourceResponse;
use crate::wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use crate::wire::messages::{AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest};
use crate::wire::{Response, StrBytes};

/// `AlterConfigOp.OpType.DELETE`.
const DELETE: i8 = 1;

/// Handles an AlterConfigs request by converting it to the equivalent incremental changes. Returns the errors
/// of [`alter_configs`]. Source: `ConfigurationControlManager.legacyAlterConfigs`.
pub(super) fn replace_configs(
    context: ControllerContext<'_>,
    request: &AlterConfigsRequest,
) -> ControllerResult {
    let resources = request.resources.iter().map(|resource| changes(context, resource)).collect();
    let changes = IncrementalAlterConfigsRequest::default()
        .with_resources(resources)
        .with_validate_only(request.validate_only);
    let ControllerResult { records, response } = alter_configs(context, &changes);
    ControllerResult { records, response: to_legacy_response(response) }
}

/// Returns the incremental changes that set the given configs and delete the resource's other configs.
fn changes(context: ControllerContext<'_>, resource: &LegacyResource) -> AlterConfigsResource {
    let set = |config: &LegacyConfig| {
        AlterableConfig::default().with_name(config.name.clone()).with_value(config.value.clone())
    };
    let key = ResourceType::from_code(resource.resource_type)
        .map(|kind| (kind, resource.resource_name.to_string()));
    let current =
        key.and_then(|key| context.image.configs.get(&key)).into_iter().flat_map(|values| values.keys());
    let others = current.filter(|name| !resource.configs.iter().any(|config| config.name.as_str() == **name));
    let delete = |name: &String| {
        let name = StrBytes::from_string(name.clone());
        AlterableConfig::default().with_name(name).with_config_operation(DELETE)
    };
    AlterConfigsResource::default()
        .with_resource_type(resource.resource_type)
        .with_resource_name(resource.resource_name.clone())
        .with_configs(resource.configs.iter().map(set).chain(others.map(delete)).collect())
}

fn to_legacy_response(response: Response) -> Response {
    let Response::IncrementalAlterConfigs(incremental) = response else { return response };
    let responses = incremental.responses.into_iter().map(|resource| {
        AlterConfigsResourceResponse::default()
            .with_error_code(resource.error_code)
            .with_error_message(resource.error_message)
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name)
    });
    AlterConfigsResponse::default().with_responses(responses.collect()).into()
}
