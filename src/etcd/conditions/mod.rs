//! The conditions of an Etcd: their types, statuses and reasons.
//!
//! A stored status keeps them as text, since other controllers and later releases write further
//! ones. That text compares equal to these types.

pub(crate) mod explanation;
mod kind;
mod reason;

pub(crate) use kind::{ConditionStatus, ConditionType, MemberReadiness};
pub(crate) use reason::Reason;

macro_rules! comparable_with_text {
    ($($name:ty),+) => {$(
        impl PartialEq<$name> for String {
            fn eq(&self, other: &$name) -> bool {
                self == other.into_str()
            }
        }
    )+};
}

comparable_with_text!(ConditionType, ConditionStatus, Reason, MemberReadiness);
