//! Parses the Markdown of lessons into blocks of styled text, which the window can draw. It knows
//! paragraphs, lists, `code` and *emphasis*. Links, headings and HTML are shown as they are
//! written.

use pulldown_cmark::{Event, Parser, Tag, TagEnd};

/// A paragraph, or an item of a list with its mark: "•" or "1.".
#[derive(Debug, PartialEq, Eq)]
pub struct Block {
    pub mark: Option<String>,
    pub spans: Vec<(Style, String)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Style {
    Normal,
    Emphasis,
    Code,
}

/// The paragraphs and items of a text.
pub fn blocks(text: &str) -> Vec<Block> {
    let mut collector = BlockCollector::default();
    let mut events = Parser::new(text).into_offset_iter();
    while let Some((event, range)) = events.next() {
        match event {
            Event::Start(tag @ (Tag::Link { .. } | Tag::Image { .. })) => {
                collector.add(Style::Normal, &text[range]);
                events.find(|(event, _)| *event == Event::End(tag.to_end()));
            }
            // "# matches all topics" is a sentence here.
            Event::Start(tag @ Tag::Heading { .. }) => {
                collector.blocks.push(Block { mark: None, spans: spans(text[range].trim()) });
                collector.is_open = false;
                events.find(|(event, _)| *event == Event::End(tag.to_end()));
            }
            event => collector.read(event),
        }
    }
    collector.blocks
}

/// The words of one line in their styles. The line is never read as a list or a heading, because an
/// answer may be the topic filter `+` or `#`.
pub fn spans(text: &str) -> Vec<(Style, String)> {
    // A word in front, which is removed again, makes the parser see an ordinary paragraph.
    const FIRST_WORD: &str = "a ";
    let line = format!("{FIRST_WORD}{}", text.replace(['\r', '\n'], " "));
    let mut spans: Vec<_> = blocks(&line).into_iter().flat_map(|block| block.spans).collect();
    if let Some((_, first)) = spans.first_mut() {
        *first = first.get(FIRST_WORD.len()..).unwrap_or_default().to_owned();
    }
    spans.retain(|(_, text)| !text.is_empty());
    spans
}

/// Collects the events of the parser.
#[derive(Default)]
struct BlockCollector {
    blocks: Vec<Block>,
    /// Whether further words belong to the last block.
    is_open: bool,
    /// For each list that has begun: the number of its next item, if it has numbers.
    lists: Vec<Option<u64>>,
    /// The styles that have begun; the innermost is last.
    styles: Vec<Style>,
}

impl BlockCollector {
    fn read(&mut self, event: Event<'_>) {
        let style = self.styles.last().copied().unwrap_or(Style::Normal);
        match event {
            Event::Start(Tag::List(first)) => self.lists.push(first),
            Event::End(TagEnd::List(_)) => drop(self.lists.pop()),
            Event::Start(Tag::Item) => {
                let mark = if let Some(Some(next)) = self.lists.last_mut() {
                    let number = *next;
                    *next += 1;
                    format!("{number}.")
                } else {
                    "•".to_owned()
                };
                self.blocks.push(Block { mark: Some(mark), spans: Vec::new() });
                self.is_open = true;
            }
            // Bold text is emphasis, too.
            Event::Start(Tag::Emphasis | Tag::Strong) => self.styles.push(Style::Emphasis),
            Event::Start(Tag::CodeBlock(_)) => self.styles.push(Style::Code),
            Event::End(TagEnd::Emphasis | TagEnd::Strong) => drop(self.styles.pop()),
            Event::End(TagEnd::CodeBlock) => {
                self.styles.pop();
                self.is_open = false;
            }
            Event::End(_) => self.is_open = false,
            Event::Text(text) | Event::Html(text) | Event::InlineHtml(text) => {
                self.add(style, &text);
            }
            Event::Code(text) => self.add(Style::Code, &text),
            Event::SoftBreak | Event::HardBreak => self.add(style, " "),
            _ => {}
        }
    }

    fn add(&mut self, style: Style, text: &str) {
        if !self.is_open {
            self.is_open = true;
            self.blocks.push(Block { mark: None, spans: Vec::new() });
        }
        let Some(Block { spans, .. }) = self.blocks.last_mut() else { return };
        match spans.last_mut() {
            Some((last, words)) if *last == style => *words += text,
            _ => spans.push((style, text.to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paragraphs_and_lists_are_found() {
        let text = "One\nand `two`,\nor **three**.\n- a\n  b\n* *c*\n\n1. d\n2. e\n\n2 * 3 * 4 in card_1_a\n\n\
                    # is *all*\n\n<b>[a](b)\n\n```\ntopic #\n```";
        let plain = |block: &Block| {
            let spans = block.spans.iter().map(|(style, text)| match style {
                Style::Normal => text.clone(),
                Style::Emphasis => format!("<{text}>"),
                Style::Code => format!("[{text}]"),
            });
            format!("{}|{}", block.mark.as_deref().unwrap_or_default(), spans.collect::<String>())
        };
        let found: Vec<_> = blocks(text).iter().map(plain).collect();
        let usual = ["|One and [two], or <three>.", "•|a b", "•|<c>", "1.|d", "2.|e"];
        assert_eq!(found[..5], usual);
        let literal = ["|2 * 3 * 4 in card_1_a", "|# is <all>", "|<b>[a](b)", "|[topic #\n]"];
        assert_eq!(found[5..], literal);
    }

    #[test]
    fn an_answer_may_look_like_a_list_or_a_heading() {
        for text in ["#", "+", "+/a/#", "- 1", "1. b", "> 5", "---", "a * b"] {
            assert_eq!(spans(text), [(Style::Normal, text.to_owned())]);
        }
        assert_eq!(
            spans("*a* `#`").into_iter().map(|(style, _)| style).collect::<Vec<_>>(),
            [Style::Emphasis, Style::Normal, Style::Code]
        );
        assert_eq!(spans(""), []);
    }
}
