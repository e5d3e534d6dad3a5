//! Recovers random moments, and compares them with what the clients were told.

use std::fs;
use std::process::Output;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::faults::World;
use super::record::Step;
use crate::client::{Client, State};
use crate::program::run;
use crate::s3::URL;

/// A recovery by time has every write that was acknowledged this long before, as the manual says.
const EXACT: SignedDuration = SignedDuration::from_secs(3);
const SECOND: SignedDuration = SignedDuration::from_secs(1);

/// What a rejection says if a person has to choose the default.
const CHOICES: [&str; 2] = ["competing timelines", "belongs to no timeline"];

/// What a rejection may say, and the cause that this names.
const CAUSES: [(&str, &str); 14] = [
    (CHOICES[0], "an object is missing"),
    (CHOICES[1], "an object is missing"),
    ("in several timelines", "several timelines have the moment"),
    ("the backup has no times", "no marks at that time"),
    ("is missing in the store", "an object is missing"),
    ("no full snapshot", "an object is missing"),
    ("not found", "an object is missing"),
    ("is damaged", "an object is damaged"),
    ("can't be decrypted", "an object is damaged"),
    ("it is encrypted", "an object is damaged"),
    ("can't be recovered. What can be", "outside of the backup"),
    ("the backup ends with revision", "outside of the backup"),
    ("the backup starts with revision", "outside of the backup"),
    ("has no backup", "outside of the backup"),
];

#[derive(Clone, Debug)]
enum Wanted {
    Latest,
    Time(Timestamp),
    /// The index of this step.
    Index(usize, u64),
    /// The revision of this step.
    Revision(usize),
}

/// What a recovery has printed, and what its etcd contains.
struct Found {
    printed: (Timestamp, Timestamp),
    state: State,
    /// Whether flags have named the timeline, or the recovery has called it the newest.
    is_newest_or_named: bool,
}

fn parse_time(text: &str) -> Timestamp {
    format!("{}Z", text.trim().trim_end_matches(" UTC")).parse().unwrap()
}

fn parse_period(text: &str) -> (Timestamp, Timestamp) {
    if let Some(from) = text.trim().strip_prefix("after") {
        return (parse_time(from), Timestamp::now());
    }
    let (from, until) = text.split_once(" and ").unwrap_or((text, text));
    (parse_time(from.trim().trim_start_matches("between")), parse_time(until))
}

/// Whether the cluster had a state at some time in a period.
fn had(steps: &[Step], state: &State, (from, until): (Timestamp, Timestamp)) -> bool {
    let first = steps.iter().rposition(|step| step.acknowledged <= from).unwrap_or(0);
    steps[first..].iter().any(|step| step.sent <= until && step.state == *state)
}

/// Splits the flags that a rejection names into arguments.
fn words(flags: &str) -> Vec<String> {
    flags.split_whitespace().map(str::to_owned).collect()
}

impl World {
    fn command(&mut self, name: &str, arguments: &[&str]) -> Output {
        let (directory, keys) = (self.s3.directory(), self.key_flags());
        // The server checks no content, so both ways read the same.
        let store = if self.dice.one_in(4) {
            [vec![URL], self.s3.flags()].concat()
        } else {
            vec![directory.to_str().unwrap()]
        };

        run(
            &self.cluster,
            &[&[name], &store[..], arguments, &keys.iter().map(String::as_str).collect::<Vec<_>>()]
                .concat(),
        )
    }

    /// Returns the timelines that `list` shows, except those of copies.
    fn timelines(&mut self) -> Vec<Value> {
        let listed = self.command("list", &["--output=json"]).stdout;
        let listed: Value = serde_json::from_slice(&listed).unwrap();
        let mut timelines = listed["timelines"].as_array().cloned().unwrap_or_default();
        timelines.retain(|timeline| self.copies.iter().all(|copy| timeline["cluster"] != *copy));
        timelines
    }

    fn list(&mut self) -> Vec<(Timestamp, Timestamp)> {
        let timelines = self.timelines();
        let periods = timelines.iter().flat_map(|timeline| timeline["periods"].as_array().unwrap());
        let time = |text: &Value| text.as_str().unwrap().parse().unwrap();
        periods.map(|period| (time(&period["from"]), time(&period["until"]))).collect()
    }

    /// Keeps the timeline that was backed up last, if a restore has a reason to ask for that.
    pub fn keep_if_asked(&mut self) {
        let rejection = String::from_utf8(self.command("list", &[]).stderr).unwrap();
        if !CHOICES.iter().any(|words| rejection.contains(words)) {
            return;
        }

        // A backup process that is killed can leave a snapshot without its description.
        if rejection.contains(CHOICES[0]) && !self.has_forked && !self.is_damaged {
            self.tally.wrong.push(format!("one history has several heads: {rejection}"));
        }
        self.tally.count("asked to keep a timeline first");
        let Some(last) = self.timelines().pop() else { return };
        let number = format!("--timeline={}", last["timeline"]);
        self.command("keep", &["--cluster", last["cluster"].as_str().unwrap(), &number]);
    }

