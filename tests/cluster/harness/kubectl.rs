//! Runs kubectl as a user does at a terminal.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

/// The output and exit status of a command.
#[derive(Clone, Debug)]
pub struct Output {
    pub command: String,
    pub status: ExitStatus,
    pub stdout: String,
    pub stderr: String,
}

impl Output {
    /// Runs `command` with `input` on its standard input.
    pub fn run(command: &mut Command, input: &str) -> Self {
        let description = format!("{command:?}");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap_or_else(|error| panic!("{description}: {error}"));
        let mut stdin = child.stdin.take().unwrap();
        let input = input.to_owned();

        // A command that doesn't read its input may have closed the pipe already.
        let writer = std::thread::spawn(move || drop(stdin.write_all(input.as_bytes())));
        let output = child.wait_with_output().unwrap();
        writer.join().unwrap();

        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Self {
            command: description,
            status: output.status,
            stdout: text(&output.stdout),
            stderr: text(&output.stderr),
        }
    }

    /// Returns the output of a command that must succeed.
    #[track_caller]
    pub fn ok(self) -> String {
        assert!(self.status.success(), "{} failed: {}{}", self.command, self.stdout, self.stderr);
        self.stdout
    }

    /// Returns the error message of a command that must be rejected.
    #[track_caller]
    pub fn rejected(self) -> String {
        assert!(!self.status.success(), "{} was let pass: {}", self.command, self.stdout);
        self.stderr
    }

    /// Returns the output, or the error message if the command failed. For use with `eventually`.
    pub fn attempt(self) -> Result<String, String> {
        if self.status.success() { Ok(self.stdout) } else { Err(self.stderr) }
    }
}

/// Runs kubectl for one cluster, as one user.
pub struct Kubectl {
    program: PathBuf,
    kubeconfig: PathBuf,
}

impl Kubectl {
    pub fn new(program: &Path, kubeconfig: &Path) -> Self {
        Self { program: program.to_owned(), kubeconfig: kubeconfig.to_owned() }
    }

    /// Returns a kubectl command that ignores the caller's own configuration.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        command
            .env_remove("KUBECONFIG")
            .env("KUBECACHEDIR", self.kubeconfig.with_extension("cache"));
        // Scenarios start thousands of these, and most exit before they would need to collect
        // garbage.
        command.env("GOGC", "800");
        command.arg("--kubeconfig").arg(&self.kubeconfig).args(arguments);
        command
    }

    pub fn run(&self, arguments: &[&str], input: &str) -> Output {
        Output::run(&mut self.command(arguments), input)
    }
}
