//! Tests properties that the controller's decisions have in every state.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;

/// Generates a pod in any state that can occur during a bootstrap, or no pod.
fn any_pod(ordinal: u32) -> impl Strategy<Value = Option<Pod>> {
    let permit = prop_oneof![Just(None), (1_u32..4, any::<bool>()).prop_map(Some)];
    let used = prop_oneof![Just(None), (1_u32..4).prop_map(Some)];
    (0..8_u8, permit, used, any::<bool>()).prop_map(move |(state, permit, used, ready)| {
        let mut pod = match state {
            0 => return None,
            1 => Pod { report_state: ReportState::Stale, ..pod(ordinal, report(ordinal)) },
            2 => voter(ordinal),
            3 => Pod { is_terminating: true, ..pod(ordinal, report(ordinal)) },
            // The agent has just used its permit.
            4 => pod(ordinal, Report { waiting: None, ..report(ordinal) }),
            _ => pod(ordinal, report(ordinal)),
        };

        pod.is_ready &= ready;
        pod.permit = permit.map(|(attempt, ours)| {
            let initial_cluster = if ours { initial_cluster() } else { "another".to_owned() };
            HeldPermit::Valid(BootstrapPermit {
                token: BootstrapPermit::token(UID, attempt),
                initial_cluster,
                restore: None,
            })
        });

        if let ReportState::Current(report) = &mut pod.report_state {
            report.used_permit = used.map(|attempt| BootstrapPermit::token(UID, attempt));
        }
        Some(pod)
    })
}

/// Whether a pod runs no etcd and isn't about to start it.
fn is_idle(pod: &Pod) -> bool {
    pod.report().is_some_and(|report| {
        report.waiting.as_ref().is_some_and(|waiting| waiting.why == WaitReason::AwaitingBootstrap)
    })
}

fn initial_cluster() -> String {
    let world = World::new(&three());
    let config: Config = config(&world.etcd, &Target::from_etcd(&world.etcd)).unwrap();
    config.initial_cluster()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(by_depth(24, 256, 256)))]
    /// A permit is granted only if no earlier one can have created a cluster, or still can.
    #[test]
    fn granting_permits_is_safe(
        pods in (any_pod(0), any_pod(1), any_pod(2)),
        recorded in any::<bool>(),
        attempt in prop_oneof![Just(None), (1_u32..4).prop_map(Some)],
    ) {
        let mut world = World::new(&three());
        world.pods = [pods.0, pods.1, pods.2].into_iter().flatten().collect();
        world.etcd.status.bootstrap_attempt = attempt;
        if recorded {
            world.record("9");
        }
        let decision = world.decide();
        let permits: BTreeMap<String, String> = given(&decision.writes).into_iter().collect();
        if let Some(next) = decision.status.bootstrap_attempt.filter(|_| decision.status.bootstrap_attempt != attempt) {
            prop_assert!(attempt.is_none_or(|attempt| next > attempt));
            prop_assert!(permits.is_empty(), "recorded first");
            prop_assert!(world.pods.iter().all(is_idle), "a word is being used");
        }
        if permits.is_empty() {
            return Ok(());
        }
        prop_assert!(!recorded);
        prop_assert_eq!(world.pods.len(), 3);
        for pod in &world.pods {
            let report = pod.report().unwrap();
            prop_assert_eq!(&report.volume, &Volume::Empty);
            prop_assert!(report.role.is_none() && !pod.is_terminating && is_idle(pod));
            for token in permits.values() {
                prop_assert_ne!(
                    report.used_permit.as_ref(), Some(token), "a new attempt has a new token"
                );
                prop_assert_eq!(token, &BootstrapPermit::token(UID, attempt.unwrap()));
                if let Some(HeldPermit::Valid(held)) = &pod.permit {
                    prop_assert_eq!(&held.token, token, "no two attempts at once");
                    prop_assert_eq!(&held.initial_cluster, &initial_cluster());
                }
            }
        }
    }

    /// In every state the status settles: deciding again writes nothing new.
    #[test]
    fn status_settles(pods in (any_pod(0), any_pod(1), any_pod(2)), joins in any::<bool>()) {
        let mut world = World::new(&if joins { joining() } else { three() });
        world.pods = [pods.0, pods.1, pods.2].into_iter().flatten().collect();
        world.settle();
    }

    /// At most one pod is replaced, and only if the cluster can do without it.
    #[test]
    fn replacing_pods_is_safe(
        pods in (any_pod(0), any_pod(1), any_pod(2)),
        outdated in any::<[bool; 3]>(),
    ) {
        let mut world = World::new(&three());
        world.pods = [pods.0, pods.1, pods.2].into_iter().flatten().collect();
        world.record("9");
        for pod in &mut world.pods {
            if outdated[pod.ordinal as usize] {
                pod.revision = "main-old".to_owned();
            }
        }
        let decision = world.decide();
        let replaced: Vec<&Pod> = world.pods.iter().filter(|pod| decision.writes.iter().any(|step| matches!(
            step,
            Write::ReplacePod { pod: seen, .. } if seen.name == pod.name
        ))).collect();
        prop_assert!(replaced.len() <= 1);
        if let [pod] = replaced[..] {
            prop_assert!(outdated[pod.ordinal as usize] && world.pods.len() == 3);
            let all_well = world.pods.iter().all(|pod| pod.is_ready && pod.is_voter());
            let others_well =
                world.pods.iter().all(|other| other.uid == pod.uid || other.is_ready && other.is_voter());
            let gives_nothing = !pod.is_running || !pod.is_voter();
            prop_assert!(others_well || gives_nothing);
            if all_well && pod.role() == Some(Role::Leader) {
                prop_assert!(outdated == [true, false, false]);
            }
        }
    }
}
