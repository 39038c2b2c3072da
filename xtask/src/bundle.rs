//! Bundles the web UI from the compiled WebAssembly and `web/index.html`.
//!
//! File names contain a content hash, except for `index.html` and copied files. All URLs are relative,
//! so the UI works under any path. Every compressible file gets a `.gz`, and in a release also a `.br`.
//! Unchanged files are not rewritten, so their times show when the UI changed. Any other file in the
//! output directory is removed.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use wasm_bindgen_cli_support::Bindgen;

use crate::html::{self, Directive, Kind};
use crate::pack;
use crate::workspace::Workspace;

/// The first part of the file names of the program.
const NAME: &str = "raftwerk";

/// The sources of the bundler: a page built by a different bundler is out of date.
const BUNDLER: &str = concat!(
    include_str!("../pack/src/main.rs"),
    include_str!("bundle.rs"),
    include_str!("html.rs"),
    include_str!("pack.rs")
);

/// The inputs of a page, and where it goes.
pub struct Bundle<'a> {
    /// The compiled program.
    pub wasm: &'a Path,
    /// The page with its directives.
    pub index: &'a Path,
    /// The folder of the finished page; everything in it belongs to the bundler.
    pub dist: &'a Path,
    /// Records what the last bundle was built from.
    pub stamp: &'a Path,
    /// Whether to add Brotli files, which is slow.
    pub brotli: bool,
}

/// The files of the page: the name below `dist/`, and the content.
type Files = BTreeMap<String, Vec<u8>>;

impl Bundle<'_> {
    /// Builds the page unless it is up to date; returns whether it was built.
    pub fn run(&self, workspace: &Workspace) -> Result<bool> {
        let page = read_text(self.index)?;
        let directives = html::directives(&page)?;
        let sources = self.sources(&directives)?;
        let program = read(self.wasm)?;
        let key = key(&page, &program, &sources);
        if fs::read_to_string(self.stamp).is_ok_and(|stamp| stamp == stamp_of(&key, self.dist)) {
            return Ok(false);
        }
        let mut files = program_files(&program)?;
        let page = finish(&page, &directives, &sources, &mut files)?;
        files.insert("index.html".to_owned(), page.into_bytes());
        self.compress(workspace, &mut files)?;
        write_all(self.dist, &files)?;
        write_changed(self.stamp, stamp_of(&key, self.dist).as_bytes())?;
        Ok(true)
    }

    /// Adds the compressed forms of the files, where they are smaller.
    fn compress(&self, workspace: &Workspace, files: &mut Files) -> Result<()> {
        let mut compressed = Files::new();
        for (name, content) in files.iter().filter(|(name, _)| is_compressible(name)) {
            let mut forms = vec![(format!("{name}.gz"), pack::gzip(content)?)];
            if self.brotli {
                forms.push((format!("{name}.br"), pack::brotli(workspace, content)?));
            }
            forms.retain(|(_, form)| form.len() < content.len());
            compressed.extend(forms);
        }
        files.append(&mut compressed);
        Ok(())
    }

    /// The files named by the directives, by path as written; the program is not among them.
    fn sources(&self, directives: &[Directive]) -> Result<Files> {
        let folder = self.index.parent().context("index.html lies nowhere")?;
        let mut sources = Files::new();
        for directive in directives {
            let path = folder.join(&directive.href);
            match directive.kind {
                Kind::Rust => {}
                Kind::CopyDir => add_folder(&path, &directive.href, &mut sources)?,
                Kind::Css | Kind::Icon | Kind::CopyFile => {
                    sources.insert(directive.href.clone(), read(&path)?);
                }
            }
        }
        Ok(sources)
    }
}

