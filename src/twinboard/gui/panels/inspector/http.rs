//! What the inspector shows of a broker's HTTP listener: its address, a form for a request, and the
//! last requests.
//!
//! The window opens no socket. The world sends the request, and the answer comes back in a later
//! snapshot. The request can also be copied as a `curl` line.

use egui::{ComboBox, Label, RichText, Role, TextEdit, Ui, WidgetInfo};
use lucide_icons::Icon;
use twinboard_configuration::system::{HostName, System, Target};
use twinboard_execution::world::request::{HttpCall, LiveRequest};
use twinboard_messaging::text::{shortened, visible};

use crate::gui::context::outbox::Outbox;
use crate::gui::context::view::ViewContext;
use crate::gui::parts::http::{self, Listener};
use crate::gui::texts::names;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::{controls, dialog};

/// The requests of the form. Only the first one has a body.
const ROUTES: [(&str, &str); 5] = [
    ("POST", "/publish"),
    ("GET", "/broker/status"),
    ("GET", "/status"),
    ("GET", "/health"),
    ("GET", "/metrics"),
];
/// How many requests are listed, and how many characters of an answer are shown.
const MAX_REQUESTS: usize = 12;
const MAX_ANSWER: usize = 400;

/// What the user has typed.
#[derive(Clone)]
struct Form {
    /// The index in [`ROUTES`].
    route: usize,
    body: String,
    /// `user:password`, or else a bearer token; empty for no login.
    login: String,
}

impl Form {
    /// A form with the topic and the login of a program that sends requests to this board, if any.
    fn new(system: &System, board: &HostName) -> Self {
        let program = system.programs().map(|(.., program)| program).find(|program| {
            program.link.http
                && matches!(&program.target, Target::Node(name) if name.as_str() == board.as_str())
        });
        let topic = program.and_then(|program| program.setup.facts.publishes.first());
        let topic = topic.map_or("test", |(topic, _)| topic.as_str());
        let login = program.and_then(|program| {
            program.link.username.as_deref().zip(program.link.password.as_deref())
        });
        let login = login.or_else(|| system.known_login(board));
        Self {
            route: 0,
            body: format!(
                "{{\"topic\": {}, \"payload\": \"hello\"}}",
                serde_json::Value::from(topic)
            ),
            login: login.map_or_default(|(user, password)| format!("{user}:{password}")),
        }
    }

    fn has_body(&self) -> bool {
        self.route == 0
    }

    fn call(&self, listener: Listener) -> HttpCall {
        HttpCall {
            listener: listener.index,
            path: ROUTES[self.route].1,
            body: if self.has_body() { Some(self.body.clone()) } else { None },
            login: self.login.trim().to_owned(),
        }
    }

    fn show(&mut self, ui: &mut Ui, needs_login: bool) {
        let routes = ComboBox::from_id_salt("route").width(ui.available_width());
        let name = |index: usize| format!("{} {}", ROUTES[index].0, ROUTES[index].1);
        let routes = routes.show_index(ui, &mut self.route, ROUTES.len(), name);
        routes.widget_info(|| WidgetInfo::labeled(Role::ComboBox, true, "Method and path"));
        if self.has_body() {
            let body = TextEdit::multiline(&mut self.body)
                .font(egui::TextStyle::Monospace)
                .desired_rows(2);
            let body = ui.add(body.desired_width(f32::INFINITY));
            body.widget_info(|| {
                WidgetInfo::labeled(Role::MultilineTextInput, true, "Body of the request")
            });
        }
        if needs_login || !self.login.is_empty() {
            ui.horizontal(|ui| {
                ui.label("Login");
                let login =
                    TextEdit::singleline(&mut self.login).password(true).hint_text("user:password");
                let login =
                    ui.add(login.align(egui::Align2::LEFT_CENTER).desired_width(f32::INFINITY));
                login.widget_info(|| {
                    WidgetInfo::labeled(Role::PasswordInput, true, "Login of the request")
                });
            });
        }
    }
}

