//! `takeover` moves a running cluster from etcd-druid to etcd-warden's controller, and `hand-back`
//! returns it. Both check what the controller can't see, request the change by an annotation, and
//! follow the condition `TakenOver`.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::time::sleep;

use super::print::{DRY_RUN, MessageKind, PrintedSteps};
use super::{Common, WaitArgs};
use crate::admin::import::{Survey, image_for};
use crate::admin::remote::RemoteEtcd;
use crate::admin::remote::operations::{WriteMode, patch};
use crate::admin::remote::takeover::{checks_of_cluster, release_secrets, survey, webhook};
use crate::base::text::escaped;
use crate::cli::{CommandError, failed};
use crate::controller::render::backup_store;
use crate::controller::takeover::{
    KeptSetting, TakeoverCheck, TakeoverState, check_external_members,
};
use crate::controller::{Etcd, preview_takeover};
use crate::etcd::annotations::{FORMER_IMAGE, HAND_BACK, TAKEOVER};
use crate::etcd::{ConditionType, Minor, Release, druid, operation};

const TAKEOVER_STEPS: [&str; 7] = [
    "the cluster's id is recorded, so that no other cluster can be formed",
    "Services, budget and configuration serve old and new pods",
    "etcd-druid's StatefulSet is deleted, and its pods stay",
    "a new StatefulSet adopts the pods",
    "one pod after the other is replaced, while all others are healthy, the leader last",
    "the objects serve the new pods alone, and etcd-druid's finalizers are removed",
    "backups go on in the same prefix, with a full snapshot. etcd-druid's snapshots stay until you \
     delete them",
];

const HAND_BACK_STEPS: [&str; 4] = [
    "Services and budget serve old and new pods",
    "the StatefulSet is deleted, and its pods stay",
    "pods, volumes and objects get etcd-druid's label, and spec.etcd.image is as before",
    "you start etcd-druid, which replaces one pod after the other",
];

pub(super) async fn take_over(common: &Common, image: Option<String>) -> Result<(), CommandError> {
    let (remote, etcd) = common.connect().await?;
    let name = &etcd.name;
    let (change, steps): (Value, &[&str]) = match TakeoverState::from_etcd(&etcd) {
        Some(TakeoverState::ManagedByDruid | TakeoverState::ChecksFailed) => {
            (check_takeover(common, &remote, &etcd, image).await?, &TAKEOVER_STEPS)
        }
        Some(TakeoverState::DruidRuns) => {
            return Err(CommandError::Failed(format!(
                "etcd-druid hasn't created the cluster of {name}: stop etcd-druid, and the \
                 controller runs it"
            )));
        }
        Some(TakeoverState::HandingBack) => {
            return Err(CommandError::Failed(format!(
                "{name} is being handed back: wait until that has ended"
            )));
        }
        // Resume an interrupted command. The patch only withdraws a hand-back that hasn't begun.
        Some(
            TakeoverState::InProgress | TakeoverState::Complete | TakeoverState::HandBackWaits,
        ) => {
            common.wait.say(&format!("the takeover of {name} has begun already\n"))?;
            (json!({"metadata": {"annotations": {HAND_BACK: null}}}), &[])
        }
        None if etcd.has_finalizer() => {
            return Err(CommandError::Failed(format!("etcd-warden runs {name} already")));
        }
        None => {
            return Err(CommandError::Failed(format!(
                "{name} has no condition TakenOver: install etcd-warden's controller, which \
                 says whether it is etcd-druid's"
            )));
        }
    };

    let should_wait = store_request(common, &remote, &change, steps).await?;
    if !should_wait {
        return Ok(());
    }

    let is_done = |etcd: &Etcd| {
        TakeoverState::from_etcd(etcd) == Some(TakeoverState::Complete)
            && etcd.status.ready == Some(true)
    };
    let etcd = follow_condition(&remote, &common.wait, is_done).await?;
    release_secrets(&remote, &etcd).await?;
    common.wait.say(&format!(
        "{name} is taken over. Write the same spec.etcd.image and settings into your manifest\n"
    ))?;
    common.wait.conclude(&remote, None, operation::OpState::Succeeded.name(), "taken over")
}

