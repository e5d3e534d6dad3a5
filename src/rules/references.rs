//! The rule about names of other things in a spec: an object, a key or an image must be able to have each.

use std::fmt::Display;

use super::report::Report;
use super::secrets::{Reference, secret_references};
use super::settings::Settings;
use super::view::{View, items};
use crate::etcd::{Field, Text, is_rfc1123_label, is_rfc1123_subdomain};

pub(super) const SUBDOMAIN: &str =
    "no object can have this name; write a-z, 0-9, - and ., beginning and ending with a letter or a digit";
/// Maximum length of an image, as in the CRD.
const IMAGE_MAX: usize = 1024;
/// Maximum length of a key in a Secret.
const KEY_MAX: usize = 253;

/// Checks the names of classes, the volume, Secrets and images.
pub(super) fn references(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(spec) = view.spec() else { return };
    let mut check =
        |field: &dyn Display, value: &Field<Text<'_>>, is_valid: fn(&str) -> bool, detail: &str| {
            if let Some(text) = value.text().filter(|text| !is_valid(text)) {
                report.invalid(field, text, detail);
            }
        };
    check(&"spec.storageClass", &spec.storage_class, is_name_or_empty, SUBDOMAIN);
    check(&"spec.priorityClassName", &spec.priority_class_name, is_name_or_empty, SUBDOMAIN);
    check(&"spec.serviceAccountName", &spec.service_account_name, is_name_or_empty, SUBDOMAIN);
    for (index, secret) in items(&spec.image_pull_secrets).map(|(index, secret)| (index, &secret.name)) {
        check(&format_args!("spec.imagePullSecrets[{index}].name"), secret, is_rfc1123_subdomain, SUBDOMAIN);
    }
    let detail =
        "the pods' volume has this name, so it must be an RFC 1123 label; write 1 to 63 of a-z, 0-9 and -";
    check(&"spec.volumeClaimTemplate", &spec.volume_claim_template, is_rfc1123_label, detail);
    let (etcd, backup) = (view.config(), view.backup());
    let images = [
        ("spec.etcd.image", etcd.map(|etcd| &etcd.image)),
        ("spec.backup.image", backup.map(|all| &all.image)),
    ];
    for (field, image) in images.into_iter().filter_map(|(field, image)| Some((field, image?))) {
        let detail =
            "is no reference to an image; write REGISTRY/NAME:TAG, without a scheme, with NAME in lower case";
        check(&field, image, is_image, detail);
    }
    for Reference { path, field, .. } in secret_references(view) {
        let Some(secret) = field.get() else { continue };
        check(&format_args!("{path}.name"), &secret.name, is_name_or_empty, SUBDOMAIN);
        let detail = "no key of a Secret can have this name; write A-Z a-z 0-9 - _ ., such as \"ca.crt\"";
        check(&format_args!("{path}.dataKey"), &secret.data_key, is_key, detail);
    }
}

/// An empty class is the default one. `tls-secret-refs` reports an empty name of a Secret.
fn is_name_or_empty(name: &str) -> bool {
    name.is_empty() || is_rfc1123_subdomain(name)
}

pub(super) fn is_key(key: &str) -> bool {
    let is_plain = key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    is_plain && (1..=KEY_MAX).contains(&key.len()) && key != "." && !key.starts_with("..")
}

fn is_image(image: &str) -> bool {
    let name = image.split_once('@').map_or(image, |(name, _)| name);
    let is_registry = |first: &str| first.contains(['.', ':']);
    let path = name.split_once('/').filter(|(first, _)| is_registry(first)).map_or(name, |(_, path)| path);
    let (path, tag) = path.split_once(':').unwrap_or((path, "latest"));
    let is_made_of = |text: &str, is_letter: fn(&u8) -> bool| {
        let is_valid = |byte: u8| is_letter(&byte) || byte.is_ascii_digit() || b"-_.".contains(&byte);
        !text.is_empty() && text.bytes().all(is_valid)
    };
    image.len() <= IMAGE_MAX
        && image.bytes().all(|byte| byte.is_ascii_graphic())
        && path.split('/').all(|part| is_made_of(part, u8::is_ascii_lowercase))
        && is_made_of(tag, u8::is_ascii_alphabetic)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_are_told_from_slips() {
        for image in
            ["etcd", "etcd:3.6.1-0", "Registry.example:5000/a/etcd:RC_1", "etcd@sha256:ab", "[::1]:5000/etcd"]
        {
            assert!(is_image(image), "{image}");
        }
        for image in ["", "etcd:", " etcd", "Etcd:3.6", "https://registry.example/etcd", "a//b", "etcd:v3:6"]
        {
            assert!(!is_image(image), "{image}");
        }
    }
}
