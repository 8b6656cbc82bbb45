//! The walks of `assets/manual/architecture.md` name functions that exist, each with its file.
//!
//! The sources are read line by line. That is enough, because rustfmt begins each top-level item in
//! the first column.

use std::path::Path;

const HEADING: &str = "\n## Four walks through the code\n";

/// A row of a walk's table.
struct Row<'a> {
    /// The text of the link.
    shown_file: &'a str,
    /// The target of the link, relative to the manual.
    linked_file: &'a str,
    functions: Vec<&'a str>,
}

impl<'a> Row<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let mut cells = text.split('|').map(str::trim).skip(2);
        let link = cells.next()?.strip_prefix("[`")?.strip_suffix(')')?;
        let (shown_file, linked_file) = link.split_once("`](")?;
        let functions = cells.next()?.split(", ").map(|name| name.trim_matches('`')).collect();
        Some(Self { shown_file, linked_file, functions })
    }
}

fn read_from_manual(file: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("assets/manual").join(file);
    let text = std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{file}: {error}"));
    text.replace('\r', "")
}

/// The title and the rows of each walk.
fn walks(page: &str) -> Vec<(&str, Vec<Row<'_>>)> {
    let (_, rest) = page.split_once(HEADING).expect("the section of the walks");
    let section = rest.split("\n## ").next().unwrap_or(rest);
    let mut walks = Vec::new();
    for walk in section.split("\n### ").skip(1) {
        let title = walk.lines().next().unwrap_or_default();
        // A table begins with its head and a line of dashes.
        let lines = walk.lines().filter(|line| line.starts_with('|')).skip(2);
        let rows = lines.map(|line| Row::parse(line).unwrap_or_else(|| panic!("bad row: {line}")));
        walks.push((title, rows.collect()));
    }
    walks
}

fn first_identifier(text: &str) -> &str {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').next().unwrap_or(text)
}

/// The type whose `impl` block begins with this line.
fn implemented_type(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("impl")?;
    let (_, from_type) = match rest.split_once(" for ") {
        Some(parts) => parts,
        None if rest.starts_with('<') => rest.split_once("> ")?,
        None => rest.split_once(' ')?,
    };
    Some(first_identifier(from_type))
}

/// The functions that a file defines outside its inner modules, as `function` or `Type::function`.
fn defined_functions(source: &str) -> Vec<String> {
    let mut functions = Vec::new();
    let mut open_type = None;
    for line in source.lines().filter(|line| !line.trim_start().starts_with("//")) {
        if line.starts_with("impl") || line == "}" {
            open_type = implemented_type(line);
        }
        let Some((_, from_name)) = line.split_once("fn ") else { continue };
        let name = first_identifier(from_name);
        if let Some(open_type) = open_type {
            functions.push(format!("{open_type}::{name}"));
        } else if !line.starts_with(' ') {
            functions.push(name.to_owned());
        }
    }
    functions
}

#[test]
fn there_are_four_walks_and_each_has_rows() {
    let page = read_from_manual("architecture.md");
    let walks = walks(&page);
    assert_eq!(walks.len(), 4);
    for (title, rows) in walks {
        assert!(!rows.is_empty(), "the walk \"{title}\" has no rows");
    }
}

#[test]
fn each_function_of_a_walk_is_defined_in_its_file() {
    let page = read_from_manual("architecture.md");
    let mut mistakes = Vec::new();
    for (title, rows) in walks(&page) {
        for Row { shown_file, linked_file, functions } in rows {
            if !Path::new(linked_file).ends_with(shown_file) {
                mistakes.push(format!("{title}: the link {shown_file} leads to {linked_file}"));
            }
            let defined = defined_functions(&read_from_manual(linked_file));
            for function in functions {
                if !defined.iter().any(|known| known == function) {
                    mistakes.push(format!("{title}: {shown_file} does not define `{function}`"));
                }
            }
        }
    }
    assert_eq!(mistakes, [""; 0], "correct the walks in assets/manual/architecture.md");
}

#[test]
fn a_function_is_found_only_with_its_own_type() {
    let source = "\
impl<C: Connection> Task<C> {
    /// Unlike fn mentioned, it is defined.
    async fn run(self) {
    }
}
impl Program for Sensors {
    fn handle(&mut self) {}
}
pub(crate) fn free<T>() {}
mod tests {
    fn helper() {}
}";
    assert_eq!(defined_functions(source), ["Task::run", "Sensors::handle", "free"]);
}
