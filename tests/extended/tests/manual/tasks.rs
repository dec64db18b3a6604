//! The pages in `docs/tasks/`, and those on servers and deploys. The cluster tests run their parts for Kubernetes.

use crate::links::files;
use crate::read;
use tests::support::page::Page;
use tests::support::task::{Example, Platform};
use tests::support::{repository, shell};

const SERVER: &str = "docs/machine/server.md";

fn tasks() -> Vec<String> {
    let pages = files(&repository().join("docs/tasks"), &["md"]);
    pages.iter().map(|page| format!("docs/tasks/{}", page.file_name().unwrap().display())).collect()
}

#[test]
fn each_task_is_one_link_from_the_readme() {
    let readme = Page::read(&repository().join("README.md"));
    for page in tasks() {
        assert!(readme.links.contains(&page), "the README lacks {page}");
    }
}

#[test]
fn the_examples_for_one_machine_work_as_pasted() {
    if !shell::is_available() {
        return tests::skip("needs curl, python3, ip and permission to create namespaces");
    }
    let mut examples = Vec::from_iter(tasks().iter().filter_map(|page| Example::of(&read(page), Platform::Local)));
    assert!(examples.len() >= 5);
    examples.push(Example::in_section(&read(SERVER), "Serve HTTPS", Platform::Local).unwrap());
    examples.push(Example::of(&read("docs/machine/deploy.md"), Platform::Local).unwrap());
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
    let example = Example::in_section(&read(SERVER), "Start at boot", Platform::Local).unwrap();
    let script = format!("{before}\n{}{after}", example.script.replace(" --now", ""));
    shell::assert_prints(&script, &["zeroscale.service", "zeroscale.socket", "Directory listing"]);
}
