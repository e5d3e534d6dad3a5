//! The objects of an earlier Etcd of the same name. A backup tool has restored these objects, or
//! they have outlived their Etcd.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::inputs::Inputs;
use super::object::LiveObject;
use crate::controller::etcd::Etcd;
use crate::controller::kind::Kind;
use crate::controller::render::first_claim;
use crate::controller::render::{BELONGS_TO, MANAGED_BY, MANAGER, PART_OF, claim_template};
use crate::controller::safeguard::Safeguard;
use crate::controller::typed::MetadataExt as _;

/// Whether the controller has created an object for an Etcd of this name, with any UID.
pub(crate) fn was_created_for(object: &ObjectMeta, etcd: &Etcd) -> bool {
    let label = |key| object.label(key);
    match object.annotation(BELONGS_TO) {
        Some(uid) if uid == etcd.uid => true,
        Some(_) => label(MANAGED_BY) == Some(MANAGER) && label(PART_OF) == Some(&etcd.name),
        None => false,
    }
}

impl Inputs {
    /// Whether an object is this Etcd's, or is about to be adopted.
    pub(crate) fn owns(&self, live: &LiveObject) -> bool {
        if live.belongs_to(&self.etcd.uid) {
            return true;
        }
        was_created_for(live.metadata(), &self.etcd)
            && self.difference_from_earlier_etcd().is_none()
            && Safeguard::Adopt.is_on()
    }

    /// Names an immutable field in which the earlier Etcd differed. With this spec, the earlier
    /// members would get other names, or other volumes.
    pub(crate) fn difference_from_earlier_etcd(&self) -> Option<String> {
        if let Some(config) = self.config()
            && config.owner.member_name_prefix != self.etcd.spec.member_name_prefix
        {
            return Some(match config.owner.member_name_prefix {
                Some(prefix) => format!("spec.memberNamePrefix {prefix:?}"),
                None => "no spec.memberNamePrefix".to_owned(),
            });
        }

        let set = self.object(Kind::StatefulSet, &self.etcd.name)?;
        let template = first_claim(set.as_set()?)?.metadata.name.as_deref()?;
        (template != claim_template(&self.etcd))
            .then(|| format!("spec.volumeClaimTemplate {template:?}"))
    }
}
