//! Gives the user a file: on the desktop in a folder, and in a browser as a download.

use std::path::{Path, PathBuf};

/// The user's folder for downloads, or else the one in which the program was started.
pub(super) fn usual_folder() -> PathBuf {
    let downloads =
        std::env::home_dir().map(|home| home.join("Downloads")).filter(|path| path.is_dir());
    downloads.or_else(|| std::env::current_dir().ok()).unwrap_or_default()
}

/// Writes a new file, and returns its name.
#[cfg(not(target_arch = "wasm32"))]
pub(super) fn save(
    folder: &Path,
    stem: &str,
    extension: &str,
    bytes: &[u8],
) -> Result<String, String> {
    let failed =
        |why| format!("{stem}.{extension} cannot be written to {}: {why}", folder.display());
    std::fs::create_dir_all(folder).map_err(failed)?;
    twinboard_execution::report::new_file::write(folder, stem, extension, bytes).map_err(failed)
}

/// The browser chooses the folder, and makes the name unique.
#[cfg(target_arch = "wasm32")]
pub(super) fn save(_: &Path, stem: &str, extension: &str, bytes: &[u8]) -> Result<String, String> {
    use web_sys::js_sys::{Array, Uint8Array};
    use web_sys::wasm_bindgen::{JsCast, JsValue};
    use web_sys::{Blob, HtmlElement, Url};

    let name = format!("{stem}.{extension}");
    let download = || -> Result<(), JsValue> {
        let document =
            web_sys::window().and_then(|window| window.document()).ok_or("there is no page")?;
        let blob = Blob::new_with_u8_array_sequence(&Array::of1(&Uint8Array::from(bytes)))?;
        let link = document.create_element("a")?;
        let address = Url::create_object_url_with_blob(&blob)?;
        link.set_attribute("href", &address)?;
        link.set_attribute("download", &name)?;
        link.unchecked_into::<HtmlElement>().click();
        Url::revoke_object_url(&address)
    };
    download().map_err(|why| format!("the browser did not take {name}: {why:?}"))?;
    Ok(name)
}
