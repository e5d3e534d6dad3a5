//! Damages a real snapshot at random. Reading it must never panic. If the snapshot's checksum is
//! still right, it must give the original keys.

use std::fs;
use std::io::Read as _;

use fastrand::Rng;

use super::filter::Filter;
use super::layout::{Copies, Layout};
use super::plan::{Options, States, plan};
use super::state::{Keys, Reader, State, Values};
use super::trail::Trail;
use super::usage::{Grouping, Tally};
use crate::backup::data_dir::salvage::Suspects;
use crate::backup::data_dir::snapshot::{Changes as _, SnapshotFile};

/// `etcdctl snapshot save` of eleven objects that kube-apiserver has encoded. One is written twice,
/// and one is deleted.
const SNAPSHOT: &[u8] = include_bytes!("../../../tests/backup/kubernetes.db.gz");
const PAGE: usize = 4096;

/// Runs every reader over a snapshot: a salvage, the usage, a diff and an undo's plan. Returns the
/// keys, and whether the checksum is right.
fn read(content: &[u8]) -> Result<(Keys, bool), Box<dyn std::error::Error>> {
    let scratch = tempfile::tempdir()?;
    let path = scratch.path().join("snapshot");
    fs::write(&path, content)?;
    let mut loss = None;
    for suspects in [Suspects::Dropped, Suspects::Kept] {
        let Ok(file) = SnapshotFile::salvage(&path, scratch.path(), suspects) else { continue };
        loss = Some(file.loss());
        let error = Tally::read(&file, b"").err().map(|error| error.to_string());
        assert_eq!(error, None, "a salvage checks all that it visits");
    }

    let file = SnapshotFile::open(&path, scratch.path())?;
    let reader = Reader {
        values: &Values::create(&path.with_extension("values"))?,
        reads: &|_| true,
        keeps: &|_, _| false,
    };

    let grouping = Grouping { by_kind: true, by_namespace: true, by_plane: true, depth: 1 };
    Tally::read(&file, b"")?.0.groups(grouping);

    let mut keys = reader.state(&file, None)?.keys;
    let is_intact = loss.as_ref().is_some_and(|loss| loss.has_all_changes() && !loss.is_unlocated);
    assert!(is_intact || !file.findings.is_empty(), "only a salvage notices {loss:?}");

    Layout::apply(&mut [&mut keys], Copies::AsObjects);
    let mut trail = Trail::begin(&State::default());
    trail.read_on(reader, &file, None)?;
    let none = Keys::new();
    let states = States { from: &keys, to: &none, live: &none, trail: &trail };
    plan(states, &Filter::default(), &Options::default())?;
    Ok((keys, file.checksum().is_ok()))
}

fn damage(content: &mut Vec<u8>, random: &mut Rng) {
    let pages = content.len() / PAGE;
    let anywhere = random.usize(..content.len());

    // A page begins with its header and its table of elements, which decide where the reader goes.
    let in_table = (anywhere / PAGE * PAGE + random.usize(..96)).min(content.len() - 1);
    match random.u8(..20) {
        0 => content.truncate(anywhere.max(1)),
        1 | 2 if pages > 0 => {
            let [from, to] = [(); 2].map(|()| random.usize(..pages) * PAGE);
            // Copies one page over another, except for the page's id in the first 8 bytes.
            content.copy_within(from + 8..from + PAGE, to + 8);
        }
        3..10 => {
            content[in_table] = [0, 1, 0xff, random.u8(..16), random.u8(..)][random.usize(..5)];
        }
        _ => content[anywhere] = random.u8(..),
    }
}

#[test]
fn damaged_snapshot_is_an_error_and_no_panic() {
    let mut whole = Vec::new();
    flate2::read::GzDecoder::new(SNAPSHOT).read_to_end(&mut whole).unwrap();
    let (expected, _) = read(&whole).unwrap();
    assert_eq!(expected.values().filter_map(|version| version.uid()).count(), 10);

    let cases = crate::long::by_depth(60, 500, 50_000);
    let mut rejected = 0;
    for seed in 0..cases {
        let mut random = Rng::with_seed(seed);
        let mut content = match seed % 20 {
            0 => SNAPSHOT.to_vec(),
            1..4 => whole.clone(),
            // Cuts the checksum off, which would reject the damage before any other check sees it.
            _ => whole[..whole.len() / PAGE * PAGE].to_vec(),
        };

        (0..random.u8(1..6)).for_each(|_| damage(&mut content, &mut random));
        match read(&content) {
            Ok((keys, is_verified)) => {
                let has_no_checksum = content.len().is_multiple_of(PAGE);
                assert!(!is_verified || keys == expected || has_no_checksum, "seed {seed}");
            }
            Err(_) => rejected += 1,
        }
    }

    assert!((cases / 10..cases * 9 / 10).contains(&rejected), "{rejected} cases were rejected");
}
