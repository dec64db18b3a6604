//! The examples of a page of the manual. The cluster tests include this file too.

#[derive(Clone, Copy, PartialEq)]
pub enum Platform {
    Local,
    Kubernetes,
}

#[derive(Default)]
pub struct Example {
    /// The `sh` blocks for one platform, in order.
    pub script: String,
    /// What the comments `<!-- prints: TEXT -->` after those blocks expect, in order.
    pub prints: Vec<String>,
}

impl Example {
    /// The example in the section of a page that has this `##` heading.
    pub fn in_section(page: &str, heading: &str, platform: Platform) -> Option<Example> {
        let section = page.split("\n## ").find(|section| section.lines().next() == Some(heading))?;
        Example::of(section, platform)
    }

    /// `None` if the page has no block for that platform.
    pub fn of(page: &str, platform: Platform) -> Option<Example> {
        let mut example = Example::default();
        for part in page.split("```sh\n").skip(1) {
            let (script, after) = part.split_once("```").unwrap();
            let needs_cluster = script.lines().any(|line| line.starts_with("kubectl ") || line.starts_with("helm "));
            if needs_cluster == (platform == Platform::Kubernetes) {
                example.script.push_str(script);
                let prints = after.lines().filter_map(|line| line.strip_prefix("<!-- prints: ")?.strip_suffix(" -->"));
                example.prints.extend(prints.map(str::to_owned));
            }
        }
        (!example.script.is_empty()).then_some(example)
    }

    #[track_caller]
    pub fn assert_printed(&self, output: &str) {
        let mut rest = output;
        for text in &self.prints {
            let Some((_, after)) = rest.split_once(text) else { panic!("no {text:?} in its place in:\n{output}") };
            rest = after;
        }
    }
}
