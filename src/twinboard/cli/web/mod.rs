//! `twinboard web`: serves the web version, for example to a classroom without internet. With
//! `--output`, `site` writes it as static files instead.
//!
//! The web version, here called the *page*, is the lab compiled to WebAssembly. It simulates
//! everything in the browser, so the server has only these routes:
//!
//! | path | answer |
//! | --- | --- |
//! | `/` and the names in [`FILES`] | the files of the page |
//! | `/NAME` | a redirect to the page, with that lesson or scenario encoded after the `#` |
//! | `/NAME/handout` | the lesson as a document, in the browser's language |

mod site;
mod unlisted_pages;

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, IsTerminal as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context, anyhow, bail};
use axum::Router;
use axum::body::Bytes;
use axum::extract::Path as UrlPath;
use axum::http::header::{
    ACCEPT_LANGUAGE, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_TYPE, ETAG, IF_NONE_MATCH,
};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::get;
use clap::Args;
use flate2::write::GzEncoder;
use flate2::{Compression, Crc};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use qrcode::QrCode;
use qrcode::render::unicode;
use twinboard_configuration::conf::builtin;
use twinboard_configuration::conf::scenario::lesson::LESSON_FILE;
use twinboard_configuration::conf::secrets::NOTICE;
use twinboard_configuration::files::discover::Choices;
use twinboard_configuration::files::folder::Folder;
use twinboard_execution::report::html::{escape, handout};
use twinboard_execution::run::lesson;
use twinboard_execution::run::spec::RunSpec;
use twinboard_messaging::net;
use twinboard_messaging::text::visible;

use super::open;
use super::process::output::{self, outln};

const INDEX: &str = "index.html";

/// The files of the page, and their MIME types.
const FILES: [(&str, &str); 3] = [
    (INDEX, "text/html; charset=utf-8"),
    ("twinboard.js", "text/javascript"),
    ("twinboard_bg.wasm", "application/wasm"),
];

/// What must be encoded in the path of an address, besides characters that are not ASCII.
const PATH: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'#')
    .add(b'%')
    .add(b'\\')
    .add(b'<')
    .add(b'>')
    .add(b'?')
    .add(b'`')
    .add(b'{')
    .add(b'}');

/// Serve the web version of the lab, which runs in simulated time.
#[derive(Debug, Args)]
pub(crate) struct Web {
    /// Listen on this address; with 127.0.0.1, only this machine can open the web version
    #[arg(long, value_name = "ADDRESS:PORT", value_parser = open::socket_address, default_value_t = (Ipv4Addr::UNSPECIFIED, net::PAGE_PORT).into())]
    listen: SocketAddr,
    /// Serve nothing, but write a static site to this folder, for any web server
    #[arg(long, value_name = "FOLDER", conflicts_with = "listen")]
    output: Option<PathBuf>,
    /// Folders with your own lessons or scenarios. Each gets an address of its own, as the built-in lessons have
    folders: Vec<String>,
}

/// Answers requests until the process ends, or writes the site.
pub(crate) fn web(web: &Web) -> anyhow::Result<ExitCode> {
    let user_folders = user_folders(&web.folders)?;
    let page_folder = page_folder()?;
    match &web.output {
        Some(output) => write_site(&page_folder, &user_folders, output)?,
        None => run_server(&page_folder, &user_folders, web.listen)?,
    }
    Ok(ExitCode::SUCCESS)
}

/// A lesson or scenario that the user has named on the command line.
struct UserFolder {
    /// The name of the folder, which is also its address.
    name: String,
    path: String,
}

fn write_site(
    page_folder: &Path,
    user_folders: &[UserFolder],
    output: &Path,
) -> anyhow::Result<()> {
    let folders = user_folders.iter().map(|folder| open::folder(&folder.path, &Choices::default()));
    let folders = folders.collect::<anyhow::Result<Vec<_>>>()?;
    let megabytes = site::write(page_folder, &folders, output)?.div_ceil(1_000_000);
    let output = visible(output.display());
    outln!("Wrote the site to {output}. A visitor loads less than {megabytes} MB.");
    outln!("{NOTICE}");
    outln!(
        "A lesson has its own address, for example {0}/, and its handout is at {0}/handout/",
        builtin::LESSONS[0].0
    );
    Ok(())
}