    /// Returns whether `verify` has passed the whole store.
    fn verify(&mut self) -> bool {
        let scratch = self.cluster.directory().to_str().unwrap().to_owned();
        let output = self.command("verify", &["--scratch-dir", &scratch]);
        let is_whole = output.status.success();
        let result = if is_whole {
            Ok(())
        } else {
            Err(String::from_utf8_lossy(&output.stderr).into_owned())
        };

        self.tally.count(match (&result, self.is_damaged) {
            (Ok(()), false) => "verify: passes a sound store",
            (Ok(()), true) => "verify: passes after damage",
            (Err(_), _) => "verify: fails",
        });

        if let (Err(said), false) = (result, self.is_damaged) {
            self.tally.wrong.push(format!("verify fails for a sound store: {said}"));
        }
        is_whole
    }

    pub fn judge(&mut self, recoveries: usize) {
        self.keep_if_asked();
        let is_promised = self.verify() || !self.is_damaged;
        let offered = self.list();
        for number in 0..recoveries {
            let place = self.dice.below(self.record.steps.len());
            let step = &self.record.steps[place];
            let wanted = match (number % 5, self.dice.pick(&offered)) {
                (0, _) if number == 0 => Wanted::Latest,
                (0 | 1, Some((from, until))) => {
                    let seconds = usize::try_from(until.as_second() - from.as_second()).unwrap();
                    Wanted::Time(
                        *from + SECOND * i32::try_from(self.dice.below(seconds + 1)).unwrap(),
                    )
                }
                (3, _) => {
                    let noted = self
                        .record
                        .steps
                        .iter()
                        .enumerate()
                        .filter(|(_, step)| !step.indices.is_empty());
                    let noted: Vec<_> =
                        noted.map(|(place, step)| Wanted::Index(place, step.indices[0])).collect();
                    self.dice.pick(&noted).cloned().unwrap_or(Wanted::Latest)
                }
                (4, _) => Wanted::Revision(place),
                _ => Wanted::Time(
                    step.acknowledged
                        + SignedDuration::from_millis(
                            i64::try_from(self.dice.below(6000)).unwrap(),
                        ),
                ),
            };
            self.judge_moment(&wanted, &offered, is_promised);
        }
    }

    fn judge_moment(
        &mut self,
        wanted: &Wanted,
        offered: &[(Timestamp, Timestamp)],
        is_promised: bool,
    ) {
        let steps = &self.record.steps;
        let is_offered =
            |from, until| offered.iter().any(|period| period.0 <= from && until <= period.1);
        let (kind, flags, is_offered) = match *wanted {
            Wanted::Latest => ("newest", vec![], !offered.is_empty()),
            Wanted::Time(time) => (
                "time",
                vec![format!("--at={time}")],
                time.subsec_nanosecond() == 0 && is_offered(time, time),
            ),
            Wanted::Index(place, index) => {
                let Step { sent, acknowledged, .. } = steps[place];
                (
                    "index",
                    vec![format!("--before={}", index + 1)],
                    is_offered(sent, acknowledged + EXACT),
                )
            }
            Wanted::Revision(place) => {
                let Step { sent, acknowledged, state, .. } = &steps[place];
                // An earlier step may have the same revision.
                let is_new = place > 0
                    && steps[place - 1].state.revision < state.revision
                    && steps[place - 1].branch == steps[place].branch;

                (
                    "revision",
                    vec![format!("--revision={}", state.revision)],
                    is_new && is_offered(*sent, *acknowledged + EXACT),
                )
            }
        };

        self.tally.count(if is_offered { "moments: offered by list" } else { "moments: others" });
        let mut result = self.recover_moment(&flags);
        if let Err(rejection) = &result
            && rejection.contains("in several timelines")
        {
            // A person takes the choice whose period has the time that they mean.
            let meant = match *wanted {
                Wanted::Index(place, _) | Wanted::Revision(place) => {
                    self.record.steps[place].acknowledged
                }
                Wanted::Time(time) => time,
                Wanted::Latest => Timestamp::MAX,
            };

            let choices =
                rejection.lines().filter_map(|line| line.split_once('(')).filter(|(_, period)| {
                    let (from, until) = period.trim_end_matches(')').split_once(" to ").unwrap();
                    from.parse::<Timestamp>().unwrap() <= meant && meant <= until.parse().unwrap()
                });
            let mut choices: Vec<Vec<String>> = choices.map(|(flags, _)| words(flags)).collect();
            choices.retain(|flags| !flags.iter().any(|word| self.copies.contains(word)));
            if let Some(choice) = choices.last() {
                self.tally.count("asked to choose a timeline first");
                result = self.recover_moment(&[flags.clone(), choice.clone()].concat());
            }
        }

        let verdict = match result {
            Ok(found) => self
                .judge_state(wanted, &found, is_offered, offered)
                .map(|how| format!("{how}: by {kind}")),
            Err(rejection) if is_offered && is_promised => {
                Err(format!("list offers it, but: {rejection}"))
            }
            Err(rejection) => match CAUSES.iter().find(|(text, _)| rejection.contains(text)) {
                Some((_, cause)) if self.is_damaged || !cause.starts_with("an object") => {
                    Ok(format!("refused: {cause}"))
                }
                _ => Err(format!("the refusal names no true cause: {rejection}")),
            },
        };

        match verdict {
            Ok(what) => self.tally.count(what),
            Err(what) => self.tally.wrong.push(format!("{wanted:?} {flags:?}: {what}")),
        }
    }

