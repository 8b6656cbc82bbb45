//! The manual is true: its commands print what it shows, and its links lead somewhere.

use std::path::{Path, PathBuf};
use std::process::Command;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).expect("a page").replace('\r', "")
}

/// Does what a reader of this page would do. A `conf` or `toml` block that begins with a comment such as
/// `# site/a.conf` is saved as that file. The commands of a `console` block are run, and must print what follows
/// them.
fn follow(page: &str, folder: &Path) {
    let (text, mut count) = (read(&root().join("assets/manual").join(page)), 0);
    for block in text.split("```").skip(1).step_by(2) {
        if let Some(file) = block.strip_prefix("conf\n# ").or(block.strip_prefix("toml\n# ")) {
            let name = file.lines().next().filter(|name| !name.contains(' '));
            if let Some(path) = name.map(|name| folder.join(name)) {
                std::fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
                std::fs::write(path, format!("# {file}")).expect("a file");
            }
        }
        for example in block.strip_prefix("console").unwrap_or_default().split("\n$ ").skip(1) {
            let (command, shown) = example.split_once('\n').unwrap_or((example, ""));
            let real = execute(command, folder);
            assert!(matches(shown.trim_end(), real.trim_end()), "{page}: {command}\n{real}");
            count += 1;
        }
    }
    assert!(count > 0, "{page} has no command");
}

/// Returns the standard output.
fn execute(command: &str, folder: &Path) -> String {
    match command.split(' ').collect::<Vec<_>>()[..] {
        ["cp", from, to] => {
            std::fs::copy(folder.join(from), folder.join(to)).expect("a file");
            String::new()
        }
        ["twinboard", ref arguments @ ..] => {
            let mut process = Command::new(env!("CARGO_BIN_EXE_twinboard"));
            process.arg(arguments[0]).current_dir(folder);
            if arguments[0] == "test" {
                process.args(["--port", &crate::common::process::free_port().to_string()]);
            }
            process.args(&arguments[1..]);
            if arguments[0] == "run" {
                process.args(["--ports", "auto", "--data", "data"]);
            }
            let output = process.output().expect("it runs").stdout;
            String::from_utf8(output).expect("text").replace('\\', "/")
        }
        _ => panic!("{command}"),
    }
}

/// Whether a page shows this output. `…` stands for any text, also for whole lines or for none.
pub fn matches(shown: &str, real: &str) -> bool {
    let Some((start, rest)) = shown.split_once('…') else { return shown == real };
    let rest = rest.strip_prefix('\n').unwrap_or(rest);
    real.strip_prefix(start).is_some_and(|real| {
        (0..=real.len()).filter_map(|at| real.get(at..)).any(|real| matches(rest, real))
    })
}

#[test]
fn an_ellipsis_hides_only_its_own_place() {
    assert!(matches("…\nb\n…\nd, … s", "a\nb\nd, 1.5 s"));
    assert!(!matches("…\nb", "a\nb\nc") && !matches("a\n…\nc", "b\nc"));
}

#[test]
fn the_examples_of_the_reference_are_real_output() {
    for page in ["check-command.md", "finding-config-files.md", "verdict.md"] {
        follow(page, &root().join("tests/fixtures"));
    }
}

#[test]
fn the_examples_of_the_guide_are_real_output() {
    for page in ["dual-board.md", "check-config-files.md", "change-a-system.md"] {
        follow(page, tempfile::tempdir().expect("a folder").path());
    }
}

#[test]
fn the_example_of_a_scenario_passes_when_it_is_copied_whole() {
    let folder = tempfile::tempdir().expect("a folder");
    follow("scenario.md", folder.path());
    let said = execute("twinboard sim example", folder.path());
    assert!(said.lines().last().is_some_and(|line| line.starts_with("PASSED")), "{said}");
}

#[test]
#[ignore = "needs paho-mqtt"]
fn the_example_of_a_failed_trial_is_real_output() {
    follow("test-command.md", root());
}

#[test]
fn each_page_of_the_guide_leads_to_the_next_one_and_the_readme_to_all() {
    let manual = root().join("assets/manual");
    let (index, readme) = (read(&manual.join("README.md")), read(&root().join("README.md")));
    let guide = index.split("\n## ").find(|part| part.starts_with("Guide")).expect("a guide");
    let links = guide.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
    let pages: Vec<_> = links.chain(["README.md#reference"]).collect();
    assert!(pages.len() > 1, "the guide has no page");
    for (page, next) in pages.iter().zip(&pages[1..]) {
        assert!(read(&manual.join(page)).ends_with(&format!("]({next}).\n")), "{page}");
        assert!(readme.contains(&format!("](assets/manual/{page})")), "{page}");
    }
}

#[test]
#[ignore = "needs paho-mqtt"]
fn the_exercise_fails_with_its_mistake_and_passes_when_it_is_corrected() {
    follow("test-a-client.md", tempfile::tempdir().expect("a folder").path());
}

/// The name that a link has for a heading.
fn anchor(heading: &str) -> String {
    let kept = heading.chars().filter(|own| own.is_alphanumeric() || " -_".contains(*own));
    kept.collect::<String>().trim().to_lowercase().replace(' ', "-")
}

#[test]
fn each_link_leads_to_a_file_and_a_heading_and_the_index_has_each_page() {
    let manual = root().join("assets/manual");
    let pages =
        std::fs::read_dir(&manual).expect("a folder").map(|own| own.expect("a file").path());
    let mut pages: Vec<PathBuf> =
        pages.filter(|page| page.extension().is_some_and(|end| end == "md")).collect();
    let index = read(&manual.join("README.md"));
    for name in pages.iter().filter_map(|page| page.file_name()?.to_str()) {
        assert!(name == "README.md" || index.contains(&format!("]({name})")), "{name}");
    }
    pages.extend(["README.md", "src/examples/README.md"].map(|page| root().join(page)));
    let systems = std::fs::read_dir(root().join("broker-configs")).expect("a folder");
    let readmes = systems.map(|own| own.expect("a folder").path().join("README.md"));
    pages.extend(readmes.filter(|readme| readme.exists()));
    let mut broken = Vec::new();
    for page in &pages {
        let text = read(page);
        let links = text.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
        for link in links.filter(|link| !link.contains("://")) {
            let (file, wanted) = link.split_once('#').unwrap_or((link, ""));
            let path = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            let has_heading =
                || read(&path).lines().any(|line| line.starts_with('#') && anchor(line) == wanted);
            if !path.exists() || !wanted.is_empty() && !has_heading() {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert_eq!(broken, [""; 0]);
}