fn run_server(
    page_folder: &Path,
    user_folders: &[UserFolder],
    listen: SocketAddr,
) -> anyhow::Result<()> {
    let listener = net::bind(listen).with_context(|| format!("cannot listen on {listen}"))?;
    let port = listener.local_addr()?.port();
    let is_local = listen.ip().is_loopback();
    let page = if is_local { format!("http://localhost:{port}/") } else { net::page_address(port) };
    let names: Vec<&str> = user_folders.iter().map(|folder| folder.name.as_str()).collect();
    let paths = user_folders.iter().map(|folder| (folder.name.clone(), folder.path.clone()));
    let router =
        page_routes(page_folder, &page, &names.join("/"))?.merge(lesson_routes(paths.collect()));
    outln!("Open http://localhost:{port} in a browser. Ctrl+C ends this.");
    if !is_local {
        outln!("Others in your network open {page}");
        if let Ok(code) = QrCode::new(&page)
            && io::stdout().is_terminal()
        {
            output::out_lines(code.render::<unicode::Dense1x2>().build() + "\n");
        }
    }
    outln!("A lesson has its own address, for example {page}{}", builtin::LESSONS[0].0);
    for name in names {
        outln!("{name}: {page}{}", utf8_percent_encode(name, PATH));
    }
    tokio::runtime::Runtime::new()?.block_on(serve(listener, router))?;
    Ok(())
}

/// Finds the folder `page` with the built web version. A package has it beside the program.
/// `assets/web.sh` builds it as `target/page`, which is one level above the program of `cargo run`.
/// After `cargo install`, it is found through the path of the source code.
fn page_folder() -> anyhow::Result<PathBuf> {
    let program = open::program_path()?;
    let source = Path::new(env!("CARGO_MANIFEST_DIR"));
    let target = source.join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or("target".into()));
    let mut folders =
        program.ancestors().skip(1).take(2).chain([&*target]).map(|folder| folder.join("page"));
    folders.find(|folder| folder.is_dir()).with_context(|| match source.join("assets/web.sh") {
        script if script.is_file() => {
            format!("the web version is not built yet: run {}", script.display())
        }
        _ => format!(
            "the web version is not built yet: run assets/web.sh in the source code, \
             and copy the folder target/page to {}",
            program.with_file_name("page").display()
        ),
    })
}

/// Checks that the user's folders can be read, and that each name is free as an address.
fn user_folders(paths: &[String]) -> anyhow::Result<Vec<UserFolder>> {
    let mut folders = Vec::new();
    let mut taken = BTreeMap::new();
    for path in paths {
        open::check_lesson(Path::new(path))?;
        let name = open::folder(path, &Choices::default())?.name;
        let shown = visible(path);
        if FILES.iter().any(|(file, _)| *file == name) || name == site::PACKED {
            bail!("the folder `{shown}` has the name of a file of the web version: rename it");
        }
        if let Some(other) = taken.insert(name.clone(), shown.clone()) {
            bail!(
                "the folders `{other}` and `{shown}` have the same name, so they would have the \
                 same address: rename one of them"
            );
        }
        folders.push(UserFolder { name, path: path.clone() });
    }
    Ok(folders)
}

/// The addresses of lessons and scenarios, and of their handouts. `user_paths` has the paths of the
/// user's folders by their names, which replace built-in lessons. The names are looked up, because
/// a route cannot have every character.
fn lesson_routes(user_paths: BTreeMap<String, String>) -> Router {
    // A folder is read for each request, so that a teacher sees what was changed.
    let read = Arc::new(move |name: &str| match user_paths.get(name) {
        Some(path) => Some(open::folder(path, &Choices::default())),
        None => Folder::builtin_lesson(name).map(Ok),
    });
    let read_again = Arc::clone(&read);
    let redirect = async move |UrlPath(name): UrlPath<String>| {
        answer(read(&name), |folder| Ok(Redirect::to(&format!("/{}", url_fragment(folder)?))))
    };
    let handout = async move |UrlPath(name): UrlPath<String>, request: HeaderMap| {
        let languages = request.get(ACCEPT_LANGUAGE).and_then(|value| value.to_str().ok());
        let language = languages.and_then(|all| all.split([',', ';']).next()).unwrap_or_default();
        answer(read_again(&name), |folder| handout_in(language, folder).map(Html))
    };
    Router::new().route("/{name}", get(redirect)).route("/{name}/handout", get(handout))
}

