//! The DNS names of an Etcd's own Services and pods.

/// The DNS names of an Etcd's own Services and pods.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnNames<'a> {
    /// Name of the Etcd.
    pub(crate) name: &'a str,
    /// Namespace of the Etcd.
    pub(crate) namespace: &'a str,
}

impl OwnNames<'_> {
    /// Whether a host name is one of the Etcd's own: `<name>-client`, `<name>-members`,
    /// `<name>-peer` or a pod below such a Service, alone or followed by the Etcd's namespace and
    /// optionally `svc` or `svc.cluster.local`. Any other domain may belong to another Kubernetes
    /// cluster. The host name must be in lower case and without a trailing dot.
    pub(crate) fn contains(&self, host: &str) -> bool {
        if self.name.is_empty() || !host.contains(self.name) {
            return false;
        }

        let labels: Vec<&str> = host.split('.').collect();
        (0..labels.len()).any(|index| {
            let service = labels.get(index).and_then(|label| label.strip_prefix(self.name));
            let is_own = matches!(service, Some("-peer" | "-members"))
                || (index == 0 && service == Some("-client"));
            is_own && self.is_in_namespace(labels.get(index + 1..).unwrap_or_default())
        })
    }

    /// Whether a host name is one of the Etcd's own if it ends in this Kubernetes cluster's domain,
    /// which isn't known. `clusterset.local` is reserved for Services across clusters.
    pub(crate) fn may_contain(&self, host: &str) -> bool {
        if !host.contains(self.name) {
            return false;
        }

        let Some((service, domain)) = host.split_once(".svc.") else { return false };
        !matches!(domain, "cluster.local" | "clusterset.local")
            && self.contains(&format!("{service}.svc"))
    }

    fn is_in_namespace(&self, rest: &[&str]) -> bool {
        match rest {
            [] => true,
            [namespace] | [namespace, "svc"] | [namespace, "svc", "cluster", "local"] => {
                *namespace == self.namespace
            }
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_own_names_are_recognized() {
        let own = OwnNames { name: "c2", namespace: "ns" };
        for host in [
            "c2-peer",
            "c2-client",
            "c2-peer.ns",
            "c2-client.ns.svc",
            "c2-client.ns.svc.cluster.local",
            "c2-0.c2-peer.ns.svc",
            "c2-17.c2-peer",
            "c2-members.ns",
            "10-244-0-7.c2-members.ns.svc",
        ] {
            assert!(own.contains(host), "{host}");
        }

        for host in [
            "c2",
            "c1-peer",
            "c2-0",
            "c2-peer.other.svc",
            "c2-0.c2-peer.other.svc.cluster.local",
            "c2-peer.ns.example",
            "c2-0.cluster-a.c2-peer.ns.svc.clusterset.local",
            "c2-client.ns.svc.clusterset.local",
            "c2-0.c2-peer.ns.svc.cluster-b.local",
            "c2-0.c2-peer.ns.svc.cluster.local.example",
            "x.c2-client.ns.svc",
            "xc2-peer.ns",
        ] {
            assert!(!own.contains(host), "{host}");
        }
    }
}
