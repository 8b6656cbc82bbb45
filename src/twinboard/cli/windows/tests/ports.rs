//! Tests the field for a broker's port against a port that another program really has.

use super::user::User;

#[test]
fn a_port_in_use_is_refused_beside_its_field() {
    let other = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = other.local_addr().expect("an address").port();
    let mut user = User::new();
    user.start(["dual-board"]);
    let app = &mut user.lab().app;
    app.select("Board 1's broker");
    app.write("Port of Board 1's broker", &port.to_string());
    app.press(egui::Key::Enter);
    app.expect(&[&format!("Port {port} is in use by another program")]);
    assert!(!app.shows_part("Moved") && !app.shows("edited"), "{:?}", app.names());
}
