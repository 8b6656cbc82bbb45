//! `twinboard web`: serves the web page, for a classroom without internet.

use std::fs;
use std::io::{self, IsTerminal as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, anyhow};
use axum::Router;
use axum::body::Bytes;
use axum::http::header::{
    ACCEPT_LANGUAGE, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_TYPE, ETAG, IF_NONE_MATCH,
};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{Html, IntoResponse as _, Redirect, Response};
use axum::routing::get;
use clap::Args;
use flate2::write::GzEncoder;
use flate2::{Compression, Crc};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use qrcode::QrCode;
use qrcode::render::unicode;

use super::open;
use crate::conf::project::Choices;
use crate::conf::scenario::lesson::LESSON_FILE;
use crate::conf::{Folder, builtin};
use crate::net;
use crate::report::html::{escape, handout};
use crate::run::lesson;
use crate::run::spec::RunSpec;

/// The files of the page, and their types.
const FILES: [(&str, &str); 3] = [
    ("index.html", "text/html; charset=utf-8"),
    ("twinboard.js", "text/javascript"),
    ("twinboard_bg.wasm", "application/wasm"),
];

/// What browsers encode in the path of an address, besides letters that are not English.
const PATH: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'#')
    .add(b'<')
    .add(b'>')
    .add(b'?')
    .add(b'`')
    .add(b'{')
    .add(b'}');

/// Serve the lab as a web page, in simulated time.
#[derive(Debug, Args)]
pub struct Web {
    /// Listen on this address; with 127.0.0.1, only this machine sees the page
    #[arg(long, value_name = "ADDRESS:PORT", value_parser = open::socket_address, default_value_t = (Ipv4Addr::UNSPECIFIED, net::PAGE_PORT).into())]
    listen: SocketAddr,
    /// Folders with your own lessons or scenarios. Each gets an address of its own, as the built-in lessons have
    folders: Vec<String>,
}

/// Answers requests until the process ends.
pub fn web(web: &Web) -> anyhow::Result<ExitCode> {
    let program = open::program_path()?;
    // A package has the page beside the program. A build has it in `target/page`, and the program in
    // `target/release`.
    let mut folders = program.ancestors().skip(1).take(2).map(|folder| folder.join("page"));
    let folder = folders
        .find(|folder| folder.is_dir())
        .context("the page is not built yet: run assets/web.sh in the folder of the source code")?;
    let listener =
        net::bind(web.listen).with_context(|| format!("cannot listen on {}", web.listen))?;
    let port = listener.local_addr()?.port();
    let is_local = web.listen.ip().is_loopback();
    let page = if is_local { format!("http://localhost:{port}/") } else { net::page_address(port) };
    let own = web.folders.iter().map(|path| {
        open::check_lesson(Path::new(path))?;
        Ok((open::folder(path, &Choices::default())?.name, path))
    });
    let own = own.collect::<anyhow::Result<Vec<_>>>()?;
    let names: Vec<&str> = own.iter().map(|(name, _)| name.as_str()).collect();
    let mut router = router(&folder, &page, &names.join("/"))?;
    for (name, _) in builtin::LESSONS.iter().filter(|(name, _)| !names.contains(name)) {
        let read = || Folder::builtin_lesson(name).context("no such lesson");
        router = add(router, name, read);
    }
    for (name, path) in &own {
        let path = (*path).clone();
        // It is read for each request, so that a teacher sees what was changed.
        router = add(router, name, move || open::folder(&path, &Choices::default()));
    }
    println!("Open http://localhost:{port} in a browser. Ctrl+C ends this.");
    if !is_local {
        println!("Others in your network open {page}");
        if let Ok(code) = QrCode::new(&page)
            && io::stdout().is_terminal()
        {
            println!("{}", code.render::<unicode::Dense1x2>().build());
        }
    }
    println!("A lesson has its own address, for example {page}{}", builtin::LESSONS[0].0);
    for name in names {
        println!("{name}: {page}{}", utf8_percent_encode(name, PATH));
    }
    tokio::runtime::Runtime::new()?.block_on(serve(listener, router))?;
    Ok(ExitCode::SUCCESS)
}

/// Adds the address of a lesson or scenario, and that of its handout.
fn add(
    router: Router,
    name: &str,
    read: impl Fn() -> anyhow::Result<Folder> + Clone + Send + Sync + 'static,
) -> Router {
    let read_again = read.clone();
    let link = async move || match read().and_then(link) {
        Ok(link) => Redirect::to(&link).into_response(),
        Err(why) => mistake(&why),
    };
    let handout = async move |request: HeaderMap| {
        let languages = request.get(ACCEPT_LANGUAGE).and_then(|value| value.to_str().ok());
        let language = languages.and_then(|all| all.split([',', ';']).next()).unwrap_or_default();
        let lesson = read_again().and_then(|folder| {
            lesson::read(&folder.in_language(language)).map_err(|why| anyhow!(why))
        });
        match lesson {
            Ok(lesson) => Html(handout::page(&lesson)).into_response(),
            Err(why) => mistake(&why),
        }
    };
    let name = utf8_percent_encode(name, PATH);
    router.route(&format!("/{name}"), get(link)).route(&format!("/{name}/handout"), get(handout))
}

