//! Enables and cancels etcd's downgrade. Both can be repeated.

use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::time::{Instant, sleep};

use super::{DetachedWork, TaskError, TaskOutcome};
use crate::agent::etcd::peer::storage_minor;
use crate::agent::etcd::tls::Mounted;
use crate::agent::state::Agent;
use crate::base::pb::etcdserverpb::DowngradeAction;
use crate::etcd::Minor;
use crate::etcd_client::{Endpoint, Kind};

/// How long the members may take to convert their data.
const CONVERSION_TIMEOUT: Duration = Duration::from_mins(3);
/// How long all members must show the earlier storage version before the task succeeds. Right after
/// an upgrade they show it too, but only because etcd hasn't raised the cluster version yet.
const STABLE_TIME: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A member, and the peer URL at which the member tells its storage version.
struct MemberAddress {
    title: String,
    url: String,
}

impl Agent {
    pub(super) async fn enable_downgrade(
        &mut self,
        minor: &str,
    ) -> Result<DetachedWork, TaskError> {
        let minor =
            Minor::of_version(minor).ok_or_else(|| format!("{minor:?} is no minor of etcd"))?;
        let members = self.observe_cluster().await?.live.members.clone();
        let mut peers = Vec::new();
        for member in members {
            if let Some(url) = member.peer_urls.first() {
                peers.push(MemberAddress { title: member.title(), url: url.clone() });
            }
        }

        Ok(enable(self.own_etcd()?, self.context.mounted.clone(), peers, minor).boxed())
    }
}

/// Requests the downgrade until the data of all members has been converted for `STABLE_TIME`.
async fn enable(
    own: Endpoint,
    mounted: Mounted,
    peers: Vec<MemberAddress>,
    minor: Minor,
) -> TaskOutcome {
    let began = Instant::now();
    let mut converted_since = Instant::now();
    loop {
        // etcd rejects the request if the downgrade is enabled already. So only the members'
        // storage versions decide, and the answer just explains a timeout.
        let answer = own.downgrade(DowngradeAction::Enable, &minor.to_string()).await;
        match find_unconverted(&mounted, &peers, minor).await {
            None if converted_since.elapsed() >= STABLE_TIME => {
                return Ok(format!("the data of all members is ready for etcd {minor}"));
            }
            None => {}
            Some(why) if began.elapsed() >= CONVERSION_TIMEOUT => {
                let error = answer.err().map_or_default(|error| format!("; {error}"));
                return Err(format!("{why}{error}").into());
            }
            Some(_) => converted_since = Instant::now(),
        }

        sleep(POLL_INTERVAL).await;
    }
}

/// Returns a message about the first member whose storage version is unknown or isn't `minor`.
async fn find_unconverted(
    mounted: &Mounted,
    peers: &[MemberAddress],
    minor: Minor,
) -> Option<String> {
    for MemberAddress { title: member, url } in peers {
        match storage_minor(mounted, url).await {
            Ok(found) if found == minor => {}
            Ok(found) => {
                return Some(format!("the data of {member} is still that of etcd {found}"));
            }
            Err(error) => return Some(format!("{member}: {error}")),
        }
    }
    None
}

pub(super) async fn cancel(own: Endpoint) -> TaskOutcome {
    match own.downgrade(DowngradeAction::Cancel, "").await {
        Ok(()) => Ok("the downgrade is cancelled".to_owned()),
        Err(error) if error.is(Kind::NoDowngrade) => Ok("no downgrade is enabled".to_owned()),
        Err(error) => Err(error.into()),
    }
}
