//! The files that a change touches, for the checks that run only when their own have changed.

use crate::workspace::Workspace;

/// Names the commit that a change begins after. Without it, that is where the branch left its upstream.
const SINCE: &str = "CHANGED_SINCE";

/// The changed files, committed or not; `None` if git cannot tell, and then everything counts.
pub struct Changes(Option<Vec<String>>);

impl Changes {
    pub fn find(workspace: &Workspace) -> Self {
        let git = |args: &[&str]| {
            let output = workspace.command("git").args(args).output().ok()?;
            let text = String::from_utf8_lossy(&output.stdout).into_owned();
            output.status.success().then_some(text)
        };
        let since = std::env::var(SINCE).unwrap_or_else(|_| "@{upstream}".to_string());
        let files = git(&["merge-base", "HEAD", &since]).and_then(|base| {
            let changed = git(&["diff", "-z", "--name-only", "--no-renames", base.trim()])?;
            Some(changed + &git(&["ls-files", "-z", "--others", "--exclude-standard"])?)
        });
        Self(files.map(|files| files.split_terminator('\0').map(str::to_string).collect()))
    }

    /// Whether the path of a changed file begins with one of these, or a dependency has changed.
    pub fn touch(&self, paths: &[&str]) -> bool {
        let counts =
            |file: &String| file == "Cargo.lock" || paths.iter().any(|path| file.starts_with(path));
        self.0.as_ref().is_none_or(|files| files.iter().any(counts))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_known_to_be_untouched_does_not_count() {
        let of = |file: &str| Changes(Some(vec![file.to_string()]));
        assert!(of("web/src/app.rs").touch(&["static/", "web/"]));
        assert!(!of("docs/web/page.md").touch(&["static/", "web/"]));
        assert!(of("Cargo.lock").touch(&["web/"]));
        assert!(Changes(None).touch(&["web/"]));
    }
}