/// Prints every check. Returns the patch that requests the takeover.
async fn check_takeover(
    common: &Common,
    remote: &RemoteEtcd,
    etcd: &Etcd,
    image: Option<String>,
) -> Result<Value, CommandError> {
    // This check fails alone, since with external members the advice of the others would be wrong.
    print_and_enforce_checks(common, check_external_members(etcd).as_slice())?;

    let survey = survey(|| common.etcd.cluster.kubectl(), remote, etcd).await;
    let found = survey.as_ref().ok();
    // Only an image of plain etcd has etcd's version as its tag. etcd-druid runs etcd-wrapper.
    let plain_image = etcd.spec.etcd.image.clone().filter(|image| Minor::of_image(image).is_some());
    let former_image =
        image_for_druid(etcd).or_else(|| etcd.annotations.get(FORMER_IMAGE).cloned());

    // If the cluster doesn't answer, the placeholders 3.5.0 and "1" for its release and its id let
    // the other checks run.
    let release = found.and_then(Survey::release).unwrap_or(Release::new(3, 5, 0));
    let image = image.or(plain_image).unwrap_or_else(|| image_for(release));
    let cluster = found.map(|found| found.cluster.to_string());

    let mut wanted = etcd.clone();
    wanted.spec.etcd.image = Some(image.clone());
    wanted
        .annotations
        .insert(TAKEOVER.to_owned(), cluster.clone().unwrap_or_else(|| "1".to_owned()));

    let preview = preview_takeover(&remote.cluster.client, &wanted).await?;
    let mut checks = preview.forward;
    // "its" is etcd-druid's: this line follows the first check, which is about etcd-druid.
    checks.insert(1, ("its webhook is gone", webhook(remote).await?));
    if backup_store(&wanted).is_ok_and(|store| store.secret.is_some()) {
        checks.push((
            "the store's credentials can be used",
            remote.store(&wanted).await.err().map(|error| error.to_string()),
        ));
    }

    checks.push(("every member answers", survey.as_ref().err().map(ToString::to_string)));
    if let (Some(found), Some(config)) = (found, preview.config) {
        checks.extend(checks_of_cluster(found, &config, &image));
    }

    print_and_enforce_checks(common, &checks)?;

    let downtime_note = if etcd.spec.replicas < 3 {
        ". With fewer than three members, it is away while a pod is replaced"
    } else {
        ""
    };
    let backup_note = if etcd.spec.backup.store.is_none() {
        ". It has no backups: run etcdctl snapshot save first"
    } else {
        ""
    };

    common.wait.say(&escaped(&format!(
        "cluster {} gets the image {image}{downtime_note}{backup_note}",
        cluster.as_deref().unwrap_or_default()
    )))?;
    common.wait.say("\n")?;
    print_kept(common, &preview.kept_forward)?;

    let mut change = json!({
        "metadata": {
            "uid": etcd.uid,
            "annotations": {TAKEOVER: cluster, HAND_BACK: null, FORMER_IMAGE: former_image}
        },
        "spec": {"etcd": {"image": image}},
    });
    for setting in &preview.kept_forward {
        setting.add_to(&mut change);
    }
    Ok(change)
}

fn print_kept(common: &Common, settings: &[KeptSetting]) -> Result<(), CommandError> {
    if !settings.is_empty() {
        common.wait.say("the spec gets the settings that the members run with:\n")?;
    }
    for setting in settings {
        common.wait.say(&(escaped(&format!("  {setting}")) + "\n"))?;
    }
    Ok(())
}

/// Returns `spec.etcd.image`, unless that is an image of plain etcd.
fn image_for_druid(etcd: &Etcd) -> Option<String> {
    etcd.spec.etcd.image.clone().filter(|image| Minor::of_image(image).is_none())
}

fn print_and_enforce_checks(common: &Common, checks: &[TakeoverCheck]) -> Result<(), CommandError> {
    for (what, blocker) in checks {
        let line = blocker.as_ref().map_or_else(
            || format!("ok      {what}"),
            |blocker| format!("FAILED  {what}: {blocker}"),
        );
        common.wait.say(&(escaped(&line) + "\n"))?;
    }

    if checks.iter().all(|(_, blocker)| blocker.is_none()) {
        return Ok(());
    }
    Err(failed("a check has failed, and nothing was changed"))
}

/// Stores a request. Returns whether the command should wait for the result.
async fn store_request(
    common: &Common,
    remote: &RemoteEtcd,
    change: &Value,
    steps: &[&str],
) -> Result<bool, CommandError> {
    patch(remote, change, common.write_mode()).await?;
    if common.dry_run {
        let steps = steps.iter().zip(1..).map(|(step, number)| format!("{number}. {step}\n"));
        common.wait.say(
            &["dry run, nothing was changed\n".to_owned()]
                .into_iter()
                .chain(steps)
                .collect::<String>(),
        )?;
    }

    let waits = !common.dry_run && !common.wait.no_wait;
    if !waits {
        let state = if common.dry_run { DRY_RUN } else { operation::OpState::Pending.name() };
        common.wait.conclude(remote, None, state, &steps.join("; "))?;
    }
    Ok(waits)
}

