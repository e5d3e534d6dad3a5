//! The names of objects, keys and images that a spec refers to. Each must be a valid name of its
//! kind.

use std::fmt::Display;

use crate::base::text::phrase::{phrase, plain, quote, removal, string};
use crate::etcd::image::{self, after_login};
use crate::etcd::{Field, Text, is_key, is_rfc1123_label};
use crate::rules::common::names::check_object_name;
use crate::rules::finding::{Finding, Report, invalid, required};
use crate::rules::input::secrets::{SecretReference, secret_references};
use crate::rules::input::{IMAGE, NAMESPACE, Settings, View, items};

/// Checks that references to Secrets are complete and stay in the Etcd's namespace: pods can't
/// mount Secrets of other namespaces.
pub(super) fn tls_secret_refs(view: &View<'_>, _: &Settings, report: &mut Report) {
    for reference in secret_references(view) {
        report.add(check_is_named(&reference));
        report.add(check_namespace(&reference, view.namespace));
    }
}

/// Finds a reference without a name, if a pod needs that Secret to start.
fn check_is_named(SecretReference { path, field, holds }: &SecretReference<'_>) -> Option<Finding> {
    // `holds` describes the content, and is `None` for an optional Secret.
    let holds = (*holds)?;
    let name = match field {
        Field::Wrong(_) => return None,
        Field::Absent => &Field::Absent,
        Field::Set(secret) => &secret.name,
    };

    let draft = match name {
        Field::Absent => required(format_args!("{path}.name")),
        Field::Set(name) if name.is_empty() => invalid(format_args!("{path}.name"), name),
        Field::Set(_) | Field::Wrong(_) => return None,
    };
    let fix = phrase!("write the name of the Secret that holds {}", holds);
    Some(draft.because("a pod can't start without this Secret").fix(fix))
}

fn check_namespace(
    SecretReference { path, field, .. }: &SecretReference<'_>,
    own: &str,
) -> Option<Finding> {
    let namespace = field.get()?.namespace.text()?;
    if namespace.is_empty() || namespace == own {
        return None;
    }

    // A manifest in a file may have no namespace.
    let fix = match own {
        "" => removal("remove the namespace"),
        own => {
            phrase!(
                "{}, and put the Secret into {}",
                removal("remove the namespace"),
                quote(own).if_removed("the Etcd's namespace")
            )
        }
    };
    let draft = invalid(format_args!("{path}.namespace"), namespace);

    Some(
        draft
            .because("pods mount Secrets of their own namespace only")
            .fix(fix)
            .related_to(NAMESPACE)
            .with_input_fields(&[NAMESPACE]),
    )
}

/// Checks the names of classes, the volume, Secrets and images.
pub(super) fn references(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(spec) = view.spec() else { return };
    report.add(check_name_or_empty("spec.storageClass", &spec.storage_class));
    report.add(check_name_or_empty("spec.priorityClassName", &spec.priority_class_name));
    report.add(check_name_or_empty("spec.serviceAccountName", &spec.service_account_name));

    for (index, secret) in items(&spec.image_pull_secrets) {
        if let Some(name) = secret.name.text() {
            report
                .add(check_object_name(format_args!("spec.imagePullSecrets[{index}].name"), name));
        }
    }

    if let Some(name) = spec.volume_claim_template.text().filter(|name| !is_rfc1123_label(name)) {
        let problem = "the pods' volume has this name, so it must be an RFC 1123 label";
        report.add(
            invalid("spec.volumeClaimTemplate", name)
                .because(problem)
                .fix("write 1 to 63 of a-z, 0-9 and -"),
        );
    }

    report.add(check_image(IMAGE, view.image()));
    report.add(check_image(
        "spec.backup.image",
        view.backup().and_then(|backup| backup.image.text()),
    ));
    for SecretReference { path, field, .. } in secret_references(view) {
        let Some(secret) = field.get() else { continue };
        report.add(check_name_or_empty(format_args!("{path}.name"), &secret.name));
        if let Some(key) = secret.data_key.text().filter(|key| !is_key(key)) {
            let draft = invalid(format_args!("{path}.dataKey"), key)
                .because("no key of a Secret can have this name");
            report.add(draft.fix(phrase!("write A-Z a-z 0-9 - _ ., such as {}", string("ca.crt"))));
        }
    }
}

/// Checks a name that may be empty. An empty class means the default class, and `tls-secret-refs`
/// reports an empty name of a Secret.
fn check_name_or_empty(field: impl Display, name: &Field<Text<'_>>) -> Option<Finding> {
    check_object_name(field, name.text().filter(|name| !name.is_empty())?)
}

fn check_image(field: &str, image: Option<&str>) -> Option<Finding> {
    let image = image?;
    let error = image::check_image(image).err()?;
    let draft = invalid(field, image).because("is no reference to an image");
    // As in `user:password@registry/etcd`. A mistyped digest, as in `etcd@sha265:…`, is no login.
    let has_login = after_login(image)
        .is_some_and(|rest| rest.contains(['/', ':']) && !rest.starts_with("@sha"));
    if has_login {
        return Some(
            draft
                .fix("remove the login before the @, and name its Secret in spec.imagePullSecrets"),
        );
    }
    Some(draft.fix(plain(error)))
}
