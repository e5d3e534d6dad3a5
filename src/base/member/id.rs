//! Defines the ids of members and clusters: 64 bits, written in hexadecimal, as by etcd and
//! etcdctl.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Error for text that isn't an id.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is no id: 1 to 16 hexadecimal digits")]
pub struct ParseIdError(String);

macro_rules! id {
    ($(#[$meta:meta])* $name:ident) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub u64);

        impl fmt::Display for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(formatter, "{:x}", self.0)
            }
        }

        impl FromStr for $name {
            type Err = ParseIdError;

            fn from_str(text: &str) -> Result<Self, ParseIdError> {
                // `from_str_radix` alone would also accept a sign.
                let has_only_digits = text.bytes().all(|byte| byte.is_ascii_hexdigit());
                let id = if has_only_digits { u64::from_str_radix(text, 16).ok() } else { None };
                id.map(Self).ok_or_else(|| ParseIdError(text.to_owned()))
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
            }
        }
    };
}

id! {
    /// Id of a member. A member that is removed and joins again gets a new id.
    MemberId
}

id! {
    /// Id of a cluster, which never changes.
    ClusterId
}

/// A member's id together with its cluster's id, as a volume has them.
///
/// A member id means something only in its own cluster: that another cluster doesn't list the id is
/// no proof that the member has left. So the fields are private, and [`Self::id_in`] makes the
/// caller name the cluster that it means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    member: MemberId,
    cluster: ClusterId,
}

impl Identity {
    pub(crate) const fn new(member: MemberId, cluster: ClusterId) -> Self {
        Self { member, cluster }
    }

    pub(crate) const fn cluster(self) -> ClusterId {
        self.cluster
    }

    /// Returns the member's id in `cluster`, or `None` if the member belongs to another cluster.
    pub(crate) fn id_in(self, cluster: ClusterId) -> Option<MemberId> {
        (self.cluster == cluster).then_some(self.member)
    }

    /// Passes both ids to `format`, which builds a value to store from them.
    pub(crate) fn store<T>(self, format: impl FnOnce(MemberId, ClusterId) -> T) -> T {
        format(self.member, self.cluster)
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "member {} of cluster {}", self.member, self.cluster)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_formatted_like_etcdctl() {
        for (text, id) in
            [("9a44a9ddaae30810", 0x9a44_a9dd_aae3_0810), ("1", 1), ("ffffffffffffffff", u64::MAX)]
        {
            assert_eq!(text.parse::<MemberId>().unwrap(), MemberId(id));
            assert_eq!(MemberId(id).to_string(), text);
        }
        for text in ["", "g", "+1", "-1", "0x1", "10000000000000000", " 1"] {
            assert!(text.parse::<ClusterId>().is_err(), "{text}");
        }
    }
}
