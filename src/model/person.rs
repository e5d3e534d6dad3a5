//! A user who reads the members' messages once nothing changes any more, and does exactly what they
//! ask for.

use crate::base::member::MemberId;
use crate::controller::observe::Pod;

use super::kubernetes::Kubernetes;
use super::run::Run;
use super::world::World;

impl Run {
    /// Checks that each member that isn't ready reports why.
    pub(super) fn check_waits(&self) {
        let world = &mut *self.world.borrow_mut();
        for pod in world.sites.iter().flat_map(Kubernetes::read_pods).collect::<Vec<_>>() {
            if pod.waits_for().is_none() && !pod.is_ready {
                world.violation(format!("{} isn't ready, and doesn't say why", pod.name));
            }
        }
    }

    /// Does the first thing for which a member's message asks.
    pub(super) fn follow_advice(&mut self) {
        let sites = self.world.borrow().sites.len();
        for site in 0..sites {
            let pods = self.world.borrow().sites[site].read_pods();
            if follow_condition(&mut self.world.borrow_mut(), site)
                || pods.iter().any(|pod| follow(&mut self.world.borrow_mut(), site, pod))
            {
                break;
            }
        }

        self.end_of_pods();
    }
}

/// Does what a message asks for. Returns `false` if it asks for nothing.
fn follow(world: &mut World, site: usize, pod: &Pod) -> bool {
    let Some(message) = pod.waits_for() else { return false };
    if message.contains("delete this one and create it under another name") {
        world.event(format!("a person creates it under another name, since {message}"));
        world.sites[site].change(|etcd| etcd.is_terminating = true);
        let (place, spec) = (world.sites[site].place, world.spec.clone());

        // A name that no other Etcd ever had.
        let name = format!("other{}", world.sites.len());
        if world.wished == site {
            world.wished = world.sites.len();
        }
        world.sites.push(Kubernetes::new(place, &name, &spec));
    } else if let Some((_, rest)) = message.split_once("etcdctl member remove ") {
        let id: String = rest.chars().take_while(char::is_ascii_hexdigit).collect();
        let id = MemberId(u64::from_str_radix(&id, 16).unwrap());
        world.event(format!("a person removes member {id}, since {message}"));
        for cluster in world.clusters.keys().copied().collect::<Vec<_>>() {
            let _ = world.remove(cluster, id, false);
        }
    } else if message.contains("delete the PVC") {
        world.event(format!("a person deletes pod and claim, since {message}"));
        world.sites[site].claims.remove(&pod.ordinal);
        world.sites[site].delete_pod(pod.ordinal);
    } else if let Some((_, rest)) = message.split_once("holds the data of ") {
        let other = rest
            .split_whitespace()
            .next()
            .and_then(|name| name.rsplit_once('-')?.1.parse().ok())
            .unwrap();
        world.event(format!("a person gives each pod its own PVC, since {message}"));
        world.sites[site].swap(pod.ordinal, other);
    } else {
        return false;
    }

    true
}

/// Does what the condition `Stalled` asks for about a source.
fn follow_condition(world: &mut World, site: usize) -> bool {
    let Some(message) =
        world.sites[site].etcd.status.condition("Stalled").map(|it| it.message.clone())
    else {
        return false;
    };

    if message.contains("raise spec.replicas") {
        world.sites[site].change(|etcd| etcd.spec.replicas = 3);
    } else if let Some((_, replicas)) =
        message.split_once("kubectl scale statefulset source -n shop --replicas=")
    {
        world.scale_source(replicas.parse().unwrap());
    } else {
        return false;
    }

    world.event(format!("a person follows the advice: {message}"));
    true
}
