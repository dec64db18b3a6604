//! The pages in `docs/tasks/`. The cluster tests run their parts for Kubernetes.

use crate::links::files;
use crate::read;
use tests::support::page::Page;
use tests::support::task::{Example, Platform};
use tests::support::{repository, shell};

const WORDS_MAX: usize = 560;
/// The first runs beside a container engine, and the second has a test below.
const RUN_ELSEWHERE: [&str; 2] = ["compose", "boot"];

fn names() -> Vec<String> {
    let pages = files(&repository().join("docs/tasks"), &["md"]);
    pages.iter().map(|page| page.file_stem().unwrap().to_str().unwrap().to_owned()).collect()
}

fn example(name: &str) -> Option<Example> {
    Example::of(&read(&format!("docs/tasks/{name}.md")), Platform::Local)
}

#[test]
fn each_task_is_short_and_one_link_from_the_readme() {
    let readme = Page::read(&repository().join("README.md"));
    for name in names() {
        let page = format!("docs/tasks/{name}.md");
        assert!(readme.links.contains(&page), "the README lacks {page}");
        assert!(read(&page).split_whitespace().count() <= WORDS_MAX, "{page} is too long");
    }
}

#[test]
fn the_examples_for_one_machine_work_as_pasted() {
    if !shell::is_available() {
        return tests::skip("needs curl, python3, ip and permission to create namespaces");
    }
    let mut names = names();
    names.retain(|name| !RUN_ELSEWHERE.contains(&name.as_str()));
    let examples = Vec::from_iter(names.iter().filter_map(|name| example(name)));
    assert!(examples.len() >= 5);
    std::thread::scope(|scope| {
        for example in &examples {
            let script = format!("cd \"$(mktemp -d)\"\n{}", example.script);
            scope.spawn(move || shell::assert_prints(&script, &Vec::from_iter(example.prints.iter().map(|it| &**it))));
        }
    });
}

/// No systemd runs here, so `systemctl` only writes its links, and the script then starts the unit's command.
#[test]
fn the_example_for_boot_enables_both_units_and_their_command_serves() {
    if !shell::is_available() || std::process::Command::new("systemctl").arg("--version").output().is_err() {
        return tests::skip("needs systemctl, curl, python3, ip and permission to create namespaces");
    }
    let before = "export HOME=$(mktemp -d) SYSTEMD_OFFLINE=1; loginctl() { :; }";
    let after = r#"ls ~/.config/systemd/user/{default,sockets}.target.wants
        $(sed -n "s|%E|$HOME/.config|; s/^ExecStart=//p" ~/.config/systemd/user/zeroscale.service) &
        curl -fs --retry 5 --retry-connrefused http://site.localhost:8080/"#;
    let script = format!("{before}\n{}{after}", example("boot").unwrap().script.replace(" --now", ""));
    shell::assert_prints(&script, &["zeroscale.service", "zeroscale.socket", "Directory listing"]);
}
