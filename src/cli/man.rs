//! `man`: generates manual pages from the definition of the command line.

use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::Command;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};

use super::output::print_as_is;
use super::{CommandError, command};

/// The flags of `man`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden man | man -l -
  etcd-warden man --dir /usr/local/share/man/man1")]
pub(super) struct Args {
    /// Writes a page for each command into DIRECTORY [default: prints the first one]
    #[arg(long, value_name = "DIRECTORY")]
    dir: Option<PathBuf>,
}

/// Prints the program's page, or writes the pages of all commands to a directory.
pub(super) fn run(args: &Args) -> Result<(), CommandError> {
    let pages = pages()
        .map_err(|error| CommandError::Failed(format!("can't make manual pages: {error}")))?;
    match (&args.dir, pages.first()) {
        (Some(directory), _) => write_pages(directory, &pages).map_err(|error| {
            CommandError::Failed(format!(
                "can't write manual pages to {}: {error}",
                directory.display()
            ))
        }),
        (None, Some((_, page))) => print_as_is(page),
        (None, None) => Ok(()),
    }
}

fn write_pages(directory: &Path, pages: &[(String, Vec<u8>)]) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    pages.iter().try_for_each(|(file, page)| fs::write(directory.join(file), page))
}

/// Returns file names and pages: first the program's page, then the pages of the commands.
fn pages() -> io::Result<Vec<(String, Vec<u8>)>> {
    let mut root = command().disable_help_subcommand(true);
    root.build();
    let mut pages = Vec::new();
    collect_pages(&root, &mut pages)?;
    Ok(pages)
}

fn collect_pages(command: &Command, pages: &mut Vec<(String, Vec<u8>)>) -> io::Result<()> {
    // Render `after_help` separately: `clap_mangen` would reflow it, and so break the examples.
    let man = Man::new(command.clone().after_help(None::<&str>).after_long_help(None::<&str>));
    let mut page = Vec::new();
    man.render(&mut page)?;
    render_after_help(command).to_writer(&mut page)?;
    pages.push((man.get_filename(), page));

    command
        .get_subcommands()
        .filter(|command| !command.is_hide_set())
        .try_for_each(|command| collect_pages(command, pages))
}

/// Renders the examples and notes after the help, with their own line breaks.
fn render_after_help(command: &Command) -> Roff {
    let after = command.get_after_long_help().or_else(|| command.get_after_help());
    let after = after.map_or_default(ToString::to_string);
    let (examples, notes) = match after.strip_prefix("Examples:\n") {
        Some(rest) => rest.split_once("\n\n").unwrap_or((rest, "")),
        None => ("", after.as_str()),
    };

    let mut roff = Roff::new();
    for (title, text) in [("EXAMPLES", examples), ("NOTES", notes)] {
        if !text.is_empty() {
            // In roff, `.SH` begins a section, and lines between `.nf` and `.fi` aren't reflowed.
            roff.control("SH", [title]).control("nf", []);
            text.lines().for_each(|line| {
                roff.text([roman(line.strip_prefix("  ").unwrap_or(line))]);
            });
            roff.control("fi", []);
        }
    }

    roff
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_has_a_page_with_its_flags() {
        let pages = pages().unwrap();
        let root = command();
        assert_eq!(pages[0].0, "etcd-warden.1");

        for command in root.get_subcommands() {
            let file = format!("etcd-warden-{}.1", command.get_name());
            let (_, page) = pages.iter().find(|(name, _)| *name == file).unwrap();
            let page = String::from_utf8(page.clone()).unwrap();
            for flag in command
                .get_arguments()
                .filter(|flag| !flag.is_hide_set())
                .filter_map(clap::Arg::get_long)
            {
                assert!(page.contains(&flag.replace('-', "\\-")), "{file}: {flag}");
            }

            assert!(!page.contains("EXTRA"), "{page}");
            let (_, examples) = page.split_once(".SH EXAMPLES\n.nf\n").unwrap();
            assert!(examples.contains("etcd\\-warden "), "{examples}");
        }
    }

    /// `etcd-warden` alone runs `serve`; `audit` needs a subcommand.
    #[test]
    fn synopsis_shows_whether_the_command_is_optional() {
        let pages = pages().unwrap();
        for (file, synopsis) in [
            ("etcd-warden.1", "[\\fIcommand\\fR]\n"),
            ("etcd-warden-audit.1", "<\\fIsubcommands\\fR>\n"),
        ] {
            let (_, page) = pages.iter().find(|(name, _)| name == file).unwrap();
            let page = String::from_utf8(page.clone()).unwrap();
            assert!(page.contains(synopsis), "{page}");
        }
    }

    #[test]
    fn pages_are_written_to_a_new_directory() {
        let directory = tempfile::tempdir().unwrap();
        let below = directory.path().join("share/man1");
        run(&Args { dir: Some(below.clone()) }).unwrap();
        assert!(
            fs::read_to_string(below.join("etcd-warden-explain.1")).unwrap().starts_with(".ie")
        );

        let taken = below.join("etcd-warden.1");
        let error = run(&Args { dir: Some(taken) }).unwrap_err().to_string();
        assert!(error.contains("can't write manual pages to"), "{error}");
    }
}
