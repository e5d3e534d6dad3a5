//! Names the successor of a field that a later release of etcd-druid has replaced. The webhook
//! doesn't: where a request has such a field, the installed CRD has it too.

use serde_json::Value;

use super::own::{self, REPLACED_FIELD};
use crate::etcd::druid::crd::{REPLACED_FIELDS, ReplacedField};
use crate::etcd::raw::at;
use crate::lint::diagnostics::{Finding, Level};
use crate::lint::manifest::Part;

/// Reports the replaced fields of a manifest, except those that the stored object has already.
pub(super) fn find_replaced(etcd: Part<'_>, old: Option<&Value>) -> Vec<Finding> {
    let is_new = |field: &&ReplacedField| old.is_none_or(|old| at(old, field.path).is_null());
    REPLACED_FIELDS.iter().filter(is_new).filter_map(|field| warn_if_set(etcd, field)).collect()
}

fn warn_if_set(etcd: Part<'_>, field: &ReplacedField) -> Option<Finding> {
    let ReplacedField { path, successor, is_removed, since } = *field;
    let written = path.split('.').try_fold(etcd, |parent, name| parent.field(name))?;
    if written.is_null() {
        return None;
    }

    let (message, help) = if is_removed {
        (
            format!("etcd-druid {since} and later have no {path}: kubectl rejects it there"),
            format!("for these releases, write {successor}"),
        )
    } else {
        (
            format!("{path} is deprecated since etcd-druid {since}"),
            format!("in a new Etcd for these releases, write {successor}"),
        )
    };
    let span = written.location().at_key().span;
    let finding = own::at(Level::Warning, REPLACED_FIELD, span, message, Some(help));
    Some(Finding { field: Some(path.to_owned()), ..finding })
}

#[cfg(test)]
mod tests {
    use crate::lint::{Filter, Lint, Source};
    use crate::rules::Settings;
    use crate::webhook::admission::{Audited, Policy};

    const PEER_URLS: &str = "etcd: {additionalAdvertisePeerURLs: [{memberName: a-0, urls: \
                             ['http://a.example:2380']}]}";
    const ADDRESSES: &str = "etcd: {}, externallyManagedMemberAddresses: [10.0.0.1]";

    fn manifest(fields: &str) -> String {
        format!(
            "apiVersion: druid.gardener.cloud/v1alpha1\nkind: Etcd\nmetadata: {{name: a}}\n\
             spec: {{replicas: 1, labels: {{}}, backup: {{}}, {fields}}}\n"
        )
    }

    /// Returns the help of each warning about a replaced field.
    fn advice(settings: Settings, old: &str, new: &str) -> Vec<String> {
        let lint = Lint::new(Policy::new(settings, Audited::Nothing), Filter::default());
        let stored = lint.stored(Source::new("old", old)).0;
        let mut findings = lint.text(Source::new("new", new), &stored).report.findings;
        findings.retain(|finding| finding.rule == super::REPLACED_FIELD);
        findings.into_iter().filter_map(|finding| finding.help).collect()
    }

    #[test]
    fn successor_is_named_for_etcd_druid() {
        for (fields, successor) in [
            (PEER_URLS, "spec.etcd.additionalAdvertisedURLs.peerURLs"),
            (ADDRESSES, "spec.etcd.externallyManagedMembers.addresses"),
        ] {
            let advice = advice(Settings::default(), "", &manifest(fields));
            assert!(matches!(&advice[..], [help] if help.ends_with(successor)), "{advice:?}");
        }
    }

    #[test]
    fn controller_and_stored_field_get_no_warning() {
        let text = manifest(PEER_URLS);
        let controller =
            Settings { controller_user: Some(Settings::UNNAMED_CONTROLLER), ..Settings::default() };

        assert_eq!(advice(controller, "", &text), [""; 0]);
        assert_eq!(advice(Settings::default(), &text, &text), [""; 0]);
    }
}
