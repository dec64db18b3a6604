//! A doc comment whose paragraphs the manual shows. A paragraph may begin with a label, as in `Remedy: `.

const LABELS: [&str; 3] = ["Status: ", "Retry: ", "Remedy: "];

pub(super) struct Comment {
    paragraphs: Vec<String>,
}

impl Comment {
    pub(super) fn parse(source: &str) -> Comment {
        let lines = Vec::from_iter(source.lines().map(|line| line.trim().trim_start_matches("///").trim()));
        let paragraphs = lines.split(|line| line.is_empty()).filter(|lines| !lines.is_empty());
        Comment { paragraphs: paragraphs.map(|lines| lines.join(" ")).collect() }
    }

    /// The paragraphs without a label.
    pub(super) fn text(&self) -> Vec<&str> {
        let all = self.paragraphs.iter().map(String::as_str);
        all.filter(|paragraph| !LABELS.iter().any(|label| paragraph.starts_with(label))).collect()
    }

    /// The paragraph with this label, without the label.
    pub(super) fn labelled(&self, label: &str) -> Option<&str> {
        self.paragraphs.iter().find_map(|paragraph| paragraph.strip_prefix(label)?.strip_prefix(": "))
    }
}
