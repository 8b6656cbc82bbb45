"""Runs `.ci/public-api` on a tiny crate that was divided after its release."""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from rustdoc_json import FORMAT_VERSION

MANIFEST = """
[package]
name = "twinboard"
edition = "2024"
[workspace]
exclude = ["dependencies"]
[features]
default = ["live"]
web = []
"""
BROKER = """
pub use crate::inner::*;
pub struct Settings { pub port: u16 }
pub struct Limits { pub size: u16 }
pub struct Broker { state: u8 }
#[derive(Clone)]
pub struct Handle(u8);
pub enum Input { Tick, Data { size: u8 } }
#[non_exhaustive]
pub enum Output { Tick }
pub trait Store { fn save(&self); }
pub const PORT: u16 = 1883;
pub fn removed() {}
pub fn always() {}
#[cfg(feature = "live")]
pub fn listen() {}
#[doc(hidden)]
pub fn unpromised() {}
pub(crate) type Count = u8;
impl Broker {
    pub fn new<T: Clone>(seed: T, count: Count) -> Self { todo!() }
    pub fn state(&self) -> u8 { 0 }
    pub fn receipt(&self) -> crate::unnamed::Receipt { todo!() }
    pub(crate) fn internal(&self) {}
    pub async fn stop(self, _: impl AsRef<str>) { let _held = 1; async {}.await }
}
pub fn start(_: &Settings) -> impl Future<Output = u8> { async { 2 } }
pub async fn never_send(_: std::rc::Rc<u8>) {}
pub enum Level { Low, High(u8) }
#[non_exhaustive]
pub enum Code { Fine }
pub fn encode(_: stable::Thing) {}
pub use young::Thing;
"""
# `inside` is a second version of `stable`, and is in no signature.
DEPENDENCIES = {
    "dependencies/stable/Cargo.toml": 'package = { name = "stable", version = "1.2.0" }',
    "dependencies/stable/src/lib.rs": "pub struct Thing;",
    "dependencies/inside/Cargo.toml": 'package = { name = "stable", version = "7.0.0" }',
    "dependencies/inside/src/lib.rs": "pub struct Thing;",
    "dependencies/young/Cargo.toml": 'package = { name = "young", version = "0.3.0" }',
    "dependencies/young/src/lib.rs": "pub struct Thing;",
}
USES = """
[dependencies]
stable = { path = "dependencies/stable" }
inside = { path = "dependencies/inside", package = "stable" }
young = { path = "dependencies/young" }
"""
MODULES = """
pub mod broker;
mod inner { pub struct Globbed; }
mod unnamed { pub struct Receipt { pub number: u8 } }
struct Private(inside::Thing);
"""
WORLD = """
pub struct World;
impl From<World> for broker::Broker { fn from(_: World) -> Self { todo!() } }
"""
RELEASE = {
    **DEPENDENCIES,
    "Cargo.toml": MANIFEST + "live = []" + USES,
    "src/lib.rs": MODULES + WORLD + "pub fn moved(_: broker::Input) {}",
    "src/broker.rs": BROKER,
}
DIVIDED = {
    **DEPENDENCIES,
    "Cargo.toml": MANIFEST
    + """live = ["lower/live"]
[dependencies]
lower = { path = "lower", default-features = false }
""",
    "src/lib.rs": "pub use lower::{broker, elsewhere::moved};" + WORLD,
    "lower/Cargo.toml": """
[package]
name = "lower"
edition = "2024"
[features]
default = ["live"]
live = []
"""
    + USES.replace("dependencies/", "../dependencies/"),
    "lower/src/lib.rs": MODULES
    + "pub mod elsewhere { pub fn moved(_: crate::broker::Input) {} }",
    "lower/src/broker.rs": BROKER.replace("pub(crate)", "#[doc(hidden)] pub"),
    "lower/src/broker/extra.rs": "pub fn below() {}",
}

# Each change replaces a text in the lower crate or a dependency, and must cause this finding.
BREAKS = [
    ("pub fn removed() {}", "", "missing: twinboard::broker::removed()"),
    ("port: u16", "port: u16, secret: u8", "Settings has the new field secret"),
    ("Tick, Data", "Tick, #[doc(hidden)] Stop, Data", "has the new variant Stop"),
    ("size: u8", "size: u8, #[doc(hidden)] id: u8", "Data has the new field id"),
    ("pub struct Limits", "#[non_exhaustive] pub struct Limits", "non_exhaustive"),
    ("state(&self)", "state(&mut self)", "changed: twinboard::broker::Broker::state"),
    ("T: Clone", "T: Copy", "changed: twinboard::broker::Broker::new"),
    ("PORT: u16", "PORT: u32", "PORT was `const u16`, and is `const u32`"),
    ("number: u8", "number: i8", "changed: Receipt.number"),
    ("#[derive(Clone)]", "", "missing: impl core::clone::Clone for"),
    ("state: u8", "state: std::sync::MutexGuard<'static, u8>", "::Send for"),
    ("fn save(&self);", "fn save(&self); #[doc(hidden)] fn load(&self);", "required"),
    ("pub fn always", '#[cfg(feature = "live")] pub fn always', "always() (with no-"),
    ("#[doc(hidden)] pub fn internal", "pub fn internal", "broker.rs:24: new: "),
    (
        "pub use crate::inner::*;",
        "pub use crate::inner::*; pub use Input as In;",
        "broker.rs:2: new: twinboard::broker::In",
    ),
    ("struct Globbed;", "struct Globbed; pub struct More;", "lib.rs:3: new: "),
    ("pub const", "pub mod extra; pub const", "broker.rs:12: new: "),
    ("1.2.0", "2.0.0", "encode() was `fn(stable::Thing@1) -> ()`"),
    ("0.3.0", "0.4.0", "was `young::Thing@0.3`, and is `young::Thing@0.4`"),
    ("_held = 1", "_held = std::rc::Rc::new(1)", "stop() is no longer Send"),
    (
        "async { 2 }",
        "let two = std::rc::Rc::new(2); async move { *two }",
        "start() is no longer Send",
    ),
    ("Low, High(u8)", "High(u8), Low", "Level has its variants in another order"),
    ("{ Fine }", "{ Bad, Fine }", "Code casts Fine to 1"),
]
HARMLESS = [
    ("1.2.0", "1.3.0"),
    ("0.3.0", "0.3.1"),
    ("7.0.0", "8.0.0"),
    (
        "<T: Clone>(seed: T, count: Count) -> Self",
        "<S>(_: S, _: u8) -> Broker where S: Clone",
    ),
    ("pub fn unpromised() {}", "pub mod added { pub fn below() {} }"),
    ("pub fn always", "#[doc(hidden)] pub fn always"),
    ("Output { Tick }", "Output { Tick, Stop }"),
    ("state: u8", "state: u8, more: u8"),
    ("pub const", "#[non_exhaustive] pub struct Open { pub a: u8 } pub const"),
    ("impl Broker {", "#[doc(hidden)] impl Broker { pub fn a() {} } impl Broker {"),
]


