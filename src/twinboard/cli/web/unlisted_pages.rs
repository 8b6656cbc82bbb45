//! Recognizes the pages in a static site of the releases up to 0.1.9, which wrote no list of them.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use twinboard_execution::world::live::data::subfolders;

const REDIRECT: &str = "<title>Twinboard</title>\n<a href=\"../#tb1:";
const HANDOUT: &str = "</h1>\n<p>Name: </p>\n";

/// The pages of lessons and scenarios, by their paths from the folder of the site.
pub(crate) fn find(site: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    // A file that cannot be read is not known to be Twinboard's.
    let page = |file: PathBuf, sign: &str| {
        if !file.is_file() || file.extension()? != "html" {
            return None;
        }
        let text = fs::read_to_string(&file).ok().filter(|text| text.contains(sign))?;
        Some((file.strip_prefix(site).ok()?.to_owned(), text.into_bytes()))
    };
    let mut pages = BTreeMap::new();
    for folder in subfolders(site) {
        let Some(redirect) = page(folder.join("index.html"), REDIRECT) else { continue };
        pages.extend([redirect]);
        let handouts = fs::read_dir(folder.join("handout")).into_iter().flatten().flatten();
        pages.extend(handouts.filter_map(|entry| page(entry.path(), HANDOUT)));
    }
    pages
}
