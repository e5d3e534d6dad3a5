//! Renders etcd's further settings and the health check as flags of the agent. Defaults add no
//! flag, and so restart no member.

use k8s_openapi::api::core::v1::PodSpec;

use super::Render;
use super::inputs::command;
use crate::etcd::OwnedHealthCheck;
use crate::etcd::settings::{self, ELECTION, HEARTBEAT, Settings};
use crate::etcd::users::TOKEN_SECONDS;

const SETTING_FLAG: &str = "--setting=";

/// Returns the settings that a pod, or a template, passes to the agent.
pub(crate) fn settings_of_pod(pod: &PodSpec) -> Settings {
    let flags = command(pod).filter_map(|word| word.strip_prefix(SETTING_FLAG)?.split_once('='));
    flags.map(|(name, value)| (name.to_owned(), value.into())).collect()
}

pub(super) fn flags(render: Render<'_>) -> Vec<String> {
    let desired = render.etcd.desired();
    let mut all = desired.settings();
    if let Some([heartbeat, election]) = render.target.times {
        all.insert(HEARTBEAT.to_owned(), heartbeat.into());
        all.insert(ELECTION.to_owned(), election.into());
    }

    let mut flags = Vec::new();
    for (name, value) in &all {
        if let Some(text) = settings::text(value) {
            flags.push(format!("{SETTING_FLAG}{name}={text}"));
        }
    }

    let check = &render.etcd.spec.health_check;
    if check.timeout_seconds > OwnedHealthCheck::default().timeout_seconds {
        flags.push(format!("--health-timeout={}", check.timeout_seconds));
    }

    let lifetime = desired.token_seconds();
    if lifetime != TOKEN_SECONDS {
        flags.push(format!("--token-lifetime={lifetime}"));
    }
    if check.write_check {
        flags.push("--write-check".to_owned());
    }
    flags
}
