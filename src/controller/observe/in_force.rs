//! The spec that is in force: the written one, with what autoscaling has decided and with a spare member. Nothing of that is
//! written back, so it never differs from a manifest in Git.

use std::borrow::Cow;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity as Amount;

use super::replacement::has_spare;
use crate::controller::etcd::Etcd;
use crate::controller::render::default_resources;
use crate::etcd::checks::Quantity;
use crate::etcd::{Autoscaled, IntOrText, OwnedSpec, Text};

pub(super) fn in_force(etcd: &Etcd) -> Cow<'_, Etcd> {
    let mut in_force = Cow::Borrowed(etcd);
    if has_spare(etcd) {
        in_force.to_mut().spec.replicas += 1;
    }
    if let Some(scaled) = &etcd.status.autoscaling {
        apply(scaled, &mut in_force.to_mut().spec);
    }
    in_force
}

fn apply(scaled: &Autoscaled, spec: &mut OwnedSpec) {
    for (written, scaled) in
        [(&mut spec.etcd.quota, &scaled.quota), (&mut spec.storage_capacity, &scaled.storage_capacity)]
    {
        if let Some(scaled) =
            scaled.as_ref().filter(|scaled| Quantity::read(scaled) > Quantity::read(&written.as_text()))
        {
            *written = IntOrText::Text(Text(scaled.clone().into()));
        }
    }
    for (name, scaled) in [("cpu", &scaled.cpu), ("memory", &scaled.memory)] {
        let Some(scaled) = scaled.as_ref().filter(|_| spec.autoscaling.compute.is_some()) else { continue };
        let resources = spec.etcd.resources.get_or_insert_with(default_resources);
        // The limit may just have been lowered, and a pod with a higher request is rejected.
        let limit = resources.limits.as_ref().and_then(|limits| limits.get(name));
        let request = limit.filter(|limit| Quantity::read(&limit.0) < Quantity::read(scaled)).cloned();
        resources
            .requests
            .get_or_insert_default()
            .insert(name.to_owned(), request.unwrap_or_else(|| Amount(scaled.clone())));
    }
}