/// The program as the browser loads it: one JavaScript module, the wasm, and possibly snippets.
fn program_files(program: &[u8]) -> Result<Files> {
    let mut bindgen = Bindgen::new();
    bindgen
        .input_bytes(NAME, program.to_vec())
        .web(true)?
        .typescript(false);
    bindgen
        .demangle(false)
        .remove_name_section(true)
        .remove_producers_section(true);
    let mut output = bindgen.generate_output().context("wasm-bindgen")?;
    let wasm = output.wasm_mut().emit_wasm();
    let wasm_name = hashed(&format!("{NAME}_bg"), "wasm", &wasm);
    let js = output.js().replace(&format!("{NAME}_bg.wasm"), &wasm_name);
    let mut files = Files::new();
    for (module, content) in output.local_modules() {
        files.insert(format!("snippets/{module}"), content.clone().into_bytes());
    }
    for (identifier, list) in output.snippets() {
        for (index, content) in list.iter().enumerate() {
            let name = format!("snippets/{identifier}/inline{index}.js");
            files.insert(name, content.clone().into_bytes());
        }
    }
    ensure!(
        output.npm_dependencies().is_empty(),
        "the program needs npm packages, which are not supported"
    );
    files.insert(hashed(NAME, "js", js.as_bytes()), js.into_bytes());
    files.insert(wasm_name, wasm);
    Ok(files)
}

/// Replaces the directives with the finished tags, and adds their files.
fn finish(
    page: &str,
    directives: &[Directive],
    sources: &Files,
    files: &mut Files,
) -> Result<String> {
    let program = |extension: &str| {
        let mut names = files.keys().filter(|name| !name.contains('/'));
        names
            .find(|name| name.ends_with(extension))
            .cloned()
            .context("a program file is missing")
    };
    let (js, wasm) = (program(".js")?, program(".wasm")?);
    let mut finished = String::with_capacity(page.len() + 1024);
    let mut at = 0;
    // All style sheets become the first one: together they compress better, and take one request.
    let sheets = directives.iter().filter(|one| one.kind == Kind::Css);
    let sheets = Vec::from_iter(sheets.map(|one| sources[&one.href].as_slice()));
    let mut sheet = Some(sheets.concat());
    for directive in directives {
        finished.push_str(&page[at..directive.span.start]);
        at = directive.span.end;
        let name = file_name(&directive.href)?;
        match directive.kind {
            Kind::Rust => finished.push_str(&start_tags(&js, &wasm)),
            Kind::Css | Kind::Icon => {
                let (rel, content) = match directive.kind {
                    Kind::Css => ("stylesheet", sheet.take()),
                    _ => ("icon", Some(sources[&directive.href].clone())),
                };
                let Some(content) = content else { continue };
                let (stem, extension) = name.rsplit_once('.').context("a file without a type")?;
                let name = hashed(stem, extension, &content);
                write!(finished, "<link rel=\"{rel}\" href=\"./{name}\"")?;
                if let Some(media_type) = &directive.media_type {
                    write!(finished, " type=\"{media_type}\"")?;
                }
                finished.push('>');
                files.insert(name, content);
            }
            Kind::CopyFile => {
                files.insert(name.to_owned(), sources[&directive.href].clone());
            }
            Kind::CopyDir => {
                let prefix = format!("{}/", directive.href);
                for (path, content) in sources.range(prefix.clone()..) {
                    let Some(inside) = path.strip_prefix(&prefix) else {
                        break;
                    };
                    files.insert(format!("{name}/{inside}"), content.clone());
                }
            }
        }
    }
    finished.push_str(&page[at..]);
    Ok(finished)
}

/// The tags that fetch both halves of the program at once and start it. The event is the one that
/// Trunk's pages send, because the page listens for it.
fn start_tags(js: &str, wasm: &str) -> String {
    format!(
        r#"<link rel="modulepreload" href="./{js}">
    <link rel="preload" href="./{wasm}" as="fetch" type="application/wasm" crossorigin>
    <script type="module">
      import init from "./{js}";
      const wasm = await init({{ module_or_path: "./{wasm}" }});
      dispatchEvent(new CustomEvent("TrunkApplicationStarted", {{ detail: {{ wasm }} }}));
    </script>"#
    )
}

/// Whether a file is the packed form of another.
pub fn is_packed(name: &str) -> bool {
    name.ends_with(".gz") || name.ends_with(".br")
}

