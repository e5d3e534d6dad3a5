//! Detects which members can reach this member, from etcd's container log. Each member opens
//! connections to the peers that it receives messages from, and the log names the peer by member
//! id. Such a connection proves that the peer can reach this member, which etcd itself never
//! checks. This works behind address translation too, where an IP address would prove nothing.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::base::member::MemberId;

/// Part of every message about such a connection.
const STREAM_WORDS: &str = "TCP streaming connection with remote peer";
/// Field of messages about connections that the other side opened.
const INBOUND_FIELD: &str = "stream-writer-type";

/// Connections that other members have opened, by kind of stream.
#[derive(Debug, Default)]
pub(crate) struct Streams {
    open: BTreeMap<MemberId, BTreeSet<String>>,
}

impl Streams {
    /// Reads a line of etcd's log.
    pub(crate) fn line(&mut self, line: &str) {
        if line.contains(STREAM_WORDS) && line.contains(INBOUND_FIELD) {
            self.apply_event(line);
        }
    }

    fn apply_event(&mut self, line: &str) -> Option<()> {
        let parsed: Value = serde_json::from_str(line).ok()?;
        let field = |name| parsed.get(name).and_then(Value::as_str);
        let message = field("msg")?;
        let kind = field(INBOUND_FIELD)?.to_owned();
        let member = field("remote-peer-id")?.parse().ok()?;
        let kinds = self.open.entry(member).or_default();

        match message.split(' ').next()? {
            "established" => {
                kinds.insert(kind);
            }
            // The writer has stopped, and all the writer's connections are closed.
            "stopped" => kinds.clear(),
            _ => {
                kinds.remove(&kind);
            }
        }

        Some(())
    }

    /// Whether a member has a connection to this member.
    pub(crate) fn is_reached_by(&self, member: MemberId) -> bool {
        self.open.get(&member).is_some_and(|kinds| !kinds.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(word: &str, field: &str) -> String {
        format!(
            r#"{{"level":"info","msg":"{word} {STREAM_WORDS}","{field}":"stream Message","local-member-id":"1","remote-peer-id":"d1b2"}}"#
        )
    }

    #[test]
    fn only_connections_from_the_other_side_count() {
        let (mut streams, other) = (Streams::default(), MemberId(0xd1b2));
        streams.line(&line("established", "stream-reader-type"));
        assert!(!streams.is_reached_by(other));
        streams.line(&line("established", INBOUND_FIELD));
        assert!(streams.is_reached_by(other));
        assert!(!streams.is_reached_by(MemberId(1)));
    }

    #[test]
    fn lost_connection_no_longer_counts() {
        for word in ["lost", "closed", "stopped"] {
            let mut streams = Streams::default();
            streams.line(&line("established", INBOUND_FIELD));
            streams.line(&line(word, INBOUND_FIELD));
            assert!(!streams.is_reached_by(MemberId(0xd1b2)), "{word}");
        }
    }
}