/// Prints the messages of the condition `TakenOver` until `is_done`. Fails at `--timeout`, or if
/// the controller doesn't work on the request.
async fn follow_condition(
    remote: &RemoteEtcd,
    wait: &WaitArgs,
    is_done: impl Fn(&Etcd) -> bool,
) -> Result<Etcd, CommandError> {
    /// How long the controller may show no work on the request. At first, the condition may still
    /// be from before the request. A failover of the controller takes less time.
    const IDLE_TIMEOUT: Duration = Duration::from_mins(1);

    let began = Instant::now();
    let mut last_active_at = Instant::now();
    let mut steps = PrintedSteps::default();

    loop {
        sleep(Duration::from_millis(500)).await;
        let etcd = remote.etcd().await?;
        if is_done(&etcd) {
            return Ok(etcd);
        }
        if wait.timeout.is_some_and(|timeout| began.elapsed() >= timeout) {
            return Err(failed(
                "--timeout is over, and the controller continues: run the command again to follow \
                 it",
            ));
        }

        let message =
            etcd.status.find(ConditionType::TakenOver).map_or("", |condition| &condition.message);
        let wants_hand_back = etcd.annotations.contains_key(HAND_BACK);
        match TakeoverState::from_etcd(&etcd) {
            Some(TakeoverState::InProgress | TakeoverState::HandingBack) => {
                last_active_at = Instant::now();
            }
            // The takeover is complete, and only waits for the Etcd to become ready.
            Some(TakeoverState::Complete) if !wants_hand_back => last_active_at = Instant::now(),
            _ if last_active_at.elapsed() > IDLE_TIMEOUT => {
                return Err(CommandError::Failed(escaped(&format!(
                    "the controller doesn't begin, and the request stays stored: {message}"
                ))));
            }
            // The message says what blocks the request.
            Some(TakeoverState::ChecksFailed | TakeoverState::HandBackWaits) => {}
            // The message may be from before the request, so don't print it.
            _ => continue,
        }

        wait.say(&steps.line(message, MessageKind::Step, Instant::now()))?;
    }
}

pub(super) async fn hand_back(common: &Common, image: Option<String>) -> Result<(), CommandError> {
    let (remote, etcd) = common.connect().await?;
    let Etcd { name, namespace, .. } = &etcd;
    let preview = preview_takeover(&remote.cluster.client, &etcd).await?;
    // The checks are skipped once the hand-back has begun, so that a repeated command can finish.
    let is_before_hand_back = matches!(
        TakeoverState::from_etcd(&etcd),
        None | Some(
            TakeoverState::InProgress | TakeoverState::Complete | TakeoverState::HandBackWaits
        )
    );
    if is_before_hand_back {
        let minor = etcd.spec.etcd.image.as_deref().and_then(Minor::of_image);
        let minor_blocker = (image.is_none() && minor != Some(Minor::new(3, 5))).then(|| {
            "its images have etcd 3.5, with its feature gate UpgradeEtcdVersion, and \
             spec.etcd.image names none: go back to 3.5, or give --image"
                .to_owned()
        });

        let owner_blocker =
            (!etcd.has_finalizer()).then(|| "the controller hasn't seen this Etcd".to_owned());
        let own =
            [("etcd-warden runs it", owner_blocker), ("etcd-druid has its minor", minor_blocker)];
        print_and_enforce_checks(common, &[&own[..], &preview.back].concat())?;
    }

    print_kept(common, &preview.kept_back)?;
    if etcd.spec.etcd.defragmentation_schedule.is_none() {
        common.wait.say(&format!(
            "without spec.etcd.defragmentationSchedule, etcd-druid defragments at {:?}\n",
            druid::defaults::DEFRAGMENTATION_SCHEDULE
        ))?;
    }

    let change =
        json!({"metadata": {"uid": etcd.uid, "annotations": {HAND_BACK: "true", TAKEOVER: null}}});
    let should_wait = store_request(common, &remote, &change, &HAND_BACK_STEPS).await?;
    if !should_wait {
        return common.wait.say(if common.dry_run {
            ""
        } else {
            "run the command again to complete the spec\n"
        });
    }

    let etcd = follow_condition(&remote, &common.wait, |etcd| {
        TakeoverState::from_etcd(etcd) == Some(TakeoverState::ManagedByDruid)
    })
    .await?;

    // Set etcd-druid's image only now: earlier, etcd-warden's controller would have rolled it out.
    let former = etcd.annotations.get(FORMER_IMAGE).cloned();
    let image = image.or(former).or_else(|| image_for_druid(&etcd));
    let change = json!({
        "metadata": {"annotations": {FORMER_IMAGE: null}},
        "spec": {"etcd": {"image": image}}
    });
    patch(&remote, &change, WriteMode::Store).await?;

    // Patch the settings separately, so that a rejected setting doesn't hold the image back.
    let mut change = json!({});
    for setting in &preview.kept_back {
        setting.add_to(&mut change);
    }
    patch(&remote, &change, WriteMode::Store).await?;

    common.wait.say(&format!(
        "{name} is handed back, and nothing creates its pods again until you go on: start \
         etcd-druid, and run\n  kubectl annotate etcd {name} -n {namespace} \
         druid.gardener.cloud/operation=reconcile\n"
    ))?;
    common.wait.conclude(&remote, None, operation::OpState::Succeeded.name(), "handed back")
}
