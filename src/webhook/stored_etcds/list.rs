//! Lists the stored Etcds once, in the same reduced form as the watch.

use kube::api::ListParams;
use kube::{Api, Client};

use super::watched::WatchedEtcd;
use crate::base::kubernetes::{CallError, PAGE_SIZE, Target};
use crate::etcd::{DEFINITION, GROUP, RESOURCE, VERSION};

/// Lists the Etcds of a namespace, or of all namespaces.
pub(crate) async fn list(
    client: &Client,
    namespace: Option<&str>,
) -> Result<Vec<WatchedEtcd>, CallError> {
    let api: Api<WatchedEtcd> = match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    };

    let mut all = Vec::new();
    let mut params = ListParams::default().limit(PAGE_SIZE);
    loop {
        let page = Target::list(DEFINITION, namespace).call(api.list(&params)).await?;
        all.extend(page.items);
        match page.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => params = params.continue_token(&token),
            None => return Ok(all),
        }
    }
}

/// Whether the installed CRD is etcd-warden's, and not etcd-druid's. Asks API discovery, which
/// needs no permission.
pub(crate) async fn has_own_crd(client: &Client) -> Result<bool, CallError> {
    let version = format!("{GROUP}/{VERSION}");
    let found =
        Target::all("get", DEFINITION).call(client.list_api_group_resources(&version)).await?;
    let etcds = found.resources.into_iter().filter(|resource| resource.name == RESOURCE);
    Ok(etcds
        .flat_map(|resource| resource.categories.unwrap_or_default())
        .any(|name| name == "etcd-warden"))
}
