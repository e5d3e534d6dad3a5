//! What a person can do about a wait: the observed cause → a [`Stall`] with at least one
//! [`WayOut`] → the message, and the recommendation in the status.
//!
//! A way out is data, so the model can carry it out. A wait that normally ends by itself gets its
//! way out at its deadline, in `plan::waits`.
//!
//! | file | what is in it |
//! |---|---|
//! | `other_copy` | the proof that a way out needs to delete data |
//! | `action`, `text` | what a person does, and the instruction and the command for it |
//! | `stall` | a cause with its ways out |
//! | `members` | the ways out for each reason why a member waits |
//! | `causes` | the ways out for errors about objects, volumes and Secrets |

mod action;
mod causes;
mod members;
mod other_copy;
mod stall;
mod text;

#[cfg(test)]
pub(crate) use action::Action;
pub(crate) use action::{Cause, Command, Edit, KeptVolumes, ObjectChange};
pub(crate) use other_copy::OtherCopy;
pub(crate) use stall::{Stall, WayOut};
pub(crate) use text::with_manifest;
