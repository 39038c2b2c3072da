//! Bundles the web UI from the compiled WebAssembly and `web/index.html`.
//!
//! File names contain a content hash, except for `index.html` and copied files. All URLs are relative,
//! so the UI works under any path. Every compressible file gets a `.gz`, and in a release also a `.br`.
//! Unchanged files are not rewritten, so their times show when the UI changed. Any other file in the
//! output directory is removed.

mod manual;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use wasm_bindgen_cli_support::Bindgen;

use crate::html::{self, Directive, Kind};
use crate::pack;
use crate::workspace::Workspace;

/// The file name stem of the WebAssembly module and its JavaScript loader.
const NAME: &str = "raftwerk";

/// The bundler's own source. It is part of the cache key, so changing the bundler rebuilds the UI.
const BUNDLER: &str = concat!(
    include_str!("../pack/src/main.rs"),
    include_str!("bundle.rs"),
    include_str!("bundle/manual.rs"),
    include_str!("html.rs"),
    include_str!("pack.rs")
);

/// The inputs and the output directory of a bundle.
pub struct Bundle<'a> {
    /// The compiled WebAssembly module.
    pub wasm: &'a Path,
    /// `index.html`, with its `data-trunk` directives.
    pub index: &'a Path,
    /// The output directory. The bundler removes any other file in it.
    pub dist: &'a Path,
    /// Records what the last bundle was built from.
    pub stamp: &'a Path,
    /// Whether to add Brotli files, which is slow.
    pub brotli: bool,
}

/// File contents by relative path.
type Files = BTreeMap<String, Vec<u8>>;

impl Bundle<'_> {
    /// Builds the bundle unless it is up to date. Returns whether it was built.
    pub fn run(&self, workspace: &Workspace) -> Result<bool> {
        let index_html = read_text(self.index)?;
        let directives = html::directives(&index_html)?;
        let sources = self.sources(&directives)?;
        let module = read(self.wasm)?;
        let input_hash = input_hash(&index_html, &module, &sources);
        if fs::read_to_string(self.stamp)
            .is_ok_and(|stamp| stamp == stamp_of(&input_hash, self.dist))
        {
            return Ok(false);
        }
        let mut files = bindgen_files(&module)?;
        let index_html = render_index(&index_html, &directives, &sources, &mut files)?;
        let index_html = render_manual(index_html, &mut files)?;
        files.insert("index.html".to_owned(), index_html.into_bytes());
        self.compress(workspace, &mut files)?;
        write_all(self.dist, &files)?;
        write_changed(self.stamp, stamp_of(&input_hash, self.dist).as_bytes())?;
        Ok(true)
    }

    /// Adds a compressed variant of each file, if that is smaller than the original.
    fn compress(&self, workspace: &Workspace, files: &mut Files) -> Result<()> {
        let mut compressed = Files::new();
        for (name, content) in files.iter().filter(|(name, _)| is_compressible(name)) {
            let mut variants = vec![(format!("{name}.gz"), pack::gzip(content)?)];
            if self.brotli {
                variants.push((format!("{name}.br"), pack::brotli(workspace, content)?));
            }
            variants.retain(|(_, variant)| variant.len() < content.len());
            compressed.extend(variants);
        }
        files.append(&mut compressed);
        Ok(())
    }

    /// Reads the assets that the directives name, keyed by `href`. This excludes the WebAssembly
    /// module.
    fn sources(&self, directives: &[Directive]) -> Result<Files> {
        let dir = self
            .index
            .parent()
            .context("index.html has no parent directory")?;
        let mut sources = Files::new();
        for directive in directives {
            let path = dir.join(&directive.href);
            match directive.kind {
                Kind::Rust => {}
                Kind::CopyDir => add_dir(&path, &directive.href, &mut sources)?,
                Kind::Css | Kind::Icon | Kind::CopyFile => {
                    sources.insert(directive.href.clone(), read(&path)?);
                }
            }
        }
        Ok(sources)
    }
}

/// Runs wasm-bindgen. Returns the JavaScript module, the WebAssembly module and any snippets.
fn bindgen_files(module: &[u8]) -> Result<Files> {
    let mut bindgen = Bindgen::new();
    bindgen
        .input_bytes(NAME, module.to_vec())
        .web(true)?
        .typescript(false);
    bindgen
        .demangle(false)
        .remove_name_section(true)
        .remove_producers_section(true);
    let mut output = bindgen.generate_output().context("wasm-bindgen")?;
    let wasm = output.wasm_mut().emit_wasm();
    let wasm_name = hashed(&format!("{NAME}_bg"), "wasm", &wasm);
    // The JavaScript loader names the module's file, so point it to the hashed name.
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
        "the web UI needs npm packages, which are not supported"
    );
    files.insert(hashed(NAME, "js", js.as_bytes()), js.into_bytes());
    files.insert(wasm_name, wasm);
    Ok(files)
}

