//! A cluster of three is formed, loses two disks, and is recovered from the third.
//!
//! `cargo bench --bench recovery` prints the time from creating the Etcd to its first write, the
//! time from `etcd-warden recover` to the first write, and their ratio. It needs root,
//! `tests/cluster/bed build`, and the image that `manifests/image/build` makes.
#![allow(
    missing_docs,
    unreachable_pub,
    dead_code,
    unused_imports,
    reason = "a benchmark with the harness of tests"
)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a benchmark"
)]
#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    clippy::explicit_write,
    reason = "a benchmark"
)]

use std::time::{Duration, Instant};

#[path = "../tests/cluster/harness/mod.rs"]
mod harness;
#[path = "../tests/support/mod.rs"]
mod support;

use harness::{Etcd, IMAGE_3_6, Installed, Output, Volume, eventually, spec};

const RUNS: usize = 5;
const SOON: Duration = Duration::from_mins(2);

fn main() {
    let installed = Installed::start_with_controller();
    // The first start of the images is slower.
    measure(&installed);
    let mut ratios: Vec<f64> = (1..=RUNS)
        .map(|run| {
            let (formed, recovered) = measure(&installed);
            println!("run {run}: formed after {formed:.1?}, recovered after {recovered:.1?}");
            recovered.div_duration_f64(formed)
        })
        .collect();
    ratios.sort_by(f64::total_cmp);
    println!("median: recovery ÷ forming {:.2}", ratios[RUNS / 2]);
}

fn measure(installed: &Installed) -> (Duration, Duration) {
    let shop = installed.namespace();
    let (created, main) = (Instant::now(), Etcd::create(&shop, "main", &spec(3, IMAGE_3_6)));
    let formed = until_written(&main, created);
    main.until_ready();
    (0..2).for_each(|ordinal| Volume::for_member(&main, ordinal).empty());
    shop.kubectl(&["delete", "pods", "main-0", "main-1"]).ok();

    for pod in ["main-0", "main-1"] {
        main.until("Ready", "False", &format!("pod {pod} is empty"));
    }

    let requested = Instant::now();
    Output::run(
        &mut main.program(&["recover", "main", "--yes", "--no-wait", "--namespace", &shop.name]),
        "",
    )
    .ok();
    let recovered = until_written(&main, requested);
    main.delete();
    main.until_gone();
    (formed, recovered)
}

fn until_written(etcd: &Etcd<'_>, since: Instant) -> Duration {
    eventually(SOON, "a write is accepted", || {
        etcd.etcdctl(2, &["put", "first", "write", "--command-timeout=1s"]).attempt()
    });
    since.elapsed()
}
