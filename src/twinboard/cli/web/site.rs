//! `twinboard web --output`: writes the web version as static files, for any server and path.
//!
//! ```text
//! index.html, twinboard.js, twinboard.gzip    the page
//! NAME/index.html                             leads to the page with that lesson
//! NAME/handout/index.html, LANGUAGE.html      its handout, and the translations
//! .twinboard-pages                            the list by which the next writing knows its own pages
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, bail};
use sha2::{Digest, Sha256};
use twinboard_configuration::conf::builtin;
use twinboard_configuration::conf::scenario::lesson::LESSON_FILE;
use twinboard_configuration::files::folder::Folder;
use twinboard_execution::report::html::escape;
use twinboard_messaging::text::{visible, with_slashes};

use super::unlisted_pages;
use super::{FILES, gzip, handout_in, read, url_fragment, with_data};
use crate::cli::process::output::errln;

/// The compressed WebAssembly program, which the page unpacks itself, because a plain server
/// compresses nothing. Some servers would unpack a file that ends with `.gz`.
pub(super) const PACKED: &str = "twinboard.gzip";

const PAGE_LIST: &str = ".twinboard-pages";

type Files = BTreeMap<PathBuf, Vec<u8>>;
/// The path and the digest of each file that Twinboard has written.
type PageList = BTreeSet<(String, String)>;

/// Writes a site to `output`: the built web version from the folder `page`, the built-in lessons,
/// and the user's folders. Returns how many bytes a visitor loads.
pub(super) fn write(page: &Path, user_folders: &[Folder], output: &Path) -> anyhow::Result<usize> {
    check_output_folder(output)?;
    let names: Vec<_> = user_folders.iter().map(|folder| folder.name.as_str()).collect();
    let mut files = page_files(page, &names)?;
    let size = files.values().map(Vec::len).sum();
    let built_in = builtin::LESSONS
        .iter()
        .filter(|(name, _)| !names.contains(name))
        .filter_map(|(name, _)| Folder::builtin_lesson(name));
    for folder in built_in.chain(user_folders.iter().cloned()) {
        add_pages(&mut files, &folder)
            .with_context(|| format!("`{}` cannot be published", visible(&folder.name)))?;
    }
    let old = read_page_list(output)?;
    let new = page_list(&files);
    // These two come first, so that a half-written site is recognized, with all its pages.
    write_file(&output.join(PACKED), &files[Path::new(PACKED)])?;
    write_file(&output.join(PAGE_LIST), &serde_json::to_vec(&(&old | &new))?)?;
    for (name, bytes) in files.iter().filter(|(name, _)| *name != Path::new(PACKED)) {
        write_file(&output.join(name), bytes)?;
    }
    remove_old_pages(output, &old, &files)?;
    write_file(&output.join(PAGE_LIST), &serde_json::to_vec(&new)?)?;
    Ok(size)
}

fn page_list(files: &Files) -> PageList {
    files.iter().map(|(name, bytes)| (with_slashes(name), digest(bytes))).collect()
}

fn digest(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

fn read_page_list(output: &Path) -> anyhow::Result<PageList> {
    let file = output.join(PAGE_LIST);
    let list = match fs::read(&file) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return Ok(page_list(&unlisted_pages::find(output)));
        }
        read => read.and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)),
    };
    list.with_context(|| format!("cannot read {}; remove that file", visible(file.display())))
}

/// Removes the `old` pages that are not among the `new` files, and the folders that become empty.
fn remove_old_pages(output: &Path, old: &PageList, new: &Files) -> anyhow::Result<()> {
    let names: BTreeSet<_> = old.iter().map(|(name, _)| name).collect();
    for name in names {
        let path = Path::new(name);
        let file = output.join(path);
        let is_inside = path.components().all(|part| matches!(part, Component::Normal(_)));
        if new.contains_key(path) || !is_inside || !file.is_file() {
            continue;
        }
        let failed = || format!("cannot remove {}", visible(file.display()));
        let bytes = fs::read(&file).with_context(failed)?;
        // On a file system that ignores case, a new page may have taken its place.
        let is_new_page = |(other, page): (&PathBuf, &Vec<u8>)| {
            *page == bytes && same_file::is_same_file(output.join(other), &file).unwrap_or(false)
        };
        if new.iter().any(is_new_page) {
            continue;
        }
        if !old.contains(&(name.clone(), digest(&bytes))) {
            errln!("{} stays, because it was changed", visible(file.display()));
            continue;
        }
        fs::remove_file(&file).with_context(failed)?;
        for folder in file.ancestors().skip(1).take(path.components().count() - 1) {
            if !folder.is_symlink() && fs::read_dir(folder).with_context(failed)?.next().is_none() {
                fs::remove_dir(folder).with_context(failed)?;
            }
        }
    }
    Ok(())
}

/// Fails unless `output` is new, empty or an earlier site, so that no other files are overwritten.
fn check_output_folder(output: &Path) -> anyhow::Result<()> {
    // `missing/..` looks new, but leads to an existing folder once `missing` has been created.
    if output.ancestors().any(|path| path.ends_with("..") && !path.is_dir()) {
        bail!("{} has `..` after a folder that does not exist", visible(output.display()));
    }
    let has_files = fs::read_dir(output).is_ok_and(|mut files| files.next().is_some());
    if has_files && !output.join(PACKED).is_file() {
        bail!(
            "{} has other files: choose an empty folder, or one with an earlier site",
            visible(output.display())
        );
    }
    Ok(())
}