/// The request as a `curl` command line for a POSIX shell.
///
/// # Errors
/// When a text has a null character, which no argument can have.
fn curl_line(url: &str, call: &HttpCall) -> Result<String, String> {
    let url = format!("{url}{}", call.path);
    let key = format!("Authorization: Bearer {}", call.login);
    let mut words = vec!["curl"];
    if call.login.contains(':') {
        words.extend(["-u", &call.login]);
    } else if !call.login.is_empty() {
        words.extend(["-H", &key]);
    }
    if let Some(body) = &call.body {
        // With `--data`, a body that begins with @ would name a file.
        words.extend(["-H", "Content-Type: application/json", "--data-raw", body]);
    }
    words.push(&url);
    shlex::try_join(words).map_err(|error| error.to_string())
}

/// Shows the address, the form, the answer to the last request from it, and the list of requests.
pub(super) fn show(ui: &mut Ui, cx: &ViewContext, board: &HostName, outbox: &Outbox) {
    let Some(listener) = Listener::of(cx, board) else { return };
    super::heading(ui, &format!("{}'s HTTP listener", names::board(&cx.system, board.as_str())));
    ui.add(Label::new(RichText::new(listener.url()).monospace()).wrap());
    if let Some((host, broker)) = cx.brokers().find(|(host, _)| host.name == *board) {
        controls::part_state(ui, host.power, &broker.run);
    }
    let id = egui::Id::unique(("request form", &cx.system.name, board));
    let mut form =
        ui.data(|data| data.get_temp(id)).unwrap_or_else(|| Form::new(&cx.system, board));
    let obstacle = match (&cx.lab.live, listener.has_tls) {
        (None, _) => Some("In simulated time, no port is open."),
        (_, true) => Some("This form cannot use TLS. Use curl, with your CA's certificate."),
        _ => None,
    };
    // The buttons come first, so that they are in view in a low panel.
    let copied = ui.horizontal_wrapped(|ui| {
        if Button::primary("Send")
            .icon(Icon::Send)
            .of("the request")
            .enabled(obstacle.is_none())
            .clicked(ui)
        {
            outbox.send(LiveRequest::SendHttp(board.clone(), form.call(listener)));
        }
        Button::new("Copy as curl").copies(ui, || curl_line(&listener.url(), &form.call(listener)))
    });
    form.show(ui, listener.needs_login);
    if let Err(why) = copied.inner {
        dialog::error(ui, &why);
    }
    match cx.lab.live.as_ref().and_then(|live| live.http_answers.get(board)) {
        None => {
            if let Some(text) = obstacle {
                controls::remark(ui, text);
            }
        }
        Some(None) => drop(controls::remark(ui, "Waiting for the answer…")),
        Some(Some(Err(why))) => dialog::error(ui, &visible(format!("No answer: {why}."))),
        Some(Some(Ok((status, body)))) => {
            let (status, level) = http::status(Some(*status));
            controls::status(ui, level, &format!("Answer: {status}"));
            ui.add(
                Label::new(RichText::new(visible(shortened(body, MAX_ANSWER))).monospace()).wrap(),
            );
        }
    }
    ui.data_mut(|data| data.insert_temp(id, form));
    show_requests(ui, cx, board);
}

fn show_requests(ui: &mut Ui, cx: &ViewContext, board: &HostName) {
    super::subheading(ui, "Last requests");
    if http::requests(cx, board).next().is_none() {
        controls::remark(ui, "None yet.");
    }
    for request in http::requests(cx, board).take(MAX_REQUESTS) {
        let (status, level) = http::status(request.status);
        let caller = names::endpoint(&cx.system, &request.caller);
        super::row(ui, &format!("{caller}: {}", http::line(request)), (&status, level));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_the_curl_line_as_the_texts_of_the_form() {
        let words = |body: Option<&str>, login: &str| {
            let body = body.map(str::to_owned);
            let login = login.to_owned();
            let line =
                curl_line("http://localhost:1", &HttpCall { listener: 0, path: "/p", body, login });
            shlex::split(&line.expect("a line")).expect("words").join("|")
        };
        assert_eq!(words(None, ""), "curl|http://localhost:1/p");
        assert_eq!(words(None, "k y"), "curl|-H|Authorization: Bearer k y|http://localhost:1/p");
        assert_eq!(
            words(Some("@it's \"$(id)\"\n"), "a:b c"),
            "curl|-u|a:b c|-H|Content-Type: application/json|--data-raw|@it's \"$(id)\"\n|http://localhost:1/p"
        );
    }
}