fn handout_in(language: &str, folder: Folder) -> anyhow::Result<String> {
    let lesson = lesson::read(&folder.in_language(language)).map_err(|why| anyhow!(why))?;
    Ok(handout::page(&lesson))
}

/// Responds with what `page` makes of a folder: 404 without a folder, and 500 after an error.
fn answer<T: IntoResponse>(
    folder: Option<anyhow::Result<Folder>>,
    page: impl FnOnce(Folder) -> anyhow::Result<T>,
) -> Response {
    match folder.map(|folder| page(folder?)) {
        Some(Ok(page)) => page.into_response(),
        Some(Err(why)) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{why:#}")).into_response(),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

/// The end of the page's address that opens this lesson or scenario.
fn url_fragment(folder: Folder) -> anyhow::Result<String> {
    let has_lesson = folder.files.contains_key(LESSON_FILE);
    let run = if has_lesson { lesson::run(folder) } else { RunSpec::new(folder, 0) };
    Ok(format!("#{}", run.to_compact_string()?))
}

async fn serve(listener: TcpListener, router: Router) -> io::Result<()> {
    listener.set_nonblocking(true)?;
    axum::serve(tokio::net::TcpListener::from_std(listener)?, router).await
}

fn read(folder: &Path, name: &str) -> anyhow::Result<Vec<u8>> {
    let file = folder.join(name);
    fs::read(&file).with_context(|| format!("cannot read {}", file.display()))
}

/// Fills in `data-` attributes of the page.
fn with_data(page: &[u8], values: &[(&str, &str)]) -> Vec<u8> {
    let fill = |page: String, (name, value): &(&str, &str)| {
        page.replace(&format!("data-{name}=\"\""), &format!("data-{name}=\"{}\"", escape(value)))
    };
    values.iter().fold(String::from_utf8_lossy(page).into_owned(), fill).into()
}

fn gzip(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(bytes)?;
    encoder.finish()
}

/// The routes for the files of the page. `page` is the address that others in the network can open,
/// with which shared links begin. `lessons` has the names of the user's folders, joined by `/`.
fn page_routes(folder: &Path, page: &str, lessons: &str) -> anyhow::Result<Router> {
    let mut router = Router::new();
    for (name, kind) in FILES {
        let mut bytes = read(folder, name)?;
        if name == INDEX {
            bytes = with_data(&bytes, &[("address", page), ("lessons", lessons)]);
        }
        let bytes = Bytes::from(gzip(&bytes)?);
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
            let is_cached = request
                .get(IF_NONE_MATCH)
                .is_some_and(|cached| cached.as_bytes() == tag.as_bytes());
            if is_cached {
                return (StatusCode::NOT_MODIFIED, [(ETAG, tag.as_str())]).into_response();
            }
            (headers, bytes.clone()).into_response()
        });
        if name == INDEX {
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
        let router = page_routes(folder.path(), "http://a/", "").expect("a page");
        let names = [":a", ":b", "*", "50% ü?"];
        let router = router.merge(lesson_routes(
            names.map(|name| (name.to_owned(), "counting".to_owned())).into(),
        ));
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
        let get = |name: &str| {
            let path = utf8_percent_encode(name, PATH);
            ask(&format!("GET /{path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"))
        };
        for link in names.into_iter().chain(["qos"]).map(get) {
            assert!(link.contains("303 See Other") && link.contains("location: /#tb1:"), "{link}");
        }
        assert!(get("counting").contains("404 Not Found"));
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
