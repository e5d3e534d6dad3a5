//! Runs a program that doesn't end by itself, such as a kubectl that watches objects.

use std::fs;
use std::process::{Child, Command, Stdio};

use tempfile::NamedTempFile;

use super::Namespace;

/// A running program, killed when dropped.
pub struct Follow {
    child: Child,
    output: NamedTempFile,
}

impl Follow {
    /// Starts kubectl in a namespace.
    pub fn start(shop: &Namespace<'_>, arguments: &[&str]) -> Self {
        let arguments = [&["--namespace", shop.name.as_str()], arguments].concat();
        Self::program(shop.bed.kubectl_command(&arguments).stderr(Stdio::null()))
    }

    /// Starts any program.
    pub fn program(command: &mut Command) -> Self {
        let output = NamedTempFile::new().unwrap();
        command.stdin(Stdio::null()).stdout(output.reopen().unwrap());
        Self { child: command.spawn().unwrap(), output }
    }

    /// Returns what it has printed so far.
    pub fn said(&self) -> String {
        fs::read_to_string(self.output.path()).unwrap()
    }
}

impl Drop for Follow {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
