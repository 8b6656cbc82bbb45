//! Parses YAML into a tree with line numbers, from which `compose.rs` reads Docker Compose files.
//!
//! Aliases (`*name`) and merge keys (`<<`) are resolved. The size and the depth of the tree are
//! limited, because a few nested aliases can unpack to gigabytes.

use std::collections::BTreeMap;
use std::rc::Rc;

use yaml_rust2::parser::{Event, Parser};

use crate::conf::characters::{MARK, first_odd};
use crate::conf::error::Mistake;
use crate::conf::text_file::MAX_BYTES;

const MAX_DEPTH: usize = 64;

/// A text, a list or a map. A missing value is all three, and empty.
#[derive(Debug, Default)]
pub(super) struct YamlValue {
    pub line: usize,
    pub text: String,
    pub items: Vec<Rc<YamlValue>>,
    pub entries: BTreeMap<String, Rc<YamlValue>>,
    /// Whether it has the tag `!override` or `!reset`, and so replaces an earlier file's value.
    pub replaces: bool,
    /// Its approximate size in bytes, with all aliases unpacked.
    size: usize,
    /// The number of levels below it.
    height: usize,
}

impl YamlValue {
    pub(crate) fn get(&self, key: &str) -> Rc<Self> {
        self.entries.get(key).cloned().unwrap_or_default()
    }

    /// Turns `items`, in which keys and values alternate, into `entries`.
    fn make_map(&mut self) {
        for [key, value] in std::mem::take(&mut self.items).as_chunks().0 {
            if key.text != "<<" {
                self.entries.insert(key.text.clone(), Rc::clone(value));
                continue;
            }
            // A merge key names one map or a list of maps. The keys of this map win over theirs.
            for merged in value.items.iter().chain([value]) {
                for (key, value) in &merged.entries {
                    self.entries.entry(key.clone()).or_insert_with(|| Rc::clone(value));
                }
            }
        }
    }
}

/// The first document of a text.
pub(super) fn parse(text: &str) -> Result<Rc<YamlValue>, Mistake> {
    // Compose accepts a closing bracket that is not indented more than its key, and the standard
    // does not.
    let indented = || {
        let indent = |line: &str| {
            if line.trim_start().starts_with([']', '}']) {
                " ".repeat(MAX_DEPTH)
            } else {
                String::new()
            }
        };
        text.split_inclusive('\n').map(|line| indent(line) + line).collect::<String>()
    };
    parse_standard(text).or_else(|mistake| parse_standard(&indented()).map_err(|_| mistake))
}

fn parse_standard(text: &str) -> Result<Rc<YamlValue>, Mistake> {
    let mut builder = YamlBuilder {
        parser: Parser::new_from_str(text.trim_start_matches(MARK)),
        anchors: BTreeMap::new(),
    };
    builder.next_value(0).map(Option::unwrap_or_default).map_err(|YamlError { line, what }| {
        let odd = text.lines().nth(line.saturating_sub(1)).and_then(first_odd);
        Mistake { line: Some(line), ..Mistake::new(what).with_cause(odd) }
    })
}

struct YamlError {
    line: usize,
    what: String,
}

/// Builds the tree from the events of the parser.
struct YamlBuilder<'a> {
    parser: Parser<std::str::Chars<'a>>,
    anchors: BTreeMap<usize, Rc<YamlValue>>,
}

impl YamlBuilder<'_> {
    /// The next value; none at the end of a list or a map.
    fn next_value(&mut self, depth: usize) -> Result<Option<Rc<YamlValue>>, YamlError> {
        let next = self.parser.next_token();
        let (event, mark) = next.map_err(|error| YamlError {
            line: error.marker().line(),
            what: format!("this is not valid YAML: {}", error.info()),
        })?;
        let mut value = YamlValue { line: mark.line(), size: 16, ..YamlValue::default() };
        let is_map = matches!(event, Event::MappingStart(..));
        let too_large = || YamlError {
            line: mark.line(),
            what: format!(
                "this YAML unpacks to more than {} MB or {MAX_DEPTH} levels",
                MAX_BYTES / 1_000_000
            ),
        };
        let (anchor, tag) = match event {
            _ if depth > MAX_DEPTH => return Err(too_large()),
            Event::StreamStart | Event::DocumentStart => return self.next_value(depth),
            // An alias inside its own anchor has no end.
            Event::Alias(anchor) => {
                return self.anchors.get(&anchor).cloned().map(Some).ok_or_else(too_large);
            }
            Event::Scalar(text, _, anchor, tag) => {
                value.size += text.len();
                value.text = text;
                (anchor, tag)
            }
            Event::SequenceStart(anchor, tag) | Event::MappingStart(anchor, tag) => {
                while let Some(item) = self.next_value(depth + 1)? {
                    value.size += item.size;
                    value.height = value.height.max(item.height + 1);
                    if value.size > MAX_BYTES || value.height > MAX_DEPTH {
                        return Err(too_large());
                    }
                    value.items.push(item);
                }
                (anchor, tag)
            }
            _ => return Ok(None),
        };
        value.replaces = tag.is_some_and(|tag| matches!(&*tag.suffix, "override" | "reset"));
        if is_map {
            value.make_map();
        }
        let value = Rc::new(value);
        self.anchors.insert(anchor, Rc::clone(&value));
        Ok(Some(value))
    }
}
