//! Makes a printable worksheet of a lesson, as HTML: its texts and questions, with room for the
//! students' answers. The explanations are left out, because they give the answers away.

use twinboard_configuration::conf::scenario::lesson::{Answer, Lesson};
use twinboard_configuration::conf::scenario::markdown::{self, Block, Style};

use super::svg::{escape, escape_lines};

const STYLE: &str = "body { max-width: 42rem; margin: 2rem auto; padding: 0 1rem; font: 1rem/1.5 sans-serif } \
                     section { break-inside: avoid } code { overflow-wrap: anywhere } \
                     .answer { border-bottom: 1px solid; height: 2.5rem } ul.choice { list-style: '☐  ' }";

/// The page, to be printed from a browser.
pub fn page(lesson: &Lesson) -> String {
    let title = escape(&lesson.title);
    let mut text = format!(
        "<!DOCTYPE html>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>{title}</title>\n<style>{STYLE}</style>\n<h1>{title}</h1>\n<p>Name: </p>\n{}",
        html(&lesson.introduction)
    );
    for part in &lesson.parts {
        text += &format!("<section>\n<h2>{}</h2>\n{}", escape(&part.title), html(&part.text));
        if let Some(task) = &part.task {
            text += &html(&task.text);
            text += &match &task.answer {
                Answer::Choice(answers, _) => {
                    let answers = answers
                        .iter()
                        .map(|answer| format!("<li>{}</li>\n", styled(markdown::spans(answer))));
                    format!("<ul class=\"choice\">\n{}</ul>\n", answers.collect::<String>())
                }
                Answer::Number(_) | Answer::Place(..) | Answer::Change(_) => {
                    "<div class=\"answer\"></div>\n".to_owned()
                }
            };
            text += "<p>What did you see?</p>\n<div class=\"answer\"></div>\n";
        }
        text += "</section>\n";
    }
    text
}

/// Turns the Markdown of a lesson into HTML, with a `<p>` for each paragraph and list item.
fn html(text: &str) -> String {
    let blocks = markdown::blocks(text).into_iter().map(|Block { mark, spans }| {
        let mark = mark.map_or(String::new(), |mark| format!("{mark} "));
        format!("<p>{mark}{}</p>\n", styled(spans))
    });
    blocks.collect()
}

fn styled(spans: Vec<(Style, String)>) -> String {
    let spans = spans.into_iter().map(|(style, text)| match style {
        Style::Normal => escape_lines(&text),
        Style::Emphasis => format!("<em>{}</em>", escape_lines(&text)),
        Style::Code => format!("<code>{}</code>", escape_lines(&text)),
    });
    spans.collect()
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::conf::builtin;
    use twinboard_configuration::files::folder::Folder;

    use crate::run::lesson;

    #[test]
    fn a_handout_has_the_questions_and_not_the_answers() {
        for (name, _) in builtin::LESSONS {
            let folder = Folder::builtin_lesson(name).expect("a lesson");
            let lesson = lesson::read(&folder.in_language("")).expect("a correct lesson");
            let page = super::page(&lesson);
            assert_eq!(page.matches("<section>").count(), lesson.parts.len(), "{name}");
            for part in &lesson.parts {
                let explanation = part.explanation.lines().next().unwrap_or("none");
                assert!(
                    !page.contains(explanation) || explanation.is_empty(),
                    "{name}: {explanation}"
                );
            }
        }
        let folder = Folder::builtin_lesson("retained").expect("a lesson");
        let page = super::page(&lesson::read(&folder).expect("a correct lesson"));
        assert!(page.contains("<code>room/light</code> without the retain flag"), "{page}");
        assert!(page.contains("<li>Only the temperature</li>"), "{page}");
    }
}
