//! Runs the commands of the pages on installation, migration, recovery and troubleshooting, on a
//! machine that resolves the names in a bed.

use std::fmt::Write as _;
use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use super::{Namespace, Output, spec};

const PAGES: &str = concat!(
    include_str!("../../../docs/install.md"),
    include_str!("../../../docs/install-settings.md"),
    include_str!("../../../docs/upgrade.md"),
    include_str!("../../../docs/uninstall.md"),
    include_str!("../../../docs/delete.md"),
    include_str!("../../../docs/migrate.md"),
    include_str!("../../../docs/bitnami.md"),
    include_str!("../../../docs/takeover.md"),
    include_str!("../../../docs/restore-namespace.md"),
    include_str!("../../../docs/troubleshooting.md"),
    include_str!("../../../docs/lost-nodes.md"),
    include_str!("../../../docs/deleted-pvc.md"),
    include_str!("../../../docs/database-full.md"),
    include_str!("../../../docs/expired-certificate.md"),
    include_str!("../../../docs/webhook-down.md"),
    include_str!("../../../docs/undo.md")
);

/// A person's shell.
pub struct Shell<'a> {
    shop: &'a Namespace<'a>,
    image: &'static str,
    pub variables: Vec<(&'static str, String)>,
    /// What `import` adds to the spec, so that it fits a bed.
    pub spec: Value,
}

impl<'a> Shell<'a> {
    /// `import` and `takeover` get this image.
    pub fn new(shop: &'a Namespace<'a>, image: &'static str) -> Self {
        let small = spec(3, image);
        let spec = json!({"runAsRoot": true, "etcd": {"resources": small["etcd"]["resources"]}});
        Self { shop, image, variables: Vec::new(), spec }
    }

    /// Returns the block of commands with this number, below a heading.
    pub fn block(heading: &str, number: usize) -> &'static str {
        let (_, section) = PAGES.split_once(&format!("# {heading}\n")).unwrap();
        let block = section.split("\n#").next().unwrap().split("```sh\n").nth(number + 1).unwrap();
        block.split("```").next().unwrap()
    }

    #[track_caller]
    pub fn follow(&self, heading: &str, number: usize) -> String {
        self.run(Self::block(heading, number)).ok()
    }

    /// Follows the first two steps of a migration.
    #[track_caller]
    pub fn join(&self) {
        let steps = ["1. Write the manifest", "2. Let the new members join"];
        self.run(&steps.map(|heading| Self::block(heading, 0)).concat()).ok();
    }

    #[track_caller]
    pub fn let_the_source_leave(&self) {
        self.follow("4. Let the old members leave", 0);
    }

    pub fn run(&self, commands: &str) -> Output {
        Output::run(&mut self.command(&tempfile::tempdir().unwrap(), commands), "")
    }

    /// Returns a command that runs a script in this directory.
    pub fn command(&self, folder: &tempfile::TempDir, commands: &str) -> Command {
        let bed = self.shop.bed;
        let resolver =
            format!("nameserver 10.200.{}.1\nsearch cluster.local\noptions ndots:5\n", bed.number);
        fs::write(folder.path().join("resolv.conf"), resolver).unwrap();
        let mut script = String::from(
            r#"mount --bind resolv.conf /etc/resolv.conf
            etcd-warden() {
              case $1 in
              import) "$PROGRAM" "$@" --image "$IMAGE" --patch "$PATCH" ;;
              takeover) "$PROGRAM" "$@" --image "$IMAGE" ;;
              recover | replace-member) "$PROGRAM" "$@" ${CONFIRM:-} ;;
              *) "$PROGRAM" "$@" ;;
              esac
            }
            "#,
        );

        let commands = commands.replace("=15m", "=5m").replace("--timeout=1h", "--timeout=5m");
        write!(script, "{}", commands.replace("shop", &self.shop.name)).unwrap();
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "bash", "-euo", "pipefail", "-c", &script])
            .current_dir(folder.path())
            .env_clear();
        command
            .env(
                "PATH",
                format!(
                    "{}/{}:{}:/usr/bin:/bin",
                    super::FOLDER,
                    bed.number,
                    super::part("etcd-3.6").display()
                ),
            )
            .env("KUBECONFIG", bed.kubeconfig());
        command
            .env("HOME", folder.path())
            .env("PROGRAM", env!("CARGO_BIN_EXE_etcd-warden"))
            .env("IMAGE", self.image);
        command.env("PATCH", json!({"spec": self.spec}).to_string()).envs(self.variables.clone());
        command
    }
}