def changed(files: dict[str, str], old: str, new: str) -> dict[str, str]:
    assert sum(text.count(old) for text in files.values()) == 1, old
    return {name: text.replace(old, new) for name, text in files.items()}


class PublicApi(unittest.TestCase):
    folder: Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.folder = Path(tempfile.mkdtemp())
        cls.addClassCleanup(shutil.rmtree, cls.folder)
        cls.write(RELEASE)
        cls.call("git", "init").check_returncode()
        cls.call("git", "add", ".").check_returncode()
        author = ("-c", "user.name=Test", "-c", "user.email=test@example.org")
        cls.call("git", *author, "commit", "-m", "Release").check_returncode()
        commit = cls.call("git", "rev-parse", "HEAD").stdout.strip()
        script = (
            shutil.copytree(Path(__file__).parent, cls.folder / ".ci") / "public-api"
        )
        script.write_text(
            re.sub(r"(?m)^release=.*", f"release={commit}", script.read_text())
        )

    @classmethod
    def call(cls, *command: str) -> subprocess.CompletedProcess[str]:
        # In a hook, git's variables would point to Twinboard's own repository.
        environment = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith("GIT_")
        }
        environment["GIT_CONFIG_GLOBAL"] = os.devnull
        environment["CARGO_TARGET_DIR"] = str(cls.folder / "target")
        environment["XDG_CACHE_HOME"] = str(cls.folder / "cache")
        return subprocess.run(
            command,
            cwd=cls.folder,
            env=environment,
            capture_output=True,
            text=True,
            check=False,
        )

    @classmethod
    def write(cls, files: dict[str, str]) -> None:
        for name, text in files.items():
            (cls.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (cls.folder / name).write_text(text)
        cls.call("cargo", "generate-lockfile", "--offline").check_returncode()

    def check(self, files: dict[str, str], status: int) -> list[str]:
        self.write(files)
        result = self.call(".ci/public-api")
        self.assertEqual(result.returncode, status, result.stdout + result.stderr)
        return result.stdout.splitlines()

    def test_the_division_and_harmless_changes_pass(self) -> None:
        files = DIVIDED
        for old, new in HARMLESS:
            files = changed(files, old, new)
        self.assertEqual(self.check(files, status=0), [])

    def test_each_break_has_one_finding(self) -> None:
        files = DIVIDED
        for old, new, _ in BREAKS:
            files = changed(files, old, new)
        findings = self.check(files, status=1)
        for _, _, expected in BREAKS:
            with self.subTest(expected):
                self.assertTrue(any(expected in line for line in findings), findings)
        self.assertEqual(len(findings), len(BREAKS), findings)

    def test_features_must_stay(self) -> None:
        manifest = DIVIDED["Cargo.toml"].replace('["live"]\nweb = []', "[]")
        self.assertEqual(
            self.check(DIVIDED | {"Cargo.toml": manifest}, status=1),
            [
                "changed: feature default no longer turns on live",
                "missing: feature web",
                "missing: twinboard::broker::listen()",
            ],
        )

    def test_a_lower_crate_must_not_turn_on_its_own_feature(self) -> None:
        findings = self.check(
            changed(DIVIDED, ", default-features = false", ""), status=1
        )
        self.assertIn("listen() no longer needs a feature", "".join(findings))

    def test_unknown_json_is_an_error(self) -> None:
        folder = self.folder / "unknown"
        (folder / "default").mkdir(parents=True)
        (folder / "Cargo.toml").write_text(MANIFEST)
        for version, expected in [
            (1, "format version 1"),
            (FORMAT_VERSION, "unknown shape"),
        ]:
            (folder / "default/twinboard.json").write_text(
                json.dumps({"format_version": version})
            )
            result = self.call(
                sys.executable, ".ci/public_api.py", "unknown", "unknown"
            )
            self.assertEqual(result.returncode, 2)
            self.assertIn(expected, result.stderr)


if __name__ == "__main__":
    unittest.main()