/// Returns `index.html` with its directives replaced by real tags, and adds the referenced assets
/// to `files`.
fn render_index(
    index_html: &str,
    directives: &[Directive],
    sources: &Files,
    files: &mut Files,
) -> Result<String> {
    let find_file = |extension: &str| {
        let mut names = files.keys().filter(|name| !name.contains('/'));
        names
            .find(|name| name.ends_with(extension))
            .cloned()
            .context("a wasm-bindgen output is missing")
    };
    let js = find_file(".js")?;
    let wasm = find_file(".wasm")?;
    let mut rendered = String::with_capacity(index_html.len() + 1024);
    let mut offset = 0;
    // All style sheets are concatenated into the first, which compresses better and needs one request.
    let sheets = directives
        .iter()
        .filter(|directive| directive.kind == Kind::Css);
    let sheets = Vec::from_iter(sheets.map(|directive| sources[&directive.href].as_slice()));
    let mut combined_sheet = Some(sheets.concat());
    for directive in directives {
        // Copy the HTML up to the directive, and then emit its replacement.
        rendered.push_str(&index_html[offset..directive.span.start]);
        offset = directive.span.end;
        let name = file_name(&directive.href)?;
        match directive.kind {
            Kind::Rust => rendered.push_str(&start_tags(&js, &wasm)),
            Kind::Css | Kind::Icon => {
                let (rel, content) = match directive.kind {
                    Kind::Css => ("stylesheet", combined_sheet.take()),
                    _ => ("icon", Some(sources[&directive.href].clone())),
                };
                // Only the first style sheet gets a tag, which links the combined sheet.
                let Some(content) = content else { continue };
                let (stem, extension) = name
                    .rsplit_once('.')
                    .context("the file name has no extension")?;
                let name = hashed(stem, extension, &content);
                write!(rendered, "<link rel=\"{rel}\" href=\"./{name}\"")?;
                if let Some(media_type) = &directive.media_type {
                    write!(rendered, " type=\"{media_type}\"")?;
                }
                rendered.push('>');
                files.insert(name, content);
            }
            Kind::CopyFile => {
                files.insert(name.to_owned(), sources[&directive.href].clone());
            }
            Kind::CopyDir => {
                let prefix = format!("{}/", directive.href);
                // `sources` is sorted by path, so the directory's files are consecutive.
                for (path, content) in sources.range(prefix.clone()..) {
                    let Some(inside) = path.strip_prefix(&prefix) else {
                        break;
                    };
                    files.insert(format!("{name}/{inside}"), content.clone());
                }
            }
        }
    }
    rendered.push_str(&index_html[offset..]);
    Ok(rendered)
}

/// Adds an HTML page for each Markdown file, and returns `index.html` with its links pointing to
/// those pages. Trunk has no such step, so `trunk serve` shows the Markdown.
fn render_manual(mut index_html: String, files: &mut Files) -> Result<String> {
    let mut head = String::new();
    for (rel, extension) in [("stylesheet", ".css"), ("icon", ".svg")] {
        if let Some(name) = files.keys().find(|name| name.ends_with(extension)) {
            write!(head, "<link rel=\"{rel}\" href=\"./{name}\">")?;
        }
    }
    let names = Vec::from_iter(files.keys().map(String::as_str));
    let mut pages = Files::new();
    for (name, content) in &*files {
        if let Some(page) = manual::page_name(name) {
            index_html =
                index_html.replace(&format!("href=\"{name}\""), &format!("href=\"{page}\""));
            let html = manual::render(str::from_utf8(content)?, &names, &head);
            pages.insert(page, html.into_bytes());
        }
    }
    files.append(&mut pages);
    Ok(index_html)
}

/// The tags that start the UI. They dispatch the same event as Trunk, because the UI listens for it.
/// The WebAssembly is not preloaded, because WebKit would then download it twice.
fn start_tags(js: &str, wasm: &str) -> String {
    format!(
        r#"<link rel="modulepreload" href="./{js}">
    <script type="module">
      import init from "./{js}";
      const wasm = await init({{ module_or_path: "./{wasm}" }});
      dispatchEvent(new CustomEvent("TrunkApplicationStarted", {{ detail: {{ wasm }} }}));
    </script>"#
    )
}

