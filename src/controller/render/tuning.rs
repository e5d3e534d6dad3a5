//! Renders etcd's further settings and the health check as flags of the agent. Defaults add no flag, and so restart no member.

use serde_json::Value;

use super::Render;
use super::inputs::command;
use crate::etcd::OwnedHealthCheck;
use crate::etcd::settings::{self, ELECTION, HEARTBEAT, Settings};
use crate::etcd::users::TOKEN_SECONDS;

const SETTING: &str = "--setting=";

/// Returns the settings that a pod, or a template, gives to its agent.
pub(in crate::controller) fn settings_of_pod(pod: &Value) -> Settings {
    let flags = command(pod).filter_map(|word| word.strip_prefix(SETTING)?.split_once('='));
    flags.map(|(name, value)| (name.to_owned(), value.into())).collect()
}

pub(super) fn flags(render: Render<'_>) -> Vec<String> {
    let desired = render.etcd.desired();
    let mut all = desired.settings();
    for (name, time) in [HEARTBEAT, ELECTION].into_iter().zip(render.target.times.into_iter().flatten()) {
        all.insert(name.to_owned(), time.into());
    }
    let all =
        all.iter().filter_map(|(name, value)| Some(format!("{SETTING}{name}={}", settings::text(value)?)));
    let check = &render.etcd.spec.health_check;
    let is_longer = check.timeout_seconds > OwnedHealthCheck::default().timeout_seconds;
    let lifetime = desired.token_seconds();
    all.chain(is_longer.then(|| format!("--health-timeout={}", check.timeout_seconds)))
        .chain((lifetime != TOKEN_SECONDS).then(|| format!("--token-lifetime={lifetime}")))
        .chain(check.write_check.then(|| "--write-check".to_owned()))
        .collect()
}