fn mistake(why: &anyhow::Error) -> Response {
    (StatusCode::INTERNAL_SERVER_ERROR, format!("{why:#}")).into_response()
}

/// The address of the page that opens this lesson or scenario.
fn link(folder: Folder) -> anyhow::Result<String> {
    let has_lesson = folder.files.contains_key(LESSON_FILE);
    let run = if has_lesson { lesson::run(folder) } else { RunSpec::new(folder, 0) };
    Ok(format!("/#{}", run.to_compact_string()?))
}

async fn serve(listener: TcpListener, router: Router) -> io::Result<()> {
    listener.set_nonblocking(true)?;
    axum::serve(tokio::net::TcpListener::from_std(listener)?, router).await
}

/// `page` is the address that others in the network can open. Links begin with it. `lessons` are the names of those
/// that were added, with `/` between them.
fn router(folder: &Path, page: &str, lessons: &str) -> anyhow::Result<Router> {
    let mut router = Router::new();
    for (name, kind) in FILES {
        let file = folder.join(name);
        let mut bytes =
            fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?;
        if name == FILES[0].0 {
            let text = String::from_utf8_lossy(&bytes);
            let text = text.replace("data-address=\"\"", &format!("data-address=\"{page}\""));
            let lessons = format!("data-lessons=\"{}\"", escape(lessons));
            bytes = text.replace("data-lessons=\"\"", &lessons).into();
        }
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(&bytes)?;
        let bytes = Bytes::from(encoder.finish()?);
        let mut crc = Crc::new();
        crc.update(&bytes);
        let tag = format!("\"{:08x}\"", crc.sum());
        // Browsers ask each time whether there is a new build, and load only that.
        let answer = get(async move |request: HeaderMap| {
            let headers = [
                (CONTENT_TYPE, kind),
                (CONTENT_ENCODING, "gzip"),
                (CACHE_CONTROL, "no-cache"),
                (ETAG, &tag),
            ];
            let is_known =
                request.get(IF_NONE_MATCH).is_some_and(|known| known.as_bytes() == tag.as_bytes());
            if is_known {
                return (StatusCode::NOT_MODIFIED, [(ETAG, tag.as_str())]).into_response();
            }
            (headers, bytes.clone()).into_response()
        });
        if name == FILES[0].0 {
            router = router.route("/", answer.clone());
        }
        router = router.route(&format!("/{name}"), answer);
    }
    Ok(router)
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::net::TcpStream;

    use flate2::read::GzDecoder;

    use super::*;

    #[test]
    fn all_files_of_a_page_are_served() {
        let folder = tempfile::tempdir().expect("a folder");
        for (name, _) in FILES {
            fs::write(folder.path().join(name), format!("text of {name}")).expect("a file");
        }
        let router = router(folder.path(), "http://a/", "").expect("a page");
        let read = |name| Folder::builtin_lesson(name).context("no lesson");
        let router = add(router, "qos", move || read("qos"));
        let router = add(router, "first-message", move || read("first-message"));
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("an address");
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        runtime.spawn(async move { serve(listener, router).await.expect("a server") });
        let check = |path: &str, kind: &str, text: &str| {
            let mut stream = TcpStream::connect(address).expect("the server listens");
            let request = format!("GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
            stream.write_all(request.as_bytes()).expect("the server reads");
            let mut answer = Vec::new();
            stream.read_to_end(&mut answer).expect("an answer");
            let end = answer.windows(4).position(|part| part == b"\r\n\r\n").expect("a head");
            let head = String::from_utf8_lossy(&answer[..end]);
            assert!(head.contains("200 OK") && head.contains(kind), "{head}");
            let mut body = String::new();
            GzDecoder::new(&answer[end + 4..]).read_to_string(&mut body).expect("a text");
            assert_eq!(body, text);
        };
        let ask = |request: &str| {
            let mut stream = TcpStream::connect(address).expect("the server listens");
            stream.write_all(request.as_bytes()).expect("the server reads");
            let mut answer = String::new();
            stream.read_to_string(&mut answer).expect("a text");
            answer
        };
        let link = ask("GET /qos HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
        assert!(link.contains("303 See Other") && link.contains("location: /#tb1:"), "{link}");
        let handout = ask(
            "GET /first-message/handout HTTP/1.1\r\nHost: a\r\nAccept-Language: de-AT,en;q=0.5\r\n\
                           Connection: close\r\n\r\n",
        );
        assert!(handout.contains("Die erste Nachricht"), "{handout}");
        check("/", "text/html", "text of index.html");
        for (name, kind) in FILES {
            check(&format!("/{name}"), kind, &format!("text of {name}"));
        }
    }
}