    fn judge_state(
        &self,
        wanted: &Wanted,
        found: &Found,
        is_offered: bool,
        offered: &[(Timestamp, Timestamp)],
    ) -> Result<&'static str, String> {
        let (steps, state, (from, until)) = (&self.record.steps, &found.state, found.printed);
        // A printed time has whole seconds.
        let until = until + SECOND;
        let is_of_printed_time = had(steps, state, (from - EXACT, until));
        let is_unknown = |step: &Step| {
            step.follows_unknown && step.sent <= until && from - EXACT <= step.acknowledged
        };
        let is_wanted = match *wanted {
            Wanted::Latest => {
                !self.is_complete || self.is_damaged || self.record.last().state == *state
            }
            Wanted::Time(time) => had(steps, state, (time - EXACT, time)),
            Wanted::Index(place, _) => steps[place].state == *state,
            Wanted::Revision(place) => {
                let is_same = |step: &&Step| {
                    step.branch == steps[place].branch
                        && step.state.revision == steps[place].state.revision
                };
                steps.iter().filter(is_same).any(|step| step.state == *state)
            }
        };

        // A number means the newest timeline. The clients' own may be an earlier one.
        let is_of_later_branch = match *wanted {
            Wanted::Index(place, _) | Wanted::Revision(place) => {
                steps.iter().any(|step| step.branch > steps[place].branch && step.state == *state)
            }
            Wanted::Latest | Wanted::Time(_) => false,
        };

        // If the backups end before a rewind, nothing in the store shows that timeline.
        let is_never_uploaded = match *wanted {
            Wanted::Index(place, _) | Wanted::Revision(place) => {
                let first = steps.iter().find(|step| step.branch == steps[place].branch).unwrap();
                // A snapshot's time is rounded up to the next second.
                let began = first.acknowledged + SECOND;
                first.branch > 0 && offered.iter().all(|(_, until)| *until < began)
            }
            Wanted::Latest | Wanted::Time(_) => false,
        };

        match (is_wanted, is_of_printed_time) {
            _ if !found.is_newest_or_named
                && !matches!(wanted, Wanted::Time(_) | Wanted::Latest) =>
            {
                Err("a number was taken from an abandoned timeline".to_owned())
            }
            (true, true) => Ok("exact"),
            (false, true) if is_of_later_branch && !is_offered => {
                Ok("exact for the newest timeline, which alone has the number")
            }
            (false, true) if is_never_uploaded => {
                Ok("exact for the store's newest timeline, since a later one has no backup")
            }
            _ if steps.iter().any(is_unknown) && steps.iter().all(|step| step.state != *state) => {
                Ok("unknown to the clients")
            }
            _ => {
                let same = steps.iter().filter(|step| step.state == *state);
                let times: Vec<String> = same
                    .map(|step| format!("{} in branch {}", step.acknowledged, step.branch))
                    .collect();
                Err(format!(
                    "WRONG DATA with status 0 (wanted: {is_wanted}, of the printed time {:?}: \
                     {is_of_printed_time}): revision {}, which the cluster had at {times:?}",
                    found.printed, state.revision
                ))
            }
        }
    }

    /// Recovers a moment, starts etcd with it, and reads it. The error is the command's message.
    fn recover_moment(&mut self, flags: &[String]) -> Result<Found, String> {
        let (data, peer) = (self.cluster.directory().join("recovered"), self.cluster.peer_url(0));
        let own = [
            data.to_str().unwrap(),
            "--keep-revisions",
            "--name=m0",
            "--initial-advertise-peer-urls",
            &peer,
        ];
        let output = self.command(
            "restore",
            &[&own[..], &flags.iter().map(String::as_str).collect::<Vec<_>>()].concat(),
        );
        if !output.status.success() {
            assert!(!data.exists(), "a failed recovery leaves its target");
            return Err(String::from_utf8_lossy(&output.stderr).into_owned());
        }

        let said = String::from_utf8_lossy(&output.stdout);
        let time = said.lines().find_map(|line| line.trim().strip_prefix("time"));
        let printed = time.map_or_else(|| (Timestamp::UNIX_EPOCH, Timestamp::now()), parse_period);
        self.cluster.inspect(&data);

        let state = Client::new(self.cluster.client(0)).read();
        self.cluster.kill(0);
        let _ = fs::remove_dir_all(data);
        let is_named = flags.iter().any(|flag| flag == "--cluster");
        Ok(Found {
            printed,
            state,
            is_newest_or_named: is_named || !said.contains("not the newest"),
        })
    }
}
