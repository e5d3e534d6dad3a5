//! Finds out which commit is built, for `--version`, and makes name resolution safe in a static
//! program.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    println!("cargo:rerun-if-env-changed=ETCD_WARDEN_COMMIT");
    let version = env!("CARGO_PKG_VERSION");

    // A development build names no commit, or each commit would compile it again.
    let is_release = std::env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let commit = if is_release { given().or_else(checked_out) } else { given() };
    let version = match commit {
        Some(commit) => format!("{version} ({commit})"),
        None => version.to_owned(),
    };

    println!("cargo:rustc-env=VERSION_WITH_COMMIT={version}");
    if links_glibc_statically() {
        println!("cargo:rerun-if-changed=src/static_nss.c");
        // Nothing refers to its constructor, so the linker would leave it out.
        cc::Build::new()
            .file("src/static_nss.c")
            .link_lib_modifier("+whole-archive")
            .compile("static_nss");
    }
}

fn links_glibc_statically() -> bool {
    let has = |name: &str, value: &str| {
        std::env::var(format!("CARGO_CFG_TARGET_{name}"))
            .is_ok_and(|all| all.split(',').any(|one| one == value))
    };
    has("OS", "linux") && has("ENV", "gnu") && has("FEATURE", "crt-static")
}

/// For a build from an archive of the source, or of a tree with changes.
fn given() -> Option<String> {
    std::env::var("ETCD_WARDEN_COMMIT").ok().filter(|commit| !commit.is_empty())
}

/// The commit of this very directory: not that of a repository around it, in which it is vendored.
fn checked_out() -> Option<String> {
    let top = git(&["rev-parse", "--show-toplevel"])?;
    let here = Path::new(env!("CARGO_MANIFEST_DIR")).canonicalize().ok()?;
    if Path::new(&top).canonicalize().ok()? != here {
        return None;
    }

    // Both change with each commit and each checkout; the second is absent where Git keeps no log.
    for file in ["HEAD", "logs/HEAD"] {
        let file = git(&["rev-parse", "--git-path", file])?;
        if Path::new(&file).exists() {
            println!("cargo:rerun-if-changed={file}");
        }
    }

    // A fixed length: what Git finds short enough depends on how much a clone holds.
    git(&["rev-parse", "HEAD"])?.get(..12).map(str::to_owned)
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned()).filter(|text| !text.is_empty())
}
