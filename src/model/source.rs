//! A source whose members are pods of a StatefulSet, which the controller may scale down.

use serde_json::json;

use super::world::{SOURCE, World};
use crate::base::member::comparison::{Comparison, Verdict};
use crate::base::member::{ClusterId, Listed, TaskRequest, quorum};
use crate::controller::Etcd;
use crate::controller::observe::source_set::{REPLACED_BY, SourceSet, find_pod, leaving};

impl World {
    /// Lets a pod report the comparison that it is asked for.
    pub(super) fn compare(
        &mut self,
        site: usize,
        ordinal: u32,
        cluster: ClusterId,
        request: Option<&TaskRequest>,
    ) {
        let comparison = request.filter(|request| request.task.reports_in_stamp()).map(|request| {
            let last = self.sites[site]
                .pods
                .get(&ordinal)
                .and_then(|pod| pod.stamp.keys.comparison.clone());
            if let Some(last) = last
                && last.verdict == Verdict::Equal
                && last.request_id.as_ref() == Some(&request.request_id)
            {
                return last;
            }

            let voters: Vec<_> =
                self.members(cluster).into_iter().filter(|member| !member.learner).collect();
            let mut groups = vec![Vec::new(), Vec::new()];
            for voter in &voters {
                groups
                    [usize::from(self.upkeep.source_differs && self.source.contains(&voter.name))]
                .push(voter.id);
            }

            let all_run =
                voters.iter().all(|voter| self.running.values().any(|name| *name == voter.name));
            let verdict = match (all_run, groups[1].is_empty()) {
                (false, _) => Verdict::Undecided,
                (true, true) => Verdict::Equal,
                (true, false) => Verdict::Different,
            };

            Comparison {
                request_id: Some(request.request_id.clone()),
                verdict,
                scope: None,
                groups: if all_run { groups } else { Vec::new() },
                message: format!("{verdict:?}"),
            }
        });

        let site = &mut self.sites[site];
        if site.pods.get(&ordinal).is_some_and(|pod| pod.stamp.keys.comparison != comparison) {
            let version = site.next();
            let pod = site.pods.get_mut(&ordinal).unwrap();
            pod.version = version;
            pod.stamp.keys.comparison = comparison;
        }
    }

    /// Lets a pod note since when it has found each voter unhealthy.
    pub(super) fn note_unhealthy(&mut self, site: usize, ordinal: u32, members: &[Listed]) {
        let now = self.time();
        let Some(pod) = self.sites[site].pods.get_mut(&ordinal) else { return };
        let mut before = std::mem::take(&mut pod.stamp.cluster.unhealthy_since);
        for member in members.iter().filter(|member| member.unhealthy) {
            pod.stamp
                .cluster
                .unhealthy_since
                .insert(member.id, before.remove(&member.id).unwrap_or_else(|| now.to_string()));
        }
    }

    pub(super) fn source_sets(&self, etcd: &Etcd) -> Vec<SourceSet> {
        let Some(replicas) = self.source_replicas else { return Vec::new() };
        let metadata = json!({
            "name": "source",
            "namespace": "shop",
            "annotations": {REPLACED_BY: format!("shop/{}", etcd.name)}
        });
        let object = json!({"metadata": metadata, "spec": {"replicas": replicas}});
        let all = leaving(etcd).into_iter();

        all.map(|member| SourceSet {
            member: member.name.clone(),
            ordinal: find_pod(member).unwrap().ordinal,
            object: crate::controller::sample::to_typed(&object),
        })
        .collect()
    }

    /// Whether the StatefulSet has stopped a source member.
    pub(super) fn is_dropped(&self, member: &str) -> bool {
        let ordinal =
            member.strip_prefix("source-").and_then(|ordinal| ordinal.parse::<u64>().ok());
        ordinal.zip(self.source_replicas).is_some_and(|(ordinal, replicas)| ordinal >= replicas)
    }

    pub(super) fn scale_source(&mut self, replicas: u64) {
        let (dropped, running): (Vec<String>, Vec<String>) =
            self.source.iter().cloned().partition(|member| self.is_dropped(member));
        self.source_replicas = Some(replicas);
        for member in dropped {
            if !self.is_dropped(&member) {
                self.run(&member, &member);
            }
        }

        for member in running {
            if self.is_dropped(&member) {
                self.stop(&member);
            }
        }

        // A member that loses its disk at this moment is another fault.
        let voters: Vec<_> =
            self.members(SOURCE).into_iter().filter(|member| !member.learner).collect();
        if voters.iter().filter(|voter| !self.is_dropped(&voter.name)).count()
            < quorum(voters.len())
            && self.damaged.is_empty()
        {
            self.violation(
                "a source member is stopped for good, and the others are no quorum".to_owned(),
            );
        }
    }
}