/// Writes the files, the page last; removes all other files.
fn write_all(dist: &Path, wanted: &Files) -> Result<()> {
    let (page, rest): (Vec<_>, Vec<_>) = wanted
        .iter()
        .partition(|(name, _)| name.starts_with("index.html"));
    for (name, content) in rest.into_iter().chain(page) {
        write_changed(&dist.join(name), content)?;
    }
    for (name, path) in list(dist)? {
        if !wanted.contains_key(&name) {
            fs::remove_file(&path).with_context(|| format!("cannot remove {}", path.display()))?;
        }
    }
    Ok(())
}

fn is_compressible(name: &str) -> bool {
    const KINDS: [&str; 9] = [
        "html",
        "css",
        "js",
        "wasm",
        "json",
        "svg",
        "txt",
        "md",
        "webmanifest",
    ];
    name.rsplit_once('.')
        .is_some_and(|(_, extension)| KINDS.contains(&extension))
}

/// All files below a folder by name, with `/` between the parts; empty if there is no folder.
pub fn list(folder: &Path) -> Result<BTreeMap<String, PathBuf>> {
    let mut found = BTreeMap::new();
    let mut open = vec![(String::new(), folder.to_path_buf())];
    while let Some((prefix, folder)) = open.pop() {
        if !folder.exists() {
            continue;
        }
        let entries = fs::read_dir(&folder).with_context(|| folder.display().to_string())?;
        for entry in entries {
            let entry = entry?;
            let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
            if entry.file_type()?.is_dir() {
                open.push((format!("{name}/"), entry.path()));
            } else {
                found.insert(name, entry.path());
            }
        }
    }
    Ok(found)
}

fn add_folder(folder: &Path, href: &str, sources: &mut Files) -> Result<()> {
    if !folder.is_dir() {
        bail!("index.html names {href}, which is not a folder");
    }
    for (name, path) in list(folder)? {
        sources.insert(format!("{href}/{name}"), read(&path)?);
    }
    Ok(())
}

/// Identifies the inputs of the page in `dist` and its files: a touched file makes the page out of
/// date.
fn stamp_of(key: &str, dist: &Path) -> String {
    let mut stamp = format!("{key}\n");
    for (name, path) in list(dist).unwrap_or_default() {
        let about = fs::metadata(path).ok();
        let len = about.as_ref().map_or(0, fs::Metadata::len);
        let time = about.and_then(|about| about.modified().ok());
        // Writing to a string cannot fail.
        let _ = writeln!(stamp, "{name} {len} {time:?}");
    }
    stamp
}

fn key(page: &str, program: &[u8], sources: &Files) -> String {
    let mut hash = Fnv::new();
    hash.add(BUNDLER.as_bytes());
    hash.add(page.as_bytes());
    hash.add(program);
    for (path, content) in sources {
        hash.add(path.as_bytes());
        hash.add(content);
    }
    format!("{:016x}", hash.0)
}

fn hashed(stem: &str, extension: &str, content: &[u8]) -> String {
    let mut hash = Fnv::new();
    hash.add(content);
    format!("{stem}-{:016x}.{extension}", hash.0)
}

/// FNV-1a: distinguishes contents in names and stamps; no protection against malice is needed here.
struct Fnv(u64);

impl Fnv {
    fn new() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }

    /// Adds a piece and its length, so that two pieces cannot be confused with others.
    fn add(&mut self, piece: &[u8]) {
        for byte in (piece.len() as u64).to_le_bytes().iter().chain(piece) {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
    }
}

fn file_name(href: &str) -> Result<&str> {
    href.rsplit('/')
        .next()
        .filter(|name| !name.is_empty())
        .context("an empty file name")
}

fn read(path: &Path) -> Result<Vec<u8>> {
    fs::read(path).with_context(|| format!("cannot read {}", path.display()))
}

fn read_text(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
}

/// Writes a file unless its content is right already. It is written to a temporary file first, so
/// that no reader sees half of it.
fn write_changed(path: &Path, content: &[u8]) -> Result<()> {
    if fs::read(path).is_ok_and(|old| old == content) {
        return Ok(());
    }
    let folder = path.parent().context("a file without a folder")?;
    fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    let mut neighbour = path.as_os_str().to_owned();
    neighbour.push(format!(".{}.tmp", std::process::id()));
    fs::write(&neighbour, content)
        .and_then(|()| fs::rename(&neighbour, path))
        .with_context(|| format!("cannot write {}", path.display()))
}
