//! The annotations whose values the audit log records: ours, and those of the tools that deploy or
//! run an Etcd.

use crate::etcd::json::audit::content::{
    Content, ENUM, IDENTIFIER, INTEGER, OBJECT_NAME, PLAIN_WORDS, TIME, is_word,
};
use crate::etcd::{ANNOTATIONS, GARDENER_CONFIRMATION, is_qualified_name, is_rfc1123_subdomain};

/// Words with commas, as in `pre-install,pre-upgrade`.
const WORDS: Content =
    Content::IfValid(|list| list.split(',').all(|item| item.trim().split('-').all(is_word)));

/// Argo CD's options, as in `Prune=false,ServerSideApply=true`.
const OPTIONS: Content = Content::IfValid(|list| {
    list.split(',').all(|option| {
        let (name, value) = option.trim().split_once('=').unwrap_or((option, "true"));
        IDENTIFIER.accepts(name)
            && ["true", "false", "confirm", "background", "foreground", "orphan"].contains(&value)
    })
});

/// Argo CD's `APPLICATION:GROUP/KIND:NAMESPACE/NAME`.
const TRACKING_ID: Content = Content::IfValid(|id| {
    id.split_once(":druid.gardener.cloud/Etcd:").is_some_and(|(application, object)| {
        application.split('_').all(is_rfc1123_subdomain) && is_qualified_name(object)
    })
});

/// How the annotations begin with which Kubernetes and Prometheus configure a pod.
const POD_PREFIXES: [&str; 5] = [
    "container.apparmor.security.beta.kubernetes.io/",
    "container.seccomp.security.alpha.kubernetes.io/",
    "controller.kubernetes.io/",
    "prometheus.io/",
    "seccomp.security.alpha.kubernetes.io/",
];

/// Returns the form that an annotation's value should have, which decides whether it is recorded.
pub(crate) fn annotation_content(key: &str) -> Content {
    match key {
        "druid.gardener.cloud/operation"
        | "druid.gardener.cloud/suspend-etcd-spec-reconcile"
        | "druid.gardener.cloud/ignore-reconciliation"
        | "druid.gardener.cloud/disable-etcd-component-protection"
        | "druid.gardener.cloud/disable-etcd-runtime-component-creation"
        | "resources.druid.gardener.cloud/allow-unhealthy-pod-eviction"
        | "gardener.cloud/operation"
        | "gardener.cloud/scaled-to-multi-node"
        | GARDENER_CONFIRMATION
        | "helm.sh/resource-policy"
        | "kustomize.toolkit.fluxcd.io/force"
        | "kustomize.toolkit.fluxcd.io/prune"
        | "kustomize.toolkit.fluxcd.io/reconcile"
        | "kustomize.toolkit.fluxcd.io/ssa"
        | "kustomize.toolkit.fluxcd.io/substitute"
        | "helm.toolkit.fluxcd.io/driftDetection" => ENUM,
        "gardener.cloud/timestamp" | "reconcile.fluxcd.io/requestedAt" => TIME,
        "meta.helm.sh/release-name" | "meta.helm.sh/release-namespace" => OBJECT_NAME,
        "helm.sh/hook" | "helm.sh/hook-delete-policy" => WORDS,
        "helm.sh/hook-weight" | "argocd.argoproj.io/sync-wave" => INTEGER,
        "argocd.argoproj.io/hook"
        | "argocd.argoproj.io/hook-delete-policy"
        | "argocd.argoproj.io/sync-options"
        | "argocd.argoproj.io/compare-options" => OPTIONS,
        "argocd.argoproj.io/tracking-id" => TRACKING_ID,
        _ if POD_PREFIXES.iter().any(|prefix| key.starts_with(prefix)) => PLAIN_WORDS.of_entry(key),
        _ => {
            let own = ANNOTATIONS.iter().find(|own| own.name == key);
            own.map_or(Content::Unknown, |own| own.content)
        }
    }
}