/// Whether a file is the compressed variant of another.
pub fn is_compressed(name: &str) -> bool {
    name.ends_with(".gz") || name.ends_with(".br")
}

/// Writes the files and removes all others. `index.html` comes last, so it never refers to a
/// missing file.
fn write_all(dist: &Path, files: &Files) -> Result<()> {
    let (index_files, rest): (Vec<_>, Vec<_>) = files
        .iter()
        .partition(|(name, _)| name.starts_with("index.html"));
    for (name, content) in rest.into_iter().chain(index_files) {
        write_changed(&dist.join(name), content)?;
    }
    for (name, path) in list(dist)? {
        if !files.contains_key(&name) {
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

/// Lists a directory recursively, keyed by relative path with `/` separators. A missing directory
/// is empty.
pub fn list(dir: &Path) -> Result<BTreeMap<String, PathBuf>> {
    let mut paths = BTreeMap::new();
    let mut pending = vec![(String::new(), dir.to_path_buf())];
    while let Some((prefix, dir)) = pending.pop() {
        if !dir.exists() {
            continue;
        }
        let entries = fs::read_dir(&dir).with_context(|| dir.display().to_string())?;
        for entry in entries {
            let entry = entry?;
            let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
            if entry.file_type()?.is_dir() {
                pending.push((format!("{name}/"), entry.path()));
            } else {
                paths.insert(name, entry.path());
            }
        }
    }
    Ok(paths)
}

fn add_dir(dir: &Path, href: &str, sources: &mut Files) -> Result<()> {
    if !dir.is_dir() {
        bail!("index.html names {href}, which is not a directory");
    }
    for (name, path) in list(dir)? {
        sources.insert(format!("{href}/{name}"), read(&path)?);
    }
    Ok(())
}

/// Combines the input hash with the size and mtime of each output, so that modifying an output also
/// triggers a rebuild.
fn stamp_of(input_hash: &str, dist: &Path) -> String {
    let mut stamp = format!("{input_hash}\n");
    for (name, path) in list(dist).unwrap_or_default() {
        let metadata = fs::metadata(path).ok();
        let len = metadata.as_ref().map_or(0, fs::Metadata::len);
        let time = metadata.and_then(|metadata| metadata.modified().ok());
        // Writing to a string cannot fail.
        let _ = writeln!(stamp, "{name} {len} {time:?}");
    }
    stamp
}

/// Hashes all inputs of the bundle.
fn input_hash(index_html: &str, module: &[u8], sources: &Files) -> String {
    let mut hash = Fnv::new();
    // A change to the bundler itself must also trigger a rebuild.
    hash.add(BUNDLER.as_bytes());
    hash.add(index_html.as_bytes());
    hash.add(module);
    for (path, content) in sources {
        hash.add(path.as_bytes());
        hash.add(content);
    }
    format!("{:016x}", hash.0)
}

/// A file name that includes a hash of the content, so that no cache serves an outdated copy.
fn hashed(stem: &str, extension: &str, content: &[u8]) -> String {
    let mut hash = Fnv::new();
    hash.add(content);
    format!("{stem}-{:016x}.{extension}", hash.0)
}

/// FNV-1a, for content hashes in file names and stamps. It need not resist deliberate collisions.
struct Fnv(u64);

impl Fnv {
    fn new() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }

    /// Hashes a length-prefixed chunk. The prefix keeps chunk boundaries unambiguous.
    fn add(&mut self, chunk: &[u8]) {
        for byte in (chunk.len() as u64).to_le_bytes().iter().chain(chunk) {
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

/// Writes a file unless it already has this content. The write is atomic, so readers never see a
/// partial file.
fn write_changed(path: &Path, content: &[u8]) -> Result<()> {
    if fs::read(path).is_ok_and(|old| old == content) {
        return Ok(());
    }
    let dir = path.parent().context("the file has no parent directory")?;
    fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    let mut temp_path = path.as_os_str().to_owned();
    temp_path.push(format!(".{}.tmp", std::process::id()));
    fs::write(&temp_path, content)
        .and_then(|()| fs::rename(&temp_path, path))
        .with_context(|| format!("cannot write {}", path.display()))
}
