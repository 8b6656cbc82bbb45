//! The entry point of the web version, which `assets/web.sh` compiles to WebAssembly. It starts the
//! lab's user interface on the canvas of `assets/web/index.html`, and gives it callbacks for what
//! only the browser can do, such as downloading a file. All ids of elements refer to that page.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use eframe::wasm_bindgen::{JsCast, JsValue};
use eframe::web_sys::{self, Document, HtmlCanvasElement, HtmlElement};
use eframe::{WebOptions, WebRunner};
use twinboard::executables::{Browser, Files, Page};
use twinboard_configuration::conf::text_file;
use twinboard_configuration::files::save::zip::zip;
use wasm_bindgen_futures::spawn_local;

/// What the page in `assets/web/index.html` does for the lab.
const BROWSER: Browser = Browser {
    set_title: |title| {
        if let Some(document) = document() {
            document.set_title(title);
        }
    },
    announce: |text| {
        if let Some(live) = element::<HtmlElement>("live") {
            live.set_text_content(Some(text));
        }
    },
    language: || {
        let window = web_sys::window();
        window.and_then(|window| window.navigator().language()).unwrap_or_default()
    },
    added_lessons: || {
        let names =
            element::<HtmlElement>("live").and_then(|live| live.get_attribute("data-lessons"));
        let names = names.unwrap_or_default();
        names.split('/').filter(|name| !name.is_empty()).map(str::to_owned).collect()
    },
    open_lesson: |name| {
        if let Some(window) = web_sys::window() {
            let name = web_sys::js_sys::encode_uri_component(name);
            // This cannot fail: an encoded name is a valid address.
            let _ = window.location().set_href(&format!("./{name}"));
        }
    },
    set_address: |link| {
        let history = web_sys::window().and_then(|window| window.history().ok());
        if let Some(history) = history {
            // Without a link, the `#` stays.
            let _ = history.replace_state_with_url(&JsValue::NULL, "", Some(&format!("#{link}")));
        }
    },
    save: |folder, path| {
        let link = element::<HtmlElement>("download").ok_or("this page cannot save files")?;
        let data = BASE64_STANDARD.encode(zip(&folder.files).map_err(|why| why.to_string())?);
        let attributes = [
            ("href", format!("data:application/zip;base64,{data}")),
            ("download", format!("{}.zip", path.display())),
        ];
        for (name, value) in attributes {
            link.set_attribute(name, &value).map_err(|why| format!("{why:?}"))?;
        }
        link.click();
        Ok(())
    },
    choose_folder: || {
        if let Some(input) = element::<HtmlElement>("folder") {
            input.click();
        }
    },
    read: |dropped, sender, ctx| {
        spawn_local(async move {
            let mut files = Files::new();
            for file in dropped {
                // Other files, such as pictures, are not texts.
                if let Ok(Ok(text)) =
                    file.bytes_async().await.map(|bytes| text_file::read_from(&*bytes))
                {
                    files.insert(file.path().to_string_lossy().into_owned(), text);
                }
            }
            // If the page has not taken the files of an earlier drop yet, the new ones are discarded.
            let _ = sender.try_send(files);
            ctx.request_repaint();
        });
    },
};

/// The address of the page for other machines. `twinboard web` writes it into the page.
fn network_address(address: &str) -> String {
    let known = element::<HtmlElement>("live").and_then(|live| live.get_attribute("data-address"));
    let is_local =
        ["http://localhost", "http://127."].iter().any(|start| address.starts_with(start));
    let (page, run) = address.split_once('#').unwrap_or((address, ""));
    let known = known.filter(|known| is_local && !known.is_empty());
    format!("{}#{run}", known.as_deref().unwrap_or(page))
}

fn document() -> Option<Document> {
    web_sys::window()?.document()
}

fn element<T: JsCast>(name: &str) -> Option<T> {
    document()?.get_element_by_id(name)?.dyn_into().ok()
}

/// Sends an event to the page's element `start`, which shows these details with an error.
fn tell_page(event: &str, details: &str) {
    if let Some(element) = element::<HtmlElement>("details") {
        element.set_text_content(Some(details));
    }
    if let (Ok(event), Some(start)) = (web_sys::Event::new(event), element::<HtmlElement>("start"))
    {
        // This cannot fail for an event that was just made.
        let _ = start.dispatch_event(&event);
    }
}

fn main() {
    // eframe adds a hook of its own, which writes to the console and then calls this one.
    std::panic::set_hook(Box::new(|panic| tell_page("panicked", &panic.to_string())));
    let Some(canvas) = element::<HtmlCanvasElement>("lab") else { return };
    // A software renderer is faster without dithering.
    let options = WebOptions { dithering: false, ..WebOptions::default() };
    spawn_local(async move {
        let open = |creation: &eframe::CreationContext<'_>| {
            let address = network_address(&creation.integration_info.web_info.location.url);
            let page = Page::new(&creation.egui_ctx, creation.storage, &address, BROWSER)?;
            Ok(Box::new(page) as Box<dyn eframe::App>)
        };
        match WebRunner::new().start(canvas, options, Box::new(open)).await {
            Ok(()) => tell_page("started", ""),
            Err(why) => tell_page("failed", &why.as_string().unwrap_or_else(|| format!("{why:?}"))),
        }
    });
}