/// The files of the web version itself. `names` are those of the user's folders.
fn page_files(page: &Path, names: &[&str]) -> anyhow::Result<Files> {
    let [(index, _), (script, _), (program, _)] = FILES;
    let data = [("lessons", &*names.join("/")), ("packed", PACKED)];
    Ok(Files::from([
        (index.into(), with_data(&read(page, index)?, &data)),
        (script.into(), read(page, script)?),
        (PACKED.into(), gzip(&read(page, program)?)?),
    ]))
}

fn write_file(file: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    let written =
        file.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(file, bytes));
    written.with_context(|| format!("cannot write {}", visible(file.display())))
}

/// Adds the page that redirects to a scenario or lesson, and the handouts of a lesson.
fn add_pages(files: &mut Files, folder: &Folder) -> anyhow::Result<()> {
    let place = Path::new(&folder.name);
    let address = escape(&format!("../{}", url_fragment(folder.clone())?));
    let forward = format!(
        "<!DOCTYPE html>\n<meta charset=\"utf-8\">\n<meta http-equiv=\"refresh\" content=\"0; url={address}\">\n\
         <title>Twinboard</title>\n<a href=\"{address}\">Open it in Twinboard</a>\n"
    );
    files.insert(place.join("index.html"), forward.into());
    if !folder.files.contains_key(LESSON_FILE) {
        return Ok(());
    }
    let page = |language: &str| handout_in(language, folder.clone());
    let mut languages = folder.languages();
    languages.retain(|language| language.bytes().all(|letter| letter.is_ascii_alphabetic()));
    for language in &languages {
        files
            .insert(place.join("handout").join(format!("{language}.html")), page(language)?.into());
    }
    // A static server does not choose the translation, so a script does.
    let choice = format!(
        "<script>\nconst language = navigator.language.split('-')[0];\n\
         if ({languages:?}.includes(language)) location.replace(language + '.html');\n</script>\n"
    );
    files.insert(place.join("handout").join("index.html"), (page("")? + &choice).into());
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use flate2::read::GzDecoder;

    use super::*;

    #[test]
    fn a_site_has_each_lesson_with_its_handouts_and_replaces_only_a_site() {
        let [page, root] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
        for (name, _) in FILES {
            fs::write(page.path().join(name), format!("{name} data-lessons=\"\" data-packed=\"\""))
                .expect("a file");
        }
        let mut lesson = Folder::builtin_lesson("qos").expect("a lesson");
        "b & c".clone_into(&mut lesson.name);
        let site = root.path().join("site");
        for _ in 0..2 {
            write(page.path(), std::slice::from_ref(&lesson), &site).expect("a site");
        }
        let text = |name: &str| fs::read_to_string(site.join(name)).expect(name);
        assert!(text("index.html").contains("&amp; c\" data-packed=\"twinboard.gzip\""));
        for name in builtin::LESSONS.iter().map(|(name, _)| *name).chain([lesson.name.as_str()]) {
            assert!(text(&format!("{name}/index.html")).contains("url=../#tb1:"), "{name}");
            assert!(text(&format!("{name}/handout/index.html")).contains("<h1>"), "{name}");
        }
        assert!(text("first-message/handout/de.html").contains("Die erste Nachricht"));
        let mut program = String::new();
        GzDecoder::new(fs::File::open(site.join(PACKED)).expect("a file"))
            .read_to_string(&mut program)
            .expect("gzip");
        assert!(program.starts_with("twinboard_bg.wasm"));
        let refused =
            write(page.path(), &[], root.path()).expect_err("it has the folder of the site");
        assert!(refused.to_string().contains("has other files"), "{refused}");
        write(page.path(), &[], &root.path().join("missing/.."))
            .expect_err("it is the same folder");
        assert_eq!(fs::read_dir(root.path()).expect("a folder").count(), 1);
    }

    #[test]
    fn only_own_pages_that_are_no_longer_named_are_removed() {
        for has_list in [true, false] {
            let [page, site] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
            for (name, _) in FILES {
                fs::write(page.path().join(name), name).expect("a file");
            }
            let lessons = ["exam", "quiz", "kept"].map(|name| {
                let mut lesson = Folder::builtin_lesson("first-message").expect("a lesson");
                name.clone_into(&mut lesson.name);
                lesson
            });
            write(page.path(), &lessons, site.path()).expect("a site");
            let at = |name: &str| site.path().join(name);
            if !has_list {
                fs::remove_file(at(PAGE_LIST)).expect("a site of an earlier release");
            }
            let own = ["about/index.html", "quiz/handout/notes.html", "quiz/handout/de.html"];
            for name in own {
                write_file(&at(name), b"The teacher has written this.").expect("a file");
            }
            write(page.path(), &lessons[2..], site.path()).expect("a site");
            for name in ["exam", "quiz/index.html", "quiz/handout/index.html"] {
                assert!(!at(name).exists(), "{name}, {has_list}");
            }
            for name in own.into_iter().chain(["kept/handout/de.html", "qos/index.html"]) {
                assert!(at(name).is_file(), "{name}, {has_list}");
            }
            assert!(!fs::read_to_string(at(PAGE_LIST)).expect("a list").contains("exam/"));
        }
    }

    #[test]
    fn a_half_written_site_is_completed() {
        let [page, site] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
        for (name, _) in FILES {
            fs::write(page.path().join(name), name).expect("a file");
        }
        let mut lesson = Folder::builtin_lesson("qos").expect("a lesson");
        lesson.name = "m".repeat(999);
        write(page.path(), &[lesson], site.path()).expect_err("no folder can have that name");
        write(page.path(), &[], site.path()).expect("a site");
    }
}
