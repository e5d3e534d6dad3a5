//! Provides facts for tests: `main-0` is one of three members in namespace `shop`, its volume is
//! empty, and no cluster answers.

use std::time::Duration;

pub(crate) use crate::base::member::testing::config;
use crate::base::member::{ClusterId, MemberId, WaitReason};

use crate::agent::decide::facts::{ControllerView, Data, Facts, Live, Member, MemberListError};
use crate::agent::volume::record::{MembershipState, Record, RecordState};

/// The cluster that tests use.
pub(crate) const CLUSTER: ClusterId = ClusterId(0xc1);

/// Returns the facts of `main-0` before its first start.
pub(crate) fn facts() -> Facts {
    Facts {
        config: config(3, &[]),
        ordinal: 0,
        data: Data::None,
        last_entry: None,
        record: RecordState::None,
        cluster: Err(MemberListError {
            why: WaitReason::Unreachable,
            message: "http://main-client:2379: rejected".to_owned(),
        }),
        peers: Vec::new(),
        controller_view: Ok(ControllerView::default()),
        unanswered_for: Duration::ZERO,
        progress_timeout: Duration::from_mins(5),
    }
}

/// Returns a record of the volume of `main-0`.
pub(crate) fn record(membership: MembershipState) -> Record {
    Record {
        etcd: "uid-1".to_owned(),
        pod: "main-0".to_owned(),
        starts: 3,
        membership,
        given_up: None,
        rolled_back: None,
        release: None,
        source_urls: Vec::new(),
        config: Some(config(3, &[])),
    }
}

/// Returns a running cluster of these members.
pub(crate) fn live(members: Vec<Member>) -> Live {
    Live { cluster: CLUSTER, members, alarms: Vec::new() }
}

/// Returns a voter that has been healthy for a minute.
pub(crate) fn voter(id: u64, name: &str, peer_urls: &[&str]) -> Member {
    Member {
        id: MemberId(id),
        name: name.to_owned(),
        peer_urls: peer_urls.iter().map(|url| (*url).to_owned()).collect(),
        learner: false,
        healthy_for: Some(Duration::from_mins(1)),
        listed_for: Duration::from_mins(1),
        unhealthy: None,
        release: "3.6.16".parse().ok(),
    }
}

/// Returns a learner that is like a `voter` otherwise.
pub(crate) fn learner(id: u64, name: &str, peer_urls: &[&str]) -> Member {
    Member { learner: true, ..voter(id, name, peer_urls) }
}

/// Returns a voter of the source cluster.
pub(crate) fn others(number: u64) -> Member {
    let url = format!("http://source-{number}:2380");
    voter(0x50 + number, &format!("source-{number}"), &[&url])
}
