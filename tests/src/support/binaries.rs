//! Finds the programs under test.
//!
//! `ZEROSCALE_BIN_DIR` names their folder. Without it, cargo builds them in the
//! caller's profile, so a test never runs a stale program.

use anyhow::{Context, bail};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

/// Defines a function that finds a program, or builds it, once per process.
macro_rules! programs {
    ($($function:ident: $package:literal $name:literal,)*) => {$(
        #[doc = concat!("The path of `", $name, "`.")]
        pub fn $function() -> anyhow::Result<PathBuf> {
            static PATH: OnceLock<Result<PathBuf, String>> = OnceLock::new();
            let found = PATH.get_or_init(|| find($package, $name).map_err(|error| format!("{error:#}")));
            found.clone().map_err(anyhow::Error::msg)
        }
    )*};
}

programs! {
    zeroscale: "zeroscale" "zeroscale",
    queue_proxy: "queue-proxy" "queue-proxy",
    activator: "activator" "activator",
    autoscaler: "autoscaler" "autoscaler",
    replay: "tests" "replay",
    streamapp: "tests" "streamapp",
    testactivator: "tests" "testactivator",
    testapp: "tests" "testapp",
}

fn find(package: &str, name: &str) -> anyhow::Result<PathBuf> {
    let place = Place::of(&std::env::current_exe()?)?;
    let own = place.folder.join(name);
    if let Some(folder) = std::env::var_os("ZEROSCALE_BIN_DIR") {
        // That folder may hold only what is shipped.
        let given = Path::new(&folder).join(name);
        let found = [given, own].into_iter().find(|path| path.is_file());
        return found.with_context(|| format!("there is no {name} in {}", folder.display()));
    }
    // Cargo builds a package's own programs together with its tests.
    let is_own_package = std::env::var("CARGO_PKG_NAME").is_ok_and(|running| running == package);
    if !(place.is_test && is_own_package && own.is_file()) {
        build(&place, package, name)?;
    }
    Ok(own)
}

/// Where this program lies in cargo's target folder.
pub(crate) struct Place {
    /// Of the programs of its profile.
    pub(crate) folder: PathBuf,
    /// Tests lie deeper, in `build/PACKAGE/HASH/out`.
    is_test: bool,
}

impl Place {
    pub(crate) fn of(program: &Path) -> anyhow::Result<Place> {
        let folder = program.parent().context("this program lies in no folder")?;
        let build = folder.ancestors().nth(3).filter(|build| build.ends_with("build") && folder.ends_with("out"));
        match build.and_then(Path::parent) {
            Some(folder) => Ok(Place { folder: folder.to_owned(), is_test: true }),
            None => Ok(Place { folder: folder.to_owned(), is_test: false }),
        }
    }
}

fn build(place: &Place, package: &str, name: &str) -> anyhow::Result<()> {
    let Place { folder, .. } = place;
    let profile = match folder.file_name().and_then(|name| name.to_str()) {
        Some("debug") => "dev",
        Some(profile) => profile,
        None => bail!("{} is no folder of cargo's", folder.display()),
    };
    let target = folder.parent().unwrap_or(Path::new("target"));
    eprintln!("building {name} in {}, if it is not fresh (or set ZEROSCALE_BIN_DIR)", folder.display());
    // Cargo itself lets one build at a time into a target folder.
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    // ring's build script watches the variables that cargo has set for this
    // program. Passing them on would rebuild it and all that depends on it.
    for (name, _) in std::env::vars_os() {
        if ["CARGO_PKG_", "CARGO_MANIFEST_"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            command.env_remove(name);
        }
    }
    command.args(["build", "--quiet", "--locked", "--bin", name]);
    if place.is_test {
        // Selecting an example enables the features of the dev-dependencies, so
        // cargo reuses the libraries that it built for the tests.
        command.arg("--examples");
    } else if package == "queue-proxy" {
        // Campaigns measure the sidecar with only its own features, as it ships.
        command.arg("--package=queue-proxy");
    }
    let built = command
        .args(["--profile", profile, "--target-dir"])
        .arg(target)
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
        .status()
        .context("running cargo")?;
    if !built.success() {
        bail!("cargo could not build {name}");
    }
    Ok(())
}
