//! YAML as a tree with line numbers, within limits. It knows no keys.

use std::collections::BTreeMap;
use std::rc::Rc;

use yaml_rust2::parser::{Event, Parser};

use crate::conf::characters::{MARK, first_odd};
use crate::conf::error::Mistake;
use crate::conf::text_file::MAX_BYTES;

const MAX_DEPTH: usize = 64;

/// A text, a list or a map. A missing value is all three, and empty.
#[derive(Debug, Default)]
pub(super) struct Node {
    pub line: usize,
    pub text: String,
    pub items: Vec<Rc<Node>>,
    pub entries: BTreeMap<String, Rc<Node>>,
    /// Whether it has the tag `!override` or `!reset`.
    pub replaces: bool,
    /// About its bytes, with all aliases unpacked.
    size: usize,
    height: usize,
}

impl Node {
    pub(crate) fn get(&self, key: &str) -> Rc<Self> {
        self.entries.get(key).cloned().unwrap_or_default()
    }
}

/// The first document of a text.
pub(super) fn parse(text: &str) -> Result<Rc<Node>, Mistake> {
    // Compose accepts a closing bracket that is not indented more than its key, and the standard does not.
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

fn parse_standard(text: &str) -> Result<Rc<Node>, Mistake> {
    let mut reader = Reader {
        parser: Parser::new_from_str(text.trim_start_matches(MARK)),
        anchors: BTreeMap::new(),
    };
    reader.node(0).map(Option::unwrap_or_default).map_err(|(line, what)| {
        let odd = text.lines().nth(line.saturating_sub(1)).and_then(first_odd);
        Mistake { line: Some(line), ..Mistake::new(what).with_cause(odd) }
    })
}

struct Reader<'a> {
    parser: Parser<std::str::Chars<'a>>,
    anchors: BTreeMap<usize, Rc<Node>>,
}

impl Reader<'_> {
    /// The next value; none at the end of a list or a map.
    fn node(&mut self, depth: usize) -> Result<Option<Rc<Node>>, (usize, String)> {
        let next = self.parser.next_token();
        let (event, mark) = next.map_err(|error| {
            (error.marker().line(), format!("this is not valid YAML: {}", error.info()))
        })?;
        let mut node = Node { line: mark.line(), size: 16, ..Node::default() };
        let is_map = matches!(event, Event::MappingStart(..));
        let too_large = || {
            (
                mark.line(),
                format!(
                    "this YAML unpacks to more than {} MB or {MAX_DEPTH} levels",
                    MAX_BYTES / 1_000_000
                ),
            )
        };
        let (anchor, tag) = match event {
            _ if depth > MAX_DEPTH => return Err(too_large()),
            Event::StreamStart | Event::DocumentStart => return self.node(depth),
            // An alias inside its own anchor has no end.
            Event::Alias(anchor) => {
                return self.anchors.get(&anchor).cloned().map(Some).ok_or_else(too_large);
            }
            Event::Scalar(text, _, anchor, tag) => {
                (node.size, node.text) = (node.size + text.len(), text);
                (anchor, tag)
            }
            Event::SequenceStart(anchor, tag) | Event::MappingStart(anchor, tag) => {
                while let Some(item) = self.node(depth + 1)? {
                    (node.size, node.height) =
                        (node.size + item.size, node.height.max(item.height + 1));
                    if node.size > MAX_BYTES || node.height > MAX_DEPTH {
                        return Err(too_large());
                    }
                    node.items.push(item);
                }
                (anchor, tag)
            }
            _ => return Ok(None),
        };
        node.replaces = tag.is_some_and(|tag| matches!(&*tag.suffix, "override" | "reset"));
        if is_map {
            for [key, value] in std::mem::take(&mut node.items).as_chunks().0 {
                if key.text != "<<" {
                    node.entries.insert(key.text.clone(), Rc::clone(value));
                    continue;
                }
                for (key, value) in
                    value.items.iter().chain([value]).flat_map(|other| &other.entries)
                {
                    node.entries.entry(key.clone()).or_insert_with(|| Rc::clone(value));
                }
            }
        }
        let node = Rc::new(node);
        self.anchors.insert(anchor, Rc::clone(&node));
        Ok(Some(node))
    }
}
