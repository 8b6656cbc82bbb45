//! Writes the few SVG shapes that the pictures of the HTML report need, and escapes text for them
//! and for the page. Points are `(x, y)`. The `class` of a shape selects its look in `style.css`.

use twinboard_messaging::text::{fitted, visible};

/// The width of a character: all text in the pictures is monospaced.
pub(crate) const CHAR_WIDTH: f64 = 7.3;

pub(crate) struct Svg {
    body: String,
    width: f64,
    height: f64,
    label: String,
}

impl Svg {
    /// An empty picture. `label` describes it for screen readers.
    pub(crate) fn new(width: f64, height: f64, label: &str) -> Self {
        Self { body: String::new(), width, height, label: escape(label) }
    }

    pub(crate) fn finish(self) -> String {
        let Self { body, width, height, label } = self;
        format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width:.0} {height:.0}\" \
             width=\"{width:.0}\" height=\"{height:.0}\" role=\"img\" aria-label=\"{label}\">\n\
             {body}</svg>"
        )
    }

    pub(crate) fn line(&mut self, class: &str, from: (f64, f64), to: (f64, f64)) {
        let (x1, y1) = from;
        let (x2, y2) = to;
        self.body += &format!(
            "<line class=\"{class}\" x1=\"{x1:.1}\" y1=\"{y1:.1}\" x2=\"{x2:.1}\" y2=\"{y2:.1}\"/>\n"
        );
    }

    /// A rectangle with round corners. `tip` is shown under the mouse pointer.
    pub(crate) fn rect(&mut self, class: &str, at: (f64, f64), size: (f64, f64), tip: &str) {
        let (x, y) = at;
        let (width, height) = size;
        self.body += &format!(
            "<rect class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" \
             height=\"{height:.1}\" rx=\"4\">{}</rect>\n",
            title(tip)
        );
    }

    /// A line of text; `anchor` is `start`, `middle` or `end`.
    pub(crate) fn text(&mut self, class: &str, anchor: &str, at: (f64, f64), text: &str) {
        let (x, y) = at;
        self.body += &format!(
            "<text class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"{anchor}\">{}</text>\n",
            escape(text)
        );
    }

    /// The head of an arrow that ends at `tip`; `step` is 1 to the right and -1 to the left.
    pub(crate) fn head(&mut self, tip: (f64, f64), step: f64) {
        let (x, y) = tip;
        let back = x - 8.0 * step;
        self.body += &format!(
            "<path class=\"head\" d=\"M{x:.1} {y:.1}L{back:.1} {:.1}L{back:.1} {:.1}Z\"/>\n",
            y - 4.0,
            y + 4.0
        );
    }

    /// A path; `words` is its `d` attribute.
    pub(crate) fn path(&mut self, class: &str, words: &str) {
        self.body += &format!("<path class=\"{class}\" d=\"{words}\"/>\n");
    }

    /// The end of an arrow that did not arrive.
    pub(crate) fn cross(&mut self, at: (f64, f64)) {
        let (x, y) = at;
        self.line("cross", (x - 5.0, y - 5.0), (x + 5.0, y + 5.0));
        self.line("cross", (x - 5.0, y + 5.0), (x + 5.0, y - 5.0));
    }
}

fn title(tip: &str) -> String {
    if tip.is_empty() { String::new() } else { format!("<title>{}</title>", escape(tip)) }
}

pub(crate) fn width(text: &str) -> f64 {
    to_f64(text.chars().count()) * CHAR_WIDTH
}

pub(crate) fn to_f64(count: usize) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}

/// Shortens a text to the given width.
pub(crate) fn truncate(text: &str, room: f64) -> String {
    let fits = |count: &usize| to_f64(*count) * CHAR_WIDTH <= room;
    fitted(text, (1..=text.len()).take_while(fits).count())
}

/// Escapes one line of text for elements and for quoted attributes of XML and HTML. A line break in
/// it is shown as `\n`.
pub fn escape(text: &str) -> String {
    escape_lines(&visible(text))
}

/// Like [`escape`], but line breaks stay. Characters that XML 1.0 does not allow become U+FFFD.
/// [XML 1.0, section 2.2]
pub(super) fn escape_lines(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            // HTML 4 does not know `&apos;`.
            '\'' => escaped.push_str("&#39;"),
            '\n' | '\t' => escaped.push(letter),
            control if control < ' ' => escaped.push('\u{fffd}'),
            '\u{fffe}' | '\u{ffff}' => escaped.push('\u{fffd}'),
            other => escaped.push(other),
        }
    }
    escaped
}
